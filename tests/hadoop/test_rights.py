"""WebHDFS with TLS and users: tokens, client certificates, rights to one prefix, and secrets."""

import base64
import dataclasses
import pathlib
import shlex
import ssl
import subprocess

from tests.files.test_rights import add_user
from tests.hadoop.java import Hadoop, hadoop
from tests.hadoop.test_clients import library, python_session
from tests.hadoop.webhdfs import WebHdfs, expect_exception, webhdfs
from tests.harness.checks import eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.processes import clean_environment, output_of
from tests.harness.run import Run
from tests.harness.s3 import KIB, AccessKey, Content, Fields

# The common name of the clusters' client certificate.
USER = "me"
OWN, SECRET = f"/{BUCKET}/{USER}", f"/{BUCKET}/other/secret"
CONTENT = Content("rights", 10 * KIB)
STORE_PASSWORD = "password"
# Hadoop writes shorter lengths as one byte.
FIELD_BYTES_MAX = 127


def field(text: str) -> bytes:
    data = text.encode()
    assert len(data) <= FIELD_BYTES_MAX
    return bytes([len(data)]) + data


def token(key: AccessKey, web: WebHdfs) -> bytes:
    """Hadoop's `Token`: identifier, password, kind and service."""
    return b"".join(map(field, (key.id, key.secret, "SWEBHDFS delegation", f"{web.host}:{web.port}")))


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def token_variables(cluster: Cluster, key: AccessKey, web: WebHdfs) -> dict[str, str]:
    """What `synod user key token` exports."""
    variables = {**clean_environment(cluster.directory), "AWS_ACCESS_KEY_ID": key.id,
                 "AWS_SECRET_ACCESS_KEY": key.secret}
    _, assignment = shlex.split(output_of([cluster.synod, "user", "key", "token", web.url()], variables))
    name, _, value = assignment.partition("=")
    return {name: value}


def store_settings(directory: pathlib.Path, kind: str, command: str) -> dict[str, str]:
    """Creates the JVM's `truststore` or `keystore` by a command."""
    subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    values = {"location": str(directory / kind), "password": STORE_PASSWORD, "type": "pkcs12"}
    return {f"ssl.client.{kind}.{name}": value for name, value in values.items()}


def check_shell(client: Hadoop, web: WebHdfs, file: pathlib.Path) -> None:
    client.shell("-mkdir", "-p", f"{OWN}/a")
    client.shell("-put", file, f"{OWN}/a/file")
    client.shell("-mv", f"{OWN}/a", f"{OWN}/b")
    expect(client.shell("-cat", f"{OWN}/b/file") == CONTENT.whole(), "-cat prints other bytes")
    owner = web.status(f"{OWN}/b/file")["owner"]
    expect(owner == USER, f"the file belongs to {owner}")
    for words in (("-cat", SECRET), ("-ls", f"/{BUCKET}/other"), ("-put", str(file), f"/{BUCKET}/other/new")):
        client.expect_refused("denied", *words)
    client.shell("-rm", "-r", f"{OWN}/b")


def check_refusals(web: WebHdfs, status: int, exception: str) -> None:
    """Every operation, at both of its steps, on what is not the user's."""
    requests: list[tuple[str, str, Fields]] = [(op, SECRET, {}) for op in (
        "OPEN", "GETFILESTATUS", "GETFILELINKSTATUS", "GETFILEBLOCKLOCATIONS", "GET_BLOCK_LOCATIONS", "GETACLSTATUS")]
    requests += [(op, path, {}) for op in ("LISTSTATUS", "LISTSTATUS_BATCH", "GETCONTENTSUMMARY", "GETQUOTAUSAGE")
                 for path in (f"/{BUCKET}/other", f"/{BUCKET}/absent")]
    requests += [(op, path, {"overwrite": "true"}) for op in ("CREATE", "MKDIRS")
                 for path in (SECRET, f"{OWN}too", "/another/name")]
    requests += [("DELETE", path, {"recursive": "true"}) for path in (SECRET, f"/{BUCKET}")]
    requests += [
        ("OPEN", SECRET, {"data": "true"}), ("CREATE", SECRET, {"data": "true", "overwrite": "true"}),
        ("RENAME", SECRET, {"destination": f"{OWN}/taken"}),
        ("RENAME", f"/{BUCKET}/other", {"destination": f"{OWN}/taken"}),
        ("RENAME", f"{OWN}/file", {"destination": f"/{BUCKET}/other"}),
        ("RENAME", f"{OWN}/file", {"destination": SECRET, "renameoptions": "OVERWRITE"}),
        ("SETPERMISSION", SECRET, {"permission": "777"}), ("SETOWNER", SECRET, {"owner": USER}),
        ("SETTIMES", SECRET, {"modificationtime": "1"}),
    ]
    for op, path, parameters in requests:
        expect_exception(web.request(op, path, **parameters), status, exception, f"{op} of {path} with {parameters}")


def check_requests(cluster: Cluster, key: AccessKey) -> None:
    anybody = webhdfs(cluster, "n1")
    root, user = anybody.with_key(cluster.key), anybody.with_key(key)
    user.store(f"{OWN}/file", CONTENT)
    before = root.tree("/")
    for path in (f"/{BUCKET}", OWN):
        expect(user.status(path)["type"] == "DIRECTORY", f"{path} is no directory for its user")
    check_refusals(user, 403, "AccessControlException")
    claims = dataclasses.replace(user, login={**user.login, "user.name": "root"})
    expect_exception(claims.request("OPEN", SECRET), 403, "AccessControlException", "a token and another's name")
    for login in ({}, {"user.name": "root"}):
        check_refusals(dataclasses.replace(anybody, login=login), 401, "SecurityException")
    dataclasses.replace(anybody, login={"delegation": encoded(token(key, user))}).expect_content(f"{OWN}/file", CONTENT)
    for wrong in (f"{key.id}:wrong", f"unknown:{key.secret}", key.secret, encoded(token(key, user)[:30]),
                  encoded(token(AccessKey(key.id, "wrong"), user))):
        response = dataclasses.replace(anybody, login={"delegation": wrong}).request("OPEN", f"{OWN}/file")
        expect(response.status in (401, 403), f"a wrong token gets {response}")
        expect(key.secret.encode() not in response.body, "a refusal repeats the secret")
    expect(root.tree("/") == before, f"refused requests leave {root.tree('/')}")


def check_python(cluster: Cluster, key: AccessKey) -> None:
    session = python_session()
    session.verify = str(cluster.directory / "ca.pem")
    client = library("hdfs").TokenClient(webhdfs(cluster, "n2").http_url(), f"{key.id}:{key.secret}", session=session)
    client.write(f"{OWN}/python", b"written")
    with client.read(f"{OWN}/python") as reader:
        expect(reader.read() == b"written", "Python's client reads other bytes")


def check_secrets(cluster: Cluster, secrets: list[str]) -> None:
    audit = (cluster.directory / "n1" / "audit.log").read_text().splitlines()
    expect(any(f'"{USER}"' in it and SECRET[1:] in it and "refused" in it for it in audit),
           f"the audit log lacks the refusals: {audit[-3:]}")
    for pattern in ("n?.log", "n?.out", "n?/audit.log"):
        for log in cluster.directory.glob(pattern):
            expect(not any(it in log.read_text(errors="replace") for it in secrets), f"{log} has a secret")


def secure(cluster: Cluster) -> AccessKey:
    """Returns a key of the user with the right to `OWN`."""
    cluster.gateway("n1").store(SECRET[1:], CONTENT)
    cluster.enable_authentication()
    return add_user(cluster, USER, "readwrite", f"--files={OWN[1:]}/").key


def trust(cluster: Cluster) -> dict[str, str]:
    return store_settings(cluster.directory, "truststore", "keytool -importcert -noprompt -file ca.pem "
                                                           f"-keystore truststore -storepass {STORE_PASSWORD}")


def test_tokens(run: Run) -> None:
    """With TLS and users, a token reaches only its user's prefix, `user.name` nothing, and no log has a secret."""
    with run.cluster("--log-level=debug", has_tls=True, ports=("s3", "webhdfs")) as cluster:
        key, web, file = secure(cluster), webhdfs(cluster, "n1"), cluster.directory / "file"
        file.write_bytes(CONTENT.whole())
        with hadoop(cluster.directory, token_variables(cluster, key, web)) as client:
            client = client.configured(trust(cluster))
            check_shell(client.at(web.url()), web.with_key(key), file)
            # The token is for n1, so the shell sends only its name to n2.
            client.at(webhdfs(cluster, "n2").url()).expect_refused("Unauthorized", "-ls", OWN)
        check_requests(cluster, key)
        check_python(cluster, key)
        cluster.run("user", "key", "delete", key.id)
        eventually(lambda: expect(web.with_key(key).request("OPEN", f"{OWN}/file").status in (401, 403),
                                  "a deleted key still works"))
        check_secrets(cluster, [key.secret, cluster.key.secret, encoded(field(key.id) + field(key.secret))[:-2]])


def test_certificates(run: Run) -> None:
    """A client certificate names the user. Without one, a client needs `--webhdfs-without-client-certs` and a token."""
    with run.cluster(has_tls=True, ports=("s3", "webhdfs")) as cluster, hadoop(cluster.directory) as client:
        key, file = secure(cluster), cluster.directory / "file"
        file.write_bytes(CONTENT.whole())
        cluster.stop("n1")
        cluster.launch("n1", cluster.synod, "--trusted-ca-file=ca.pem")
        cluster.stop("n2")
        cluster.launch("n2", cluster.synod, "--trusted-ca-file=ca.pem", "--webhdfs-without-client-certs")
        cluster.await_ready("n1", "n2")
        tls = ssl.create_default_context(cafile=cluster.directory / "ca.pem")
        tls.load_cert_chain(cluster.directory / "me.pem", cluster.directory / "me.key")
        web = dataclasses.replace(webhdfs(cluster, "n1"), tls=tls, login={"user.name": "root"})
        eventually(lambda: web.store(f"{OWN}/file", CONTENT))
        check_refusals(web, 403, "AccessControlException")
        identity = store_settings(cluster.directory, "keystore", "openssl pkcs12 -export -in me.pem -inkey me.key "
                                                                 f"-out keystore -passout pass:{STORE_PASSWORD}")
        settings = {**trust(cluster), **identity, "hadoop.ssl.require.client.cert": "true"}
        check_shell(client.configured(settings).at(web.url()), web, file)
        response = webhdfs(cluster, "n1").with_key(key).request("OPEN", f"{OWN}/file")
        expect(response.status == 0, f"a client without a certificate gets {response}")
        webhdfs(cluster, "n2").with_key(key).expect_content(f"{OWN}/file", CONTENT)
        expect_exception(webhdfs(cluster, "n2").request("OPEN", f"{OWN}/file"), 401, "SecurityException", "no login")

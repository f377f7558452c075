"""Access keys with a chosen id and secret, in each protocol and through a restore."""

import http.client
import json
import shlex
from typing import Any

import pytest

from tests.hadoop.webhdfs import webhdfs
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import BUCKET, CLIENT_PORT, REFUSED, ROOT_USER, Cluster
from tests.harness.processes import clean_environment, output_of
from tests.harness.run import Run
from tests.harness.s3 import KIB, AccessKey, Content
from tests.tables.client import Refused, dynamo

# As those of AWS, the secret has characters that URLs must escape.
KEY = AccessKey("team.app-1", "a chosen/secret+=")
SMALL = Content("small", KIB)
PORTS = ("s3", "webhdfs", "dynamodb")


def choose(cluster: Cluster, user: str, key: AccessKey) -> list[str]:
    """The words of the command that creates the key."""
    (cluster.directory / "secret").write_text(key.secret + "\r\n")
    return ["user", "key", "create", user, f"--id={key.id}", "--secret-file=secret"]


def call(cluster: Cluster, path: str, token: str = "", **request: str) -> Any:
    """Calls the JSON gateway."""
    connection = http.client.HTTPConnection(cluster.host("n1"), CLIENT_PORT, timeout=TIMEOUT_SECONDS)
    try:
        connection.request("POST", path, json.dumps(request), {"Authorization": token} if token else {})
        return json.load(connection.getresponse())
    finally:
        connection.close()


def check_conflicts(cluster: Cluster) -> None:
    expect(cluster.read(*choose(cluster, "root", KEY))["existed"], "the repetition has created a key")
    for user, key, reason in (("ann", KEY, "another user"), ("root", AccessKey(KEY.id, "other"), "another secret")):
        refused = cluster.attempt(*choose(cluster, user, key))
        expect(refused.returncode == REFUSED and reason in refused.stderr, f"{reason}: {refused}")
    for key in (AccessKey("a/b", "secret"), AccessKey("new", ""), AccessKey("new", "two\nlines")):
        expect(cluster.attempt(*choose(cluster, "root", key)).returncode == 2, f"{key.id}, {key.secret!r} is accepted")


def check_dry_runs(cluster: Cluster) -> None:
    token = call(cluster, "/v3/auth/authenticate", name="root", password=ROOT_USER[1])["token"]
    before = cluster.read("user", "key", "list")
    for key_id, exists in ((KEY.id, True), ("free", False)):
        checked = call(cluster, "/v3/synod/access/checkkey", token, user="root", id=key_id, secret=KEY.secret)
        expect("header" in checked and checked.get("exists", False) == exists, f"{key_id}: {checked}")
    for password, matches in ((ROOT_USER[1], True), ("other", False)):
        checked = call(cluster, "/v3/synod/access/checkpassword", token, user="root", password=password)
        expect(checked["has_password"] and checked.get("matches", False) == matches, f"{password}: {checked}")
    anonymous = call(cluster, "/v3/synod/access/checkkey", user="root", id=KEY.id, secret=KEY.secret)
    expect("header" not in anonymous, f"a client without a login can test secrets: {anonymous}")
    expect(cluster.read("user", "key", "list") == before, "a check has changed the keys")


def check_protocols(cluster: Cluster, node: str) -> None:
    wrong = AccessKey(KEY.id, "wrong")
    cluster.gateway(node, KEY).expect_content(f"{BUCKET}/small", SMALL)
    cluster.gateway(node, wrong).request("GET", BUCKET).expect(403, "a wrong secret", "SignatureDoesNotMatch")
    cluster.gateway(node, AccessKey(KEY.secret, KEY.id)).request("GET", BUCKET).expect(403, "swapped parts")
    webhdfs(cluster, node).with_key(KEY).expect_content(f"/{BUCKET}/small", SMALL)
    webhdfs(cluster, node).with_key(wrong).request("GETFILESTATUS", f"/{BUCKET}").expect(401, "a wrong token")
    eventually(lambda: dynamo(cluster, node, KEY).call("ListTables"))
    with pytest.raises(Refused):
        dynamo(cluster, node, wrong).call("ListTables")


def check_hadoop_token(cluster: Cluster) -> None:
    variables = clean_environment(cluster.directory) | {"AWS_ACCESS_KEY_ID": KEY.id,
                                                        "AWS_SECRET_ACCESS_KEY": KEY.secret}
    web = webhdfs(cluster, "n1")
    _, assignment = shlex.split(output_of([cluster.synod, "user", "key", "token", "--chosen", web.url()], variables))
    token = assignment.partition("=")[2]
    web.request("GETFILESTATUS", f"/{BUCKET}", delegation=token).expect(200, "Hadoop's token")


def expect_secret_in_no_file(cluster: Cluster) -> None:
    """Logs, audit logs, data directories and backups."""
    (cluster.directory / "secret").unlink()
    for path in cluster.directory.rglob("*"):
        expect(not path.is_file() or KEY.secret.encode() not in path.read_bytes(), f"{path} has the secret")


def test_chosen_keys(run: Run) -> None:
    """A chosen key works at every node and after a restore, can be created again, and its secret is in no file."""
    with run.cluster(ports=PORTS) as cluster:
        cluster.enable_authentication()
        cluster.run("user", "add", "ann", "--no-password")
        expect(cluster.run(*choose(cluster, "root", KEY)) == "", "the command prints the key")
        # The chosen key alone now keeps the master secret.
        cluster.run("user", "key", "delete", cluster.key.id)
        cluster.key = cluster.create_key("root")
        cluster.gateway("n1", KEY).store(f"{BUCKET}/small", SMALL)
        check_conflicts(cluster)
        check_dry_runs(cluster)
        for node in cluster.members:
            check_protocols(cluster, node)
        check_hadoop_token(cluster)

        backups, master_secret = cluster.directory / "backups", cluster.directory / "master-secret"
        cluster.run("backup", "create", str(backups))
        cluster.run("user", "key", "export-secret", str(master_secret))
        expect(cluster.attempt("user", "key", "delete", KEY.secret).returncode == 2, "a secret counts as an id")
        cluster.run("user", "key", "delete", KEY.id)
        cluster.gateway("n1", KEY).request("GET", BUCKET).expect(403, "a deleted key", "InvalidAccessKeyId")
        cluster.kill(*cluster.members)
        expect_secret_in_no_file(cluster)

        with run.nodes(size=1, ports=PORTS) as restored:
            restored.run("backup", "restore", str(backups), f"--key-secret-file={master_secret}", "--data-dir=n1",
                         "--name=n1", f"--initial-advertise-peer-urls={restored.peer_url('n1')}",
                         f"--consensus={restored.consensus}")
            restored.start("n1")
            eventually(lambda: restored.gateway("n1", KEY).request("GET", "").expect(200, "the restored key"))

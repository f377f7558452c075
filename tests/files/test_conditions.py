"""The conditions and the variable of policies, on every path to objects. `compute/test_rights.py` has SQL."""

import contextlib
import http.client
import json
import ssl
import urllib.parse
from collections.abc import Iterator, Mapping

import pytest

from tests.files.buckets import Bucket, conditional, post, statement
from tests.files.test_applications import call
from tests.files.test_rights import add_user, follow
from tests.hadoop.webhdfs import webhdfs
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import BUCKET, CLIENT_PORT, REFUSED, ROOT_USER, Cluster
from tests.harness.processes import started
from tests.harness.run import Run
from tests.harness.s3 import Exchange, Fields, Gateway, Response

HERE, ELSEWHERE = {"aws:SourceIp": "127.0.0.0/8"}, {"aws:SourceIp": ["192.0.2.0/24", "2001:db8::/32"]}
WITHOUT_TLS = {"Bool": {"aws:SecureTransport": "false"}}
# What a client may claim, or a proxy report.
FORWARDED = {"x-forwarded-for": "127.0.0.1", "x-forwarded-proto": "https"}
PROXY_HOST = "127.0.2.99"
# The address from which the proxy connects, and those of its clients.
PROXY_SOURCE, INSIDE, OUTSIDE = "127.0.0.1", "127.0.3.1", "127.0.4.1"


@contextlib.contextmanager
def node(run: Run, *flags: str, has_tls: bool) -> Iterator[Cluster]:
    with run.cluster(*flags, size=1, has_tls=has_tls, ports=("s3", "webhdfs")) as cluster:
        cluster.enable_authentication()
        cluster.run("files", "bucket", BUCKET, "--public-access=allowed")
        yield cluster


def deny(cluster: Cluster, condition: Mapping[str, object]) -> None:
    denial = conditional(statement("Deny", "*", "s3:*", f"{BUCKET}/*"), condition)
    Bucket(cluster.gateway("n1"), BUCKET).try_policy(denial).expect(204, "a policy")


def to_client_port(cluster: Cluster, method: str, path: str, body: str, headers: Fields) -> Response:
    host = f"{cluster.host('n1')}:{CLIENT_PORT}"
    connection = (http.client.HTTPSConnection(host, timeout=TIMEOUT_SECONDS, context=cluster.tls) if cluster.tls
                  else http.client.HTTPConnection(host, timeout=TIMEOUT_SECONDS))
    head = {"host": host, "content-length": str(len(body)), **headers}
    return Exchange(connection, method, path, head).send([body.encode()]).response()


def console_status(cluster: Cluster, headers: Fields) -> int:
    page = f"/console/file?bucket={BUCKET}&key=file"
    origin = f"{'https' if cluster.tls else 'http'}://{cluster.host('n1')}:{CLIENT_PORT}"
    login = urllib.parse.urlencode({"name": ROOT_USER[0], "password": ROOT_USER[1]})
    cookie = to_client_port(cluster, "POST", page, login, {"origin": origin}).headers["set-cookie"].partition(";")[0]
    return to_client_port(cluster, "GET", page, "", {"cookie": cookie, **headers}).status


def json_commit_status(cluster: Cluster, headers: Fields) -> int:
    login = json.dumps({"name": ROOT_USER[0], "password": ROOT_USER[1]})
    token = json.loads(to_client_port(cluster, "POST", "/v3/auth/authenticate", login, {}).body)["token"]
    commit = json.dumps({"operations": [{"delete_file": {"file": {"bucket": BUCKET, "key": "absent"}}}]})
    path = "/v3/synod/transactions/commit"
    return to_client_port(cluster, "POST", path, commit, {"authorization": token, **headers}).status


def expect_every_path(cluster: Cluster, presigned: str, is_allowed: bool) -> None:
    bucket, other = Bucket(cluster.gateway("n1"), BUCKET), Bucket(cluster.gateway("n1"), "other")
    web = webhdfs(cluster, "n1").with_key(cluster.key)
    statuses = {
        "get": bucket.request("GET", "file").status,
        "put": bucket.request("PUT", "new", b"text").status,
        "copy": other.request("PUT", "copy", headers={"x-amz-copy-source": f"{BUCKET}/file"}).status,
        "presigned URL": follow(bucket.gateway, "GET", presigned).status,
        "form": post(bucket, {}, b"text").status,
        "WebHDFS": web.request("OPEN", f"/{BUCKET}/file").status,
        "WebHDFS status": web.request("GETFILESTATUS", f"/{BUCKET}/file").status,
        "WebHDFS listing": web.request("LISTSTATUS", f"/{BUCKET}/file").status,
        "console": console_status(cluster, {}),
        "JSON": json_commit_status(cluster, {}),
    }
    expect(all(it in ((200, 204) if is_allowed else (403,)) for it in statuses.values()), f"{statuses}")
    absent = [bucket.request(method, "absent").status for method in ("GET", "HEAD")]
    absent += [web.request(it, f"/{BUCKET}/absent").status for it in ("OPEN", "GETFILESTATUS", "LISTSTATUS")]
    expect(set(absent) == {404 if is_allowed else 403}, f"an absent object gets {absent}")
    for words in (("files", "get", f"{BUCKET}/file", "-"), ("txn", f"--then=del s3://{BUCKET}/absent")):
        ended = cluster.attempt(*words)
        expect(ended.returncode == (0 if is_allowed else REFUSED), f"{ended}")


@pytest.mark.parametrize("has_tls", [False, True], ids=["plain", "tls"])
def test_every_path(run: Run, has_tls: bool) -> None:
    """A denial by address or by TLS holds for every protocol, and spares those who meet its condition."""
    with node(run, has_tls=has_tls) as cluster:
        Bucket(cluster.gateway("n1"), BUCKET).put("file", b"text")
        Bucket(cluster.gateway("n1"), "other").create()
        presigned = call(cluster, "boto3", "presigned_url", BUCKET)
        cases: list[tuple[Mapping[str, object], bool]] = [
            (WITHOUT_TLS, has_tls), ({"IpAddress": HERE}, False), ({"NotIpAddress": ELSEWHERE}, False),
            ({"NotIpAddress": HERE}, True)]
        for condition, is_allowed in cases:
            deny(cluster, condition)
            expect_every_path(cluster, presigned, is_allowed)
        statuses = [console_status(cluster, FORWARDED), json_commit_status(cluster, FORWARDED)]
        expect(statuses == [403, 403], f"the address of a proxy counts as that of its client: {statuses}")


def status_from(source: str, gateway: Gateway, key: str, headers: Fields) -> int:
    """The status of an anonymous get from this address, through the proxy."""
    if gateway.tls:
        context = ssl.create_default_context()
        # The certificate is for the node's own host.
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        connection: http.client.HTTPConnection = http.client.HTTPSConnection(
            PROXY_HOST, gateway.port, timeout=TIMEOUT_SECONDS, source_address=(source, 0), context=context)
    else:
        connection = http.client.HTTPConnection(PROXY_HOST, gateway.port, TIMEOUT_SECONDS, (source, 0))
    return Exchange(connection, "GET", f"/{BUCKET}/{key}", {"host": PROXY_HOST, **headers}).response().status


@pytest.mark.parametrize("is_trusted", [False, True], ids=["unnamed", "trusted"])
@pytest.mark.parametrize("mode", ["http", "tcp", "tls"])
def test_proxy(run: Run, mode: str, is_trusted: bool) -> None:
    """Behind `synod proxy`, a client has its own address or none: never the proxy's, or one that it claims."""
    trust = [f"--trusted-proxies={PROXY_SOURCE}"] if is_trusted else []
    with node(run, *trust, has_tls=mode == "tls") as cluster:
        bucket = Bucket(cluster.gateway("n1"), BUCKET)
        bucket.put("file", b"text")
        gateway, public = bucket.gateway, statement("Allow", "*", "s3:GetObject", f"{BUCKET}/*")
        denial = statement("Deny", "*", "s3:GetObject", f"{BUCKET}/*")
        flags = [f"--listen={PROXY_HOST}:{gateway.port}", f"--servers={gateway.host}:{gateway.port}"]
        flags += [] if mode == "http" else ["--tcp"]
        with started([cluster.synod, "proxy", *flags], cluster.directory / "proxy.log"):
            bucket.try_policy(public).expect(204, "a policy")
            eventually(lambda: expect(status_from(OUTSIDE, gateway, "file", {}) == 200, "a public object is refused"))

            allowed = {"aws:SourceIp": [INSIDE, PROXY_SOURCE]}
            for policy in ([conditional(public, {"IpAddress": allowed})],
                           [public, conditional(denial, {"NotIpAddress": allowed})],
                           [public, conditional(denial, {"IpAddress": {"aws:SourceIp": OUTSIDE}})]):
                bucket.try_policy(*policy).expect(204, "a policy")
                assert status_from(INSIDE, gateway, "file", {}) == (200 if is_trusted else 403)
                for key, headers in (("file", {}), ("absent", {}), ("file", {"x-forwarded-for": INSIDE})):
                    assert status_from(OUTSIDE, gateway, key, headers) == 403, (policy, key, headers)

            bucket.try_policy(public, conditional(denial, WITHOUT_TLS)).expect(204, "a policy")
            assert status_from(INSIDE, gateway, "file", {}) == (200 if mode == "tls" else 403)
            assert status_from(INSIDE, gateway, "file", {"x-forwarded-proto": "https"}) == 403


def listing(gateway: Gateway, prefix: str) -> int:
    return gateway.request("GET", BUCKET, query={"list-type": "2", "prefix": prefix}).status


def test_home_directories(run: Run) -> None:
    """One policy gives each user a directory, until the user's key is deleted."""
    with node(run, has_tls=False) as cluster:
        root = Bucket(cluster.gateway("n1"), BUCKET)
        ann, bob = (Bucket(add_user(cluster, name, "read", "--files=other"), BUCKET) for name in ("ann", "bob"))
        home = "home/${aws:username}/*"
        lists = conditional(statement("Allow", "*", "s3:ListBucket", BUCKET), {"StringLike": {"s3:prefix": home}})
        root.try_policy(statement("Allow", "*", "s3:*Object", f"{BUCKET}/{home}"), lists).expect(204, "a policy")
        ann.put("home/ann/diary", b"text")
        expect(ann.get("home/ann/diary") == b"text", "the file has other bytes")
        statuses = [listing(ann.gateway, prefix) for prefix in ("home/ann/", "home/bob/", "home/", "")]
        expect(statuses == [200, 403, 403, 403], f"the listings get {statuses}")
        bob.request("GET", "home/ann/diary").expect(403, "a get in another's directory")
        copy = {"x-amz-copy-source": f"{BUCKET}/home/ann/diary"}
        bob.request("PUT", "home/bob/copy", headers=copy).expect(403, "a copy from another's directory")
        ann.get_anonymously("home/ann/diary").expect(403, "a get without a login")
        for user, status in ((ann, 200), (bob, 403)):
            web = webhdfs(cluster, "n1").with_key(user.gateway.key)
            web.request("OPEN", f"/{BUCKET}/home/ann/diary").expect(status, "a get through WebHDFS")
        rename = f"--then=mv s3://{BUCKET}/home/ann/diary s3://{BUCKET}/home/{{}}/moved"
        cluster.is_refused("txn", rename.format("bob"), user=("bob", ROOT_USER[1]))
        cluster.run("txn", rename.format("ann"), user=("ann", ROOT_USER[1]))
        cluster.run("user", "key", "delete", ann.gateway.key.id)
        ann.request("GET", "home/ann/moved").expect(403, "a get with a deleted key")


def test_directories_of_others(run: Run) -> None:
    """WebHDFS shows the way to a user's directory, and nothing of the others, whatever the resource of a listing is."""
    with node(run, has_tls=False) as cluster:
        root = Bucket(cluster.gateway("n1"), BUCKET)
        for key in ("home/ann/diary", "home/bob/project/plan"):
            root.put(key, b"text")
        web = webhdfs(cluster, "n1").with_key(add_user(cluster, "ann", "read", "--files=other").key)
        own = ("home", "home/ann", "home/ann/absent", "home/ann/diary")
        others = ("home/bob/project", "home/bob/absent", "home/bob/project/plan")
        buckets = [statement("Allow", "ann", f"s3:{it}", "*") for it in ("GetBucketLocation", "ListAllMyBuckets")]
        at_home = {"StringLike": {"s3:prefix": "home/ann/*"}}
        lists = conditional(statement("Allow", "ann", "s3:ListBucket", "*"), at_home)
        all_but_bob = [statement("Allow", "ann", "s3:*Object", "*"),
                       statement("Deny", "ann", "s3:*", f"{BUCKET}/home/bob/*")]
        for statements, expected in ((buckets, [403] * 4), ([lists], [200, 200, 404, 403]),
                                     (all_but_bob, [200, 200, 404, 200])):
            root.try_policy(*statements).expect(204, "a policy")
            statuses = [web.request("GETFILESTATUS", f"/{BUCKET}/{path}").status for path in own]
            expect(statuses == expected, f"{statements} gives {statuses}")
            for op in ("GETFILESTATUS", "GETACLSTATUS", "LISTSTATUS", "MKDIRS"):
                for path in others:
                    web.request(op, f"/{BUCKET}/{path}").expect(403, f"{op} of {path} with {statements}")

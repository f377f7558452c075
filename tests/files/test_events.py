"""MinIO's calls that listen to events, `mc mirror --watch`, and MinIO's calls that Synod lacks."""

import contextlib
import http.client
import json
import random
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from tests.backups.stores import second_synod
from tests.files.buckets import Bucket, rule, statement
from tests.files.clients import BUILD, settings
from tests.files.test_rights import add_user
from tests.files.test_settings import expect_audited
from tests.hadoop.webhdfs import webhdfs
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.installs import conda_program
from tests.harness.processes import Command, started
from tests.harness.run import Run
from tests.harness.s3 import MIB, Content, Gateway, hash_of

PROXY_HOST = "127.0.2.99"
CREATED, REMOVED = "s3:ObjectCreated:", "s3:ObjectRemoved:"


class Listener:
    """A client that listens to one kind of events."""

    def __init__(self, gateway: Gateway, bucket: str, events: str, **query: str) -> None:
        self.exchange = gateway.begin("GET", bucket, query={"events": events, "ping": "1", **query})
        self.response = self.exchange.connection.getresponse()
        expect(self.response.status == 200, f"listening gets {self.response.status}")

    def close(self) -> None:
        self.response.close()
        self.exchange.connection.close()

    def line(self) -> Any:
        """The next line that is no keepalive."""
        for _ in range(int(TIMEOUT_SECONDS)):
            if (line := json.loads(self.response.readline())) != {"Records": None}:
                return line
        raise AssertionError("the listener gets only keepalives")

    def events(self, count: int) -> list[tuple[str, str]]:
        """The last part of each event's name, and its bucket and key."""
        records = [self.line()["Records"][0] for _ in range(count)]
        return [(it["eventName"].rpartition(":")[2], f"{it['s3']['bucket']['name']}/{it['s3']['object']['key']}")
                for it in records]

    def expect_error(self, code: str) -> None:
        line = self.line()
        expect(line.get("Err", "").startswith(code), f"the listener gets {line} instead of {code}")
        with pytest.raises(http.client.IncompleteRead):
            self.response.read()


def mc_environment(cluster: Cluster, **aliases: Gateway) -> dict[str, str]:
    hosts = {f"MC_HOST_{alias}": it.url().replace("//", f"//{it.key.id}:{it.key.secret}@")
             for alias, it in aliases.items()}
    return settings(cluster, "n1") | hosts | {"MC_UPDATE": "off"}


def mc_command(words: str) -> Command:
    return [conda_program(BUILD, "mc", "2025.08.13.08.35.41", "minio-client"), *words.split()]


def test_every_path_has_events(run: Run) -> None:
    """Listeners at another node hear of uploads, copies, renames, commits, deletions and expiry."""
    with run.cluster(ports=("s3", "webhdfs")) as cluster:
        bucket, web = Bucket(cluster.gateway("n1"), BUCKET), webhdfs(cluster, "n1")
        bucket.put("earlier", b"text")
        created, removed = (Listener(cluster.gateway("n2"), BUCKET, f"{it}*") for it in (CREATED, REMOVED))
        filtered = Listener(cluster.gateway("n3"), BUCKET, f"{CREATED}*", prefix="b/", suffix="parts")
        bucket.put("a/ä b+c", b"text", {"content-type": "text/plain", "x-amz-meta-two-words": "x"})
        described = created.line()["Records"][0]["s3"]["object"]
        assert (described["key"], described["size"], described["contentType"]) == ("a/ä b+c", 4, "text/plain")
        assert described["userMetadata"]["X-Amz-Meta-Two-Words"] == "x"
        bucket.gateway.delete(f"{BUCKET}/a/ä b+c")
        bucket.gateway.put_in_parts(f"{BUCKET}/a/parts", Content("parts", 6 * MIB)).expect(200, "a completion")
        bucket.request("PUT", "copy", headers={"x-amz-copy-source": f"{BUCKET}/earlier"}).expect(200, "a copy")
        bucket.set("tagging", "<TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet>", "copy")
        web.call("RENAME", f"/{BUCKET}/a", destination=f"/{BUCKET}/b")
        cluster.run("txn", f"--then=mv s3://{BUCKET}/copy s3://{BUCKET}/expiring")
        assert created.events(5) == [(name, f"{BUCKET}/{key}") for name, key in (
            ("CompleteMultipartUpload", "a/parts"), ("Copy", "copy"), ("PutTagging", "copy"), ("Copy", "b/parts"),
            ("Copy", "expiring"))]
        assert filtered.events(1) == [("Copy", f"{BUCKET}/b/parts")]
        long_ago = "<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>"
        bucket.set("lifecycle", rule("<Prefix>expiring</Prefix>", long_ago))
        gone = ("a/ä b+c", "a/parts", "copy", "expiring")
        assert removed.events(4) == [("Delete", f"{BUCKET}/{key}") for key in gone]


def test_rights(run: Run) -> None:
    """A listener learns only what it could list and read, and ends when a role or a policy changes."""
    with run.cluster(size=1) as cluster:
        cluster.enable_authentication()
        root = Bucket(cluster.gateway("n1"), BUCKET)
        other = Bucket(root.gateway, "other").create()
        ann, query = add_user(cluster, "ann", "read", f"--files={BUCKET}"), {"events": f"{CREATED}*"}
        ann.request("GET", "other", query=query).expect(403, "listening without the right")
        root.gateway.request("GET", "absent", query=query).expect(404, "listening to nothing", "NoSuchBucket")
        root.gateway.begin_unsigned("GET", f"/?events={CREATED}*").response().expect(403, "listening without a user")
        expect_audited(cluster, "s3/ListenBucketNotification", "ann", "other")

        of_all, of_one = Listener(ann, "", f"{CREATED}*"), Listener(ann, BUCKET, f"{CREATED}*")
        assert cluster.metrics("n1")["synod_files_listeners"] == 2
        expect_audited(cluster, "s3/ListenNotification", "ann")
        root.try_policy(statement("Deny", "ann", "s3:GetObject", f"{BUCKET}/*")).expect(204, "a policy")
        other.put("hidden", b"text")
        root.put("unreadable", b"text", {"x-amz-meta-secret": "value"})
        assert of_all.events(1) == [("Put", f"{BUCKET}/unreadable")]
        assert of_one.line()["Records"][0]["s3"]["object"]["userMetadata"] == {}

        root.try_policy(statement("Deny", "ann", "s3:ListBucket", BUCKET)).expect(204, "a policy")
        root.put("denied", b"text")
        of_one.expect_error("AccessDenied")
        cluster.run("role", "grant-permission", "ann", "read", "--files=other")
        other.put("shown", b"text")
        assert of_all.events(1) == [("Put", "other/shown")]

        of_other = Listener(ann, "other", f"{CREATED}*")
        cluster.run("user", "revoke-role", "ann", "ann")
        other.put("too late", b"text")
        of_other.expect_error("AccessDenied")
        of_all.close()
        eventually(lambda: expect(cluster.metrics("n1")["synod_files_listeners"] == 0, "a listener is left"))


def test_a_listener_is_never_left_waiting(run: Run) -> None:
    """A node that stops, or loses its majority, breaks the response. After a regular end, clients would miss events."""
    with run.cluster() as cluster:
        stopped, alone = (Listener(cluster.gateway(it), BUCKET, f"{CREATED}*") for it in ("n1", "n2"))
        cluster.stop("n1")
        stopped.expect_error("ServiceUnavailable")
        cluster.kill("n3")
        alone.expect_error("ServiceUnavailable")


def test_listeners_are_limited(run: Run) -> None:
    """A node refuses a listener that exceeds its memory budget, until another one has left."""
    with run.cluster("--memory-bytes=256MiB", size=1) as cluster:
        gateway = cluster.gateway("n1")
        listeners = [Listener(gateway, BUCKET, f"{CREATED}*") for _ in range(32)]
        gateway.request("GET", BUCKET, query={"events": f"{CREATED}*"}).expect(503, "one more", "SlowDown")
        listeners[0].close()
        eventually(lambda: Listener(gateway, BUCKET, f"{CREATED}*"))


def contents(gateway: Gateway) -> dict[str, object]:
    """The buckets, and the hash of each object."""
    found: dict[str, object] = {}
    for bucket in gateway.request("GET", "").expect(200, "a listing of buckets").texts("Buckets/Bucket/Name"):
        found[bucket] = None
        for name in (f"{bucket}/{key}" for key in gateway.names(bucket)):
            found[name] = hash_of(gateway.begin("GET", name).stream())
    return found


def change(cluster: Cluster, node: str, directory: str, chance: random.Random) -> None:
    """Changes each name several times in quick succession, which `mc` handles in parallel."""
    bucket, web = Bucket(cluster.gateway(node), BUCKET), webhdfs(cluster, node)

    def put(key: str) -> None:
        body = chance.randbytes(chance.choice([10, 20, 100_000]))
        eventually(lambda: bucket.put(key, body))

    for number in range(10):
        for key in (f"{directory}/new/{number}", f"{directory}/gone", "shared", "shared"):
            put(key)
        bucket.gateway.delete(f"{BUCKET}/{directory}/gone")
    put(f"{directory}/new/ä b+%2Fc")
    bucket.gateway.put_in_parts(f"{BUCKET}/{directory}/large", Content(directory, 11 * MIB)).expect(200, "an upload")
    cluster.run("files", "mv", f"{BUCKET}/{directory}/large", f"{BUCKET}/large", at=node)
    cluster.run("files", "mv", "-r", f"{BUCKET}/{directory}/new", f"{BUCKET}/{directory}/done", at=node)
    cluster.run("txn", f"--then=mv s3://{BUCKET}/{directory}/done/0 s3://{BUCKET}/committed",
                f"--then=del s3://{BUCKET}/{directory}/done/1", at=node)
    web.call("RENAME", f"/{BUCKET}/{directory}/done/2", destination=f"/{BUCKET}/{directory}/done/renamed")


@pytest.mark.parametrize(("path", "flags"), [("", ""), (f"/{BUCKET}", ""), (f"/{BUCKET}", "--skip-errors --retry")],
                         ids=["all-buckets", "one-bucket", "without-comparisons"])
def test_mirror(run: Run, path: str, flags: str) -> None:
    """`mc mirror --watch` keeps a second cluster equal, also if the node behind its proxy is lost."""
    chance = random.Random(1)
    with (second_synod(run.synod, run.directory) as store, run.cluster(ports=("s3", "webhdfs")) as cluster,
          contextlib.ExitStack() as programs):
        first, target = cluster.gateway("n1"), store.gateway
        for name in target.names("offsite"):
            target.delete(f"offsite/{name}")
        target.request("DELETE", "offsite").expect(204, "emptying the target")
        Bucket(target, BUCKET).create()
        Bucket(first, BUCKET).put("earlier", b"text")
        servers = ",".join(cluster.addresses(first.port))
        programs.enter_context(started([cluster.synod, "proxy", f"--listen={PROXY_HOST}:{first.port}",
                                        f"--servers={servers}"], cluster.directory / "proxy.log"))
        source = Gateway(PROXY_HOST, first.port, first.key)
        eventually(lambda: source.request("HEAD", BUCKET).expect(200, "a request through the proxy"))
        mirror = programs.enter_context(started(
            mc_command(f"--json mirror --watch --overwrite --remove {flags} source{path} target{path}"),
            cluster.directory / "mc.log", env=mc_environment(cluster, source=source, target=target)))

        def expect_equal() -> None:
            assert mirror.poll() is None
            differing = {name for name, _ in contents(source).items() ^ contents(target).items()}
            expect(not differing, f"the target differs in {sorted(differing)}")

        def listening_node() -> str:
            nodes = [it for it in cluster.running() if cluster.metrics(it)["synod_files_listeners"] > 0]
            expect(len(nodes) == 1, f"`mc` listens at {nodes}")
            return nodes[0]

        def await_equal() -> None:
            eventually(expect_equal)
            run.say("the target is equal")

        await_equal()
        for number, end in enumerate((None, cluster.kill, cluster.stop, cluster.kill)):
            lost = eventually(listening_node)
            survivor = next(it for it in cluster.members if it != lost)
            change(cluster, survivor, f"before-{number}", chance)
            if end:
                end(lost)
                change(cluster, survivor, f"without-{number}", chance)
            if not path:
                eventually(lambda: Bucket(source, f"new-{number}").create().put("file", b"text"))  # noqa: B023
            await_equal()
            if end:
                cluster.start(lost)
        if not path:
            cluster.run("files", "rm", "-r", "--bucket", "new-0")
            await_equal()


@contextlib.contextmanager
def connected(gateway: Gateway) -> Iterator[http.client.HTTPConnection]:
    with contextlib.closing(http.client.HTTPConnection(gateway.host, gateway.port, timeout=TIMEOUT_SECONDS)) as it:
        yield it


def test_unsupported_calls_say_so(run: Run) -> None:
    """`mc` hears what Synod lacks, nothing changes, and the connection stays."""
    with run.cluster(size=1) as cluster:
        bucket = Bucket(cluster.gateway("n1"), BUCKET)
        bucket.put("a/file", b"text")
        Bucket(bucket.gateway, "minio").create()
        for words in ("admin info s", "admin user list s", "admin config set s region name=a", "admin kms key list s",
                      f"quota info s/{BUCKET}", f"replicate ls s/{BUCKET}", f"event ls s/{BUCKET}",
                      f"rm --force --purge s/{BUCKET}/a", f"cat --zip s/{BUCKET}/a/file"):
            ended = subprocess.run(mc_command(words), env=mc_environment(cluster, s=bucket.gateway), text=True,
                                   capture_output=True, timeout=TIMEOUT_SECONDS)
            expect("Synod does not support" in ended.stdout + ended.stderr, f"`mc {words}`: {ended}")
        assert (bucket.gateway.names(BUCKET), bucket.gateway.names("minio")) == (["a/file"], [])

        form = {"content-type": "application/x-www-form-urlencoded"}
        with connected(bucket.gateway) as connection:
            for method, target, headers, root in (
                    ("PUT", "/minio/admin/v3/config", {}, "Error"), ("PUT", f"/{BUCKET}?website", {}, "Error"),
                    ("POST", "/", form, "ErrorResponse"), ("PUT", f"/{BUCKET}/a/file?future", {}, "Error")):
                connection.request(method, target, b"Action=AssumeRole", headers)
                response = connection.getresponse()
                assert (response.status, response.will_close) == (501, False), target
                assert response.read().endswith(f"</{root}>".encode()), target

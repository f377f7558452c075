"""Lets real clients misbehave, and expects that `synod doctor` names that first, with client and object."""

import contextlib
import itertools
import json
import os
import socket
import struct
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.harness.checks import eventually, expect
from tests.harness.cluster import BUCKET, CLIENT_PORT, S3_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.installs import python_module
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, AccessKey
from tests.lab.faults import ADD_WATCH, ZooKeeper, sized
from tests.lab.findings import OF_BUSY_MACHINES
from tests.monitoring.load import repeating
from tests.monitoring.prometheus import fetch
from tests.sagas.tools import base_url
from tests.streams.installs import library
from tests.streams.wire import create_topic
from tests.tables.client import dynamo, item
from tests.zookeeper.installs import kazoo

# The consensus protocol has no part in these troubles.
pytestmark = pytest.mark.consensus("raft")

CLIENT = "127.0.0.1"
APP = ("shop", "password of the shop")
AS_APP = f"{CLIENT}, user shop"


def report(cluster: Cluster, *flags: str) -> tuple[list[Any], list[Any]]:
    """The findings and the advice."""
    ended = cluster.attempt("--output=json", "doctor", "--seconds=2", *flags)
    expect(ended.stdout != "", f"`synod doctor`: {ended.returncode}, {ended.stderr}")
    printed = json.loads(ended.stdout)
    expect(ended.returncode == bool(printed["findings"]), f"the exit code is {ended.returncode} for {printed}")
    return [it for it in printed["findings"] if it["kind"] not in OF_BUSY_MACHINES], printed["advice"]


def expect_first(run: Run, cluster: Cluster, kind: str, since: str = "", **fields: str | None) -> None:
    """Waits until the earlier troubles are over, and this one is first. Then runs its command."""
    def find() -> Any:
        found = list(itertools.chain(*report(cluster, *[f"--since={since}"] * bool(since))))
        wanted = {"kind": kind, "client": CLIENT, **fields}
        expect(bool(found) and {name: found[0].get(name) for name in wanted} == wanted,
               f"{wanted} is not first: {found}")
        return found[0]

    first = eventually(find)
    run.say(f"{kind}: {first['text']} {first['evidence']}")
    assert CLIENT not in first["text"] + first["evidence"] + first["remedy"], first
    if first["command"]:
        assert cluster.attempt(*first["command"]).stdout, first


@contextlib.contextmanager
def retrying(request: Callable[[], object], threads: int = 1, pause_seconds: float = 0.05) -> Iterator[None]:
    """A client that ignores its errors."""
    def attempt() -> None:
        with contextlib.suppress(Exception):
            request()

    with contextlib.ExitStack() as stack:
        for _ in range(threads):
            stack.enter_context(repeating(attempt, pause_seconds=pause_seconds))
        yield


@contextlib.contextmanager
def etcd(cluster: Cluster) -> Iterator[tuple[Any, Any]]:
    """A gRPC channel, and the module with the messages of etcd's API."""
    grpc, rpc = (python_module(INSTALLS / "etcd/python", TESTS / "etcd/programs/python/requirements.txt", it)
                 for it in ("grpc", "aetcd.rpc"))
    with grpc.insecure_channel(f"{cluster.host('n1')}:{CLIENT_PORT}") as channel:
        yield channel, rpc


@contextlib.contextmanager
def session(cluster: Cluster, **options: Any) -> Iterator[Any]:
    client = kazoo("client").KazooClient(f"{cluster.host('n1')}:{ZOOKEEPER_PORT}", **options)
    client.start()
    try:
        yield client
    finally:
        client.stop()
        client.close()


def kafka(cluster: Cluster, kind: str, settings: dict[str, Any] | None = None) -> Any:
    return getattr(library("confluent_kafka"), kind)(
        {"bootstrap.servers": cluster.brokers(), "log_level": 0, **(settings or {})})


def send(producer: Any, topic: str, value: bytes = b"", key: bytes | None = None) -> None:
    producer.produce(topic, value, key)
    producer.flush(5)


def test_etcd(run: Run) -> None:
    with run.etcd_cluster(size=1) as cluster, etcd(cluster) as (channel, rpc):
        kv, leases, watches = rpc.KVStub(channel), rpc.LeaseStub(channel), rpc.WatchStub(channel)
        assert [it["kind"] for it in report(cluster)[1]] == ["backup-missing"]
        cluster.run("backup", "create", "first")
        assert report(cluster) == ([], [])

        with retrying(lambda: kv.Put(rpc.PutRequest(key=b"images/logo", value=bytes(1600 * KIB)))):
            expect_first(run, cluster, "requests-too-large", key="images/")
        with retrying(lambda: list(leases.LeaseKeepAlive(iter([rpc.LeaseKeepAliveRequest(ID=7)])))):
            expect_first(run, cluster, "sessions-expiring")

        with retrying(lambda: leases.LeaseGrant(rpc.LeaseGrantRequest(TTL=3600)), threads=4, pause_seconds=0):
            expect_first(run, cluster, "calls-repeated")

        revision = max(kv.Put(rpc.PutRequest(key=b"pods/a")).header.revision for _ in range(3))
        kv.Compact(rpc.CompactionRequest(revision=revision))

        def watch(*keys: bytes, start: int = 0) -> Any:
            return watches.Watch(iter([rpc.WatchRequest(create_request={"key": it, "start_revision": start})
                                       for it in keys]))

        with retrying(lambda: next(it for it in watch(b"pods/a", start=1) if it.canceled)):
            expect_first(run, cluster, "position-lost", key="pods/")
        for count in (1000, 10_000):
            leaked = watch(*(f"pods/{it}".encode() for it in range(count)))
            assert all(it.created for it in itertools.islice(leaked, count))
            expect_first(run, cluster, "watches-many", member="n1")
            assert bool(report(cluster)[0]) == (count == 10_000), "the smaller number is only advice"
            leaked.cancel()
        with retrying(lambda: kv.Put(rpc.PutRequest(key=b"jobs/a", value=bytes(256 * KIB)), timeout=0.002), threads=2):
            expect_first(run, cluster, "requests-abandoned")


def test_quota(run: Run) -> None:
    """The finding about a full key space names who has filled it."""
    with run.etcd_cluster("--quota-backend-bytes=16MiB", size=1) as cluster, etcd(cluster) as (channel, rpc):
        kv, numbers = rpc.KVStub(channel), itertools.count()
        with retrying(lambda: kv.Put(rpc.PutRequest(key=f"dumps/{next(numbers)}".encode(), value=os.urandom(MIB)))):
            expect_first(run, cluster, "quota-exceeded", key="dumps/")


@pytest.mark.parametrize("protocol", ["s3", "kafka"])
def test_disk(run: Run, protocol: str) -> None:
    """The findings about a disk name who fills it: first as a forecast, and then when writes are refused."""
    with run.nodes(ports=("s3", protocol), size=1, user=None) as cluster:
        cluster.start_on_small_disks()
        subject, refusal, numbers = f"bucket {BUCKET}", "files-full", itertools.count()
        if protocol == "kafka":
            create_topic(cluster.brokers(), "logs", 1)
            producer = kafka(cluster, "Producer", {"linger.ms": 0, "retries": 0})
            subject, refusal = "topic logs, partition 0", "messages-refused"

        def write() -> None:
            if protocol == "kafka":
                send(producer, "logs", os.urandom(900 * KIB))
            else:
                cluster.gateway("n1").request("PUT", f"{BUCKET}/{next(numbers)}", os.urandom(900 * KIB))

        with retrying(write, pause_seconds=0.2):
            expect_first(run, cluster, "disk-filling", member="n1", object=subject)
        with retrying(write, pause_seconds=0.01):
            expect_first(run, cluster, refusal, object=subject)


def test_lost_files(run: Run) -> None:
    """A disk damages the only copy of a file."""
    with run.cluster(size=1, user=None) as cluster:
        cluster.gateway("n1").request("PUT", f"{BUCKET}/a", os.urandom(2 * MIB)).expect(200, "a put")
        for path in cluster.directory.glob("n1/chunks/**/*"):
            if path.is_file() and path.stat().st_size >= MIB:
                with open(path, "r+b") as file:
                    file.seek(100 * KIB)
                    file.write(bytes(KIB))
        assert not cluster.report("check", "--verify")["clean"]
        expect_first(run, cluster, "files-lost", client=None)


@pytest.mark.engine
@pytest.mark.parametrize(("query", "kind"), [
    ("SELECT array_length(array_agg(repeat('x', 1000) || value)) FROM range(1000000)", "requests-limited"),
    ("SELECT repeat('x', 100) || random() || uuid() AS text FROM range(5000000) ORDER BY text", "requests-limited"),
    ("SELECT mistake FROM range(1)", "requests-invalid"),
], ids=["memory", "disk", "mistake"])
def test_queries(run: Run, query: str, kind: str) -> None:
    """A recurring query needs too much memory or temporary disk, or is wrong."""
    with run.cluster("--compute-memory-bytes=32MiB", "--compute-disk-bytes=16MiB", size=1, user=None) as cluster:
        run.say(cluster.attempt("sql", query).stderr)
        with retrying(lambda: cluster.attempt("sql", query)):
            expect_first(run, cluster, kind, since="50s")


def test_zookeeper(run: Run) -> None:
    with run.cluster(ports=("zookeeper",), size=1, user=None) as cluster:
        with contextlib.ExitStack() as leaked:
            for _ in range(300):
                leaked.enter_context(contextlib.closing(ZooKeeper(cluster, "n1")))
            expect_first(run, cluster, "connections-many", member="n1")
        with retrying(lambda: ZooKeeper(cluster, "n1").close(), threads=4, pause_seconds=0.01):
            expect_first(run, cluster, "calls-repeated")

        def resume_expired_session() -> None:
            with socket.create_connection((cluster.host("n1"), ZOOKEEPER_PORT)) as connection:
                connection.sendall(sized(struct.pack(">iqiq", 0, 0, 40_000, 77) + sized(bytes(16)) + b"\0"))
                connection.recv(KIB)

        with retrying(resume_expired_session, pause_seconds=0.2):
            expect_first(run, cluster, "sessions-expiring")
        with session(cluster) as client:
            client.create("/vault")
            client.create("/vault/key", acl=[kazoo("security").make_digest_acl("a", "b", all=True)])
            with retrying(lambda: client.get("/vault/key")):
                expect_first(run, cluster, "requests-denied", key="zk:/vault/")
            with retrying(lambda: client.create("/large", bytes(2 * MIB))):
                expect_first(run, cluster, "requests-too-large", since="8s")
        with contextlib.closing(ZooKeeper(cluster, "n1")) as client:
            client.create("/tasks")
            numbers = itertools.count()
            with retrying(lambda: client.create(*(f"/tasks/{next(numbers):0500}" for _ in range(20)))):
                expect_first(run, cluster, "znodes-growing", key="zk:/tasks/")
            for _ in range(25):
                client.create(*(f"/tasks/{next(numbers):0500}" for _ in range(100)))
            with session(cluster) as lister, retrying(lambda: lister.get_children("/tasks"), pause_seconds=0.4):
                expect_first(run, cluster, "requests-too-large", key="zk:/tasks/")
            for first in range(0, 10_000, 100):
                client.ask(ADD_WATCH, [f"/w/{first + it}" for it in range(100)], struct.pack(">i", 0))
            expect_first(run, cluster, "watches-many", member="n1")


def test_kafka(run: Run) -> None:
    with run.cluster("--kafka-auto-create-topics=false", ports=("kafka",), size=1, user=None) as cluster:
        create_topic(cluster.brokers(), "orders", 6, {"max.message.bytes": "100000"})
        producer = kafka(cluster, "Producer", {"linger.ms": 0})
        with retrying(lambda: send(producer, "orders", bytes(20 * KIB), b"same"), pause_seconds=0.005):
            # librdkafka takes the CRC-32 of the key.
            expect_first(run, cluster, "partition-skewed", object="topic orders, partition 2")
        with retrying(lambda: send(producer, "orders", bytes(200 * KIB))):
            expect_first(run, cluster, "requests-too-large", object="topic orders")
        with retrying(lambda: producer.list_topics("ordres", 5)):
            expect_first(run, cluster, "object-missing", object="topic ordres")

        def consume_once() -> None:
            consumer = kafka(cluster, "Consumer", {"group.id": "billing"})
            consumer.subscribe(["orders"])
            eventually(lambda: expect(consumer.poll(0.1) is None and consumer.assignment(), "no assignment"))
            consumer.close()

        with retrying(consume_once):
            expect_first(run, cluster, "group-rebalancing", since="50s", object="consumer group billing")


def test_fenced_producers(run: Run) -> None:
    """Two instances of a program have the same transactional id."""
    with run.cluster(ports=("kafka",), size=1, user=None) as cluster:
        create_topic(cluster.brokers(), "orders", 1)

        def fence() -> None:
            first, second = (kafka(cluster, "Producer", {"transactional.id": "exporter"}) for _ in range(2))
            first.init_transactions(5)
            second.init_transactions(5)
            first.begin_transaction()
            send(first, "orders")

        with retrying(fence):
            expect_first(run, cluster, "clients-conflicting", since="50s")


def test_unreached_brokers(run: Run) -> None:
    """The node advertises a port on which nothing listens."""
    with run.cluster("--advertise-kafka-urls=http://127.0.2.1:9", ports=("kafka",), size=1, user=None) as cluster:
        cluster.run("topic", "create", "orders")
        producer = kafka(cluster, "Producer")
        producer.produce("orders", b"never sent")
        expect_first(run, cluster, "brokers-unreached", since="8s", object="topic orders")


def test_files_and_tables(run: Run) -> None:
    with run.cluster(ports=("s3", "dynamodb"), size=1, has_sagas=True) as cluster:
        gateway, bucket = cluster.gateway("n1"), f"bucket {BUCKET}"
        with retrying(lambda: gateway.request("PUT", "fiels/a", b"text")):
            expect_first(run, cluster, "object-missing", object="bucket fiels")
        with retrying(lambda: gateway.names(BUCKET), threads=2, pause_seconds=0):
            expect_first(run, cluster, "calls-repeated", object=bucket)
        with retrying(lambda: gateway.request("GET", f"{BUCKET}/a"), threads=2, pause_seconds=0):
            expect_first(run, cluster, "connections-churning", object=bucket)
        with retrying(lambda: dynamo(cluster).put("carts", item(id="a"))):
            expect_first(run, cluster, "object-missing", object="table carts")
        with retrying(lambda: dynamo(cluster).call("ExecuteStatement", Statement="SELECT * FROM carts")):
            expect_first(run, cluster, "requests-unsupported")
        dynamo(cluster).create("carts", "id:S")
        dynamo(cluster).call("UpdateTimeToLive", TableName="carts",
                             TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"})
        dynamo(cluster).put("carts", item(id="a", expires=round(time.time() * 1000)))
        expect_first(run, cluster, "items-never-expire", client=None, object="table carts")
        dynamo(cluster).put("carts", item(id="a", expires=round(time.time() + 3600)))
        dynamo(cluster).put_all("carts", [item(id=str(it), text="x" * 100) for it in range(5000)])
        with retrying(lambda: dynamo(cluster).scan("carts", FilterExpression="attribute_exists(expires)")):
            expect_first(run, cluster, "calls-repeated", since="8s", object="table carts")
        saga = {"gid": "a", "trans_type": "saga", "payloads": [""], "steps": [{"action": "http://127.0.0.2:1/take"}]}
        with retrying(lambda: fetch(f"{base_url(cluster, 'n1')}/submit", json.dumps(saga).encode())):
            expect_first(run, cluster, "requests-invalid")
        late = {"gid": "b", "trans_type": "tcc", "branch_id": "1", "confirm": "http://127.0.0.1:1/",
                "cancel": "http://127.0.0.1:1/"}
        with retrying(lambda: fetch(f"{base_url(cluster, 'n1')}/registerBranch", json.dumps(late).encode())):
            expect_first(run, cluster, "sessions-expiring")
        cluster.run("files", "bucket", BUCKET, "--quota=1KiB")
        with retrying(lambda: gateway.request("PUT", f"{BUCKET}/a", bytes(2 * KIB))):
            expect_first(run, cluster, "requests-limited", object=bucket)


def test_logins_and_rights(run: Run) -> None:
    """With TLS and users."""
    with run.cluster(ports=("s3", "kafka", "dynamodb"), size=1, has_tls=True) as cluster:
        cluster.enable_authentication()
        (cluster.directory / "app-password").write_text(APP[1])
        cluster.run("user", "add", APP[0], "--new-password-file=app-password")
        key, bucket = cluster.create_key(APP[0]), f"bucket {BUCKET}"
        with retrying(lambda: cluster.attempt("get", "a", user=(APP[0], "wrong"))):
            expect_first(run, cluster, "logins-failing", since="3s")
        with retrying(lambda: cluster.attempt("get", "secrets/a", user=APP)):
            expect_first(run, cluster, "requests-denied", since="3s", client=AS_APP, key="secrets/")
        with retrying(lambda: cluster.gateway("n1", AccessKey(key.id, "wrong")).request("GET", f"{BUCKET}/a")):
            expect_first(run, cluster, "logins-failing", object=bucket)
        with retrying(lambda: cluster.gateway("n1", key).request("PUT", f"{BUCKET}/a")):
            expect_first(run, cluster, "requests-denied", client=AS_APP, object=bucket)
        late = {"x-amz-date": time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() - 3600))}
        with retrying(lambda: cluster.gateway("n1").request("GET", f"{BUCKET}/a", headers=late)):
            expect_first(run, cluster, "client-clock-wrong", object=bucket)
        with retrying(lambda: fetch(f"https://{cluster.host('n1')}:{S3_PORT}/")):
            expect_first(run, cluster, "handshakes-failing")

        login = {"security.protocol": "SASL_SSL", "ssl.ca.location": str(cluster.directory / "ca.pem"),
                 "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": APP[0], "sasl.password": APP[1]}
        with retrying(lambda: kafka(cluster, "Producer", login | {"sasl.password": "wrong"}).list_topics(timeout=0.3)):
            expect_first(run, cluster, "logins-failing")
        producer = kafka(cluster, "Producer", login)
        with retrying(lambda: producer.list_topics("payroll", 5)):
            expect_first(run, cluster, "requests-denied", client=AS_APP, object="topic payroll")

        cluster.attempt("doctor", "--seconds=2", "--since=1h", "--bundle=bundle.json")
        bundle = (cluster.directory / "bundle.json").read_text()
        assert "requests-denied" in bundle and r'synod_client_errors_total{kind=\"login\",protocol=\"kafka\"}' in bundle
        assert not [it for it in ("payroll", "secrets/", "shop", CLIENT) if it in bundle]


def test_past(run: Run) -> None:
    """Troubles that are over show only with --since."""
    with run.etcd_cluster() as cluster:
        for name in ("n1", "n2", "n3", "n1"):
            eventually(lambda: cluster.run("member", "lead", name))
        expect_first(run, cluster, "leaders-changing", since="50s", client=None)
        cluster.kill("n3")
        eventually(lambda: expect("is dead" in cluster.run("cluster", "events"), "n3 is not reported as down"))
        cluster.start("n3")
        expect_first(run, cluster, "member-was-down", since="1h", client=None, member="n3")
        eventually(lambda: expect(report(cluster)[0] == [], "the present has findings"))


def test_surge(run: Run) -> None:
    """A client begins to send megabytes, once the node has known a quiet time for long enough."""
    with run.etcd_cluster(size=1) as cluster, etcd(cluster) as (channel, rpc):
        kv = rpc.KVStub(channel)
        kv.Put(rpc.PutRequest(key=b"maps/world", value=bytes(MIB)))
        eventually(lambda: expect(cluster.read("top", "--since=1h")["seconds"] > 35, "the node is new"), 120)
        with retrying(lambda: kv.Range(rpc.RangeRequest(key=b"maps/world")), pause_seconds=0):
            expect_first(run, cluster, "load-surging", key="maps/", member="n1")


@pytest.mark.smoke
def test_top(run: Run) -> None:
    """Every protocol is accounted, on whichever member. Names stay text, and a user sees only its own clients."""
    with run.cluster(ports=("s3", "kafka", "zookeeper", "dynamodb")) as cluster:
        hostile = "\x1b[2J\n<b>/"
        for name in cluster.members:
            cluster.run("put", f"{hostile}a", "x" * 1000, at=name, user=None)
        cluster.gateway("n2").request("PUT", f"{BUCKET}/a", bytes(2 * MIB)).expect(200, "a put")
        cluster.gateway("n3").request("GET", f"{BUCKET}/a").expect(200, "a get")
        create_topic(cluster.brokers(), "orders", 2)
        send(kafka(cluster, "Producer"), "orders", bytes(5000), b"same")
        with session(cluster) as client:
            client.create("/locks/a", bytes(3000), makepath=True)
            dynamo(cluster).create("carts", "id:S")
            top = cluster.read("top", "--since=1h", "--limit=100")
        objects = {(it["object_kind"], it["object"], it["partition"]): it for it in top["objects"]}
        for subject, least in {("prefix", hostile, None): 3000, ("bucket", BUCKET, None): 2 * MIB,
                            ("topic", "orders", 0): 5000, ("znode", "/locks/", None): 3000,
                            ("table", "carts", None): 100}.items():
            assert objects[subject]["received_bytes"] >= least and objects[subject]["address"] == CLIENT, (subject, top)
        assert objects["prefix", hostile, None]["requests"] == 3 and objects["prefix", hostile, None]["microseconds"]
        assert 2 * MIB <= objects["bucket", BUCKET, None]["sent_bytes"] < 3 * MIB
        assert [it["connections"] for it in top["clients"] if it["protocol"] == "zookeeper"] == [1]
        printed = cluster.run("top", "--since=1h", "--sort=bytes")
        assert "\x1b" not in printed and "<b>/" in printed, printed
        run.say(printed)
        assert cluster.attempt("top", "--since=2h").returncode == 2

        cluster.enable_authentication()
        (cluster.directory / "app-password").write_text(APP[1])
        cluster.run("user", "add", APP[0], "--new-password-file=app-password")
        cluster.is_refused("get", "a", user=APP)
        own = cluster.read("top", "--since=1h", user=APP)
        assert ([(it["user"], it["errors"]) for it in own["clients"]], own["objects"]) == ([("shop", 1)], [])
        cluster.is_refused("top", user=None)

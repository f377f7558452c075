"""The limits of users: docs/guides/limits.md. `bench/limits.py` measures how exactly they hold."""

import contextlib
import json
import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.checkers.history import NotDone
from tests.cluster.floods import CLIENTS, NODE, PORTS, TABLE, TOPIC, App, application, flooding, kafka_client, prepare
from tests.harness.checks import TIMEOUT_SECONDS, eventually, wait_for
from tests.harness.cluster import BUCKET, CLIENT_PORT, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, Content
from tests.streams.test_rights import expect_audited
from tests.swarming.etcd import below, encoded
from tests.swarming.libraries import aws, grpc, kafka
from tests.tables.client import dynamo, item

REQUESTS_PER_SECOND = 4
# More than may wait for their turns.
FLOODING_CLIENTS = 10
# What the clients of a protocol get instead of a longer wait. The other protocols refuse nothing.
REFUSALS = {"grpc": "too many requests", "gateway": "too many requests", "s3": "SlowDown",
            "dynamodb": "ThrottlingException", "sagas": "429"}


@contextlib.contextmanager
def shop_on_one_node(run: Run, *more_ports: str) -> Iterator[App]:
    with run.cluster(size=1, ports=(*PORTS, *more_ports), has_sagas=True) as cluster:
        prepare(cluster)
        with application(cluster, "shop") as app:
            yield app


@pytest.fixture
def shop(run: Run) -> Iterator[App]:
    with shop_on_one_node(run) as app:
        yield app


def throttled(cluster: Cluster, action: str) -> float:
    prefix = f'synod_throttled_requests_total{{action="{action}"'
    return sum(count for name, count in cluster.metrics(NODE).items() if name.startswith(prefix))


def expect_limited(app: App, protocol: str) -> None:
    """A flood gets no more than its limit and one burst, and only the protocol's own refusal."""
    refusal, delayed = REFUSALS.get(protocol), throttled(app.cluster, "delayed")
    clients = [CLIENTS[protocol](app) for _ in range(FLOODING_CLIENTS)]
    app.limit(f"--requests={REQUESTS_PER_SECOND}")
    with flooding(clients) as flood:
        wait_for(f"progress of {protocol}", lambda: len(flood.successes) >= 4 * REQUESTS_PER_SECOND)
        wait_for(f"a refusal by {protocol}", lambda: flood.errors or not refusal)
    seconds = time.monotonic() - flood.began
    assert len(flood.successes) <= REQUESTS_PER_SECOND * (seconds + 2), protocol
    assert len(flood.errors) <= FLOODING_CLIENTS * seconds, f"{protocol} refuses without a delay"
    assert [error for error in flood.errors if not refusal or refusal not in error] == []
    assert throttled(app.cluster, "delayed") > delayed, protocol
    app.limit("--remove")


@pytest.mark.smoke
def test_a_flood_of_puts(shop: App) -> None:
    """A limit holds for its user alone, and ends when it is removed."""
    expect_limited(shop, "grpc")
    shop.cluster.run("user", "add", "other", "--no-password")
    shop.cluster.run("user", "limit", "other", "--requests=1")
    before, put = throttled(shop.cluster, "delayed"), CLIENTS["grpc"](shop)
    for _ in range(20):
        put()
    assert throttled(shop.cluster, "delayed") == before


def test_each_protocol(shop: App) -> None:
    """Every protocol holds a flood to the limit."""
    for protocol in ("gateway", "zookeeper", "s3", "webhdfs", "kafka", "dynamodb", "sagas"):
        expect_limited(shop, protocol)


@pytest.mark.engine
def test_queries(run: Run) -> None:
    """PostgreSQL's clients wait for their turns."""
    with shop_on_one_node(run, "postgres") as app:
        expect_limited(app, "postgres")


def test_the_command(shop: App) -> None:
    """Limits are changed one by one, are audited, survive a restart, and end with their user."""
    def limits() -> Any:
        return cluster.read("user", "limit")

    cluster = shop.cluster
    shop.limit("--requests=100", "--bytes=2MiB")
    shop.limit("--requests=none", "--connections=7")
    expect_audited(cluster, "synod.access.v1.Access/SetLimits", "user=shop requests_per_second=0 connections=7",
                   result="done", user="root")
    cluster.stop(NODE)
    cluster.start(NODE)
    assert limits() == [{"user": "shop", "requests_per_second": None, "bytes_per_second": 2 << 20, "connections": 7}]
    for user in ("root", "absent"):
        cluster.is_refused("user", "limit", user, "--requests=1")
    for wrong in ("--requests=0", "--bytes=20", "--connections=many"):
        assert cluster.attempt("user", "limit", "shop", wrong).returncode == 2, wrong
    cluster.run("user", "delete", "shop")
    cluster.run("user", "add", "shop", "--no-password")
    assert limits() == []


def test_connections(shop: App) -> None:
    """A connection above the limit is refused until another one closes. An administrator can still remove its limit."""
    shop.limit("--connections=1")
    first, second = shop.etcd(), shop.etcd()
    first.put("k", b"v")
    with pytest.raises(NotDone, match="limit of connections"):
        second.put("k", b"v")
    first.close()
    eventually(lambda: second.connection.post("/v3/kv/range", {"key": encoded("k")}))
    shop.cluster.run("user", "limit", "shop", "--remove", user=("shop", "shop"))
    first.put("k", b"v")


def test_transfers_are_paced(shop: App) -> None:
    """boto3 with its defaults moves an object that is much larger than the limit of bytes, and not faster than that."""
    bytes_per_second, content = 256 * KIB, Content("large", 2048 * KIB).whole()
    client = aws("boto3").client("s3", "synod", endpoint_url=shop.cluster.gateway(NODE).url(),
                                 aws_access_key_id=shop.key.id, aws_secret_access_key=shop.key.secret)
    shop.limit(f"--bytes={bytes_per_second}")
    began = time.monotonic()
    client.put_object(Bucket=BUCKET, Key="large", Body=content)
    assert client.get_object(Bucket=BUCKET, Key="large")["Body"].read() == content
    assert 2 * len(content) <= bytes_per_second * (time.monotonic() - began + 2)


def test_leases_are_renewed_without_a_turn(shop: App) -> None:
    """Renewals are neither delayed nor refused."""
    client = shop.etcd()
    lease = client.call("lease/grant", TTL=600)["ID"]
    shop.limit("--requests=1")
    for _ in range(20):
        status, _, body = client.connection.exchange("POST", "/v3/lease/keepalive", json.dumps({"ID": lease}).encode())
        assert (status, json.loads(body)["result"]["ID"]) == (200, lease)
    assert (throttled(shop.cluster, "delayed"), throttled(shop.cluster, "refused")) == (0, 0)


def test_releases_are_never_refused(shop: App) -> None:
    """A flood exceeds the limits of requests and of connections. Each way to give up a lock works meanwhile."""
    client, gateway = shop.etcd(), shop.cluster.gateway(NODE, shop.key)
    tables = dynamo(shop.cluster, NODE, shop.key)
    lease, other_lease = (client.call("lease/grant", TTL=600)["ID"] for _ in range(2))
    lock = client.call("lock/lock", name=encoded("held/lock"), lease=lease)["key"]
    leader = client.call("election/campaign", name=encoded("held/leader"), lease=lease)["leader"]
    client.call("kv/put", key=encoded("held/leased"), lease=other_lease)
    for key in ("held/deleted", "held/compared"):
        client.put(key, b"owner")
    floods = [CLIENTS["grpc"](shop) for _ in range(FLOODING_CLIENTS)]
    shop.limit("--requests=1", f"--connections={FLOODING_CLIENTS // 2}")
    with flooding(floods) as flood:
        wait_for("refusals", lambda: len(flood.errors) > FLOODING_CLIENTS)
        client.call("lock/unlock", key=lock)
        client.call("election/resign", leader=leader)
        client.call("lease/revoke", ID=other_lease)
        client.call("kv/deleterange", key=encoded("held/deleted"))
        client.call("kv/txn", compare=[{"key": encoded("held/compared"), "target": "VALUE", "value": encoded("owner")}],
                    success=[{"request_delete_range": {"key": encoded("held/compared")}}])
        gateway.request("DELETE", f"{BUCKET}/state.lock").expect(204, "a deletion")
        tables.call("DeleteItem", TableName=TABLE, Key=item(id="lock"))
    shop.limit("--remove")
    assert client.call("kv/range", **below("held/")).get("kvs", []) == []


def test_a_small_request_is_not_refused_for_a_large_one(shop: App) -> None:
    """It waits until the large response is paid for."""
    client = shop.etcd()
    client.put("large", bytes(400 * KIB))
    requests = [CLIENTS[protocol](shop) for protocol in REFUSALS]
    shop.limit("--bytes=100KiB")
    for request in requests:
        delayed = throttled(shop.cluster, "delayed")
        client.call("kv/range", key=encoded("large"))
        request()
        assert throttled(shop.cluster, "delayed") > delayed
    assert throttled(shop.cluster, "refused") == 0


def test_large_puts_do_not_stop_renewals(shop: App) -> None:
    """Waiting puts leave room in their connection's window. One at a time, they are only slowed down."""
    lease = int(shop.etcd().call("lease/grant", TTL=8, ID=1)["ID"])
    options = {"metadata": [("token", shop.etcd().connection.headers["Authorization"])], "timeout": TIMEOUT_SECONDS}
    channel = shop.stack.enter_context(grpc().insecure_channel(f"{shop.cluster.host(NODE)}:{CLIENT_PORT}"))
    put = channel.unary_unary("/etcdserverpb.KV/Put")
    renew = channel.stream_stream("/etcdserverpb.Lease/LeaseKeepAlive")
    # The key `k`, and a value of 1 MiB.
    large = b"\x0a\x01k\x12\x80\x80\x40" + bytes(1024 * KIB)
    shop.limit("--bytes=100KiB")
    puts = [put.future(large, **options) for _ in range(12)]
    while not all(future.done() for future in puts):
        next(renew(iter([bytes([8, lease])]), **options))
        time.sleep(0.5)
    shop.limit("--bytes=400KiB")
    assert int(shop.etcd().call("lease/timetolive", ID=lease)["TTL"]) != -1
    for _ in range(3):
        put(large, **options)


def test_a_zookeeper_session_outlasts_its_backlog(shop: App) -> None:
    """Requests for twice the session's timeout wait in one connection, and keep their order."""
    session = shop.zookeeper(timeout=10)
    states: list[str] = []
    session.add_listener(states.append)
    session.create("/owned", ephemeral=True)
    shop.limit("--requests=2")
    pending = [session.set_async("/owned", b"", version) for version in range(40)]
    assert [result.get(timeout=TIMEOUT_SECONDS).version for result in pending] == list(range(1, 41))
    assert states == []


def test_kafka_clients_learn_of_the_limit_and_stay_in_their_group(shop: App) -> None:
    """A producer gets a throttle time. A consumer's heartbeats do not wait for minutes of its commits."""
    events: list[str] = []
    commits: list[object] = []
    throttle_seconds: list[float] = []
    produce = kafka_client(shop, throttle_cb=lambda event: throttle_seconds.append(event.throttle_time))
    produce()
    consumer = kafka().Consumer(shop.kafka_settings() | {
        "group.id": "readers", "enable.auto.commit": False, "session.timeout.ms": 15_000,
        "on_commit": lambda error, _: commits.append(error)})
    shop.stack.callback(consumer.close)
    consumer.subscribe([TOPIC], on_assign=lambda *_: events.append("assigned"),
                       on_revoke=lambda *_: events.append("revoked"))

    def poll_until(what: str, items: list[Any], count: int) -> None:
        def has_enough() -> bool:
            consumer.poll(0.1)
            return len(items) >= count

        wait_for(what, has_enough)

    poll_until("an assignment", events, 1)
    shop.limit("--requests=2")
    for _ in range(8):
        produce()
    assert any(seconds > 0 for seconds in throttle_seconds)
    for _ in range(300):
        consumer.commit(offsets=[kafka().TopicPartition(TOPIC, 0, 1)], asynchronous=True)
    poll_until("the commits", commits, 300)
    assert (events, set(commits)) == (["assigned"], {None})
    shop.limit("--remove")

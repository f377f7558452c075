"""Produces the troubles of consumer groups on real nodes, and expects each as the first finding."""

import contextlib
import re
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, wait_for
from tests.harness.cluster import CLIENT_PORT, Cluster
from tests.harness.run import Run
from tests.lab.findings import call, diagnose, expect_first, expect_none, step
from tests.monitoring.prometheus import fetch
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster
from tests.streams.wire import EARLIEST, leader

pytestmark = pytest.mark.consensus("raft")

MEMBER = "127.0.0.1, client id worker-7"


def produce(cluster: Cluster, topic: str, count: int, partition: int = 0, size: int = 10) -> None:
    subprocess.run(cluster.command("produce", topic, f"--partition={partition}"), input=(b"x" * size + b"\n") * count,
                   check=True, timeout=TIMEOUT_SECONDS)


def consume(cluster: Cluster, topic: str, group: str, count: int) -> None:
    """Reads and commits, and leaves the group without members."""
    cluster.run("consume", topic, f"--group={group}", "--to-end", f"--count={count}")


@contextlib.contextmanager
def member(cluster: Cluster, topic: str, group: str) -> Iterator[Any]:
    consumer = library("confluent_kafka").Consumer({
        "bootstrap.servers": cluster.brokers(), "group.id": group, "client.id": "worker-7",
        "auto.offset.reset": "earliest", "enable.auto.commit": False})
    with contextlib.closing(consumer):
        consumer.subscribe([topic])
        yield consumer


def read(consumer: Any, count: int) -> None:
    messages = consumer.consume(count, TIMEOUT_SECONDS / 3)
    expect(len(messages) == count and not any(it.error() for it in messages), f"the consumer gets {messages}")
    consumer.commit(asynchronous=False)


def history(cluster: Cluster, **subject: str) -> list[dict[str, int]]:
    points = call(cluster, "streams/history", "n1", **subject).get("points", [])
    return [{name: int(it.get(name, 0)) for name in ("time_seconds", "offsets", "lag")} for it in points]


def sample_after(cluster: Cluster, group: str, seconds: int) -> None:
    """Steps the time, and waits until the history of n1 has the group as it is now."""
    def newest() -> dict[str, int]:
        return (history(cluster, consumer_group=group) or [{"time_seconds": 0, "lag": -1}])[-1]

    due = newest()["time_seconds"] + seconds
    lag = int(call(cluster, "streams/describeconsumergroup", consumer_group=group)["consumer_group"].get("lag", 0))
    step(cluster, seconds)
    wait_for("a new sample", lambda: newest()["time_seconds"] >= due and newest()["lag"] == lag)


def by_age(run: Run, cluster: Cluster) -> None:
    """A group stops. Its messages grow old and are deleted, and then it skips them."""
    subject = "consumer group billing, topic orders"
    cluster.run("topic", "create", "orders", "--config=retention.ms=3600000")
    produce(cluster, "orders", 100)
    consume(cluster, "orders", "billing", 10)
    expect_none(cluster)
    step(cluster, 3000)
    # Two of the members have no replica of the partition.
    for name in cluster.members:
        expect_first(run, cluster, "messages-expiring-unread", subject, at=name)
    step(cluster, 700)
    found = expect_first(run, cluster, "messages-deleted-unread", subject)
    expect(found.get("is_critical") and found["evidence"].startswith("90 messages"), f"{found}")
    sample_after(cluster, "billing", 1)
    produce(cluster, "orders", 1)
    with member(cluster, "orders", "billing") as consumer:
        read(consumer, 1)
    expect_none(cluster)
    expect_first(run, cluster, "messages-deleted-unread", subject, past_seconds=900)
    cluster.run("topic", "delete", "orders")


def by_size(run: Run, cluster: Cluster) -> None:
    cluster.run("topic", "create", "photos", "--config=retention.bytes=1000000")
    produce(cluster, "photos", 900, size=1000)
    consume(cluster, "photos", "thumbnails", 1)
    expect_first(run, cluster, "messages-expiring-unread", "consumer group thumbnails, topic photos")
    with leader(cluster.brokers(), "photos") as connection:
        expect(connection.offset("photos", EARLIEST) == 0, "the warning comes too late")
    cluster.run("topic", "delete", "photos")


def slow(run: Run, cluster: Cluster) -> None:
    """One group reads a quarter of what arrives, another has stopped, and a third keeps up."""
    cluster.run("topic", "create", "clicks")
    produce(cluster, "clicks", 200)
    consume(cluster, "clicks", "stopped", 50)
    with member(cluster, "clicks", "reports") as behind, member(cluster, "clicks", "healthy") as healthy:
        for _ in range(7):
            produce(cluster, "clicks", 200)
            read(behind, 50)
            read(healthy, 200)
            sample_after(cluster, "reports", 25)
        expect_first(run, cluster, "consumer-lag-growing", "consumer group reports, topic clicks", MEMBER)
        expect([history(cluster, **it)[-1]["offsets"] for it in ({"topic": "clicks"}, {"consumer_group": "reports"})]
               == [1600, 350], "the history has other offsets")
        read(behind, 1250)
        expect_first(run, cluster, "consumers-absent", "consumer group stopped, topic clicks", is_advice=True)
    cluster.run("topic", "delete", "clicks")


def stalled(run: Run, cluster: Cluster) -> None:
    """A consumer reads one partition, and no longer the other."""
    cluster.run("topic", "create", "payments", "--partitions=2")
    for partition in (0, 1):
        produce(cluster, "payments", 10, partition)
    with member(cluster, "payments", "ledger") as consumer:
        read(consumer, 20)
        consumer.pause([library("confluent_kafka").TopicPartition("payments", 1)])
        for partition in (0, 1):
            produce(cluster, "payments", 10, partition)
        read(consumer, 10)
        sample_after(cluster, "ledger", 1)
        step(cluster, 120)
        found = expect_first(run, cluster, "consumer-stalled", "consumer group ledger, topic payments", MEMBER)
        expect("1 of 2 partitions" in found["evidence"] and "Partition 1 " in found["evidence"], f"{found}")
    cluster.run("topic", "delete", "payments")


def held_back(run: Run, cluster: Cluster) -> None:
    """A producer does not end its transaction. The consumer that waits for it is not at fault."""
    cluster.run("topic", "create", "invoices")
    produce(cluster, "invoices", 1)
    producer = library("confluent_kafka").Producer({
        "bootstrap.servers": cluster.brokers(), "transactional.id": "exporter-1", "transaction.timeout.ms": 900_000})
    with member(cluster, "invoices", "archive") as consumer:
        read(consumer, 1)
        producer.init_transactions(TIMEOUT_SECONDS)
        producer.begin_transaction()
        for _ in range(20):
            producer.produce("invoices", b"x")
        producer.flush(TIMEOUT_SECONDS)
        sample_after(cluster, "archive", 1)
        step(cluster, 15)
        expect_first(run, cluster, "transaction-open", "transactional id exporter-1", is_advice=True)
        step(cluster, 120)
        expect_first(run, cluster, "transaction-open", "transactional id exporter-1")
        expect(not any(it["kind"] == "consumer-stalled" for it in diagnose(cluster)), "the consumer is blamed")
        producer.commit_transaction(TIMEOUT_SECONDS)
        read(consumer, 20)
        expect_none(cluster)


def unavailable(run: Run, cluster: Cluster) -> None:
    """A partition loses its majority, and then the cluster does. The cause is first."""
    def is_found(symptom: str) -> None:
        kinds = [it["kind"] for it in diagnose(cluster, at=survivor)]
        expect(symptom in kinds and kinds[0] == "member-down", f"{symptom} does not follow its cause: {kinds}")

    survivor, *lost = cluster.read("topic", "describe", "invoices")["partitions"][0]["replicas"]
    cluster.kill(*lost)
    eventually(lambda: is_found("messages-unavailable"))
    cluster.kill(next(it for it in cluster.running() if it != survivor))
    eventually(lambda: is_found("no-majority"))


def test_consumer_groups(run: Run) -> None:
    """Unread messages that expire, lags that grow, consumers that stand still, open transactions, and lost replicas."""
    with streams_cluster(run, "--test-cluster", size=5, user=None) as cluster:
        for trouble in (by_age, by_size, slow, stalled, held_back, unavailable):
            trouble(run, cluster)


def test_aborted_messages_are_nothing_to_read(run: Run) -> None:
    """A consumer before an aborted transaction is not stalled and loses nothing, until a real message follows."""
    def stall_seconds() -> float:
        metrics = fetch(f"http://{cluster.host('n1')}:{CLIENT_PORT}/metrics").decode()
        [seconds] = re.findall(r"(?m)^synod_streams_consumer_stall_seconds\S* (\S+)", metrics)
        return float(seconds)

    def described() -> Any:
        return cluster.read("topic", "describe", "orders")["partitions"][0]

    with streams_cluster(run, "--test-cluster", size=1, user=None) as cluster:
        cluster.run("topic", "create", "orders", "--config=retention.ms=3600000")
        producer = library("confluent_kafka").Producer({
            "bootstrap.servers": cluster.brokers(), "transactional.id": "shop"})
        producer.init_transactions(TIMEOUT_SECONDS)
        for end in (producer.commit_transaction, producer.abort_transaction):
            producer.begin_transaction()
            for _ in range(5):
                producer.produce("orders", b"order")
            producer.flush(TIMEOUT_SECONDS)
            end(TIMEOUT_SECONDS)
        wait_for("both markers", lambda: described()["end_offset"] == 12)
        with member(cluster, "orders", "mail") as consumer:
            messages = consumer.consume(5, TIMEOUT_SECONDS / 3)
            expect(len(messages) == 5, f"the consumer gets {messages}")
            consumer.commit(messages[-1], asynchronous=False)
            for seconds in (1, 3000):
                sample_after(cluster, "mail", seconds)
            expect(stall_seconds() == 0, "the consumer counts as stalled")
            expect_none(cluster)
            step(cluster, 700)
            wait_for("the retention", lambda: described()["start_offset"] == 12)
            expect_none(cluster)

            produce(cluster, "orders", 10)
            for seconds in (1, 130):
                sample_after(cluster, "mail", seconds)
            expect_first(run, cluster, "consumer-stalled", "consumer group mail, topic orders", MEMBER)
            expect(stall_seconds() >= 120, "the metric misses a stalled consumer")

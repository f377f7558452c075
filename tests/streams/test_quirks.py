"""Details that clients rely on, most of which other servers of Kafka's protocol have got wrong."""

import time
from collections.abc import Callable

import pytest

from tests.harness.checks import eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster
from tests.streams.test_basics import for_each
from tests.streams.test_topics import HOUR_MS, NOT_LEADER, OFFSET_OUT_OF_RANGE, admin, append, bounds, only_result
from tests.streams.wire import (
    EARLIEST,
    LIST_OFFSETS,
    METADATA,
    PRODUCE,
    Connection,
    array,
    batch,
    coordinator,
    create_topic,
    frame,
    leader,
    leaders,
    now_ms,
    of_partition,
    pack,
    produce_body,
)


def same(found: object, wanted: object) -> None:
    expect(found == wanted, f"{found} instead of {wanted}")


def time_after_the_end(cluster: Cluster, topic: str) -> None:
    """redpanda#4308: the end of the partition instead of no offset."""
    with leader(cluster.brokers(), topic) as connection:
        same(connection.offset(topic, 0), -1)
        connection.produce(topic, batch([b"x"]))
        same(connection.offset(topic, now_ms() + 1000), -1)


def unset_largest_time(cluster: Cluster, topic: str) -> None:
    """redpanda#25200, #3824: older versions of Sarama leave it at -1 in the header."""
    base = now_ms() - 1000
    with leader(cluster.brokers(), topic) as connection:
        producer = eventually(connection.producer_id)
        for place in range(2):
            records = batch([b"x"] * 3, range(base + 3 * place, base + 3 * place + 3), (producer, 0, 3 * place),
                            largest_time=-1)
            same(connection.produce(topic, records), (0, 3 * place))
        same([connection.offset(topic, base + it) for it in range(7)], [0, 1, 2, 3, 4, 5, -1])


def retention_without_times(cluster: Cluster, topic: str) -> None:
    """redpanda#1702: a batch without a time looks as if it had expired."""
    brokers, expiring = cluster.brokers(), f"{topic}-old"
    append(brokers, topic, [batch([b"x"], [-1]), batch([b"x"], largest_time=-1)])
    create_topic(brokers, expiring, 1, {"retention.ms": "1000"})
    append(brokers, expiring, [batch([b"x"], [-1]), batch([b"x"], [now_ms() - HOUR_MS])])
    eventually(lambda: same(bounds(brokers, expiring), (2, 2)))
    same(bounds(brokers, topic), (0, 2))


def start_within_a_batch(cluster: Cluster, topic: str) -> None:
    """redpanda#12549, #1646: the earliest offset cannot be fetched, or a time leads to one before it."""
    base, client = now_ms() - 1000, admin(cluster.brokers())
    append(cluster.brokers(), topic, [batch([b"x"] * 10, range(base, base + 10))])
    only_result(client.delete_records([library("confluent_kafka").TopicPartition(topic, 0, 4)]))
    with leader(cluster.brokers(), topic) as connection:
        same((connection.offset(topic, EARLIEST), connection.offset(topic, base)), (4, 4))
        errors = [connection.fetch(topic, it)[0] for it in (3, 4, 10, 11)]
        same(errors, [OFFSET_OUT_OF_RANGE, 0, 0, OFFSET_OUT_OF_RANGE])


def committed_epoch(cluster: Cluster, topic: str) -> None:
    """redpanda#9850: the leader epoch of an offset is returned only if all topics are asked for."""
    kafka, client = library("confluent_kafka"), admin(cluster.brokers())
    offset = kafka.TopicPartition(topic, 0, 5, "größer", 7)
    only_result(client.alter_consumer_group_offsets([kafka.ConsumerGroupTopicPartitions(topic, [offset])]))
    for asked in (None, [kafka.TopicPartition(topic, 0)]):
        listed = only_result(client.list_consumer_group_offsets([kafka.ConsumerGroupTopicPartitions(topic, asked)]))
        same([(it.offset, it.metadata, it.leader_epoch) for it in listed.topic_partitions], [(5, "größer", 7)])


def deleted_group(cluster: Cluster, topic: str) -> None:
    """redpanda#4900: a deleted group returns with its offsets after a restart."""
    client = admin(cluster.brokers())
    with coordinator(cluster.brokers(), topic) as connection:
        same(connection.commit(topic, topic, 5), 0)
    only_result(client.delete_consumer_groups([topic]))
    cluster.kill(*cluster.members)
    cluster.start(*cluster.members)
    with coordinator(cluster.brokers(), topic) as connection:
        same((connection.describe(topic).state, connection.committed(topic, topic)), ("Dead", (0, -1, "")))


def no_reset_at_followers(cluster: Cluster, topic: str) -> None:
    """redpanda#6301: a node that does not lead makes a consumer lose its position. kafka-python#2428: its offset."""
    append(cluster.brokers(), topic, [batch([b"x"])])
    with coordinator(cluster.brokers(), topic) as connection:
        connection.commit(topic, topic, 1)
    for name in cluster.members:
        with Connection(cluster.broker(name)) as connection:
            expect(connection.committed(topic, topic) in ((0, 1, ""), (16, -1, "")), f"{name} denies the offset")
            if connection.address != leaders(cluster.brokers(), topic)[0]:
                same([connection.fetch(topic, it)[0] for it in (0, 100)], [NOT_LEADER] * 2)


def repeated_partition(cluster: Cluster, topic: str) -> None:
    """redpanda#2497: one ListOffsets names a partition twice. It must not give both the same offset."""
    append(cluster.brokers(), topic, [batch([b"x"])])
    with leader(cluster.brokers(), topic) as connection:
        once = of_partition(topic, 0, pack("q", -1))[4:], of_partition(topic, 0, pack("q", -2))[4:]
        it = connection.call(LIST_OFFSETS, 1, pack("i", -1) + array(once))
        topics = it.array(lambda: (it.string(), it.array(lambda: it.numbers("ihqq")[1::2])))
    found = [row for _, rows in topics for row in rows]
    expect(set(found) in ({(42, -1)}, {(0, 1), (0, 0)}), f"errors and offsets: {found}")


def sequences_after_a_restart(cluster: Cluster, topic: str) -> None:
    """redpanda#3038, #3039: an idempotent producer repeats one of its last five batches, and gets no offset."""
    with leader(cluster.brokers(), topic) as connection:
        producer = eventually(connection.producer_id)
    sent = [batch([b"x", b"y"], producer=(producer, 0, 2 * it)) for it in range(8)]
    append(cluster.brokers(), topic, sent[:6])
    cluster.kill(*cluster.members)
    cluster.start(*cluster.members)
    with leader(cluster.brokers(), topic) as connection:
        same([connection.produce(topic, sent[it]) for it in (1, 5, 7, 6)], [(0, 2), (0, 10), (45, -1), (0, 12)])


def fetch_limits(cluster: Cluster, topic: str) -> None:
    """A batch above the limit arrives alone; committed reads see everything; a fetch waits only without news."""
    append(cluster.brokers(), topic, [batch([bytes(5000)])] * 3)
    with leader(cluster.brokers(), topic) as connection:
        same([it.first for it in connection.fetch(topic, 1, most_bytes=10)[1]], [1])
        same(len(connection.fetch(topic, 0, wait_ms=10**6, isolation=1)[1]), 3)
        began = time.monotonic()
        same(connection.fetch(topic, 3, wait_ms=300), (0, []))
        expect(time.monotonic() - began >= 0.29, "an empty fetch returns early")


def without_acks(cluster: Cluster, topic: str) -> None:
    """acks=0 has no response, and loses nothing if the client closes the connection right after it."""
    requests = frame(PRODUCE, 7, produce_body(topic, 0, batch([b"x"]), acks=0)) * 200
    with leader(cluster.brokers(), topic) as connection:
        connection.send(requests + frame(METADATA, 1, array([]), correlation=77))
        response = connection.receive()
        same(response and response.number("i"), 77)
        connection.send(requests)
    eventually(lambda: same(bounds(cluster.brokers(), topic), (0, 400)), 20)


QUIRKS: tuple[Callable[[Cluster, str], None], ...] = (
    time_after_the_end, unset_largest_time, retention_without_times, start_within_a_batch, committed_epoch,
    deleted_group, no_reset_at_followers, repeated_partition, sequences_after_a_restart, fetch_limits, without_acks,
)


@pytest.mark.smoke
def test_quirks(run: Run) -> None:
    """Public bug reports about other servers of Kafka's protocol do not apply to Synod."""
    named = {it.__name__: it for it in QUIRKS}

    def check(name: str) -> None:
        create_topic(cluster.brokers(), name)
        named[name](cluster, name)

    with streams_cluster(run) as cluster:
        for_each(named, check)

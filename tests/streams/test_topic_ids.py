"""Fetches that name topics by their ids."""

import contextlib
import struct

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.run import Run
from tests.streams import installs
from tests.streams.audit import expect_exactly, in_log_order, numbered
from tests.streams.clients import Program, Target, produce
from tests.streams.nodes import streams_cluster
from tests.streams.test_quirks import same
from tests.streams.test_rights import ANN, TOPIC_DENIED, add_user, session
from tests.streams.wire import FETCH, METADATA, Connection, Fields, batch, create_topic, frame, pack

pytestmark = pytest.mark.never_repeated

MESSAGES = 300
UNKNOWN_TOPIC_ID = 100


def topic_id(connection: Connection) -> bytes:
    """Of the topic `t`, in version 12 of Metadata."""
    content = connection.call(METADATA, 12, b"\0\2" + bytes(16) + b"\2t\0\0\0\0").content
    return content.partition(b"\0\0\2t")[2][:16]


def send_fetch(connection: Connection, topic: bytes, offset: int, wait_ms: int = 0) -> None:
    """Version 13, for the first partition."""
    head = pack("iiiibii", -1, wait_ms, 1, 1 << 20, 0, 0, -1)
    partition = pack("iiqiqi", 0, -1, offset, -1, -1, 1 << 20)
    connection.send(frame(FETCH, 13, b"\0" + head + b"\2" + topic + b"\2" + partition + b"\0\0\1\1\0"))


def fetched(response: Fields | None, topic: bytes) -> tuple[int, list[bytes]]:
    """The partition's error code, and which values the response has."""
    assert response, "the connection stays open"
    rest = response.content.partition(topic)[2]
    return struct.unpack_from(">bih", rest)[2], [value for value in (b"former", b"latter") if value in rest]


def fetch(connection: Connection, topic: bytes) -> tuple[int, list[bytes]]:
    send_fetch(connection, topic, 0)
    return fetched(connection.receive(), topic)


def test_an_id_belongs_to_one_topic(run: Run) -> None:
    """The id of a deleted topic never reads its successor, also in a fetch that waits. An id needs the right."""
    with streams_cluster(run, size=1) as cluster, Connection(cluster.brokers()) as connection:
        create_topic(cluster.brokers(), "t")
        same(connection.produce("t", batch([b"former"])), (0, 0))
        old = topic_id(connection)
        same(fetch(connection, old), (0, [b"former"]))
        with Connection(cluster.brokers()) as waiting:
            send_fetch(waiting, old, 1, wait_ms=5000)
            same(connection.delete_topic("t"), 0)
            eventually(lambda: create_topic(cluster.brokers(), "t"))
            same(connection.produce("t", batch([b"latter"] * 2)), (0, 0))
            error, values = fetched(waiting.receive(), old)
            # Its wait may end before the deletion does.
            expect(error in (UNKNOWN_TOPIC_ID, 0) and not values, f"the waiting fetch gets {error} and {values}")
        new = topic_id(connection)
        same([fetch(connection, old), fetch(connection, new)], [(UNKNOWN_TOPIC_ID, []), (0, [b"latter"])])

        add_user(cluster, ANN, "write --topic=t")
        cluster.enable_authentication()
        with session(cluster.brokers()) as producer:
            same(fetch(producer, new), (TOPIC_DENIED, []))


def test_a_client_that_has_only_ids(run: Run) -> None:
    """`@platformatic/kafka` 1.35 consumes in a group."""
    with streams_cluster(run) as cluster:
        target = Target(cluster.brokers(), cluster.directory)
        create_topic(target.brokers, "t", 3)
        produce("confluent-kafka", target, "t", numbered(0, MESSAGES))
        command = [*installs.javascript("platformatic-1/consume.mjs"), "consume", target.brokers, "t", "g"]
        with contextlib.closing(Program("platformatic-1", command, target)) as consumer:
            consumer.until("read all messages", lambda: len(consumer.lines) >= MESSAGES, TIMEOUT_SECONDS)
            consumer.finish()
        expect_exactly(in_log_order(consumer.messages()), MESSAGES)

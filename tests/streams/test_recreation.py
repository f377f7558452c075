"""A topic is deleted and created again while a consumer of a group reads it."""

import pathlib

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually
from tests.harness.run import Run
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster
from tests.streams.owners import members
from tests.streams.test_quirks import same
from tests.streams.wire import connect, coordinator, create_topic

pytestmark = pytest.mark.never_repeated

# So the consumer still has offsets to commit when it revokes the old topic.
RARE_COMMITS = "auto.commit.interval.ms=3600000"
# The default of Java and librdkafka.
FETCH_WAIT_MS = 500
COOPERATIVE = {"java": "org.apache.kafka.clients.consumer.CooperativeStickyAssignor",
               "librdkafka": "cooperative-sticky"}
CONSUMERS = [
    *((client, "consumer", "") for client in ("java", "librdkafka", "franz-go")),
    *((client, "classic", "") for client in ("java", "librdkafka", "franz-go")),
    *((client, "classic", f"partition.assignment.strategy={name}") for client, name in COOPERATIVE.items()),
]


def create_filled_topic(brokers: str, prefix: str, count: int) -> set[str]:
    """Returns the keys of its messages."""
    # The name is free once the old topic's partitions are gone.
    eventually(lambda: create_topic(brokers, "t"))
    producer = library("confluent_kafka").Producer({"bootstrap.servers": brokers, "enable.idempotence": True})
    keys = {f"{prefix}-{number}" for number in range(count)}
    for key in keys:
        producer.produce("t", b"", key)
    same(producer.flush(TIMEOUT_SECONDS), 0)
    return keys


def read_across_recreation(directory: pathlib.Path, brokers: str, client: str, protocol: str, settings: str) -> None:
    with members(directory, brokers, "g") as group:
        old_keys = create_filled_topic(brokers, "old", 5)
        name = group.start(client, "t", protocol, f"{RARE_COMMITS} {settings}")
        group.await_keys(old_keys)
        # The consumer's position is valid in the new topic, so no fetch fails.
        with group.paused(name), connect(brokers) as connection:
            # Outlasts the consumer's last fetch, which could find the new topic empty and reset its position.
            same(connection.fetch("t", len(old_keys), wait_ms=2 * FETCH_WAIT_MS), (0, []))
            same(connection.delete_topic("t"), 0)
            new_keys = create_filled_topic(brokers, "new", 10)
        if client == "franz-go":
            # It refuses to read a topic whose id has changed.
            group.stop(name)
            name = group.start(client, "t", protocol)
        group.await_keys(new_keys)
        group.stop(name)


@pytest.mark.parametrize(("client", "protocol", "settings"), CONSUMERS)
def test_no_message_is_skipped(run: Run, client: str, protocol: str, settings: str) -> None:
    """The group reads the whole new topic, and its commits count again afterwards."""
    with streams_cluster(run, size=1) as cluster:
        read_across_recreation(run.directory, cluster.brokers(), client, protocol, settings)
        # franz-go commits only what it had read before its last poll.
        if client != "franz-go":
            with coordinator(cluster.brokers(), "g") as connection:
                same(connection.committed("g", "t")[:2], (0, 10))

"""Calls whose results programs know from Kafka: unknown producers, topics that exist, settings and internal topics."""

from collections.abc import Mapping

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.run import Run
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster
from tests.streams.test_quirks import same
from tests.streams.wire import Connection, array, batch, create_topic, leader, pack, string

DESCRIBE_CONFIGS, INCREMENTAL_ALTER_CONFIGS = 32, 44
TOPIC, BROKER = 2, 4
SET, DELETE = 0, 1
INVALID_TOPIC, NOT_ENOUGH_REPLICAS, EXISTS, INVALID_CONFIG, INVALID_REQUEST, UNKNOWN_PRODUCER = 17, 19, 36, 40, 42, 59


def recreate_topic(brokers: str, topic: str) -> None:
    with leader(brokers, topic) as connection:
        same(connection.delete_topic(topic), 0)
    eventually(lambda: create_topic(brokers, topic))


def test_unknown_producers(run: Run) -> None:
    """Producers continue in a topic that was created again, in order and without duplicates."""
    with streams_cluster(run, size=1) as cluster:
        brokers = cluster.brokers()
        create_topic(brokers, "t")

        def send(producer: int, *sequences: int) -> list[tuple[int, int]]:
            with leader(brokers, "t") as connection:
                return [connection.produce("t", batch([b"x"], producer=(producer, 0, it))) for it in sequences]

        python = library("kafka").KafkaProducer(bootstrap_servers=brokers)
        confluent = library("confluent_kafka").Producer({"bootstrap.servers": brokers, "enable.idempotence": True})

        def send_with_libraries() -> list[int]:
            offsets = [python.send("t", b"x").get(TIMEOUT_SECONDS).offset]
            confluent.produce("t", b"x", on_delivery=lambda error, it: offsets.append(error or it.offset()))
            confluent.flush(TIMEOUT_SECONDS)
            return offsets

        same(send_with_libraries(), [0, 1])
        with leader(brokers, "t") as connection:
            producer = connection.producer_id()
        same(send(producer, 1, 1, 0, 1), [(UNKNOWN_PRODUCER, -1), (45, -1), (0, 2), (0, 3)])
        recreate_topic(brokers, "t")
        # Batch 2 was lost with a leader, so 3 arrives first.
        retry = (NOT_ENOUGH_REPLICAS, -1)
        same(send(producer, 3, 2, 3, 2, 3, 2), [retry, retry, retry, (0, 0), (0, 1), (0, 0)])
        same(send_with_libraries(), [2, 3])
        python.close()


def alter(connection: Connection, kind: int, name: str, values: Mapping[str, str | None]) -> int:
    changes = array(string(key) + pack("b", DELETE if it is None else SET) + string(it) for key, it in values.items())
    it = connection.call(INCREMENTAL_ALTER_CONFIGS, 0, array([pack("b", kind) + string(name) + changes]) + b"\0")
    return it.number("iih")


def settings(connection: Connection, kind: int, name: str) -> dict[str, str]:
    it = connection.call(DESCRIBE_CONFIGS, 1, array([pack("b", kind) + string(name) + pack("i", -1)]) + b"\0")
    same(it.number("iih"), 0)
    it.string(), it.take(1), it.string()
    return {key: value for key, value, _ in it.array(lambda: (it.string(), it.string(), it.take(7)))}


def test_known_results(run: Run) -> None:
    """Creating and configuring topics gives Kafka's results, offsets have a retention, and the log has each refusal."""
    with streams_cluster(run, size=1) as cluster:
        for topic in ("a.b", "__consumer_offsets"):
            create_topic(cluster.brokers(), topic)
        with leader(cluster.brokers(), "a.b") as connection:
            cases = [("a.b", 0, "compact"), ("new", 1, "compact"), ("a_b", 1, ""), ("__cluster_metadata", 1, "")]
            errors = [connection.create_topic(name, count, {"cleanup.policy": it})[0] for name, count, it in cases]
            same(errors, [EXISTS, INVALID_CONFIG, INVALID_TOPIC, INVALID_REQUEST])
            defaults = settings(connection, TOPIC, "a.b")
            same((len(defaults), alter(connection, TOPIC, "a.b", defaults)), (37, 0))
            same(alter(connection, TOPIC, "a.b", {"min.insync.replicas": "3", "of.a.later.release": None}), 0)
            same(settings(connection, TOPIC, "a.b"), defaults | {"min.insync.replicas": "3"})
            for value, error, shown in (("0", INVALID_CONFIG, "10080"), ("-1", 0, "-1"), (None, 0, "10080")):
                same(alter(connection, BROKER, "", {"offsets.retention.minutes": value}), error)
                same(settings(connection, BROKER, "1"), {"offsets.retention.minutes": shown})
        with leader(cluster.brokers(), "__consumer_offsets") as connection:
            same({connection.produce("__consumer_offsets", batch([b"x"]))[0] for _ in range(5)}, {INVALID_TOPIC})
        log = cluster.directory / "n1.log"
        for words in ("does not compact", "min.insync.replicas is above 2", "clients cannot change its messages"):
            eventually(lambda: expect(log.read_text().count(words) == 1, f"the log does not have '{words}' once"), 10)

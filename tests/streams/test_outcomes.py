"""What clients are told about timeouts of transactions, invalid records and Kafka's internal topics."""

import contextlib

from tests.harness.checks import eventually, expect
from tests.harness.processes import output
from tests.harness.run import Run
from tests.streams.installs import java, library
from tests.streams.kafka import kafka_cluster
from tests.streams.nodes import streams_cluster
from tests.streams.test_parity import BROKER, settings
from tests.streams.test_quirks import same
from tests.streams.transactional import Transactional
from tests.streams.wire import connect, create_topic, leader

HOUR_MS = 3_600_000
TOPIC_DENIED, INVALID_TRANSACTION_TIMEOUT = 29, 50
# What `Outcomes.java` prints with Kafka.
OF_KAFKA = {
    "no-key": "KafkaException InvalidRecordException KafkaException",
    "future": "KafkaException InvalidTimestampException KafkaException",
    "commit": "InvalidTxnStateException KafkaException KafkaException",
    "nothing": "ok ok ok",
    "offsets": "ProducerFencedException ProducerFencedException ProducerFencedException",
    "other-partition": "InvalidProducerEpochException ok ok",
    "replaced": "ok ProducerFencedException ProducerFencedException",
    "same-partition": "InvalidProducerEpochException ok ok",
}
# See docs/guides/kafka-differences.md.
DIFFERENCES = {
    "commit": "ProducerFencedException ProducerFencedException ProducerFencedException",
    "other-partition": "UnknownProducerIdException ok ok",
}


def java_outcomes(brokers: str) -> dict[str, str]:
    lines = (line.partition(": ") for line in output(java("Outcomes", brokers)).splitlines())
    return {name: outcomes for name, _, outcomes in lines}


def test_java(run: Run) -> None:
    """Java's producer learns which record is invalid, and goes on after a timeout where it does with Kafka."""
    with streams_cluster(run, size=1) as cluster:
        same(java_outcomes(cluster.brokers()), OF_KAFKA | DIFFERENCES)
        same(cluster.run("consume", "t", "--to-end").split(), ["nothing", "other-partition", "same-partition"])


def test_java_with_kafka(run: Run) -> None:
    """A real Kafka gives the outcomes that `test_java` expects."""
    with kafka_cluster(run.directory) as kafka:
        same(java_outcomes(kafka.brokers()), OF_KAFKA)


def test_longest_timeout(run: Run) -> None:
    """A setting of the cluster allows the timeout of an hour that Flink asks for."""
    with streams_cluster(run) as cluster:
        same(Transactional(cluster.brokers(), "sink", HOUR_MS).error, INVALID_TRANSACTION_TIMEOUT)
        cluster.run("config", "set", "kafka-transaction-max-timeout", "1h")
        eventually(lambda: same(Transactional(cluster.brokers(), "sink", HOUR_MS).error, 0))
        same(Transactional(cluster.brokers(), "sink", HOUR_MS + 1).error, INVALID_TRANSACTION_TIMEOUT)
        with connect(cluster.brokers()) as connection:
            # A node describes only its own flags.
            shown = [settings(connection, BROKER, it).get("transaction.max.timeout.ms") for it in "123"]
        same([it for it in shown if it], [str(HOUR_MS)])


def test_lag_monitor(run: Run) -> None:
    """A consumer of `__consumer_offsets` gets an error and creates nothing, and also gets one if the topic exists."""
    topic = "__consumer_offsets"
    with streams_cluster(run, size=1) as cluster:
        brokers = cluster.brokers()
        own = {"group.id": "monitor", "allow.auto.create.topics": True, "log_level": 0}

        def expect_error() -> None:
            consumer = library("confluent_kafka").Consumer({"bootstrap.servers": brokers, **own})

            def poll() -> None:
                message = consumer.poll(1)
                expect(message is not None and message.error().code() == TOPIC_DENIED, f"it gets {message}")

            with contextlib.closing(consumer):
                consumer.subscribe([topic])
                eventually(poll)

        expect_error()
        same(cluster.read("topic", "list"), [])
        create_topic(brokers, topic)
        with leader(brokers, topic) as connection:
            same(connection.fetch(topic, 0), (TOPIC_DENIED, []))
        expect_error()

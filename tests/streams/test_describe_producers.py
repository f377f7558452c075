"""DescribeProducers, with which Flink's sink finds the transactions that a failed job has left open."""

from tests.harness.checks import eventually, expect
from tests.harness.run import Run
from tests.streams.kafka import Tools, kafka_tools, properties, real_kafka
from tests.streams.nodes import streams_cluster
from tests.streams.test_rights import add_user, target
from tests.streams.transactional import Transactional
from tests.streams.wire import create_topic

DESCRIBE = ("describe-producers", "--topic", "t", "--partition", "0")
# What both brokers must agree on, by the name of a producer.
COLUMNS = ("ProducerEpoch", "LastSequence", "CurrentTransactionStartOffset")
EXPECTED = {"committed": ["0", "1", "None"], "open": ["0", "0", "3"]}


def check_producers(tools: Tools, brokers: str) -> None:
    create_topic(brokers, "t")
    producers = {name: Transactional(brokers, name) for name in EXPECTED}
    for _ in range(2):
        eventually(lambda: expect(producers["committed"].write("t") == 0, "a write is refused"))
    expect(producers["committed"].end(True) == 0, "the commit is refused")

    def described() -> dict[str, list[str]]:
        heading, *lines = (line.split() for line in tools.run("transactions", brokers, *DESCRIBE).strip().splitlines())
        names = {str(producer.id): name for name, producer in producers.items()}
        rows = [dict(zip(heading, line, strict=True)) for line in lines]
        return {names[row["ProducerId"]]: [row[column] for column in COLUMNS] for row in rows}

    # The marker follows the response.
    eventually(lambda: expect(described() == {"committed": EXPECTED["committed"]}, f"it has {described()}"))
    expect(producers["open"].write("t") == 0, "a write is refused")
    expect(described() == EXPECTED, f"it has {described()}")


def test_producers(run: Run) -> None:
    """Kafka's tool shows the same producers as for Kafka, to those who may read the topic."""
    with kafka_tools(run.directory) as tools:
        with streams_cluster(run) as cluster:
            check_producers(tools, cluster.brokers())
            for right in ("read", "write"):
                add_user(cluster, (right, "secret"), f"{right} --topic=t")
            cluster.enable_authentication()
            for right, text in (("read", "ProducerId"), ("write", "authorization failure")):
                client = target(cluster, (right, "secret"), "SCRAM-SHA-512")
                settings = properties(run.directory / "client.properties", client.java())
                _, printed = tools.attempt("transactions", client.brokers, "--command-config", str(settings), *DESCRIBE)
                expect(text in printed, f"with the right to {right}: {printed[:1000]}")
        with real_kafka(run.directory) as address:
            check_producers(tools, address)

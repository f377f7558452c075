"""Calls and versions that Synod does not offer get an error that clients decode, and the connection stays."""

import re

import pytest

from tests.harness.checks import expect
from tests.harness.processes import output_of
from tests.harness.run import Run
from tests.streams import installs
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster
from tests.streams.test_quirks import same
from tests.streams.wire import METADATA, Connection, create_topic

UNSUPPORTED_VERSION = 35
# Only Kafka's own servers send these to each other. They get a bare code.
INTERNAL_CALLS = {4, 5, 6, 7, 52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 73, *range(82, 88)}
# The responses that name what was asked for: by key, how often the names of a request with two of everything appear.
REPEATED_NAMES = {2: 2, 3: 2, 10: 2, 15: 2, 19: 2, 20: 2, 23: 2, 32: 2, 42: 2, 43: 2, 49: 8, 50: 2, 51: 4, 75: 2}


def outcomes(printed: str) -> dict[tuple[int, int], str]:
    """By key and version, without the internal calls."""
    rows = (line.split(" ", 2) for line in printed.splitlines())
    return {(int(key), int(version)): rest for key, version, rest in rows if int(key) not in INTERNAL_CALLS}


def test_every_call(run: Run) -> None:
    """The codecs of Java's client and of franz-go read the error in the response to every call and version."""
    with streams_cluster(run, size=1) as cluster:
        by_java = outcomes(output_of(installs.java("Unsupported", cluster.brokers())))
        by_go = outcomes(output_of([installs.go(), "franz-go", "unsupported", cluster.brokers(), "-", "-"]))
        expect(min(len(by_java), len(by_go)) > 80, f"only {len(by_java)} and {len(by_go)} were sent")
        same([call for call, outcome in by_java.items() if outcome != "true"], [])
        same([call for call, response in by_go.items() if f'"ErrorCode":{UNSUPPORTED_VERSION}' not in response], [])
        for (key, version), response in by_go.items():
            expect(key not in REPEATED_NAMES or response.count('"asked"') == REPEATED_NAMES[key],
                   f"version {version} of call {key} does not repeat the names: {response}")

        with Connection(cluster.brokers()) as connection:
            for key, version in ((999, 0), (METADATA, 99)):
                same(connection.call(key, version, b"").number("h"), UNSUPPORTED_VERSION)
            same(connection.brokers(), [cluster.brokers()])


def test_clients(run: Run) -> None:
    """A client that does not ask for the versions reports the error, and one that asks refuses the call itself."""
    with streams_cluster(run, size=1) as cluster:
        brokers = cluster.brokers()
        create_topic(brokers, "t")
        printed = output_of([installs.go(), "sarama", "unsupported", brokers, "t", "-"])
        said = re.findall(r"(?m)^(\w+) .*(?:not supported|does not support)", printed)
        same(said, ["DescribeClientQuotas", "AlterClientQuotas", "AlterUserScramCredentials", "ElectLeaders",
                    "CreateTopics", "DeleteTopics"])
        log = (cluster.directory / "n1.log").read_text()
        expect("does not support AlterClientQuotas" in log and "closing the connection" not in log, log[-2000:])

        librdkafka = library("confluent_kafka.admin").AdminClient({"bootstrap.servers": brokers, "log_level": 0})
        with pytest.raises(Exception, match="UNSUPPORTED"):
            librdkafka.describe_user_scram_credentials().result()
        expect("t" in librdkafka.list_topics().topics, "librdkafka cannot go on")

        python = library("kafka").KafkaAdminClient(bootstrap_servers=brokers)
        with pytest.raises(Exception, match="Unsupported|Incompatible"):
            python.describe_user_scram_credentials()
        same(python.list_topics(), ["t"])
        python.close()

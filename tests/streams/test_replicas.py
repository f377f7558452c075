"""Topics report the replicas and settings that clients have asked for, and keep the replicas of their data groups."""

import json
import tarfile
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.paths import ROOT
from tests.harness.processes import output_of
from tests.harness.run import Run
from tests.streams import installs
from tests.streams.audit import expect_exactly, in_log_order, numbered
from tests.streams.clients import Target, consume, produce
from tests.streams.installs import library
from tests.streams.kafka import kafka_tools
from tests.streams.nodes import streams_cluster, streams_nodes
from tests.streams.test_backups import restore
from tests.streams.test_consumer_protocol import admin
from tests.streams.test_quirks import same
from tests.streams.test_rights import ANN, add_user, expect_audited, target
from tests.streams.wire import API_VERSIONS, FETCH, JOIN_GROUP, Connection, leaders

pytestmark = pytest.mark.never_repeated

CLIENT = "confluent-kafka"
MESSAGES = 100
ALTER_REASSIGNMENTS = 45
# The data directory of a single node, and its address.
OF_PREVIOUS_RELEASE = ROOT / "crates" / "app" / "synod" / "tests" / "golden" / "version-5.tar.gz"
ITS_PEER_URL = "http://127.0.0.1:23801"


def declare(client: Target, topic: str, partitions: int, factor: int,
            config: dict[str, str] | None = None) -> list[str]:
    """Applies a `kafka_topic` as Terraform's provider does, and returns the changes in its plan."""
    declared = json.dumps({"partitions": partitions, "factor": factor, "config": config or {}})
    return output_of([installs.go(), "sarama", "declare", client.brokers, topic, declared],
                     client.environment()).split()


def every_setting(brokers: str, topic: str) -> dict[str, str]:
    """Some with a value of their own, and the others with their default."""
    module, client = library("confluent_kafka.admin"), admin(brokers)
    resource = module.ConfigResource("topic", topic)
    defaults = client.describe_configs([resource])[resource].result(TIMEOUT_SECONDS)
    own = {"cleanup.policy": "delete,compact", "min.cleanable.dirty.ratio": "0.25", "min.insync.replicas": "3",
           "retention.ms": "-1", "compression.type": "zstd", "leader.replication.throttled.replicas": "0:1,1:2",
           "unclean.leader.election.enable": "true"}
    return {name: entry.value for name, entry in defaults.items()} | own


def reported(brokers: str, topic: str) -> list[Any]:
    """Its partitions in Metadata."""
    leaders(brokers, topic)
    partitions = admin(brokers).list_topics(topic, TIMEOUT_SECONDS).topics[topic].partitions
    return [partitions[index] for index in sorted(partitions)]


def await_real_replicas(cluster: Cluster, topic: str, count: int) -> None:
    eventually(lambda: same({len(it["replicas"]) for it in cluster.read("topic", "describe", topic)["partitions"]},
                            {count}))


def test_terraform(run: Run) -> None:
    """A second plan is empty, also after a change of copies. Changes of the factor keep the messages and replicas."""
    with streams_cluster(run, size=5) as cluster:
        client = Target(cluster.brokers(), cluster.directory)
        same(declare(client, "plain", 1, 3), ["create"])
        config = every_setting(client.brokers, "plain")
        same(declare(client, "orders", 3, 2, config), ["create"])
        same(declare(client, "orders", 3, 2, config), [])
        produce(CLIENT, client, "orders", numbered(0, MESSAGES))
        same(declare(client, "orders", 3, 3, config), ["factor"])
        same(declare(client, "orders", 4, 1, config), ["factor", "partitions"])
        await_real_replicas(cluster, "orders", 3)

        cluster.run("cluster", "copies", "5", "--wait")
        await_real_replicas(cluster, "orders", 5)
        same(declare(client, "orders", 4, 1, config) + declare(client, "plain", 1, 3), [])
        same(declare(client, "orders", 4, 5), ["config", "factor"])
        cluster.run("cluster", "copies", "3", "--wait")
        await_real_replicas(cluster, "orders", 3)
        same(declare(client, "orders", 4, 5), [])
        same({len(it.isrs) for it in reported(client.brokers, "orders")}, {3})
        same(declare(client, "orders", 4, 1), ["factor"])

        cluster.kill(cluster.name_of(leaders(client.brokers, "orders")[0]))
        expect_exactly(in_log_order(consume(CLIENT, client, "orders", "g", MESSAGES)), MESSAGES)
        same(eventually(lambda: declare(client, "orders", 4, 1)), [])


def test_other_changes_keep_the_factor(run: Run) -> None:
    """One node reports up to three replicas, also after `synod apply`, and after both kinds of restore."""
    with streams_cluster(run, size=1) as cluster:
        client = Target(cluster.brokers(), cluster.directory)
        same(declare(client, "orders", 1, 3), ["create"])
        same([(it.replicas, it.isrs) for it in reported(client.brokers, "orders")], [([1, 2, 3], [1])])
        produce("java", client, "orders", numbered(0, MESSAGES))
        (cluster.directory / "resources.toml").write_text('[[topic]]\nname = "orders"\npartitions = 2\n')
        cluster.run("apply", "resources.toml")
        same(declare(client, "orders", 2, 3), [])

        cluster.run("backup", "create", "backups")
        cluster.run("backup", "restore", "backups", "--topic=orders", "--as=copy")
        same(declare(client, "copy", 2, 3), [])
        restore(cluster, "backups")
        same(eventually(lambda: declare(client, "orders", 2, 3)), [])


def test_assignments(run: Run) -> None:
    """Assignments read as they were given, impossible ones are refused, and Kafka's tool reassigns."""
    module = library("confluent_kafka.admin")
    with streams_cluster(run) as cluster, kafka_tools(run.directory) as tools:
        brokers = cluster.brokers()
        client = admin(brokers)
        for wrong in ([[1, 1]], [[1, 2, 3, 4]], [[1, 2], [1]]):
            with pytest.raises(Exception, match="INVALID_REPLICA_ASSIGNMENT"):
                client.create_topics([module.NewTopic("t", len(wrong), replica_assignment=wrong)])["t"].result()
        client.create_topics([module.NewTopic("t", 2, replica_assignment=[[3, 1, 2], [2, 3, 1]])])["t"].result()
        client.create_partitions([module.NewPartitions("t", 3, replica_assignment=[[1, 3, 2]])])["t"].result()
        same([it.replicas for it in reported(brokers, "t")], [[3, 1, 2], [2, 3, 1], [1, 3, 2]])

        plan = run.directory / "plan.json"
        plan.write_text(json.dumps({"version": 1, "partitions": [
            {"topic": "t", "partition": 0, "replicas": [2, 1, 3]}]}))
        tools.run("reassign-partitions", brokers, "--execute", "--reassignment-json-file", str(plan))
        verified = tools.run("reassign-partitions", brokers, "--verify", "--reassignment-json-file", str(plan))
        expect("t-0 is completed" in verified, verified)

        plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "t", "partition": 0, "replicas": [2]}]}))
        code, printed = tools.attempt("reassign-partitions", brokers, "--execute", "--reassignment-json-file",
                                      str(plan), "--disallow-replication-factor-change")
        expect(code != 0 and "forbids another number" in printed, printed)


def test_rights(run: Run) -> None:
    """A reassignment needs `manage`, and is in the audit log."""
    with streams_cluster(run) as cluster:
        for topic in ("own", "other"):
            declare(Target(cluster.brokers(), cluster.directory), topic, 1, 3)
        add_user(cluster, ANN, "manage --topic=own", "readwrite --topic=other")
        cluster.enable_authentication()
        same(declare(target(cluster), "own", 1, 2), ["factor"])
        expect_audited(cluster, "kafka/AlterPartitionReassignments", "topic=own", user=ANN[0], result="done")
        python = library("kafka").KafkaAdminClient(
            bootstrap_servers=cluster.brokers(), security_protocol="SASL_PLAINTEXT", sasl_mechanism="PLAIN",
            sasl_plain_username=ANN[0], sasl_plain_password=ANN[1])
        refusals = python.alter_partition_reassignments({library("kafka").TopicPartition("other", 0): [1]})
        python.close()
        expect("TopicAuthorizationFailed" in str(refusals), f"the reassignment gets {refusals}")
        expect_audited(cluster, "kafka/AlterPartitionReassignments", "topic=other", user=ANN[0], result="refused")
        same(declare(target(cluster), "other", 1, 3), [])

        # Kafka's tool resets the throttles when it verifies a reassignment.
        api = library("confluent_kafka.admin")
        reset = api.ConfigEntry("leader.replication.throttled.rate", None,
                                incremental_operation=api.AlterConfigOpType.DELETE)
        client = api.AdminClient(target(cluster).librdkafka())
        broker = api.ConfigResource("broker", "1", incremental_configs=[reset])
        client.incremental_alter_configs([broker])[broker].result()


def newest_versions(address: str) -> list[int]:
    """Of Fetch, JoinGroup and AlterPartitionReassignments."""
    with Connection(address) as connection:
        response = connection.call(API_VERSIONS, 0, b"")
    response.take(2)
    newest = {key: version for key, _, version in response.array(lambda: response.numbers("hhh"))}
    return [newest[key] for key in (FETCH, JOIN_GROUP, ALTER_REASSIGNMENTS)]


@pytest.mark.consensus("raft")
def test_upgrade(run: Run) -> None:
    """At the previous cluster version, a node offers that release's versions, and stores no replicas."""
    with streams_nodes(run, size=1) as cluster:
        client = Target(cluster.brokers(), cluster.directory)
        with tarfile.open(OF_PREVIOUS_RELEASE) as sample:
            sample.extractall(cluster.directory, filter="data")
        cluster.launch("n1", cluster.synod, f"--initial-cluster=n1={ITS_PEER_URL}",
                       f"--initial-advertise-peer-urls={ITS_PEER_URL}")
        cluster.await_ready("n1")
        same(newest_versions(client.brokers), [12, 7, 1])
        with pytest.raises(Failed, match="reads as"):
            declare(client, "old", 1, 3)
        python = library("kafka").KafkaAdminClient(bootstrap_servers=client.brokers)
        reassignment = {library("kafka").TopicPartition("old", 0): [1, 2, 3]}
        refusals = python.alter_partition_reassignments(reassignment)
        expect("UnsupportedVersion" in str(refusals), f"the reassignment gets {refusals}")

        cluster.run("cluster", "upgrade")
        eventually(lambda: same(newest_versions(client.brokers), [13, 9, 1]))
        python.alter_partition_reassignments(reassignment)
        python.close()
        same(declare(client, "old", 1, 3), [])

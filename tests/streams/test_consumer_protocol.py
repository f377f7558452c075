"""Groups of the consumer protocol (KIP-848), with Java's client, librdkafka and franz-go, and beside a real Kafka."""

import contextlib
import re
import threading
from collections.abc import Iterator
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import ROOT_USER, Cluster
from tests.harness.run import Run
from tests.streams.heartbeats import Answer, Caller
from tests.streams.installs import library
from tests.streams.kafka import Tools, kafka_cluster, kafka_tools
from tests.streams.nodes import streams_cluster
from tests.streams.owners import PROGRAMS, members
from tests.streams.test_quirks import same
from tests.streams.test_rights import ANN, GROUP_DENIED, TOPIC_DENIED, add_user, session, target
from tests.streams.wire import batch, coordinator, create_topic

pytestmark = pytest.mark.never_repeated

PARTITIONS = 6
# Long enough for a member that a busy machine holds up.
SESSION_MS = 15_000
# With it, librdkafka attaches data to the assignments.
STICKY = "partition.assignment.strategy=cooperative-sticky"
# Kafka then assigns within the heartbeat that causes it, as Synod does.
AT_ONCE = {"group.consumer.assignment.interval.ms": 0, "group.consumer.assignor.offload.enable": "false"}


def admin(brokers: str) -> Any:
    return library("confluent_kafka.admin").AdminClient({"bootstrap.servers": brokers, "log_level": 0})


def shorten_times(brokers: str, group: str) -> None:
    module, client = library("confluent_kafka.admin"), admin(brokers)
    values = {"consumer.session.timeout.ms": str(SESSION_MS), "consumer.heartbeat.interval.ms": "500"}
    entries = [module.ConfigEntry(name, value, incremental_operation=module.AlterConfigOpType.SET)
               for name, value in values.items()]
    resource = module.ConfigResource(module.ResourceType.GROUP, group, incremental_configs=entries)
    client.incremental_alter_configs([resource])[resource].result(TIMEOUT_SECONDS)
    described = client.describe_configs([resource])[resource].result(TIMEOUT_SECONDS)
    same({name: entry.value for name, entry in described.items()}, values)


def await_type(brokers: str, group: str, wanted: str) -> None:
    client = admin(brokers)

    def check() -> None:
        listed = client.list_consumer_groups().result(TIMEOUT_SECONDS).valid
        same([(it.type.name, it.state.name) for it in listed if it.group_id == group], [(wanted, "STABLE")])

    eventually(check)


def replace_coordinator(cluster: Cluster) -> None:
    """Kills it, and starts it again once another node coordinates: an idle franz-go leaves only a node that answers."""
    with coordinator(cluster.brokers(), "g") as connection:
        node = cluster.name_of(connection.address)
    cluster.kill(node)
    with coordinator(cluster.brokers(), "g"):
        cluster.start(node)


@contextlib.contextmanager
def produced(brokers: str, topic: str) -> Iterator[set[str]]:
    """Sends messages during the block. Afterwards, the set has the keys that were acknowledged."""
    producer = library("confluent_kafka").Producer({"bootstrap.servers": brokers, "enable.idempotence": True,
                                                    "log_level": 0})
    keys: set[str] = set()
    stopped = threading.Event()

    def note(error: Any, sent: Any) -> None:
        if not error:
            keys.add(sent.key().decode())

    def work() -> None:
        number = 0
        while not stopped.wait(0.02):
            number += 1
            producer.produce(topic, b"", str(number), number % PARTITIONS, on_delivery=note)
            producer.poll(0)
        producer.flush(TIMEOUT_SECONDS)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield keys
    finally:
        stopped.set()
        thread.join()
    expect(bool(keys), "no message is acknowledged")


def test_kills(run: Run) -> None:
    """Each consumer is killed together with the coordinator: no partition has two owners, and no message is lost."""
    with streams_cluster(run) as cluster, members(run.directory, cluster.brokers(), "g") as group:
        brokers = cluster.brokers()
        create_topic(brokers, "t", PARTITIONS)
        shorten_times(brokers, "g")
        with produced(brokers, "t") as keys:
            names = {client: group.start(client, "t") for client in PROGRAMS}
            group.await_even_shares(PARTITIONS)
            await_type(brokers, "g", "CONSUMER")
            for client, name in names.items():
                group.kill(name)
                group.start(client, "t")
                replace_coordinator(cluster)
                group.await_even_shares(PARTITIONS)
        events = group.await_keys(keys)
        run.say(f"{len(keys)} messages; partitions lost without a revocation: {events.lost.total()}")


def test_changeover(run: Run) -> None:
    """A running group changes to the consumer protocol and back, and no member loses a partition unrevoked."""
    with streams_cluster(run) as cluster, members(run.directory, cluster.brokers(), "g") as group:
        brokers = cluster.brokers()
        create_topic(brokers, "t", PARTITIONS)
        shorten_times(brokers, "g")
        with produced(brokers, "t") as keys:
            # The first two revoke all their partitions at each rebalance; the others are cooperative.
            for classic, settings in ((["java", "librdkafka"], ""), (["franz-go", "franz-go"], ""),
                                      (["librdkafka", "librdkafka"], STICKY)):
                names = [group.start(client, "t", "classic", settings) for client in classic]
                group.await_even_shares(PARTITIONS)
                await_type(brokers, "g", "CLASSIC")
                newcomer = group.start("librdkafka", "t")
                group.await_even_shares(PARTITIONS)
                await_type(brokers, "g", "CONSUMER")
                group.stop(names[0])
                names[0] = group.start(classic[0], "t", "classic", settings)
                group.await_even_shares(PARTITIONS)
                group.stop(newcomer)
                await_type(brokers, "g", "CLASSIC")
                group.await_even_shares(PARTITIONS)
                for name in names:
                    group.stop(name)
            group.start("franz-go", "t")
        same(group.await_keys(keys).lost.total(), 0)


def test_patterns(run: Run) -> None:
    """The coordinator follows a pattern as topics are created and deleted, also after it has moved."""
    with streams_cluster(run) as cluster, members(run.directory, cluster.brokers(), "g") as group:
        brokers = cluster.brokers()
        for topic in ("log-1", "log-other"):
            create_topic(brokers, topic, 3)
        shorten_times(brokers, "g")
        for client in PROGRAMS:
            group.start(client, r"^log-\d+$")
        group.await_even_shares(3)
        create_topic(brokers, "log-22", 6)
        group.await_even_shares(9)
        cluster.run("topic", "delete", "log-1")
        replace_coordinator(cluster)
        same({topic for topic, _ in group.await_even_shares(6).owners}, {"log-22"})


def test_transactions(run: Run) -> None:
    """A transaction takes the offsets of a member's earlier epoch only for the partitions that it has kept."""
    kafka = library("confluent_kafka")
    with streams_cluster(run, size=1) as cluster, members(run.directory, cluster.brokers(), "g") as group:
        create_topic(cluster.brokers(), "t", 2)
        shorten_times(cluster.brokers(), "g")
        settings = {"bootstrap.servers": cluster.brokers(), "log_level": 0}
        producer = kafka.Producer(settings | {"transactional.id": "id"})
        producer.init_transactions(TIMEOUT_SECONDS)
        with contextlib.closing(kafka.Consumer(settings | {"group.id": "g", "group.protocol": "consumer"})) as consumer:
            def owns(count: int) -> None:
                consumer.poll(0.1)
                same(len(consumer.assignment()), count)

            consumer.subscribe(["t"])
            eventually(lambda: owns(2))
            earlier = consumer.consumer_group_metadata()
            other = group.start("librdkafka", "t")
            eventually(lambda: owns(1))
            ((_, moved),) = group.until(lambda events: None if events.owners else f"{other} owns nothing").owners

            producer.begin_transaction()
            producer.send_offsets_to_transaction([kafka.TopicPartition("t", 1 - moved, 7)], earlier, TIMEOUT_SECONDS)
            producer.commit_transaction(TIMEOUT_SECONDS)
            producer.begin_transaction()
            with pytest.raises(kafka.KafkaException, match="ILLEGAL_GENERATION"):
                producer.send_offsets_to_transaction([kafka.TopicPartition("t", moved, 7)], earlier, TIMEOUT_SECONDS)
            producer.abort_transaction(TIMEOUT_SECONDS)
            both = [kafka.TopicPartition("t", partition) for partition in (1 - moved, moved)]
            same([it.offset for it in consumer.committed(both, TIMEOUT_SECONDS)], [7, kafka.OFFSET_INVALID])


def test_rights(run: Run) -> None:
    """A member needs the rights to its group and its topics, and a pattern finds only what its user may see."""
    with streams_cluster(run, size=1) as cluster:
        for topic, partitions in (("open", 2), ("secret", 3)):
            cluster.run("topic", "create", topic, f"--partitions={partitions}")
        add_user(cluster, ANN, "read --topic=open", "readwrite --consumer-group=g")
        cluster.enable_authentication()
        with session(cluster.brokers()) as connection:
            same(Caller(connection, "other", "open").heartbeat("a", 0, []).error, GROUP_DENIED)
            same(Caller(connection, "g", "secret").heartbeat("a", 0, []).error, TOPIC_DENIED)
            same(Caller(connection, "g", "open").heartbeat("a", 0, [], pattern=".*").count, 2)
        with session(cluster.brokers(), ROOT_USER) as connection:
            same(Caller(connection, "g", "secret").heartbeat("b", 0, []).count, 3)
        client = library("confluent_kafka.admin").AdminClient(target(cluster).librdkafka())
        with pytest.raises(library("confluent_kafka").KafkaException, match="TOPIC_AUTHORIZATION_FAILED"):
            client.describe_consumer_groups(["g"])["g"].result(TIMEOUT_SECONDS)


def test_commands(run: Run) -> None:
    """Synod's commands show the members and the lag of such a group, and change it only once it is empty."""
    with streams_cluster(run, size=1) as cluster:
        create_topic(cluster.brokers(), "t", 2)
        with coordinator(cluster.brokers(), "g") as connection:
            caller = Caller(connection, "g", "t")
            epoch = caller.heartbeat("a", 0, []).epoch
            same(caller.commit("a", epoch, 0), 0)
            connection.produce("t", batch([b"one"]))
            described = cluster.read("consumer-group", "describe", "g")
            same((described["state"], described["lag"]), ("Stable", 1))
            same([it["member"] for it in described["partitions"]], ["a", "a"])
            reset = ("consumer-group", "reset", "g", "--to-latest")
            expect(cluster.attempt(*reset).returncode != 0, "a group with a member is reset")
            caller.heartbeat("a", -1)
            cluster.run(*reset)
            same(cluster.read("consumer-group", "describe", "g")["lag"], 0)


def scripted(brokers: str, tools: Tools) -> dict[str, object]:
    """The results of a group's life, by step."""
    create_topic(brokers, "t", 4)
    results: dict[str, object] = {}

    def show(step: str, tool: str, words: str) -> None:
        printed = tools.attempt(tool, brokers, *words.split())[1]
        # Partitions, the epochs that a group begins with, and the coordinator's address may differ.
        results[step] = sorted(" ".join(re.sub(r"\d+", "N", line).split()) for line in printed.splitlines())

    with coordinator(brokers, "g") as connection:
        caller = Caller(connection, "g", "t")
        first = caller.heartbeat("a", 0, [])
        epoch, everything = first.epoch, first.partitions

        def note(step: str, answer: Answer) -> tuple[int, ...]:
            results[step] = answer.error, answer.epoch - epoch if answer.epoch > 0 else answer.epoch, answer.count
            return answer.partitions

        note("joins", first)
        note("has nothing to say", caller.heartbeat("a", epoch))
        note("says everything", caller.heartbeat("a", epoch, everything))
        note("a second joins", caller.heartbeat("b", 0, [], "i"))
        kept = note("the first must revoke", caller.heartbeat("a", epoch))
        moved = min(set(everything) - set(kept))
        note("the second waits", caller.heartbeat("b", epoch + 1))
        show("reconciling", "consumer-groups", "--describe --group g --state --verbose")
        results["commits before it revokes"] = caller.commit("a", epoch, moved)
        note("the first has revoked", caller.heartbeat("a", epoch, kept))
        note("it has missed the response", caller.heartbeat("a", epoch, kept))
        note("the second gets its share", caller.heartbeat("b", epoch + 1))
        for number, (member, at, partition) in enumerate([("a", epoch, kept[0]), ("a", epoch, moved),
                                                          ("a", epoch + 2, kept[0]), ("x", epoch, 0), ("", -1, 0)]):
            results[f"commit {number}"] = caller.commit(member, at, partition)
            results[f"fetch {number}"] = caller.fetch_offsets(member or None, at)
        for view in ("--state", "--members", "--offsets"):
            show(view, "consumer-groups", f"--describe --group g {view} --verbose")
        show("list", "groups", "--list")
        show("classic groups", "consumer-groups", "--list --type classic")
        results["the classic description"] = connection.describe("g").state
        note("an earlier epoch with old partitions", caller.heartbeat("a", epoch, everything))
        note("a later epoch", caller.heartbeat("a", epoch + 5))
        note("an unknown member", caller.heartbeat("x", epoch))
        note("an unknown member leaves", caller.heartbeat("x", -1))
        note("an unknown assignor", caller.heartbeat("x", 0, [], assignor="other"))
        note("an invalid pattern", caller.heartbeat("x", 0, [], pattern="(t"))
        note("joins with partitions", caller.heartbeat("x", 0, [0]))
        note("joins without topics", caller.heartbeat("x", 0))
        note("has no id", caller.heartbeat("", 0, []))
        note("restarts without an instance", caller.heartbeat("a", -2))
        note("the instance is in use", caller.heartbeat("c", 0, [], "i"))
        note("the static member stops", caller.heartbeat("b", -2, instance="i"))
        note("its successor", caller.heartbeat("c", 0, [], "i"))
        note("it is fenced", caller.heartbeat("b", epoch + 1, instance="i"))
        note("the first leaves", caller.heartbeat("a", -1))
        note("the successor gets all", caller.heartbeat("c", epoch + 1))
        note("it leaves for good", caller.heartbeat("c", -1, instance="i"))
        show("empty", "consumer-groups", "--describe --group g --state")
        show("deleted", "consumer-groups", "--delete --group g")
    return results


def test_beside_kafka(run: Run) -> None:
    """Heartbeats, commits and Kafka's tools get the results that a real Kafka gives."""
    with kafka_tools(run.directory) as tools:
        with kafka_cluster(run.directory, settings=AT_ONCE) as kafka:
            theirs = scripted(kafka.brokers(), tools)
        with streams_cluster(run, size=1) as cluster:
            ours = scripted(cluster.brokers(), tools)
    same({step: (result, theirs[step]) for step, result in ours.items() if result != theirs[step]}, {})

"""Kafka's transactions: real clients while things are killed, bad input, the operator's command, and backups."""

import collections
import concurrent.futures
import contextlib
import itertools
import threading
import time

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.processes import Command
from tests.harness.run import Run
from tests.streams.audit import value_of
from tests.streams.clients import CLIENTS, Program, Target
from tests.streams.installs import APPLICATIONS, java_application, library
from tests.streams.kafka import properties, real_kafka
from tests.streams.nodes import streams_cluster
from tests.streams.test_applications import USER, following, secure_cluster
from tests.streams.test_backups import restore
from tests.streams.test_cluster import metric
from tests.streams.test_quirks import same
from tests.streams.test_rights import add_user, expect_audited, target
from tests.streams.transactional import Transactional, committed_view, settled_view
from tests.streams.wire import batch, coordinator, create_topic, leader, leaders

COPIERS = [*(name for name, it in CLIENTS.items() if it.has_transactions), "spring"]
# The others can hang when a node fails: see docs/guides/streams.md. They restart after so long without progress.
NEVER_HANG, HANG_SECONDS = ("java", "spring", "franz-go", "sarama"), 20
MESSAGES_PER_STEP = 20
OLD_EPOCH, ID_DENIED, FENCED = 47, 53, 90


def copier(name: str, client: Target) -> Command:
    if name == "spring":
        own = {"auto.offset.reset": "earliest", "isolation.level": "read_committed", "session.timeout.ms": 6000,
               "heartbeat.interval.ms": 1000}
        settings = properties(client.directory / "spring.properties", {**client.java(), **own})
        return java_application(APPLICATIONS / "Copy.java", settings, "t", name)
    program = CLIENTS[name].program
    assert program, "kcat cannot copy"
    return [*program(), "copy", client.brokers, "t", name]


@pytest.mark.parametrize("name", COPIERS)
def test_copies_once(run: Run, name: str) -> None:
    """Consume, transform, produce: each committed message is copied once, while the program and nodes are killed."""
    programs: list[Program] = []
    sent, progress = 0, (0, time.monotonic())

    def write() -> None:
        nonlocal sent
        for prefix, end in (("aborted ", producer.abort_transaction), ("", producer.commit_transaction)):
            producer.begin_transaction()
            for number in range(sent, sent + MESSAGES_PER_STEP):
                producer.produce("t", value_of(number), f"{prefix}{number}")
            producer.flush()
            end()
        sent += MESSAGES_PER_STEP

    def has_copied(count: int) -> None:
        nonlocal progress
        if len(copies()) > progress[0]:
            progress = (len(copies()), time.monotonic())
        elif name not in NEVER_HANG and programs and time.monotonic() > progress[1] + HANG_SECONDS:
            run.say("it hangs")
            programs[-1].close()
        if not programs or programs[-1].process.poll() is not None:
            progress = (progress[0], time.monotonic())
            programs.append(stack.enter_context(contextlib.closing(Program(name, copier(name, client), client))))
        if len({it.key() for it in copies()}) < count:
            raise programs[-1].failure(f"has copied {len(copies())} of {count} messages in {len(programs)} starts")

    with secure_cluster(run) as (cluster, client), contextlib.ExitStack() as stack:
        for topic in ("t", "t-copy"):
            cluster.run("topic", "create", topic, "--partitions=3")
        copies = stack.enter_context(following(client, "t-copy"))
        producer = library("confluent_kafka").Producer(client.librdkafka() | {"transactional.id": "in", "log_level": 0})
        producer.init_transactions()
        for victim in (None, *cluster.members, None):
            write()
            eventually(lambda: has_copied(sent - MESSAGES_PER_STEP + 1))
            if victim:
                cluster.kill(victim)
            else:
                programs[-1].close()
            write()
            # kafkajs tries the dead node again for each message.
            eventually(lambda: has_copied(sent))
            if victim:
                cluster.start(victim)
        run.say(f"it was started {len(programs)} times")
        found = collections.Counter((it.key().decode(), it.value().decode()) for it in copies())
    wrong = found - collections.Counter((str(it), value_of(it)) for it in range(sent))
    expect(not wrong, f"these copies are too many: {[key for key, _ in wrong]}")


def results(brokers: str) -> dict[str, object]:
    def offset() -> int:
        with coordinator(brokers, "g") as connection:
            return connection.committed("g", "t")[1]

    for topic in ("t", "other"):
        create_topic(brokers, topic)
    old = Transactional(brokers, "id")
    found: dict[str, object] = {
        "too long a timeout": Transactional(brokers, "long", 900_001).error,
        "an end without a start": old.end(True),
        "an unknown topic": old.add("missing"),
        "the first writes": (old.write("t"), old.commit_offset("g", "t", 5)),
        "a partition that was not added": old.produce("other"),
        "while it is open": (committed_view(brokers, "t"), offset()),
        "a commit, again, and then an abort": (old.end(True), old.end(True), old.end(False)),
        "after the commit": settled_view(brokers, "t"),
        "a write after the end": old.produce("t"),
        "an abort": (old.write("t"), old.commit_offset("g", "t", 6), old.end(False), settled_view(brokers, "t")),
        "a further write": (old.write("t"), offset()),
    }
    new = Transactional(brokers, "id")
    found |= {
        "the next producer": (new.error, new.id == old.id, new.epoch > old.epoch, settled_view(brokers, "t")),
        "the fenced one": (old.produce("t"), old.add("t"), old.commit_offset("g", "t", 7), old.end(True),
                           old.end(True, version=1)),
    }
    new.id += 1
    late = Transactional(brokers, "late", 1500)
    return found | {
        "a wrong producer id": new.add("t"),
        "an abandoned transaction": (late.write("t"), settled_view(brokers, "t"), offset()),
    }


def test_beside_kafka(run: Run) -> None:
    """Right and wrong calls give the results of a real Kafka."""
    with streams_cluster(run) as cluster, real_kafka(run.directory) as kafka:
        ours, theirs = results(cluster.brokers()), results(kafka)
    same({what: found for what, found in ours.items() if found != theirs[what]},
         {what: found for what, found in theirs.items() if found != ours[what]})


@pytest.mark.smoke
def test_operator(run: Run) -> None:
    """An open transaction outlasts a restart of all nodes, is listed with what it holds back, and is aborted."""
    with streams_cluster(run) as cluster:
        brokers = cluster.brokers()
        create_topic(brokers, "t", 2)
        stuck = Transactional(brokers, "stuck")
        same((stuck.write("t"), stuck.write("t", 1), stuck.commit_offset("g", "t", 1)), (0, 0, 0))
        with leader(brokers, "t") as connection:
            same(connection.produce("t", batch([b"behind it"])), (0, 1))
        cluster.kill(*cluster.members)
        cluster.start(*cluster.members)
        leaders(brokers, "t")
        [listed] = eventually(lambda: cluster.read("topic", "transactions"))
        same(listed | {"age_ms": listed["age_ms"] > 0}, {"transactional_id": "stuck", "state": "open", "age_ms": True,
                                                        "partitions": ["t:0", "t:1"], "consumer_groups": ["g"]})
        same(cluster.run("consume", "t", "--to-end"), "")
        eventually(lambda: same(metric(cluster, "n1", "synod_streams_transactions"), 1))
        same([cluster.attempt("topic", "transactions", "--abort=stuck").returncode for _ in range(2)], [0, 1])
        eventually(lambda: same(cluster.read("topic", "transactions"), []))
        same((cluster.run("consume", "t", "--to-end"), stuck.produce("t"), stuck.end(True)),
             ("behind it\n", OLD_EPOCH, FENCED))


def test_rights(run: Run) -> None:
    """A transactional id needs a right, also to be listed or aborted, and the audit log has each refusal."""
    other = ("other", "password")
    with secure_cluster(run) as (cluster, client):
        add_user(cluster, other, "manage --topic=*", "readwrite --transactional-id=other-*")
        cluster.run("topic", "create", "t")
        kafka = library("confluent_kafka")
        allowed, denied = (kafka.Producer(it.librdkafka() | {"transactional.id": "mine", "log_level": 0})
                           for it in (client, target(cluster, other)))
        allowed.init_transactions(TIMEOUT_SECONDS)
        allowed.begin_transaction()
        allowed.produce("t", b"value")
        allowed.flush(TIMEOUT_SECONDS)
        with pytest.raises(kafka.KafkaException) as refusal:
            denied.init_transactions(TIMEOUT_SECONDS)
        same(refusal.value.args[0].code(), ID_DENIED)
        expect_audited(cluster, "kafka/FindCoordinator", "transactional_id=mine", result="refused", user=other[0])
        same([len(cluster.read("topic", "transactions", user=it)) for it in (USER, other)], [1, 0])
        cluster.is_refused("topic", "transactions", "--abort=mine", user=other)
        cluster.run("topic", "transactions", "--abort=mine", user=USER)
        expect_audited(cluster, "synod.streams.v1.Streams/AbortTransaction", "mine", result="done", user=USER[0])


def test_backups(run: Run) -> None:
    """Backups that are taken under load have each transaction whole, with its offset, or not at all."""
    names, partitions, stopped = ("a", "b", "c"), 6, threading.Event()
    kafka, done = library("confluent_kafka"), dict.fromkeys(names, 0)

    def transact(name: str) -> None:
        settings = {"bootstrap.servers": cluster.brokers(), "log_level": 0}
        producer = kafka.Producer(settings | {"transactional.id": name, "linger.ms": 0})
        producer.init_transactions()
        with contextlib.closing(kafka.Consumer(settings | {"group.id": name})) as consumer:
            for number in itertools.takewhile(lambda _: not stopped.is_set(), itertools.count(1)):
                producer.begin_transaction()
                for partition in range(partitions):
                    producer.produce("t", name, partition=partition)
                producer.send_offsets_to_transaction([kafka.TopicPartition("t", 0, number)],
                                                     consumer.consumer_group_metadata())
                producer.commit_transaction()
                done[name] = number

    with streams_cluster(run, size=5) as cluster:
        create_topic(cluster.brokers(), "t", partitions)
        before = []
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool, contextlib.ExitStack() as stack:
            stack.callback(stopped.set)
            working = [pool.submit(transact, name) for name in names]
            for number in range(run.scaled(20, 4)):
                eventually(lambda: expect(min(done.values()) > 20 * (number + 1), "the transactions do not proceed"))
                before.append(dict(done))
                cluster.run("backup", "create", f"backup-{number}", at=cluster.members[number % 5])
        for it in working:
            it.result()
        for number, acknowledged in enumerate(before):
            restore(cluster, f"backup-{number}")
            for partition in range(partitions):
                settled_view(cluster.brokers(), "t", partition)
            counts = collections.Counter(cluster.run("consume", "t", "--to-end").split())
            for name in names:
                with coordinator(cluster.brokers(), name) as connection:
                    offset = connection.committed(name, "t")[1]
                expect(counts[name] == partitions * offset and offset >= acknowledged[name],
                       f"backup {number}: {name} has {counts[name]} messages in {offset} of {acknowledged} commits")

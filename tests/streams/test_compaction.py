"""Compaction by key on real nodes."""

import subprocess
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.streams.clients import CLIENTS, Message, Target, consume, produce, producer
from tests.streams.nodes import streams_cluster
from tests.streams.test_backups import restore
from tests.streams.test_basics import chosen, for_each
from tests.streams.test_cluster import metric
from tests.streams.test_quirks import same
from tests.streams.transactional import Transactional
from tests.streams.wire import coordinator, create_topic, leaders

AT_ONCE = {"cleanup.policy": "compact", "max.compaction.lag.ms": "500"}
KEYS = 1000
HOUR_MS = 3_600_000


def stored(cluster: Cluster, topic: str) -> list[Message]:
    """Also aborted messages. The value of a tombstone is `NULL`."""
    command = Target(cluster.brokers(), cluster.directory).kcat(
        "-CeqZ", "-t", topic, "-f", "%p %o %k %s\\n", "-Xcheck.crcs=true", "-Xfetch.wait.max.ms=10",
        "-Xisolation.level=read_uncommitted")
    rows = map(str.split, subprocess.check_output(command, text=True, timeout=TIMEOUT_SECONDS).splitlines())
    return [Message(int(partition), int(offset), key, value) for partition, offset, key, value in rows]


def await_stored(cluster: Cluster, topic: str, lines: str) -> list[Message]:
    def find() -> list[Message]:
        found = stored(cluster, topic)
        same(" ".join(f"{it.key}:{it.value}" for it in found), lines)
        return found

    return eventually(find)


def test_million(run: Run) -> None:
    """A million messages over 1,000 keys shrink below 1% while a client writes; each replica has the newest ones."""
    newest, count = dict[str, str](), 0

    def send(more: int) -> None:
        nonlocal count
        messages = [(f"key-{number % KEYS}", f"{number:050}") for number in range(count, count + more)]
        newest.update(messages)
        program.send(map(":".join, messages))
        count += more

    def last_of_each_key() -> set[Message]:
        return set({it.key: it for it in stored(cluster, "t")}.values())

    def has_shrunk() -> None:
        send(100)
        described: Any = cluster.read("topic", "describe", "t")
        ends = sum(it["end_offset"] for it in described["partitions"])
        expect(ends >= 1_000_000 and described["bytes"] < 50 * count // 100, f"the topic is {described}")

    with streams_cluster(run) as cluster:
        create_topic(cluster.brokers(), "t", 3, {"cleanup.policy": "compact", "segment.ms": "2000"})
        with producer("kcat", Target(cluster.brokers(), run.directory), "t") as program:
            send(500_000)
            victim = cluster.name_of(leaders(cluster.brokers(), "t")[0])
            cluster.kill(victim)
            send(500_000)
            eventually(has_shrunk)
            cluster.start(victim)
            program.finish()
        eventually(lambda: expect(len(stored(cluster, "t")) < count // 100, "too many messages are left"))
        wanted = last_of_each_key()
        same({it.key: it.value for it in wanted}, newest)
        eventually(lambda: cluster.run("cluster", "health"))
        names = list(cluster.members)
        # Each node reports the largest of the groups that it leads.
        eventually(lambda: expect(max(metric(cluster, it, "synod_streams_compacted_bytes") for it in names)
                                  > 50 * KEYS // 3, "the metric lacks compacted messages"))
        for name in names:
            cluster.stop(name)
        for name in names:
            cluster.run("backup", "create", f"of-{name}", f"--data-dir={name}")
        for name in names:
            restore(cluster, f"of-{name}")
            leaders(cluster.brokers(), "t")
            expect(last_of_each_key() == wanted, f"{name} has other messages")


def test_gaps(run: Run) -> None:
    """Every client reads a topic with gaps at its start, in its middle and at its end, also from within a gap."""
    def read(name: str, group: str, count: int) -> list[Message]:
        # kafka-go returns markers as messages.
        found = consume(name, target, f"gaps-{name}", group, count)
        return [it for it in found if name != "kafka-go" or not it.key.startswith("\0")]

    def check(name: str) -> None:
        brokers, topic = cluster.brokers(), f"gaps-{name}"
        create_topic(brokers, topic, 1, AT_ONCE)
        for codec in CLIENTS[name].codecs:
            produce(name, target, topic, [f"{codec}-{it // 10}:{it}" for it in range(30)], codec)
        transactions = Transactional(brokers, name)
        same([transactions.write(topic, key=b"yes"), transactions.end(True),
              transactions.write(topic, key=b"no"), transactions.end(False)], [0] * 4)
        kept = [f"{codec}-{it // 10}:{it}" for codec in CLIENTS[name].codecs for it in (9, 19, 29)]
        wanted = await_stored(cluster, topic, " ".join([*kept, "yes:value"]))
        with coordinator(brokers, topic) as connection:
            same(connection.commit(topic, topic, 15), 0)
        same(read(name, name, len(wanted)), wanted)
        same(read(name, topic, len(wanted) - 1), wanted[1:])
        produce(name, target, topic, ["last:one"])
        eventually(lambda: same([it.key for it in read(name, name, 1)], ["last"]))

    with streams_cluster(run) as cluster:
        target = Target(cluster.brokers(), run.directory)
        for_each(chosen(run), check)


@pytest.mark.smoke
def test_times(run: Run) -> None:
    """Messages stay for the least lag, tombstones for their retention, and `compact,delete` deletes old keys."""
    topics = {
        "soon": AT_ONCE,
        "lagging": {"cleanup.policy": "compact", "min.compaction.lag.ms": str(2 * HOUR_MS), "segment.ms": "500"},
        "both": AT_ONCE | {"cleanup.policy": "compact,delete", "retention.ms": str(2 * HOUR_MS)},
    }
    with streams_cluster(run, "--test-cluster") as cluster:
        for topic, settings in reversed(topics.items()):
            create_topic(cluster.brokers(), topic, 1, settings)
            subprocess.run(Target(cluster.brokers(), run.directory).kcat("-PZ", "-K:", "-t", topic), text=True,
                           input="a:1\nb:1\nb:\na:2\n", check=True, timeout=TIMEOUT_SECONDS)
        for topic, lines in (("soon", "b:NULL a:2"), ("both", "b:NULL a:2"), ("lagging", "a:1 b:1 b:NULL a:2")):
            await_stored(cluster, topic, lines)
        cluster.run("cluster", "clock", "step", "3h")
        for topic, lines in (("lagging", "b:NULL a:2"), ("both", ""), ("soon", "b:NULL a:2")):
            await_stored(cluster, topic, lines)
        cluster.run("cluster", "clock", "step", "24h")
        same(await_stored(cluster, "soon", "a:2")[0].offset, 3)

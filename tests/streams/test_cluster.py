"""Topics while nodes restart, catch up, move and run out of space."""

import collections
import contextlib
import json
import os
import shutil
import time
import urllib.request
from collections.abc import Iterator
from typing import Any

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, wait_for
from tests.harness.cluster import CLIENT_PORT, DISK_BYTES, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB
from tests.streams.clients import Target, consumer
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster, streams_nodes
from tests.streams.test_kills import fed, finish_and_audit
from tests.streams.wire import EARLIEST, batch, coordinator, create_topic, leader, leaders

CLIENT = "confluent-kafka"
KAFKA_STORAGE_ERROR = 56
MESSAGE_BYTES = 64 * KIB
# More than the 32 MiB of log that a group keeps for followers, so that one that lacks it needs a snapshot.
GAP_BYTES = 72 * MIB


def flood(cluster: Cluster, topic: str, size: int) -> collections.Counter[int]:
    """Produces so many bytes at full speed, or until a message is refused. Counts the messages by error code."""
    codes: collections.Counter[int] = collections.Counter()
    producer = library("confluent_kafka").Producer({
        "bootstrap.servers": cluster.brokers(), "queue.buffering.max.kbytes": 32 << 10, "log_level": 0})

    def note(error: Any, _: Any) -> None:
        codes[error.code() if error else 0] += 1

    for _ in range(size // MESSAGE_BYTES):
        while len(producer) > 16 * MIB // MESSAGE_BYTES:
            producer.poll(0.01)
        if set(codes) - {0}:
            break
        producer.produce(topic, os.urandom(MESSAGE_BYTES), on_delivery=note)
    expect(producer.flush(TIMEOUT_SECONDS) == 0, "messages wait for a response")
    return codes


def fill(cluster: Cluster, topic: str, size: int) -> None:
    codes = flood(cluster, topic, size)
    expect(set(codes) == {0}, f"producing has the error codes {codes}")


def data_groups(cluster: Cluster) -> list[Any]:
    """Each with its `replicas` and its `leader`."""
    return [it for it in health(cluster)["groups"] if it["name"].startswith("messages")]


def health(cluster: Cluster) -> Any:
    ended = cluster.attempt("--output=json", "cluster", "health")
    expect(ended.stdout != "", f"`synod cluster health`: {ended.stderr}")
    return json.loads(ended.stdout)


def findings(cluster: Cluster) -> set[str]:
    return {it["kind"] for it in health(cluster)["findings"]}


def apply_plan(cluster: Cluster) -> None:
    eventually(lambda: cluster.run("cluster", "apply"))
    eventually(lambda: expect(not cluster.read("cluster", "plan")["moves"], "groups still move"))


def remove(cluster: Cluster, name: str) -> None:
    def is_removed() -> None:
        ended = cluster.attempt("member", "remove", name)
        expect(not cluster.is_listed(name), f"{name} is not removed: {ended.stderr}")

    eventually(is_removed)


def await_votes(cluster: Cluster, name: str) -> None:
    """Waits until a node has applied what the leaders have: without another one, it is needed for every append."""
    other = next(it for it in cluster.running() if it != name)
    cluster.stop(other)

    def append() -> None:
        with leader(cluster.brokers(), "bulk") as connection:
            expect(connection.produce("bulk", batch([b"last"]))[0] == 0, f"{name} does not catch up")

    eventually(append)
    cluster.start(other)


def metric(cluster: Cluster, name: str, prefix: str) -> int:
    """The sum of a node's series that begin with `prefix`."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{cluster.host(name)}:{CLIENT_PORT}/metrics", timeout=TIMEOUT_SECONDS) as response:
        lines = response.read().decode().splitlines()
    return sum(int(float(it.split()[-1])) for it in lines if it.startswith(prefix))


def received_bytes(cluster: Cluster, name: str) -> int:
    """From other members, since the node's start."""
    return metric(cluster, name, "etcd_network_peer_received_bytes_total")


def test_restart(run: Run) -> None:
    """All nodes are killed and started, and then stopped and started: offsets, groups and sequences are as before."""
    with streams_cluster(run) as cluster:
        brokers = cluster.brokers()
        create_topic(brokers, "t", 3)
        with leader(brokers, "t") as connection:
            producer = connection.producer_id()
        for sequence, is_killed in enumerate((True, False)):
            for partition in range(3):
                with leader(brokers, "t", partition) as connection:
                    written = connection.produce("t", batch([b"x"], producer=(producer, 0, sequence)), partition)
                    expect(written == (0, sequence), f"partition {partition} responds with {written}")
            with coordinator(brokers, "g") as connection:
                expect(connection.commit("g", "t", sequence + 1, "note") == 0, "a commit is refused")
            for name in cluster.members:
                if is_killed:
                    cluster.kill(name)
                else:
                    cluster.stop(name)
            cluster.start(*cluster.members)
            for partition in range(3):
                with leader(brokers, "t", partition) as connection:
                    again = connection.produce("t", batch([b"x"], producer=(producer, 0, sequence)), partition)
                    found = (again, connection.offset("t", partition=partition))
                    expect(found == ((0, sequence), sequence + 1), f"a retry in partition {partition}: {found}")
            with coordinator(brokers, "g") as connection:
                committed = connection.committed("g", "t")
                expect(committed == (0, sequence + 1, "note"), f"the group has {committed}")


def test_catch_up(run: Run) -> None:
    """A node that was away receives only the messages that it lacks, and one that has lost its disk all of them."""
    before = run.scaled(3 * GAP_BYTES, GAP_BYTES)
    with streams_cluster(run) as cluster:
        create_topic(cluster.brokers(), "bulk")
        fill(cluster, "bulk", before)
        await_votes(cluster, "n3")
        cluster.stop("n3")
        fill(cluster, "bulk", GAP_BYTES)
        cluster.start("n3")
        await_votes(cluster, "n3")
        received = received_bytes(cluster, "n3")
        run.say(f"it had {before // MIB} MiB, lacked {GAP_BYTES // MIB}, and has received {received // MIB}")
        expect(GAP_BYTES <= received < GAP_BYTES * 3 // 2, "that is not what it lacked")
        cluster.kill("n3")
        cluster.wipe("n3")
        eventually(lambda: cluster.run("member", "replace", "n3"))
        cluster.join("n3")
        eventually(lambda: expect(all(len(it["replicas"]) == 3 for it in data_groups(cluster)), "replicas are missing"))
        await_votes(cluster, "n3")
        run.say(f"after the loss of its disk, it has received {received_bytes(cluster, 'n3') // MIB} MiB")
        for name in cluster.members:
            cluster.stop(name)
        cluster.run("backup", "create", "of-n3", "--data-dir=n3")
        saved = cluster.read("backup", "list", "of-n3")[0]["bytes"]
        expect(saved > before + GAP_BYTES, f"n3 has only {saved // MIB} MiB")


@contextlib.contextmanager
def traffic(run: Run, cluster: Cluster, partitions: int) -> Iterator[None]:
    """A producer and a consumer group run meanwhile. Afterwards, nothing may be lost, doubled or out of order."""
    target = Target(cluster.brokers(), run.directory)
    create_topic(target.brokers, CLIENT, partitions)
    with fed(run, CLIENT, target) as feed, consumer(CLIENT, target, CLIENT, "g") as reader:
        reader.until("read a first message", lambda: bool(reader.lines))
        began = time.monotonic()
        yield
        finish_and_audit(feed, [reader])
        reader.finish()
        run.say(f"{len(feed.times)} messages; the longest wait: {feed.longest_wait(began, time.monotonic()):.1f} s")


def test_moves(run: Run) -> None:
    """Clients go on while five nodes empty one member, remove it and another that has failed, and add both again."""
    def has_leaders(*names: str) -> None:
        found = sorted({cluster.name_of(it) for it in leaders(cluster.brokers(), CLIENT)})
        expect(found == sorted(names), f"the leaders are {found}")

    def has_hosts(*names: str) -> None:
        hosts = [it["replicas"] for it in data_groups(cluster)]
        expect([len(it) for it in hosts] == [3] * 5 and {name for it in hosts for name in it} == set(names),
               f"the replicas are on {hosts}")

    with streams_cluster(run, size=5) as cluster, traffic(run, cluster, 10):
        eventually(lambda: has_leaders(*cluster.members))
        cluster.run("member", "drain", "n5")
        expect("messages " in cluster.run("cluster", "plan"), "the plan does not name the data groups")
        apply_plan(cluster)
        has_hosts("n1", "n2", "n3", "n4")
        eventually(lambda: has_leaders("n1", "n2", "n3", "n4"))
        remove(cluster, "n5")
        cluster.processes.pop("n5").wait(TIMEOUT_SECONDS)
        cluster.kill("n4")
        remove(cluster, "n4")
        eventually(lambda: has_hosts("n1", "n2", "n3"))
        cluster.wipe("n4", "n5")
        cluster.members = cluster.running()
        cluster.add("n4")
        cluster.add("n5")
        apply_plan(cluster)
        has_hosts(*cluster.members)
        eventually(lambda: has_leaders(*cluster.members))


def free_bytes(cluster: Cluster) -> int:
    """On the fullest of the small disks."""
    return min(shutil.disk_usage(f"/proc/{it.pid}/cwd/{name}").free for name, it in cluster.processes.items())


def test_retention_under_load(run: Run) -> None:
    """A producer at full speed writes twice the size of the disks into a topic that keeps little, without an error."""
    # The log of three busy groups can take more than half of it.
    disk_bytes = 1280 * MIB
    with streams_nodes(run, f"--streams-reserve-bytes={disk_bytes // 8}") as cluster:
        cluster.start_on_small_disks(disk_bytes)
        create_topic(cluster.brokers(), "bulk", 3, {"retention.bytes": str(8 * MIB)})
        began, size = time.monotonic(), 2 * disk_bytes
        fill(cluster, "bulk", size)
        run.say(f"{size // MIB} MiB in {time.monotonic() - began:.0f} s; {free_bytes(cluster) // MIB} MiB are free")
        with leader(cluster.brokers(), "bulk") as connection:
            expect(connection.offset("bulk", EARLIEST) > 0, "nothing was deleted")


def test_full_disk(run: Run) -> None:
    """A producer at full speed is refused in time also if only the followers' disks fill up, and nothing else is."""
    # How soon the leader hears of it depends on the phases of the nodes' timers.
    for _ in range(run.scaled(8)):
        fill_the_followers(run)


def fill_the_followers(run: Run) -> None:
    # The default for a disk of this size.
    with streams_nodes(run, f"--streams-reserve-bytes={DISK_BYTES // 4}") as cluster:
        cluster.start_on_small_disks()
        brokers = cluster.brokers()
        create_topic(brokers, "bulk")
        followers = [it for it in cluster.members if cluster.broker(it) not in leaders(brokers, "bulk")]
        ballasts = contextlib.ExitStack()
        for follower in followers:
            ballasts.enter_context(cluster.ballast(follower, free_bytes=DISK_BYTES * 2 // 3))
        codes: collections.Counter[int] = collections.Counter()

        def stays_refused() -> None:
            """A follower regains some space when it truncates its log, and then takes messages again."""
            codes.update(flood(cluster, "bulk", DISK_BYTES))
            expect("messages-refused" in findings(cluster), "there is no finding")

        eventually(stays_refused)
        expect(set(codes) == {0, KAFKA_STORAGE_ERROR}, f"producing has the error codes {codes}")
        with leader(brokers, "bulk") as connection:
            expect(connection.offset("bulk") == codes[0], "not exactly the acknowledged messages are written")
            expect(connection.fetch("bulk", 0)[1] != [], "consumers are refused")
        with coordinator(brokers, "g") as connection:
            expect(connection.commit("g", "bulk", 1) == 0, "offsets are refused")
        cluster.run("put", "key", "value", at=follower)
        run.say(f"refused after {codes[0] * MESSAGE_BYTES // MIB} MiB; {free_bytes(cluster) // MIB} MiB are free")
        ballasts.close()
        eventually(lambda: fill(cluster, "bulk", MIB))


def test_one_full_disk(run: Run) -> None:
    """A producer writes more than one follower has room for, without an error. Deleting the topic heals that one."""
    with streams_nodes(run) as cluster:
        cluster.start_on_small_disks(2048 * MIB)
        create_topic(cluster.brokers(), "bulk")
        follower = next(it for it in cluster.members if cluster.broker(it) not in leaders(cluster.brokers(), "bulk"))
        with cluster.ballast(follower, free_bytes=600 * MIB):
            fill(cluster, "bulk", 700 * MIB)
            expect("replica-suspended" in findings(cluster), "there is no finding")
            cluster.run("topic", "delete", "bulk")
            of_full_disk = {"replica-suspended", "messages-refused"}
            eventually(lambda: expect(of_full_disk.isdisjoint(findings(cluster)), "the follower still has no room"))
            cluster.expect_equal_replicas()


def log_bytes(cluster: Cluster, name: str) -> int:
    """On a small disk, which only the node's process has mounted."""
    size = 0
    for segment in os.scandir(f"/proc/{cluster.processes[name].pid}/cwd/{name}/log"):
        with contextlib.suppress(FileNotFoundError):
            size += segment.stat().st_blocks * 512
    return size


def test_full_disk_after_a_turnover(run: Run) -> None:
    """What a full follower lacks does not fit beside its old messages, which are deleted. It starts over."""
    with streams_nodes(run) as cluster:
        cluster.start_on_small_disks(2048 * MIB)
        create_topic(cluster.brokers(), "old")
        fill(cluster, "old", 700 * MIB)
        follower = next(it for it in cluster.members if cluster.broker(it) not in leaders(cluster.brokers(), "old"))
        with contextlib.ExitStack() as ballasts:
            # It first shortens its log, whose size depends on the timing of flushes.
            ballasts.enter_context(cluster.ballast(follower, free_bytes=400 * MIB))
            wait_for("the log is short", lambda: log_bytes(cluster, follower) < 100 * MIB)
            # The new messages do not fit above the floor of 128 MiB. Without the old ones, the reserves stay free.
            ballasts.enter_context(cluster.ballast(follower, free_bytes=300 * MIB))
            for _ in range(10):
                if "replica-suspended" not in findings(cluster):
                    fill(cluster, "old", 100 * MIB)
            expect("replica-suspended" in findings(cluster), "there is no finding")
            with leader(cluster.brokers(), "old") as connection:
                kept_from = connection.offset("old") - 1
            fill(cluster, "old", 200 * MIB)
            admin = library("confluent_kafka.admin").AdminClient({"bootstrap.servers": cluster.brokers()})
            first_kept = library("confluent_kafka").TopicPartition("old", 0, kept_from)
            for deletion in admin.delete_records([first_kept]).values():
                deletion.result(TIMEOUT_SECONDS)
            of_full_disk = {"replica-suspended", "messages-refused"}
            eventually(lambda: expect(of_full_disk.isdisjoint(findings(cluster)), "the follower still has no room"),
                       seconds=180)
            cluster.expect_equal_replicas()
        assert "deletes its outdated replica" in (cluster.directory / f"{follower}.log").read_text()

"""Takes one cluster, with TLS, users and every kind of data, through its life by the documented commands.

After each step, every node must serve all data, refuse clients without rights on every port, and take new data.
"""

import contextlib
import re
import shlex
import subprocess
import time
from collections.abc import Iterator

import pytest

from tests.backups.stores import Store, back_up, destroy, second_synod
from tests.cluster.lifecycle_clocks import set_all_clocks_wrong, set_each_clock_wrong
from tests.cluster.lifecycle_data import (
    KINDS,
    ConsumerProtocol,
    Feeds,
    Files,
    Members,
    Monitoring,
    Sagas,
    Tables,
    TableStreams,
    Topics,
)
from tests.harness.cargo import PREVIOUS_RELEASE, release
from tests.harness.checks import Failed, eventually, expect, need
from tests.harness.cluster import EXISTING, MASTER_KEY_FILE, Cluster
from tests.harness.run import Run

# These nodes write tables often, and compress them.
TUNED_NODES, TUNING = ("n1", "n3", "n5"), ("--compression=lz4", "--flush-bytes=65536")
# Exit codes of a node or of `synod recover`.
CANNOT_START, UNKNOWN_FORMAT = 6, 8
# At this rate, the copies of so many files of 1 MiB take several times as long as a new member needs for its votes.
SLOW_NETWORK, BULK_FILES = "tbf rate 40mbit burst 128kb latency 100ms", 60


@contextlib.contextmanager
def slow_network() -> Iterator[None]:
    subprocess.run(f"tc qdisc add dev lo root {SLOW_NETWORK}".split(), check=True)
    try:
        yield
    finally:
        subprocess.run("tc qdisc del dev lo root".split(), check=True)


class Lifecycle:
    """The steps, which follow the procedures in docs/guides/."""

    def __init__(self, cluster: Cluster, first: str, store: Store) -> None:
        """The nodes begin with the binary `first`."""
        self.cluster, self.old, self.new, self.store = cluster, first, cluster.synod, store
        self.kinds = [kind(cluster) for kind in KINDS]
        self.files = next(kind for kind in self.kinds if isinstance(kind, Files))
        self.monitoring = next(kind for kind in self.kinds if isinstance(kind, Monitoring))
        self.topics = next(kind for kind in self.kinds if isinstance(kind, Topics))
        self.feeds = next(kind for kind in self.kinds if isinstance(kind, Feeds))
        self.tables = next(kind for kind in self.kinds if isinstance(kind, Tables))
        self.consumers = next(kind for kind in self.kinds if isinstance(kind, ConsumerProtocol))
        self.streams = next(kind for kind in self.kinds if isinstance(kind, TableStreams))
        self.names, self.writes = cluster.members, 0
        self.began = time.monotonic()

    def check(self, step: str, *, writes: bool = True) -> None:
        """Compares all data once the cluster is healthy, without a second try, and then writes more."""
        eventually(self.is_healthy)
        for node in self.cluster.running() if self.writes else []:
            for kind in self.kinds:
                kind.compare(node)
                kind.check_refusals(node)
        if writes:
            for kind in self.kinds:
                kind.write(self.writes)
            self.writes += 1
        self.cluster.expect_equal_replicas()
        print(f"  {time.monotonic() - self.began:4.0f} s  {step}", flush=True)

    def is_healthy(self) -> None:
        """Every node serves, votes, and has the replicas that it should have."""
        status = self.cluster.read("status")
        expect(all(it["role"] in ("leader", "follower") for it in status), f"not all members vote: {status}")
        for node in self.cluster.running():
            for space in self.cluster.read("keyspace", "list", at=node):
                is_whole = space["health"] == "ok" and len(space["replicas"]) == min(3, len(status))
                expect(is_whole, f"{node} lists {space}")
                port = int(space["client_urls"][0].rsplit(":", 1)[1])
                self.cluster.run("auth", "status", at=node, port=port, user=None)

    def start(self, binary: str, *names: str) -> None:
        for name in names:
            is_tuned = binary == self.new and name in TUNED_NODES
            self.cluster.launch(name, binary, *(TUNING if is_tuned else ()))
        self.cluster.await_ready(*names)

    def exchange(self, binary: str, *names: str) -> None:
        for name in names:
            self.cluster.stop(name)
            self.start(binary, name)
            eventually(self.is_healthy)

    def add_member(self, name: str) -> str:
        """Returns the list of members that the command prints for the new node."""
        printed = self.cluster.attempt("member", "add", name, self.cluster.peer_url(name)).stderr
        listed = re.search(r"--initial-cluster[ =](\S+)", printed)
        if listed is None:
            raise Failed(f"`member add` prints no --initial-cluster: {printed}")
        return shlex.split(listed[1])[0]

    def add_members(self, *names: str) -> None:
        for name in names:
            listed = eventually(lambda: self.add_member(name))
            self.cluster.launch(name, self.new, EXISTING, f"--initial-cluster={listed}")
            self.cluster.await_ready(name)
            eventually(self.is_healthy)

    def begin(self) -> None:
        self.start(self.old, *self.names)
        self.check("the nodes have started")

    def upgrade(self) -> None:
        self.exchange(self.new, "n1", "n2", "n3")
        self.check("three nodes are upgraded")
        for binary, node, restored in ((self.old, "n5", "restored-by-old"), (self.new, "n1", "restored-by-new")):
            saved = self.cluster.read("backup", "create", "during-upgrade", at=node, binary=binary)
            expect(saved["key_spaces"] == ["billing", "orders"], f"a backup during the upgrade: {saved}")
            self.cluster.run("backup", "restore", "during-upgrade", f"--data-dir={restored}",
                             f"--files-key-file={MASTER_KEY_FILE}", binary=binary)
        self.exchange(self.new, "n4", "n5")
        self.check("all nodes are upgraded")
        self.exchange(self.old, "n1", "n5")
        self.check("two nodes have gone back")
        self.exchange(self.new, "n1", "n5")
        self.raise_version()

    def raise_version(self) -> None:
        expect(eventually(lambda: self.cluster.run("cluster", "upgrade")) == "6\n", "the new version is not 6")
        self.cluster.run("cluster", "status", at="n2")
        self.cluster.stop("n2")
        self.cluster.launch("n2", self.old)
        expect(self.cluster.processes.pop("n2").wait(60) == UNKNOWN_FORMAT,
               "the older release opens an upgraded directory")
        self.start(self.new, "n2")
        self.check("the cluster version is raised")

    def restart(self) -> None:
        self.cluster.kill(*self.names)
        self.start(self.new, *self.names)
        self.check("all nodes were killed and started again")

    def lose_leader(self) -> None:
        lost = self.cluster.kill_leader()
        for node in self.cluster.running():
            for kind in self.kinds:
                # These two would report the loss.
                if not isinstance(kind, Members | Monitoring):
                    eventually(lambda: kind.compare(node))
        self.start(self.new, lost)
        self.check(f"the leader {lost} was killed and started again")

    def wrong_clocks(self) -> None:
        set_each_clock_wrong(self.cluster, self.topics)
        self.check("each clock was 30 days ahead and behind")
        set_all_clocks_wrong(self.cluster, self.topics)
        # Calls are not paused, so the jump has made the retry of the waiting saga due.
        statuses = next(kind for kind in self.kinds if isinstance(kind, Sagas)).statuses
        statuses.update({gid: "succeed" for gid, status in statuses.items() if status == "submitted"})
        self.check("all clocks have jumped, and then disagreed")

    def replace_member(self) -> None:
        lost = self.hosts("orders")[0]
        self.cluster.kill(lost)
        self.cluster.wipe(lost)
        eventually(lambda: self.cluster.run("user", "list"))
        self.cluster.run("member", "replace", lost)
        self.cluster.launch(lost, self.new, EXISTING)
        self.cluster.await_ready(lost)
        self.check(f"{lost} has lost its disk and is replaced")

    def replace_all_disks(self) -> None:
        """As docs/guides/members.md says, and without any other pause."""
        bulk = self.files.add_bulk(BULK_FILES)
        with slow_network():
            for name in self.names:
                eventually(lambda: self.cluster.run("member", "check", name))
                lost = self.member_ids()[name]
                self.cluster.kill(name)
                self.cluster.wipe(name)
                eventually(lambda: self.replace(name, lost))
                self.cluster.launch(name, self.new, EXISTING)
                self.cluster.await_ready(name)
        eventually(lambda: self.cluster.run("member", "check", self.names[0]))
        self.check("all disks are replaced in turn, on a slow network")
        self.files.delete(bulk)

    def member_ids(self) -> dict[str, str]:
        """A member that has not started has no name."""
        members = eventually(lambda: self.cluster.read("member", "list"))["members"]
        return {it["name"]: it["member"] for it in members}

    def replace(self, name: str, lost: str) -> None:
        """Continues after an attempt whose outcome was unknown."""
        members = self.member_ids()
        if lost in members.values():
            self.cluster.run("member", "replace", name)
        elif "" not in members:
            self.add_member(name)

    def restore_key_space(self) -> None:
        self.cluster.run("backup", "create", "backups")
        self.cluster.is_refused("backup", "restore", "backups", "--keyspace=billing", self.store.key_flag())
        self.cluster.run("keyspace", "delete", "billing")
        self.cluster.run("backup", "restore", "backups", "--keyspace=billing", self.store.key_flag())
        self.check("a deleted key space is restored")

    def restore_cluster(self) -> None:
        elsewhere = min(set(self.names) - set(self.hosts("orders")) or self.names)
        self.cluster.run("backup", "create", "backups", at=elsewhere)
        self.cluster.run("backup", "remove", "backups", "--keep=1")
        self.cluster.run("backup", "verify", "backups")
        self.cluster.kill(*self.names)
        self.cluster.wipe(*self.names)
        self.cluster.run("backup", "restore", "backups", "--name=n1", "--data-dir=n1", self.store.key_flag(),
                         f"--files-key-file={MASTER_KEY_FILE}",
                         f"--initial-advertise-peer-urls={self.cluster.peer_url('n1')}")
        self.start_restored()

    def schedule_backups(self) -> None:
        """They run through the following steps."""
        self.store.schedule(self.cluster, "--every=5s")

    def restore_from_store(self) -> None:
        """The master keys are lost with the disks."""
        back_up(self.cluster)
        self.cluster.run("backup", "verify", *self.store.words(), f"--backup={self.store.points(self.cluster)[0]}")
        destroy(self.cluster)
        (self.cluster.directory / MASTER_KEY_FILE).unlink()
        self.store.restore(self.cluster, f"--files-key-file={MASTER_KEY_FILE}")
        self.start_restored()

    def start_restored(self) -> None:
        self.start(self.new, "n1")
        self.monitoring.backups.clear()
        self.consumers.has_member = False
        eventually(lambda: expect(self.cluster.read("cluster", "clock")["state"] == "restored", "expiry does not wait"))
        self.cluster.run("cluster", "clock", "accept")
        self.feeds.resume()
        self.streams.renew()
        self.check("all disks are lost, and the backup is restored")
        self.add_members(*self.names[1:])
        self.cluster.run("cluster", "apply")
        eventually(lambda: expect(not (plan := self.cluster.read("cluster", "plan"))["has_begun"], f"left: {plan}"))
        self.check("the restored cluster has all members")

    def recover(self) -> None:
        """Loses three nodes. One survivor lacks `orders`; it is continued, and the other one saves what it lacks."""
        hosts = {name: set(self.hosts(name)) for name in ("orders", "billing")}
        pairs = [(one, other) for one in self.names for other in self.names if one not in hosts["orders"]
                 and all({one, other} & it for it in hosts.values())]
        survivor, helper = pairs[0]
        # Every replica has every write once each node has read it.
        self.check("nothing is in flight", writes=False)
        self.tables.keep_only_shards_of(survivor)
        self.cluster.kill(*self.names)
        self.cluster.wipe(*(set(self.names) - {survivor, helper}))
        self.files.lost, lost_for_good = self.files.lacking_at(survivor), self.files.lacking_at(survivor, helper)
        absent = [name for name, members in hosts.items() if survivor not in members]
        recover = ("recover", f"--data-dir={survivor}")
        expect("key space orders is stored on" in self.cluster.run(*recover), "the survey does not name the key space")
        expect(self.cluster.attempt(*recover, "--confirm").returncode == CANNOT_START, "a key space is dropped unasked")
        for name in absent:
            self.cluster.run("backup", "create", "saved", f"--data-dir={helper}", f"--keyspace={name}",
                             "--no-encryption")
        self.cluster.run(*recover, "--confirm", f"--drop-keyspaces={','.join(absent)}", "--drop-messages",
                         "--drop-items")
        self.start(self.new, survivor)
        eventually(lambda: self.tables.compare(survivor))
        for kind in self.kinds:
            if isinstance(kind, Topics | Feeds | TableStreams):
                kind.delete()
        for name in absent:
            self.cluster.run("backup", "restore", "saved", f"--keyspace={name}")
        self.check(f"the majority is lost, and {survivor} continues with key spaces from {helper}")
        self.cluster.wipe_all_but_chunks(helper)
        self.add_members(*(name for name in self.names if name != survivor))
        self.files.lost = lost_for_good
        self.check("the recovered cluster has five members")
        self.check("it has what was written last", writes=False)

    def hosts(self, key_space: str) -> list[str]:
        listed = {it["name"]: it for it in self.cluster.read("keyspace", "list")}
        return [replica["member"] for replica in listed[key_space]["replicas"]]


@pytest.mark.timeout(3600)
def test_whole(run: Run) -> None:
    """Five nodes are upgraded from the previous release, and go through every step of `Lifecycle`."""
    need("tc")
    released = release(PREVIOUS_RELEASE)
    with second_synod(run.synod, run.directory) as store, run.secure_nodes(has_own_clocks=True) as cluster:
        life = Lifecycle(cluster, released, store)
        for step in (life.begin, life.upgrade, life.restart, life.wrong_clocks, life.schedule_backups,
                     life.replace_member, life.replace_all_disks, life.restore_key_space, life.restore_from_store,
                     life.restore_cluster, life.schedule_backups, life.recover):
            step()


@pytest.mark.timeout(3600)
def test_mixed_with_previous_release(run: Run) -> None:
    """Both releases apply every kind of data, and reopen each other's directories. Their replicas compare as equal."""
    released = release(PREVIOUS_RELEASE)
    with second_synod(run.synod, run.directory) as store, run.secure_nodes(size=3) as cluster:
        life = Lifecycle(cluster, released, store)
        life.start(released, *life.names)
        life.exchange(life.new, "n1")
        life.check("one node of three is new")
        life.exchange(life.new, "n2")
        life.exchange(released, "n1")
        life.check("another node is new, and the first has gone back")
        life.exchange(life.new, "n1", "n3")
        life.raise_version()
        life.check("it has what the new version has brought", writes=False)


@pytest.mark.smoke
@pytest.mark.timeout(1800)
def test_small(run: Run) -> None:
    """Three nodes of this binary lose their leader, a disk, a key space, and all disks."""
    with second_synod(run.synod, run.directory) as store, run.secure_nodes(size=3) as cluster:
        life = Lifecycle(cluster, run.synod, store)
        for step in (life.begin, life.schedule_backups, life.lose_leader, life.replace_member, life.restore_key_space,
                     life.restore_from_store, life.restore_cluster):
            step()

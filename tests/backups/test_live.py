"""A restored cluster is the live one only if its operator says so, and its files go to its disks."""

import os
import pathlib
import pty
import subprocess

import pytest

from tests.backups.plain_store import plain_store
from tests.backups.stores import Store, back_up, destroy, proxied, status
from tests.backups.test_faults import INCOMPLETE, ends
from tests.cluster.test_operation import receiving
from tests.files.servers import listed
from tests.files.test_disks import on_loop_devices
from tests.harness.checks import TIMEOUT_SECONDS, eventually, wait_for
from tests.harness.cluster import BUCKET, REFUSED, Cluster
from tests.harness.run import Run
from tests.harness.s3 import MIB, Content
from tests.swarming.disks import empty, mount_memory

QUESTION = "Is this the live cluster"


def restore_words(cluster: Cluster, *source: str) -> list[str]:
    return ["restore", *source, "--name=n1", "--data-dir=n1", f"--initial-advertise-peer-urls={cluster.peer_url('n1')}"]


def restore_at_terminal(cluster: Cluster, store: Store, typed: str, *flags: str) -> str:
    """Returns what the terminal shows."""
    terminal, own = pty.openpty()
    with open(terminal, "r+b", buffering=0) as screen:
        screen.write(typed.encode())
        subprocess.run(cluster.command("backup", *restore_words(cluster, *store.words()), *flags), check=True,
                       cwd=cluster.directory, stdin=own, stdout=own, stderr=own, timeout=TIMEOUT_SECONDS)
        os.write(own, b"\0")
        os.close(own)
        shown = b""
        while not shown.endswith(b"\0"):
            shown += screen.read(4096)
    return shown.decode()


@pytest.mark.smoke
def test_only_yes_makes_the_cluster_live(run: Run) -> None:
    """It then sends its heartbeats, and backs up with the durations of the original."""
    with (plain_store(run.directory) as server, receiving() as receiver,
          run.cluster(size=1, ports=(), user=None) as cluster):
        store = server.store
        eventually(lambda: cluster.run("config", "set", "heartbeat-url", receiver.url))
        original = store.schedule(cluster, "--every=1h", "--keep=400d")

        def expect_copy() -> None:
            cluster.start("n1")
            wait_for("health says that it is not live", lambda: cluster.findings("restore-unconfirmed"))
            assert status(cluster)["location"] is None and not receiver.heartbeats
            destroy(cluster)

        destroy(cluster)
        receiver.heartbeats = 0
        store.restore(cluster)
        expect_copy()
        assert QUESTION in restore_at_terminal(cluster, store, "\n")
        expect_copy()
        assert QUESTION not in restore_at_terminal(cluster, store, "yes\n", "--live=false")
        expect_copy()

        shown = restore_at_terminal(cluster, store, "maybe\nyes\n")
        assert shown.count(QUESTION) == 1 and "may still run" in shown.partition(QUESTION)[0]
        cluster.start("n1")
        wait_for("the monitor gets a heartbeat", lambda: receiver.heartbeats > 0)
        wait_for("the new cluster has a backup", lambda: status(cluster).get("backup"))
        resumed = status(cluster)
        for field in ("location", "every", "keep", "keep_all", "recovery_key_id"):
            assert resumed[field] == original[field]
        assert resumed["backup"] != original["backup"] and not cluster.findings("restore-unconfirmed")


def test_live_cluster_continues_the_schedule_of_its_own_original(run: Run) -> None:
    """An earlier cluster in the same location has another interval, and a longer retention."""
    with plain_store(run.directory) as server, run.cluster(size=1, ports=(), user=None) as cluster:
        store = server.store
        store.schedule(cluster, "--every=2h", "--keep=400d")
        destroy(cluster)
        store.restore(cluster)
        cluster.start("n1")
        store.schedule(cluster, "--every=1h", "--keep=30d")
        destroy(cluster)
        store.restore(cluster, "--live")
        cluster.start("n1")
        resumed = back_up(cluster)
        assert (resumed["every"], resumed["keep"]) == ("1h", "30d")


def test_live_cluster_with_a_store_that_it_cannot_write(run: Run) -> None:
    """All data is restored, and the exit code says that no backups follow."""
    with proxied(run.synod, run.directory) as proxy, run.cluster(size=1, ports=(), user=None) as cluster:
        cluster.run("put", "key", "value")
        proxy.store.schedule(cluster, "--every=1h")
        destroy(cluster)
        proxy.before = lambda method, _: 403 if method == "PUT" else None
        ends(cluster, INCOMPLETE, "it makes no backups", *restore_words(cluster, *proxy.store.words()), "--live")
        cluster.start("n1")
        assert cluster.run("get", "key") == "value\n" and status(cluster)["location"] is None


def bytes_below(directory: pathlib.Path) -> int:
    return sum(file.stat().st_blocks * 512 for file in directory.rglob("*") if file.is_file())


@on_loop_devices
def test_disks_take_the_files(run: Run) -> None:
    """Also if the first disk fills up, and the restore continues with a second one."""
    contents = {f"{BUCKET}/{number}": Content(str(number), 8 * MIB) for number in range(12)}
    with plain_store(run.directory) as server, run.cluster(size=1, user=None) as cluster:
        for name, content in contents.items():
            cluster.gateway("n1").store(name, content)
        server.store.schedule(cluster, "--every=1h")
        back_up(cluster)
        destroy(cluster)
        # The reserve of a disk is 64 MiB.
        small = mount_memory(cluster.directory / "small", 110 * MIB)
        large = mount_memory(cluster.directory / "large")
        words = restore_words(cluster, *server.store.words())

        (large / "mine").touch()
        ends(cluster, REFUSED, "needs empty disks", *words, f"--disk={large}")
        empty(large)
        ends(cluster, INCOMPLETE, "add one more --disk", *words, f"--disk={small}")
        ends(cluster, INCOMPLETE, f"with --disk {small}, too", *words, f"--disk={large}")
        ends(cluster, 0, f"--files-disks {small},{large}", *words, f"--disk={small}", f"--disk={large}")
        assert bytes_below(small) + bytes_below(large) >= 96 * MIB > 10 * bytes_below(cluster.directory / "n1/chunks")

        cluster.start("n1")
        eventually(lambda: cluster.gateway("n1").names(BUCKET))
        for name, content in contents.items():
            cluster.gateway("n1").expect_content(name, content)
        disks = listed(cluster, "n1")
        assert disks[str(small)]["chunks"] > 0 and disks[str(large)]["chunks"] > 0

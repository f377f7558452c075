"""Members with several disks: a disk that fails costs only its own chunks, and no wrong directory is written."""

import functools
import os
import pathlib
import random
from collections.abc import Callable

import pytest

from tests.files.servers import Uploads, await_state, give_disks, listed, with_own_mounts
from tests.harness.checks import eventually, expect, wait_for
from tests.harness.cluster import BUCKET, EXISTING, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content
from tests.swarming import disks as devices
from tests.swarming.disks import Disk

# Of one chunk each.
OBJECT_BYTES = 128 * KIB
# Repair may move this many times the chunks of a lost disk.
REPAIR_FACTOR_MAX = 1.1


def on_loop_devices(test: Callable[[Run], None]) -> Callable[[Run], None]:
    @functools.wraps(test)
    def isolated(run: Run) -> None:
        with_own_mounts(lambda: test(run))

    return isolated


def fetched_chunks(cluster: Cluster) -> int:
    samples = [cluster.metrics(name) for name in cluster.members]
    return int(sum(it["synod_files_fetched_chunks_total"] + it["synod_files_replaced_chunks_total"] for it in samples))


def await_each_chunk_once(cluster: Cluster, count: int) -> None:
    def has_each_once() -> None:
        chunks = {name: store.get("chunks") for name, store in cluster.stores().items()}
        expect(set(chunks.values()) == {count}, f"the members have {chunks} chunks, not {count}")

    cluster.await_copies()
    eventually(has_each_once)


def await_repair(cluster: Cluster, name: str) -> None:
    def is_complete() -> None:
        store = cluster.stores()[name]
        expect((store.get("comparing"), store.get("missing")) == (False, 0), f"{name} is incomplete: {store}")

    eventually(is_complete)


def store_some(cluster: Cluster, count: int) -> Uploads:
    uploads = Uploads(cluster, OBJECT_BYTES, pause_seconds=0)
    with uploads.running(clients=4):
        uploads.await_more(count)
    cluster.await_copies()
    return uploads


def contents_of(directory: pathlib.Path) -> list[tuple[pathlib.Path, int]]:
    return sorted((path, path.stat().st_mtime_ns) for path in [directory, *directory.rglob("*")])


def expect_refusal(cluster: Cluster, reason: str, *words: str | pathlib.Path) -> None:
    ended = cluster.attempt("disk", *map(str, words))
    expect(ended.returncode != 0 and reason in " ".join(ended.stderr.split()), f"{words}: {ended}")


@on_loop_devices
def test_faults(run: Run) -> None:
    """Under load a disk fails, is unmounted, hangs, fills and comes back. No node exits, and no request fails."""
    with run.nodes() as cluster:
        disks = give_disks(cluster, 4)
        cluster.start(*cluster.members)
        cluster.await_files()
        uploads = store_some(cluster, 400)
        uploads.pause_seconds = 0.2
        with uploads.running(clients=3):
            fail_and_return(run, cluster, uploads, disks["n1"][0])
            unmount_in_use(cluster, uploads, disks["n3"][3])
            hang(run, cluster, uploads, disks["n2"][1])
            fill(cluster, uploads, disks["n3"][2])
        cluster.expect_alive()
        await_each_chunk_once(cluster, len(uploads.stored))
        cluster.expect_clean()
        uploads.expect_all()
        expect(not cluster.findings("files-disk-failed"), "a finding stays")
        expect(not list(cluster.directory.glob("n?/chunks/segments/*")), "a data directory has chunks")


def expect_little_repair(run: Run, cluster: Cluster, fetched_before: int, lost_chunks: int) -> None:
    fetched = fetched_chunks(cluster) - fetched_before
    run.say(f"repair fetched {fetched} chunks for a disk that had {lost_chunks}")
    expect(lost_chunks <= fetched <= REPAIR_FACTOR_MAX * lost_chunks, f"{fetched} chunks for {lost_chunks}")


def fail_and_return(run: Run, cluster: Cluster, uploads: Uploads, disk: Disk) -> None:
    fetched, lost = fetched_chunks(cluster), listed(cluster, "n1")[str(disk.directory)]["chunks"]
    disk.fail()
    await_state(cluster, "n1", disk, "failed")
    wait_for("health reports the disk", lambda: cluster.findings("files-disk-failed"))
    finding, = cluster.findings("files-disk-failed")
    expect("n1" in finding and str(disk.directory) in finding, finding)
    eventually(disk.unmount)
    await_repair(cluster, "n1")
    uploads.await_more(30)
    expect(not list(disk.directory.iterdir()), "the empty mount point was written")
    expect_refusal(cluster, "a disk was mounted there", "add", "n1", disk.directory)
    disk.mount()
    await_state(cluster, "n1", disk, "in use")
    await_repair(cluster, "n1")
    expect_little_repair(run, cluster, fetched, lost)


def unmount_in_use(cluster: Cluster, uploads: Uploads, disk: Disk) -> None:
    devices.run("umount", "--lazy", disk.directory)
    await_state(cluster, "n3", disk, "failed")
    uploads.await_more(30)
    expect(not list(disk.directory.iterdir()), "the empty mount point was written")
    disk.mount()
    await_state(cluster, "n3", disk, "in use")
    await_repair(cluster, "n3")


def hang(run: Run, cluster: Cluster, uploads: Uploads, disk: Disk) -> None:
    fetched, lost = fetched_chunks(cluster), listed(cluster, "n2")[str(disk.directory)]["chunks"]
    with disk.frozen():
        await_state(cluster, "n2", disk, "stalled")
        uploads.await_more(30)
        await_state(cluster, "n2", disk, "failed")
        await_repair(cluster, "n2")
        expect_little_repair(run, cluster, fetched, lost)
    await_state(cluster, "n2", disk, "in use")


def fill(cluster: Cluster, uploads: Uploads, disk: Disk) -> None:
    with disk.filled(0):
        await_state(cluster, "n3", disk, "full")
        uploads.await_more(30)
        expect(cluster.stores()["n3"]["condition"] == "accepts", "one full disk has closed the member")
    await_state(cluster, "n3", disk, "in use")


@pytest.mark.smoke
@on_loop_devices
def test_only_copy(run: Run) -> None:
    """A node starts without a disk, and with its disks exchanged. It writes to no wrong one, and loses nothing."""
    with run.nodes(size=1) as cluster:
        first, second = give_disks(cluster, 2)["n1"]
        cluster.start("n1")
        cluster.await_files()
        uploads = store_some(cluster, 40)

        cluster.kill("n1")
        first.unmount()
        cluster.start("n1")
        expect("not mounted" in await_state(cluster, "n1", first, "failed")["cause"], "the cause is not named")
        eventually(lambda: cluster.gateway("n1").store(f"{BUCKET}/more", Content("more", OBJECT_BYTES)))
        expect(not list(first.directory.iterdir()), "the empty mount point was written")
        expect_refusal(cluster, "may have last copies", "remove", "n1", first.directory)
        expect_refusal(cluster, "may have last copies", "add", "n1", first.directory, "--shared")
        expect(not cluster.report("lost")["lost"], "objects on a disk that may return count as lost")

        cluster.stop("n1")
        second.unmount()
        first.image, second.image = second.image, first.image
        first.mount()
        second.mount()
        cluster.start("n1")
        await_each_chunk_once(cluster, len(uploads.stored) + 1)
        uploads.expect_all()


@on_loop_devices
def test_mounted_chunks(run: Run) -> None:
    """A disk that is mounted at chunks/ may fail without its node, and is not refilled on the one below it."""
    with run.cluster() as cluster:
        cluster.stop("n1")
        disk = Disk(cluster.directory / "n1/chunks", cluster.directory / "image")
        cluster.start("n1")
        uploads = store_some(cluster, 20)
        disk.fail()
        await_state(cluster, "n1", disk, "failed")
        eventually(disk.unmount)
        cluster.expect_alive()

        cluster.kill("n1")
        cluster.start("n1")
        await_state(cluster, "n1", disk, "failed")
        eventually(lambda: cluster.gateway("n1").store(f"{BUCKET}/more", Content("more", OBJECT_BYTES)))
        expect(not list(disk.directory.iterdir()), "the empty mount point was written")
        disk.mount()
        await_each_chunk_once(cluster, len(uploads.stored) + 1)
        cluster.expect_clean()


@on_loop_devices
def test_refusals(run: Run) -> None:
    """Directories of others, the same one twice, and a removal that does not fit are refused. Nothing is written."""
    with run.nodes(size=1) as other, run.nodes() as cluster:
        foreign, = give_disks(other, 1)["n1"]
        other.start("n1")
        other.await_files()
        store_some(other, 4)
        other.stop("n1")
        disks = give_disks(cluster, 2)
        cluster.own_flags["n3"] = [f"--files-disks={foreign.directory}"]
        before = contents_of(foreign.directory)
        cluster.start(*cluster.members)

        expect("belongs to the cluster" in await_state(cluster, "n3", foreign, "refused")["cause"], "no cause")
        expect(cluster.stores()["n3"]["condition"] == "unreachable", "n3 uses its data directory instead")
        eventually(lambda: expect(str(foreign.directory) in str(cluster.findings("files-disk-refused")), "no finding"))
        cluster.run("disk", "add", "n3", str(disks["n3"][0].directory))
        cluster.await_files()
        store_some(cluster, 40)

        own, plain, link = disks["n1"][0].directory, cluster.directory / "plain", cluster.directory / "link"
        plain.mkdir()
        link.symlink_to(own)
        for path, reason in [
            (foreign.directory, "belongs to the cluster"),
            (disks["n2"][0].directory, "belongs to the member n2"),
            (f"{own}/", "has this disk already"),
            (link, f"the same disk as {own}"),
            (own / "segments", f"lies inside {own}"),
            (cluster.directory / "n2", "is not empty"),
            (plain, "is on the file system of the data directory"),
            (plain / "absent", "does not exist"),
            ("relative", "must be absolute"),
        ]:
            expect_refusal(cluster, reason, "add", "n1", str(path))
        expect_refusal(cluster, "no member", "add", "n9", plain)
        expect(contents_of(foreign.directory) == before and not list(plain.iterdir()), "a refused one was written")

        with disks["n1"][1].filled(MIB):
            await_state(cluster, "n1", disks["n1"][1], "full")
            expect_refusal(cluster, "have room for 0 MiB", "remove", "n1", own)
        expect_refusal(cluster, "no other disk", "remove", "n3", disks["n3"][0].directory)
        expect_refusal(cluster, "no such disk", "remove", "n1", plain)


@on_loop_devices
def test_removal(run: Run) -> None:
    """The only copies move from the data directory to disks, and off one of those, while the node is killed."""
    chance = random.Random(run.chance.random())
    with run.cluster(size=1) as cluster:
        uploads = store_some(cluster, run.scaled(6000, least=600))
        first, second, third = give_disks(cluster, 3)["n1"]
        cluster.stop("n1")
        cluster.start("n1")
        await_state(cluster, "n1", third, "in use")
        for directory in (cluster.directory / "n1/chunks", first.directory, second.directory):
            path, kills = str(directory), 0
            cluster.run("disk", "remove", "n1", path, "--no-wait")
            while path in eventually(lambda: listed(cluster, "n1")):
                if kills < 5 and chance.random() < 0.5:
                    cluster.kill("n1")
                    cluster.start("n1")
                    kills += 1
            run.say(f"{directory.name} is removed after {kills} kills")
        cluster.stop("n1")
        cluster.start("n1")
        await_each_chunk_once(cluster, len(uploads.stored))
        expect(list(listed(cluster, "n1")) == [str(third.directory)], "the configuration has added a removed disk")
        uploads.expect_all()

        cluster.run("disk", "add", "n1", str(first.directory))
        cluster.run("disk", "remove", "n1", str(third.directory))
        expect(not os.listdir(third.directory), "the removed disk is not empty")
        third.unmount()
        cluster.expect_clean()
        uploads.expect_all()


@on_loop_devices
def test_adoption(run: Run) -> None:
    """A member that replaces one whose data directory was lost takes over its disks, and fetches nothing."""
    with run.nodes() as cluster:
        give_disks(cluster, 2)
        cluster.start(*cluster.members)
        cluster.await_files()
        uploads = store_some(cluster, 100)
        cluster.kill("n3")
        cluster.wipe("n3")
        eventually(lambda: cluster.run("member", "replace", "n3"))
        cluster.own_flags["n3"].append(EXISTING)
        cluster.start("n3")
        cluster.await_votes()
        await_each_chunk_once(cluster, len(uploads.stored))
        expect(cluster.metrics("n3")["synod_files_fetched_chunks_total"] == 0, "it has fetched what its disks had")
        cluster.expect_clean()

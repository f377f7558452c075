"""Nodes are killed, added, removed and lost for good, and every acknowledged file must stay."""

import concurrent.futures
import contextlib
import time
from collections.abc import Callable, Sequence

from tests.files.clients import tool
from tests.files.disk import copies, mark_of
from tests.files.load import DirectWriter, ToolWriter, Writer, await_progress, pausing, writing
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, in_parallel
from tests.harness.cluster import BUCKET, FREE_SOON, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, PART_BYTES_MIN, Content

# The exit code of a node that its cluster removed.
REMOVED = 9
# Steps that take longer than this many kills go on without further ones.
KILLS_PER_STEP_MAX = 5


def direct_writers(run: Run, cluster: Cluster, count: int) -> list[Writer]:
    return [DirectWriter(cluster, f"direct-{it}", run.chance.random(), PART_BYTES_MIN + MIB) for it in range(count)]


def disturb(run: Run, cluster: Cluster, writers: Sequence[Writer]) -> None:
    """Kills a random node at a random moment, and starts it again once `writers` have gone on without it."""
    time.sleep(run.chance.random())
    victim = run.chance.choice(cluster.members)
    cluster.expect_alive()
    cluster.kill(victim)
    await_progress(writers)
    cluster.start(victim)


def check_end(run: Run, cluster: Cluster, writers: Sequence[Writer]) -> None:
    cluster.await_copies()
    for writer in writers:
        writer.check_all()
        run.say(writer.summary())
    cluster.expect_clean()


def test_kills(run: Run) -> None:
    """The AWS CLI, boto3 and rclone upload, overwrite, list and delete while 20 nodes are killed.

    They write 4 KiB to 100 MiB, as does a client without retries. Every node then has every acknowledged file, no
    refused one, and no deleted one. A write with an unknown outcome has happened entirely or not at all.
    """
    large_bytes = run.scaled(100 * MIB, least=9 * MIB)
    with run.cluster(FREE_SOON) as cluster, contextlib.ExitStack() as tools:
        direct = direct_writers(run, cluster, 2)
        writers = direct + [
            ToolWriter([tools.enter_context(tool(name, cluster, node)) for node in cluster.members], f"by-{name}",
                       run.chance.random(), large_bytes) for name in ("aws", "boto3", "rclone")]
        with writing(writers):
            for _ in range(run.scaled(20, least=3)):
                disturb(run, cluster, direct)
                await_progress(writers, changes=2)
        check_end(run, cluster, writers)


class Changes:
    """Changes of members. A node is killed during each."""

    def __init__(self, run: Run, cluster: Cluster, writers: list[Writer]) -> None:
        self.run, self.cluster, self.writers = run, cluster, writers
        self.names = (f"n{number}" for number in range(len(cluster.members) + 1, 256))

    def while_killing(self, step: Callable[[], object]) -> None:
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            running = pool.submit(step)
            for _ in range(KILLS_PER_STEP_MAX):
                disturb(self.run, self.cluster, self.writers)
                if running.done():
                    break
            running.result()

    def move_slots(self) -> None:
        eventually(lambda: self.cluster.run("cluster", "apply"))
        eventually(lambda: expect(not self.cluster.read("cluster", "plan")["has_begun"], "slots still move"),
                   2 * TIMEOUT_SECONDS)

    def check(self) -> None:
        """Stores never settle while files change, so the writers pause."""
        with pausing(self.writers):
            self.cluster.expect_clean()

    def grow(self) -> None:
        name = next(self.names)
        self.cluster.add(name)
        self.while_killing(self.move_slots)
        self.check()
        expect(self.cluster.stores()[name]["chunks"] > 0, f"{name} has got no chunks")
        self.run.say(f"{name} is added")

    def shrink(self, drains: bool) -> None:
        name = self.run.chance.choice(self.cluster.members)
        if drains:
            eventually(lambda: self.cluster.run("member", "drain", name))
            self.while_killing(self.move_slots)
        process = self.cluster.processes.pop(name)
        self.cluster.members = [it for it in self.cluster.members if it != name]

        def is_removed() -> None:
            removed = self.cluster.attempt("member", "remove", name)
            expect(not self.cluster.is_listed(name), f"{name} stays: {removed.stderr}")

        try:
            self.while_killing(lambda: eventually(is_removed))
            expect(process.wait(TIMEOUT_SECONDS) == REMOVED, f"{name} was removed, and ends with {process.returncode}")
        finally:
            process.kill()
        self.cluster.wipe(name)
        self.run.say(f"{name} is {'drained and ' * drains}removed")

    def replace(self) -> None:
        name = self.run.chance.choice(self.cluster.members)
        self.cluster.kill(name)
        self.cluster.wipe(name)
        await_progress(self.writers)
        eventually(lambda: self.cluster.run("member", "replace", name))
        self.cluster.join(name)
        disturb(self.run, self.cluster, self.writers)
        self.run.say(f"{name} has lost its disk and is replaced")


def test_members(run: Run) -> None:
    """A cluster grows to five, shrinks to three and loses a disk, under kills, completions, deletes and renames."""
    with run.cluster(FREE_SOON) as cluster:
        writers = direct_writers(run, cluster, 3)
        changes = Changes(run, cluster, writers)
        with writing(writers):
            await_progress(writers, changes=20)
            for _ in range(run.scaled(2)):
                changes.grow()
                changes.grow()
                changes.shrink(drains=True)
                changes.shrink(drains=False)
                changes.check()
                changes.replace()
                changes.check()
        check_end(run, cluster, writers)


def test_recovery(run: Run) -> None:
    """Three of five nodes are lost. One survivor continues, the other brings its chunks, and no copy is wasted.

    Every file of which a survivor's disk has a copy is read back, and `synod files lost` lists exactly the others.
    """
    contents = {f"{BUCKET}/{it}": Content(str(it), 20 * KIB) for it in range(run.scaled(1000, least=150))}
    with run.cluster(size=5) as cluster:
        in_parallel(lambda name: cluster.gateway("n1").store(name, contents[name]), contents, 8)
        cluster.await_copies()
        survivor, other, *lost = run.chance.sample(cluster.members, 5)
        # The survivor's log has every write once it has listed them.
        cluster.gateway(survivor).names(BUCKET)
        cluster.kill(*cluster.members)
        cluster.wipe(*lost)
        marks = {node: copies(cluster.directory / node) for node in (survivor, other)}
        own, others = ({name for name, it in contents.items() if mark_of(it) in marks[node]} for node in marks)
        gone = contents.keys() - own - others
        expect(bool(others - own), f"{other} has no file that {survivor} lacks, so this shows nothing")

        def check_files(readable: set[str]) -> None:
            for gateway in cluster.gateways():
                eventually(lambda: gateway.names(BUCKET))
                for name in sorted(readable):
                    gateway.expect_content(name, contents[name])
                for name in sorted(contents.keys() - readable):
                    gateway.request("GET", name).expect(500, f"a get of {name}, which has no copy")

        cluster.run("recover", f"--data-dir={survivor}", "--confirm")
        cluster.members = [survivor]
        cluster.start(survivor)
        check_files(own)
        cluster.wipe_all_but_chunks(other)
        cluster.add(other)
        cluster.add(lost[0])

        def has_three_copies() -> None:
            for node in cluster.members:
                held = copies(cluster.directory / node)
                lacking = [name for name in own | others if mark_of(contents[name]) not in held]
                expect(not lacking, f"{node} lacks {len(lacking)} files: {cluster.stores()}")

        eventually(has_three_copies)
        check_files(own | others)
        eventually(lambda: expect(set(cluster.report("lost")["lost"]) == gone, "`synod files lost` lists other files"))
        for name in gone:
            cluster.gateway(survivor).delete(name)
        cluster.expect_clean()
        run.say(f"{len(own)} files from {survivor}, {len(others - own)} from {other}; {len(gone)} had no copy")

"""After the loss of a node or the leader, a MapReduce job is exact, and repeats only the work that was lost."""

import collections
import dataclasses
import signal
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import pytest

from tests.compute.test_jobs import job_leader
from tests.compute.tools import IN_STAGES, sql, store
from tests.files.servers import with_own_mounts
from tests.harness.checks import Failed, eventually, expect, wait_for
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run
from tests.swarming.disks import Disk, mount_memory

pytestmark = pytest.mark.engine

INPUT = f"s3://{BUCKET}/words"
MAPS, REDUCES, THREADS = 48, 8, 2
LINES_PER_MAP, LINE_BYTES, KEYS = 50, 8, 211
SPLIT_BYTES = LINES_PER_MAP * LINE_BYTES
# After this time, a new cluster has written all its records.
SETTLING_SECONDS = 25
# Logs its kind, its number and the process of its node. The task that $2 names waits until the job is released.
TASK = f"""\
kind=reduce
[ $mapreduce_task_ismap = true ] && kind=map
[ ${{mapreduce_map_input_length:-0}} -gt {SPLIT_BYTES} ] && kind=sample
echo $kind $mapreduce_task_partition $PPID >> "$1.starts"
while [ $kind$mapreduce_task_partition = $2 ] && [ ! -e "$1.release" ]; do sleep 0.1; kill -0 $PPID || exit 1; done
sleep 0.2
echo reporter:counter:Tasks,$kind,1 >&2
[ $kind = reduce ] && exec uniq -c
exec cat
"""

Counters = Mapping[str, Mapping[str, int]]


@dataclasses.dataclass(frozen=True)
class Start:
    """One run of a program."""

    kind: str
    number: int
    node_process: int


class LoggedJob:
    """A job of 48 maps that counts equal lines. It cannot end before it is released."""

    def __init__(self, cluster: Cluster, name: str, *flags: str, held: str = "reduce0") -> None:
        self.cluster, self.name = cluster, name
        (cluster.directory / "task.sh").write_text(TASK)
        task = f"sh {cluster.directory}/task.sh {cluster.directory}/{name} {held}"
        reducers = [] if "--reduces=0" in flags else [f"--reduce={task}", f"--reduces={REDUCES}"]
        self.id = cluster.run("mapreduce", "--detach", f"--input={INPUT}", f"--output=s3://{BUCKET}/{name}",
                              f"--split-size={SPLIT_BYTES}", f"--map={task}", *reducers, *flags).strip()

    def starts(self) -> list[Start]:
        log = self.cluster.directory / f"{self.name}.starts"
        lines = log.read_text().splitlines() if log.exists() else []
        return [Start(kind, int(number), int(process)) for kind, number, process in map(str.split, lines)]

    def finished_maps(self, nodes: Sequence[str]) -> set[int]:
        """Those whose output these nodes have."""
        files = (file for node in nodes for file in self.cluster.directory.glob(f"{node}/compute/maps/{self.id}/*-*-*"))
        return {int(file.name.split("-")[0]) for file in files if file.name[0].isdigit()}

    def await_tasks_done(self, count: int) -> None:
        def tasks_done() -> int:
            return int((self.cluster.read("job", "show", self.id)["progress"] or {}).get("tasks_done", 0))

        wait_for(f"{count} tasks are done", lambda: tasks_done() == count)

    def finish(self) -> Any:
        """Releases the job, and returns what `synod job show` prints at its end."""
        (self.cluster.directory / f"{self.name}.release").touch()
        self.cluster.run("job", "wait", self.id)
        return self.cluster.read("job", "show", self.id)

    def lines(self) -> list[str]:
        gateway = self.cluster.gateway(self.cluster.running()[0])
        parts = [name for name in gateway.names(BUCKET, f"{self.name}/") if "part-" in name]
        contents = [gateway.request("GET", f"{BUCKET}/{part}").expect(200, part).body for part in parts]
        return b"".join(contents).decode().splitlines()


def store_words(cluster: Cluster, letter: str = "w") -> list[str]:
    words = [f"{letter}{(number * number + number // 7) % KEYS:06}" for number in range(MAPS * LINES_PER_MAP)]
    store(cluster, INPUT, "".join(f"{word}\n" for word in words).encode())
    return words


def counters_of(words: Sequence[str]) -> Counters:
    lines, keys = len(words), len(set(words))
    return {"Tasks": {"map": MAPS, "reduce": REDUCES},
            "Map-Reduce Framework": {"Map input records": lines, "Map output records": lines,
                                     "Reduce input records": lines, "Reduce input groups": keys,
                                     "Reduce output records": keys}}


def check_result(lines: Sequence[str], counters: Counters, words: Sequence[str]) -> None:
    found = sorted((word, int(count)) for count, word in map(str.split, lines))
    expect(found == sorted(collections.Counter(words).items()), "the output is wrong")
    expect(counters == counters_of(words), f"the counters are {counters}, and not {counters_of(words)}")


def check_repeats(before: Sequence[Start], after: Sequence[Start], kept: set[int], lost_process: int) -> None:
    """`before` and `after` are the runs before and after the moment at which the other nodes had the maps `kept`."""
    repeated = sorted(kept & {start.number for start in after if start.kind == "map"})
    expect(not repeated, f"these maps ran again, although their output had survived: {repeated}")
    elsewhere = {start.number for start in before if start.kind == "map" and start.node_process != lost_process}
    expect(len(elsewhere - kept) <= 2 * THREADS, f"these maps have left no output: {sorted(elsewhere - kept)}")


def expect_no_leftovers(cluster: Cluster, outputs: Sequence[str]) -> None:
    def check() -> None:
        files = list(cluster.directory.glob("n*/compute/maps/*"))
        names = {name.split("/")[0] for name in cluster.gateway("n1").names(BUCKET, "")}
        expect(not files and names == {"words", *outputs}, f"the nodes have {files}, and the bucket has {names}")

    eventually(check)


@pytest.mark.smoke
@pytest.mark.timeout(1200)
def test_random_kills(run: Run) -> None:
    """One of three nodes is killed at a random moment of a job, 20 times: every other time the leader."""
    with run.cluster(f"--compute-threads={THREADS}") as cluster:
        words = store_words(cluster)
        names = [f"out{number}" for number in range(run.scaled(20, 2))]
        for number, name in enumerate(names):
            job = LoggedJob(cluster, name, *["--sorted"] * (number % 3 == 0))
            leader, moment = job_leader(cluster), run.chance.randint(2, MAPS + REDUCES)
            victim = leader if number % 2 == 0 else run.chance.choice(sorted({*cluster.members} - {leader}))
            wait_for(f"{moment} tasks have begun", lambda: len(job.starts()) >= moment)
            process, before = cluster.processes[victim].pid, job.starts()
            cluster.kill(victim)
            kept = job.finished_maps(cluster.running())
            known = len(job.starts())
            if run.chance.random() < 0.5:
                cluster.start(victim)

            shown = job.finish()
            check_result(job.lines(), shown["result"]["counters"], words)
            check_repeats(before, job.starts()[known:], kept, process)
            runs = collections.Counter(start.kind for start in job.starts())
            if any(start.kind == "map" for start in before):
                expect(runs["sample"] <= 1, "the input was sampled again")
            run.say(f"{'leader' if victim == leader else 'worker'} killed after {len(before)} starts: {len(kept)} maps "
                    f"survived, {runs['map']} maps and {runs['reduce']} reducers ran in {shown['attempt']} attempts")
            if victim not in cluster.running():
                cluster.start(victim)
        expect_no_leftovers(cluster, names)


def check_on_own_disks(run: Run, check: Callable[[Cluster, dict[str, Disk]], None]) -> None:
    def on_own_disks() -> None:
        with run.nodes(f"--compute-threads={THREADS}") as cluster:
            images = mount_memory(cluster.directory / "images")
            disks = {name: Disk(cluster.directory / name, images / name) for name in cluster.members}
            cluster.start(*cluster.members)
            cluster.await_files()
            check(cluster, disks)

    with_own_mounts(on_own_disks)


@pytest.mark.parametrize("victim_leads", [False, True])
def test_hung_disk(run: Run, victim_leads: bool) -> None:
    """Jobs and queries end while the disk of a node hangs. Afterwards that node gets tasks again."""
    def check(cluster: Cluster, disks: dict[str, Disk]) -> None:
        words, job = store_words(cluster), LoggedJob(cluster, "during")
        leader = job_leader(cluster)
        victim = leader if victim_leads else min({*cluster.members} - {leader})
        process = cluster.processes[victim].pid
        wait_for("the node has an output", lambda: bool(job.finished_maps([victim])))
        with disks[victim].frozen():
            counters = job.finish()["result"]["counters"]
            query = f"{IN_STAGES}SELECT count(DISTINCT word) FROM read_csv('{INPUT}', header => false) AS t(word)"
            expect(sql(cluster, query) == [[str(len(set(words)))]], "a query has a wrong count")
        eventually(lambda: cluster.run("put", "recovered", "", at=victim))
        check_result(eventually(job.lines), counters, words)
        later = LoggedJob(cluster, "after")
        later.finish()
        expect(any(start.node_process == process for start in later.starts()), "the node gets no tasks any more")

    check_on_own_disks(run, check)


def test_hung_disk_without_writes(run: Run) -> None:
    """A query ends although no write of a client shows that a disk hangs."""
    def check(cluster: Cluster, disks: dict[str, Disk]) -> None:
        time.sleep(SETTLING_SECONDS)
        with disks["n2"].frozen():
            query = f"{IN_STAGES}SELECT count(DISTINCT value % 1000) FROM range(100000)"
            expect(sql(cluster, query, at="n1") == [["1000"]], "a query has a wrong count")

    check_on_own_disks(run, check)


@pytest.mark.smoke
def test_the_checks_notice_a_repeated_map_and_a_doubled_counter() -> None:
    words, first = ["a", "a"], Start("map", 0, node_process=1)
    check_result(["2 a"], counters_of(words), words)
    check_repeats([first], [Start("map", 1, node_process=1)], {0}, lost_process=2)
    with pytest.raises(Failed, match="counters"):
        check_result(["2 a"], {**counters_of(words), "Tasks": {"map": MAPS + 1, "reduce": REDUCES}}, words)
    with pytest.raises(Failed, match="ran again"):
        check_repeats([first], [first], {0}, lost_process=2)


def test_recorded_parts(run: Run) -> None:
    """Finished parts outlive a restart of all nodes, unless the input was replaced."""
    with run.cluster(f"--compute-threads={THREADS}") as cluster:
        words = store_words(cluster)
        for name, runs in (("same", MAPS + 1), ("replaced", 2 * MAPS)):
            job = LoggedJob(cluster, name, "--reduces=0", held="map0")
            job.await_tasks_done(MAPS - 1)
            if name == "replaced":
                words = store_words(cluster, "x")
            cluster.kill(*cluster.members)
            cluster.start(*cluster.members)
            shown = job.finish()
            expect(job.lines() == words and shown["result"]["counters"]["Tasks"] == {"map": MAPS}, f"{shown}")
            expect(len(job.starts()) == runs, f"{len(job.starts())} maps have run, and not {runs}")
            expect(f"reuses {2 * MAPS - runs} finished tasks" in " ".join(shown["notices"]), f"{shown}")
        expect_no_leftovers(cluster, ["same", "replaced"])


@pytest.mark.parametrize("pauses_leader", [True, False])
def test_paused_node(run: Run, pauses_leader: bool) -> None:
    """A node wakes up when others have taken over its work. Its late tasks, and its late attempt, change nothing."""
    with run.cluster(f"--compute-threads={THREADS}") as cluster:
        words = store_words(cluster)
        job = LoggedJob(cluster, "output")
        leader = job_leader(cluster)
        paused = leader if pauses_leader else next(name for name in cluster.members if name != leader)
        wait_for("half of the maps have begun", lambda: len(job.starts()) >= MAPS // 2)
        process = cluster.processes.pop(paused)
        process.send_signal(signal.SIGSTOP)
        try:
            wait_for("the others have all maps", lambda: len(job.finished_maps(cluster.running())) == MAPS)
        finally:
            process.send_signal(signal.SIGCONT)
            cluster.processes[paused] = process
        shown = job.finish()
        check_result(job.lines(), shown["result"]["counters"], words)
        expect_no_leftovers(cluster, ["output"])


def test_cancel_after_a_loss(run: Run) -> None:
    """A cancel removes the map outputs, parts and records of all attempts."""
    with run.cluster(f"--compute-threads={THREADS}") as cluster:
        store_words(cluster)
        job = LoggedJob(cluster, "output")
        job.await_tasks_done(MAPS + REDUCES - 1)
        leader = job_leader(cluster)
        cluster.kill(leader)
        eventually(lambda: expect(cluster.read("job", "show", job.id)["attempt"] > 1, "no attempt has begun"))
        job.await_tasks_done(MAPS + REDUCES - 1)
        finished = [start for start in job.starts() if start.kind == "reduce" and start.number != 0]
        expect(len(finished) == REDUCES - 1, f"a finished reducer has run again: {finished}")
        cluster.run("job", "cancel", job.id)
        cluster.start(leader)
        expect_no_leftovers(cluster, [])

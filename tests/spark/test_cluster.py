"""Spark's standalone cluster, with the files of `packaging/spark/`."""

import contextlib
import itertools
import os
import pathlib
import re
import secrets
import shutil
import subprocess
from collections.abc import Callable, Iterator
from typing import TextIO

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, need, need_root
from tests.harness.cluster import BUCKET, CLIENT_PORT, REFUSED, WEBHDFS_PORT
from tests.harness.paths import TESTS
from tests.harness.run import Run
from tests.harness.s3 import Content
from tests.spark.inputs import Inputs
from tests.spark.jobs import (
    OUTPUT_BYTES,
    SCRIPTS,
    Program,
    connected_nodes,
    interrupt,
    most_common,
    script,
    sockets,
    spark_for,
)
from tests.spark.leaks import no_secret_shown
from tests.spark.machines import MASTER_PAGE_PORT, WORKER_PAGE_PORT, ZOOKEEPER_PORT, Machines, machines
from tests.spark.units import PACKAGED, packaged

HOME = f"/{BUCKET}/ann"
REST_PORT = 6066
REFUSAL = "AccessControlException"


@contextlib.contextmanager
def pipe_to_script(path: pathlib.Path) -> Iterator[TextIO]:
    """spark-submit does not pass its standard input on."""
    os.mkfifo(path)
    # Opening it only for writing would wait for the script.
    with open(os.open(path, os.O_RDWR), "w", buffering=1) as pipe:
        yield pipe


class Rounds:
    """The job `programs/rounds.py`, which lasts through all faults."""

    def __init__(self, cluster: Machines, program: Program, pipe: TextIO, expected: str) -> None:
        self.cluster, self.program, self.pipe, self.expected = cluster, program, pipe, expected
        self.numbers = itertools.count()

    def copy(self, fault: Callable[[], bool] | None = None) -> list[str]:
        """Runs one round, and checks its result. Returns the addresses of the workers that wrote it."""
        number = next(self.numbers)
        print(f"{HOME}/out/{number}", file=self.pipe)
        if fault:
            interrupt(self.program, self.cluster.nodes, f"ann/out/{number}", 1, fault)
        self.program.until(f"round {number}", lambda: len(self.program.said("workers")) > number)
        result = self.program.said("result")[number]
        expect(result == self.expected, f"round {number} has {result} instead of {self.expected}")
        return self.program.said("workers")[number].split()

    def await_all_workers(self) -> None:
        """Executors take a while to start."""
        everyone = [self.cluster.nodes.host(name) for name in self.cluster.names]
        self.cluster.await_leader()

        def uses_all() -> bool:
            return self.copy() == everyone

        self.program.until("a round on all workers", uses_all)

    def survive(self, kill: Callable[[], None]) -> None:
        def fault() -> bool:
            kill()
            return True

        self.copy(fault)


def nodes_in_use(cluster: Machines, machine_names: list[str], port: int) -> list[str]:
    found = []
    for name in machine_names:
        with cluster.nodes.machine(name).entered():
            found += connected_nodes(cluster.nodes, port)
    return found


def lose_node(run: Run, rounds: Rounds, whose: str, machine_names: list[str], port: int) -> None:
    """Kills the node to which these machines have the most connections on a port, during a round."""
    cluster, nodes = rounds.cluster, rounds.cluster.nodes

    def kill() -> bool:
        if name := most_common(nodes_in_use(cluster, machine_names, port)):
            nodes.kill(name)
        return name is not None

    rounds.copy(kill)
    [killed] = set(nodes.members) - set(nodes.running())
    run.say(f"{killed}, the node of {whose}, was killed: the master on {cluster.await_leader()} leads")
    nodes.start(killed)


def check_ports(cluster: Machines) -> None:
    for name in cluster.names:
        with cluster.nodes.machine(name).entered():
            listening = [local for local, _ in sockets("--listening")]
        pages = [it for it in listening if it.endswith((f":{MASTER_PAGE_PORT}", f":{WORKER_PAGE_PORT}"))]
        expect(len(pages) == 2 and all(it.startswith("127.0.0.1:") for it in pages), f"{name} has pages on {pages}")
        expect(not any(it.endswith(f":{REST_PORT}") for it in listening), f"{name} has opened the REST port")


@pytest.mark.timeout(1200)
def test_cluster(run: Run) -> None:
    """A job uses three workers, and loses a worker, the leading master and nodes. With TLS and users."""
    spark, inputs, pipe_path = spark_for(run), Inputs(run), run.directory / "pipe"
    with machines(run, spark, size=3) as it, no_secret_shown(it):
        inputs.upload(it.nodes, "ann/in")
        leader = it.await_leader()
        with it.submit("rounds", script("rounds", f"{HOME}/in", pipe_path)) as program:
            with pipe_to_script(pipe_path) as pipe:
                rounds = Rounds(it, program, pipe, inputs.result_of_visits())
                rounds.await_all_workers()
                check_ports(it)
                run.say(f"the master on {leader} leads, and the job uses all workers")

                lost = run.chance.choice(it.names)
                rounds.survive(it.workers[lost].kill)
                run.say(f"the worker on {lost} was killed")

                leader = it.await_leader()
                rounds.survive(it.masters[leader].kill)
                run.say(f"the master on {leader} was killed: that on {it.await_leader()} leads")
                # Only a master that has read the job from the znodes gives it an executor on this worker.
                it.workers[lost].start()
                it.masters[leader].start()
                rounds.await_all_workers()

                lose_node(run, rounds, "the leading master", [it.await_leader()], ZOOKEEPER_PORT)
                lose_node(run, rounds, "the tasks", it.names, WEBHDFS_PORT)
                rounds.await_all_workers()
            program.finish()


def check_rights(run: Run, cluster: Machines, title: str, expected: str, *master: str) -> None:
    nodes, pipe_path, lent = cluster.nodes, run.directory / f"{title}-pipe", f"--files={BUCKET}/lent/"
    nodes.run("role", "grant-permission", "ann", "read", lent)
    arguments = [*master, *script("rights", HOME, f"/{BUCKET}/lent", f"/{BUCKET}/bob", pipe_path)]
    with pipe_to_script(pipe_path) as pipe, cluster.submit(title, arguments) as program:
        program.until("the first tasks", lambda: bool(program.said("task with the right")))
        nodes.run("role", "revoke-permission", "ann", lent)
        print("withdrawn", file=pipe)
        program.finish()
    expect(program.said("result") == [expected] and program.said("task with the right") == ["allowed"],
           f"ann cannot use her files, {program.describe()}")
    for what in ("read", "write", "overwrite", "task without the right"):
        expect(REFUSAL in program.said(what)[0], f"{what}: {program.said(what)[0][:2000]}")
    expect(re.search("Lost task.*/lent/file", program.output()) is not None, f"no task fails, {program.describe()}")
    expect(nodes.gateway("n1").names(BUCKET, "bob/") == ["bob/file"], "ann has changed bob's files")
    run.say(f"{title}: ann reaches only her files")


def test_users(run: Run) -> None:
    """Driver and workers have the rights of the submitting user. Masters refuse jobs without their secret."""
    spark, inputs = spark_for(run), Inputs(run)
    with machines(run, spark, size=1) as it, no_secret_shown(it), contextlib.ExitStack() as stack:
        inputs.upload(it.nodes, "ann/in")
        for owner in ("bob", "lent"):
            it.nodes.gateway("n1").store(f"{BUCKET}/{owner}/file", Content(owner, 100))
        leader = it.await_leader()
        # These try for a minute, so they run beside the other jobs.
        refused = []
        for title, lines in (("wrong", f"spark.authenticate.secret {secrets.token_hex(32)}"),
                             ("none", "spark.authenticate false\nspark.network.crypto.enabled false")):
            it.write_settings(run.directory / title, lines)
            arguments = script("word_count", f"{HOME}/in", f"{HOME}/{title}")
            refused.append(stack.enter_context(it.submit(title, arguments, run.directory / title)))

        check_rights(run, it, "cluster", inputs.result_of_visits())
        check_rights(run, it, "local", inputs.result_of_visits(), "--master", "local[2]")

        # Spark 3.5 does not always exit after it has given up.
        for program in refused:
            program.until("the refusal", lambda: "All masters are unresponsive" in program.output())

        def has_run_one_job() -> None:
            page = it.page_of_master(leader)
            names = [[app["name"] for app in page[kind]] for kind in ("activeapps", "completedapps")]
            expect(names == [[], ["rights.py"]], f"the master has accepted {names}")

        eventually(has_run_one_job)
        run.say("jobs with a wrong secret, or with none, are refused")
        for user, code in (("spark", 0), ("ann", REFUSED)):
            read = subprocess.run([run.synod, "get", "--prefix", "zk:/spark/", "--keys-only", "--cacert=ca.pem",
                                   f"--cert={user}.pem", f"--key={user}.key",
                                   f"--endpoints={it.nodes.host(leader)}:{CLIENT_PORT}"],
                                  cwd=it.nodes.directory, capture_output=True, text=True)
            expect(read.returncode == code and ("zk:/spark/leader_election" in read.stdout) == (code == 0),
                   f"{user} reads the masters' znodes with {read}")


def test_service(run: Run) -> None:
    """Under a real systemd, the units refuse to start without a secret, and run a job with one."""
    need_root()
    need("systemd-analyze")
    spark, inputs, units = spark_for(run), Inputs(run), run.directory / "units"
    subprocess.run(["systemd-analyze", "verify", "--man=no", *PACKAGED.glob("*.service")], check=True)
    shutil.copytree(PACKAGED, units)
    one_machine = {r"10\.0\.0\.1(:\d+)?\S*": r"127.0.0.1\1"}
    (units / "spark-defaults.conf").write_text(packaged("spark-defaults.conf", one_machine))
    (units / "spark.default").write_text(packaged("spark.default", {**one_machine, 'SPARK_MASTER_OPTS="[^"]*"': ""}))
    shutil.copytree(spark.home(), run.directory / "spark")
    shutil.copytree(SCRIPTS, run.directory / "scripts")
    shutil.copy(run.synod, run.directory / "synod")
    ended = subprocess.run([TESTS / "packages" / "service" / "boot", run.directory, "scripts/service",
                            str(TIMEOUT_SECONDS)],
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    expect(ended.returncode == 0 and f"result: {inputs.result_of_visits()}" in ended.stdout,
           f"exit code {ended.returncode}:\n{ended.stdout[-OUTPUT_BYTES:]}")

"""Queries on stored files: the first commands of a user, and TPC-H through every node and while nodes are killed."""

import re
import subprocess
import threading
import time

import pytest

from tests.compute import tpch as compute_tpch
from tests.compute.tools import IN_STAGES, rows_of, sql, store
from tests.files.clients import python_programs
from tests.harness.checks import eventually, expect, in_parallel
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.paths import ROOT
from tests.harness.processes import clean_environment, free_ports, output_of
from tests.harness.run import Run

pytestmark = pytest.mark.engine
# An unoptimized engine takes too long for larger ones.
small_tables = pytest.mark.scale(0.01)

GUIDE = ROOT / "docs" / "guides" / "compute.md"
DIRECTORY = f"s3://{BUCKET}/tpch/"
# No member could answer.
UNAVAILABLE = 3


@pytest.mark.smoke
def test_dev(run: Run) -> None:
    """The first steps of docs/guides/compute.md, word for word, on `synod dev --nodes 3`."""
    log, steps = run.directory / "dev.log", re.findall(r"```sh\n(.*?)```", GUIDE.read_text(), re.DOTALL)[0]
    (run.directory / "synod").symlink_to(run.synod)
    port = free_ports(1)[0] % 5000 + 10000

    def printed_variables() -> dict[str, str]:
        found = dict(re.findall(r"(AWS_\w+)=(\S+)", log.read_text()))
        expect("AWS_ENDPOINT_URL" in found, f"`synod dev` prints no endpoint for S3: {log.read_text()}")
        return found

    command = [run.synod, "dev", "--nodes=3", f"--consensus={run.consensus}", f"--base-port={port}"]
    with open(log, "wb") as output, subprocess.Popen(command, cwd=run.directory, stdout=output, stderr=output) as nodes:
        try:
            environment = {**clean_environment(run.directory), **eventually(printed_variables)}
            environment["PATH"] = f"{run.directory}:{python_programs('awscli')}:{environment['PATH']}"
            environment["SYNOD_ENDPOINTS"] = f"127.0.0.1:{port}"
            printed = output_of(["bash", "-euc", f'cd "$HOME"\n{steps}'], environment)
            for line in (r" / +\| +2", r" /docs \| +1", r" +2 /", r".*succeeded +copy.*", r".*succeeded +mapreduce.*"):
                expect(re.search(f"^{line}$", printed, re.MULTILINE) is not None, f"no line {line!r} in {printed}")
        finally:
            nodes.terminate()


def load(run: Run, cluster: Cluster) -> list[compute_tpch.Query]:
    factor = compute_tpch.factor_for(run.scale)
    store(cluster, DIRECTORY, compute_tpch.tables(factor))
    queries = compute_tpch.queries(factor)
    expect(len(queries) == 22, f"TPC-H has {len(queries)} queries")
    return queries


@small_tables
def test_tpch(run: Run) -> None:
    """The 22 queries of TPC-H return the official answers through each of five nodes, of which three hold a file."""
    with run.cluster(size=5) as cluster:
        queries = load(run, cluster)
        for node, settings in [*((node, "") for node in cluster.members), ("n1", IN_STAGES)]:
            started = time.monotonic()
            # In the smaller tiers, the nodes share the queries.
            shares = 1 if settings or run.scale >= 1 else len(cluster.members)
            for query in queries[cluster.members.index(node) % shares::shares]:
                difference = query.difference(sql(cluster, settings + query.over(DIRECTORY), at=node))
                expect(difference is None, f"through {node}, {settings}{difference}")
            run.say(f"through {node}: {settings}{time.monotonic() - started:.1f} s")


@small_tables
def test_kills(run: Run) -> None:
    """While nodes are killed 20 times, each answer to a query of TPC-H is right or an error."""
    with run.cluster(size=5) as cluster:
        queries = load(run, cluster)
        answered, is_over, codes = threading.Semaphore(0), threading.Event(), list[int]()

        def ask() -> None:
            try:
                while not is_over.is_set():
                    query = queries[len(codes) * 7 % len(queries)]
                    node = cluster.members[len(codes) % len(cluster.members)]
                    text = ("" if len(codes) % 3 == 0 else IN_STAGES) + query.over(DIRECTORY)
                    ended = cluster.attempt("--output=csv", "sql", text, at=node)
                    codes.append(ended.returncode)
                    if ended.returncode == 0:
                        difference = query.difference(rows_of(ended.stdout))
                        expect(difference is None, f"through {node}, {difference}")
                        answered.release()
                    else:
                        expect(ended.returncode == UNAVAILABLE, f"query {query.number}: {ended.stderr}")
            finally:
                is_over.set()
                answered.release(1000)

        def kill() -> None:
            try:
                for turn in range(run.scaled(20, least=4)):
                    # So that every kill has an answer behind it, and meets the next query at another moment.
                    while answered.acquire(blocking=False) and not is_over.is_set():
                        pass
                    answered.acquire()
                    if is_over.wait(run.chance.uniform(0, 0.5)):
                        return
                    node = scheduler(cluster) if turn % 3 == 0 else run.chance.choice(cluster.members)
                    cluster.kill(node)
                    is_over.wait(run.chance.uniform(0, 3))
                    cluster.start(node)
            finally:
                is_over.set()

        in_parallel(lambda work: work(), [ask, kill], 2)
        run.say(f"{codes.count(0)} right answers, {len(codes) - codes.count(0)} errors")


def scheduler(cluster: Cluster) -> str:
    """The node that was the last to start a scheduler."""
    def started(node: str) -> str:
        lines = (cluster.directory / f"{node}.log").read_text().splitlines()
        return max((line for line in lines if "this node schedules jobs now" in line), default="")

    return max(cluster.members, key=started)

#!/usr/bin/env python3
"""Measures SQL on three nodes of this machine: TPC-H beside DuckDB and DataFusion, small queries, and etcd's puts.

The nodes read stored files. The peers are Python packages, DataFusion of the same version, on local copies. The CPU
time of Synod is that of all nodes and of the client. Synod runs queries of this size as one task; "in stages"
spreads them over the nodes, as it does with larger ones. Systems take turns. Prints every run, then a table: the
median of all rounds, and in brackets the lowest and the highest.
"""

import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[2])

from bench.s3 import load
from tests.compute import tpch as compute_tpch
from tests.compute.tools import IN_STAGES, SOURCES, postgres_url, programs, sql, store
from tests.harness import cargo
from tests.harness.checks import expect, in_parallel
from tests.harness.cluster import BUCKET, CLIENT_PORT, Cluster
from tests.harness.processes import processor_seconds
from tests.harness.run import Run, benchmark

STORED = f"s3://{BUCKET}/tpch/"
PUTS_PER_SECOND = 500
# A join of six tables: it keeps all cores busy, and shuffles the most.
HEAVY_QUERY = 9
SMALL = {"SELECT 1": "SELECT 1", "a sum of VALUES": "SELECT sum(x) FROM (VALUES (1), (2)) v (x) WHERE x > 1",
         "a file of 5 rows": f"SELECT max(r_name) FROM '{STORED}region.parquet'"}

# CPU time and wall time, in seconds.
Times = tuple[float, float]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--rounds", type=int, default=5, help="default: %(default)s")
    add("--factor", type=float, default=1, choices=compute_tpch.FACTORS, help="TPC-H's scale; default: %(default)s")
    add("--seconds", type=int, default=10, help="of each run of puts; 0 leaves them out; default: %(default)s")
    add("--each", action="store_true", help="also show the CPU time of each query")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, metavar="PROGRAM", help="default: a release build with the engine")
    add("--before", type=os.path.abspath, metavar="PROGRAM", help="an earlier build, to take the place of the peers")
    return parser.parse_args()


def cpu_seconds(cluster: Cluster) -> float:
    """That of the nodes, and of the clients that have ended."""
    ended = os.times()
    return sum(map(processor_seconds, cluster.processes.values())) + ended.children_user + ended.children_system


def on_synod(cluster: Cluster, query: compute_tpch.Query, settings: str = "") -> Times:
    cpu, wall = cpu_seconds(cluster), time.monotonic()
    rows = sql(cluster, settings + query.over(STORED), at="n1", user=None)
    times = cpu_seconds(cluster) - cpu, time.monotonic() - wall
    expect(query.difference(rows) is None, str(query.difference(rows)))
    return times


def alone(engine: str, queries: list[compute_tpch.Query], tables: pathlib.Path) -> list[Times]:
    texts = json.dumps([query.over(f"{tables}/") for query in queries])
    printed = subprocess.run([programs() / "python", SOURCES / "alone.py", engine], input=texts, text=True,
                             stdout=subprocess.PIPE, check=True).stdout
    return [(cpu, wall) for cpu, wall in json.loads(printed)]


def record(figures: load.Figures, system: str, times: list[Times], each: bool) -> None:
    cpu, wall = map(sum, zip(*times, strict=True))
    figures.add(system, "TPC-H", {"CPU time, s": cpu, "wall time, s": wall})
    if each:
        figures.add(system, "CPU time, s", {f"query {number}": it[0] for number, it in enumerate(times, 1)})


def measure_small(cluster: Cluster, figures: load.Figures) -> None:
    """On one connection to a node that does not lead."""
    url = postgres_url(cluster, next(it for it in cluster.members if it != cluster.leader()))
    for name, query in SMALL.items():
        printed = subprocess.check_output(["psql", "-X", "--set=ON_ERROR_STOP=1", url], text=True,
                                          input="\\timing\n" + f"{query};\n" * 200)
        figures.add("Synod", name, {"p50, ms": statistics.median(map(float, re.findall(r"Time: (\S+)", printed)))})


def measure_puts(cluster: Cluster, query: compute_tpch.Query, seconds: int, figures: load.Figures) -> None:
    is_over = threading.Event()

    def put(name: str) -> float:
        endpoints = [f"{cluster.host(node)}:{CLIENT_PORT}" for node in cluster.members]
        result = load.run(cluster.synod, endpoints, "--workload=puts", f"--rate={PUTS_PER_SECOND}",
                          f"--seconds={seconds}", "--reuse-keys", "--keep-keys")
        figures.add("Synod", f"etcd's puts {name}", {"p99, ms": result.p99_ms, "max, ms": result.max_ms}, result.doubts)
        return result.p99_ms

    def put_during_queries() -> float:
        try:
            return put("during queries")
        finally:
            is_over.set()

    def ask() -> float:
        while not is_over.is_set():
            on_synod(cluster, query, IN_STAGES)
        return 0

    before = put("before")
    # Two clients, so that no core is idle between two queries.
    during = in_parallel(lambda work: work(), [put_during_queries, ask, ask], 3)[0]
    figures.add("Synod", "etcd's puts during queries", {"p99, times that before": during / before})


@contextlib.contextmanager
def with_tables(run: Run, tables: pathlib.Path, **options: int) -> Iterator[Cluster]:
    with run.cluster(ports=("s3", "postgres"), has_bucket=True, **options) as cluster:
        store(cluster, STORED, tables)
        cluster.await_copies()
        yield cluster


def compare(options: argparse.Namespace, run: Run) -> None:
    tables, queries = compute_tpch.tables(options.factor), compute_tpch.queries(options.factor)
    figures = load.Figures()
    with contextlib.ExitStack() as clusters:
        cluster = clusters.enter_context(with_tables(run, tables))
        systems: dict[str, Callable[[], list[Times]]] = {
            "Synod": lambda: [on_synod(cluster, query) for query in queries],
            "Synod in stages": lambda: [on_synod(cluster, query, IN_STAGES) for query in queries],
        }
        if options.before:
            earlier_run = dataclasses.replace(run, synod=options.before)
            earlier = clusters.enter_context(with_tables(earlier_run, tables, subnet=3))
            systems["Synod before"] = lambda: [on_synod(earlier, query) for query in queries]
            systems["Synod in stages before"] = lambda: [on_synod(earlier, query, IN_STAGES) for query in queries]
        else:
            systems["DuckDB"] = lambda: alone("DuckDB", queries, tables)
            systems["DataFusion"] = lambda: alone("DataFusion", queries, tables)
        for number in range(options.rounds):
            # The order alternates, so that a machine that slows down favours no system.
            for system in sorted(systems, reverse=number % 2 == 0):
                record(figures, system, systems[system](), options.each)
            measure_small(cluster, figures)
            if options.seconds:
                measure_puts(cluster, queries[HEAVY_QUERY - 1], options.seconds, figures)
    print(f"\n{figures.table(list(systems))}")


def main() -> None:
    options = parse()
    synod = options.synod or cargo.synod(is_release=True, has_engine=True)
    with benchmark(synod, "raft", options.directory) as run:
        compare(options, run)


if __name__ == "__main__":
    main()

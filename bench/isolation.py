#!/usr/bin/env python3
"""Measures how bulk loads delay the small puts of another group on `synod dev`, and what is left for them.

    bench/isolation.py --directory DIRECTORY [values] [upload] [query]

values  4 clients put values of 1 MiB into another key space
upload  4 clients upload objects of 16 MiB through S3
query   2 clients run query 9 of TPC-H in stages on all nodes; this needs a binary with the engine

Each load gets a new cluster in each round. Small puts run alone, then the load, and then both at once. The small puts
come from 8 clients, and then at a fixed rate: clients that wait for their answers send less during a stall, which
hides it from a percentile. Prints every run, then a table: the median of all rounds, and in brackets the lowest and
the highest.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from bench.s3 import load
from bench.s3.client import Client
from tests.compute import tpch as compute_tpch
from tests.compute.tools import IN_STAGES
from tests.harness.paths import TARGET

SMALL_LOADS = {"8 clients": "--clients=8", "500 per second": "--rate=500"}
BULK_CLIENTS = 4
OBJECT_MIB = 16
# A join of six tables: it keeps all cores busy, and shuffles the most.
HEAVY_QUERY = 9
# Two clients, so that no core is idle between two queries.
QUERY_CLIENTS = 2
# `synod bench` does not count its first second.
WARM_UP_SECONDS = 1


@dataclasses.dataclass(frozen=True)
class Dev:
    """A running `synod dev`."""

    options: argparse.Namespace
    directory: pathlib.Path
    etcd: list[str]
    s3: list[str]

    def run(self, *words: str) -> str:
        command = (self.options.synod, f"--endpoints={','.join(self.etcd)}", *words)
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout

    def bench(self, endpoints: list[str], *arguments: str) -> load.Result:
        return load.run(self.options.synod, endpoints, f"--seconds={self.options.seconds}", "--reuse-keys",
                        "--keep-keys", *arguments)


# Runs for the time of one measurement, and returns the throughput.
Bulk = Callable[[], float]


@contextlib.contextmanager
def running(options: argparse.Namespace) -> Iterator[Dev]:
    with tempfile.TemporaryDirectory(prefix="isolation.", dir=options.directory) as directory:
        command = (options.synod, "dev", f"--data-dir={directory}/data", f"--consensus={options.consensus}",
                   f"--base-port={options.port}")
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            try:
                assert process.stdout is not None, "it was started with a pipe"
                s3 = next((line for line in process.stdout if line.startswith("S3 clients connect")), None)
                if s3 is None:
                    raise SystemExit("synod dev has not started")
                etcd = [f"127.0.0.1:{options.port + 2 * node}" for node in range(3)]
                yield Dev(options, pathlib.Path(directory), etcd, re.findall(r"127\.0\.0\.1:\d+", s3))
            finally:
                process.terminate()


def checked(result: load.Result) -> load.Result:
    failures = [doubt for doubt in result.doubts if not doubt.startswith("INVALID")]
    if failures:
        raise SystemExit(f"requests have failed: {failures}")
    return result


def values(dev: Dev) -> Bulk:
    urls = dev.run("keyspace", "create", "large", f"--port={dev.options.port + 10}")
    endpoints, workload = urls.strip().replace("http://", "").split(","), dev.directory / "large.toml"
    workload.write_text(f"keys = 64\nvalue_bytes = {1 << 20}\n[mix]\nupdate = 1\n")
    return lambda: checked(dev.bench(endpoints, f"--workload={workload}", f"--clients={BULK_CLIENTS}")).per_second


def upload(dev: Dev) -> Bulk:
    Client(dev.s3[0]).call("PUT")
    arguments = ("--protocol=s3", "--workload=inserts", f"--object-size={OBJECT_MIB << 20}", "--objects=1")
    return lambda: OBJECT_MIB * checked(dev.bench(dev.s3, *arguments, f"--clients={BULK_CLIENTS}")).per_second


def query(dev: Dev) -> Bulk:
    factor = dev.options.factor
    Client(dev.s3[0], "tpch").call("PUT")
    dev.run("files", "put", "--recursive", str(compute_tpch.tables(factor)), "s3://tpch/")
    text = IN_STAGES + compute_tpch.queries(factor)[HEAVY_QUERY - 1].over("s3://tpch/")

    def ask(_client: int) -> float:
        begun, count = time.monotonic(), 0
        while time.monotonic() < begun + WARM_UP_SECONDS + dev.options.seconds:
            dev.run("sql", text)
            count += 1
        return 60 * count / (time.monotonic() - begun)

    def ask_all() -> float:
        with concurrent.futures.ThreadPoolExecutor(QUERY_CLIENTS) as pool:
            return sum(pool.map(ask, range(QUERY_CLIENTS)))

    return ask_all


LOADS = {"values": (values, "MiB/s"), "upload": (upload, "MiB/s"), "query": (query, "queries per minute")}


def measure(dev: Dev, name: str, figures: load.Figures) -> None:
    def small(pace: str) -> load.Result:
        return checked(dev.bench(dev.etcd, "--workload=puts", pace))

    alone = {title: small(pace) for title, pace in SMALL_LOADS.items()}
    prepare, unit = LOADS[name]
    bulk = prepare(dev)
    figures.add("Synod", f"{name} alone", {unit: bulk()})
    for title, pace in SMALL_LOADS.items():
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            throughput, beside = pool.submit(bulk), small(pace)
        figures.add("Synod", f"{name}, {title}", {
            "p99 alone, ms": alone[title].p99_ms, "p99 beside, ms": beside.p99_ms,
            "ratio of p99": beside.p99_ms / alone[title].p99_ms, "longest, ms": beside.max_ms,
            "ratio of puts per second": beside.per_second / alone[title].per_second, unit: throughput.result(),
        }, alone[title].doubts + beside.doubts)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("loads", nargs="*", metavar="LOAD", help="default: values and upload")
    add("--rounds", type=int, default=5, help="default: %(default)s")
    add("--seconds", type=int, default=10, help="of each run; default: %(default)s")
    add("--consensus", choices=("raft", "paxos"), default="raft", help="default: %(default)s")
    add("--factor", type=float, default=1, choices=compute_tpch.FACTORS, help="TPC-H's scale; default: %(default)s")
    add("--port", type=int, default=23790, help="the first of the cluster; default: %(default)s")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, default=str(TARGET / "release" / "synod"), metavar="PROGRAM",
        help="default: %(default)s")
    options = parser.parse_args()
    if unknown := set(options.loads) - set(LOADS):
        parser.error(f"there is no load {unknown.pop()}: choose from {', '.join(LOADS)}")
    return options


def main() -> None:
    # Ends the nodes, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    options, figures = parse(), load.Figures()
    for _ in range(options.rounds):
        for name in options.loads or ["values", "upload"]:
            with running(options) as dev:
                measure(dev, name, figures)
    print(f"\n{figures.table(['Synod'])}")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures sagas per second and their latency beside dtm's server, and the memory of waiting sagas.

    bench/sagas.py --directory DIRECTORY

Clients use dtm's Go library, and wait for the result of sagas with two steps whose service does nothing. The systems
take turns. Prints every run, then the median, the lowest and the highest. Needs Go and PostgreSQL.
"""

import argparse
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
from typing import Any

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from bench.isolation import Dev, running
from bench.s3 import load
from tests.harness.paths import TARGET
from tests.sagas.tools import dtm_server, go_client, postgresql

STORAGE = {
    "Synod": "three nodes; the saga and the result of each step are synced on a majority before the next step",
    "dtm": "one server and one PostgreSQL with fsync and no replica; its default writes the results of steps later",
    "dtm, synced steps": "the same with UPDATE_BRANCH_SYNC=1, which commits each result before the next step",
}
# Below PostgreSQL's limit for two servers, and above the number of clients.
CONNECTIONS = {"STORE_MAX_OPEN_CONNS": "80", "STORE_MAX_IDLE_CONNS": "80"}


def run(bases: list[str], *flags: str) -> Any:
    return json.loads(subprocess.check_output([go_client(), "load", *flags, *bases], env={"LOG_LEVEL": "fatal"}))


def bases_of(dev: Dev) -> list[str]:
    return [f"http://{it}/api/dtmsvr" for it in dev.etcd]


def compare(options: argparse.Namespace) -> str:
    figures = load.Figures()
    with (running(options) as dev, postgresql(dev.directory) as database,
          dtm_server(dev.directory, database, **CONNECTIONS) as plain,
          dtm_server(dev.directory, database, UPDATE_BRANCH_SYNC="1", **CONNECTIONS) as synced):
        systems = list(zip(STORAGE, (bases_of(dev), [plain], [synced]), strict=True))
        for _, bases in systems:
            run(bases, "--clients=64", "--duration=1s")
        for number in range(options.rounds):
            for clients, title in ((1, "1 client"), (64, "64 clients")):
                for system, bases in systems[::-1 if number % 2 else 1]:
                    it = run(bases, f"--clients={clients}", f"--duration={options.seconds}s")
                    row = {"sagas per second": it["per_second"], "p50, ms": it["p50_ms"], "p99, ms": it["p99_ms"]}
                    figures.add(system, title, row, [f"{it['failures']} failures"] if it["failures"] else [])
    return figures.table(list(STORAGE))


def memory_mib(dev: Dev) -> list[int]:
    """The resident memory of each node."""
    pids = (int(lock.read_text()) for lock in sorted(dev.directory.glob("data/n*/LOCK")))
    statuses = (pathlib.Path(f"/proc/{pid}/status").read_text() for pid in pids)
    return [int(re.findall(r"VmRSS:\s*(\d+)", it)[0]) // 1024 for it in statuses]


def waiting(options: argparse.Namespace) -> str:
    with running(options) as dev:
        run(bases_of(dev), "--waiting=1")
        before = memory_mib(dev)
        failures = run(bases_of(dev), "--clients=64", f"--waiting={options.waiting}")["failures"]
        more = [after - it for it, after in zip(before, memory_mib(dev), strict=True)]
        return f"{options.waiting - failures} waiting sagas add {more} MiB to nodes that had {before} MiB"


def main() -> None:
    # Ends the servers, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--rounds", type=int, default=5, help="default: %(default)s")
    add("--seconds", type=int, default=5, help="of each run; default: %(default)s")
    add("--waiting", type=int, default=100_000, help="the number of waiting sagas; default: %(default)s")
    add("--consensus", choices=("raft", "paxos"), default="raft", help="default: %(default)s")
    add("--port", type=int, default=23790, help="the first of the cluster; default: %(default)s")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, default=str(TARGET / "release" / "synod"), metavar="PROGRAM",
        help="default: %(default)s")
    options = parser.parse_args()
    table = compare(options) if options.rounds else ""
    print(f"\n{table}", *(f"{system}: {how}" for system, how in STORAGE.items()), waiting(options), sep="\n")


if __name__ == "__main__":
    main()

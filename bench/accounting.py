#!/usr/bin/env python3
"""Measures which share of the CPU time of puts the accounting of requests takes, on three nodes.

With --limits, the clients log in, and it measures the search for their limits, of which they have none.

    bench/accounting.py --directory DIRECTORY

The difference between two builds would be far below the spread of a benchmark. So `perf` samples the stacks of the
nodes, and this counts the samples within the accounting. It needs `perf`, and the right to profile the kernel.
"""

import argparse
import os
import pathlib
import re
import subprocess
import sys

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from tests.harness import cargo
from tests.harness.cluster import Cluster
from tests.harness.processes import output_of
from tests.harness.run import benchmark

ACCOUNTING = re.compile(r"accounting|[aA]ccounted")
LIMITS = re.compile(r"[tT]hrottl|user_limits")


def share(cluster: Cluster, functions: re.Pattern[str], seconds: int) -> tuple[int, int]:
    """The samples within these functions, and all samples."""
    data, pids = cluster.directory / "perf.data", ",".join(str(it.pid) for it in cluster.processes.values())
    load = cluster.command("bench", "--workload=inserts", "--clients=64", f"--seconds={seconds}")
    # The benchmark may call its own run invalid, because it shares the cores with the nodes.
    subprocess.run(["perf", "record", "--quiet", "--event=cpu-clock", "--freq=997", "--call-graph=dwarf,4096",
                    f"--output={data}", f"--pid={pids}", "--", *load], stdout=subprocess.DEVNULL, check=False)
    stacks = output_of(["perf", "script", "--no-inline", "--fields=ip,sym", f"--input={data}"]).split("\n\n")
    return sum(bool(functions.search(it)) for it in stacks), len(stacks)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data")
    parser.add_argument("--seconds", type=int, default=5, help="of each run; default: %(default)s")
    parser.add_argument("--limits", action="store_true", help="measure the limits of users")
    parser.add_argument("--synod", type=os.path.abspath, metavar="PROGRAM", help="by default, it is built")
    options = parser.parse_args()
    with benchmark(options.synod or cargo.synod(is_release=True), "raft", options.directory) as run:
        with run.cluster(ports=()) if options.limits else run.etcd_cluster() as cluster:
            within, total = share(cluster, LIMITS if options.limits else ACCOUNTING, options.seconds)
    print(f"{within} of {total} samples, {100 * within / total:.1f}%")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures the CPU time that the comparison of replicas adds to puts, on three nodes.

    bench/comparison.py --directory DIRECTORY

Two clusters run the same binary under the same load at the same time, so that the machine's drift affects both. Release
0.4 has founded one of them, which therefore has cluster version 4, and keeps no digests.
"""

import argparse
import os
import pathlib
import statistics
import sys

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from tests.harness import cargo
from tests.harness.checks import in_parallel
from tests.harness.cluster import Cluster
from tests.harness.run import benchmark

PUTS_PER_SECOND = 500


def cpu_ticks(cluster: Cluster) -> int:
    lines = (pathlib.Path(f"/proc/{it.pid}/stat").read_text() for it in cluster.processes.values())
    return sum(int(ticks) for line in lines for ticks in line.rsplit(")", 1)[1].split()[11:13])


def cost(cluster: Cluster, seconds: int) -> int:
    before, revision = cpu_ticks(cluster), cluster.read("put", "key", "value")["revision"]
    # The benchmark may call its own run invalid, because it shares the cores with the nodes.
    cluster.attempt("bench", "--workload=puts", f"--rate={PUTS_PER_SECOND}", f"--seconds={seconds}")
    assert cluster.read("put", "key", "value")["revision"] - revision > 0.9 * PUTS_PER_SECOND * seconds
    return cpu_ticks(cluster) - before


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data")
    parser.add_argument("--seconds", type=int, default=10, help="of each round; default: %(default)s")
    parser.add_argument("--rounds", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--synod", type=os.path.abspath, metavar="PROGRAM", help="by default, it is built")
    options = parser.parse_args()
    released = cargo.release(cargo.FOURTH_RELEASE)
    with (benchmark(options.synod or cargo.synod(is_release=True), "raft", options.directory) as run,
          run.nodes(ports=(), user=None) as comparing, run.nodes(ports=(), user=None) as plain):
        plain.members = ["n4", "n5", "n6"]
        for cluster, founder in ((comparing, run.synod), (plain, released)):
            for name in cluster.members:
                cluster.launch(name, founder)
            cluster.await_ready(*cluster.members)
            cluster.kill(*cluster.members)
            cluster.start(*cluster.members)
        comparing.expect_equal_replicas()
        ratios = []
        for _ in range(options.rounds):
            with_digests, without = in_parallel(lambda cluster: cost(cluster, options.seconds), (comparing, plain), 2)
            ratios.append(with_digests / without)
    print(f"CPU time with / without: {statistics.median(ratios):.3f} ({min(ratios):.3f} to {max(ratios):.3f})")


if __name__ == "__main__":
    main()

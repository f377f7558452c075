#!/usr/bin/env python3
"""Measures the latency of puts on three nodes of this machine: without backups, during the first, and with later ones.

The store is a fourth node on the same disk and cores. Messages are produced beside the puts. With --throughput, it
instead measures the puts of 64 clients for one default interval, with and without the default schedule.
"""

import argparse
import dataclasses
import pathlib
import statistics
import sys
import time

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from bench.s3 import load
from tests.backups.stores import Store, back_up, second_synod
from tests.backups.test_cost import fill
from tests.harness import cargo
from tests.harness.cluster import BUCKET, KAFKA_PORT, Cluster
from tests.harness.run import benchmark
from tests.harness.s3 import MIB, Content

SYSTEMS = ("no backups", "first backup", "later backups")
PUTS_PER_SECOND, BATCHES_PER_SECOND = 500, 20
DEFAULT_INTERVAL_SECONDS = 30


def measure(cluster: Cluster, system: str, seconds: float, figures: load.Figures) -> None:
    common = ("--workload=puts", f"--seconds={seconds}", "--reuse-keys", "--keep-keys")
    with load.begin(cluster.synod, cluster.addresses(KAFKA_PORT), "--protocol=kafka", f"--seconds={seconds}",
                    f"--rate={BATCHES_PER_SECOND}", "--message-size=1KiB", "--batch-messages=50") as messages:
        puts = load.run(cluster.synod, cluster.addresses(), *common, f"--rate={PUTS_PER_SECOND}")
        messages.result()
    figures.add(system, "puts", {"p99, ms": puts.p99_ms})


def compare_throughput(cluster: Cluster, store: Store, rounds: int) -> None:
    def puts_per_second() -> float:
        return load.run(cluster.synod, cluster.addresses(), "--workload=puts", f"--seconds={DEFAULT_INTERVAL_SECONDS}",
                        "--reuse-keys", "--keep-keys", "--clients=64").per_second

    def with_backups() -> float:
        cluster.run("backup", "schedule", *store.words())
        back_up(cluster)
        # The next backup then falls into the middle of the load.
        time.sleep(DEFAULT_INTERVAL_SECONDS / 2)
        rate = puts_per_second()
        cluster.run("backup", "unschedule")
        return rate

    # Each rate with backups lies between two without, so that a drift of the machine cancels out.
    without = [puts_per_second()]
    ratios = []
    for _ in range(rounds):
        rate = with_backups()
        without.append(puts_per_second())
        ratios.append(rate / statistics.mean(without[-2:]))
    print(f"puts per second without backups: {load.spread(without)}")
    print(f"with / without: {statistics.median(ratios):.3f} ({min(ratios):.3f} to {max(ratios):.3f})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--directory", default=".", help="for the data; it must be on a real disk")
    add("--synod", metavar="PROGRAM", help="by default, it is built")
    add("--rounds", type=int, default=3, help="default: %(default)s")
    add("--seconds", type=float, default=10, help="of each load; default: %(default)s")
    add("--every", default="3s", help="the interval of backups; default: %(default)s")
    add("--keys", type=int, default=1_000_000, help="stored before; default: %(default)s")
    add("--mib", type=int, default=512, help="of files that are stored before; default: %(default)s")
    add("--throughput", action="store_true", help="see above")
    options, figures = parser.parse_args(), load.Figures()
    with (benchmark(options.synod or cargo.synod(is_release=True), "raft", options.directory) as run,
          second_synod(run.synod, run.directory) as store, run.cluster(ports=("s3", "kafka"), user=None) as cluster):
        fill(cluster, options.keys)
        if options.throughput:
            return compare_throughput(cluster, store, options.rounds)
        cluster.gateway("n1").store(f"{BUCKET}/large", Content("large", options.mib * MIB))
        for number in range(options.rounds):
            measure(cluster, SYSTEMS[0], options.seconds, figures)
            cluster.run("backup", "schedule", *dataclasses.replace(store, prefix=str(number)).words(),
                        f"--every={options.every}")
            measure(cluster, SYSTEMS[1], options.seconds, figures)
            back_up(cluster)
            measure(cluster, SYSTEMS[2], options.seconds, figures)
            cluster.run("backup", "unschedule")
    print(f"\n{figures.table(list(SYSTEMS))}")


if __name__ == "__main__":
    main()

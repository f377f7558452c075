#!/usr/bin/env python3
"""Measures how the costs of streams grow with the partitions, and with the messages stored.

    bench/streams_scale.py --directory DIRECTORY [NODES:GB:PARTITIONS:KIB ...]

Each case gets a new cluster, and fills the partitions of a topic with batches of KIB messages of 1 KiB. Then:

- It writes 1 MB/s, and notes the memory and descriptors of a node.
- It kills all nodes, and measures the time until a partition serves again.
- With several nodes, one misses an eighth as many messages, and catches up.
- It deletes the topic.

Figures are those of one node. Bytes written are `write_bytes` of /proc/PID/io.
"""

import argparse
import os
import pathlib
import signal
import sys
import time

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from bench.s3 import load
from bench.streams import BATCH_MB, BATCH_MESSAGES, BATCHES, System
from tests.harness.checks import eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.paths import TARGET
from tests.harness.run import benchmark
from tests.streams.nodes import streams_cluster
from tests.streams.test_cluster import received_bytes
from tests.streams.test_extents import used_bytes
from tests.streams.wire import create_topic, leader

CASES = ("3:2:100:64", "1:2:100:64", "1:20:100:64", "1:2:1000:64", "1:2:10000:64", "1:2:100:8", "1:2:1000:8",
         "1:2:10000:8")
TOPIC = "scale"
# How long it waits for the space of a deleted topic.
FREEING_SECONDS = 600


def stored_bytes(cluster: Cluster) -> int:
    return int(eventually(lambda: cluster.read("topic", "list"))[0]["bytes"])


def fill(system: System, cluster: Cluster, size: float, kib: int = BATCH_MESSAGES) -> int:
    """Adds at least so many bytes. Returns how many."""
    before, added, seconds = stored_bytes(cluster), 0, 1.0
    while added < size:
        result = system.produce(TOPIC, f"--batch-messages={kib}", "--clients=64", seconds=round(seconds))
        added = stored_bytes(cluster) - before
        seconds = max(1.0, (size - added) / (result["per_second"] * kib * 1024) - 2)
    return added


def engine_bytes(cluster: Cluster) -> int:
    return sum(used_bytes(cluster, "n1", folder) for folder in ("extents", "blobs", "tables"))


def catch_up(system: System, cluster: Cluster, size: float) -> dict[str, float]:
    cluster.stop("n3")
    missed = fill(system, cluster, size)
    cluster.start("n3")
    eventually(lambda: cluster.run("member", "check", "n1"))
    return {"bytes received per byte missed": received_bytes(cluster, "n3") / missed}


def delete(system: System, cluster: Cluster) -> dict[str, float]:
    before, size, began = system.settled_usage(), engine_bytes(cluster), time.monotonic()
    cluster.run("topic", "delete", TOPIC)
    eventually(lambda: expect(engine_bytes(cluster) < size / 20, "the space is not freed"), FREEING_SECONDS)
    seconds = time.monotonic() - began
    written = system.settled_usage().since(before).written_bytes / len(cluster.members)
    return {"deletion: seconds until 95% are free": seconds, "deletion: % of the size written": 100 * written / size}


def measure(case: str, options: argparse.Namespace, figures: load.Figures) -> None:
    nodes, gigabytes, partitions, kib = map(float, case.split(":"))
    with (benchmark(options.synod, options.consensus, options.directory) as run,
          streams_cluster(run, size=int(nodes)) as cluster):
        system = System(case, cluster, options, figures)
        create_topic(cluster.brokers(), TOPIC, int(partitions))
        before = system.settled_usage()
        size = fill(system, cluster, gigabytes * 1e9, int(kib))
        written = system.settled_usage().since(before).written_bytes
        result = system.produce(TOPIC, *BATCHES, f"--rate={1 / BATCH_MB}", consumers=1)
        row = {"GB": size / 1e9, "bytes written per byte": written / nodes / size,
               "bytes on disk per byte": engine_bytes(cluster) / stored_bytes(cluster),
               "at 1 MB/s: memory, MiB": system.usage().memory_mib / nodes,
               "at 1 MB/s: descriptors": len(os.listdir(f"/proc/{system.pids()[0]}/fd"))}
        cluster.kill(*cluster.members)
        began = time.monotonic()
        cluster.start(*cluster.members)
        with leader(cluster.brokers(), TOPIC):
            row["restart, s"] = time.monotonic() - began
        if nodes > 1:
            row |= catch_up(system, cluster, size / 8)
        system.add("a topic", row | delete(system, cluster), result)


def main() -> None:
    # Ends the servers, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("cases", nargs="*", metavar="NODES:GB:PARTITIONS:KIB", default=CASES, help=f"default: {' '.join(CASES)}")
    add("--rounds", type=int, default=1, help="default: %(default)s")
    add("--seconds", type=int, default=20, help="at 1 MB/s; default: %(default)s")
    add("--consensus", choices=("raft", "paxos"), default="raft", help="default: %(default)s")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, default=str(TARGET / "release" / "synod"), metavar="PROGRAM",
        help="default: %(default)s")
    options, figures = parser.parse_args(), load.Figures()
    for _ in range(options.rounds):
        for case in options.cases:
            measure(case, options, figures)
    print(f"\n{figures.table(list(options.cases))}")


if __name__ == "__main__":
    main()

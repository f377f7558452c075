#!/usr/bin/env python3
"""Measures the disk space and the memory that one node needs for keys, objects, messages and partitions.

    bench/sizing.py --directory DIRECTORY [KIND:COUNT:BYTES ...]

Each case fills a new node with COUNT items of BYTES bytes. A partition gets one message. The disk space is that of the
data directory without the log, less that of a node with ten items. The memory is the anonymous resident memory after
a restart, which includes what reading the log has left.

No figure is a time, so the machine need not be idle.
"""

import argparse
import os
import pathlib
import random
import re
import sys
from collections.abc import Callable

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from tests.harness.checks import eventually, expect
from tests.harness.cluster import CLIENT_PORT, S3_PORT, Cluster
from tests.harness.paths import TARGET
from tests.harness.run import Run, benchmark
from tests.harness.s3 import ANY_KEY
from tests.streams.installs import library

CASES = ("keys:300000:256", "keys:30000:4096", "objects:20000:1024", "objects:10000:16384", "objects:200:1048576",
         "messages:1000000:100", "single-messages:50000:100", "partitions:5000:100")
TOPIC = "sizing"
# The items of the node whose fixed costs are subtracted.
FEW = 10
# Only ends a producer that hangs.
PRODUCE_SECONDS = 600
# The least --flush-bytes of these nodes.
FLUSH_BYTES_MIN = 65536


def preload(cluster: Cluster, port: int, *flags: str) -> None:
    """`synod bench` writes the items, and then reads a few. Whether its latencies are valid does not matter here."""
    ended = cluster.attempt("bench", "--keep-keys", "--clients=1", "--seconds=1", *flags, port=port)
    expect(ended.returncode == 0 or "INVALID" in ended.stdout, f"`synod bench` fails: {ended.stderr}")


def add_keys(cluster: Cluster, count: int, size: int) -> None:
    (cluster.directory / "keys.toml").write_text(f"keys = {count}\nvalue_bytes = {size}\n[mix]\nread = 1\n")
    preload(cluster, CLIENT_PORT, "--workload=keys.toml")


def add_objects(cluster: Cluster, count: int, size: int) -> None:
    preload(cluster, S3_PORT, "--protocol=s3", "--workload=reads", f"--objects={count}", f"--object-size={size}")


def add_messages(cluster: Cluster, count: int, size: int, batch: int = 100, partitions: int = 1) -> None:
    cluster.run("topic", "create", TOPIC, f"--partitions={partitions}")
    producer = library("confluent_kafka").Producer({
        "bootstrap.servers": cluster.brokers(), "batch.num.messages": batch, "linger.ms": 1000,
        "queue.buffering.max.messages": count})
    for number in range(count):
        producer.produce(TOPIC, random.randbytes(size), partition=number % partitions)
    producer.flush(PRODUCE_SECONDS)
    eventually(lambda: expect(cluster.read("topic", "list")[0]["messages"] == count, "messages are missing"))


KINDS: dict[str, Callable[[Cluster, int, int], None]] = {
    "keys": add_keys,
    "objects": add_objects,
    "messages": add_messages,
    "single-messages": lambda cluster, count, size: add_messages(cluster, count, size, batch=1),
    "partitions": lambda cluster, count, size: add_messages(cluster, count, size, partitions=count),
}


def measure(run: Run, kind: str, count: int, size: int) -> tuple[int, float]:
    """Returns the bytes on disk, and the MiB of memory."""
    # Leaves about a hundredth of the data only in the log.
    flush = f"--flush-bytes={min(max(FLUSH_BYTES_MIN, count * size // 100), 32 << 20)}"
    with run.cluster(flush, size=1, ports=("s3", "kafka"), user=None) as cluster:
        KINDS[kind](cluster, count, size)
        cluster.stop("n1")
        cluster.start("n1")
        eventually(lambda: cluster.run("topic", "list"))
        cluster.await_copies()
        status = pathlib.Path(f"/proc/{cluster.processes['n1'].pid}/status").read_text()
        cluster.stop("n1")
        folders = [it for it in (cluster.directory / "n1").iterdir() if it.is_dir() and it.name != "log"]
        disk = sum(it.stat().st_blocks * 512 for folder in folders for it in folder.rglob("*"))
        return disk, int(re.findall(r"RssAnon:\s*(\d+)", status)[0]) / 1024


def parse_case(text: str) -> tuple[str, int, int]:
    kind, count, size = text.split(":")
    if kind not in KINDS or int(count) <= FEW:
        raise argparse.ArgumentTypeError(f"{text} needs a COUNT above {FEW}, and one of the kinds {', '.join(KINDS)}")
    return kind, int(count), int(size)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("cases", nargs="*", metavar="KIND:COUNT:BYTES", type=parse_case, help=f"default: {' '.join(CASES)}")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data")
    add("--synod", default=TARGET / "release" / "synod", metavar="PROGRAM", help="default: %(default)s")
    options = parser.parse_args()
    os.environ.update(AWS_ACCESS_KEY_ID=ANY_KEY.id, AWS_SECRET_ACCESS_KEY=ANY_KEY.secret)
    print("| kind | count | bytes each | bytes on disk each | memory with ten, MiB | with all, MiB |")
    print("|---|---|---|---|---|---|")
    with benchmark(options.synod, "raft", options.directory) as run:
        for kind, count, size in options.cases or map(parse_case, CASES):
            (base, least), (disk, memory) = measure(run, kind, FEW, size), measure(run, kind, count, size)
            each = (disk - base) / (count - FEW)
            print(f"| {kind} | {count:,} | {size:,} | {each:,.0f} | {least:.0f} | {memory:.0f} |", flush=True)


if __name__ == "__main__":
    main()

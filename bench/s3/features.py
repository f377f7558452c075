#!/usr/bin/env python3
"""Measures what the settings of buckets cost, on three nodes of this machine.

parts:
  speed    puts and gets in a plain bucket, in one that encrypts, and with --before in a plain one of another binary
  listing  a page of 1,000 names, before and after they have got --objects old versions, and three hours later
  expiry   a rule expires --objects objects in a bucket with versions, beside puts of etcd and S3 at a fixed rate
"""

import argparse
import pathlib
import statistics
import sys
import time

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[2])

from bench.s3 import load
from bench.s3.parts import ETCD_PUTS_PER_SECOND, PAGE_NAMES, PREFIX, TIMED_PAGES
from tests.files.buckets import BY_DEFAULT, Bucket, rule
from tests.harness import cargo
from tests.harness.checks import expect, wait_for
from tests.harness.cluster import BUCKET, S3_PORT, Cluster
from tests.harness.processes import processor_seconds
from tests.harness.run import benchmark

PARTS = ("speed", "listing", "expiry")
S3_PUTS_PER_SECOND = 100
IDLE_SECONDS = 5
KEEP = ("--reuse-keys", "--keep-keys")
S3 = ("--protocol=s3", f"--bucket={BUCKET}")


def speed(system: str, options: argparse.Namespace, figures: load.Figures) -> None:
    synod = options.before if system == "before" else options.synod
    with (benchmark(synod, "raft", options.directory) as run,
          run.cluster(user=None, has_master_key=system == "encrypted") as cluster):
        if system == "encrypted":
            Bucket(cluster.gateway("n1"), BUCKET).set("encryption", BY_DEFAULT)
        for size in ("4KiB", "1MiB"):
            for name, workload, flags in (("get", "reads", ("--keep-keys",)), ("put", "inserts", KEEP)):
                result = load.run(options.synod, cluster.addresses(S3_PORT), *S3, f"--workload={workload}", *flags,
                                  f"--object-size={size}", "--objects=100", "--clients=32",
                                  f"--seconds={options.seconds}")
                figures.add(system, f"{name} {size}", {"per second": result.per_second})


def put_latencies(cluster: Cluster, name: str, seconds: float, figures: load.Figures) -> None:
    common = ("--workload=puts", f"--seconds={seconds}", *KEEP)
    with load.begin(cluster.synod, cluster.addresses(), *common, f"--rate={ETCD_PUTS_PER_SECOND}") as keys:
        files = load.run(cluster.synod, cluster.addresses(S3_PORT), "--protocol=s3", "--object-size=1KiB", *common,
                         f"--rate={S3_PUTS_PER_SECOND}")
        figures.add("plain", name, {"etcd's p99, ms": keys.result().p99_ms, "S3's p99, ms": files.p99_ms})


def time_page(bucket: Bucket, name: str, figures: load.Figures) -> None:
    times = []
    for _ in range(TIMED_PAGES):
        began = time.perf_counter()
        page = bucket.gateway.request("GET", bucket.name, query={"list-type": "2"})
        times.append(1e3 * (time.perf_counter() - began))
        expect(page.body.count(b"<Key>") == PAGE_NAMES, f"the page is {page}")
    figures.add("plain", name, {"p50, ms": statistics.median(times)})


def fill(cluster: Cluster, count: int) -> None:
    load.run(cluster.synod, cluster.addresses(S3_PORT), *S3, f"--objects={count}", "--object-size=0",
             "--workload=reads", "--rate=100", "--seconds=0.02", "--keep-keys")


def listing(options: argparse.Namespace, figures: load.Figures) -> None:
    with (benchmark(options.synod, "raft", options.directory) as run,
          run.cluster("--test-cluster", user=None) as cluster):
        bucket = Bucket(cluster.gateway("n1"), BUCKET)
        bucket.set_versioning()
        fill(cluster, PAGE_NAMES)
        time_page(bucket, "a page without old versions", figures)
        while cluster.read("files", "bucket", BUCKET)[0]["old_versions"] < options.objects:
            load.run(run.synod, [cluster.addresses(S3_PORT)[0]], *S3, f"--objects={PAGE_NAMES}", "--object-size=0",
                     "--workload=puts", "--clients=128", f"--seconds={options.seconds}", *KEEP)
        time_page(bucket, f"a page with {options.objects:,} old versions", figures)
        # The group keeps the history of the overwritten names for up to two hours.
        for _ in range(30):
            cluster.run("cluster", "clock", "step", "6m")
            time.sleep(options.seconds / 5)
        await_idle(cluster)
        time_page(bucket, "the same three hours later", figures)


def await_idle(cluster: Cluster) -> None:
    """Waits until the nodes have collected their garbage."""
    def is_idle() -> bool:
        before = sum(map(processor_seconds, cluster.processes.values()))
        time.sleep(IDLE_SECONDS)
        return sum(map(processor_seconds, cluster.processes.values())) - before < IDLE_SECONDS / 10

    wait_for("the nodes are idle", is_idle)


def expiry(options: argparse.Namespace, figures: load.Figures) -> None:
    with (benchmark(options.synod, "raft", options.directory) as run,
          run.cluster("--test-cluster", user=None) as cluster):
        bucket = Bucket(cluster.gateway("n1"), BUCKET)
        bucket.set_versioning()
        fill(cluster, options.objects)
        for _ in range(3):
            put_latencies(cluster, "before the expiry", options.seconds, figures)
        bucket.set("lifecycle", rule(f"<Prefix>{PREFIX}</Prefix>", "<Expiration><Days>1</Days></Expiration>"))
        cluster.run("cluster", "clock", "step", "48h")
        began = time.monotonic()
        while ((left := cluster.read("files", "bucket", BUCKET)[0]["objects"])
               and time.monotonic() - began < options.expiry_seconds):
            put_latencies(cluster, "during the expiry", options.seconds, figures)
        rate = (options.objects - left) / (time.monotonic() - began)
        figures.add("plain", "the expiry", {"objects per second": rate})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("parts", nargs="*", default=PARTS, metavar="PART", help="by default all")
    add("--directory", default=".", help="for the data; it must be on a real disk")
    add("--synod", metavar="PROGRAM", help="by default, it is built")
    add("--before", metavar="PROGRAM", help="compare with this binary")
    add("--rounds", type=int, default=5, help="of `speed`; default: %(default)s")
    add("--seconds", type=float, default=5, help="of each load; default: %(default)s")
    add("--expiry-seconds", type=float, default=float("inf"), help="end `expiry` early; by default, all objects expire")
    add("--objects", type=int, default=1_000_000, help="default: %(default)s")
    options, figures = parser.parse_args(), load.Figures()
    if not set(options.parts) <= set(PARTS):
        parser.error(f"the parts are {', '.join(PARTS)}")
    options.synod = options.synod or cargo.synod(is_release=True)
    systems = ["plain", "encrypted", *["before"] * bool(options.before)]
    for number in range(options.rounds if "speed" in options.parts else 0):
        for system in reversed(systems) if number % 2 else systems:
            speed(system, options, figures)
    for part in (listing, expiry):
        if part.__name__ in options.parts:
            part(options, figures)
    print(f"\n{figures.table(systems)}")


if __name__ == "__main__":
    main()

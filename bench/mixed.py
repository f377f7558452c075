#!/usr/bin/env python3
"""Measures a mixed load on three nodes of Synod, and on the three systems that they replace, which all run at once.

    bench/mixed.py --directory DIRECTORY [PART ...]

equal      200 puts, 4 MB of messages with a consumer, 4 uploads and 4 downloads a second
consumers  200 batches a second, and how long it takes until each of 4 consumers has them
bulk       producers with a consumer, and uploads, each at full speed: alone, and beside 20 puts a second. A bare loop
           syncs a file as often, and shows what the disk alone does to the puts
full       both of them at once, beside 20 and beside 500 puts a second

Puts have 256 bytes, batches 64 messages of 1 KiB, and objects 1 MiB. A lease of 2 s is renewed all the time. The
other systems are three members of etcd, three brokers of Kafka, and an S3 server with three copies. Only the set
`synced` promises what Synod does: Kafka by default and SeaweedFS do not sync.

Each system is started once, so that Java's code stays compiled, and is idle during the turns of the others. CPU time
and memory are those of all its servers. Prints every run, then the median, the lowest and the highest. Needs Java, Go,
micromamba, about 10 GiB of disk, and 5 GiB of memory for each of the other systems.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from bench.s3 import load, servers
from bench.s3.client import TIMEOUT_SECONDS
from bench.s3.servers import Servers
from bench.streams import BATCH_MB, BATCHES, CONSUMERS, JVM, PARTITIONS
from tests.harness import cargo
from tests.harness.installs import conda_program
from tests.harness.paths import INSTALLS, ROOT
from tests.streams.kafka import kafka_cluster
from tests.streams.wire import connect, create_topic

# The name in tables, whether Kafka syncs, and the S3 server.
OTHERS = {
    "synced": ("etcd, synced Kafka, Garage", True, "garage"),
    "seaweedfs": ("etcd, synced Kafka, SeaweedFS", True, "seaweedfs"),
    "defaults": ("etcd, Kafka, SeaweedFS", False, "seaweedfs"),
}
NAMES = {"synod": "Synod"} | {key: name for key, (name, _, _) in OTHERS.items()}
ETCD_VERSION, GARAGE_VERSION, SEAWEEDFS_VERSION = "3.7.4", "2.2.0", "4.18"
OBJECT_BYTES = 1 << 20
OBJECT_MB = OBJECT_BYTES / 1e6
PRODUCERS, UPLOADERS = "--clients=64", "--clients=8"
LEASE_SECONDS = 2
BULK_PUTS_PER_SECOND = 20
SECTOR_BYTES = 512
# A run waits until all servers together use less than this share of a core. JVMs that compile may never get there.
IDLE_SHARE, IDLE_WAIT_SECONDS = 0.3, 6

# The endpoints and the arguments of a `synod bench`.
Load = tuple[list[str], tuple[str, ...]]


def fetch(endpoint: str, path: str, body: object = None) -> str:
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(f"http://{endpoint}{path}", data, TIMEOUT_SECONDS) as response:
        return str(response.read().decode())


@contextlib.contextmanager
def bare_syncs(directory: pathlib.Path, per_second: int) -> Iterator[list[float]]:
    """Overwrites a sector and syncs it, as a log does. Gathers how many milliseconds after its due time each ends."""
    latencies: list[float] = []
    is_over = threading.Event()

    def sync_until_over(file: int) -> None:
        due = time.monotonic()
        while not is_over.wait(due - time.monotonic()):
            os.pwrite(file, os.urandom(SECTOR_BYTES), 0)
            os.fdatasync(file)
            latencies.append(1000 * (time.monotonic() - due))
            due += 1 / per_second

    with tempfile.TemporaryFile(dir=directory) as file, concurrent.futures.ThreadPoolExecutor(1) as pool:
        os.pwrite(file.fileno(), bytes(SECTOR_BYTES), 0)
        os.fsync(file.fileno())
        loop = pool.submit(sync_until_over, file.fileno())
        try:
            yield latencies
        finally:
            is_over.set()
        loop.result()


@dataclasses.dataclass(frozen=True)
class System:
    """Running servers."""

    name: str
    servers: Servers
    options: argparse.Namespace
    figures: load.Figures
    # The servers of all systems.
    everyone: list[Servers]
    round: int = 0

    @contextlib.contextmanager
    def renewed(self) -> Iterator["System"]:
        """A new cluster of Synod, which is not busy deleting the last run's data. The others must stay warm."""
        if self.name != NAMES["synod"]:
            yield self
            return
        with running("synod", self.options) as cluster:
            new = dataclasses.replace(self, servers=cluster, everyone=[*self.everyone, cluster])
            new.write_keys()
            yield new

    def write_keys(self) -> None:
        """Later runs of puts reuse them."""
        self.servers.retry(lambda: self.fetch("/v3/kv/range", {"key": "AA=="}))
        self.run(self.puts(200), seconds=1)

    def await_idle(self) -> None:
        """Waits for what earlier runs have left to do, also those of other systems."""
        os.sync()
        for _ in range(IDLE_WAIT_SECONDS):
            before = sum(it.usage().cpu_seconds for it in self.everyone)
            time.sleep(1)
            if sum(it.usage().cpu_seconds for it in self.everyone) - before < IDLE_SHARE:
                return

    def puts(self, rate: int) -> Load:
        return self.servers.etcd_endpoints, ("--workload=puts", "--reuse-keys", "--keep-keys", f"--rate={rate}")

    def objects(self, workload: str, *flags: str) -> Load:
        return self.servers.endpoints, ("--protocol=s3", f"--workload={workload}", f"--object-size={OBJECT_BYTES}",
                                        "--objects=1", *flags)

    @contextlib.contextmanager
    def messages(self, *flags: str) -> Iterator[Load]:
        brokers, topic = ",".join(self.servers.brokers), f"bench-{time.monotonic_ns()}"
        create_topic(brokers, topic, PARTITIONS)
        yield self.servers.brokers, ("--protocol=kafka", f"--topic={topic}", *flags)
        with connect(brokers) as connection:
            connection.delete_topic(topic)

    def fetch(self, path: str, body: object = None, member: int = 0) -> str:
        return fetch(self.servers.etcd_endpoints[member], path, body)

    def elections(self) -> float:
        """Of the group that has the keys."""
        pages = (self.fetch("/metrics", member=it) for it in range(servers.NODES))
        return max(float(re.findall(r"^etcd_server_leader_changes_seen_total (\S+)", it, re.M)[0]) for it in pages)

    def keeps_lease(self, is_over: threading.Event) -> bool:
        lease = json.loads(self.servers.retry(lambda: self.fetch("/v3/lease/grant", {"TTL": LEASE_SECONDS})))["ID"]
        while not is_over.wait(LEASE_SECONDS / 3):
            # Clients repeat a renewal that has failed.
            renewed = self.servers.retry(lambda: self.fetch("/v3/lease/keepalive", {"ID": lease}))
            if "TTL" not in json.loads(renewed).get("result", {"TTL": "unknown"}):
                return False
        return True

    def run(self, *loads: Load, seconds: int = 0) -> list[load.Result]:
        """Runs loads at once."""
        with contextlib.ExitStack() as stack:
            begun = [stack.enter_context(load.begin(self.options.synod, endpoints, *arguments,
                                                    f"--seconds={seconds or self.options.seconds}"))
                     for endpoints, arguments in loads]
            return [it.result() for it in begun]

    def beside_puts(self, title: str, rate: int, loads: list[Load],
                    row: Callable[..., dict[str, float]]) -> list[load.Result]:
        """`row` gets the result of each load. The lease and the puts add figures of their own."""
        elections, is_over = self.elections(), threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            is_kept = pool.submit(self.keeps_lease, is_over)
            try:
                puts, *results = self.run(self.puts(rate), *loads)
            finally:
                is_over.set()
        figures = row(*results) | {"puts' p99, ms": puts.p99_ms, "lost leases": float(not is_kept.result()),
                                   "elections": self.elections() - elections}
        self.figures.add(self.name, title, figures, [doubt for it in (puts, *results) for doubt in it.doubts])
        return results


def equal(system: System) -> None:
    def row(produced: load.Result, uploaded: load.Result, downloaded: load.Result) -> dict[str, float]:
        cpu_seconds = system.servers.usage().since(before).cpu_seconds
        return {"CPU time, % of a core": 100 * cpu_seconds / (time.monotonic() - began),
                "memory, MiB": sum(system.servers.numbers("status", "VmRSS:")) / 1024,
                "batches' p99, ms": produced.p99_ms, "uploads' p99, ms": uploaded.p99_ms,
                "downloads' p99, ms": downloaded.p99_ms}

    with system.messages(*BATCHES, f"--rate={4 / BATCH_MB}") as messages:
        system.await_idle()
        before, began = system.servers.usage(), time.monotonic()
        objects = [system.objects(it, f"--bucket={it}", "--rate=4", "--keep-keys") for it in ("inserts", "reads")]
        system.beside_puts("equal rates", 200, [messages, *objects], row)


def consumers(system: System) -> None:
    with system.messages(*BATCHES, "--rate=200", f"--consumers={CONSUMERS}") as messages:
        system.await_idle()
        (it,) = system.run(messages)
    system.figures.add(system.name, f"{CONSUMERS} consumers", {"end to end p99, ms": it.end_to_end_p99_ms}, it.doubts)


def bulk(system: System) -> None:
    def megabytes(title: str, has_puts: bool) -> float:
        with system.renewed() as new, new.messages(*BATCHES, PRODUCERS) as messages:
            one, size = (messages, BATCH_MB) if title == "producers" else (new.objects("inserts", UPLOADERS), OBJECT_MB)
            new.await_idle()
            if has_puts:
                with bare_syncs(new.options.directory, BULK_PUTS_PER_SECOND) as syncs:
                    (it,) = new.beside_puts(f"{title} beside 20 puts a second", BULK_PUTS_PER_SECOND, [one],
                                            lambda it: {"MB/s": it.per_second * size})
                sync_p99 = statistics.quantiles(syncs, n=100, method="inclusive")[-1]
                new.figures.add(new.name, f"{title} beside 20 puts a second", {"bare syncs' p99, ms": sync_p99})
            else:
                (it,) = new.run(one)
                new.figures.add(new.name, f"{title} alone", {"MB/s": it.per_second * size}, it.doubts)
            return it.per_second * size

    for title in ("producers", "uploads"):
        # A run finds the page cache as the one before it has left it, so each comes first in every other round.
        found = {it: megabytes(title, it) for it in (False, True)[::-1 if system.round % 2 else 1]}
        system.figures.add(system.name, f"{title} beside 20 puts a second",
                           {"relative to alone": found[True] / found[False]})


def full(system: System) -> None:
    def row(produced: load.Result, uploaded: load.Result) -> dict[str, float]:
        messages, uploads = produced.per_second * BATCH_MB, uploaded.per_second * OBJECT_MB
        return {"messages, MB/s": messages, "uploads, MB/s": uploads, "both, MB/s": messages + uploads}

    for rate in (20, 500):
        with system.messages(*BATCHES, PRODUCERS) as messages:
            system.await_idle()
            loads = [messages, system.objects("inserts", UPLOADERS)]
            system.beside_puts(f"full speed beside {rate} puts a second", rate, loads, row)


PARTS = {it.__name__: it for it in (equal, consumers, bulk, full)}


def start_etcd(cluster: Servers) -> None:
    program = subprocess.check_output([ROOT / "bench/fetch-etcd.sh", ETCD_VERSION], text=True).strip()
    cluster.etcd_endpoints, peers = cluster.addresses(), cluster.addresses()
    members = ",".join(f"e{at}=http://{it}" for at, it in enumerate(peers))
    for at, (client, peer) in enumerate(zip(cluster.etcd_endpoints, peers, strict=True)):
        cluster.spawn(program, f"--name=e{at}", f"--initial-cluster={members}", "--log-level=error",
                      f"--listen-client-urls=http://{client}", f"--advertise-client-urls=http://{client}",
                      f"--listen-peer-urls=http://{peer}", f"--initial-advertise-peer-urls=http://{peer}")


@contextlib.contextmanager
def running(system: str, options: argparse.Namespace) -> Iterator[Servers]:
    if system == "synod":
        start = functools.partial(servers.start_synod, options.synod, options.consensus, flags=options.flag)
        with servers.running(start, options.directory) as cluster:
            yield cluster
        return
    _, is_synced, s3 = OTHERS[system]
    place = INSTALLS / "bench"
    start = (functools.partial(servers.start_garage, str(conda_program(place, "garage", GARAGE_VERSION)))
             if s3 == "garage" else
             functools.partial(servers.start_seaweedfs, str(conda_program(place, "weed", SEAWEEDFS_VERSION, s3))))
    settings = {"log.segment.delete.delay.ms": 0} | ({"log.flush.interval.messages": 1} if is_synced else {})
    with (servers.running(start, options.directory) as cluster,
          kafka_cluster(cluster.directory, servers.NODES, settings, JVM) as kafka):
        start_etcd(cluster)
        cluster.processes += kafka.processes.values()
        cluster.brokers = list(kafka.addresses.values())
        yield cluster


def warm_up(system: System, seconds: int) -> None:
    system.write_keys()
    # JVMs that still compile need many times the CPU time for a request. Small messages spare the disk.
    with system.messages("--message-size=64", "--clients=4") as messages:
        system.run(messages, seconds=seconds)


def measure(keys: list[str], options: argparse.Namespace, figures: load.Figures) -> None:
    with contextlib.ExitStack() as stack:
        systems, everyone = [], []
        for key in keys:
            everyone.append(stack.enter_context(running(key, options)))
            systems.append(System(NAMES[key], everyone[-1], options, figures, everyone))
            warm_up(systems[-1], options.seconds if key == "synod" else options.warm_up)
        for part in options.parts or PARTS:
            for number in range(options.rounds):
                for system in systems[::-1 if number % 2 else 1]:
                    PARTS[part](dataclasses.replace(system, round=number))


def main() -> None:
    # Ends the servers, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help="default: all")
    add("--systems", default=",".join(NAMES), help="default: %(default)s")
    add("--rounds", type=int, default=5, help="default: %(default)s")
    add("--seconds", type=int, default=5, help="of each run; default: %(default)s")
    add("--warm-up", type=int, default=60, help="seconds of load that warm up the JVMs; default: %(default)s")
    add("--consensus", choices=("raft", "paxos"), default="raft", help="default: %(default)s")
    add("--flag", action="append", default=[], help="for Synod's nodes, such as --flag=--memory-bytes=1GiB")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, metavar="PROGRAM", help="by default, it is built")
    options, figures = parser.parse_args(), load.Figures()
    systems = options.systems.split(",")
    if unknown := (set(options.parts) - set(PARTS)) | (set(systems) - set(NAMES)):
        parser.error(f"no such part or system: {', '.join(sorted(unknown))}")
    options.synod = options.synod or cargo.synod(is_release=True)
    try:
        measure(systems, options, figures)
    finally:
        print(f"\n{figures.table([NAMES[it] for it in systems])}")


if __name__ == "__main__":
    main()

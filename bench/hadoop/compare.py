#!/usr/bin/env python3
"""Compares Synod's WebHDFS on three nodes of this machine with a real HDFS with three data nodes.

The Hadoop shell puts and gets one large file and a directory of small files, with one thread. Each command starts a
JVM, whose time counts. Synod acknowledges a file once a majority has synced it; HDFS does not sync.

Systems take turns. Prints every run, then a table: the median of all rounds, and in brackets the lowest and the
highest. Needs Java 17 and Maven.
"""

import argparse
import dataclasses
import os
import pathlib
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[2])

from bench.s3.load import Figures
from tests.files.clients import expect_same
from tests.hadoop.hdfs import real_hdfs, superuser
from tests.hadoop.java import SHELL, java
from tests.hadoop.webhdfs import WebHdfs, webhdfs
from tests.harness import cargo
from tests.harness.processes import peak_bytes
from tests.harness.run import Run, benchmark
from tests.harness.s3 import KIB, MIB, Content

NODES = 3
SMALL_BYTES = 4 * KIB
TOP = "/measured"


@dataclasses.dataclass(frozen=True)
class System:
    name: str
    url: str
    web: WebHdfs
    processes: Sequence[subprocess.Popen[bytes]]


@dataclasses.dataclass(frozen=True)
class Load:
    """A local directory that is put and got."""

    name: str
    source: pathlib.Path
    amount: float
    unit: str


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("use a number above 0")
    return int(text)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--rounds", type=positive, default=3, help="default: %(default)s")
    add("--large-mib", type=positive, default=1024, help="the size of the large file; default: %(default)s")
    add("--files", type=positive, default=2000, help="the number of files of 4 KiB; default: %(default)s")
    add("--scheme", action="append", choices=("hdfs", "webhdfs"), help="how the shell reaches HDFS; default: both")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, metavar="PROGRAM", help="by default, it is built")
    add("--consensus", default="raft", choices=("raft", "paxos"))
    return parser.parse_args()


def create(directory: pathlib.Path, count: int, size: int) -> pathlib.Path:
    directory.mkdir()
    for number in range(count):
        with open(directory / str(number), "wb") as file:
            file.writelines(Content(f"{size} {number}", size).blocks())
    return directory


def seconds_of(directory: pathlib.Path, *words: str) -> float:
    """No command pays for what an earlier one has left unsynced."""
    os.sync()
    command, began = java(SHELL, *words), time.monotonic()
    subprocess.run(command, cwd=directory, env=superuser(directory), stdin=subprocess.DEVNULL, check=True)
    return time.monotonic() - began


def measure(system: System, loads: Sequence[Load], directory: pathlib.Path, figures: Figures) -> None:
    figures.add(system.name, "-mkdir, for comparison", {"seconds": seconds_of(directory, "-mkdir", system.url + TOP)})
    for load in loads:
        remote, copy = f"{system.url}{TOP}/{load.source.name}", directory / "copy"
        for words in (("-put", load.source.as_uri(), remote), ("-get", remote, copy.as_uri())):
            rate = load.amount / seconds_of(directory, *words)
            figures.add(system.name, f"{words[0]} {load.name}", {load.unit: rate})
        expect_same(load.source, copy)
        shutil.rmtree(copy)
    peaks = [peak_bytes(it) / MIB for it in system.processes]
    figures.add(system.name, "peak memory", {"MiB, largest process": max(peaks), "MiB, all processes": sum(peaks)})
    system.web.change("DELETE", TOP, recursive="true")


def compare(options: argparse.Namespace, run: Run) -> None:
    loads = (
        Load(f"{options.large_mib:,} MiB", create(run.directory / "large", 1, options.large_mib * MIB),
             options.large_mib, "MiB/s"),
        Load(f"{options.files:,} files of 4 KiB", create(run.directory / "small", options.files, SMALL_BYTES),
             options.files, "files/s"),
    )
    with (real_hdfs(run.directory / "hdfs", NODES) as hdfs,
          run.cluster("--files-keep-deleted=0s", size=NODES, ports=("s3", "webhdfs")) as cluster):
        web, urls, figures = webhdfs(cluster, "n1"), {"hdfs": hdfs.url, "webhdfs": hdfs.web.url()}, Figures()
        systems = [System("Synod", web.url(), web, list(cluster.processes.values())),
                   *(System(f"HDFS, {it}://", urls[it], hdfs.web, hdfs.processes) for it in options.scheme or urls)]
        try:
            for number in range(options.rounds):
                # The order alternates, so that a machine that slows down favours no system.
                for system in reversed(systems) if number % 2 else systems:
                    measure(system, loads, run.directory, figures)
                    cluster.await_no_chunks()
        finally:
            print(f"\n{figures.table([it.name for it in systems])}")


def main() -> None:
    options = parse()
    with benchmark(options.synod or cargo.synod(is_release=True), options.consensus, options.directory) as run:
        compare(options, run)


if __name__ == "__main__":
    main()

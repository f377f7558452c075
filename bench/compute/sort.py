#!/usr/bin/env python3
"""Compares a sort of stored text by `synod mapreduce --sorted` with fetching it, GNU sort, and storing the result.

Three nodes of this machine hold the text, and share its cores with GNU sort, which has LC_ALL=C and enough memory for
the whole text. CPU time is that of the nodes and the commands together.

Systems take turns. Prints every run, then a table: the median of all rounds, and in brackets the lowest and the
highest.
"""

import argparse
import hashlib
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[2])

from bench.s3.load import Figures
from tests.compute.text import write_text
from tests.harness import cargo
from tests.harness.checks import eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.processes import peak_bytes, processor_seconds
from tests.harness.run import Run, benchmark
from tests.harness.s3 import MIB

TEXT, OUTPUT = f"s3://{BUCKET}/text", f"s3://{BUCKET}/sorted"


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--rounds", type=int, default=5, help="default: %(default)s")
    add("--mib", type=int, default=1024, help="the size of the text; default: %(default)s")
    add("--reduces", type=int, default=6, help="the number of parts; default: %(default)s")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, metavar="PROGRAM", help="default: a release build with the engine")
    add("--consensus", default="raft", choices=("raft", "paxos"))
    options = parser.parse_args()
    if min(options.rounds, options.mib, options.reduces) < 1:
        parser.error("use numbers above 0")
    return options


def by_synod(cluster: Cluster, options: argparse.Namespace) -> None:
    cluster.run("mapreduce", f"--input={TEXT}", f"--output={OUTPUT}", "--sorted", f"--reduces={options.reduces}")


def by_gnu_sort(cluster: Cluster, options: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory(dir=cluster.directory) as directory:
        cluster.run("files", "get", TEXT, f"{directory}/text")
        command = ["sort", f"--buffer-size={3 * options.mib}M", "--temporary-directory=.", "--output=sorted", "text"]
        subprocess.run(command, cwd=directory, env={**os.environ, "LC_ALL": "C"}, check=True)
        cluster.run("files", "put", f"{directory}/sorted", f"{OUTPUT}/part-00000")


SYSTEMS: dict[str, Callable[[Cluster, argparse.Namespace], None]] = {"Synod": by_synod, "GNU sort": by_gnu_sort}


def cpu_seconds(cluster: Cluster) -> float:
    commands = os.times()
    return commands.children_user + commands.children_system + sum(map(processor_seconds, cluster.processes.values()))


def take_output(cluster: Cluster) -> str:
    """Deletes the output, and waits until its space is free. Returns the hash of its parts, one after the other."""
    digest = hashlib.sha256()
    with tempfile.TemporaryDirectory(dir=cluster.directory) as directory:
        cluster.run("files", "get", "--recursive", OUTPUT, directory)
        for path in sorted(pathlib.Path(directory).glob("part-*")):
            digest.update(path.read_bytes())
    cluster.run("files", "rm", "--recursive", OUTPUT)
    eventually(lambda: expect(cluster.report("status")["deleted"] == 0, "the output is not freed"))
    return digest.hexdigest()


def measure(system: str, cluster: Cluster, options: argparse.Namespace) -> dict[str, float]:
    """No run pays for what an earlier one has left to copy or to sync."""
    cluster.await_copies()
    os.sync()
    began, used = time.monotonic(), cpu_seconds(cluster)
    SYSTEMS[system](cluster, options)
    return {"seconds": time.monotonic() - began, "CPU seconds": cpu_seconds(cluster) - used}


def compare(options: argparse.Namespace, run: Run) -> None:
    with run.cluster("--files-keep-deleted=0s") as cluster:
        write_text(text := run.directory / "text", options.mib * MIB, run.chance)
        cluster.run("files", "put", str(text), TEXT)
        text.unlink()
        figures, hashes = Figures(), set()
        for number in range(options.rounds):
            # The order alternates, so that a machine that slows down favours no system.
            for system in reversed(SYSTEMS) if number % 2 else SYSTEMS:
                figures.add(system, f"{options.mib:,} MiB", measure(system, cluster, options))
                hashes.add(take_output(cluster))
                expect(len(hashes) == 1, f"the output of {system} differs")
        print(f"\n{figures.table(list(SYSTEMS))}")
        print(f"peak memory of a node: {max(map(peak_bytes, cluster.processes.values())) // MIB} MiB")


def main() -> None:
    options = parse()
    synod = options.synod or cargo.synod(is_release=True, has_engine=True)
    with benchmark(synod, options.consensus, options.directory) as run:
        compare(options, run)


if __name__ == "__main__":
    main()

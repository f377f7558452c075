#!/usr/bin/env python3
"""Measures Synod's S3 on three nodes of this machine, and compares it with other servers.

Systems take turns, each with a new cluster. Prints every run, then a table: the median of all rounds, and in brackets
the lowest and the highest. docs/reference/figures/files.md describes the method.

parts:
  objects   puts and gets of each of --sizes
  deletes   puts of 4 KiB, each followed by its deletion
  names     listings of a bucket with --names names, and its deletion
  upload    Synod only: etcd's puts during an upload of the last of --sizes
  parts     Synod only: etcd's puts while an upload of --parts parts is deleted
  memory    Synod only: 100 uploads and 100 downloads of --stream-size at once, on one node
"""

import argparse
import functools
import os
import pathlib
import re
import signal
import subprocess
import sys
from collections.abc import Callable

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[2])

from bench.s3 import load, parts, servers
from tests.harness import cargo

COMPARED = ("objects", "deletes", "names")
PARTS = (*COMPARED, "upload", "parts", "memory")
UNITS = {"KiB": 10, "MiB": 20, "GiB": 30}


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("use a number above 0")
    return int(text)


def size(text: str, clients: int) -> parts.Size:
    found = re.fullmatch(r"([1-9]\d*)([KMG]iB)(?::([1-9]\d*))?", text)
    if not found:
        sys.exit(f"`{text}` is not a size: write 4KiB, or 64MiB:8 for 8 clients")
    return parts.Size(found[1] + found[2], int(found[1]) << UNITS[found[2]], int(found[3] or clients))


def program(text: str) -> str:
    """Servers run in other directories."""
    return os.path.abspath(text) if os.sep in text else text


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("run", nargs="*", metavar="PART", help="the parts to run; by default all")
    add("--rounds", type=positive, default=5, help="default: %(default)s")
    add("--seconds", type=positive, default=5, help="how long a load begins operations; default: %(default)s")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=program, metavar="PROGRAM", help="by default, it is built")
    add("--consensus", default="raft", choices=("raft", "paxos"))
    add("--garage", type=program, metavar="PROGRAM", help="compare with this `garage`, with and without syncs")
    add("--seaweedfs", type=program, metavar="PROGRAM", help="compare with this `weed`")
    add("--clients", type=positive, default=32, help="default: %(default)s")
    add("--sizes", default="4KiB,1MiB,64MiB", metavar="SIZE[:CLIENTS],...", help="default: %(default)s")
    add("--sign-payload", action="store_true", help="sign the SHA-256 of bodies")
    add("--names", type=positive, default=1_000_000, help="default: %(default)s")
    add("--parts", type=positive, default=10_000, help="default: %(default)s")
    add("--stream-size", default="32MiB", metavar="SIZE", help="default: %(default)s")
    options = parser.parse_args()
    if not set(options.run) <= set(PARTS):
        parser.error(f"the parts are {', '.join(PARTS)}")
    if options.names % parts.PAGE_NAMES:
        parser.error(f"--names must be a multiple of {parts.PAGE_NAMES}")
    return options


def systems(options: argparse.Namespace, synod: str) -> dict[str, servers.Start]:
    """Prints the version of each system, and returns how to start it."""
    starts: dict[str, servers.Start] = {"Synod": functools.partial(servers.start_synod, synod, options.consensus)}
    versions = [(synod, "--version")]
    if options.garage:
        starts["Garage"] = functools.partial(servers.start_garage, options.garage, is_synced=False)
        starts["Garage, synced"] = functools.partial(servers.start_garage, options.garage)
        versions += [(options.garage, "--version")] * 2
    if options.seaweedfs:
        starts["SeaweedFS"] = functools.partial(servers.start_seaweedfs, options.seaweedfs)
        versions.append((options.seaweedfs, "version"))
    for name, command in zip(starts, versions, strict=True):
        try:
            print(f"{name}: {subprocess.check_output(command, text=True).splitlines()[0]}", flush=True)
        except OSError as error:
            sys.exit(f"cannot run {name}: {error}")
    return starts


def measurements(options: argparse.Namespace) -> list[tuple[str, Callable[[parts.Turn], None]]]:
    sizes = [size(text, options.clients) for text in options.sizes.split(",")]
    every: list[tuple[str, Callable[[parts.Turn], None]]] = [
        *(("objects", functools.partial(parts.objects, one)) for one in sizes),
        ("deletes", functools.partial(parts.deletes, options.clients)),
        ("names", functools.partial(parts.names, options.names, options.clients)),
        ("upload", functools.partial(parts.upload_beside_etcd, sizes[-1])),
        ("parts", functools.partial(parts.parts_beside_etcd, options.parts)),
        ("memory", functools.partial(parts.memory, size(options.stream_size, parts.STREAMS))),
    ]
    return [(part, measure) for part, measure in every if part in (options.run or PARTS)]


def main() -> None:
    # Ends the servers, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    options, figures = parse(), load.Figures()
    planned = measurements(options)
    synod = options.synod or cargo.synod(is_release=True)
    starts, flags = systems(options, synod), ("--sign-payload",) * options.sign_payload
    try:
        for number in range(options.rounds):
            for part, measure in planned:
                names = list(starts) if part in COMPARED else ["Synod"]
                # The order alternates, so that a machine that slows down favours no system.
                for name in reversed(names) if number % 2 else names:
                    with servers.running(starts[name], options.directory) as cluster:
                        measure(parts.Turn(name, cluster, figures, synod, options.seconds, flags))
    finally:
        print(f"\n{figures.table(list(starts))}")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures the p99 of puts on `synod dev` with and without ten open overviews of the console.

    bench/console.py --directory DIRECTORY

An overview is a connection that sends what the console's script does: a quick request a second after the last, and a
whole one every ten seconds. Ten browsers would take the processors from the members, which they do not when they run
on other machines. Runs with and without take turns. Prints every run, then the median, the lowest and the highest.
"""

import argparse
import concurrent.futures
import contextlib
import http.client
import os
import pathlib
import signal
import sys
import threading

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from bench.isolation import SMALL_LOADS, Dev, checked, running
from bench.s3 import load
from tests.harness.paths import TARGET

OVERVIEWS = 10
WHOLE_EVERY = 10


def keep_open(endpoint: str, number: int, closed: threading.Event) -> None:
    with contextlib.closing(http.client.HTTPConnection(endpoint, timeout=30)) as connection:
        closed.wait(number / OVERVIEWS)
        second = number
        while not closed.is_set():
            second += 1
            for headers in [{"Synod-Quick": "1"}, *([{}] if second % WHOLE_EVERY == 0 else [])]:
                connection.request("GET", "/console/", headers=headers)
                if b'id="members"' not in connection.getresponse().read():
                    raise RuntimeError(f"{endpoint} shows no overview")
            closed.wait(1)


def measure(dev: Dev, overviews: int, figures: load.Figures) -> None:
    closed = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(OVERVIEWS) as pool:
        pages = [pool.submit(keep_open, dev.etcd[it % len(dev.etcd)], it, closed) for it in range(overviews)]
        try:
            for title, pace in SMALL_LOADS.items():
                result = checked(dev.bench(dev.etcd, "--workload=puts", pace))
                row = {"p99, ms": result.p99_ms, "puts per second": result.per_second}
                figures.add(f"{overviews} overviews", title, row, result.doubts)
        finally:
            closed.set()
    for page in pages:
        page.result()


def main() -> None:
    # Ends the nodes, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--rounds", type=int, default=5, help="default: %(default)s")
    add("--seconds", type=int, default=10, help="of each run; default: %(default)s")
    add("--consensus", choices=("raft", "paxos"), default="raft", help="default: %(default)s")
    add("--port", type=int, default=23790, help="the first of the cluster; default: %(default)s")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, default=str(TARGET / "release" / "synod"), metavar="PROGRAM",
        help="default: %(default)s")
    options, figures = parser.parse_args(), load.Figures()
    with running(options) as dev:
        for number in range(options.rounds):
            for overviews in sorted((0, OVERVIEWS), reverse=number % 2 == 1):
                measure(dev, overviews, figures)
    print(f"\n{figures.table(['0 overviews', f'{OVERVIEWS} overviews'])}")


if __name__ == "__main__":
    main()

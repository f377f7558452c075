#!/usr/bin/env python3
"""Measures how long a member of Synod, and one of etcd, needs to catch up.

    bench/catch_up.py --directory DIRECTORY

A follower is paused while the other two take 600,000 puts of 256 bytes, as many as in 600 s at 1,000 a second. They are
sent at full speed, to save time. Then it continues, beside 1,000 puts a second, until it has the last of them. The
systems take turns, each with a new cluster in each round. Needs Go.
"""

import argparse
import base64
import functools
import json
import os
import pathlib
import signal
import sys
import time
from typing import Any

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from bench.mixed import ETCD_VERSION, fetch, start_etcd
from bench.s3 import load, servers
from tests.harness import cargo

PUTS = ("--workload=puts", "--reuse-keys", "--keep-keys")
LAST = base64.b64encode(b"last").decode()
POLL_SECONDS = 0.02
# Longer than catching up takes.
BESIDE_SECONDS = 60


def call(cluster: servers.Servers, endpoint: str, path: str, **fields: object) -> Any:
    return json.loads(cluster.retry(lambda: fetch(endpoint, f"/v3/{path}", fields)))


def follower(cluster: servers.Servers) -> int:
    for endpoint in cluster.etcd_endpoints:
        call(cluster, endpoint, "kv/put", key="AA==")
    statuses = (call(cluster, it, "maintenance/status") for it in cluster.etcd_endpoints)
    return next(at for at, it in enumerate(statuses) if it["leader"] != it["header"]["member_id"])


def seconds_to_catch_up(cluster: servers.Servers, options: argparse.Namespace) -> float:
    behind = follower(cluster)
    others = cluster.etcd_endpoints[:behind] + cluster.etcd_endpoints[behind + 1:]
    cluster.processes[behind].send_signal(signal.SIGSTOP)
    with load.begin(options.synod, others, *PUTS, "--clients=1024", "--seconds=3600"):
        while int(call(cluster, others[0], "maintenance/status")["header"]["revision"]) < options.puts:
            time.sleep(10 * POLL_SECONDS)
    call(cluster, others[0], "kv/put", key=LAST)
    cluster.usage_when_idle()
    with load.begin(options.synod, others, *PUTS, "--rate=1000", f"--seconds={BESIDE_SECONDS}"):
        began = time.monotonic()
        cluster.processes[behind].send_signal(signal.SIGCONT)
        while "kvs" not in call(cluster, cluster.etcd_endpoints[behind], "kv/range", key=LAST, serializable=True):
            time.sleep(POLL_SECONDS)
        return time.monotonic() - began


def main() -> None:
    # Ends the servers, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--rounds", type=int, default=5, help="default: %(default)s")
    add("--puts", type=int, default=600_000, help="that the member misses; default: %(default)s")
    add("--consensus", choices=("raft", "paxos"), default="raft", help="default: %(default)s")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, metavar="PROGRAM", help="by default, it is built")
    options, figures = parser.parse_args(), load.Figures()
    options.synod = options.synod or cargo.synod(is_release=True)
    systems: dict[str, servers.Start] = {
        "Synod": functools.partial(servers.start_synod, options.synod, options.consensus),
        f"etcd {ETCD_VERSION}": start_etcd,
    }
    for number in range(options.rounds):
        for name in list(systems)[::-1 if number % 2 else 1]:
            with servers.running(systems[name], options.directory) as cluster:
                figures.add(name, f"{options.puts:,} puts behind", {"seconds": seconds_to_catch_up(cluster, options)})
    print(f"\n{figures.table(list(systems))}")


if __name__ == "__main__":
    main()

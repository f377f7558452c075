#!/usr/bin/env python3
"""Measures, for each protocol, what a user with limits gets when it floods a cluster, and what another user notices.

    bench/limits.py --directory DIRECTORY [PROTOCOL...]

The other user puts keys through the same one of three nodes, right before the flood and during it. The row `s3-bytes`
floods with uploads under a limit of bytes. What limits cost a cluster that has none is in
bench/accounting.py.
"""

import argparse
import concurrent.futures
import multiprocessing
import os
import pathlib
import statistics
import sys
import time

sys.path[:1] = [str(pathlib.Path(__file__).resolve().parents[1] / it) for it in ("", "sdk/python/src")]

from tests.cluster.floods import CLIENTS, NODE, PORTS, App, Request, application, flooding, prepare
from tests.harness import cargo
from tests.harness.cluster import BUCKET, CLIENT_PORT, ROOT_USER
from tests.harness.run import benchmark
from tests.harness.s3 import KIB
from tests.swarming.etcd import Etcd

UPLOADS = "s3-bytes"
UPLOAD_BYTES = 64 * KIB
# Until the flood has used up its burst, and its clients have connected.
WARM_UP_SECONDS = 3
PAUSE_SECONDS = 0.005


def p99_of_puts(host: str, seconds: int) -> float:
    """In milliseconds. It runs in a process of its own, where the flood's threads cannot delay it."""
    client, latencies = Etcd(host, CLIENT_PORT, None, ROOT_USER), []
    end = time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        client.put("other", b"value")
        latencies.append(time.monotonic() - began)
        time.sleep(PAUSE_SECONDS)
    client.close()
    return 1000 * statistics.quantiles(latencies, n=100, method="inclusive")[-1]


def upload_client(app: App) -> Request:
    gateway = app.cluster.gateway(NODE, app.key)
    return lambda: gateway.request("PUT", f"{BUCKET}/flooded", bytes(UPLOAD_BYTES)).expect(200, "an upload")


def measure(app: App, protocol: str, other: concurrent.futures.Executor, options: argparse.Namespace) -> str:
    """Returns a row of the table."""
    def p99() -> float:
        return other.submit(p99_of_puts, app.cluster.host(NODE), options.seconds).result()

    connect = upload_client if protocol == UPLOADS else CLIENTS[protocol]
    clients = [connect(app) for _ in range(options.clients)]
    app.limit(f"--bytes={options.limit * UPLOAD_BYTES}" if protocol == UPLOADS else f"--requests={options.limit}")
    alone = p99()
    with flooding(clients) as flood:
        time.sleep(WARM_UP_SECONDS)
        began = time.monotonic()
        beside = p99()
        ended = time.monotonic()
    rate = sum(began <= moment < ended for moment in flood.successes) / (ended - began)
    return (f"| {protocol} | {rate:.1f} | {rate / options.limit:.0%} | {len(flood.errors)} | {alone:.1f} "
            f"| {beside:.1f} | {beside / alone:.2f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("protocols", nargs="*", metavar="PROTOCOL", help=f"of {', '.join([*CLIENTS, UPLOADS])}")
    parser.add_argument("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data")
    parser.add_argument("--seconds", type=int, default=10, help="of each measurement; default: %(default)s")
    parser.add_argument("--limit", type=int, default=25, help="requests per second; default: %(default)s")
    parser.add_argument("--clients", type=int, default=32, help="of the flood; default: %(default)s")
    parser.add_argument("--synod", type=os.path.abspath, metavar="PROGRAM", help="by default, it is built")
    options = parser.parse_args()
    synod = str(options.synod or cargo.synod(is_release=True))
    has_engine = cargo.includes_engine(synod)
    known = [name for name in [*CLIENTS, UPLOADS] if has_engine or name != "postgres"]
    if unknown := set(options.protocols) - set(known):
        parser.error(f"this binary has only {', '.join(known)}, and not {', '.join(sorted(unknown))}")
    ports = (*PORTS, "postgres") if has_engine else PORTS
    with (benchmark(synod, "raft", options.directory) as run,
          run.cluster(ports=ports, has_sagas=True) as cluster,
          concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as other):
        prepare(cluster)
        print("| protocol | requests/s | of the limit | refusals | p99 alone, ms | p99 beside it, ms | ratio |")
        print("|---|---|---|---|---|---|---|")
        for protocol in options.protocols or known:
            with application(cluster, f"flood-{protocol}") as app:
                print(measure(app, protocol, other, options), flush=True)


if __name__ == "__main__":
    main()

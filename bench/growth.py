#!/usr/bin/env python3
"""Shows which costs of a node grow with what it stores, or with the clients that wait.

For each kind, a new node gets N of it, and then ten times as many. The figures are the CPU time of an unrelated put,
the CPU time while idle, the resident memory, and for stored data the time from a restart until the node is ready.
"""

import argparse
import contextlib
import dataclasses
import json
import pathlib
import re
import resource
import socket
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from tests.harness.checks import TIMEOUT_SECONDS, Fatal, expect, in_parallel
from tests.harness.cluster import BUCKET, CLIENT_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.paths import TARGET
from tests.harness.run import Run, benchmark
from tests.streams import wire
from tests.tables.client import dynamo, item
from tests.transactions.api import Connection, encoded

NODE = "n1"
GROWTH = 10
# Flushes and merges of what was loaded end within this time.
SETTLE_SECONDS = 5
# It includes a round of each regular sweep, but ends before a fetch or a session of ZooKeeper times out.
IDLE_SECONDS = 10
PUTS, PUT_INTERVAL_SECONDS = 300, 0.01
POLL_SECONDS = 0.005
LOADING_THREADS = 8
KEYS_PER_TRANSACTION = PARTITIONS_PER_TOPIC = 100
WAIT_MS = 30_000
ZOOKEEPER_EXISTS = 3


@dataclasses.dataclass(frozen=True)
class Figures:
    put_us: float
    idle_percent: float
    memory_mib: float
    ready_seconds: float | None = None


# --- Stored data: each function adds the things with these numbers ---


def client(cluster: Cluster) -> Connection:
    return Connection(cluster.host(NODE), CLIENT_PORT, TIMEOUT_SECONDS)


def keys(cluster: Cluster, numbers: range) -> None:
    connection = client(cluster)
    for first in numbers[::KEYS_PER_TRANSACTION]:
        names = (f"stored/{number}" for number in range(first, first + KEYS_PER_TRANSACTION))
        puts = [{"request_put": {"key": encoded(name), "value": encoded("x" * 100)}} for name in names]
        connection.post("/v3/kv/txn", {"success": puts})


def objects(cluster: Cluster, numbers: range) -> None:
    """They are large enough to be stored as chunks."""
    gateway = cluster.gateway(NODE)
    in_parallel(lambda number: gateway.request("PUT", f"{BUCKET}/{number}", bytes(5000)).expect(200, "a put"),
                numbers, LOADING_THREADS)


def items(cluster: Cluster, numbers: range) -> None:
    if numbers.start == 0:
        dynamo(cluster).create("items", "id:N")
    dynamo(cluster).put_all("items", [item(id=number, text="x" * 100) for number in numbers])


def partitions(cluster: Cluster, numbers: range) -> None:
    """Each has a message."""
    with wire.Connection(cluster.broker(NODE)) as broker:
        for first in numbers[::PARTITIONS_PER_TOPIC]:
            expect(broker.create_topic(f"topic-{first}", PARTITIONS_PER_TOPIC)[0] == 0, "a topic is refused")
            for index in range(PARTITIONS_PER_TOPIC):
                expect(broker.produce(f"topic-{first}", wire.batch([b"x"]), index)[0] == 0, "a message is refused")


def tables(cluster: Cluster, numbers: range) -> None:
    for number in numbers:
        dynamo(cluster).create(f"table-{number}", "id:N")
        dynamo(cluster).put(f"table-{number}", item(id=1))


def buckets(cluster: Cluster, numbers: range) -> None:
    for number in numbers:
        cluster.gateway(NODE).request("PUT", f"bucket-{number}").expect(200, "a new bucket")


def users(cluster: Cluster, numbers: range) -> None:
    connection = client(cluster)
    for number in numbers:
        connection.post("/v3/auth/user/add", {"name": f"user-{number}", "options": {"no_password": True}})


# --- Waiting clients: each function returns the connection of one ---


def begin_call(cluster: Cluster, path: str, body: dict[str, Any]) -> socket.socket:
    connection = socket.create_connection((cluster.host(NODE), CLIENT_PORT), TIMEOUT_SECONDS)
    text = json.dumps(body)
    connection.sendall(f"POST {path} HTTP/1.1\r\nHost: node\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())
    return connection


def answered(connection: socket.socket) -> socket.socket:
    expect(connection.recv(4096).startswith(b"HTTP/1.1 200"), "a call is refused")
    return connection


def connections(cluster: Cluster, _: int) -> socket.socket:
    return answered(begin_call(cluster, "/v3/kv/range", {"key": encoded("absent")}))


def watches(cluster: Cluster, number: int) -> socket.socket:
    """Half of them watch a prefix."""
    watched = {"key": encoded(f"quiet/{number}/")}
    if number % 2:
        watched["range_end"] = encoded(f"quiet/{number}0")
    return answered(begin_call(cluster, "/v3/watch", {"create_request": watched}))


def observers(cluster: Cluster, number: int) -> socket.socket:
    return begin_call(cluster, "/v3/election/observe", {"name": encoded(f"election-{number}")})


def lock_waiters(cluster: Cluster, number: int) -> socket.socket:
    """Ten wait for each lock."""
    with contextlib.closing((connection := client(cluster)).http):
        lease = connection.post("/v3/lease/grant", {"TTL": 3600})["ID"]
    return begin_call(cluster, "/v3/lock/lock", {"name": encoded(f"lock-{number // 10}"), "lease": lease})


def fetches(cluster: Cluster, number: int) -> socket.socket:
    broker = wire.Connection(cluster.broker(NODE))
    if number == 0:
        broker.create_topic("quiet")
    broker.send(wire.frame(wire.FETCH, 10, wire.fetch_body("quiet", 0, wait_ms=WAIT_MS)))
    broker.input.close()
    return broker.socket


def znode_watches(cluster: Cluster, number: int) -> socket.socket:
    """Each has a session of its own."""
    connection = socket.create_connection((cluster.host(NODE), ZOOKEEPER_PORT), TIMEOUT_SECONDS)
    connection.sendall(wire.sized(wire.pack("iqiq", 0, 0, 2 * WAIT_MS, 0) + wire.sized(bytes(16))))
    expect(bool(connection.recv(4096)), "a session is refused")
    path = wire.sized(f"/quiet-{number}".encode())
    connection.sendall(wire.sized(wire.pack("ii", 1, ZOOKEEPER_EXISTS) + path + wire.pack("?", True)))
    return connection


# Each with its N.
STORED: dict[Callable[[Cluster, range], None], int] = {
    keys: 50_000, objects: 2000, items: 10_000, partitions: 500, tables: 100, buckets: 500, users: 200,
}
WAITING: dict[Callable[[Cluster, int], socket.socket], int] = {
    connections: 1000, watches: 1000, observers: 1000, lock_waiters: 500, fetches: 1000, znode_watches: 500,
}


# --- Measurements ---


def cpu_seconds(cluster: Cluster) -> float:
    """From the clock that Linux keeps for each process, which is finer than the ticks in /proc."""
    return time.clock_gettime((~cluster.processes[NODE].pid << 3) | 2)


def measure(cluster: Cluster) -> Figures:
    time.sleep(SETTLE_SECONDS)
    before = cpu_seconds(cluster)
    time.sleep(IDLE_SECONDS)
    idle_share = (cpu_seconds(cluster) - before) / IDLE_SECONDS

    connection, began, before = client(cluster), time.monotonic(), cpu_seconds(cluster)
    for _ in range(PUTS):
        connection.post("/v3/kv/put", {"key": encoded("unrelated"), "value": encoded("value")})
        time.sleep(PUT_INTERVAL_SECONDS)
    put_seconds = (cpu_seconds(cluster) - before - idle_share * (time.monotonic() - began)) / PUTS

    status = pathlib.Path(f"/proc/{cluster.processes[NODE].pid}/status").read_text()
    memory_mib = int(re.findall(r"VmRSS:\s+(\d+) kB", status)[0]) / 1024
    return Figures(put_seconds * 1e6, idle_share * 100, memory_mib)


def restart_seconds(cluster: Cluster) -> float:
    cluster.stop(NODE)
    began = time.monotonic()
    cluster.relaunch(NODE)
    while time.monotonic() - began < TIMEOUT_SECONDS:
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{cluster.host(NODE)}:{CLIENT_PORT}/readyz"):
            return time.monotonic() - began
        time.sleep(POLL_SECONDS)
    raise Fatal("the node does not become ready")


def new_node(run: Run) -> contextlib.AbstractContextManager[Cluster]:
    return run.cluster(size=1, ports=("s3", "kafka", "dynamodb", "zookeeper"), user=None)


def with_data(run: Run, add: Callable[[Cluster, range], None], count: int) -> Iterator[Figures]:
    with new_node(run) as cluster:
        for numbers in (range(count), range(count, GROWTH * count)):
            add(cluster, numbers)
            ready_seconds = restart_seconds(cluster)
            yield dataclasses.replace(measure(cluster), ready_seconds=ready_seconds)


def with_clients(run: Run, connect: Callable[[Cluster, int], socket.socket], count: int) -> Iterator[Figures]:
    for total in (count, GROWTH * count):
        with new_node(run) as cluster, contextlib.ExitStack() as stack:
            for number in range(total):
                stack.enter_context(connect(cluster, number))
            yield measure(cluster)


def print_row(name: str, count: int, figures: Iterator[Figures]) -> None:
    small, large = map(dataclasses.astuple, figures)
    cells = ["" if one is None else f"{one:.{places}f} → {other:.{places}f} ({other / one:.1f})"
             for one, other, places in zip(small, large, (0, 2, 0, 2), strict=True)]
    print(f"| {name} | {count:,} | {' | '.join(cells)} |", flush=True)


def main() -> None:
    names = [kind.__name__ for kind in (*STORED, *WAITING)]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kind", action="append", choices=names, help="can be repeated; default: all")
    parser.add_argument("--factor", type=int, default=1, help="multiplies each N; default: %(default)s")
    parser.add_argument("--consensus", choices=("raft", "paxos"), default="raft")
    parser.add_argument("--synod", default=TARGET / "release" / "synod", help="default: %(default)s")
    options = parser.parse_args()
    chosen = options.kind or names
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    print("| kind | N | put, µs | idle, % of a core | memory, MiB | ready, s |\n|---|---|---|---|---|---|")
    with benchmark(options.synod, options.consensus, TARGET) as run:
        for add, count in STORED.items():
            if add.__name__ in chosen:
                print_row(add.__name__, options.factor * count, with_data(run, add, options.factor * count))
        for connect, count in WAITING.items():
            if connect.__name__ in chosen:
                print_row(connect.__name__, options.factor * count, with_clients(run, connect, options.factor * count))


if __name__ == "__main__":
    main()

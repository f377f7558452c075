#!/usr/bin/env python3
"""Compares a put, two-phase commit and three-phase commit on real nodes of this machine.

Prints latency, log entries and fsyncs on three nodes, and then how long keys stay locked after failures on five.
Fails if a commit is decided both ways. docs/reference/figures/transactions.md describes the method.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import socket
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from tests.harness.checks import Failed, expect
from tests.harness.cluster import Cluster
from tests.harness.paths import TARGET
from tests.harness.run import benchmark
from tests.transactions.api import COMMIT_PATH, DEFAULT, RESPONSE_SECONDS, Commit, Key, encoded
from tests.transactions.load import PAIR, Load, get, until_caught
from tests.transactions.nodes import PORTS, await_key_spaces, await_nothing_left, commit_cluster, gauge, replica_hosts

VALUE = "x" * 256
ENTRIES, SYNCS = "etcd_server_proposals_committed_total", "etcd_disk_wal_fsync_duration_seconds_count"
CONTENT_LENGTH = re.compile(rb"content-length: (\d+)", re.IGNORECASE)
# Hold no team's key space, so `PAIR` is on n1, n2 and n3.
EMPTY = ("n4", "n5")
ASKED = "n1"
# The nodes that are killed. The first is the coordinator.
FAILURES = {"the coordinator": ("n5",), "the coordinator and the default key space's majority": ("n5", "n4", "n3")}


@dataclasses.dataclass(frozen=True)
class Operation:
    name: str
    path: str
    # The request for a key that no other request has.
    body: Callable[[str], dict[str, Any]]


def commit(name: str, key_spaces: Sequence[str], *, has_id: bool = False, is_three_phase: bool = False) -> Operation:
    def body(key: str) -> dict[str, Any]:
        puts = {Key(key_space, key): VALUE for key_space in key_spaces}
        return Commit(puts, id=key if has_id else "", is_three_phase=is_three_phase).body()

    return Operation(name, COMMIT_PATH, body)


PUT = Operation("put", "/v3/kv/put", lambda key: {"key": encoded(key), "value": encoded(VALUE)})
OPERATIONS = (
    Operation("serializable get, for comparison", "/v3/kv/range",
              lambda key: {"key": encoded(key), "serializable": True}),
    PUT,
    commit("two phases: the default key space and a team's", (DEFAULT, PAIR[0])),
    commit("two phases: two teams' key spaces", PAIR),
    commit("two phases: the same with an id", PAIR, has_id=True),
    commit("three phases: two teams' key spaces", PAIR, is_three_phase=True),
)


@dataclasses.dataclass
class Costs:
    """Of one operation, in all rounds."""

    seconds: list[float] = dataclasses.field(default_factory=list)
    entries: float = 0
    syncs: float = 0


def exchange(connection: socket.socket, request: bytes) -> bytes:
    """Does as little as HTTP allows, because the client's own time would hide differences."""
    connection.sendall(request)
    response = b""
    while True:
        received = connection.recv(1 << 16)
        expect(received != b"", "a node has closed the connection")
        response += received
        head, separator, body = response.partition(b"\r\n\r\n")
        if separator and len(body) >= int(CONTENT_LENGTH.findall(head)[0]):
            return response


def latencies(host: str, operation: Operation, count: int) -> list[float]:
    prefix = time.monotonic_ns()
    bodies = (json.dumps(operation.body(f"{prefix}-{number}")) for number in range(count))
    requests = [f"POST {operation.path} HTTP/1.1\r\nhost: {host}\r\ncontent-length: {len(it)}\r\n\r\n{it}".encode()
                for it in bodies]
    seconds = []
    with socket.create_connection((host, PORTS[DEFAULT]), RESPONSE_SECONDS) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for request in requests:
            began = time.perf_counter()
            response = exchange(connection, request)
            seconds.append(time.perf_counter() - began)
            is_done = operation.path != COMMIT_PATH or b'"committed":true' in response
            if not (response.startswith(b"HTTP/1.1 200") and is_done):
                raise Failed(f"{operation.name}: {response!r}")
    return seconds


def counters(cluster: Cluster) -> tuple[float, float]:
    """The entries of all key spaces and the fsyncs of all nodes, once everything is cleaned up."""
    await_nothing_left(cluster)
    entries = sum(gauge(cluster, ENTRIES, key_space, cluster.members) for key_space in (DEFAULT, *PAIR))
    return entries, sum(gauge(cluster, SYNCS, DEFAULT, [node]) for node in cluster.members)


def measure_costs(cluster: Cluster, rounds: int, requests: int) -> list[list[str]]:
    costs = {operation: Costs() for operation in OPERATIONS}
    for _ in range(rounds):
        for operation, cost in costs.items():
            entries, syncs = counters(cluster)
            for node in cluster.members:
                cost.seconds += latencies(cluster.host(node), operation, requests)
            entries_after, syncs_after = counters(cluster)
            cost.entries += entries_after - entries
            cost.syncs += syncs_after - syncs
    put_seconds = statistics.median(costs[PUT].seconds)
    rows = [["operation", "p50, µs", "p99, µs", "p50 relative to a put", "entries", "fsyncs"]]
    for operation, cost in costs.items():
        p50, p99 = statistics.median(cost.seconds), statistics.quantiles(cost.seconds, n=100)[-1]
        rows.append([operation.name, f"{p50 * 1e6:,.0f}", f"{p99 * 1e6:,.0f}", f"{p50 / put_seconds:.2f}",
                     *(f"{it / len(cost.seconds):.1f}" for it in (cost.entries, cost.syncs))])
    return rows


@dataclasses.dataclass(frozen=True)
class Locked:
    """From the failure until every key could be read."""

    seconds: float
    has_outlasted_outage: bool

    def __str__(self) -> str:
        return f"{self.seconds:.1f} s" + (", until the nodes were back" if self.has_outlasted_outage else "")


def lock_keys(load: Load, victims: Sequence[str], outage_seconds: float) -> Locked | None:
    """Kills nodes under load, and starts them again once the keys are unlocked, or after `outage_seconds`."""
    cluster, hosts = load.cluster, replica_hosts(load.cluster)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        with load.running():
            cluster.kill(*victims)
            killed = time.monotonic()
            unlocked = pool.submit(load.unlocked_at, ASKED, get)
            has_intents = load.has_intents(hosts)
        _, waiting = concurrent.futures.wait([unlocked], outage_seconds)
        cluster.start(*victims)
        locked = Locked(unlocked.result() - killed, bool(waiting))
    await_key_spaces(cluster)
    load.check_at(ASKED)
    await_nothing_left(cluster)
    return locked if has_intents else None


def measure_locks(cluster: Cluster, rounds: int, outage_seconds: float) -> list[list[str]]:
    def longest(victims: Sequence[str], is_three_phase: bool) -> Locked:
        def attempt() -> Locked | None:
            return lock_keys(Load(cluster, victims[0], is_three_phase), victims, outage_seconds)

        return max((until_caught(attempt) for _ in range(rounds)), key=lambda it: it.seconds)

    rows = [["keys stay locked after `kill -9` of", "two phases", "three phases"]]
    for failure, victims in FAILURES.items():
        two, three = longest(victims, is_three_phase=False), longest(victims, is_three_phase=True)
        expect(not three.has_outlasted_outage, f"three phases do not unlock the keys without {failure}")
        rows.append([failure, str(two), str(three)])
    return rows


def print_table(rows: list[list[str]]) -> None:
    head, *others = (f"| {' | '.join(row)} |" for row in rows)
    print(head, "|" + "---|" * len(rows[0]), *others, "", sep="\n", flush=True)


@contextlib.contextmanager
def nodes(arguments: argparse.Namespace, size: int, empty: Sequence[str] = ()) -> Iterator[Cluster]:
    with (benchmark(arguments.synod, arguments.consensus, arguments.directory) as run,
          commit_cluster(run, PAIR, empty, size) as cluster):
        yield cluster


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--requests", type=int, default=500,
                        help="of each operation, to each node, in each round; default: %(default)s")
    parser.add_argument("--outage", type=float, default=15, metavar="SECONDS",
                        help="how long killed nodes stay down if keys stay locked; default: %(default)s")
    parser.add_argument("--consensus", choices=("raft", "paxos"), default="raft", help="default: %(default)s")
    parser.add_argument("--directory", default=TARGET, help="for the nodes' data, on a real disk; default: %(default)s")
    parser.add_argument("--synod", default=TARGET / "release" / "synod", help="the binary; default: %(default)s")
    arguments = parser.parse_args()
    if min(arguments.rounds, arguments.requests, arguments.outage) <= 0:
        parser.error("--rounds, --requests and --outage take numbers above 0")
    if not os.path.exists(arguments.synod):
        parser.error(f"{arguments.synod} does not exist: run `cargo build --release -p synod` first")
    if not os.path.isdir(arguments.directory):
        parser.error(f"{arguments.directory} is not a directory")
    return arguments


def main() -> None:
    arguments = parse()
    try:
        with nodes(arguments, 3) as cluster:
            print_table(measure_costs(cluster, arguments.rounds, arguments.requests))
        with nodes(arguments, 5, EMPTY) as cluster:
            print_table(measure_locks(cluster, arguments.rounds, arguments.outage))
    except Failed as failure:
        raise SystemExit(f"failed: {failure}") from failure
    print("Every commit took effect in both key spaces or in none, as its client was told.")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures tables on this machine, beside etcd and dynalite.

docs/reference/figures/tables.md describes the method. The part `scale` needs root, and version 1 of cgroups.
"""

import argparse
import asyncio
import collections
import concurrent.futures
import contextlib
import dataclasses
import http.client
import itertools
import json
import os
import pathlib
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])
from bench.key_spaces import quota
from tests.harness.checks import expect, in_parallel, wait_for
from tests.harness.cluster import DYNAMODB_PORT, ROOT_USER, Cluster
from tests.harness.installs import npm_program
from tests.harness.paths import TARGET
from tests.harness.processes import started
from tests.harness.run import Run, benchmark
from tests.harness.s3 import AccessKey
from tests.tables.client import Dynamo, dynamo, item
from tests.tables.shards import create_apart

TABLE, CLIENTS, KEYS, ANY_KEY = "synod-bench", 64, 10_000, AccessKey("any", "any")
DYNALITE = pathlib.Path(sys.path[0], "tests/tables/programs/peers/dynalite.mjs")
Figures = Iterator[tuple[str, float]]


def load(run: Run, endpoints: list[str], kind: str, seconds: int, *flags: str, keys: int = KEYS,
         key: AccessKey = ANY_KEY) -> Any:
    workload = run.directory / f"{kind}-{keys}.toml"
    workload.write_text(f"keys = {keys}\nvalue_bytes = 256\ntransaction_keys = {min(keys, 2)}\n[mix]\n{kind} = 1\n")
    words = [run.synod, "bench", f"--endpoints={','.join(endpoints)}", f"--workload={workload}", f"--seconds={seconds}",
             "--keep-keys", "--timeout=20", "--output=json", *flags]
    # The command also fails if it doubts its latencies.
    ended = subprocess.run(words, capture_output=True, text=True, check=False,
                           env={**os.environ, "AWS_ACCESS_KEY_ID": key.id, "AWS_SECRET_ACCESS_KEY": key.secret})
    expect('"result"' in ended.stdout, ended.stderr)
    result = json.loads(ended.stdout)["result"]
    expect(not result["failures"], f"requests have failed: {result['failures']}")
    return result


def on_table(run: Run, cluster: Cluster, kind: str, seconds: int, *flags: str, keys: int = KEYS) -> Any:
    return load(run, cluster.addresses(DYNAMODB_PORT), kind, seconds, "--protocol=dynamodb", *flags, keys=keys,
                key=cluster.key or ANY_KEY)


@contextlib.contextmanager
def running(run: Run, size: int = 3) -> Iterator[Cluster]:
    """Nodes that verify signatures and rights."""
    with run.cluster(ports=("dynamodb",), size=size) as cluster:
        cluster.enable_authentication()
        yield cluster


@contextlib.contextmanager
def etcd(run: Run, binary: str) -> Iterator[list[str]]:
    clients, peers = ([f"http://127.0.0.1:{first + it}" for it in range(3)] for first in (23790, 23890))
    with contextlib.ExitStack() as stack:
        for number, (client, peer) in enumerate(zip(clients, peers, strict=True)):
            words = [binary, f"--name=e{number}", f"--data-dir={run.directory}/e{number}", "--log-level=error",
                     f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                     f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                     "--initial-cluster=" + ",".join(f"e{at}={it}" for at, it in enumerate(peers))]
            stack.enter_context(started([*words], run.directory / f"e{number}.log"))
        wait_for("etcd serves", lambda: all(
            subprocess.call([run.synod, "put", "ready", "1", f"--endpoints={it}"], stderr=subprocess.DEVNULL) == 0
            for it in clients))
        yield clients


def throughput(run: Run, options: argparse.Namespace) -> Figures:
    seconds, closed = options.seconds, f"--clients={CLIENTS}"
    with running(run) as cluster:
        put, get, update = (on_table(run, cluster, it, seconds, closed)["per_second"]
                            for it in ("update", "read", "read_modify_write"))
        yield from {"PutItem a second": put, "GetItem a second": get, "UpdateItem a second": update}.items()
        hot = on_table(run, cluster, "read_modify_write", seconds, closed, keys=1)["per_second"]
        yield "one hot counter, to distinct items", hot / update
        dynamo(cluster).call("DeleteTable", TableName=TABLE)
        dynamo(cluster).create(TABLE, "id:S", indexes={"by-a": ("a:N",), "by-b": ("b:N",)})
        yield "PutItem with two indexes, to none", on_table(run, cluster, "update", seconds, closed)["per_second"] / put
    with etcd(run, options.etcd) as endpoints:
        for name, kind, ours in (
            ("PutItem", "update", put),
            ("GetItem", "read", get),
            ("UpdateItem", "transaction", update),
        ):
            yield f"{name}, to etcd's {kind}", ours / load(run, endpoints, kind, seconds, closed)["per_second"]
    program = npm_program(TARGET / "tests" / "tables" / "dynalite", DYNALITE)
    with started([*program, "23700"], run.directory / "dynalite.log"):
        wait_for("dynalite listens", lambda: socket.socket().connect_ex(("127.0.0.1", 23700)) == 0)
        for name, kind, ours in (("PutItem", "update", put), ("GetItem", "read", get)):
            theirs = load(run, ["127.0.0.1:23700"], kind, seconds, closed, "--protocol=dynamodb", keys=KEYS // 5)
            yield f"{name}, to dynalite's", ours / theirs["per_second"]


def cpu_micros(run: Run, cluster: Cluster, protocol: str, seconds: int) -> dict[str, float]:
    """The CPU time of all nodes for one write and for one read."""
    pids = ",".join(str(process.pid) for process in cluster.processes.values())
    flags = [f"--clients={CLIENTS}", f"--pids={pids}"]
    micros = {}
    for kind, more in (("update", []), ("read", ["--reuse-keys"])):
        if protocol == "dynamodb":
            result = on_table(run, cluster, kind, seconds, *flags, *more)
        else:
            result = load(run, cluster.addresses(), kind, seconds, f"--user={':'.join(ROOT_USER)}", *flags, *more)
        micros[kind] = result["cpu_micros_per_operation"]
    return micros


def cpu(run: Run, options: argparse.Namespace) -> Figures:
    with running(run) as cluster:
        items = cpu_micros(run, cluster, "dynamodb", options.seconds)
    with running(dataclasses.replace(run, synod=options.synod_for_keys or run.synod)) as cluster:
        keys = cpu_micros(run, cluster, "etcd", options.seconds)
    for kind, of_item, of_key in (("update", "PutItem", "put"), ("read", "GetItem", "get")):
        yield f"CPU time of a {of_item}, µs", items[kind]
        yield f"CPU time of a key's {of_key}, µs", keys[kind]
        yield f"CPU time of a {of_item}, to a key's {of_key}", items[kind] / keys[kind]


def timed(client: Dynamo, operation: str, request: Callable[[int], Any], goes_on: Callable[[int], bool]) -> list[float]:
    """The latencies of consecutive requests on one connection, in milliseconds."""
    taken: list[float] = []
    with contextlib.closing(http.client.HTTPConnection(client.host, client.port)) as connection:
        while goes_on(len(taken)):
            body = json.dumps(request(len(taken))).encode()
            headers, began = client.headers(operation, body), time.perf_counter()
            connection.request("POST", "/", body, headers)
            response = connection.getresponse()
            text = response.read()
            taken.append((time.perf_counter() - began) * 1000)
            expect(response.status == 200, text.decode())
    return taken


def median(cluster: Cluster, operation: str, request: Callable[[int], Any]) -> float:
    return statistics.median(it for name in cluster.members
                             for it in timed(dynamo(cluster, name), operation, request, lambda done: done < 200))


def put(table: str, number: int) -> Any:
    return {"TableName": table, "Item": item(id=str(number), v="v" * 256)}


def latency(run: Run, options: argparse.Namespace) -> Figures:
    with running(run) as cluster:
        create_apart(cluster, "first", "second")
        alone = median(cluster, "PutItem", lambda it: put("first", it))
        both = median(cluster, "TransactWriteItems", lambda it: {
            "ClientRequestToken": str(time.monotonic_ns()),
            "TransactItems": [{"Put": put("first", it)}, {"Put": put("second", it)}]})
        yield from {"PutItem of one client, ms": alone, "a commit over two groups, to that": both / alone}.items()
        on_table(run, cluster, "update", 1, "--clients=1", keys=10 * KEYS)
        end = time.monotonic() + options.seconds
        before = timed(dynamo(cluster), "PutItem", lambda it: put(TABLE, it), lambda _: time.monotonic() < end)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            split = pool.submit(cluster.run, "table", "split", TABLE, "--groups=3")
            during = timed(dynamo(cluster), "PutItem", lambda it: put(TABLE, it), lambda _: not split.done())
        split.result()
        p99 = [statistics.quantiles(it, n=100)[-1] for it in (before, during)]
        yield "p99 during two moves, to before", p99[1] / p99[0]
        yield "the slowest put meanwhile, freezes included, ms", max(during)
        yield "items moved a second", 10 * KEYS * 2 / 3 / sum(during) * 1000


async def repeat(client: Dynamo, operation: str, request: Callable[[], Any], end: float) -> int:
    """Returns how many requests one client has made. It takes little CPU time, and nobody verifies its signature."""
    reader, writer = await asyncio.open_connection(client.host, client.port)
    done = 0
    while time.monotonic() < end:
        body = json.dumps(request())
        writer.write(f"POST / HTTP/1.1\r\nHost: {client.host}\r\nX-Amz-Target: DynamoDB_20120810.{operation}\r\n"
                     f"Content-Type: application/x-amz-json-1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        head = (await reader.readuntil(b"\r\n\r\n")).lower()
        text = await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0]))
        expect(head.startswith(b"http/1.1 200"), text.decode())
        done += 1
    writer.close()
    return done


def rates(cluster: Cluster, clients: list[tuple[str, Callable[[], Any]]], seconds: int) -> list[float]:
    """The requests a second of each client. One that fails ends the run."""
    async def run_all() -> list[int]:
        end = time.monotonic() + seconds
        nodes = itertools.cycle(cluster.members)
        return await asyncio.gather(*(repeat(dynamo(cluster, next(nodes)), *client, end) for client in clients))

    return [done / seconds for done in asyncio.run(run_all())]


def hot(run: Run, options: argparse.Namespace) -> Figures:
    def sale(table: str) -> Any:
        return {"TableName": table, "Key": item(id="ticket"), "UpdateExpression": "ADD sold :one",
                "ExpressionAttributeValues": {":one": {"N": "1"}}}

    def buyer(products: str) -> tuple[str, Callable[[], Any]]:
        def order() -> Any:
            number = str(next(numbers))
            writes = [{"Put": {"TableName": "orders", "Item": item(id=number)}}, {"Update": sale(products)}]
            return {"ClientRequestToken": number, "TransactItems": writes}

        return "TransactWriteItems", order

    numbers = itertools.count()
    with run.cluster(ports=("dynamodb",), user=None) as cluster:
        create_apart(cluster, "orders", "far")
        dynamo(cluster).create("near", "id:S")
        one, two = (sum(rates(cluster, [buyer(it)] * CLIENTS, options.seconds)) for it in ("near", "far"))
        yield from {"orders of one product a second, in one group": one, "in two groups, to that": two / one}.items()
        both, *plain = rates(cluster, [buyer("far"), *[("UpdateItem", lambda: sale("far"))] * 16], options.seconds)
        yield "one buyer over two groups, to one of 16 who update the product", both / statistics.mean(plain)


def newest(run: Run, _: argparse.Namespace) -> Figures:
    with running(run) as cluster:
        client = dynamo(cluster)
        client.create("events", "id:S", "at:N")

        def query(count: int) -> float:
            def fill(first: int) -> None:
                puts = [
                    {"Put": {"TableName": "events", "Item": item(id=str(count), at=first + it)}} for it in range(100)
                ]
                client.call("TransactWriteItems", TransactItems=puts)

            in_parallel(fill, range(0, count, 100), 4)
            return median(cluster, "Query", lambda _: {
                "TableName": "events", "KeyConditionExpression": "id = :id", "ScanIndexForward": False, "Limit": 1,
                "ExpressionAttributeValues": {":id": {"S": str(count)}}})

        few = query(100)
        yield "the newest of a million items, to that of a hundred", query(1_000_000) / few


def scale(run: Run, options: argparse.Namespace) -> Figures:
    per_second = {}
    for size in (3, 9):
        with contextlib.ExitStack() as stack:
            limits = [stack.enter_context(quota(f"table-{it}", 0.1)) for it in range(size)]
            cluster = stack.enter_context(running(run, size))
            on_table(run, cluster, "update", 1, "--clients=1")
            cluster.run("table", "split", TABLE, f"--groups={size}")
            for limit, process in zip(limits, cluster.processes.values(), strict=True):
                limit(process)
            result = on_table(
                run, cluster, "update", 3 * options.seconds, f"--clients={CLIENTS * size}", "--reuse-keys"
            )
            per_second[size] = result["per_second"]
        yield f"PutItem a second, {size} nodes with a tenth of a core each", per_second[size]
    yield "nine nodes, to three", per_second[9] / per_second[3]


def main() -> None:
    parts = {it.__name__: it for it in (throughput, cpu, latency, hot, newest, scale)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--rounds", type=int, default=3, help="each on new clusters")
    parser.add_argument("--seconds", type=int, default=3, help="of each load")
    parser.add_argument("--directory", default=TARGET, help="for the nodes' data, on a real disk")
    parser.add_argument("--synod", default=TARGET / "release" / "synod", help="the binary")
    parser.add_argument("--synod-for-keys", type=os.path.abspath, metavar="PROGRAM",
                        help="for the part `cpu`: another binary, whose keys are compared with the items of --synod")
    parser.add_argument("--etcd", default="etcd", help="its binary, as from bench/fetch-etcd.sh")
    options, figures = parser.parse_args(), collections.defaultdict(list)
    for part in options.parts * options.rounds:
        with benchmark(options.synod, "raft", options.directory) as run:
            for name, value in parts[part](run, options):
                run.say(f"{name}: {value:.2f}")
                figures[name].append(value)
    print("| | median | range |\n|---|---|---|")
    for name, values in figures.items():
        print(f"| {name} | {statistics.median(values):.2f} | {min(values):.2f} to {max(values):.2f} |")


if __name__ == "__main__":
    main()

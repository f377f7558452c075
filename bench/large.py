#!/usr/bin/env python3
"""Measures what takes longer with more data: a restart, replacing a member under load, a backup and a restore.

One member is loaded, which takes a third of the CPU time. All items stay in one group, which is the slowest case.
"""

import argparse
import asyncio
import concurrent.futures
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Iterator
from typing import Any

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from tests.harness.checks import Failed, eventually, expect, wait_for
from tests.harness.cluster import BUCKET, CLIENT_PORT, DYNAMODB_PORT, EXISTING, S3_PORT, Cluster
from tests.harness.paths import TARGET
from tests.harness.run import Run, benchmark
from tests.harness.s3 import ANY_KEY
from tests.tables.client import dynamo, item

# Only ends a step that hangs.
STEP_SECONDS = 3600
# That of `synod bench`.
TABLE = "synod-bench"
ITEM_BYTES, ITEMS_PER_WRITE = 32, 100
# One object in ten is too large to be stored with its metadata.
INLINE_BYTES, CHUNKED_BYTES, CHUNKED_SHARE = 256, 5000, 10
LOAD_PER_SECOND = 300


@contextlib.contextmanager
def step(name: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    print(f"| {name} | {time.monotonic() - began:.1f} s |", flush=True)


def run_long(cluster: Cluster, *words: str, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run(cluster.command(*words, **options), cwd=cluster.directory, capture_output=True, text=True,
                          timeout=STEP_SECONDS, check=False)


def send_all(port: int, host: str, requests: Iterator[tuple[str, str]], clients: int) -> None:
    """Sends heads and bodies over many connections. It takes little CPU time, and nobody verifies signatures."""
    async def client() -> None:
        reader, writer = await asyncio.open_connection(host, port)
        for head, body in requests:
            writer.write(f"{head}\r\nHost: {host}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            response = (await reader.readuntil(b"\r\n\r\n")).lower()
            text = await reader.readexactly(int(response.partition(b"content-length:")[2].split()[0]))
            expect(response.startswith(b"http/1.1 200"), text.decode())
        writer.close()

    async def run_all() -> None:
        await asyncio.gather(*(client() for _ in range(clients)))

    asyncio.run(run_all())


def item_writes(items: int) -> Iterator[tuple[str, str]]:
    head = ("POST / HTTP/1.1\r\nX-Amz-Target: DynamoDB_20120810.TransactWriteItems\r\n"
            "Content-Type: application/x-amz-json-1.0")
    put = json.dumps({"Put": {"TableName": TABLE, "Item": item(id="NUMBER", value="v" * ITEM_BYTES)}})
    for first in range(0, items, ITEMS_PER_WRITE):
        numbers = range(first, min(first + ITEMS_PER_WRITE, items))
        yield head, f'{{"TransactItems": [{",".join(put.replace("NUMBER", str(it)) for it in numbers)}]}}'


def object_writes(objects: int) -> Iterator[tuple[str, str]]:
    for number in range(objects):
        size = INLINE_BYTES if number % CHUNKED_SHARE else CHUNKED_BYTES
        yield f"PUT /{BUCKET}/{number} HTTP/1.1", os.urandom(size // 2).hex()


def load(cluster: Cluster, items: int, objects: int) -> None:
    dynamo(cluster).create(TABLE, "id:S")
    with step(f"load {items:,} items"):
        send_all(DYNAMODB_PORT, cluster.host("n1"), item_writes(items), clients=8)
    with step(f"load {objects:,} objects"):
        send_all(S3_PORT, cluster.host("n1"), object_writes(objects), clients=128)


def await_ready(cluster: Cluster, name: str) -> None:
    def is_ready() -> None:
        cluster.expect_alive()
        try:
            urllib.request.urlopen(f"http://{cluster.host(name)}:{CLIENT_PORT}/readyz", timeout=10).close()
        except OSError as error:
            raise Failed(f"{name} is not ready: {error}") from error

    eventually(is_ready, STEP_SECONDS)


def count_items(cluster: Cluster) -> int:
    """0 while the replica that is asked has not counted its keys."""
    return int(dynamo(cluster).call("DescribeTable", TableName=TABLE)["Table"]["ItemCount"])


def await_counts(cluster: Cluster, items: int, objects: int) -> None:
    def are_counted() -> None:
        found = count_items(cluster)
        expect(found == items, f"the table has {found} items")

    eventually(are_counted, STEP_SECONDS)
    eventually(lambda: expect(cluster.report("status")["objects"] == objects, "objects are missing"))


def restart(cluster: Cluster, items: int, objects: int) -> None:
    for name, end in (("a stop", cluster.stop), ("a crash", cluster.kill)):
        end("n1")
        with step(f"start after {name}, until the keys are counted"):
            with step(f"start after {name}, until ready"):
                cluster.relaunch("n1")
                await_ready(cluster, "n1")
            await_counts(cluster, items, objects)


def join(cluster: Cluster, name: str) -> None:
    cluster.launch(name, cluster.synod, EXISTING)
    await_ready(cluster, name)
    eventually(lambda: cluster.run("member", "check", "--stop", name) if len(cluster.members) > 2 else "", STEP_SECONDS)


@contextlib.contextmanager
def under_load(cluster: Cluster, items: int) -> Iterator[None]:
    """Puts items into the large table, and prints their latency."""
    (cluster.directory / "load.toml").write_text(f"keys = {items}\nvalue_bytes = {ITEM_BYTES}\n[mix]\nupdate = 1\n")
    has_ended = threading.Event()

    def keep_loading() -> list[Any]:
        results = []
        while not has_ended.is_set():
            ended = run_long(cluster, "bench", "--protocol=dynamodb", "--workload=load.toml", "--reuse-keys",
                             "--keep-keys", f"--rate={LOAD_PER_SECOND}", "--seconds=10", "--output=json",
                             at=["n1", "n2"], port=DYNAMODB_PORT)
            results.append(json.loads(ended.stdout)["result"])
        return results

    with concurrent.futures.ThreadPoolExecutor() as pool:
        loading = pool.submit(keep_loading)
        try:
            yield
        finally:
            has_ended.set()
    worst_ms = max(result["from_intended_time_micros"]["p99"] for result in loading.result()) / 1000
    failures = [result["failures"] for result in loading.result() if result["failures"]]
    print(f"| the worst p99 of 10 s meanwhile; failures | {worst_ms:.0f} ms; {failures or 'none'} |", flush=True)


def measure(run: Run, items: int, objects: int) -> None:
    with run.cluster(f"--table-split-bytes={1 << 40}", size=1, ports=("s3", "dynamodb"), user=None) as cluster:
        load(cluster, items, objects)
        restart(cluster, items, objects)
        with step("grow from one member to three"):
            for name in ("n2", "n3"):
                eventually(lambda: cluster.enlist(name), STEP_SECONDS)
                join(cluster, name)
        cluster.kill("n3")
        cluster.wipe("n3")
        with under_load(cluster, items), step("replace a member under load, until it has all data"):
            eventually(lambda: cluster.run("member", "replace", "n3"))
            join(cluster, "n3")
        wait_for("the items are counted", lambda: count_items(cluster))
        items = count_items(cluster)
        with step("back up to a directory"):
            ended = run_long(cluster, "backup", "create", "backups")
            expect(ended.returncode == 0, ended.stderr)
        cluster.kill(*cluster.members)
        cluster.wipe(*cluster.members)
        cluster.members = ["n1"]
        with step("restore, until ready"):
            ended = run_long(cluster, "backup", "restore", "backups", "--data-dir=n1", "--name=n1",
                             f"--initial-advertise-peer-urls={cluster.peer_url('n1')}")
            expect(ended.returncode == 0, ended.stderr)
            cluster.launch("n1", cluster.synod)
            await_ready(cluster, "n1")
        await_counts(cluster, items, objects)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--items", type=int, default=10_000_000, help="their number")
    parser.add_argument("--objects", type=int, default=1_000_000, help="their number")
    parser.add_argument("--directory", default=TARGET, help="for the data; 15 GB at the default size")
    parser.add_argument("--synod", default=TARGET / "release" / "synod", help="the binary")
    options = parser.parse_args()
    os.environ.update(AWS_ACCESS_KEY_ID=ANY_KEY.id, AWS_SECRET_ACCESS_KEY=ANY_KEY.secret)
    print("| step | |\n|---|---|")
    with benchmark(options.synod, "raft", options.directory) as run:
        measure(run, options.items, options.objects)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures the time from an empty directory until each protocol has served a write, and the memory until then.

    bench/startup.py --directory DIRECTORY

`synod` is one node that applies a file of ten resources. `separate` is etcd, Kafka, MinIO and dynalite, started
together. Their clients create the one bucket, topic and table that they write to, and they have no users. The time
includes the formatting of Kafka's directory. Memory is the peak resident size, summed over the servers.
It includes the pages of their programs, so only a release build gives Synod's figure.
It needs `etcd`, Java with Maven, Node.js and micromamba.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import pathlib
import socket
import statistics
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from tests.apply import servers
from tests.harness import cargo
from tests.harness.checks import TIMEOUT_SECONDS, Failed, expect
from tests.harness.processes import free_ports, peak_bytes, started
from tests.harness.run import benchmark
from tests.harness.s3 import KIB, MIB, AccessKey, Gateway
from tests.streams.installs import java, library
from tests.streams.kafka import Kafka
from tests.tables.client import Dynamo
from tests.zookeeper.installs import kazoo

HOST = "127.0.0.1"
KEY = AccessKey("shop", "the secret of shop")
# Too large to be stored with the metadata.
FILE = bytes(64 * KIB)
POLL_SECONDS = 0.005
# As Kafka's own start script sets them.
KAFKA_OPTIONS = ("-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-Djava.net.preferIPv4Stack=true")

RESOURCES = f"""
bucket = [{{ name = "uploads", versioned = true, rules = [{{ name = "old", old-version-days = 7 }}] }},
          {{ name = "assets", public = true }}]
topic = [{{ name = "orders", partitions = 3 }}, {{ name = "payments" }},
         {{ name = "stock", config = {{ cleanup.policy = "compact" }} }}]
feed = [{{ name = "new-uploads", source = "s3://uploads/" }}]
table = [{{ name = "carts", partition-key = "id" }},
         {{ name = "sessions", partition-key = "id", time-to-live = "end" }}]

[[user]]
name = "shop"
password = "the password of shop"
access-keys = [{{ id = "{KEY.id}", secret = "{KEY.secret}" }}]
rights = [{{ allow = "readwrite", files = "uploads", table = "carts", topic = "orders" }}]

[[user]]
name = "reports"
access-keys = [{{ id = "reports", secret = "the secret of reports" }}]
rights = [{{ allow = "read", files = "uploads" }}]
"""


@dataclasses.dataclass(frozen=True)
class Result:
    # By protocol, since the start.
    seconds: dict[str, float]
    memory_bytes: int


def retry(attempt: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            attempt()
            return
        except (OSError, Failed):
            if time.monotonic() > deadline:
                raise
            time.sleep(POLL_SECONDS)


def await_port(port: int) -> None:
    """A client's own backoff would be measured otherwise."""
    # From another address: an attempt that drew the same port would connect to itself, and take it from the server.
    retry(lambda: socket.create_connection((HOST, port), source_address=("127.0.0.2", 0)).close())


def send(port: int, method: str, path: str, body: bytes) -> None:
    request = urllib.request.Request(f"http://{HOST}:{port}{path}", body, method=method)
    urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS).close()


def put_key(port: int) -> None:
    await_port(port)
    retry(lambda: send(port, "POST", "/v3/kv/put", b'{"key": "YQ==", "value": "Yg=="}'))


def put_object(port: int) -> None:
    await_port(port)
    retry(lambda: Gateway(HOST, port, KEY).request("PUT", "uploads/first", FILE).expect(200, "a put"))


def put_item(port: int) -> None:
    await_port(port)
    retry(lambda: Dynamo(HOST, port, KEY).put("carts", {"id": {"S": "first"}}))


def produce(port: int) -> None:
    """Kafka creates the topic for it."""
    await_port(port)
    errors = []
    producer = library("confluent_kafka").Producer({"bootstrap.servers": f"{HOST}:{port}"})
    producer.produce("orders", b"first", on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_SECONDS)
    expect(errors == [None], f"the message is not stored: {errors}")


def create_znode(port: int) -> None:
    await_port(port)
    client = kazoo("client").KazooClient(f"{HOST}:{port}")
    client.start(TIMEOUT_SECONDS)
    client.create("/first", b"first")
    client.stop()


def make_directory(port: int) -> None:
    await_port(port)
    retry(lambda: send(port, "PUT", "/webhdfs/v1/assets/first?op=MKDIRS", b""))


def time_writes(began: float, writes: dict[str, Callable[[], None]]) -> dict[str, float]:
    """Runs them all at once."""
    def timed(write: Callable[[], None]) -> float:
        write()
        return time.monotonic() - began

    with concurrent.futures.ThreadPoolExecutor(len(writes)) as pool:
        return dict(zip(writes, pool.map(timed, writes.values()), strict=True))


def measure_synod(synod: str, directory: pathlib.Path) -> Result:
    (directory / "resources.toml").write_text(RESOURCES)
    writes = {"client": put_key, "s3": put_object, "dynamodb": put_item, "kafka": produce, "zookeeper": create_znode,
              "webhdfs": make_directory}
    ports = dict(zip(writes, free_ports(len(writes)), strict=True))
    flags = [f"--listen-{protocol}-urls=http://{HOST}:{port}" for protocol, port in ports.items()]
    began = time.monotonic()
    with started([synod, "start", "--apply=resources.toml", f"--listen-peer-urls=http://{HOST}:0", *flags],
                 directory / "synod.log", cwd=directory) as node:
        seconds = time_writes(began, {name: functools.partial(writes[name], port) for name, port in ports.items()})
        return Result(seconds, peak_bytes(node))


def measure_separate(directory: pathlib.Path) -> Result:
    etcd_port, peer_port, s3_port, dynamodb_port = free_ports(4)

    def use_minio() -> None:
        await_port(s3_port)
        retry(lambda: Gateway(HOST, s3_port, KEY).request("PUT", "uploads").expect(200, "a new bucket"))
        put_object(s3_port)

    def use_dynalite() -> None:
        await_port(dynamodb_port)
        retry(lambda: Dynamo(HOST, dynamodb_port, KEY).create("carts", "id:S"))
        put_item(dynamodb_port)

    def use_kafka() -> None:
        kafka = Kafka(directory, 1, {}, KAFKA_OPTIONS)
        command = java("-Dlevel=INFO", "kafka.Kafka", kafka.file("n1", "properties"), options=KAFKA_OPTIONS)
        processes.append(stack.enter_context(started(command, directory / "kafka.log")))
        produce(int(kafka.brokers().rpartition(":")[2]))

    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        processes = [stack.enter_context(servers.etcd(directory, etcd_port, peer_port)),
                     stack.enter_context(servers.minio(directory, s3_port, KEY)),
                     stack.enter_context(servers.dynalite(directory, dynamodb_port))]
        writes = {"etcd": lambda: put_key(etcd_port), "minio": use_minio, "dynalite": use_dynalite, "kafka": use_kafka}
        seconds = time_writes(began, writes)
        return Result(seconds, sum(map(peak_bytes, processes)))


def install(systems: list[str]) -> None:
    """Keeps downloads and imports out of the measurements."""
    library("confluent_kafka")
    kazoo("client")
    if "separate" in systems:
        servers.minio_program()
        servers.dynalite_program()
        java()


def report(system: str, results: list[Result]) -> None:
    totals = [max(result.seconds.values()) for result in results]
    memory_mib = statistics.median(result.memory_bytes for result in results) / MIB
    parts = [f"{name} {statistics.median(it.seconds[name] for it in results):.2f} s" for name in results[0].seconds]
    print(f"{system}: median {statistics.median(totals):.2f} s ({min(totals):.2f} to {max(totals):.2f}), "
          f"{memory_mib:.0f} MiB; {', '.join(parts)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data")
    parser.add_argument("--rounds", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--systems", default="synod,separate", help="default: %(default)s")
    parser.add_argument("--synod", type=os.path.abspath, metavar="PROGRAM", help="by default, it is built")
    options = parser.parse_args()
    results: dict[str, list[Result]] = {system: [] for system in options.systems.split(",")}
    install(list(results))
    with benchmark(options.synod or cargo.synod(is_release=True), "raft", options.directory) as run:
        measure: dict[str, Callable[[pathlib.Path], Result]] = {
            "synod": functools.partial(measure_synod, run.synod), "separate": measure_separate}
        for _ in range(options.rounds):
            for system, found in results.items():
                found.append(measure[system](pathlib.Path(tempfile.mkdtemp(dir=run.directory))))
    for system, found in results.items():
        report(system, found)


if __name__ == "__main__":
    main()

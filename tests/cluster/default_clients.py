"""Each protocol's usual client with its default settings. It keeps writing, and notes when writes succeed."""

import contextlib
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, Self

from tests.files.clients import BUILD, SOURCES
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, need
from tests.harness.cluster import BUCKET, CLIENT_PORT, DYNAMODB_PORT, S3_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.installs import python_module
from tests.harness.processes import started
from tests.harness.s3 import ANY_KEY, KIB
from tests.streams.installs import library
from tests.zookeeper.installs import kazoo

PAUSE_SECONDS = 0.3
# Enough that each member has some.
CLIENTS_PER_PROTOCOL = 3
TABLE = TOPIC = "writes"

Write = Callable[[], object]


class Writer(threading.Thread):
    """Repeats a write during a `with` block."""

    def __init__(self, write: Write) -> None:
        super().__init__(daemon=True)
        self.write = write
        self.stops = threading.Event()
        # When each successful write began and ended.
        self.successes: list[tuple[float, float]] = []
        self.errors: list[Exception] = []

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stops.set()

    def run(self) -> None:
        while not self.stops.is_set():
            self.step()

    def step(self) -> None:
        began = time.monotonic()
        try:
            self.write()
            self.successes.append((began, time.monotonic()))
        # Each library has errors of its own, and an application would try again after all of them.
        except Exception as error:  # noqa: BLE001
            self.errors.append(error)
        self.stops.wait(PAUSE_SECONDS)

    def count_since(self, moment: float) -> int:
        return sum(began >= moment for began, _ in self.successes)

    def longest_pause(self, since: float) -> float:
        ends = [since, *(ended for _, ended in self.successes if ended > since)]
        return max(later - earlier for earlier, later in zip(ends, ends[1:], strict=False))


def etcd_writes(cluster: Cluster) -> list[Write]:
    need("etcdctl")
    command = ["etcdctl", "--endpoints", ",".join(cluster.addresses()), "put", "key", "value"]
    return [lambda: subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_SECONDS)]


def zookeeper_writes(cluster: Cluster, stack: contextlib.ExitStack) -> list[Write]:
    def connect(first: int) -> Write:
        addresses = cluster.addresses(ZOOKEEPER_PORT)
        client = kazoo("client").KazooClient(",".join(addresses[first:] + addresses[:first]), randomize_hosts=False)
        client.start(TIMEOUT_SECONDS)
        stack.callback(client.stop)
        client.ensure_path("/written")
        return lambda: client.set("/written", b"value")

    return [connect(first) for first in range(len(cluster.members))]


def kafka_writes(cluster: Cluster) -> list[Write]:
    def connect(partition: int) -> Write:
        producer = library("confluent_kafka").Producer({"bootstrap.servers": cluster.brokers(), "log_level": 0})

        def write() -> None:
            errors: list[object] = []
            producer.produce(TOPIC, b"value", partition=partition, on_delivery=lambda error, _: errors.append(error))
            producer.flush()
            expect(errors == [None], f"the message has failed: {errors}")

        return write

    cluster.run("topic", "create", TOPIC, f"--partitions={CLIENTS_PER_PROTOCOL}")
    return [connect(partition) for partition in range(CLIENTS_PER_PROTOCOL)]


def aws_clients(cluster: Cluster, stack: contextlib.ExitStack, service: str, port: int) -> list[Any]:
    """They reach the cluster through the proxy of the guides."""
    address = f"127.0.0.1:{port}"
    proxy = [cluster.synod, "proxy", "--tcp", f"--listen={address}", "--servers=" + ",".join(cluster.addresses(port)),
             "--policy=round-robin", "--check=/readyz", f"--check-port={CLIENT_PORT}"]
    log = cluster.directory / f"{service}-proxy.log"
    stack.enter_context(started([*proxy], log))
    eventually(lambda: expect("listening on" in log.read_text(), "the proxy does not listen"))
    boto3 = python_module(BUILD / "boto3", SOURCES / "boto3.txt", "boto3")
    return [boto3.client(service, "synod", endpoint_url=f"http://{address}", aws_access_key_id=ANY_KEY.id,
                         aws_secret_access_key=ANY_KEY.secret) for _ in range(CLIENTS_PER_PROTOCOL)]


def s3_writes(cluster: Cluster, stack: contextlib.ExitStack) -> list[Write]:
    def writes(client: Any) -> Write:
        return lambda: client.put_object(Bucket=BUCKET, Key=str(id(client)), Body=bytes(8 * KIB))

    return [writes(client) for client in aws_clients(cluster, stack, "s3", S3_PORT)]


def dynamodb_writes(cluster: Cluster, stack: contextlib.ExitStack) -> list[Write]:
    def writes(client: Any) -> Write:
        return lambda: client.put_item(TableName=TABLE, Item={"id": {"S": str(id(client))}})

    clients = aws_clients(cluster, stack, "dynamodb", DYNAMODB_PORT)
    clients[0].create_table(TableName=TABLE, BillingMode="PAY_PER_REQUEST",
                            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
                            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}])
    return [writes(client) for client in clients]


@contextlib.contextmanager
def writing(cluster: Cluster) -> Iterator[dict[str, list[Writer]]]:
    """The writers of each protocol."""
    with contextlib.ExitStack() as stack:
        writes = {"etcd": etcd_writes(cluster), "ZooKeeper": zookeeper_writes(cluster, stack),
                  "Kafka": kafka_writes(cluster), "S3": s3_writes(cluster, stack),
                  "DynamoDB": dynamodb_writes(cluster, stack)}
        yield {protocol: [stack.enter_context(Writer(write)) for write in each] for protocol, each in writes.items()}

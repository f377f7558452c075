"""A user who sends requests as fast as it can, with a client of each protocol."""

import contextlib
import dataclasses
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from tests.hadoop.webhdfs import webhdfs
from tests.harness.checks import TIMEOUT_SECONDS, expect, need
from tests.harness.cluster import BUCKET, CLIENT_PORT, POSTGRES_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.s3 import AccessKey
from tests.sagas.api import Coordinator
from tests.sagas.tools import base_url
from tests.swarming.etcd import Etcd
from tests.swarming.libraries import grpc, kafka, request_errors
from tests.tables.client import dynamo, item
from tests.transactions.topics import add_user
from tests.zookeeper.installs import kazoo

PORTS = ("zookeeper", "s3", "webhdfs", "kafka", "dynamodb")
# Limits hold on each member, so all clients use this one.
NODE = "n1"
TABLE = TOPIC = "flooded"
# A `PutRequest` for the key `k` and the value `v`.
PUT_REQUEST = b"\x0a\x01k\x12\x01v"

Request = Callable[[], object]


@dataclasses.dataclass
class App:
    """A user with all rights, whose password is its name. Its clients are closed with `stack`."""

    cluster: Cluster
    stack: contextlib.ExitStack
    name: str
    key: AccessKey
    saga_token: str

    def limit(self, *flags: str) -> None:
        self.cluster.run("user", "limit", self.name, *flags, at=NODE)

    def etcd(self) -> Etcd:
        client = Etcd(self.cluster.host(NODE), CLIENT_PORT, None, (self.name, self.name))
        self.stack.callback(client.close)
        return client

    def zookeeper(self, **options: Any) -> Any:
        session = kazoo("client").KazooClient(f"{self.cluster.host(NODE)}:{ZOOKEEPER_PORT}",
                                              auth_data=[("digest", f"{self.name}:{self.name}")], **options)
        session.start(TIMEOUT_SECONDS)
        self.stack.callback(session.stop)
        return session

    def kafka_settings(self) -> dict[str, Any]:
        return {"bootstrap.servers": self.cluster.brokers(), "log_level": 0, "security.protocol": "sasl_plaintext",
                "sasl.mechanism": "PLAIN", "sasl.username": self.name, "sasl.password": self.name}


def prepare(cluster: Cluster) -> None:
    """Enables authentication, and creates what the clients use."""
    cluster.enable_authentication()
    cluster.run("topic", "create", TOPIC, "--partitions=1")
    dynamo(cluster).create(TABLE, "id:S")


@contextlib.contextmanager
def application(cluster: Cluster, name: str) -> Iterator[App]:
    add_user(cluster, name)
    cluster.run("user", "grant-role", name, "root")
    with contextlib.ExitStack() as stack:
        yield App(cluster, stack, name, cluster.create_key(name), cluster.run("saga", "token", name).strip())


def grpc_client(app: App) -> Request:
    token = app.etcd().connection.headers["Authorization"]
    channel = app.stack.enter_context(grpc().insecure_channel(f"{app.cluster.host(NODE)}:{CLIENT_PORT}"))
    put = channel.unary_unary("/etcdserverpb.KV/Put")
    return lambda: put(PUT_REQUEST, metadata=[("token", token)], timeout=TIMEOUT_SECONDS)


def gateway_client(app: App) -> Request:
    client = app.etcd()
    return lambda: client.put("k", b"v")


def zookeeper_client(app: App) -> Request:
    session = app.zookeeper()
    return lambda: session.exists("/")


def s3_client(app: App) -> Request:
    gateway = app.cluster.gateway(NODE, app.key)
    return lambda: gateway.request("PUT", f"{BUCKET}/flooded", b"v").expect(200, "a put")


def webhdfs_client(app: App) -> Request:
    client = webhdfs(app.cluster, NODE).with_key(app.key)
    return lambda: client.request("GETFILESTATUS", f"/{BUCKET}").expect(200, "a status")


def kafka_client(app: App, **settings: Any) -> Request:
    def produce() -> None:
        errors: list[object] = []
        producer.produce(TOPIC, b"v", partition=0, on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        expect(errors == [None], f"the message has failed: {errors}")

    producer = kafka().Producer(app.kafka_settings() | settings)
    return produce


def dynamodb_client(app: App) -> Request:
    client = dynamo(app.cluster, NODE, app.key)
    return lambda: client.get(TABLE, item(id="1"))


def sagas_client(app: App) -> Request:
    coordinator = Coordinator(base_url(app.cluster, NODE), None, app.saga_token)
    return lambda: coordinator.query("absent")


def postgres_client(app: App) -> Request:
    def query() -> None:
        assert psql.stdin and psql.stdout
        print("SELECT 1;", file=psql.stdin, flush=True)
        expect(psql.stdout.readline() == "1\n", "the query has failed")

    need("psql")
    url = f"postgresql://{app.name}:{app.name}@{app.cluster.host(NODE)}:{POSTGRES_PORT}/synod"
    command = ["psql", "-XAt", "--set=ON_ERROR_STOP=1", url]
    psql = app.stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
    return query


CLIENTS: dict[str, Callable[[App], Request]] = {
    "grpc": grpc_client, "gateway": gateway_client, "zookeeper": zookeeper_client, "s3": s3_client,
    "webhdfs": webhdfs_client, "kafka": kafka_client, "dynamodb": dynamodb_client, "sagas": sagas_client,
    "postgres": postgres_client,
}


@dataclasses.dataclass
class Flood:
    began: float
    # When each request succeeded.
    successes: list[float] = dataclasses.field(default_factory=list)
    errors: list[str] = dataclasses.field(default_factory=list)


@contextlib.contextmanager
def flooding(clients: list[Request]) -> Iterator[Flood]:
    """Each client repeats its request during the block, also right after an error."""
    def repeat(request: Request) -> None:
        while not stops.is_set():
            try:
                request()
                flood.successes.append(time.monotonic())
            except errors as error:
                flood.errors.append(str(error))

    errors, stops = request_errors(), threading.Event()
    flood = Flood(time.monotonic())
    threads = [threading.Thread(target=repeat, args=(client,), daemon=True) for client in clients]
    for thread in threads:
        thread.start()
    try:
        yield flood
    finally:
        stops.set()
        for thread in threads:
            thread.join()

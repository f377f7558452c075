"""The connections of one application, and the node that it asks."""

import contextlib
import functools
import random
import tempfile
import threading
from collections.abc import Iterator
from typing import Any

from tests.checkers.history import NotDone
from tests.harness.checks import expect
from tests.harness.cluster import CLIENT_PORT, DYNAMODB_PORT, KAFKA_PORT, S3_PORT, ZOOKEEPER_PORT, Cluster, User
from tests.harness.s3 import AccessKey
from tests.sagas.api import Coordinator
from tests.sagas.tools import base_url
from tests.swarming.etcd import REQUEST_SECONDS, Etcd, GrpcEtcd
from tests.swarming.libraries import aws
from tests.zookeeper.installs import kazoo

# boto3 creates clients on one thread at a time.
CREATING = threading.Lock()
AWS_PORTS = {"s3": S3_PORT, "dynamodb": DYNAMODB_PORT, "dynamodbstreams": DYNAMODB_PORT}
ZOOKEEPER_SESSION_SECONDS = 6


@functools.cache
def aws_client(service: str, url: str, key: AccessKey, ca_file: str) -> Any:
    """It never retries, so that the history has each attempt."""
    config = aws("botocore.config").Config(retries={"total_max_attempts": 1}, connect_timeout=2,
                                           read_timeout=2 * REQUEST_SECONDS)
    return aws("boto3").client(service, "synod", endpoint_url=url, aws_access_key_id=key.id,
                               aws_secret_access_key=key.secret, verify=ca_file, config=config)


def aws_code(error: BaseException) -> str:
    """Empty unless it is an error response."""
    return str((getattr(error, "response", None) or {}).get("Error", {}).get("Code", ""))


@contextlib.contextmanager
def aws_outcome() -> Iterator[None]:
    """Raises `NotDone` for the errors of S3 and DynamoDB that say so."""
    try:
        yield
    except aws("botocore.exceptions").ClientError as error:
        details = error.response["ResponseMetadata"]
        is_s3 = "x-amz-request-id" in details["HTTPHeaders"]
        is_certain = details["HTTPHeaders"].get("synod-outcome") != "unknown"
        if details["HTTPStatusCode"] < 500 or (is_s3 and is_certain):
            raise NotDone(str(error)) from error
        raise


@contextlib.contextmanager
def ignoring(*codes: str) -> Iterator[None]:
    """Ends the block at one of these errors of S3 or DynamoDB."""
    try:
        yield
    except aws("botocore.exceptions").ClientError as error:
        if aws_code(error) not in codes:
            raise


class Client:
    """Belongs to one thread. The clients of Kafka and ZooKeeper choose their nodes by themselves."""

    def __init__(self, cluster: Cluster, node: str, chance: random.Random, uses_grpc: bool) -> None:
        self.cluster = cluster
        self.node = node
        self.chance = chance
        self.uses_grpc = uses_grpc
        self.connections: dict[tuple[str, int, User], Etcd] = {}
        self.stops = threading.Event()

    def expect_not_stopped(self) -> None:
        expect(not self.stops.is_set(), "the sessions stop")

    def close(self) -> None:
        for connection in self.connections.values():
            connection.close()
        self.connections.clear()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def nodes(self) -> list[str]:
        """Its node, and then the other members."""
        return [self.node, *(name for name in self.cluster.members if name != self.node)]

    def ca_file(self) -> str:
        return str(self.cluster.directory / "ca.pem")

    def run(self, *words: str) -> str:
        """Runs a command that must succeed at its node."""
        return self.cluster.run(*words, at=self.node, seconds=2 * REQUEST_SECONDS)

    def run_with_secret(self, *words: str, flag: str, secret: str) -> None:
        """The flag names a file with the secret."""
        with tempfile.NamedTemporaryFile("w", dir=self.cluster.directory) as file:
            file.write(secret)
            file.flush()
            self.run(*words, f"{flag}={file.name}")

    def add_user(self, name: str) -> None:
        """Unless it exists."""
        if name not in self.run("user", "list").split():
            self.run_with_secret("user", "add", name, flag="--new-password-file", secret="first password")

    def delete_user(self, name: str) -> None:
        if name in self.run("user", "list").split():
            self.run("user", "delete", name)

    def etcd(self, port: int = CLIENT_PORT, user: User = None) -> Etcd:
        """Without a user, it is the cluster's."""
        user = user or self.cluster.user
        place = (self.node, port, user)
        if place not in self.connections:
            host = self.cluster.host(self.node)
            if self.uses_grpc and not user:
                self.connections[place] = GrpcEtcd(host, port)
            else:
                self.connections[place] = Etcd(host, port, self.cluster.tls, user)
        return self.connections[place]

    def aws(self, service: str, key: AccessKey | None = None) -> Any:
        url = f"{self.scheme()}://{self.cluster.host(self.node)}:{AWS_PORTS[service]}"
        with CREATING:
            return aws_client(service, url, key or self.cluster.key, self.ca_file())

    def scheme(self) -> str:
        return "https" if self.cluster.has_tls else "http"

    def sagas(self, token: str) -> Coordinator:
        return Coordinator(base_url(self.cluster, self.node, self.scheme()), self.cluster.tls, token, REQUEST_SECONDS)

    def kafka_settings(self) -> dict[str, Any]:
        """With the short timeouts of docs/reference/failover.md."""
        settings: dict[str, Any] = {"bootstrap.servers": ",".join(self.cluster.addresses(KAFKA_PORT)), "log_level": 0,
                                    "socket.timeout.ms": 4000, "socket.connection.setup.timeout.ms": 2000,
                                    "reconnect.backoff.max.ms": 1000}
        if self.cluster.user:
            settings |= {"security.protocol": "sasl_plaintext", "sasl.mechanism": "PLAIN",
                         "sasl.username": self.cluster.user[0], "sasl.password": self.cluster.user[1]}
        if self.cluster.has_tls:
            settings |= {"security.protocol": "sasl_ssl", "ssl.ca.location": self.ca_file()}
        return settings

    @contextlib.contextmanager
    def zookeeper(self) -> Iterator[Any]:
        """A session that begins at the client's node."""
        hosts = ",".join(f"{self.cluster.host(name)}:{ZOOKEEPER_PORT}" for name in self.nodes())
        login = [("digest", ":".join(self.cluster.user))] if self.cluster.user else []
        tls = {"use_ssl": True, "ca": self.ca_file()} if self.cluster.has_tls else {}
        session = kazoo("client").KazooClient(hosts, timeout=ZOOKEEPER_SESSION_SECONDS, randomize_hosts=False,
                                              auth_data=login, connection_retry={"max_tries": -1, "max_delay": 1},
                                              **tls)
        try:
            session.start(2 * REQUEST_SECONDS)
            yield session
        finally:
            session.stop()
            session.close()

"""Clients that keep adding keys, files or messages, and can tell what is missing of the acknowledged ones."""

import contextlib
import itertools
from typing import Any

from tests.cluster.writers import Background, Client, encoded
from tests.harness.checks import Failed, wait_for
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.s3 import KIB, Content
from tests.streams.installs import library

# Between two writes, so that the nodes have CPU time left for copying.
PAUSE_SECONDS = 0.1
# What is not read after so long counts as missing, in this attempt.
READ_SECONDS = 10


class Load(Background):
    """Writes one numbered item after the other."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self.cluster, self.numbers = cluster, itertools.count()
        self.acknowledged: list[int] = []

    def write(self, number: int) -> None:
        """Adds the number to `acknowledged` once the cluster has acknowledged it."""
        raise NotImplementedError

    def read(self, numbers: set[int]) -> set[int]:
        """Those that the cluster serves with the right content."""
        raise NotImplementedError

    def step(self) -> None:
        with contextlib.suppress(Failed, OSError):
            self.write(next(self.numbers))
        self.stops.wait(PAUSE_SECONDS)

    def await_more(self, count: int) -> None:
        wanted = len(self.acknowledged) + count
        wait_for(f"{type(self).__name__} has its writes acknowledged", lambda: len(self.acknowledged) >= wanted)

    def missing(self) -> set[int]:
        numbers = set(self.acknowledged)
        return numbers - self.read(numbers)


class KeyLoad(Load):
    def __init__(self, cluster: Cluster, port: int) -> None:
        super().__init__(cluster)
        self.client = Client(cluster, port)

    def write(self, number: int) -> None:
        self.client.ask("put", {"key": encoded(f"load/{number}"), "value": encoded(str(number))})
        self.acknowledged.append(number)

    def read(self, numbers: set[int]) -> set[int]:
        ended = self.cluster.attempt("get", "--prefix", "load/", port=self.client.port, seconds=READ_SECONDS)
        lines = set(ended.stdout.splitlines())
        return {it for it in numbers if f"load/{it}\t{it}" in lines}


class FileLoad(Load):
    """Each file is one chunk."""

    @staticmethod
    def content(number: int) -> Content:
        return Content(str(number), 5 * KIB)

    def write(self, number: int) -> None:
        gateways = self.cluster.gateways()
        gateways[number % len(gateways)].put(f"{BUCKET}/{number}", self.content(number)).expect(200, "a put")
        self.acknowledged.append(number)

    def read(self, numbers: set[int]) -> set[int]:
        gateway = self.cluster.gateway(self.cluster.running()[0])
        return {it for it in numbers if gateway.request("GET", f"{BUCKET}/{it}").body == self.content(it).whole()}


class MessageLoad(Load):
    """Writes to a partition in each data group of five members."""

    topic, partitions = "load", 5

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.kafka = library("confluent_kafka")
        self.settings = {"bootstrap.servers": cluster.brokers(), "log_level": 0, "reconnect.backoff.max.ms": 500}
        cluster.run("topic", "create", self.topic, f"--partitions={self.partitions}")
        self.producer = self.kafka.Producer(self.settings)

    def write(self, number: int) -> None:
        def note(error: Any, _: Any) -> None:
            if error is None:
                self.acknowledged.append(number)

        self.producer.produce(self.topic, str(number), partition=number % self.partitions, on_delivery=note)
        self.producer.poll(0)

    def read(self, numbers: set[int]) -> set[int]:
        found = set[int]()
        settings = self.settings | {"group.id": "load", "enable.auto.commit": False}
        with contextlib.closing(self.kafka.Consumer(settings)) as consumer:
            consumer.assign([self.kafka.TopicPartition(self.topic, it, 0) for it in range(self.partitions)])
            for _ in range(READ_SECONDS):
                found |= {int(it.value()) for it in consumer.consume(len(numbers), 1) if not it.error()}
                if numbers <= found:
                    break
        return found

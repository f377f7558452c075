"""Kafka's producers and consumers, as several workloads use them."""

import contextlib
import dataclasses
import time
from collections.abc import Iterator
from typing import Any

from tests.checkers.logs import Position, check_once
from tests.checkers.payloads import value_of
from tests.harness.checks import Failed, expect
from tests.swarming.clients import Client
from tests.swarming.libraries import kafka

# Longer than a client needs to leave a paused node.
WAIT_SECONDS = 20


def producer(client: Client, more: dict[str, Any] | None = None) -> Any:
    settings = {"enable.idempotence": True, "message.timeout.ms": WAIT_SECONDS * 1000, "request.timeout.ms": 4000}
    return kafka().Producer(client.kafka_settings() | settings | (more or {}))


def logs_in(settings: dict[str, Any]) -> bool:
    """Whether a new client is served. librdkafka also takes a connection that ends during the login for a refusal."""
    errors: list[Any] = []
    opened = kafka().Producer(settings | {"error_cb": errors.append})
    # A request outlasts a refusal, so the first ones are short.
    for seconds in (0.25, 0.5, 1, 2, 4, 8):
        with contextlib.suppress(kafka().KafkaException):
            opened.list_topics(timeout=seconds)
            return True
        opened.poll(0)
        if any(error.code() == kafka().KafkaError._AUTHENTICATION for error in errors):
            return False
    raise Failed(f"a login gets no response: {errors[-1:]}")


@contextlib.contextmanager
def consumer(client: Client, more: dict[str, Any] | None = None) -> Iterator[Any]:
    settings = {"group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 200,
                "auto.offset.reset": "error"}
    with contextlib.closing(kafka().Consumer(client.kafka_settings() | settings | (more or {}))) as opened:
        yield opened


def next_message(client: Client, opened: Any) -> Any:
    deadline = time.monotonic() + WAIT_SECONDS
    while (message := opened.poll(1)) is None:
        client.expect_not_stopped()
        expect(time.monotonic() < deadline, "no message arrives")
    if message.error() and message.error().code() != kafka().KafkaError._PARTITION_EOF:
        raise kafka().KafkaException(message.error())
    return message


def next_messages(client: Client, opened: Any) -> list[Any]:
    """Waits for one, and adds those that have arrived with it."""
    messages = [next_message(client, opened)]
    while (message := opened.poll(0)) is not None:
        # The next call reports an error that lasts.
        if not message.error():
            messages.append(message)
    return messages


def position_of(message: Any) -> Position:
    return message.partition(), message.offset()


@dataclasses.dataclass(frozen=True)
class Topic:
    name: str
    partitions: int

    def create(self, client: Client, *flags: str) -> None:
        if not self.exists(client):
            client.cluster.run("topic", "create", self.name, f"--partitions={self.partitions}", *flags)

    def exists(self, client: Client) -> bool:
        return self.name in client.cluster.run("topic", "list").split()

    def delete(self, client: Client) -> None:
        if self.exists(client):
            client.cluster.run("topic", "delete", self.name)

    def at(self, offset: int) -> list[Any]:
        return [kafka().TopicPartition(self.name, partition, offset) for partition in range(self.partitions)]

    def send(self, sender: Any, partition: int, value: bytes | None, key: str | None = None) -> Position:
        """Waits for the acknowledgement."""
        reports: list[tuple[Any, Any]] = []
        sender.produce(self.name, value, key, partition, on_delivery=lambda *report: reports.append(report))
        try:
            sender.flush(2 * WAIT_SECONDS)
        except SystemError as wrapper:
            # confluent-kafka calls `on_delivery` while it raises the fatal error of a fenced producer.
            raise wrapper.__cause__ or wrapper from None
        expect(bool(reports), "a message gets no response")
        error, message = reports[0]
        if error:
            raise kafka().KafkaException(error)
        return position_of(message)

    def read(self, client: Client) -> list[Any]:
        """All committed messages. Those of a partition are in order."""
        messages = []
        ended: set[int] = set()
        deadline = time.monotonic() + 3 * WAIT_SECONDS
        with consumer(client, {"enable.partition.eof": True}) as reader:
            reader.assign(self.at(kafka().OFFSET_BEGINNING))
            while len(ended) < self.partitions:
                expect(time.monotonic() < deadline, f"{self.name} has no end")
                message = next_message(client, reader)
                if message.error():
                    ended.add(message.partition())
                else:
                    messages.append(message)
        return messages

    def values(self, client: Client) -> list[str]:
        """Of a topic that must not have any message twice."""
        values = [value_of(message.value()) for message in self.read(client)]
        check_once(values)
        return values

    def newest_by_key(self, client: Client) -> dict[str, str]:
        newest = {message.key().decode(): message.value() for message in self.read(client)}
        return {key: value_of(data) for key, data in newest.items() if data is not None}

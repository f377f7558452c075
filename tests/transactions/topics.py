"""Commits through the Python package, and their messages as librdkafka reads them."""

import contextlib
import dataclasses
import json
from collections.abc import Iterator
from typing import Any

from synod import Client
from tests.harness.checks import eventually, expect
from tests.harness.cluster import REFUSED, Cluster
from tests.streams.installs import library

ALL_PORTS = ("s3", "webhdfs", "kafka", "zookeeper")


@dataclasses.dataclass(frozen=True)
class Message:
    partition: int
    key: str | None
    value: str | None
    headers: list[tuple[str, bytes | None]]

    @property
    def revision(self) -> int:
        return int(dict(self.headers)["synod-revision"] or 0)

    @property
    def event(self) -> Any:
        """The record of S3's notification."""
        (record,) = json.loads(self.value or "")["Records"]
        return record


def client(cluster: Cluster, **options: Any) -> Client:
    return Client(cluster.addresses(), **{"user": cluster.user, "tls": cluster.tls, "timeout": 60, **options})


@contextlib.contextmanager
def consumer(cluster: Cluster, group: str = "readers") -> Iterator[Any]:
    settings = {"bootstrap.servers": cluster.brokers(), "group.id": group, "enable.auto.commit": False, "log_level": 0,
                "enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 10}
    with contextlib.closing(library("confluent_kafka").Consumer(settings)) as it:
        yield it


def place(topic: str, partition: int, *more: object) -> Any:
    return library("confluent_kafka").TopicPartition(topic, partition, *more)


def messages(cluster: Cluster, topic: str) -> list[Message]:
    """All that the topic has now, by partition and offset. It only fetches, and does not ask for the ends."""
    found = []
    with consumer(cluster) as reader:
        left = set(reader.list_topics(topic, 60).topics[topic].partitions)
        reader.assign([place(topic, it, 0) for it in left])
        while left:
            it = reader.poll(60)
            expect(it is not None, f"the partitions {left} of {topic} do not end")
            if not it.error():
                key, value = (None if data is None else data.decode() for data in (it.key(), it.value()))
                found.append(Message(it.partition(), key, value, it.headers() or []))
            elif it.error().name() == "_PARTITION_EOF":
                left.discard(it.partition())
    return sorted(found, key=lambda it: it.partition)


def await_count(cluster: Cluster, topic: str, count: int) -> None:
    def has_all() -> None:
        described = cluster.read("topic", "describe", topic)
        expect(described["messages"] >= count, f"{topic} has {described['messages']} messages: {described.get('feed')}")

    eventually(has_all)


def await_messages(cluster: Cluster, topic: str, count: int) -> list[Message]:
    await_count(cluster, topic, count)
    return messages(cluster, topic)


def expect_refusal(cluster: Cluster, text: str, *words: str, code: int = REFUSED, **options: Any) -> None:
    ended = cluster.attempt(*words, **options)
    expect(ended.returncode == code and text in ended.stdout + ended.stderr,
           f"{str(words)[:200]} ends with {ended.returncode}: {ended.stdout}{ended.stderr}")


def add_user(cluster: Cluster, name: str, *grants: str, **options: Any) -> tuple[str, str]:
    """A user with a role of its name. Each grant has the words of `role grant-permission`."""
    (cluster.directory / "new-password").write_text(name)
    for words in (f"user add {name} --new-password-file=new-password", f"role add {name}",
                  f"user grant-role {name} {name}", *(f"role grant-permission {name} {it}" for it in grants)):
        cluster.run(*words.split(), **options)
    return name, name

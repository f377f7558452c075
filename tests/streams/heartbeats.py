"""The calls of the consumer protocol by hand. All of their versions have compact lengths and tagged fields."""

import dataclasses
from collections.abc import Callable, Sequence
from typing import TypeVar

from tests.streams.wire import METADATA, OFFSET_COMMIT, OFFSET_FETCH, Connection, Fields, pack

T = TypeVar("T")
CONSUMER_GROUP_HEARTBEAT = 68
NULL = NO_TAGS = b"\0"


def compact(items: Sequence[bytes] | None) -> bytes:
    """An array of up to 126 items."""
    return NULL if items is None else pack("b", len(items) + 1) + b"".join(items)


def text(value: str | None) -> bytes:
    return NULL if value is None else compact([bytes([byte]) for byte in value.encode()])


def read_array(fields: Fields, item: Callable[[], T]) -> list[T]:
    return [item() for _ in range(fields.number("B") - 1)]


def read_text(fields: Fields) -> str:
    length, shift = 0, 0
    while (byte := fields.number("B")) > 0x7F:
        length, shift = length | (byte & 0x7F) << shift, shift + 7
    return fields.take((length | byte << shift) - 1).decode()


@dataclasses.dataclass(frozen=True)
class Answer:
    error: int
    epoch: int
    # How many partitions the assignment has, if there is one, and which.
    count: int | None
    partitions: tuple[int, ...] = dataclasses.field(default=(), compare=False)


class Caller:
    """Speaks for the members of one group, which read one topic."""

    def __init__(self, connection: Connection, group: str, topic: str) -> None:
        self.connection, self.group, self.topic = connection, group, topic
        it = self.call(METADATA, 12, compact([bytes(16) + text(topic) + NO_TAGS]) + pack("??", False, False))
        read_array(it, lambda: (it.take(4), read_text(it), it.take(4), read_text(it), it.take(1)))
        _ = read_text(it), it.numbers("iBh"), read_text(it)
        self.topic_id = it.take(16)

    def call(self, key: int, version: int, body: bytes) -> Fields:
        """Skips the time of throttling."""
        fields = self.connection.call(key, version, NO_TAGS + body + NO_TAGS)
        fields.take(5)
        return fields

    def heartbeat(self, member: str, epoch: int, owned: Sequence[int] | None = None, instance: str | None = None,
                  assignor: str | None = None, pattern: str | None = None) -> Answer:
        """It has all fields if it has `owned`."""
        names = None if owned is None or pattern else [text(self.topic)]
        topics = [self.topic_id + compact([pack("i", it) for it in owned]) + NO_TAGS] if owned else []
        it = self.call(CONSUMER_GROUP_HEARTBEAT, 1, b"".join([
            text(self.group), text(member), pack("i", epoch), text(instance), NULL,
            pack("i", -1 if owned is None else 60_000), compact(names), text(pattern), text(assignor),
            compact(None if owned is None else topics)]))
        error, _, _, (epoch, _, is_present) = it.number("h"), read_text(it), read_text(it), it.numbers("iib")
        if is_present < 0:
            return Answer(error, epoch, None)
        found = read_array(it, lambda: (it.take(16), read_array(it, lambda: it.number("i")), it.take(1)))
        partitions = tuple(sorted(partition for _, numbers, _ in found for partition in numbers))
        return Answer(error, epoch, len(partitions), partitions)

    def commit(self, member: str, epoch: int, partition: int) -> int:
        offset = pack("iqi", partition, 0, -1) + NULL + NO_TAGS
        topics = compact([text(self.topic) + compact([offset]) + NO_TAGS])
        it = self.call(OFFSET_COMMIT, 9, text(self.group) + pack("i", epoch) + text(member) + NULL + topics)
        _ = it.take(1), read_text(it)
        return it.number("Bih")

    def fetch_offsets(self, member: str | None, epoch: int) -> int:
        """Asks for no topic, and returns the group's code."""
        group = text(self.group) + text(member) + pack("i", epoch) + compact([]) + NO_TAGS
        it = self.call(OFFSET_FETCH, 9, compact([group]) + pack("?", False))
        _ = it.take(1), read_text(it)
        return it.number("Bh")

"""Kafka's protocol by hand: for requests that no library sends, and for fields that none shows."""

import contextlib
import dataclasses
import socket
import struct
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect
from tests.streams.installs import library

T = TypeVar("T")
PRODUCE, FETCH, LIST_OFFSETS, METADATA, OFFSET_COMMIT, OFFSET_FETCH, FIND_COORDINATOR = 0, 1, 2, 3, 8, 9, 10
JOIN_GROUP, HEARTBEAT, DESCRIBE_GROUPS, API_VERSIONS, CREATE_TOPICS, INIT_PRODUCER_ID = 11, 12, 15, 18, 19, 22
DELETE_TOPICS = 20
LATEST, EARLIEST = -1, -2
NOT_IDEMPOTENT = (-1, -1, -1)
CLIENT_ID = "by-hand"
# More than any check goes through.
MOST_GENERATIONS = 100


def pack(form: str, *values: int) -> bytes:
    return struct.pack(f">{form}", *values)


def string(text: str | None) -> bytes:
    return pack("h", -1) if text is None else pack("h", len(text.encode())) + text.encode()


def sized(content: bytes) -> bytes:
    return pack("i", len(content)) + content


def array(items: Iterable[bytes]) -> bytes:
    listed = list(items)
    return pack("i", len(listed)) + b"".join(listed)


def of_partition(topic: str, partition: int, rest: bytes = b"") -> bytes:
    return array([string(topic) + array([pack("i", partition) + rest])])


def varint(number: int) -> bytes:
    rest, encoded = number << 1 ^ number >> 63, bytearray()
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def batch(values: Sequence[bytes], times: Sequence[int] = (), producer: tuple[int, int, int] = NOT_IDEMPOTENT,
          attributes: int = 0, count: int | None = None, largest_time: int | None = None,
          compress: Callable[[bytes], bytes] = bytes, key: bytes | None = None) -> bytes:
    """`producer` is an id, an epoch and a sequence. `count` and `largest_time` replace the true ones in the header.
    `attributes` names the codec of `compress`."""
    times = times or [now_ms()] * len(values)
    keyed = varint(-1) if key is None else varint(len(key)) + key
    records = [b"\0" + varint(at - times[0]) + varint(place) + keyed + varint(len(value)) + value + varint(0)
               for place, (value, at) in enumerate(zip(values, times, strict=True))]
    checked = pack("hiqqqhii", attributes, len(values) - 1, times[0], largest_time or max(times), *producer,
                   len(values) if count is None else count)
    checked += compress(b"".join(varint(len(it)) + it for it in records))
    return pack("q", 0) + sized(pack("ibI", -1, 2, library("crc32c").crc32c(checked)) + checked)


def frame(key: int, version: int, body: bytes, correlation: int = 1) -> bytes:
    return sized(pack("hhi", key, version, correlation) + string(CLIENT_ID) + body)


def produce_body(topic: str, partition: int, records: bytes, acks: int = -1, transaction: str | None = None) -> bytes:
    return string(transaction) + pack("hi", acks, 30_000) + of_partition(topic, partition, sized(records))


def fetch_body(topic: str, offset: int, partition: int = 0, most_bytes: int = 1 << 24, wait_ms: int = 0,
               isolation: int = 0) -> bytes:
    wanted = of_partition(topic, partition, pack("iqqi", -1, offset, -1, most_bytes))
    return pack("iiiibii", -1, wait_ms, 1, most_bytes, isolation, 0, -1) + wanted + array([])


class Fields:
    """What is left of a response."""

    def __init__(self, content: bytes) -> None:
        self.content, self.at = content, 0

    def take(self, length: int) -> bytes:
        self.at += max(length, 0)
        return self.content[self.at - max(length, 0):self.at]

    def numbers(self, form: str) -> tuple[int, ...]:
        return struct.unpack(f">{form}", self.take(struct.calcsize(f">{form}")))

    def number(self, form: str) -> int:
        """The last of the numbers."""
        return self.numbers(form)[-1]

    def string(self) -> str:
        return self.take(self.number("h")).decode()

    def sized(self) -> bytes:
        return self.take(self.number("i"))

    def array(self, item: Callable[[], T]) -> list[T]:
        return [item() for _ in range(self.number("i"))]

    def address(self) -> str:
        return f"{self.string()}:{self.number('i')}"

    def only_partition(self) -> "Fields":
        """Skips to the fields of the response's one partition."""
        expect(self.number("i") == 1 and self.string() != "" and self.numbers("ii")[0] == 1, "not one partition")
        return self


@dataclasses.dataclass(frozen=True)
class Batch:
    first: int
    last: int
    codec: int


def batches(records: bytes) -> list[Batch]:
    fields, found = Fields(records), []
    while fields.at < len(records):
        first = fields.number("q")
        attributes, last_delta = Fields(fields.sized()).numbers("ibIhi")[-2:]
        found.append(Batch(first, first + last_delta, attributes & 7))
    return found


@dataclasses.dataclass(frozen=True)
class Group:
    state: str
    protocol: str
    # Each member's id and assignment.
    members: dict[str, bytes]


class Connection:
    """Without TLS. The first value that a call returns is its error code."""

    def __init__(self, address: str) -> None:
        host, port = address.split(":")
        try:
            self.socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS / 3)
        except OSError as error:
            raise Failed(f"no connection to {address}: {error}") from error
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.address, self.input = address, self.socket.makefile("rb")

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: Any) -> None:
        self.input.close()
        self.socket.close()

    def send(self, content: bytes) -> None:
        """A closed connection shows at the next `receive`."""
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(content)

    def receive(self) -> Fields | None:
        """Begins with the correlation id. None if the server has closed the connection."""
        try:
            length = self.input.read(4)
            return Fields(self.input.read(int.from_bytes(length))) if length else None
        except ConnectionError:
            return None

    def call(self, key: int, version: int, body: bytes) -> Fields:
        self.send(frame(key, version, body))
        response = self.receive()
        if response is None:
            raise Failed(f"{self.address} closes the connection after call {key}")
        response.take(4)
        return response

    def metadata(self, topic: str, may_create: bool = False) -> tuple[int, list[str]]:
        """The address of each partition's leader; empty if it has none."""
        it = self.call(METADATA, 4, array([string(topic)]) + pack("?", may_create))
        it.take(4)
        brokers = {node: address for node, address, _ in it.array(lambda: (it.number("i"), it.address(), it.string()))}
        _, error, _, _ = it.string(), it.number("iih"), it.string(), it.take(1)
        rows = it.array(lambda: (it.numbers("hii")[1:], it.array(lambda: it.take(4)), it.array(lambda: it.take(4))))
        return error, [brokers.get(leader, "") for (_, leader), _, _ in sorted(rows)]

    def brokers(self) -> list[str]:
        it = self.call(METADATA, 4, array([]) + pack("?", False))
        it.take(4)
        return [address for _, address, _ in it.array(lambda: (it.number("i"), it.address(), it.string()))]

    def create_topic(self, name: str, partitions: int = 1,
                     settings: Mapping[str, str] | None = None) -> tuple[int, str]:
        listed = array(string(setting) + string(value) for setting, value in (settings or {}).items())
        topic = string(name) + pack("ih", partitions, -1) + array([]) + listed
        it = self.call(CREATE_TOPICS, 4, array([topic]) + pack("i?", 30_000, False))
        it.take(8)
        it.string()
        return it.number("h"), it.string()

    def delete_topic(self, name: str) -> int:
        it = self.call(DELETE_TOPICS, 1, array([string(name)]) + pack("i", 30_000))
        it.take(8)
        it.string()
        return it.number("h")

    def produce(self, topic: str, records: bytes, partition: int = 0) -> tuple[int, int]:
        """The offset of the first record."""
        error, offset = self.call(PRODUCE, 7, produce_body(topic, partition, records)).only_partition().numbers("hq")
        return error, offset

    def fetch(self, topic: str, offset: int, partition: int = 0, most_bytes: int = 1 << 24, wait_ms: int = 0,
              isolation: int = 0) -> tuple[int, list[Batch]]:
        it = self.call(FETCH, 10, fetch_body(topic, offset, partition, most_bytes, wait_ms, isolation))
        it.take(10)
        error = it.only_partition().numbers("hqqq")[0]
        it.array(lambda: it.take(16))
        return error, batches(it.sized())

    def offset(self, topic: str, at: int = LATEST, partition: int = 0) -> int:
        it = self.call(LIST_OFFSETS, 1, pack("i", -1) + of_partition(topic, partition, pack("q", at)))
        error, _, offset = it.only_partition().numbers("hqq")
        expect(error == 0, f"ListOffsets of {topic} has error {error}")
        return offset

    def producer_id(self) -> int:
        _, error, producer = self.call(INIT_PRODUCER_ID, 0, string(None) + pack("i", 60_000)).numbers("ihq")
        expect(error == 0, f"InitProducerId has error {error}")
        return producer

    def coordinator(self, key: str, is_of_transactions: bool = False) -> str:
        it = self.call(FIND_COORDINATOR, 1, string(key) + pack("?", is_of_transactions))
        error, _, _ = it.number("ih"), it.string(), it.take(4)
        expect(error == 0, f"FindCoordinator has error {error}")
        return it.address()

    def describe(self, group: str) -> Group:
        it = self.call(DESCRIBE_GROUPS, 0, array([string(group)]))
        error, _, state, _, protocol = it.number("ih"), it.string(), it.string(), it.string(), it.string()
        expect(error == 0, f"DescribeGroups has error {error}")
        members = it.array(lambda: (it.string(), it.string(), it.string(), it.sized(), it.sized()))
        return Group(state, protocol, {member[0]: member[-1] for member in members})

    def generation(self, group: str, member: str) -> int:
        """No call reports it, but only its heartbeats are accepted."""
        for generation in range(MOST_GENERATIONS):
            if self.call(HEARTBEAT, 0, string(group) + pack("i", generation) + string(member)).number("h") == 0:
                return generation
        raise Failed(f"{group} accepts no heartbeat of {member}")

    def commit(self, group: str, topic: str, offset: int, metadata: str = "", partition: int = 0) -> int:
        offsets = of_partition(topic, partition, pack("q", offset) + string(metadata))
        body = string(group) + pack("i", -1) + string("") + pack("q", -1) + offsets
        return self.call(OFFSET_COMMIT, 2, body).only_partition().number("h")

    def committed(self, group: str, topic: str, partition: int = 0) -> tuple[int, int, str]:
        """The offset and its metadata."""
        it = self.call(OFFSET_FETCH, 1, string(group) + of_partition(topic, partition)).only_partition()
        offset, metadata, error = it.number("q"), it.string(), it.number("h")
        return error, offset, metadata


def connect(brokers: str) -> Connection:
    """To the first broker that runs."""
    for address in brokers.split(","):
        with contextlib.suppress(Failed):
            return Connection(address)
    raise Failed(f"none of {brokers} accepts a connection")


def leaders(brokers: str, topic: str) -> list[str]:
    """Waits until each partition has one."""
    def find() -> list[str]:
        with connect(brokers) as connection:
            error, found = connection.metadata(topic)
        expect(error == 0 and all(found), f"{topic} has error {error} and the leaders {found}")
        return found

    return eventually(find)


def leader(brokers: str, topic: str, partition: int = 0) -> Connection:
    """Waits until it serves the partition."""
    def find() -> str:
        with Connection(leaders(brokers, topic)[partition]) as connection:
            connection.offset(topic, partition=partition)
            return connection.address

    return Connection(eventually(find))


def coordinator(brokers: str, group: str) -> Connection:
    """Waits until it serves the group."""
    def find() -> str:
        with connect(brokers) as first, Connection(first.coordinator(group)) as connection:
            connection.describe(group)
            return connection.address

    return Connection(eventually(find))


def create_topic(brokers: str, name: str, partitions: int = 1, settings: Mapping[str, str] | None = None) -> None:
    with connect(brokers) as connection:
        error, text = connection.create_topic(name, partitions, settings)
    expect(error == 0, f"creating {name} has error {error}: {text}")
    leaders(brokers, name)

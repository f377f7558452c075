"""Builds the conditions and operations of a commit."""

import base64
import json
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple, Self, TypeAlias

from synod._items import Attributes, dumps

Data: TypeAlias = str | bytes
Json: TypeAlias = dict[str, Any]
Key: TypeAlias = Data | tuple[str, Data]
"""A key of the default key space, `zk:/PATH` for a znode, or the name of a team's key space and a key in it."""


def to_bytes(data: Data) -> bytes:
    if not isinstance(data, str | bytes | bytearray | memoryview):
        raise TypeError(f"keys and values are str or bytes, not {type(data).__name__}")
    return data.encode() if isinstance(data, str) else bytes(data)


def split(key: Key) -> tuple[str, bytes]:
    key_space, name = key if isinstance(key, tuple) else ("", key)
    if not key_space and to_bytes(name).startswith(b"s3://"):
        raise ValueError(f"{name!r} is a file: a commit can only rename or delete it, with rename_file or delete_file")
    return key_space, to_bytes(name)


def encoded(**fields: Data | None) -> Json:
    return {name: base64.b64encode(to_bytes(it)).decode() for name, it in fields.items() if it is not None}


def key_json(key: Key) -> Json:
    key_space, name = split(key)
    return {"key_space": key_space, **encoded(key=name)}


def _file(url: str) -> Json:
    bucket, _, key = url.removeprefix("s3://").partition("/")
    if not (url.startswith("s3://") and key):
        raise ValueError(f"{url!r} is no s3://BUCKET/KEY")
    return {"bucket": bucket, "key": key}


class EncodedItem(NamedTuple):
    """An item or its key, with the fields of the API."""

    table: str
    json: str


def _item(table: str, attributes: Attributes) -> Json:
    return EncodedItem(table, dumps(attributes))._asdict()


def _expression(text: str, names: Mapping[str, str] | None, values: Attributes | None) -> Json:
    return {"text": text, "names": json.dumps(dict(names or {}), sort_keys=True), "values": dumps(values or {})}


class Increment(NamedTuple):
    """An amount, and the bounds of the sum."""

    by: int
    minimum: int | None
    maximum: int | None

    def then(self, later: "Increment") -> "Increment":
        """The one increment that succeeds exactly if this one and then the later one would."""
        def bounds(own: int | None, other: int | None) -> list[int]:
            moved = None if own is None else own + later.by
            return [bound for bound in (moved, other) if bound is not None]

        return Increment(self.by + later.by, max(bounds(self.minimum, later.minimum), default=None),
                         min(bounds(self.maximum, later.maximum), default=None))

    def json(self) -> Json:
        fields = {"by": self.by, "min": self.minimum, "max": self.maximum}
        return {name: str(number) for name, number in fields.items() if number is not None}


class Commit:
    """Operations that take effect together if all conditions hold. Each method changes the commit, and returns it."""

    def __init__(self) -> None:
        # Each with its subject, for the text of a failure.
        self._conditions: list[tuple[str, Json]] = []
        # In the order in which znodes must change.
        self._writes: dict[tuple[str, bytes], bytes | None] = {}
        # The keys among them whose put keeps the lease.
        self._keeping_leases: set[tuple[str, bytes]] = set()
        self._increments: dict[tuple[str, bytes], Increment] = {}
        self._others: list[Json] = []

    def if_value(self, key: Key, value: Data) -> Self:
        """Requires that the key exists and has this value."""
        return self._compare(key, target="VALUE", **encoded(value=to_bytes(value)))

    def if_modified_at(self, key: Key, revision: int) -> Self:
        """Requires that the key still has this `KeyValue.mod_revision`."""
        return self._compare(key, target="MOD", mod_revision=str(revision))

    def if_absent(self, key: Key) -> Self:
        """Requires that the key does not exist."""
        return self.if_modified_at(key, 0)

    def put(self, key: Key, value: Data, *, keep_lease: bool = False) -> Self:
        """Writes a key, or creates or sets a znode. Text is written as UTF-8. The last write of a key counts.

        It detaches the key from its lease. With `keep_lease` it does not, and the key must exist.
        """
        place, content = self._not_incremented(key), to_bytes(value)
        if not keep_lease:
            self._keeping_leases.discard(place)
        elif place not in self._writes:
            self._keeping_leases.add(place)
        self._writes[place] = content
        return self

    def increment(self, key: Key, by: int = 1, *, minimum: int | None = None, maximum: int | None = None) -> Self:
        """Adds to a key whose value is a decimal integer, and requires that the sum is within the bounds.

        A key that does not exist counts as 0, and one that exists keeps its lease. Increments of one key add up. They
        read nothing, so they cause no conflict with other commits.
        """
        for number in (by, *(bound for bound in (minimum, maximum) if bound is not None)):
            if not isinstance(number, int) or isinstance(number, bool):
                raise TypeError(f"an increment and its bounds are int, not {type(number).__name__}")
        place, increment = split(key), Increment(by, minimum, maximum)
        if place in self._writes:
            raise ValueError(f"the commit puts or deletes {key!r}, so it cannot increment it too")
        earlier = self._increments.get(place)
        self._increments[place] = earlier.then(increment) if earlier else increment
        return self

    def delete(self, key: Key) -> Self:
        """Deletes a key or a znode, if it exists."""
        place = self._not_incremented(key)
        self._keeping_leases.discard(place)
        self._writes.pop(place, None)
        self._writes[place] = None
        return self

    def rename_file(self, source: str, target: str) -> Self:
        """Renames `s3://BUCKET/KEY`, and replaces the target if it exists."""
        return self._add(rename_file={"source": _file(source), "target": _file(target)})

    def delete_file(self, file: str) -> Self:
        """Deletes `s3://BUCKET/KEY`, if it exists."""
        return self._add(delete_file={"file": _file(file)})

    def produce(self, topic: str, value: Data | None, *, key: Data | None = None, partition: int | None = None,
                headers: Mapping[str, Data | None] | Iterable[tuple[str, Data | None]] | None = None) -> Self:
        """Appends a message to a topic that exists. The key chooses the same partition as with Java's producer."""
        pairs = headers.items() if isinstance(headers, Mapping) else headers or ()
        return self._add(produce={"topic": topic, **encoded(key=key, value=value),
                                  **({} if partition is None else {"partition": partition}),
                                  "headers": [{"name": name, **encoded(value=it)} for name, it in pairs]})

    def advance(self, group: str, topic: str, partition: int, from_offset: int, to_offset: int, *,
                topic_id: bytes = b"") -> Self:
        """Moves a consumer group's offset, and requires that it still is `from_offset`. A group without one is at 0.

        `topic_id` is what `Client.topic_id` has returned before the messages were read. If the topic has been created
        again since, the commit is refused. Without it, the offset applies to whichever topic has the name.
        """
        return self._add(advance={"consumer_group": group, "topic": topic, "partition": partition,
                                  "from_offset": str(from_offset), "to_offset": str(to_offset),
                                  **encoded(topic_id=topic_id or None)})

    def if_item(self, table: str, key: Attributes, condition: str, *, names: Mapping[str, str] | None = None,
                values: Attributes | None = None) -> Self:
        """Requires that an item meets a condition in DynamoDB's syntax, such as `stock >= :n`."""
        return self._check(EncodedItem(table, dumps(key)), expression=_expression(condition, names, values))

    def put_item(self, table: str, item: Attributes) -> Self:
        """Creates or replaces an item. A commit writes each item at most once."""
        return self._add(put_item=_item(table, item))

    def update_item(self, table: str, key: Attributes, update: str, *, names: Mapping[str, str] | None = None,
                    values: Attributes | None = None) -> Self:
        """Applies an update such as `SET stock = stock - :n`. Creates the item if it does not exist."""
        return self._add(update_item={"item": _item(table, key), "expression": _expression(update, names, values)})

    def delete_item(self, table: str, key: Attributes) -> Self:
        """Deletes an item, if it exists."""
        return self._add(delete_item=_item(table, key))

    def _not_incremented(self, key: Key) -> tuple[str, bytes]:
        if split(key) in self._increments:
            raise ValueError(f"the commit increments {key!r}, so it cannot put or delete it too")
        return split(key)

    def _compare(self, key: Key, **compare: str) -> Self:
        key_space, name = split(key)
        self._conditions.append((repr(key), {"key_space": key_space, "compare": {**encoded(key=name), **compare}}))
        return self

    def _check(self, key: EncodedItem, **check: object) -> Self:
        self._conditions.append((f"the item {key.json} of {key.table!r}", {"item": {"item": key._asdict(), **check}}))
        return self

    def _add(self, **operation: Json) -> Self:
        self._others.append(operation)
        return self

    def _key_spaces(self) -> set[str]:
        written = {name for name, _ in (*self._writes, *self._increments)}
        return {it.get("key_space", "") for _, it in self._conditions} | written

    def _advances(self) -> list[Json]:
        return [operation["advance"] for operation in self._others if "advance" in operation]

    def _json(self) -> Json:
        writes = [self._write_json(key, value) for key, value in self._writes.items()]
        increments = [{"increment": key_json(key) | increment.json()} for key, increment in self._increments.items()]
        return {"conditions": [it for _, it in self._conditions], "operations": writes + self._others + increments}

    def _write_json(self, key: tuple[str, bytes], value: bytes | None) -> Json:
        if value is None:
            return {"delete": key_json(key)}
        kind = "put_keeping_lease" if key in self._keeping_leases else "put"
        return {kind: key_json(key) | encoded(value=value)}

    def _why_failed(self, number: int) -> str:
        moved = "the group {consumer_group!r} is not at offset {from_offset} in partition {partition} of {topic!r}"
        return ["a request for the outcome has aborted the id: another try needs another one",
                *(f"the condition on {subject} does not hold" for subject, _ in self._conditions),
                *(moved.format(**advance) for advance in self._advances()),
                *(f"adding {increment.by} to {name.decode(errors='replace')!r} would leave its bounds"
                  for (_, name), increment in self._increments.items())][number]

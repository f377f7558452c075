"""Runs many cases against one cluster, and reports all mismatches together."""

import base64
import dataclasses
import re
import reprlib
import traceback
from collections.abc import Callable
from decimal import Decimal
from typing import Any

import pytest

from tests.harness.checks import Failed
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.tables.client import Dynamo, Item, Refused, definitions, dynamo, schema

INVALID, NOT_FOUND, FAILED = "ValidationException", "ResourceNotFoundException", "ConditionalCheckFailedException"
# Amazon does not document which of these a value of the wrong JSON type gets.
MALFORMED = (INVALID, "SerializationException")
ITEM_BYTES_MAX = 400 * 1024
# Beside these, `:7` is the number 7, and any other `:word` is that word as a string.
VALUES: dict[str, Any] = {
    "true": True, "false": False, "null": None, "empty": "", "minus": -1, "tenth": Decimal("0.1"),
    "bytes": b"\x01\x80", "low": b"\x01", "high": b"\x80", "list": [1, "a"], "nothing": [], "map": {"x": 1},
    "strings": {"a", "b"}, "others": {"b", "c"}, "numbers": {1, 2}, "binaries": {b"\x01"},
}
# Beside these, `#word` is the name `word`.
NAMES = {"dotted": "m.x"}

SHORT = reprlib.Repr()
SHORT.maxlevel, SHORT.maxdict, SHORT.maxlist, SHORT.maxstring = 9, 20, 8, 120


def value(plain: Any) -> Item:
    """A value of Python as an `AttributeValue`."""
    match plain:
        case None:
            return {"NULL": True}
        case bool():
            return {"BOOL": plain}
        case str():
            return {"S": plain}
        case bytes():
            return {"B": base64.b64encode(plain).decode()}
        case list():
            return {"L": [value(it) for it in plain]}
        case dict():
            return {"M": typed(**plain)}
        case set():
            members = [value(it).popitem() for it in sorted(plain)]
            return {f"{members[0][0]}S": [text for _, text in members]}
    return {"N": format(Decimal(plain), "f")}


def typed(**attributes: Any) -> Item:
    return {name: value(it) for name, it in attributes.items()}


def canonical(tree: Any) -> Any:
    """Sorts the members of sets, whose order is not defined."""
    if isinstance(tree, dict):
        return {name: sorted(it) if name in ("SS", "NS", "BS") else canonical(it) for name, it in sorted(tree.items())}
    return [canonical(it) for it in tree] if isinstance(tree, list) else tree


def unordered(items: list[Item]) -> list[Item]:
    return sorted(canonical(items), key=repr)


def expressions(values: dict[str, Any] | None = None, **texts: str) -> Item:
    """Parameters for expressions such as `Condition="a = :1"`, with exactly the placeholders that they use."""
    known, text = VALUES | (values or {}), " ".join(texts.values())
    placeholders = {
        "ExpressionAttributeNames": {f"#{it}": NAMES.get(it, it) for it in re.findall(r"#(\w+)", text)},
        "ExpressionAttributeValues": {f":{it}": value(known.get(it, int(it) if it.isdigit() else it))
                                      for it in re.findall(r":(\w+)", text)}}
    return {**{f"{kind}Expression": it for kind, it in texts.items()},
            **{name: it for name, it in placeholders.items() if it}}


def legacy(operator: str, *operands: Any) -> Item:
    """A condition of the parameters that preceded expressions."""
    return {"ComparisonOperator": operator, **({"AttributeValueList": [*map(value, operands)]} if operands else {})}


def outcome(client: Dynamo, operation: str, **parameters: Any) -> Any:
    """The response, or the error's code."""
    try:
        return canonical(client.call(operation, **parameters))
    except Refused as refused:
        return refused.code


@dataclasses.dataclass
class Cases:
    """The checks of one topic, which has a table of its own."""

    cluster: Cluster
    client: Dynamo
    table: str
    count: int = 0
    mismatches: list[Failed] = dataclasses.field(default_factory=list)

    def create(self, *key: str, more: tuple[str, ...] = (), **parameters: Any) -> Any:
        """`more` has the key attributes of indexes. On several nodes, the table is spread over as many groups."""
        created = self.call("CreateTable", BillingMode="PAY_PER_REQUEST", KeySchema=schema(*key),
                            AttributeDefinitions=definitions(*key, *more), **parameters)
        if self.cluster.size > 1:
            self.cluster.run("table", "split", self.table, "--groups", str(self.cluster.size))
        return created["TableDescription"]

    def addressed(self, operation: str, parameters: Item) -> Item:
        """Adds the table's name if the operation takes one, and drops the parameters that are `None`."""
        name = None if re.search("Batch|Transact|List|Resource", operation) else self.table
        return {key: it for key, it in {"TableName": name, **parameters}.items() if it is not None}

    def call(self, operation: str, **parameters: Any) -> Any:
        return self.client.call(operation, **self.addressed(operation, parameters))

    def put(self, *items: Item) -> None:
        self.client.put_all(self.table, list(items))

    def get(self, key: Item) -> Any:
        return self.client.get(self.table, key)

    def scan(self, **parameters: Any) -> list[Item]:
        return unordered(self.client.scan(self.table, **parameters))

    def pages(self, operation: str, **parameters: Any) -> list[Any]:
        return list(self.client.pages(operation, self.table, **parameters))

    def equal(self, what: object, got: Any, expected: Any) -> None:
        self.count += 1
        if canonical(got) != canonical(expected):
            text = f"{self.table}: {SHORT.repr(what)}: expected {SHORT.repr(expected)}, got {SHORT.repr(got)}"
            self.mismatches.append(Failed(text))

    def gives(self, expected: Any, operation: str, field: str = "", /, **parameters: Any) -> None:
        """Compares the response, or one of its fields, or the error's code."""
        got = outcome(self.client, operation, **self.addressed(operation, parameters))
        self.equal((operation, parameters), got.get(field) if field and isinstance(got, dict) else got, expected)

    def state(self, operation: str) -> Any:
        """What an operation could change."""
        if re.search("Get|Query|Scan|List|Describe", operation):
            return None
        if "Item" in operation:
            return self.scan()
        table = self.call("DescribeTable")["Table"]
        return [table, self.call("ListTables"), self.call("DescribeTimeToLive"),
                self.call("ListTagsOfResource", ResourceArn=table["TableArn"])]

    def refuses(self, operation: str, *requests: Item, code: str | tuple[str, ...] = INVALID, naming: str = "",
                **common: Any) -> Item:
        """Each request must get status 400, the code and a text, and change nothing. Returns the last error's body."""
        before, body, codes = self.state(operation), {}, (code,) if isinstance(code, str) else code
        for request in requests or ({},):
            try:
                got = self.call(operation, **common | request)
            except Refused as it:
                is_right = it.status == 400 and it.code in codes and it.message and naming in it.message
                got, body = code if is_right else f"{it.status} {it}", it.body
            after = self.state(operation)
            self.equal((operation, common | request), got if after == before else ("a change", got), code)
            before = after
        return body


def check(run: Run, *topics: Callable[[Cases], None], nodes: int = 1) -> None:
    mismatches = []
    with run.cluster(size=nodes, ports=("dynamodb",), user=None) as cluster:
        for topic in topics:
            cases = Cases(cluster, dynamo(cluster, run.chance.choice(cluster.members)), topic.__name__)
            try:
                topic(cases)
            except (Failed, LookupError, OSError):
                cases.mismatches.append(Failed(traceback.format_exc()))
            run.say(f"{topic.__name__}: {cases.count} cases")
            mismatches += cases.mismatches
        if mismatches:
            pytest.fail("\n".join([f"{len(mismatches)} mismatches", *map(str, mismatches)]), pytrace=False)

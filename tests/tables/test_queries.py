"""`Query` and `Scan` of tables and indexes, by the rules of Amazon's API reference and developer guide."""

import itertools
import operator
from decimal import Decimal
from typing import Any

import pytest

from tests.harness.run import Run
from tests.tables.cases import NOT_FOUND, Cases, check, expressions, legacy, typed, unordered
from tests.tables.client import Item, index

# In ascending order. Strings sort by their UTF-8, and bytes have no sign.
SORT_KEYS: dict[str, list[Any]] = {
    "S": ["\0", "Z", "a", "a\0", "a\0b", "ab", "b", "\uffff", "😀"],
    "N": [Decimal(it) for it in "-9e125 -10 -1.01 -1 -1e-130 0 1e-130 1 1.01 2 10 9e125".split()],
    "B": [b"\0", b"\0\0", b"\0\xff", b"\1", b"\x7f", b"\x80", b"\xff", b"\xff\0", b"\xff\xff"],
}
COMPARISONS = {"=": "EQ", "<": "LT", "<=": "LE", ">": "GT", ">=": "GE"}
PARTITION = expressions(KeyCondition="k = :a")


def items_of(pages: list[Any]) -> list[Item]:
    return [item for page in pages for item in page["Items"]]


def key_conditions(c: Cases) -> None:
    """Each condition on each key, in both directions, as an expression and in its legacy form."""
    for kind, keys in SORT_KEYS.items():
        c.table = f"sorted-by-{kind}"
        c.create("k:S", f"r:{kind}", more=("g:S", f"v:{kind}"),
                 LocalSecondaryIndexes=[index("local", "k:S", f"v:{kind}")],
                 GlobalSecondaryIndexes=[index("global", "g:S", f"v:{kind}")])
        c.put(*(typed(k=k, r=r, v=v) for k in ("A", "a", "a\0") for r, v in zip(keys, keys[::-1], strict=True)),
              *(typed(k=f"other {at}", r=keys[0], g="a", v=v) for at, v in enumerate(keys)))
        sources: list[tuple[Item, str, str]] = [({}, "k", "r"), ({"IndexName": "local"}, "k", "v"),
                                                ({"IndexName": "global"}, "g", "v")]
        for (source, partition, sort), (at, key) in itertools.product(sources, enumerate(keys)):
            between = keys[at:at + 4]
            conditions = [(f"{sort} {sign} :x", legacy(name, key),
                           [it for it in keys if getattr(operator, name.lower())(it, key)])
                          for sign, name in COMPARISONS.items()]
            conditions.append((f"{sort} BETWEEN :x AND :y", legacy("BETWEEN", key, between[-1]), between))
            if kind != "N":
                conditions.append((f"begins_with({sort}, :x)", legacy("BEGINS_WITH", key),
                                   [it for it in keys if it.startswith(key)]))
            for (text, condition, matches), step in itertools.product(conditions, (1, -1)):
                request = source | {"ScanIndexForward": step == 1, "Limit": 4} | (
                    expressions({"x": key, "y": between[-1]}, KeyCondition=f"{partition} = :a AND {text}") if at % 3
                    else {"KeyConditions": {partition: legacy("EQ", "a"), sort: condition}})
                c.equal(request, [{"v": it[sort]} for it in items_of(c.pages("Query", **request))],
                        [typed(v=it) for it in matches[::step]])


def paging(c: Cases) -> None:
    c.create("k:S", "r:N")
    items = [typed(k="a", r=it, v=it % 2) for it in range(6)]
    c.gives({"Items": [], "Count": 0, "ScannedCount": 0}, "Query", **PARTITION)
    c.put(*items)
    for text in ("r > :3 AND k = :a", ":a = k AND :3 < r", "(#k = :a) and (#r > :3)",
                 "(k = :a AND r BETWEEN :4 AND :9)"):
        c.gives(items[4:], "Query", "Items", **expressions(KeyCondition=text))
    for operation, key in (("Query", {"KeyCondition": "k = :a"}), ("Scan", {})):
        whole, odd = expressions(None, **key), expressions(None, Filter="v = :1", **key)
        c.gives({"Items": items, "Count": 6, "ScannedCount": 6}, operation, Limit=7, **whole)
        c.gives({"Count": 3, "ScannedCount": 6}, operation, Select="COUNT", **odd)
        c.gives({"Items": [], "Count": 0, "ScannedCount": 1, "LastEvaluatedKey": typed(k="a", r=0)}, operation,
                Limit=1, **odd)
        c.gives({"Items": [typed(v=1)], "Count": 1, "ScannedCount": 3, "LastEvaluatedKey": typed(k="a", r=2)},
                operation, Limit=3, Select="SPECIFIC_ATTRIBUTES", ProjectionExpression="v", **odd)
        c.gives(typed(k="a", r=5), operation, "LastEvaluatedKey", Limit=6, **whole)
        c.gives(items[3:], operation, "Items", ExclusiveStartKey=typed(k="a", r=Decimal("2.5")), **whole)
        c.refuses(operation, {"Limit": 0}, {"Limit": -1}, {"IndexName": "absent"},
                  *({"Select": it} for it in ("ALL", "SPECIFIC_ATTRIBUTES", "ALL_PROJECTED_ATTRIBUTES")),
                  *({"Select": it, "ProjectionExpression": "v"} for it in ("COUNT", "ALL_ATTRIBUTES")),
                  *({"ExclusiveStartKey": it} for it in ({}, typed(k="a"), typed(k="a", r="a"), items[0])), **whole)
        c.refuses(operation, whole, TableName="absent", code=NOT_FOUND)
    c.gives(items[1::-1], "Query", "Items", ExclusiveStartKey=typed(k="a", r=2), ScanIndexForward=False, **PARTITION)
    c.gives(items[5:], "Scan", "Items", **expressions(Filter="k = :a AND r > :4"))
    old: Item = {"KeyConditions": {"k": legacy("EQ", "a")}}
    c.gives([typed(r=it) for it in (1, 3, 5)], "Query", "Items", QueryFilter={"v": legacy("EQ", 1)},
            AttributesToGet=["r"], **old)
    c.gives([typed(r=it) for it in (1, 3, 5)], "Query", "Items", **expressions(Filter="v = :1", Projection="r"), **old)
    c.refuses("Query", {"AttributesToGet": ["r"]}, {"QueryFilter": {"v": legacy("EQ", 1)}},
              **expressions(Filter="v = :1"), **old)
    c.refuses("Query", {}, *(expressions(KeyCondition=it) for it in (
        "", "r = :1", "k > :a", "k = :1", "k = :empty", "k = r", "k.x = :a", "k IN (:a)", "begins_with(k, :a)",
        "NOT k = :a", "k = :a OR r = :1", *(f"k = :a AND {it}" for it in (
            "k = :b", "v = :1", "r <> :1", "r = :a", "r > :1 AND r < :3", "r BETWEEN :2 AND :1", "begins_with(r, :1)",
            "attribute_exists(r)", "contains(r, :1)", "size(r) = :1")))),
        *(expressions(KeyCondition="k = :a", Filter=it) for it in ("k = :a", "v = :1 OR NOT r = :1", "size(k) = :1")),
        PARTITION | {"ExclusiveStartKey": typed(k="b", r=1)}, PARTITION | old,
        expressions(KeyCondition="k = :a AND r > :3") | {"ExclusiveStartKey": typed(k="a", r=1)},
        old | {"QueryFilter": {"r": legacy("EQ", 1)}}, {"KeyConditions": {"k": legacy("NE", "a")}})


def narrow_index(c: Cases) -> None:
    """A local index may have the key of its table."""
    c.create("k:S", "r:N", LocalSecondaryIndexes=[
        index("keys", "k:S", "r:N") | {"Projection": {"ProjectionType": "KEYS_ONLY"}}])
    keys = [typed(k="a", r=it) for it in range(3)]
    c.put(*(it | typed(v=1) for it in keys))
    c.equal("its pages", items_of(c.pages("Query", IndexName="keys", Limit=2, **PARTITION)), keys)
    c.gives([it | typed(v=1) for it in keys], "Query", "Items", IndexName="keys", Select="ALL_ATTRIBUTES", **PARTITION)


def segments(c: Cases) -> None:
    c.create("k:N", "r:N", more=("g:N",), GlobalSecondaryIndexes=[index("global", "g:N")])
    items = [typed(k=it // 2, r=it % 2, g=it % 30) for it in range(100)]
    c.put(*items)
    for source, total in itertools.product(({}, {"IndexName": "global"}), (1, 2, 7)):
        parts = [c.scan(Segment=it, TotalSegments=total, Limit=9, **source) for it in range(total)]
        c.equal((source, total, "segments have each item once"), unordered(sum(parts, [])), unordered(items))
        c.equal((source, total, "segments share the items"), sum(map(bool, parts)) > total / 2, True)
    c.equal("pages keep the order", items_of(c.pages("Scan", Limit=3)), items_of(c.pages("Scan")))
    c.gives({"Count": 100, "ScannedCount": 100}, "Scan", Select="COUNT")
    c.gives(None, "Scan", "LastEvaluatedKey", Segment=999_999, TotalSegments=1_000_000)
    c.refuses("Scan", *({"Segment": it, "TotalSegments": total} for it, total in (
        (0, None), (None, 2), (2, 2), (-1, 2), (0, 0), (0, 1_000_001))))
    c.refuses("Scan", Segment=1, TotalSegments=2,
              ExclusiveStartKey=c.call("Scan", Segment=0, TotalSegments=2, Limit=1)["LastEvaluatedKey"])
    for page in c.client.pages("Scan", c.table, Limit=20, ProjectionExpression="k, r"):
        for key in page["Items"]:
            c.call("DeleteItem", Key=key)
    c.equal("a scan continues after a deleted key", c.scan() + c.scan(IndexName="global"), [])


def large_pages(c: Cases) -> None:
    """A page ends after 1 MiB, counted before the filter and the projection."""
    c.create("k:S", "r:N", more=("g:S",), GlobalSecondaryIndexes=[
        index("whole", "g:S", "r:N"), index("keys", "g:S") | {"Projection": {"ProjectionType": "KEYS_ONLY"}}])
    c.put(*(typed(k="a" if it < 13 else str(it), r=it, g="a", v="v" * 100_000) for it in range(25)))
    by_index = expressions(KeyCondition="g = :a")
    for operation, request, count in (("Query", PARTITION, 13), ("Query", PARTITION | {"ScanIndexForward": False}, 13),
                                      ("Query", by_index | {"IndexName": "whole"}, 25), ("Scan", {}, 25),
                                      ("Scan", {"IndexName": "whole"}, 25)):
        for more in ({"Limit": 20}, {"Select": "COUNT"}, expressions(Projection="r"), expressions(Filter="y = z")):
            counts = [it["ScannedCount"] for it in c.pages(operation, **request | more)]
            c.equal((operation, request, more, counts), [sum(counts), max(counts) in (10, 11)], [count, True])
    c.gives(25, "Query", "Count", IndexName="keys", **by_index)


def index_projections(c: Cases) -> None:
    kinds = {"ALL": "krgvxy", "KEYS_ONLY": "krv", "INCLUDE": "krvx"}

    def indexes(partition: str) -> list[Item]:
        return [index(f"{partition}-{it}", f"{partition}:S", "v:N") | {"Projection": {
            "ProjectionType": it, **({"NonKeyAttributes": ["x", "z"]} if it == "INCLUDE" else {})}} for it in kinds]

    c.create("k:S", "r:N", more=("g:S", "v:N"), LocalSecondaryIndexes=indexes("k"), GlobalSecondaryIndexes=indexes("g"))
    item = typed(k="a", r=1, g="a", v=2, x=3, y=4)
    c.put(item)
    for partition, kind, operation in itertools.product("kg", kinds, ("Query", "Scan")):
        name = f"{partition}-{kind}"
        request = {"IndexName": name, **(expressions(KeyCondition=f"{partition} = :a") if operation == "Query" else {})}
        for select in (None, "ALL_PROJECTED_ATTRIBUTES"):
            c.gives([{it: item[it] for it in kinds[kind] + partition}], operation, "Items", Select=select, **request)
        c.gives({it: item[it] for it in "krv" + partition}, operation, "LastEvaluatedKey", Limit=1, **request)
        c.refuses(operation, request, ExclusiveStartKey=typed(k="a", r=1))
        # Only a local index fetches from its table what it does not project.
        if partition == "k" or kind == "ALL":
            c.gives([item], operation, "Items", Select="ALL_ATTRIBUTES", ConsistentRead=partition == "k", **request)
            c.gives([typed(y=4)], operation, "Items", ProjectionExpression="y", FilterExpression="x < y", **request)
        else:
            c.refuses(operation, {"Select": "ALL_ATTRIBUTES"}, {"ProjectionExpression": "y"}, {"ConsistentRead": True},
                      **request)
            if operation == "Query":
                c.refuses(operation, {"FilterExpression": "attribute_not_exists(y)"}, **request)
        used = c.call(operation, ReturnConsumedCapacity="INDEXES", **request)["ConsumedCapacity"]
        c.equal(request, used.get("LocalSecondaryIndexes" if partition == "k" else "GlobalSecondaryIndexes"),
                {name: {"CapacityUnits": 0.5}})
    c.gives([item], "Query", "Items", IndexName="g-ALL", **expressions(KeyCondition="g = :a", Filter="r = :1"))
    c.refuses("Query", PARTITION, expressions(KeyCondition="g = :a AND r = :1"),
              expressions(KeyCondition="g = :a", Filter="v = :2"), IndexName="g-ALL")


def sparse_indexes(c: Cases) -> None:
    """After each write, an index has exactly the items that have all of its key attributes."""
    c.create("k:S", "r:N", more=("g:S", "v:S"), LocalSecondaryIndexes=[index("local", "k:S", "v:S")],
             GlobalSecondaryIndexes=[index("global", "g:S", "v:S"), index("inverse", "r:N", "k:S")])
    key = typed(k="a", r=1)
    for operation, request in (
        *(("UpdateItem", {"Key": key, **expressions(Update=it)}) for it in (
            "SET g = :a", "SET v = :a", "SET x = :1", "SET v = :b", "SET g = v, v = g", "REMOVE g", "SET g = :a")),
        ("PutItem", {"Item": key}), ("PutItem", {"Item": key | typed(g="g" * 2048, v="v" * 1024)}),
        ("DeleteItem", {"Key": key}), ("PutItem", {"Item": key | typed(g="b", v="b")}),
    ):
        c.call(operation, **request)
        for name, needed in (("local", {"v"}), ("global", {"g", "v"}), ("inverse", {"r"})):
            c.equal((name, request), c.scan(IndexName=name), [it for it in c.scan() if needed <= set(it)])
    for name, wrong in (*itertools.product("gv", (1, None, "", {"a"})), ("g", "g" * 2049), ("v", "v" * 1025)):
        c.refuses("PutItem", Item=key | typed(**{name: wrong}))
        c.refuses("UpdateItem", expressions({"x": wrong}, Update=f"SET {name} = :x"), Key=key)
    equals = [typed(k=str(it), r=1, g="a", v="a") for it in range(20)]
    c.put(*equals)
    for is_forward in (True, False):
        pages = c.pages("Query", IndexName="global", Limit=3, ScanIndexForward=is_forward,
                        **expressions(KeyCondition="g = :a AND v = :a"))
        c.equal("pages within one index key", unordered(items_of(pages)), unordered(equals))


@pytest.mark.parametrize("groups", [pytest.param(1, marks=pytest.mark.smoke), 3])
def test_queries(run: Run, groups: int) -> None:
    """Queries and scans return the right items, attributes and pages, wherever the items are."""
    check(run, key_conditions, paging, narrow_index, segments, large_pages, index_projections, sparse_indexes,
          nodes=groups)

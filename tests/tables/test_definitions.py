"""Operations on tables, by the rules of Amazon's API reference and the differences in docs/reference/dynamodb.md."""

import time
from decimal import Decimal
from typing import Any

import pytest

from tests.harness.checks import eventually, expect
from tests.harness.cluster import DAY_SECONDS
from tests.harness.run import Run
from tests.tables.cases import (
    INVALID,
    ITEM_BYTES_MAX,
    MALFORMED,
    NOT_FOUND,
    Cases,
    check,
    expressions,
    typed,
    unordered,
)
from tests.tables.client import Item, Refused, definitions, index, schema

GLOBAL, LOCAL = "GlobalSecondaryIndexes", "LocalSecondaryIndexes"
TOO_MANY = (INVALID, "LimitExceededException")
THROUGHPUT = {"ReadCapacityUnits": 3, "WriteCapacityUnits": 4}
NEW: Item = {"TableName": "new", "BillingMode": "PAY_PER_REQUEST", "KeySchema": schema("k:S", "r:N"),
             "AttributeDefinitions": definitions("k:S", "r:N")}
INDEXED: Item = NEW | {"AttributeDefinitions": definitions("k:S", "r:N", "v:B")}
UNSUPPORTED = """
    ExecuteStatement BatchExecuteStatement ExecuteTransaction EnableKinesisStreamingDestination
    CreateGlobalTable CreateBackup RestoreTableFromBackup RestoreTableToPointInTime ImportTable ExportTableToPointInTime
    PutResourcePolicy SearchVectors UpdateContributorInsights getitem""".split()


def narrowed(got: Any, model: Any) -> Any:
    """Drops the fields that the model does not have."""
    if isinstance(got, dict) and isinstance(model, dict):
        return {name: narrowed(got.get(name), it) for name, it in model.items()}
    if isinstance(got, list) and isinstance(model, list) and len(got) == len(model):
        return list(map(narrowed, got, model))
    return got


def described(c: Cases, **fields: Any) -> None:
    c.equal("DescribeTable", narrowed(c.call("DescribeTable")["Table"], fields), fields)


def listing(c: Cases) -> None:
    """Needs a cluster without tables."""
    c.gives({"TableNames": []}, "ListTables")
    names = ["-._", "ABC", "abc", "abc.d", "n" * 255]
    for name in reversed(names):
        c.client.create(name, "k:S")
    c.gives({"TableNames": names}, "ListTables", Limit=100)
    c.gives({"TableNames": names[:2], "LastEvaluatedTableName": "ABC"}, "ListTables", Limit=2)
    for start in ("ABC", "BBB"):
        c.gives({"TableNames": names[2:]}, "ListTables", ExclusiveStartTableName=start)
    c.refuses("ListTables", {"Limit": 0}, {"Limit": 101})


def creation(c: Cases) -> None:
    def indexes(prefix: str, count: int, **more: Any) -> list[Item]:
        return [index(f"{prefix}{it}", "k:S", "v:B") | more for it in range(count)]

    def including(count: int, kind: str = "INCLUDE") -> Item:
        return {"ProjectionType": kind, "NonKeyAttributes": [f"a{it}" for it in range(count)]}

    c.create("k:S", "r:N", more=("v:B",), GlobalSecondaryIndexes=indexes("global", 20),
             LocalSecondaryIndexes=indexes("local", 5, Projection=including(20)))
    c.refuses("CreateTable", NEW | {"TableName": c.table}, code="ResourceInUseException")
    c.refuses("CreateTable", *({it: None} for it in NEW),
              *({"TableName": it} for it in ("ab", "n" * 256, "a b", "a/b", "ééé")),
              *({"KeySchema": it} for it in ([], schema("k:S"), schema("k:S", "z:N"), schema("k:S", "k:S"),
                                            schema("k:S", "r:N")[::-1], schema("k:S") + schema("r:N"))),
              *({"AttributeDefinitions": definitions("k:S", *it)} for it in ((), ("r:L",), ("r:N", "r:S"))), INDEXED,
              *({"KeySchema": schema(it), "AttributeDefinitions": definitions(it)} for it in (":S", "k" * 256 + ":S")),
              {"BillingMode": "FREE"}, {"BillingMode": "PROVISIONED"}, {"ProvisionedThroughput": THROUGHPUT},
              {"BillingMode": None, "ProvisionedThroughput": THROUGHPUT | {"ReadCapacityUnits": 0}},
              {"TableClass": "COLD"}, {GLOBAL: []}, {LOCAL: []}, **NEW)
    for kind, most in ((GLOBAL, 20), (LOCAL, 5)):
        c.refuses("CreateTable", {kind: indexes("index", most + 1)}, code=TOO_MANY, **INDEXED)
        c.refuses("CreateTable", *({kind: it} for it in (
            indexes("i", 1), indexes("a b", 1), indexes("index", 1) * 2, [index("index", "k:S", "z:B")],
            *(indexes("index", 1, Projection=it) for it in (
                None, {"ProjectionType": "SOME"}, including(0), including(1, "ALL"), including(1, "KEYS_ONLY"))))),
            **INDEXED)
    c.refuses("CreateTable", {LOCAL: [index("local", "v:B", "r:N")]}, NEW | {LOCAL: [index("local", "k:S")]},
              {LOCAL: indexes("local", 1), "KeySchema": schema("k:S"),
               "AttributeDefinitions": definitions("k:S", "v:B")},
              {LOCAL: indexes("same", 1), GLOBAL: indexes("same", 1)},
              {GLOBAL: indexes("global", 6, Projection=including(17))},
              {GLOBAL: indexes("global", 1, KeySchema=schema("k:S") + schema("v:B", "r:N"))},
              {GLOBAL: indexes("global", 1, ProvisionedThroughput=THROUGHPUT)},
              {GLOBAL: indexes("global", 1), "BillingMode": None, "ProvisionedThroughput": THROUGHPUT}, **INDEXED)


def settings(c: Cases) -> None:
    local, wide = index("local", "k:S", "v:B"), index("global", "v:B") | {"ProvisionedThroughput": THROUGHPUT}
    request = INDEXED | {"TableName": c.table, "ProvisionedThroughput": THROUGHPUT, LOCAL: [local], GLOBAL: [wide],
                         "DeletionProtectionEnabled": True}
    del request["BillingMode"]
    first = c.call("CreateTable", **request)["TableDescription"]
    described(c, TableStatus="ACTIVE", ItemCount=0, TableSizeBytes=0, **request)
    c.equal("the time is in seconds", abs(first["CreationDateTime"] - time.time()) < DAY_SECONDS, True)
    c.put(typed(k="a", r=1, v=b"a"), typed(k="a", r=2))
    described(c, ItemCount=2, LocalSecondaryIndexes=[{"ItemCount": 1}], GlobalSecondaryIndexes=[
        {"ItemCount": 1, "IndexStatus": "ACTIVE", "IndexArn": f"{first['TableArn']}/index/global"}])
    c.refuses("DeleteTable")
    more = {"ProvisionedThroughput": THROUGHPUT | {"ReadCapacityUnits": 9}}
    c.refuses("UpdateTable", {}, more | {"BillingMode": "PAY_PER_REQUEST"})
    c.refuses("UpdateTable", GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "local"}}],
              code=(INVALID, NOT_FOUND))
    c.call("UpdateTable", GlobalSecondaryIndexUpdates=[{"Update": {"IndexName": "global", **more}}], **more)
    described(c, GlobalSecondaryIndexes=[more], **more)
    c.call("UpdateTable", BillingMode="PAY_PER_REQUEST")
    c.call("UpdateTable", TableClass="STANDARD_INFREQUENT_ACCESS")
    zero = {"ProvisionedThroughput": dict.fromkeys(THROUGHPUT, 0)}
    described(c, BillingModeSummary={"BillingMode": "PAY_PER_REQUEST"}, GlobalSecondaryIndexes=[zero],
              TableClassSummary={"TableClass": "STANDARD_INFREQUENT_ACCESS"}, **zero)
    c.refuses("UpdateTable", {"BillingMode": "PROVISIONED"}, more)
    c.call("UpdateTable", DeletionProtectionEnabled=False)
    c.equal("DeleteTable", c.call("DeleteTable")["TableDescription"]["TableStatus"], "DELETING")
    for operation in ("DescribeTable", "DeleteTable", "DescribeTimeToLive", "Scan"):
        c.gives(NOT_FOUND, operation)
    c.gives(NOT_FOUND, "UpdateTable", **more)
    second = c.call("CreateTable", **request)["TableDescription"]
    c.equal("a new table of the same name",
            [second["TableId"] == first["TableId"], c.scan(), c.scan(IndexName="global")], [False, [], []])


def backfill(c: Cases) -> None:
    def adding(attribute: str, name: str = "added") -> Item:
        return {"AttributeDefinitions": definitions(attribute),
                "GlobalSecondaryIndexUpdates": [{"Create": index(name, attribute)}]}

    def await_indexes(*states: str) -> None:
        eventually(lambda: expect(tuple(it["IndexStatus"] for it in c.call("DescribeTable")["Table"].get(GLOBAL, []))
                                  == states, f"the indexes are not {states}"))

    c.create("k:N")
    removal = {"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "added"}}]}
    c.refuses("UpdateTable", removal, code=NOT_FOUND)
    c.refuses("UpdateTable", adding("g:S") | {"AttributeDefinitions": None}, adding("k:S"), adding("g:S", "i"),
              {"GlobalSecondaryIndexUpdates": [{}]})
    # An item whose attribute cannot be an index key stays in the table, and out of the index.
    c.put(*(typed(k=it, g="a") for it in range(200)), typed(k=-1), typed(k=-2, g=1), typed(k=-3, g=""),
          typed(k=-4, g="g" * 2049), typed(k=-5, g=5))
    c.call("UpdateTable", **adding("g:S"))
    c.put(*(typed(k=it, g="b") for it in range(190, 210)))
    c.call("DeleteItem", Key=typed(k=0))
    await_indexes("ACTIVE")
    c.equal("the new index", c.scan(IndexName="added"),
            unordered([typed(k=it, g="a" if it < 190 else "b") for it in range(1, 210)]))
    c.refuses("PutItem", Item=typed(k=1, g=1))
    c.gives({}, "DeleteItem", Key=typed(k=-4))
    c.gives({}, "UpdateItem", Key=typed(k=-5), **expressions(Update="SET g = :b"))
    c.gives(21, "Query", "Count", IndexName="added", **expressions(KeyCondition="g = :b"))
    c.refuses("UpdateTable", adding("g:S"), adding("g:N", "other"))
    c.call("UpdateTable", **removal)
    await_indexes()
    described(c, AttributeDefinitions=definitions("k:N"), GlobalSecondaryIndexes=None, ItemCount=213)
    c.refuses("Scan", IndexName="added")
    c.put(typed(k=1, g=1))
    c.call("UpdateTable", **adding("g:N"))
    await_indexes("ACTIVE")
    c.equal("a new index of the same name", c.scan(IndexName="added"), [typed(k=-2, g=1), typed(k=1, g=1)])


def time_to_live(c: Cases) -> None:
    def setting(is_enabled: bool, name: str = "t") -> Item:
        return {"TimeToLiveSpecification": {"Enabled": is_enabled, "AttributeName": name}}

    def await_only(items: list[Item]) -> None:
        eventually(lambda: expect(all(it in items for it in c.scan()), "expired items remain"))
        c.equal("what has not expired", [c.scan(), c.scan(IndexName="global")], [unordered(items)] * 2)

    c.create("k:N", GlobalSecondaryIndexes=[index("global", "k:N")])
    c.gives({"TimeToLiveDescription": {"TimeToLiveStatus": "DISABLED"}}, "DescribeTimeToLive")
    c.refuses("UpdateTimeToLive", {}, setting(True, ""), setting(True, "t" * 256),
              *({"TimeToLiveSpecification": it} for it in ({"Enabled": True}, {"AttributeName": "t"})))
    c.refuses("UpdateTimeToLive", setting(True), TableName="absent", code=NOT_FOUND)
    past, year = int(time.time()) - 60, 365 * DAY_SECONDS
    kept = [typed(k=at, t=it) for at, it in enumerate((
        past + year, past * 1000, past - 6 * year, 0, -past, 10**100, str(past), {past}, {"t": past}, None))]
    c.put(*kept, typed(k=20, t=past), typed(k=21, t=past - 4 * year))
    c.gives(setting(True), "UpdateTimeToLive", **setting(True))
    c.gives({"TimeToLiveDescription": {"TimeToLiveStatus": "ENABLED", "AttributeName": "t"}}, "DescribeTimeToLive")
    # The second write replaces the expiry of two items, which must outlive the third.
    soon = int(time.time()) + 1
    c.put(typed(k=22, t=soon), typed(k=23, t=soon), typed(k=24, t=soon + Decimal("0.5")))
    kept += [typed(k=22, t=past + year), typed(k=23)]
    c.put(*kept[-2:])
    await_only(kept)
    c.gives(setting(False), "UpdateTimeToLive", **setting(False))
    c.gives({"TimeToLiveDescription": {"TimeToLiveStatus": "DISABLED"}}, "DescribeTimeToLive")
    c.put(typed(k=25, t=past), typed(k=26, u=past))
    c.call("UpdateTimeToLive", **setting(True, "u"))
    await_only([*kept, typed(k=25, t=past)])


def tags(c: Cases) -> None:
    def tagged(pairs: dict[str, str]) -> Item:
        return {"Tags": [{"Key": key, "Value": it} for key, it in pairs.items()]}

    arn = c.create("k:S", **tagged({"a": "1", "b": "2", "c": "3"}))["TableArn"]
    more = {"a": "", "A": "é", "k" * 128: "v" * 256}
    c.gives({}, "TagResource", ResourceArn=arn, **tagged(more))
    c.gives({}, "UntagResource", ResourceArn=arn, TagKeys=["b", "absent"])
    c.equal("the tags", unordered(c.call("ListTagsOfResource", ResourceArn=arn)["Tags"]),
            unordered(tagged(more | {"c": "3"})["Tags"]))
    c.refuses("TagResource", {}, {"Tags": [{"Key": "a"}]},
              *map(tagged, ({"": "a"}, {"k" * 129: "a"}, {"a": "v" * 257}, {"aws:a": "a"})), ResourceArn=arn)
    c.gives({}, "TagResource", ResourceArn=arn, **tagged({str(it): "" for it in range(46)}))
    c.refuses("TagResource", tagged({"51st": ""}), ResourceArn=arn, code=TOO_MANY)
    for operation, request in (("TagResource", tagged(more)), ("UntagResource", {"TagKeys": ["a"]}),
                               ("ListTagsOfResource", {})):
        c.refuses(operation, request, ResourceArn=f"{arn}-absent", code=NOT_FOUND)
        c.refuses(operation, request, request | {"ResourceArn": "no ARN"})


def unsupported(c: Cases) -> None:
    arn, key = c.create("k:S")["TableArn"], typed(k="a")
    for operation in UNSUPPORTED:
        c.refuses(operation, code="UnknownOperationException", naming=operation)
    both = {"StreamSpecification": {"StreamEnabled": True}, "SSESpecification": {"Enabled": True, "SSEType": "KMS"}}
    # A valid request, and the parameters that spoil it.
    requests: dict[str, tuple[Item, Item]] = {
        "CreateTable": (NEW, both | {"ResourcePolicy": "{}", "VectorIndexes": [{}], "GlobalTableSourceArn": arn}),
        "UpdateTable": ({"DeletionProtectionEnabled": True}, both | {
            "ReplicaUpdates": [{"Create": {"RegionName": "eu-west-1"}}], "MultiRegionConsistency": "STRONG",
            "VectorIndexUpdates": [{}]}),
        "DeleteTable": ({}, {}), "DescribeTable": ({}, {}), "ListTables": ({}, {}), "UpdateItem": ({"Key": key}, {}),
        "GetItem": ({"Key": key}, {"FilterExpression": "a = b"}), "DeleteItem": ({"Key": key}, {"Item": key}),
        "PutItem": ({"Item": key}, {"UpdateExpression": "REMOVE a"}), "Scan": ({}, {"ScanIndexForward": False}),
        "Query": (expressions(KeyCondition="k = :a"), {"Segment": 0}),
        "BatchWriteItem": ({"RequestItems": {c.table: [{"PutRequest": {"Item": key}}]}}, {}),
        "TransactWriteItems": ({"TransactItems": [{"Put": {"TableName": c.table, "Item": key}}]}, {}),
    }
    for operation, (request, parameters) in requests.items():
        for name, it in (parameters | {"Invented": 1}).items():
            c.refuses(operation, request | {name: it}, naming=name)
    c.gives(None, "CreateTable", "StreamSpecification", StreamSpecification={"StreamEnabled": False},
            SSESpecification={"Enabled": False}, **NEW | {"TableName": "features-disabled"})


def compared_texts(c: Cases) -> None:
    """Programs compare these texts with DynamoDB's, or take a word from their end."""
    c.create("k:S")
    key, half = typed(k="a"), "x" * (ITEM_BYTES_MAX // 2)
    c.put(key | typed(s=half))
    wrong_key = "The provided key element does not match the schema"
    requests: list[tuple[str, Item, str]] = [
        ("GetItem", {"Key": typed(z="a")}, wrong_key), ("DeleteItem", {"Key": typed(k=1)}, wrong_key),
        ("PutItem", {"Item": key | typed(s=half * 2)}, "Item size has exceeded the maximum allowed size"),
        ("PutItem", {"Item": key | typed(s=half * 9)}, "Item size has exceeded the maximum allowed size"),
        *(("UpdateItem", {"Key": key, **expressions(Update=update)}, text) for update, text in {
            "SET t = s": "Item size to update has exceeded the maximum allowed size",
            "SET m.x = :1": "The document path provided in the update expression is invalid for update",
            "SET n = n + :1": "The provided expression refers to an attribute that does not exist in the item",
            "ADD s :1": "An operand in the update expression has an incorrect data type",
            "REMOVE Name": "Invalid UpdateExpression: Attribute name is a reserved keyword; reserved keyword: Name",
        }.items())]
    for operation, request, text in requests:
        c.equal((operation, request), c.refuses(operation, request).get("message"), text)


def malformed(c: Cases) -> None:
    c.create("k:S")
    start = b'{"TableName": "%b", "Item": {"k": {"S": "a"}, "v": ' % c.table.encode()
    for body in (b"", b"{", b"[]", b"null", b"1", b"{}", b"\xff", b"[" * 100_000, start, start + b'{"S": "\xff"}}}',
                 start + b'{"S": "a"}}} x', start + b'{"S": "\\ud800"}}}',
                 start + b'{"L": [' * 20_000 + b"]}" * 20_000 + b"}}"):
        try:
            got = c.client.send(c.client.headers("PutItem", body), body)
        except Refused as refused:
            got = refused.status if refused.code in MALFORMED else refused.code
        c.equal(body, [got, c.scan()], [400, []])
    c.refuses("Scan", {"TableName": 1}, {"Limit": "a"}, {"Limit": 10**30}, {"ConsistentRead": []}, {"Select": {}},
              {"FilterExpression": 1}, {"ExclusiveStartKey": []}, {"AttributesToGet": "a"}, code=MALFORMED)
    c.equal("null omits a parameter", c.client.scan(c.table, Limit=None, ExclusiveStartKey=None), [])


@pytest.mark.smoke
def test_definitions(run: Run) -> None:
    """Tables keep their settings and tags. A wrong or unsupported request is refused, and changes nothing."""
    check(run, listing, creation, settings, tags, unsupported, compared_texts, malformed)


@pytest.mark.parametrize("groups", [1, 3])
def test_backfill_and_expiry(run: Run, groups: int) -> None:
    """A new index and a new time to live cover the items that exist, and those that are written meanwhile."""
    check(run, backfill, time_to_live, nodes=groups)

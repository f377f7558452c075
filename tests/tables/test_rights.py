"""Signatures, the rights on tables, and the audit log."""

import dataclasses
import json
from collections.abc import Iterator
from typing import Any

import pytest

from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.harness.s3 import AccessKey
from tests.streams.test_rights import audited, expect_audited
from tests.tables.client import Dynamo, Refused, definitions, dynamo, item, schema
from tests.transactions.nodes import connect
from tests.transactions.topics import add_user

DENIED, KEY = "AccessDeniedException", item(id="1")
# The rights that allow a request.
MANAGE = {"manage"}
BOTH = {"readwrite", *MANAGE}
READ, WRITE = {"read", *BOTH}, {"write", *BOTH}
ANY = READ | WRITE


@pytest.fixture
def secured(run: Run) -> Iterator[Cluster]:
    with run.cluster(ports=("dynamodb",)) as cluster:
        cluster.enable_authentication()
        yield cluster


def user(cluster: Cluster, name: str, *grants: str) -> Dynamo:
    add_user(cluster, name, *grants)
    return dynamo(cluster, "n2", cluster.create_key(name))


def outcome(client: Dynamo, operation: str, **parameters: Any) -> str:
    try:
        client.call(operation, **parameters)
    except Refused as error:
        return str(error.code)
    return "done"


def requests(name: str) -> Iterator[tuple[set[str], str, dict[str, Any]]]:
    """Every operation, in an order in which all can succeed."""
    table, arn = {"TableName": name}, {"ResourceArn": f"arn:aws:dynamodb:us-east-1:000000000000:table/{name}"}
    keyed, condition = {**table, "Key": KEY}, {"ConditionExpression": "attribute_not_exists(absent)"}
    yield ANY, "DescribeTable", table
    yield ANY, "DescribeTimeToLive", table
    yield ANY, "ListTagsOfResource", arn
    yield ANY, "DescribeContinuousBackups", table
    yield READ, "GetItem", keyed
    yield READ, "Scan", table
    yield READ, "Scan", {**table, "IndexName": "by-shelf", "Select": "COUNT"}
    yield READ, "Query", {**table, "KeyConditionExpression": "id = :a", "ExpressionAttributeValues": {":a": KEY["id"]}}
    yield READ, "BatchGetItem", {"RequestItems": {name: {"Keys": [KEY]}}}
    yield READ, "TransactGetItems", {"TransactItems": [{"Get": keyed}]}
    yield READ, "TransactWriteItems", {"TransactItems": [{"ConditionCheck": {**keyed, **condition}}]}
    for kind, write in (("Put", {**table, "Item": KEY}), ("Update", {**keyed, "UpdateExpression": "REMOVE shelf"}),
                        ("Delete", keyed)):
        yield WRITE, f"{kind}Item", write
        yield WRITE, "TransactWriteItems", {"TransactItems": [{kind: write}]}
        yield BOTH, f"{kind}Item", {**write, **condition}
        yield BOTH, f"{kind}Item", {**write, "ReturnValues": "ALL_OLD"}
        yield BOTH, "TransactWriteItems", {"TransactItems": [{kind: {**write, **condition}}]}
    yield BOTH, "UpdateItem", {**keyed, "ReturnValues": "ALL_NEW"}
    yield BOTH, "DeleteItem", {**keyed, "Expected": {"absent": {"Exists": False}}}
    yield WRITE, "BatchWriteItem", {"RequestItems": {name: [{"PutRequest": {"Item": KEY}}]}}
    yield WRITE, "BatchWriteItem", {"RequestItems": {name: [{"DeleteRequest": {"Key": KEY}}]}}
    yield MANAGE, "TagResource", {**arn, "Tags": [{"Key": "team", "Value": "shop"}]}
    yield MANAGE, "UntagResource", {**arn, "TagKeys": ["team"]}
    yield MANAGE, "UpdateTimeToLive", {**table, "TimeToLiveSpecification": {"Enabled": True, "AttributeName": "ends"}}
    yield MANAGE, "UpdateContinuousBackups", {
        **table, "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": False}}
    yield MANAGE, "UpdateTable", {**table, "GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "by-shelf"}}]}
    yield MANAGE, "DeleteTable", table
    yield MANAGE, "CreateTable", {**table, "BillingMode": "PAY_PER_REQUEST", "KeySchema": schema("id:S"),
                                  "AttributeDefinitions": definitions("id:S")}


def test_each_right_and_operation(secured: Cluster) -> None:
    """The guide's table of rights. The audit log has the changes of tables, and the metrics name none."""
    dynamo(secured).create("payroll", "id:S", indexes={"by-shelf": ("shelf:S",)})
    others = ("manage --table=other", "manage --topic=payroll", "readwrite --prefix payroll")
    for right in ("none", "read", "write", "readwrite", "manage"):
        client = user(secured, right, *([f"{right} --table=payroll"] if right in ANY else others))
        for allowed, operation, parameters in requests("payroll"):
            wanted = "done" if right in allowed else DENIED
            assert outcome(client, operation, **parameters) == wanted, (right, operation, parameters)
        listed = [it["name"] for it in secured.read("table", "list", user=(right, right))]
        assert listed == client.call("ListTables")["TableNames"] == ["payroll"] * (right in ANY)
        for allowed, command in ((ANY, "describe"), (MANAGE, "split")):
            (secured.run if right in allowed else secured.is_refused)("table", command, "payroll", user=(right, right))
    # A refusal does not tell whether the table exists.
    assert {outcome(client, operation, **it) for _, operation, it in requests("missing")} == {DENIED}

    changes = [f"dynamodb/{operation}" for allowed, operation, _ in requests("payroll") if allowed == MANAGE]
    for request in (*changes, "synod.tables.v1.Tables/Split"):
        expect_audited(secured, request, "table=payroll", result="done", user="manage")
    expect_audited(secured, "dynamodb/GetItem", "table=payroll", result="refused", user="none")
    assert not [it for it in audited(secured) if "Item" in it["request"] and it["result"] == "done"]
    series = [it for node in secured.members for it in connect(secured, node).metrics()]
    assert any("GetItem" in it for it in series) and not [it for it in series if "payroll" in it or "by-shelf" in it]


def test_prefixes_and_several_tables(secured: Cluster) -> None:
    """A request needs the rights on all its tables. A token belongs to its user."""
    root, ann = dynamo(secured), user(secured, "ann", "manage --table=shop.*", "read --table=prices")
    ann.create("shop.orders", "id:S")
    for table in ("shop", "shopping", "Shop.orders", "prices", "prices2"):
        with pytest.raises(Refused, match=DENIED):
            ann.create(table, "id:S")
        root.create(table, "id:S")
    assert ann.call("ListTables")["TableNames"] == ["prices", "shop.orders"]
    assert ann.call("ListTables", Limit=1) == {"TableNames": ["prices"], "LastEvaluatedTableName": "prices"}
    both = ("shop.orders", "prices2")
    puts = [{"Put": {"TableName": it, "Item": KEY}} for it in both]
    assert {outcome(ann, "TransactWriteItems", TransactItems=puts),
            outcome(ann, "BatchWriteItem", RequestItems={it: [{"PutRequest": {"Item": KEY}}] for it in both}),
            outcome(ann, "TransactGetItems", TransactItems=[{"Get": {"TableName": it, "Key": KEY}} for it in both]),
            outcome(ann, "BatchGetItem", RequestItems={it: {"Keys": [KEY]} for it in both})} == {DENIED}
    for flag in ("--read=item", "--then=put-item"):
        secured.is_refused("txn", *(f"{flag} {it} {json.dumps(KEY)}" for it in both), user=("ann", "ann"))
    assert [root.scan(it) for it in both] == [[], []]

    writes = [{"Update": {"TableName": "shop.orders", "Key": KEY, "UpdateExpression": "ADD n :n",
                          "ExpressionAttributeValues": {":n": {"N": "1"}}}},
              {"ConditionCheck": {"TableName": "prices", "Key": KEY, "ConditionExpression": "attribute_not_exists(n)"}}]
    for client in (ann, root, ann, root):
        client.call("TransactWriteItems", TransactItems=writes, ClientRequestToken="same")
    assert ann.get("shop.orders", KEY) == KEY | item(n=2)

    secured.run("user", "add-app", "blog")
    blog = dynamo(secured, key=secured.create_key("blog"))
    blog.create("blog.posts", "id:S")
    assert blog.call("ListTables")["TableNames"] == ["blog.posts"]


def test_withdrawn_rights_and_keys(secured: Cluster) -> None:
    """Once the command has returned, every node refuses, for the items of every group."""
    def outcomes(key: AccessKey) -> set[str]:
        return {outcome(dynamo(secured, node, key), operation, TableName="orders", Key=item(id=str(number)))
                for number in range(8) for node in secured.members for operation in ("GetItem", "UpdateItem")}

    dynamo(secured).create("orders", "id:S")
    secured.run("table", "split", "orders", "--groups=3")
    for name, words, code in (("ann", "role revoke-permission ann --table=orders", DENIED),
                              ("bo", "user revoke-role bo bo", DENIED),
                              ("cy", "user key delete {}", "UnrecognizedClientException"),
                              ("di", "user delete di", "UnrecognizedClientException")):
        key = user(secured, name, "readwrite --table=orders").key
        assert key and outcomes(key) == {"done"}
        secured.run(*words.format(key.id).split())
        assert outcomes(key) == {code}, words


def test_signatures(secured: Cluster) -> None:
    """A request with a missing, wrong or old signature writes nothing. No log has the secret."""
    def signed_by(key: AccessKey | None) -> dict[str, str]:
        return dataclasses.replace(root, key=key).headers("PutItem", body)

    root, body = dynamo(secured), json.dumps({"TableName": "orders", "Item": KEY}).encode()
    root.create("orders", "id:S")
    good = signed_by(secured.key)
    for code, headers in (
        ("MissingAuthenticationToken", signed_by(None)),
        ("UnrecognizedClient", signed_by(AccessKey("unknown", secured.key.secret))),
        ("InvalidSignature", signed_by(AccessKey(secured.key.id, "wrong"))),
        ("InvalidSignature", root.headers("PutItem", body + b" ")),
        ("InvalidSignature", root.headers("GetItem", body) | {"x-amz-target": good["x-amz-target"]}),
        ("InvalidSignature.*expired", root.headers("PutItem", body, -3600)),
        ("InvalidSignature.*expired", root.headers("PutItem", body, 3600)),
        ("IncompleteSignature", good | {"authorization": good["authorization"].partition(", Signature")[0]}),
        ("IncompleteSignature", good | {"authorization": good["authorization"].replace("/dynamodb/", "/s3/")}),
        ("IncompleteSignature", {name: it for name, it in good.items() if name != "x-amz-date"}),
        (DENIED, good | {"origin": root.url}),
    ):
        with pytest.raises(Refused, match=code):
            root.send(headers, body)
    assert root.scan("orders") == []
    root.send(root.headers("PutItem", body, -120), body)
    assert root.scan("orders") == [KEY]
    expect_audited(secured, "dynamodb/PutItem", "", result="refused", user=None)
    assert not [it for pattern in ("n?.log", "n?/audit.log") for it in secured.directory.glob(pattern)
                if secured.key.secret in it.read_text()]

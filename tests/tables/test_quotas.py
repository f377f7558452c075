"""The size quota of a table, on every path that adds items."""

import itertools
import json
from typing import Any

import pytest

from tests.harness.checks import eventually, expect, wait_for
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB
from tests.streams.test_quotas import quota_findings
from tests.streams.test_rights import expect_audited
from tests.tables.client import Dynamo, Refused, dynamo, item
from tests.tables.test_rights import outcome, user
from tests.tables.test_streams import DISABLED, create, events

QUOTA_BYTES = 100 * KIB
FULL, OWNER = "LimitExceededException", ("ann", "ann")
TABLE, KEY = {"TableName": "orders"}, item(id="0")
FIRST_WRITE: dict[str, Any] = {"TransactItems": [{"Put": {**TABLE, "Item": item(id="first")}}],
                               "ClientRequestToken": "first"}


def fill(client: Dynamo) -> None:
    numbers = itertools.count()

    def is_refused() -> bool:
        return outcome(client, "PutItem", **TABLE, Item=item(id=str(next(numbers)), text="x" * 20 * KIB)) == FULL

    wait_for("a refusal", is_refused)


def additions_are_refused(cluster: Cluster, client: Dynamo) -> None:
    new = item(id="new")
    update = {**TABLE, "Key": KEY, "UpdateExpression": "SET note = :n", "ExpressionAttributeValues": {":n": {"S": "x"}}}
    requests: list[tuple[str, dict[str, Any]]] = [
        ("PutItem", {**TABLE, "Item": new}),
        ("UpdateItem", update),
        ("BatchWriteItem", {"RequestItems": {"orders": [{"PutRequest": {"Item": new}}]}}),
        ("TransactWriteItems", {"TransactItems": [{"Update": update}], "ClientRequestToken": "late"}),
        ("TransactWriteItems", {"TransactItems": [{"Delete": {**TABLE, "Key": KEY}}, {"Put": {**TABLE, "Item": new}}]}),
    ]
    for operation, parameters in requests:
        with pytest.raises(Refused, match=f"{FULL}: The table orders has reached its quota"):
            client.call(operation, **parameters)
    commit = cluster.attempt("txn", f"--then=put-item orders {json.dumps(new)}", at="n2")
    assert "has reached its quota" in commit.stderr
    assert client.get("orders", new) is None and "note" not in client.get("orders", KEY)
    # The retry of a transaction that has committed must not seem to have failed.
    client.call("TransactWriteItems", **FIRST_WRITE)


def test_quota_of_a_table(run: Run) -> None:
    """Puts and updates stop at the quota, and deletions go on. Only administrators change it, and backups have it."""
    with run.cluster(ports=("dynamodb",)) as cluster:
        cluster.enable_authentication()
        client = user(cluster, "ann", "manage --table=orders")
        client.create("orders", "id:S")
        client.call("TransactWriteItems", **FIRST_WRITE)
        cluster.run("table", "quota", "orders", "100KiB")
        expect_audited(cluster, "synod.tables.v1.Tables/SetQuota", f"table=orders quota_bytes={QUOTA_BYTES}",
                       result="done")
        for size in ("0", "1GiB"):
            cluster.is_refused("table", "quota", "orders", size, user=OWNER)
        assert outcome(client, "DeleteTable", **TABLE) == "AccessDeniedException"
        client.call("UpdateTimeToLive", **TABLE, TimeToLiveSpecification={"Enabled": True, "AttributeName": "ends"})
        cluster.run("table", "split", "orders", user=OWNER)
        assert cluster.read("table", "quota", "orders", user=OWNER)["quota_bytes"] == QUOTA_BYTES

        fill(client)
        additions_are_refused(cluster, client)
        [full] = cluster.read("table", "list")
        assert full["bytes"] >= full["quota_bytes"] == QUOTA_BYTES
        eventually(lambda: expect(quota_findings(cluster, "table-nearly-full") == ["table orders"], "no warning"))

        cluster.run("backup", "create", "backups")
        cluster.run("backup", "restore", "backups", "--table=orders", "--as=copy")
        copy = cluster.read("table", "describe", "copy")
        assert (copy["quota_bytes"], copy["items"]) == (QUOTA_BYTES, full["items"])

        client.call("UpdateItem", **TABLE, Key=KEY, UpdateExpression="REMOVE note")
        for key in client.scan("orders", ProjectionExpression="id"):
            client.call("DeleteItem", **TABLE, Key=key)
        wait_for("space after the deletions", lambda: outcome(client, "PutItem", **TABLE, Item=KEY) == "done")
        fill(client)
        assert cluster.read("table", "quota", "orders", "0")["quota_bytes"] is None
        client.put("orders", item(id="new"))
        client.call("DeleteTable", **TABLE)


def test_a_stream_counts_towards_the_quota(run: Run) -> None:
    """Also after it is disabled, until its records expire. It gets every change, and deletions go on."""
    with run.cluster("--test-cluster", ports=("dynamodb",), size=1, user=None) as cluster:
        client = dynamo(cluster)
        stream = create(client, "orders")
        cluster.run("table", "quota", "orders", "100KiB")
        written: list[int] = []

        def is_refused() -> bool:
            result = outcome(client, "PutItem", **TABLE, Item=item(id="0", n=len(written), text="x" * 10 * KIB))
            if result == "done":
                written.append(len(written))
            return result == FULL

        wait_for("a refusal", is_refused)
        eventually(lambda: expect(quota_findings(cluster, "table-nearly-full") == ["table orders"], "no warning"))
        client.call("DeleteItem", **TABLE, Key=KEY)
        client.call("UpdateTable", **TABLE, **DISABLED)
        assert events(stream.read()) == ["INSERT 0", *["MODIFY 0"] * (len(written) - 1), "REMOVE 0"]
        [topic] = cluster.read("topic", "list")
        assert cluster.read("table", "quota", "orders")["bytes"] == topic["bytes"] >= QUOTA_BYTES
        assert is_refused()
        cluster.run("cluster", "clock", "step", "25h")
        wait_for("space after the records have expired", lambda: not is_refused())

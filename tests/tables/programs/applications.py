"""Uses tables through Python's libraries. The arguments are the name of a function, and that of a table."""

import operator
import os
import sys
import unittest
from decimal import Decimal
from typing import Annotated, Any, TypedDict

import boto3
from boto3.dynamodb.conditions import Attr, Key
from boto3.dynamodb.types import TypeDeserializer

ENDPOINT = os.environ["AWS_ENDPOINT_URL_DYNAMODB"]
raises = unittest.TestCase().assertRaises


def create(name: str, **key: str) -> Any:
    table = boto3.resource("dynamodb").create_table(
        TableName=name, BillingMode="PAY_PER_REQUEST",
        AttributeDefinitions=[{"AttributeName": it, "AttributeType": kind} for it, kind in key.items()],
        KeySchema=[{"AttributeName": it, "KeyType": kind} for it, kind in zip(key, ("HASH", "RANGE"), strict=True)])
    table.wait_until_exists()
    return table


def order(number: int) -> dict[str, object]:
    return {"customer": "ann", "number": number, "total": Decimal("19.90"), "tags": {"gift", "rush"},
            "receipt": b"\0\xff", "lines": [{"name": "Größe 🔩", "note": None, "sent": False}]}


def insert(name: str, *numbers: int) -> list[object]:
    return [{"Put": {"TableName": name, "Item": order(it), "ConditionExpression": "attribute_not_exists(customer)"}}
            for it in numbers]


def follow_orders(name: str) -> None:
    table, streams = create(name, customer="S", number="N"), boto3.client("dynamodbstreams")
    table.update(StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"})
    arn = table.latest_stream_arn
    assert [it["StreamArn"] for it in streams.list_streams(TableName=name)["Streams"]] == [arn]
    table.put_item(Item=order(8))
    table.update(StreamSpecification={"StreamEnabled": False})
    [shard] = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    start = streams.get_shard_iterator(StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType="AT_SEQUENCE_NUMBER",
                                       SequenceNumber=shard["SequenceNumberRange"]["StartingSequenceNumber"])
    [record] = streams.get_records(ShardIterator=start["ShardIterator"])["Records"]
    assert TypeDeserializer().deserialize({"M": record["dynamodb"]["NewImage"]}) == order(8)
    assert record["dynamodb"]["ApproximateCreationDateTime"].year >= table.creation_date_time.year


def place_orders(name: str) -> None:
    table = create(name, customer="S", number="N")
    client = table.meta.client
    with table.batch_writer() as batch:
        for number in (8, 9):
            batch.put_item(order(number))
    with raises(client.exceptions.ConditionalCheckFailedException):
        table.put_item(Item=order(8), ConditionExpression=Attr("total").gt(20))
    client.transact_write_items(TransactItems=insert(name, 10, 11))
    with raises(client.exceptions.TransactionCanceledException) as cancelled:
        client.transact_write_items(TransactItems=insert(name, 12, 8))
    reasons = cancelled.exception.response["CancellationReasons"]
    assert [it["Code"] for it in reasons] == ["None", "ConditionalCheckFailed"], reasons


def continue_orders(name: str) -> None:
    client = boto3.resource("dynamodb").meta.client
    client.transact_write_items(TransactItems=insert(name, 12))
    pages = client.get_paginator("query").paginate(TableName=name, Limit=2,
                                                   KeyConditionExpression=Key("customer").eq("ann"))
    found = [it for page in pages for it in page["Items"]]
    assert found == [order(it) for it in range(8, 13)], found


def pynamodb_models(name: str) -> None:
    from pynamodb import attributes, connection, exceptions, indexes, models, transactions

    class ByCity(indexes.GlobalSecondaryIndex):  # type: ignore[misc]
        class Meta:
            projection = indexes.AllProjection()

        city = attributes.UnicodeAttribute(hash_key=True)
        balance = attributes.NumberAttribute(range_key=True)

    class Account(models.Model):  # type: ignore[misc]
        class Meta:
            table_name, host, billing_mode = name, ENDPOINT, "PAY_PER_REQUEST"

        owner = attributes.UnicodeAttribute(hash_key=True)
        city = attributes.UnicodeAttribute(default="Oslo")
        balance = attributes.NumberAttribute(default=10)
        expires = attributes.TTLAttribute(null=True)
        version = attributes.VersionAttribute()
        by_city = ByCity()

    def transfer(amount: int) -> None:
        with transactions.TransactWrite(connection=connection.Connection(host=ENDPOINT)) as write:
            write.update(Account.get("ann"), [Account.balance.add(amount)])
            write.update(Account.get("bob"), [Account.balance.add(-amount)], Account.balance >= amount)

    Account.create_table(wait=True)
    for owner in ("ann", "bob"):
        Account(owner).save()
    stale = Account.get("ann")
    transfer(7)
    with raises(exceptions.PutError) as refused:
        stale.save()
    assert refused.exception.cause_response_code == "ConditionalCheckFailedException"
    with raises(exceptions.TransactWriteError) as cancelled:
        transfer(7)
    assert [it and it.code for it in cancelled.exception.cancellation_reasons] == [None, "ConditionalCheckFailed"]
    found = [(it.owner, it.balance, it.version) for it in Account.by_city.query("Oslo")]
    assert found == [("bob", 3, 2), ("ann", 17, 2)], found
    assert Account.count() == len(list(Account.batch_get(["ann", "bob", "eve"]))) == 2
    Account.delete_table()
    assert not Account.exists()


def celery_results(name: str) -> None:
    import celery
    from celery.contrib.testing.worker import start_worker

    def share(people: int) -> int:
        return 12 // people

    def add_up(shares: list[int]) -> int:
        return sum(shares)

    app = celery.Celery(broker="memory://", backend=f"dynamodb://@us-east-1/{name}?ttl_seconds=3600")
    app.conf.dynamodb_endpoint_url = ENDPOINT
    divide, total = app.task(share), app.task(add_up)
    assert app.AsyncResult("unknown").state == "PENDING"
    with start_worker(app, perform_ping_check=False, shutdown_timeout=60):
        # A chord counts its finished tasks in the table.
        result = celery.chord(divide.s(it) for it in (2, 3, 4))(total.s())
        assert result.get() == 13
        with raises(ZeroDivisionError):
            divide.delay(0).get()
    result.forget()
    assert app.AsyncResult(result.id).state == "PENDING"
    expiry = boto3.client("dynamodb").describe_time_to_live(TableName=name)["TimeToLiveDescription"]
    assert expiry == {"TimeToLiveStatus": "ENABLED", "AttributeName": "ttl"}, expiry


def langgraph_checkpoints(name: str) -> None:
    from langgraph.graph import START, StateGraph
    from langgraph.types import Command, interrupt
    from langgraph_checkpoint_aws import DynamoDBSaver

    class State(TypedDict):
        steps: Annotated[list[str], operator.add]

    def new_graph() -> Any:
        graph = StateGraph(State).add_sequence([("draft", lambda _: {"steps": ["drafted"]}),
                                                ("ask", lambda _: {"steps": [interrupt("send it?")]})])
        return graph.add_edge(START, "draft").compile(DynamoDBSaver(table_name=name, endpoint_url=ENDPOINT))

    create(name, PK="S", SK="S")
    thread = {"configurable": {"thread_id": "42"}}
    new_graph().invoke({"steps": []}, thread)
    resumed = new_graph()
    assert resumed.get_state(thread).next == ("ask",)
    assert resumed.invoke(Command(resume="approved"), thread) == {"steps": ["drafted", "approved"]}
    assert [it.next for it in resumed.get_state_history(thread)] == [(), ("ask",), ("draft",), (START,)]
    resumed.checkpointer.delete_thread("42")
    assert not new_graph().get_state(thread).values


if __name__ == "__main__":
    globals()[sys.argv[1]](sys.argv[2])

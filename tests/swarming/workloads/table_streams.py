"""The stream of a table has each change of an item once and in order, also while the table splits."""

import dataclasses
from typing import Any

from tests.checkers.history import State, Value
from tests.checkers.payloads import value_of
from tests.checkers.verdicts import require
from tests.harness.checks import eventually, expect
from tests.harness.s3 import KIB
from tests.swarming.aws import Table, item_key
from tests.swarming.clients import Client, aws_outcome
from tests.swarming.parts import Session, Steps
from tests.swarming.register_workload import RegisterWorkload

TABLE = Table("streamed")
ENABLED = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
TOPIC_PREFIX = f"__dynamodb.{TABLE.name}."


def value_in(image: Any) -> Value:
    return value_of(image["data"]["B"]) if image else None


@dataclasses.dataclass
class Consumer:
    """Reads one stream from its beginning, through whichever node its client has."""

    iterator: str | None
    # The values of the puts that began after the stream, and were acknowledged.
    acknowledged: set[str] = dataclasses.field(default_factory=set)
    seen: set[str] = dataclasses.field(default_factory=set)
    # Of the items that have had a record.
    items: dict[str, Value] = dataclasses.field(default_factory=dict)
    last_number: int = 0

    def read_page(self, client: Client) -> None:
        require(self.iterator is not None, "the stream has ended, although nobody has disabled it")
        page = client.aws("dynamodbstreams").get_records(ShardIterator=self.iterator)
        for record in page["Records"]:
            self.apply(record["dynamodb"])
        self.iterator = page.get("NextShardIterator")

    def apply(self, change: Any) -> None:
        name, number = change["Keys"]["id"]["S"], int(change["SequenceNumber"])
        old, new = value_in(change.get("OldImage")), value_in(change.get("NewImage"))
        require(number > self.last_number, f"the record {number} follows {self.last_number}")
        require(self.items.get(name, old) == old, f"{name} was {self.items.get(name)}, and a record replaces {old}")
        require(new not in self.seen, f"the stream has {new} twice")
        self.last_number = number
        self.items[name] = new
        if new:
            self.seen.add(new)


def begin(client: Client) -> Consumer:
    """Enables the stream, unless an earlier attempt has."""
    tables, streams = client.aws("dynamodb"), client.aws("dynamodbstreams")
    table = tables.describe_table(TableName=TABLE.name)["Table"]
    if "StreamSpecification" not in table:
        table = tables.update_table(TableName=TABLE.name, StreamSpecification=ENABLED)["TableDescription"]
    arn = table["LatestStreamArn"]
    [shard] = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    found = streams.get_shard_iterator(StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
    return Consumer(found["ShardIterator"])


def disable(client: Client) -> None:
    client.aws("dynamodb").update_table(TableName=TABLE.name, StreamSpecification={"StreamEnabled": False})


class TableStreams(RegisterWorkload):
    pause_seconds = 0.2
    sizes = (4 * KIB, 0, 30 * KIB)
    consumer: Consumer | None = None

    def prepare(self, client: Client) -> None:
        TABLE.create(client)

    def put(self, client: Client, name: str, data: bytes) -> None:
        consumer = self.consumer
        TABLE.put(client, name, data)
        if consumer:
            consumer.acknowledged.add(value_of(data))

    def get(self, client: Client, name: str) -> Value:
        return TABLE.get(client, name)

    def remove(self, client: Client, name: str) -> None:
        with aws_outcome():
            client.aws("dynamodb").delete_item(TableName=TABLE.name, Key=item_key(name))

    def sessions(self) -> list[Session]:
        return [self.write, self.write, self.follow]

    def follow(self, client: Client) -> Steps:
        while True:
            self.consumer = self.consumer or begin(client)
            self.consumer.read_page(client)
            yield

    def state(self, client: Client) -> State:
        return TABLE.values(client)

    def check(self, client: Client) -> None:
        """A stream that is disabled has all earlier changes. The sessions then begin another one."""
        if not (consumer := self.consumer):
            return
        before = self.state(client)
        disable(client)
        while consumer.iterator:
            consumer.read_page(client)
        self.consumer = None
        missing = consumer.acknowledged - consumer.seen
        require(not missing, f"the stream lacks the acknowledged values {sorted(missing)}")
        expect(self.state(client) == before, "a late write has changed the table")
        differing = [name for name, value in consumer.items.items() if before.get(name) != value]
        require(not differing, f"stream and table differ in {differing}")

    def continue_from(self, state: State, client: Client) -> None:
        super().continue_from(state, client)
        disable(client)
        self.consumer = None

    def delete(self, client: Client) -> None:
        TABLE.delete(client)
        for topic in client.cluster.read("topic", "list"):
            if topic["name"].startswith(TOPIC_PREFIX):
                # It is refused until the stream has ended.
                eventually(lambda: client.cluster.run("topic", "delete", topic["name"]))

"""Items of a table with an index, which must equal the table. With small limits, the table splits."""

from tests.checkers.history import State, Value
from tests.checkers.verdicts import require
from tests.harness.checks import expect
from tests.harness.s3 import KIB
from tests.swarming.aws import Table, item_key
from tests.swarming.clients import Client, aws_outcome
from tests.swarming.register_workload import RegisterWorkload

TABLE = Table("items")
INDEX = "colour"


class Items(RegisterWorkload):
    pause_seconds = 0.15
    sizes = (4 * KIB, 0, 30 * KIB)

    def prepare(self, client: Client) -> None:
        TABLE.create(client, INDEX)

    def put(self, client: Client, name: str, data: bytes) -> None:
        TABLE.put(client, name, data, **{INDEX: {"S": client.chance.choice(("red", "green", "blue"))}})

    def get(self, client: Client, name: str) -> Value:
        return TABLE.get(client, name)

    def remove(self, client: Client, name: str) -> None:
        with aws_outcome():
            client.aws("dynamodb").delete_item(TableName=TABLE.name, Key=item_key(name))

    def state(self, client: Client) -> State:
        items = TABLE.values(client)
        indexed = TABLE.values(client, IndexName=INDEX)
        expect(TABLE.values(client) == items, "a late write has changed the table")
        require(indexed == items, f"the index differs from the table in {set(indexed.items()) ^ set(items.items())}")
        return items

    def delete(self, client: Client) -> None:
        TABLE.delete(client)

"""Transactions move money between items. Every read has the same sum, and receipts explain each balance."""

from typing import Any

from tests.checkers.bank import check_balances, check_sum, receipt_in
from tests.checkers.history import State
from tests.harness.checks import expect
from tests.swarming.aws import Table, item_key
from tests.swarming.clients import Client, aws_outcome
from tests.swarming.parts import Session, Steps, Workload
from tests.tables.client import item

TABLE = Table("transfers")
BALANCE = 1000
# Lets the table outgrow small limits.
RECEIPT_PADDING = "x" * 500


def change(account: str, amount: int) -> dict[str, Any]:
    return {"Update": {"TableName": TABLE.name, "Key": item_key(account), "UpdateExpression": "ADD balance :amount",
                       "ExpressionAttributeValues": {":amount": {"N": str(amount)}}}}


class Transfers(Workload):
    pause_seconds = 0.2

    def prepare(self, client: Client) -> None:
        self.opening = {f"account-{number}": BALANCE for number in range(self.chance.choice((3, 20)))}
        TABLE.create(client)
        for account in self.opening:
            client.aws("dynamodb").put_item(TableName=TABLE.name, Item=item(id=account, balance=BALANCE))

    def sessions(self) -> list[Session]:
        return [self.transfer, self.transfer, self.audit]

    def transfer(self, client: Client) -> Steps:
        while True:
            payer, payee = client.chance.sample(list(self.opening), 2)
            amount = client.chance.randint(1, 9)
            number = self.new_value()
            receipt = item(id=number, payer=payer, payee=payee, amount=amount, padding=RECEIPT_PADDING)
            steps = [change(payer, -amount), change(payee, amount), {"Put": {"TableName": TABLE.name, "Item": receipt}}]
            with self.history.writing({number: number}, client.node), aws_outcome():
                client.aws("dynamodb").transact_write_items(TransactItems=steps)
            yield

    def audit(self, client: Client) -> Steps:
        gets = [{"Get": {"TableName": TABLE.name, "Key": item_key(account)}} for account in self.opening]
        while True:
            found = client.aws("dynamodb").transact_get_items(TransactItems=gets)["Responses"]
            check_sum(self.opening, balances_in([it["Item"] for it in found if "Item" in it]))
            yield

    def state(self, client: Client) -> State:
        items = TABLE.scan(client, ConsistentRead=True)
        expect(TABLE.scan(client, ConsistentRead=True) == items, "a late transfer has changed the table")
        receipts = [it for it in items if "payer" in it]
        check_balances(self.opening, map(receipt_in, receipts), balances_in(items))
        return {it["id"]["S"]: it["id"]["S"] for it in receipts}

    def delete(self, client: Client) -> None:
        TABLE.delete(client)


def balances_in(items: list[Any]) -> dict[str, int]:
    return {it["id"]["S"]: int(it["balance"]["N"]) for it in items if "balance" in it}

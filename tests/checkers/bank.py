"""Checks transfers between accounts."""

from collections.abc import Iterable, Mapping
from typing import Any

from tests.checkers.verdicts import require

Balances = Mapping[str, int]
# The payer, the payee and the amount.
Receipt = tuple[str, str, int]


def receipt_in(item: Any) -> Receipt:
    """Takes an item in DynamoDB's JSON."""
    return item["payer"]["S"], item["payee"]["S"], int(item["amount"]["N"])


def check_sum(opening: Balances, found: Balances) -> None:
    require(sum(found.values()) == sum(opening.values()), f"a read of one moment has the balances {found}")


def check_balances(opening: Balances, receipts: Iterable[Receipt], found: Balances) -> None:
    explained = dict(opening)
    for payer, payee, amount in receipts:
        explained[payer] -= amount
        explained[payee] += amount
    require(found == explained, f"the balances are {found}, and the receipts give {explained}")

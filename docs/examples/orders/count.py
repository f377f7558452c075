"""Counts each order exactly once, however many copies of this program run, and whenever they are killed."""

import sys

import synod


def count(txn: synod.Transaction, order: synod.Message) -> None:
    txn.increment(b"sold/" + (order.value or b""))


settings = {"bootstrap.servers": sys.argv[1], "group.id": "counter"}
for word in sys.argv[2:]:
    name, value = word.split("=", 1)
    settings[name] = value
synod.consume(synod.Client(), "orders", count, settings)

"""Draws JSON documents as texts, with every spelling that producers use.

A member has values of one type, so that queries can cast it. `any` has all types.
"""

import decimal
import json
import random
from typing import Any

AMOUNTS = ["100", "100.0", "1e2", "1E+2", "75.5", "75.50", "20", "9", "1234.5", "0", "-0", "-0.0", "0.1", "2.5", "-2.5",
           "1.5e-3", "0.30000000000000004", "9007199254740993", "12345678901234567890123", "null"]
STRINGS = ['"buy"', '"view"', '"buy"', '"b\\u0075y"', '""', '"é\\n"', '"\\u00e9\\n"', '"a\\"b\\\\"', '"12"', '"null"',
           '"\\ud834\\udd1e"', '"a/b\\/"', "null"]
COUNTS = ["0", "1", "2", "3", "10", "-7", "null"]
FLAGS = ["true", "false", "null"]
TIMES = ['"2025-03-29T09:00:00Z"', '"2025-03-30T02:30:00+02:00"', '"2024-02-29 23:00:00.5"', '"2025-01-31"']
# Among them are two spellings of one key, and keys whose order by length is not their order by bytes.
KEYS = ['"a"', '"\\u0061"', '"b"', '"aa"', '"0"', '"é"', '"a b"', '"kind"']
DEPTH_MAX = 3
UNROUNDED = decimal.Context(prec=decimal.MAX_PREC)

Members = list[tuple[str, str]]


def object_text(chance: random.Random, members: Members) -> str:
    colon, comma = chance.choice([(": ", ", "), (":", ","), (" : ", " ,\t")])
    return "{" + comma.join(f"{key}{colon}{value}" for key, value in members) + "}"


def array_text(chance: random.Random, elements: list[str]) -> str:
    return "[" + chance.choice([", ", ","]).join(elements) + "]"


def anything(chance: random.Random, depth: int = DEPTH_MAX) -> str:
    form = chance.randrange(6 if depth else 3)
    if form < 3:
        return chance.choice([AMOUNTS, STRINGS, FLAGS][form])
    values = [anything(chance, depth - 1) for _ in range(chance.randrange(4))]
    if form == 3:
        return array_text(chance, values)
    return object_text(chance, [(chance.choice(KEYS), value) for value in values])


def line_item(chance: random.Random) -> str:
    return object_text(chance, [('"sku"', chance.choice(['"a"', '"b"', '"é"'])), ('"count"', chance.choice(COUNTS)),
                                ('"amount"', chance.choice(AMOUNTS))])


def members(chance: random.Random) -> Members:
    address = object_text(chance, [('"city"', chance.choice(STRINGS))])
    return [
        ('"amount"', chance.choice(AMOUNTS)), ('"count"', chance.choice(COUNTS)), ('"kind"', chance.choice(STRINGS)),
        ('"flag"', chance.choice(FLAGS)), ('"at"', chance.choice(TIMES)), ('"any"', anything(chance)),
        ('"a"', anything(chance, 1)), ('"tags"', array_text(chance, chance.choices(STRINGS, k=chance.randrange(4)))),
        ('"items"', array_text(chance, [line_item(chance) for _ in range(chance.randrange(4))])),
        ('"user"', object_text(chance, [('"name"', chance.choice(STRINGS)), ('"address"', address)])),
    ]


def document(chance: random.Random, fields: dict[str, Any]) -> str:
    """An object with these fields, once each. Of the other members, some are missing and some repeated."""
    drawn = [member for member in members(chance) if chance.random() < 0.85]
    drawn += [member for member in members(chance) if chance.random() < 0.08]
    drawn += [(json.dumps(name), json.dumps(value)) for name, value in fields.items()]
    chance.shuffle(drawn)
    return object_text(chance, drawn)


def stored_number(text: str) -> decimal.Decimal:
    return decimal.Decimal(text).normalize(UNROUNDED) or decimal.Decimal(0)


def as_item(text: str) -> Any:
    """What a table of items keeps of a document: each key once, and numbers without their spelling."""
    return json.loads(text, parse_float=stored_number, parse_int=stored_number)


def item_text(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{json.dumps(key)}: {item_text(member)}" for key, member in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(item_text, value)) + "]"
    return f"{value:f}" if isinstance(value, decimal.Decimal) else json.dumps(value)


def attribute(value: Any) -> dict[str, Any]:
    """The value in DynamoDB's notation."""
    match value:
        case dict():
            return {"M": {key: attribute(member) for key, member in value.items()}}
        case list():
            return {"L": [attribute(element) for element in value]}
        case bool():
            return {"BOOL": value}
        case str():
            return {"S": value}
        case None:
            return {"NULL": True}
    return {"N": f"{value:f}"}

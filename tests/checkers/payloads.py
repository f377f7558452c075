"""Bytes of any size that stand for a value of a register, and show whether one of them has changed."""

import random

from tests.checkers.verdicts import require


def payload(value: str, size: int = 0) -> bytes:
    return f"{value}|{size}|".encode() + random.Random(value).randbytes(size)


def value_of(found: bytes) -> str:
    value, _, rest = found.partition(b"|")
    size, _, padding = rest.partition(b"|")
    text = value.decode(errors="replace")
    is_intact = size == str(len(padding)).encode() and found == payload(text, len(padding))
    require(is_intact, f"nobody has written these {len(found)} bytes: {found[:40]!r}")
    return text

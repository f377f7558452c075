"""Numbered messages, and whether consumers have read them as they were written."""

import collections
from collections.abc import Iterable, Sequence

from tests.harness.checks import Failed, expect
from tests.streams.clients import Message


def value_of(number: int) -> str:
    """Every codec can shrink it."""
    return f"{number} {'größer ' * (8 + number % 8)}."


def numbered(first: int, count: int) -> list[str]:
    return [f"{number}:{value_of(number)}" for number in range(first, first + count)]


def in_log_order(messages: Iterable[Message]) -> list[Message]:
    """Without what consumers have read twice. Two messages at one offset both stay."""
    return sorted(set(messages), key=lambda it: (it.partition, it.offset))


def expect_exactly(messages: Sequence[Message], count: int, allows_retries: bool = False) -> None:
    """Each number below `count` is there once. In each partition, offsets are consecutive and numbers ascend."""
    ends: dict[int, int] = collections.defaultdict(int)
    last: dict[int, int] = {}
    seen: set[int] = set()
    for it in messages:
        number = int(it.key)
        if it.offset != ends[it.partition] or it.value != value_of(number):
            raise Failed(f"{it} is damaged, or comes instead of offset {ends[it.partition]}")
        ends[it.partition] += 1
        if number in seen and allows_retries:
            continue
        if number in seen or number < last.get(it.partition, -1):
            raise Failed(f"{it} is a duplicate, or out of order after number {last.get(it.partition)}")
        last[it.partition] = number
        seen.add(number)
    wrong = sorted(seen ^ set(range(count)))
    expect(not wrong, f"{len(wrong)} of {count} messages are lost or were never sent: {wrong[:10]}")

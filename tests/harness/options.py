"""The command line of the system tests.

`pytest.ini` loads this before pytest looks for `conftest.py`, which would take the value of `--synod` for a test path.
"""

import dataclasses
import os
import random
import re

import pytest

# The factor for sizes and rounds in each tier. A tier includes the tests of those before it.
SCALES = {"smoke": 0.1, "long": 0.1, "huge": 1.0}
PROTOCOLS = ("raft", "paxos")


@dataclasses.dataclass(frozen=True)
class Part:
    """One of `count` shares of the tests. A test's name decides, so it keeps its part in any selection."""

    number: int
    count: int

    def has(self, item: pytest.Item) -> bool:
        return random.Random(f"part of {item.nodeid}").randrange(self.count) + 1 == self.number


def parse_part(text: str) -> Part:
    numbers = re.fullmatch(r"(\d+)/(\d+)", text)
    if not numbers or not 1 <= int(numbers[1]) <= int(numbers[2]):
        raise pytest.UsageError(f"--part {text} names no part: write 2/4 for the second of four")
    return Part(int(numbers[1]), int(numbers[2]))


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("synod").addoption
    add("--tier", choices=list(SCALES), default="long", help="which tests run, and at what size; default: long")
    add("--part", default="1/1", metavar="K/N", help="only the Kth of N parts of the tests")
    add("--synod", type=os.path.abspath, metavar="BINARY", help="test this binary, and build none")
    add("--release", action="store_true", help="test the release build, except where the engine is needed")
    add("--consensus", choices=(*PROTOCOLS, "both"), help="default: both in `huge`, otherwise one for each test")
    add("--seed", type=int, default=1, help="chooses nodes, keys, orders and each test's protocol; default: 1")
    add("--scale", type=float, help="factor for sizes and rounds; default: 1 in `huge`, otherwise 0.1")
    add("--client", action="append", default=[], help="in tests with several clients at once, only this one")


def pytest_configure(config: pytest.Config) -> None:
    # Refuses a wrong value before any worker starts.
    parse_part(config.option.part)
    # Without a path, pytest would import every test below the working directory, also those of installed clients.
    if config.args_source == pytest.Config.ArgsSource.INVOCATION_DIR:
        config.args = [str(config.rootpath)]

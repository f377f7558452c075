"""The command line of the system tests.

`pytest.ini` loads this before pytest looks for `conftest.py`, which would take the value of `--synod` for a test path.
"""

import os

import pytest

# The factor for sizes and rounds in each tier. A tier includes the tests of those before it.
SCALES = {"smoke": 0.1, "long": 0.1, "huge": 1.0}
PROTOCOLS = ("raft", "paxos")


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("synod").addoption
    add("--tier", choices=list(SCALES), default="long", help="which tests run, and at what size; default: long")
    add("--synod", type=os.path.abspath, metavar="BINARY", help="test this binary, and build none")
    add("--release", action="store_true", help="test the release build, except where the engine is needed")
    add("--consensus", choices=(*PROTOCOLS, "both"), help="default: both in `huge`, otherwise one for each test")
    add("--seed", type=int, default=1, help="chooses nodes, keys, orders and each test's protocol; default: 1")
    add("--scale", type=float, help="factor for sizes and rounds; default: 1 in `huge`, otherwise 0.1")
    add("--client", action="append", default=[], help="in tests with several clients at once, only this one")


def pytest_configure(config: pytest.Config) -> None:
    # Without a path, pytest would import every test below the working directory, also those of installed clients.
    if config.args_source == pytest.Config.ArgsSource.INVOCATION_DIR:
        config.args = [str(config.rootpath)]

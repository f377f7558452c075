"""Tests for `test_runner.py`. Each fails in its own way at the first attempt, and would pass at the second."""

import concurrent.futures
import fcntl
import pathlib
import random
import signal
import subprocess
import threading

import pytest

from tests.harness.checks import TimedOut, eventually, expect, expect_in_time
from tests.harness.paths import INSTALLS
from tests.harness.run import Run

ATTEMPTED: set[str] = set()


@pytest.fixture
def is_first(request: pytest.FixtureRequest) -> bool:
    was_attempted = request.node.name in ATTEMPTED
    ATTEMPTED.add(request.node.name)
    return not was_attempted


def test_slow_test(is_first: bool, directory: pathlib.Path) -> None:
    if is_first:
        print("printed at first")
        (directory / "node.log").write_text("logged at first")
        signal.raise_signal(signal.SIGALRM)
    # No other test can get the cores.
    with open(INSTALLS / "cores.lock") as cores, pytest.raises(BlockingIOError):
        fcntl.flock(cores, fcntl.LOCK_SH | fcntl.LOCK_NB)


def test_wrong_value(is_first: bool) -> None:
    assert not is_first


def test_slow_program(is_first: bool) -> None:
    if is_first:
        subprocess.run(["sleep", "60"], timeout=0.01)


def test_slow_node(is_first: bool) -> None:
    eventually(lambda: expect_in_time(not is_first, "the node is not ready"), seconds=0)


def test_hangs_always() -> None:
    signal.raise_signal(signal.SIGALRM)


def test_lost_key(is_first: bool) -> None:
    eventually(lambda: expect(not is_first, "the key is lost"), seconds=0)


def test_lost_key_until_the_timeout(is_first: bool) -> None:
    def read() -> None:
        if next(reads) == 2:
            signal.raise_signal(signal.SIGALRM)
        expect(not is_first, "the key is lost")

    reads = iter(range(3))
    eventually(read)


def test_wrong_value_and_slow_cleanup(is_first: bool) -> None:
    try:
        assert not is_first
    finally:
        expect_in_time(not is_first, "the node does not stop")


def test_wrong_value_in_a_future(is_first: bool) -> None:
    with concurrent.futures.ThreadPoolExecutor() as pool:
        reader = pool.submit(expect, not is_first, "a wrong value")
    expect_in_time(not is_first, "the reader makes no progress")
    reader.result()


def test_wrong_value_in_a_thread(is_first: bool) -> None:
    reader = threading.Thread(target=expect, args=(not is_first, "a wrong value"))
    reader.start()
    reader.join()
    expect_in_time(not is_first, "the reader makes no progress")


def test_crashed_node(is_first: bool, directory: pathlib.Path) -> None:
    with Run("false", "raft", directory, chance=random.Random(1)).nodes(size=1) as cluster:
        if is_first:
            cluster.launch("n1", cluster.synod)
            cluster.processes["n1"].wait()
            raise TimedOut("no node leads")


@pytest.mark.never_repeated
def test_lost_message(is_first: bool) -> None:
    if is_first:
        raise TimedOut("the consumer does not end")

"""Expectations, and waiting until they hold."""

import concurrent.futures
import os
import pathlib
import shutil
import subprocess
import time
from collections.abc import Callable, Iterable
from typing import TypeVar

WORKERS = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", 1))
# Timeouts are meant for a test with a core of its own.
WORKERS_PER_CORE = max(1, WORKERS / len(os.sched_getaffinity(0)))
# Only ends programs that hang.
TIMEOUT_SECONDS = round(300 * WORKERS_PER_CORE)
POLL_SECONDS = 0.2
# Most attempts start a client, which takes processor time from the nodes. So a long wait makes fewer of them.
SLOW_POLL_SECONDS = 1

T = TypeVar("T")
R = TypeVar("R")


class Failed(Exception):
    """Something is not as the documentation says. `eventually` retries it."""


class TimedOut(Failed):
    """Something is late, which a busy machine can explain. Never raised for wrong or missing data."""


class Fatal(Exception):
    """A failure that waiting cannot repair, such as a process that has ended."""


class Missing(BaseException):
    """This machine lacks a tool or a permission. The test is skipped, or fails if `CI` is set."""


class Clock:
    """The seconds of a test, without those of installs and builds."""

    def __init__(self) -> None:
        self.untimed_seconds = 0.0

    def now(self) -> float:
        return time.monotonic() - self.untimed_seconds


CLOCK = Clock()


def is_timeout(error: BaseException) -> bool:
    # pytest's failures are no `Exception`. The benchmarks use this module without pytest.
    if not isinstance(error, Exception):
        return str(error).endswith("from pytest-timeout.")
    return isinstance(error, TimedOut | TimeoutError | subprocess.TimeoutExpired)


def expect(condition: bool, what: str) -> None:
    if not condition:
        raise Failed(what)


def expect_in_time(condition: bool, what: str) -> None:
    if not condition:
        raise TimedOut(what)


def eventually(attempt: Callable[[], T], seconds: float = TIMEOUT_SECONDS) -> T:
    """Retries an attempt until it no longer raises `Failed`."""
    began = CLOCK.now()
    # Outlives the attempt, so that `repeats.py` finds it if a timeout ends the wait.
    last_failed_check = None
    while True:
        try:
            return attempt()
        except Failed as failure:
            if not isinstance(failure, TimedOut):
                last_failed_check = failure
            if (waited := CLOCK.now() - began) > seconds:
                if last_failed_check not in (None, failure):
                    failure.add_note(f"an earlier attempt: {last_failed_check}")
                raise
            time.sleep(min(max(POLL_SECONDS, waited / 10), SLOW_POLL_SECONDS))


def wait_for(what: str, probe: Callable[[], object]) -> None:
    """Retries a probe of progress until it returns something that counts as true. For data, use `eventually`."""
    eventually(lambda: expect_in_time(bool(probe()), f"not within {TIMEOUT_SECONDS} s: {what}"))


def in_parallel(work: Callable[[T], R], items: Iterable[T], threads: int) -> list[R]:
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        return list(pool.map(work, items))


def need(*programs: str) -> None:
    """Raises `Missing` unless these programs are on the path."""
    if missing := [it for it in programs if shutil.which(it) is None]:
        raise Missing(f"not installed: {', '.join(missing)}")


def need_root() -> None:
    """Raises `Missing` unless this process can become any user, which a user namespace does not allow."""
    if os.geteuid() != 0 or pathlib.Path("/proc/self/uid_map").read_text().split()[2] == "1":
        raise Missing("the test needs root")

"""Tests the barriers of docs/examples/sagas/ over PostgreSQL and SQLite.

Each language has a program that gets a database. For a line `GID OP` it begins a transaction and prints the barrier's
verdict; the op `query` prints whether a message's transaction has committed. It runs and repeats `COMMIT` and
`ROLLBACK`.
"""

import contextlib
import itertools
import pathlib
import subprocess
from collections.abc import Callable, Iterator

import pytest

from tests.harness.cargo import rust_programs
from tests.harness.checks import eventually, expect
from tests.harness.installs import npm_program
from tests.harness.paths import ROOT
from tests.harness.processes import Command
from tests.sagas.tools import BUILD, EXAMPLES, SOURCES, postgresql, psycopg, python

# Sends a line, and returns a function that reads the response.
Program = Callable[[str], Callable[[], str]]


PROGRAMS: dict[str, Callable[[], Command]] = {
    "python": lambda: [python(), "-m", "tests.sagas.barrier_program"],
    "javascript": lambda: [*npm_program(BUILD / "javascript", SOURCES / "barrier.mjs"), EXAMPLES / "barrier.mjs"],
    "rust": lambda: [rust_programs(SOURCES / "rust", BUILD / "rust") / "synod-clients-barrier"],
}


@contextlib.contextmanager
def running(command: Command) -> Iterator[Program]:
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        def send(line: str) -> Callable[[], str]:
            assert process.stdin and process.stdout, "it was started with pipes"
            print(line, file=process.stdin, flush=True)
            read = process.stdout.readline
            return lambda: read().strip()

        try:
            yield send
        finally:
            process.kill()


def model(committed: list[str], op: str, first: str, undo: str) -> str:
    """The verdict after these calls have committed."""
    has_run = committed[:1] == [first]
    if op == "query":
        return str(has_run).lower()
    if op == undo:
        return "run" if has_run and undo not in committed else "skip"
    is_undone = undo in committed and not (undo == "query" and has_run)
    return "refuse" if is_undone else "skip" if committed else "run"


def check_orders(send: Program, prefix: str) -> None:
    """Every sequence of three calls, each of which commits or fails."""
    count = 0
    for first, undo in (("action", "compensate"), ("try", "cancel"), ("msg", "query")):
        for calls in itertools.product(itertools.product((first, undo), ("COMMIT", "ROLLBACK")), repeat=3):
            count += 1
            committed: list[str] = []
            for op, end in calls:
                verdict, wanted = send(f"{prefix}{count} {op}")(), model(committed, op, first, undo)
                expect(verdict == wanted and send(end)() == end, f"{prefix}: {op} after {committed}: {verdict}")
                committed += [op] if end == "COMMIT" else []


def check_races(one: Program, other: Program, database: str, prefix: str) -> None:
    """The second call arrives while the transaction of the first one is open. SQLite has one writer at a time."""
    for first, undo in (("action", "compensate"), ("msg", "query")):
        for early, late, end in itertools.product((first, undo), (first, undo), ("COMMIT", "ROLLBACK")):
            gid = f"{prefix}-{early}-{late}-{end}"
            one(f"{gid} {early}")()
            verdict = other(f"{gid} {late}")
            with psycopg().connect(database, autocommit=True) as connection:
                waits = "SELECT 1 FROM pg_locks WHERE NOT granted"
                eventually(lambda: expect(bool(connection.execute(waits).fetchall()), f"{gid} does not wait"))
            one(end)()
            expect(verdict() == model([early] if end == "COMMIT" else [], late, first, undo), f"the race {gid}")
            other("COMMIT")()


@pytest.mark.parametrize("language", PROGRAMS)
def test_barriers(directory: pathlib.Path, language: str) -> None:
    """The example barrier of a language over both databases: every order of calls, and races."""
    command = PROGRAMS[language]()
    with running([*command, directory / "barrier.sqlite"]) as on_file:
        check_orders(on_file, language)
    with postgresql(directory) as database, running([*command, database]) as one:
        check_orders(one, language)
        with running([*command, database]) as other:
            check_races(one, other, database, language)

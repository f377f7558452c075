"""Tests the barriers of docs/examples/sagas/ over PostgreSQL and SQLite.

Each language has a program that gets a database. For a line `GID OP` it begins a transaction and prints the barrier's
verdict; the op `query` prints whether a message's transaction has committed. It runs and repeats `COMMIT` and
`ROLLBACK`. This file is that program for Python.
"""

import contextlib
import itertools
import os
import subprocess
import sys
from collections.abc import Callable, Iterator

from files_cluster import Run
from installs import Command, npm_program
from installs import run as run_command
from sagas_bank import barrier, connect
from sagas_tools import BUILD, EXAMPLES, SOURCES, postgresql, psycopg, python
from secure_cluster import eventually, expect

# Sends a line, and returns a function that reads the response.
Program = Callable[[str], Callable[[], str]]


def programs() -> dict[str, Command]:
    run_command(["cargo", "build", "--locked", "--quiet", "--manifest-path", SOURCES / "rust" / "Cargo.toml"],
                env=dict(os.environ, CARGO_TARGET_DIR=str(BUILD / "rust")))
    return {"python": [python(), __file__],
            "javascript": [*npm_program(BUILD / "javascript", SOURCES / "barrier.mjs"), EXAMPLES / "barrier.mjs"],
            "rust": [BUILD / "rust" / "debug" / "synod-clients-barrier"]}


@contextlib.contextmanager
def running(command: Command) -> Iterator[Program]:
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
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


def check_orders(send: Program, prefix: str) -> int:
    """Every sequence of three calls, each of which commits or fails. Returns their number."""
    count = 0
    for first, undo in (("action", "compensate"), ("try", "cancel"), ("msg", "query")):
        for calls in itertools.product(itertools.product((first, undo), ("COMMIT", "ROLLBACK")), repeat=3):
            count += 1
            committed: list[str] = []
            for op, end in calls:
                verdict, wanted = send(f"{prefix}{count} {op}")(), model(committed, op, first, undo)
                expect(verdict == wanted and send(end)() == end, f"{prefix}: {op} after {committed}: {verdict}")
                committed += [op] if end == "COMMIT" else []
    return count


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


def barriers(run: Run) -> None:
    """the example barriers in three languages over both databases: every order of calls, and races"""
    if run.consensus != "raft":
        return
    with postgresql(run.directory) as database:
        for language, command in programs().items():
            with running([*command, run.directory / f"{language}.sqlite"]) as on_file:
                count = check_orders(on_file, language)
            with running([*command, database]) as one:
                check_orders(one, language)
                with running([*command, database]) as other:
                    check_races(one, other, database, language)
            run.say(f"{language}: {count} orders on each database")


def main() -> None:
    connection = connect(sys.argv[1])
    connection.execute(barrier.TABLE)
    for line in sys.stdin:
        gid, _, op = line.strip().partition(" ")
        connection.execute("BEGIN" if op else gid)
        if op == "query":
            print(str(barrier.has_committed(connection, gid)).lower(), flush=True)
        else:
            print(barrier.enter(connection, gid, "00", op) if op else gid, flush=True)


if __name__ == "__main__":
    main()

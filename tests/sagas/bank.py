"""A bank with one account in PostgreSQL or SQLite, behind the example's barrier.

    python -m tests.sagas.bank NAME PORT DATABASE TRAPS [FAULT]

A payload has the `amount` to add, and a `mode`: `refuse`, or `silent` for an action or try that is done, but whose
response is always lost. A file `NAME-OP-before` or `-after` in TRAPS names a process, which the next such call kills
before its transaction or after its commit.
"""

import contextlib
import http.server
import importlib
import json
import os
import pathlib
import signal
import sqlite3
import sys
import urllib.parse
from typing import Any

from tests.harness.paths import ROOT

sys.path.append(str(ROOT / "docs" / "examples" / "sagas"))
barrier = importlib.import_module("barrier")

NO_BARRIER = "no-barrier"
# What the bank would see of a coordinator that undoes only the steps with a result.
NO_COMPENSATION = "no-compensation-without-result"
# What each operation adds to the balance and to the reserved money, in units of the amount.
EFFECTS = {"action": (1, 0), "compensate": (-1, 0), "try": (0, 1), "confirm": (1, -1), "cancel": (0, -1)}
TABLES = (barrier.TABLE, "CREATE TABLE account (balance INTEGER, reserved INTEGER)",
          "INSERT INTO account VALUES (0, 0)", "CREATE TABLE ledger (gid TEXT, op TEXT)")


def connect(database: str) -> Any:
    """Without implicit transactions."""
    if not database.startswith("postgresql:"):
        return sqlite3.connect(database, timeout=30, isolation_level=None, check_same_thread=False)
    psycopg = importlib.import_module("psycopg")
    return psycopg.connect(database, autocommit=True, cursor_factory=psycopg.RawCursor)


class Bank(http.server.HTTPServer):
    request_queue_size = 256

    def __init__(self, name: str, port: str, database: str, traps: str, fault: str = "") -> None:
        super().__init__(("127.0.0.1", int(port)), Handler)
        self.name, self.connection, self.traps, self.fault = name, connect(database), pathlib.Path(traps), fault

    def spring(self, op: str, moment: str) -> None:
        trap = self.traps / f"{self.name}-{op}-{moment}"
        with contextlib.suppress(FileNotFoundError):
            victim = int(trap.read_text())
            trap.unlink()
            os.kill(victim, signal.SIGKILL)

    def run(self, gid: str, branch_id: str, op: str, amount: int, mode: str) -> int:
        """Returns the status."""
        is_first = op in ("action", "try")
        if self.fault == NO_COMPENSATION and mode == "silent" and not is_first:
            return 200
        self.spring(op, "before")
        self.connection.execute("BEGIN")
        verdict = "run" if self.fault == NO_BARRIER else barrier.enter(self.connection, gid, branch_id, op)
        is_refused = verdict == "refuse" or (is_first and mode == "refuse")
        if verdict == "run":
            balance, reserved = (amount * factor for factor in EFFECTS[op])
            self.connection.execute(f"UPDATE account SET balance = balance + {balance}, "
                                    f"reserved = reserved + {reserved}")
            barrier.changes(self.connection, "INSERT INTO ledger VALUES ($1, $2)", gid, op)
        self.connection.execute("ROLLBACK" if is_refused else "COMMIT")
        self.spring(op, "after")
        return 409 if is_refused else 502 if is_first and mode == "silent" else 200


class Handler(http.server.BaseHTTPRequestHandler):
    server: Bank

    def do_POST(self) -> None:
        call = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        payload = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(self.server.run(call["gid"], call["branch_id"], call["op"], **payload))
        self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:
        pass


if __name__ == "__main__":
    Bank(*sys.argv[1:]).serve_forever()

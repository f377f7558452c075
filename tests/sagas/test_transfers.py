"""Moves money between a bank on PostgreSQL and one on SQLite, while every process is killed at every step in turn."""

import collections
import contextlib
import itertools
import json
import math
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect
from tests.harness.cluster import SAGAS_ON_LOOPBACK, Cluster
from tests.harness.paths import ROOT
from tests.harness.processes import Command, free_ports, started
from tests.harness.run import Run
from tests.sagas import bank as sagas_bank
from tests.sagas.api import NO_RESPONSE, Coordinator, saga, send
from tests.sagas.tools import base_url, leader, postgresql, python

BANKS = ("postgresql", "sqlite")
VICTIMS = ("client", *BANKS, "leader", "follower")
OPERATIONS = {"saga": ("action", "compensate"), "tcc": ("try", "confirm", "cancel")}
# What a bank's ledger may have of a transfer, by its kind and its end.
LEDGERS: dict[tuple[str, str], list[list[str]]] = {
    ("saga", "succeed"): [["action"]], ("saga", "failed"): [[], ["action", "compensate"]],
    ("tcc", "succeed"): [["confirm", "try"]], ("tcc", "failed"): [[], ["cancel", "try"]],
}
# Those of the second step, in turn.
MODES = ("", "", "refuse", "", "silent")


class Wrong(Failed):
    """The banks have lost or made money."""


class World:
    def __init__(self, run: Run, cluster: Cluster, database: str, stack: contextlib.ExitStack, fault: str) -> None:
        self.run, self.cluster, self.stack, self.fault = run, cluster, stack, fault
        self.databases = {"postgresql": database, "sqlite": str(cluster.directory / "bank.sqlite")}
        self.ports = dict(zip(BANKS, free_ports(2), strict=True))
        self.bases = [base_url(cluster, name) for name in cluster.members]
        self.banks: dict[str, subprocess.Popen[bytes]] = {}
        # What the client has reported, by gid.
        self.results: dict[str, str] = {}
        for bank in BANKS:
            self.query(bank, *sagas_bank.TABLES)
            self.start_bank(bank)
        # The first saga creates the group.
        eventually(lambda: Coordinator(self.bases[0]).expect(200, "submit", saga("first", "")))

    def query(self, bank: str, *statements: str) -> list[Any]:
        """Returns the rows of the last statement."""
        with contextlib.closing(sagas_bank.connect(self.databases[bank])) as connection:
            cursor = [connection.execute(it) for it in statements][-1]
            return list(cursor) if cursor.description else []

    def url(self, bank: str) -> str:
        return f"http://127.0.0.1:{self.ports[bank]}/"

    def start_bank(self, bank: str) -> None:
        directory = self.cluster.directory
        command: Command = [python(), "-m", "tests.sagas.bank", bank, str(self.ports[bank]),
                            self.databases[bank], directory, self.fault]
        self.banks[bank] = self.stack.enter_context(started(command, directory / f"{bank}.log", cwd=ROOT))
        eventually(lambda: expect(send(self.url(bank))[0] != NO_RESPONSE, f"{bank} does not start"))

    def order(self, kind: str, count: int) -> bytes:
        transfers = {}
        for number in range(len(self.results), len(self.results) + count):
            amount, (source, target) = self.run.chance.randrange(1, 100), BANKS[::1 if number % 2 else -1]
            transfers[f"{kind}-{number}"] = [(self.url(source), {"amount": -amount, "mode": ""}),
                                             (self.url(target), {"amount": amount, "mode": MODES[number % len(MODES)]})]
        return json.dumps({"kind": kind, "bases": self.bases, "transfers": transfers}).encode() + b"\n"

    @contextlib.contextmanager
    def client(self) -> Iterator[subprocess.Popen[bytes]]:
        with subprocess.Popen([sys.executable, "-m", "tests.sagas.teller"], cwd=ROOT, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as process:
            try:
                yield process
            finally:
                process.kill()

    def batch(self, kind: str, count: int, victim: str, trap: str) -> None:
        """Runs transfers at once. The first one that reaches the trap kills the victim, which is started again."""
        order, leading = self.order(kind, count), leader(self.cluster)
        node = leading if victim == "leader" else self.run.chance.choice(sorted({*self.cluster.members} - {leading}))
        with self.client() as client:
            assert client.stdin, "it was started with a pipe"
            doomed = {"client": client, **self.banks}.get(victim, self.cluster.processes[node])
            (self.cluster.directory / trap).write_text(str(doomed.pid))
            client.stdin.write(order)
            client.stdin.flush()
            expect(doomed.wait(TIMEOUT_SECONDS) < 0, f"{victim} has ended by itself")
            if victim in BANKS:
                self.start_bank(victim)
            if victim != "client":
                self.results |= json.loads(client.communicate(timeout=TIMEOUT_SECONDS)[0])
        self.await_ends()
        if victim == "client":
            with self.client() as again:
                self.results |= json.loads(again.communicate(order, TIMEOUT_SECONDS)[0])
        elif victim not in BANKS:
            self.cluster.start(node)

    def await_ends(self) -> None:
        eventually(lambda: expect((left := self.cluster.run("saga", "list")) == "", f"these do not end: {left}"))

    def audit(self) -> None:
        self.await_ends()
        listed = self.cluster.read("saga", "list", "--finished", "--limit=1000000")
        ends = {it["gid"]: it["status"] for it in listed}
        expect(ends == self.results | {"first": "succeed"}, "the client has seen other results than the cluster has")
        for bank in BANKS:
            ledger = collections.defaultdict(list)
            for gid, op in self.query(bank, "SELECT gid, op FROM ledger ORDER BY op"):
                ledger[gid].append(op)
            for gid, end in self.results.items():
                if ledger[gid] not in LEDGERS[gid.split("-")[0], end]:
                    raise Wrong(f"{gid} is {end}, and {bank} has done {ledger[gid]}")
        accounts = [self.query(bank, "SELECT balance, reserved FROM account")[0] for bank in BANKS]
        if sum(balance for balance, _ in accounts) != 0 or any(reserved for _, reserved in accounts):
            raise Wrong(f"the balances and reservations are {accounts}")


@contextlib.contextmanager
def world(run: Run, fault: str = "") -> Iterator[World]:
    with (run.nodes(SAGAS_ON_LOOPBACK) as cluster, postgresql(cluster.directory) as database,
          contextlib.ExitStack() as stack):
        cluster.start(*cluster.members)
        yield World(run, cluster, database, stack, fault)


def test_transfers(run: Run) -> None:
    """1,000 transfers by saga and by TCC: all end, the sum is right, and no step takes effect twice.

    The client, each bank, the leader and a follower are killed before and after each operation of each bank.
    """
    with world(run) as it:
        for kind, operations in OPERATIONS.items():
            traps = [f"{bank}-{op}-{moment}" for bank in BANKS for op in operations for moment in ("before", "after")]
            kills = list(itertools.product(VICTIMS, traps))
            kills = run.chance.sample(kills, min(len(kills), run.scaled(len(kills), least=5)))
            # Each batch has both directions of each mode.
            count = max(2 * len(MODES), math.ceil(run.scaled(1000) / len(kills)))
            for victim, trap in kills:
                it.batch(kind, count, victim, trap)
            it.audit()
            ends = collections.Counter(end for gid, end in it.results.items() if gid.startswith(kind))
            expect(min(ends["succeed"], ends["failed"]) > ends.total() / 5, f"too few of one end: {ends}")
            run.say(f"{kind}: {ends['succeed']} succeed and {ends['failed']} fail, with {len(kills)} kills")


def test_faults(run: Run) -> None:
    """The audit of the transfers fails without the barrier, and if a step without a result is not undone."""
    for fault, (kind, operations) in itertools.product((sagas_bank.NO_BARRIER, sagas_bank.NO_COMPENSATION),
                                                       OPERATIONS.items()):
        # A bank that restarts slowly uses up the one retry of a silent step. That step then never runs, and leaves
        # nothing to undo.
        victim = "sqlite" if fault == sagas_bank.NO_BARRIER else "follower"
        with world(run, fault) as it:
            it.batch(kind, 2 * len(MODES), victim, f"sqlite-{operations[0]}-after")
            try:
                it.audit()
            except Wrong as found:
                run.say(f"{fault}: {found}")
            else:
                raise Failed(f"{fault} is not detected with {kind}")

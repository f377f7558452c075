"""Transfers by three kinds of clients, while nodes are killed, readers add up the accounts, and backups are taken."""

import collections
import contextlib
import dataclasses
import itertools
import random
import subprocess
import time
from collections.abc import Iterator

import pytest

from tests.files.test_backups import lose_all_disks, restore_words
from tests.harness.cargo import example
from tests.harness.checks import Failed, eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run
from tests.transactions.api import DEFAULT, Commit, NoResult, Outcome
from tests.transactions.bank import (
    ACCOUNTS,
    RECEIPTS,
    TEAMS,
    UPLOADS,
    ZNODE,
    Books,
    Transfer,
    check_events,
    check_sum,
    open_accounts,
)
from tests.transactions.clients import Client, Curl, Python, Rust
from tests.transactions.load import RETRY_SECONDS, Threads
from tests.transactions.nodes import (
    DECISIONS,
    PORTS,
    await_key_spaces,
    await_nothing_left,
    commit_cluster,
    connect,
    gauge,
)

pytestmark = pytest.mark.never_repeated

TRANSFERS_PER_KILL = 500
KILLS_MIN = 4
KILLS_PER_BACKUP = 4
# Every so many committed transfers of a client, one has a receipt.
RECEIPT_EVERY = 10
# Shares of all transfers.
ZNODE_SHARE, ID_SHARE = 0.05, 0.6
# The share of commits with an id that are repeated although their outcome is known.
REPEATED_SHARE = 0.05
# A contended read pauses commits, so readers leave them some time.
READ_PAUSE_SECONDS = 0.1
# Exit codes of `synod txn --outcome`.
OUTCOMES = {0: Outcome.COMMITTED, 1: Outcome.FAILED}


@dataclasses.dataclass
class History:
    """What all clients have done so far. Their threads only append."""

    transfers: list[Transfer] = dataclasses.field(default_factory=list)
    committed: list[Transfer] = dataclasses.field(default_factory=list)
    with_receipt: list[Transfer] = dataclasses.field(default_factory=list)
    # What happened, for the summary.
    events: list[str] = dataclasses.field(default_factory=list)
    errors: collections.deque[NoResult] = dataclasses.field(default_factory=lambda: collections.deque(maxlen=5))

    def note(self, error: NoResult) -> None:
        if error.is_lasting():
            raise error
        self.errors.append(error)
        time.sleep(RETRY_SECONDS)

    def summary(self) -> str:
        return ", ".join(f"{count} {event}" for event, count in sorted(collections.Counter(self.events).items()))


class Teller:
    """Makes one transfer after the other with one client, each through a random node."""

    def __init__(self, client: Client, history: History, seed: float) -> None:
        self.client, self.cluster, self.history, self.chance = client, client.cluster, history, random.Random(seed)
        self.committed = 0
        # The node that works on its commit, if the teller has chosen it.
        self.asking: str | None = None

    def work(self, number: int) -> Iterator[None]:
        for attempt in itertools.count():
            transfer = self.draw(f"transfer-{number}-{attempt}")
            try:
                self.carry_out(transfer, self.any_node())
            except NoResult as error:
                self.history.note(error)
            if transfer.outcome == Outcome.COMMITTED:
                self.committed += 1
                self.history.committed.append(transfer)
                self.history.events.append(f"committed by {self.client.name}")
            yield

    def any_node(self) -> str:
        return self.chance.choice(self.cluster.running())

    def draw(self, name: str) -> Transfer:
        source, target = self.chance.sample(ACCOUNTS, 2)
        if source != ZNODE and self.chance.random() < ZNODE_SHARE:
            target = ZNODE
        has_id, has_receipt = self.chance.random() < ID_SHARE, self.committed % RECEIPT_EVERY == 0
        allows_three_phases = not has_id and not has_receipt and DEFAULT not in (source.key_space, target.key_space)
        return Transfer(name, source, target, self.chance.randint(1, 99), has_id, has_receipt,
                        allows_three_phases and self.chance.random() < 0.5)

    def carry_out(self, transfer: Transfer, node: str) -> None:
        client = self.client
        if isinstance(client, Rust) and not (transfer.has_id or transfer.has_receipt or transfer.is_three_phase):
            with self.sending(transfer):
                transfer.outcome = client.transfer(transfer.source, transfer.target, transfer.amount,
                                                   transfer.entries())
            return
        if transfer.has_receipt:
            stored = self.cluster.gateway(node).put(f"{BUCKET}/{UPLOADS}{transfer.name}", transfer.receipt())
            if stored.is_unavailable():
                raise NoResult(Outcome.UNKNOWN, stored.status, str(stored))
            stored.expect(200, "the upload of a receipt")
        commit = transfer.commit(client.connections[node].read(list(transfer.changes())))
        with self.sending(transfer, None if isinstance(client, Rust) else node):
            transfer.outcome = client.commit(node, commit)
        if transfer.has_id and transfer.outcome == Outcome.UNKNOWN:
            self.settle(transfer, commit)
        elif transfer.has_id and transfer.outcome != Outcome.REFUSED and self.chance.random() < REPEATED_SHARE:
            expect(self.repeat(commit) == transfer.outcome, f"a repetition of {transfer} has another outcome")

    @contextlib.contextmanager
    def sending(self, transfer: Transfer, node: str | None = None) -> Iterator[None]:
        self.history.transfers.append(transfer)
        if transfer.has_receipt:
            self.history.with_receipt.append(transfer)
        self.asking = node
        try:
            yield
        except NoResult as error:
            transfer.outcome = error.outcome
            self.history.note(error)
        self.asking = None
        if transfer.outcome != Outcome.COMMITTED:
            self.history.events.append(transfer.outcome.value)

    def settle(self, transfer: Transfer, commit: Commit) -> None:
        """Asks for the outcome and repeats the commit, in either order."""
        transfer.outcome, again = (step(commit) for step in self.chance.sample([self.ask_outcome, self.repeat], 2))
        expect(again == transfer.outcome, f"`--outcome` and a repetition of {transfer} disagree")
        self.history.events.append("settled")

    def ask_outcome(self, commit: Commit) -> Outcome:
        def ask() -> Outcome:
            ended = self.cluster.attempt("txn", "--outcome", commit.id, at=self.any_node(), user=None)
            expect(ended.returncode in OUTCOMES, f"`synod txn --outcome` ends with {ended.returncode}: {ended.stderr}")
            return OUTCOMES[ended.returncode]

        return eventually(ask)

    def repeat(self, commit: Commit) -> Outcome:
        self.history.events.append("repeated")
        return eventually(lambda: self.client.commit(self.any_node(), commit))


def add_up(cluster: Cluster, history: History, chance: random.Random) -> Iterator[None]:
    while True:
        node = chance.choice(cluster.running())
        try:
            check_sum(connect(cluster, node).read(ACCOUNTS), f"a read at {node}")
            history.events.append("reads of all accounts")
        except NoResult as error:
            history.note(error)
        time.sleep(READ_PAUSE_SECONDS)
        yield


def look_for_receipts(cluster: Cluster, history: History, chance: random.Random) -> Iterator[None]:
    """Whoever has seen the newest receipt finds its entry, and the reverse. Each request asks another node."""
    def has_file(transfer: Transfer) -> bool:
        response = cluster.gateway(chance.choice(cluster.running())).request(
            "HEAD", f"{BUCKET}/{RECEIPTS}{transfer.name}")
        if response.status not in (200, 404):
            raise NoResult(Outcome.REFUSED, response.status, str(response))
        return response.status == 200

    def has_entry(transfer: Transfer) -> bool:
        return bool(connect(cluster, chance.choice(cluster.running())).read([min(transfer.entries())]))

    while True:
        for transfer in history.with_receipt[-1:]:
            try:
                seen = [look(transfer) for look in (has_file, has_entry, has_file)]
                expect(seen == sorted(seen), f"file, entry and file of {transfer} are seen as {seen}")
            except NoResult as error:
                history.note(error)
        time.sleep(RETRY_SECONDS)
        yield


class Watcher:
    """`synod watch` on all keys of a key space, from now on."""

    def __init__(self, cluster: Cluster, key_space: str) -> None:
        self.key_space, self.path = key_space, cluster.directory / f"watched-{key_space}"
        first = connect(cluster, "n1", key_space).revision("any") + 1
        command = cluster.command("--output=json", "watch", "--all", f"--from={first}", port=PORTS[key_space],
                                  user=None)
        with open(self.path, "wb") as output:
            self.process = subprocess.Popen(command, stdout=output)

    def check(self, books: Books) -> None:
        expect(self.process.poll() is None, f"`synod watch` has ended with {self.process.returncode}")
        eventually(lambda: check_events(self.key_space, self.path.read_text().split("\n")[:-1], books.done.values()))

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


class Disturbances:
    """Kills and backups, spread over the transfers."""

    def __init__(self, run: Run, cluster: Cluster, history: History, tellers: list[Teller]) -> None:
        self.run, self.cluster, self.history, self.tellers = run, cluster, history, tellers
        self.transfers = run.scaled(10_000)
        # Each backup's name, and the number of transfers that were committed before it began.
        self.backups: dict[str, int] = {}

    def carry_out(self, threads: Threads) -> None:
        def await_transfers(count: int) -> None:
            threads.await_count(lambda: len(self.history.committed), count, lambda: list(self.history.errors))

        kills = max(KILLS_MIN, self.transfers // TRANSFERS_PER_KILL)
        step = -(-self.transfers // kills)
        for number in itertools.count():
            if number >= kills and "settled" in self.history.events:
                break
            expect(number < 10 * kills, "no kill has left the outcome of a commit with an id unknown")
            await_transfers(max(number * step + step // 2, len(self.history.committed) + 1))
            victim = self.asked_node() if number % 3 else self.run.chance.choice(self.cluster.members)
            self.cluster.expect_alive()
            self.cluster.kill(victim)
            self.history.events.append("kills")
            await_transfers(len(self.history.committed) + 1 + step // 4)
            self.cluster.start(victim)
            if number % KILLS_PER_BACKUP == 1:
                self.back_up()
        await_transfers(self.transfers)

    def asked_node(self) -> str:
        def find() -> str:
            for teller in self.run.chance.sample(self.tellers, len(self.tellers)):
                if node := teller.asking:
                    return node
            raise Failed("no client waits for a commit")

        return eventually(find)

    def back_up(self) -> None:
        before = len(self.history.committed)
        self.backups[self.cluster.read("backup", "create", "backups", user=None)["backup"]] = before
        self.history.events.append("backups")


def check_backup(cluster: Cluster, history: History, name: str, committed_before: int) -> None:
    lose_all_disks(cluster)
    cluster.run(*restore_words(cluster, name))
    cluster.start("n1")
    await_key_spaces(cluster)
    books = Books(cluster, "n1", history.transfers)
    books.check(f"the backup {name}")
    lost = [it.name for it in history.committed[:committed_before] if it.name not in books.done]
    expect(not lost, f"the backup {name} lacks {lost}")
    await_nothing_left(cluster)


def test_transfers(run: Run) -> None:
    """Transfers between accounts in four key spaces and a znode, with files as receipts, while nodes are killed.

    - Every `Read` of all accounts has the same sum. Whoever has seen a receipt finds its keys, and the reverse.
    - On every node, balances, ids and receipts are those of whole transfers, and agree with what each client was told.
    - `synod txn --outcome` settles every unknown commit with an id. A retry has the same outcome and changes nothing.
    - `synod watch` prints each transfer as one revision of each of its key spaces.
    - Each backup restores whole transfers, including all that were acknowledged before it began.
    - In the end, the gauges of intents and decisions are 0 on every replica, and all ids are there.
    """
    history, program = History(), str(example("transfers"))
    with commit_cluster(run, TEAMS) as cluster, contextlib.ExitStack() as programs:
        open_accounts(cluster)
        watchers = [programs.enter_context(contextlib.closing(Watcher(cluster, it))) for it in PORTS]
        clients: list[Client] = [Python(cluster), Python(cluster), Curl(cluster)]
        clients += [programs.enter_context(contextlib.closing(Rust(cluster, program, first)))
                    for first in cluster.members[:3]]
        tellers = [Teller(client, history, run.chance.random()) for client in clients]
        readers = [it(cluster, history, random.Random(run.chance.random())) for it in (add_up, look_for_receipts)]
        disturbances = Disturbances(run, cluster, history, tellers)
        with Threads([*(it.work(number) for number, it in enumerate(tellers)), *readers]) as threads:
            disturbances.carry_out(threads)
            expect(gauge(cluster, DECISIONS, DEFAULT, cluster.members) > 0, f"{DECISIONS} counts no decisions")
        run.say(history.summary())
        expect(all(it.committed for it in tellers), "a client has committed nothing")
        expect("reads of all accounts" in history.events, f"no read of all accounts succeeds: {history.errors}")
        await_nothing_left(cluster)
        for node in cluster.members:
            books = Books(cluster, node, history.transfers)
            books.check(node)
            books.check_outcomes()
        for watcher in watchers:
            watcher.check(books)
        programs.close()
        for name, committed_before in disturbances.backups.items():
            check_backup(cluster, history, name, committed_before)

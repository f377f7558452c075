"""Accounts in several key spaces and a znode, the transfers between them, and what a correct cluster then stores."""

import collections
import contextlib
import dataclasses
import itertools
import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from tests.harness.checks import expect
from tests.harness.cluster import BUCKET, ZOOKEEPER_PORT, Cluster
from tests.harness.s3 import KIB, Content
from tests.transactions.api import DEFAULT, Commit, Key, Outcome
from tests.transactions.nodes import PORTS, connect
from tests.zookeeper.installs import kazoo

TEAMS = [name for name in PORTS if name != DEFAULT]
ZNODE_PATH = "/account"
ZNODE = Key(DEFAULT, f"zk:{ZNODE_PATH}")
# Few enough that transfers often conflict.
ACCOUNTS = [*(Key(key_space, f"accounts/{number}") for key_space in PORTS for number in range(15)), ZNODE]
OPENING_BALANCE = 1000
IDS, ENTRIES, UPLOADS, RECEIPTS = "synod/commits/", "entries/", "uploads/", "receipts/"
# Too large to be stored inline.
RECEIPT_BYTES = 5 * KIB


@dataclasses.dataclass
class Transfer:
    """Besides the balances, it writes an entry with its name in the key space of each account."""

    name: str
    source: Key
    target: Key
    amount: int
    has_id: bool = False
    has_receipt: bool = False
    is_three_phase: bool = False
    # What its client was told.
    outcome: Outcome = Outcome.UNKNOWN

    def changes(self) -> dict[Key, int]:
        return {self.source: -self.amount, self.target: self.amount}

    def entries(self) -> dict[Key, str]:
        return {Key(key.key_space, ENTRIES + self.name): str(self.amount) for key in self.changes()}

    def id_keys(self) -> set[Key]:
        return {Key(DEFAULT, IDS + self.name)} if self.has_id else set()

    def receipt(self) -> Content:
        return Content(self.name, RECEIPT_BYTES)

    def commit(self, balances: Mapping[Key, str]) -> Commit:
        puts = {key: str(int(balances[key]) + change) for key, change in self.changes().items()}
        renames = {UPLOADS + self.name: RECEIPTS + self.name} if self.has_receipt else {}
        return Commit({**puts, **self.entries()}, balances, renames, self.name if self.has_id else "",
                      self.is_three_phase)


@contextlib.contextmanager
def zookeeper_session(cluster: Cluster, node: str) -> Iterator[Any]:
    client = kazoo("client").KazooClient(f"{cluster.host(node)}:{ZOOKEEPER_PORT}", timeout=30)
    try:
        client.start(timeout=60)
        yield client
    finally:
        client.stop()
        client.close()


def open_accounts(cluster: Cluster) -> None:
    with zookeeper_session(cluster, "n1") as client:
        client.create(ZNODE_PATH)
    opening = Commit(dict.fromkeys(ACCOUNTS, str(OPENING_BALANCE)))
    expect(connect(cluster, "n1").commit(opening) == Outcome.COMMITTED, "the accounts are not opened")


def check_sum(balances: Mapping[Key, str], who: str) -> None:
    total = sum(map(int, balances.values()))
    expect(len(balances) == len(ACCOUNTS) and total == len(ACCOUNTS) * OPENING_BALANCE,
           f"{who} has a sum of {total}: {balances}")


class Books:
    """What a node serves of a cluster on which no client works."""

    def __init__(self, cluster: Cluster, node: str, transfers: Collection[Transfer]) -> None:
        self.cluster, self.node, self.transfers = cluster, node, transfers
        self.balances = connect(cluster, node).read(ACCOUNTS)
        self.entries = {Key(space, name) for space in PORTS for name in connect(cluster, node, space).range(ENTRIES)}
        # The first word of each id's value.
        self.ids = {key.removeprefix(IDS): value.split()[0] for key, value in connect(cluster, node).range(IDS).items()}
        self.done = {it.name: it for it in transfers if self.entries & it.entries().keys()}

    def check(self, who: str) -> None:
        """Every transfer has taken effect everywhere or nowhere."""
        check_sum(self.balances, who)
        differing = self.entries ^ {key for it in self.done.values() for key in it.entries()}
        expect(not differing, f"{who} has half a transfer: it differs in {differing}")
        differing_ids = ({name for name, value in self.ids.items() if value == "committed"}
                         ^ {name for name, it in self.done.items() if it.has_id})
        expect(not differing_ids, f"the ids and the keys of {who} differ in {differing_ids}")
        self.check_balances(who)
        self.check_receipts(who)

    def check_balances(self, who: str) -> None:
        wanted = collections.Counter(dict.fromkeys(ACCOUNTS, OPENING_BALANCE))
        for transfer in self.done.values():
            wanted.update(transfer.changes())
        differing = {key: (found, wanted[key]) for key, found in self.balances.items() if int(found) != wanted[key]}
        expect(not differing, f"{who} has other balances than its entries explain: {differing}")
        with zookeeper_session(self.cluster, self.node) as client:
            client.sync("/")
            data, stat = client.get(ZNODE_PATH)
        # The opening has set it, too.
        version = 1 + sum(ZNODE in it.changes() for it in self.done.values())
        expect((int(data), stat.version) == (wanted[ZNODE], version), f"{who} has the znode {data!r}, {stat}")

    def check_receipts(self, who: str) -> None:
        gateway = self.cluster.gateway(self.node)
        receipts, uploads = ({key.removeprefix(it) for key in gateway.names(BUCKET, it)} for it in (RECEIPTS, UPLOADS))
        differing = receipts ^ {name for name, it in self.done.items() if it.has_receipt}
        expect(not differing, f"the receipts and the keys of {who} differ in {differing}")
        expect(not receipts & uploads, f"{who} has these receipts under both names: {receipts & uploads}")
        for name in receipts:
            gateway.expect_content(f"{BUCKET}/{RECEIPTS}{name}", self.done[name].receipt())

    def check_outcomes(self) -> None:
        """The keys are as each client was told."""
        for transfer in self.transfers:
            is_done, outcome = transfer.name in self.done, transfer.outcome
            expect(outcome == Outcome.UNKNOWN or is_done == (outcome == Outcome.COMMITTED),
                   f"{transfer} has {'' if is_done else 'not '}taken effect")
            if transfer.has_id and outcome in (Outcome.COMMITTED, Outcome.FAILED):
                expect(transfer.name in self.ids, f"the id of {transfer} is gone")
        uploads = set(self.cluster.gateway(self.node).names(BUCKET, UPLOADS))
        lost = {UPLOADS + it.name for it in self.transfers if it.has_receipt and it.name not in self.done} - uploads
        expect(not lost, f"transfers that did not take effect have removed {lost}")


def check_events(key_space: str, lines: Sequence[str], done: Collection[Transfer]) -> None:
    """Each revision that a watcher of a key space has printed must be one whole transfer, and each transfer one."""
    events = [json.loads(line)["key_value"] for line in lines]
    # An id that is aborted has a revision of its own.
    written = [it for it in events if not it["value"].startswith("aborted")]
    seen = collections.Counter(frozenset(it["key"] for it in revision)
                               for _, revision in itertools.groupby(written, lambda it: it["mod_revision"]))
    parts = (frozenset(key.name for key in (*it.changes(), *it.entries(), *it.id_keys()) if key.key_space == key_space)
             for it in done)
    wanted = collections.Counter(part for part in parts if part)
    expect(seen == wanted, f"the watcher of {key_space or 'the default key space'} has not seen the revisions "
                           f"{list(wanted - seen)[:5]}, but {list(seen - wanted)[:5]}")

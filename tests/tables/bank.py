"""The table of `programs/transfers.py`, and its invariants. Each transfer leaves a receipt under its token."""

import contextlib
import json
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any

from tests.checkers.bank import check_balances, receipt_in
from tests.files.clients import python_programs
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, wait_for
from tests.harness.cluster import Cluster
from tests.harness.processes import clean_environment, started
from tests.tables.client import dynamo, item
from tests.tables.shards import by_id, describe, expect_same, padded

BANK, ACCOUNTS, BALANCE = "bank", 30, 1000


def create_bank(cluster: Cluster, padding: int) -> None:
    client = dynamo(cluster)
    client.create(BANK, "id:S", indexes={"by-branch": ("branch:S", "balance:N")})
    client.put_all(BANK, [item(id=f"account-{it}", branch=str(it % 3), balance=BALANCE) for it in range(ACCOUNTS)])
    client.put_all(BANK, padded(padding, branch="none", balance=0))


class Transfers:
    """What the program has reported."""

    def __init__(self, log: pathlib.Path) -> None:
        self.log = log

    def events(self, kind: str) -> list[Any]:
        lines = map(json.loads, self.log.read_text().split("\n")[:-1])
        return [value for its_kind, value in lines if its_kind == kind]

    def check(self) -> None:
        assert not self.events("error"), self.events("error")[:5]
        assert set(self.events("sum")) <= {ACCOUNTS * BALANCE}, set(self.events("sum"))

    def await_progress(self, transfers: int = 10) -> None:
        def has_progressed() -> bool:
            self.check()
            return all(len(self.events(kind)) >= count for kind, count in wanted.items())

        wanted = {"transfer": len(self.events("transfer")) + transfers, "sum": len(self.events("sum")) + 1}
        wait_for("the transfers go on", has_progressed)


@contextlib.contextmanager
def transferring(cluster: Cluster) -> Iterator[Transfers]:
    """At the end of the block, the program repeats transfers with their tokens."""
    transfers = Transfers(cluster.directory / "transfers.log")
    program = pathlib.Path(__file__).parent / "programs" / "transfers.py"
    urls = [dynamo(cluster, it).url for it in cluster.members]
    with started([python_programs("boto3") / "python", program, str(ACCOUNTS), *urls], transfers.log,
                 env=clean_environment(cluster.directory), stdin=subprocess.PIPE) as process:
        transfers.await_progress()
        try:
            yield transfers
            process.communicate(timeout=TIMEOUT_SECONDS)
        finally:
            transfers.check()
        assert process.returncode == 0


def audit(cluster: Cluster, padding: int) -> set[str]:
    """Checks that the receipts explain each balance, and that each index equals the table. Returns the tokens."""
    client = dynamo(cluster)
    items = by_id(client.scan(BANK))
    receipts = {token: it for token, it in items.items() if "applied" in it}
    assert all(it["applied"] == {"N": "1"} for it in receipts.values()), receipts
    opening = {f"account-{it}": BALANCE for it in range(ACCOUNTS)}
    check_balances(opening, map(receipt_in, receipts.values()), {it: int(items[it]["balance"]["N"]) for it in opening})
    assert sum("padding" in it for it in items.values()) == padding
    indexed = [it for it in items.values() if "balance" in it]
    for index in describe(cluster, BANK)["indexes"]:
        expect_same(client.scan(BANK, IndexName=index["name"]), indexed, index["name"])

    def has_no_leftovers() -> None:
        table = describe(cluster, BANK)
        expect(table["items"] == len(items) and all(it["entries"] == len(indexed) for it in table["indexes"]),
               f"{len(items)} items, of which {len(indexed)} are indexed, are described as {table}")

    eventually(has_no_leftovers)
    return set(receipts)

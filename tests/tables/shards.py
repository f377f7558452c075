"""Observes the shards of tables, and their moves."""

import json
from collections.abc import Iterable
from typing import Any

from tests.harness.checks import eventually, expect, wait_for
from tests.harness.cluster import Cluster
from tests.tables.client import Item, dynamo, item

# So many small tables are created in one group.
TABLES_TOGETHER_MAX = 64


def padded(count: int, size: int = 4000, **attributes: str | int) -> list[Item]:
    """Items that make a move take many steps."""
    return [item(id=f"item-{it}", padding="x" * size, **attributes) for it in range(count)]


def by_id(items: Iterable[Item]) -> dict[str, Item]:
    found = {}
    for it in items:
        assert it["id"]["S"] not in found, f"{it['id']} is returned twice"
        found[it["id"]["S"]] = it
    return found


def expect_same(found: Iterable[Item], wanted: Iterable[Item], what: str) -> None:
    one, other = by_id(found), by_id(wanted)
    differing = sorted(it for it in {*one, *other} if one.get(it) != other.get(it))
    expect(not differing, f"{what} has {len(one)} of {len(other)} items, and these differ: {differing[:10]}")


def describe(cluster: Cluster, table: str) -> Any:
    return eventually(lambda: cluster.read("table", "describe", table))


def begin_split(cluster: Cluster, table: str, groups: int) -> Any:
    """Describes the table during a move, or after the last one if they were too quick."""
    def has_begun() -> Any:
        found = describe(cluster, table)
        expect(bool(found["moving"]) or not found["is_splitting"], f"no move begins: {found}")
        return found

    cluster.run("table", "split", table, f"--groups={groups}", "--no-wait")
    return eventually(has_begun)


def source_of(described: Any) -> Any:
    """The shard of which a part is moving."""
    moved = int(described["moving"]["first_hash"], 16)
    return next(it for it in described["shards"] if int(it["first_hash"], 16) <= moved <= int(it["last_hash"], 16))


def await_spread(cluster: Cluster, table: str, groups: int) -> Any:
    """Waits for the end of all moves and backfills, and describes the table."""
    def has_ended() -> Any:
        found = describe(cluster, table)
        is_busy = found["is_splitting"] or any(it["is_backfilling"] for it in found["indexes"])
        is_measured = all(it["items"] is not None for it in found["shards"])
        expect(found["groups"] == groups and is_measured and not is_busy, f"not yet in {groups} groups: {found}")
        return found

    return eventually(has_ended)


def await_no_findings(cluster: Cluster, *kinds: str) -> None:
    def have_ended() -> bool:
        printed = cluster.attempt("--output=json", "cluster", "health").stdout
        return bool(printed) and not any(it["kind"] in kinds for it in json.loads(printed)["findings"])

    wait_for(f"the findings {kinds} end", have_ended)


def create_apart(cluster: Cluster, first: str, second: str) -> None:
    """Creates a cluster's first tables, with the key `id`, in different groups. The next ones join the first."""
    client = dynamo(cluster)
    fillers = [f"filler-{number}" for number in range(1, TABLES_TOGETHER_MAX)]
    for table in (first, *fillers, second):
        client.create(table, "id:S")
    for table in fillers[1:]:
        client.call("DeleteTable", TableName=table)
    groups = [describe(cluster, table)["shards"][0]["group"] for table in (first, second)]
    expect(groups[0] != groups[1], f"{first} and {second} are in the group {groups[0]}")

"""Tables in backups, after the loss of a majority, and on a full disk."""

import pathlib
import shutil

import pytest

from tests.harness.checks import eventually, wait_for
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.harness.s3 import MIB
from tests.streams.test_backups import CANNOT_START, INCOMPLETE, restore
from tests.tables.bank import BANK, audit, create_bank, transferring
from tests.tables.client import Item, Refused, dynamo, item
from tests.tables.shards import await_spread, begin_split, describe, expect_same, padded


def test_backups_during_transfers_and_moves(run: Run) -> None:
    """Each backup has whole transfers, with all that were acknowledged before it. Its moves end after the restore."""
    padding, backups = run.scaled(30_000), []
    with run.cluster(ports=("dynamodb",), size=4, user=None) as cluster:
        create_bank(cluster, padding)
        with transferring(cluster) as transfers:
            for groups in (2, 3, 4):
                begin_split(cluster, BANK, groups)
                for number in range(run.scaled(5)):
                    name = f"backup-{groups}-{number}"
                    backups.append((name, groups, set(transfers.events("transfer"))))
                    cluster.run("backup", "create", name, at=run.chance.choice(cluster.members))
                await_spread(cluster, BANK, groups)
                transfers.await_progress()
        tokens = audit(cluster, padding)
        assert tokens == set(transfers.events("transfer"))
        for name, groups, acknowledged in backups:
            restore(cluster, name, f"--consensus={run.consensus}")
            was_moving = bool(describe(cluster, BANK)["moving"])
            await_spread(cluster, BANK, groups)
            assert acknowledged <= (restored := audit(cluster, padding)) <= tokens
            run.say(f"{name} has {len(restored)} of {len(tokens)} transfers{', and a move' * was_moving}")


def expect_usable(cluster: Cluster, kept: list[Item], items: list[Item]) -> None:
    """The table and its index have the kept items, and take all items again."""
    client = dynamo(cluster)
    expect_same(eventually(lambda: client.scan("stock")), kept, "the table")
    expect_same(eventually(lambda: client.scan("stock", IndexName="by-shelf")), kept, "the index")
    changed = [it | item(shelf="b") for it in items]
    client.put_all("stock", changed)
    expect_same(client.scan("stock"), changed, "the written table")
    expect_same(client.scan("stock", IndexName="by-shelf"), changed, "the written index")


def test_lost_majority(run: Run) -> None:
    """One of five members continues with the shards that it has, and so does its backup. Two members have all."""
    with run.cluster(ports=("dynamodb",), size=5, user=None) as cluster:
        client, items = dynamo(cluster), padded(run.scaled(3000, 300), 10, shelf="a")
        client.create("stock", "id:S", indexes={"by-shelf": ("shelf:S",)})
        client.put_all("stock", items)
        cluster.run("table", "split", "stock", "--groups=5")
        shards = await_spread(cluster, "stock", 5)["shards"]
        # Both a scan and the shards are in the order of the hashes.
        holders = [shard["members"] for shard in shards for _ in range(shard["items"])]
        kept = [it for it, members in zip(client.scan("stock"), holders, strict=True) if "n1" in members]
        assert 0 < len(kept) < len(items)
        helper = next(name for name in cluster.members if all({"n1", name} & set(it) for it in holders))
        for name in cluster.members:
            cluster.stop(name)
        cluster.run("backup", "create", "whole", "--data-dir=n1", f"--messages-from={helper}")
        ended = cluster.attempt("backup", "create", "partial", "--data-dir=n1")
        assert ended.returncode == INCOMPLETE and "lacks the tables" in ended.stderr, ended.stderr

        recover = ("recover", "--data-dir=n1", "--confirm")
        for flags in ((), ("--drop-messages",)):
            ended = cluster.attempt(*recover, *flags)
            assert ended.returncode == CANNOT_START and "--drop-items" in ended.stderr, ended.stderr
        cluster.run(*recover, "--drop-items")
        cluster.start("n1")
        expect_usable(cluster, kept, items)
        restore(cluster, "partial", f"--consensus={run.consensus}", code=INCOMPLETE)
        expect_usable(cluster, kept, items)
        restore(cluster, "whole", f"--consensus={run.consensus}")
        expect_usable(cluster, items, items)


def test_keys_outlast_items(run: Run) -> None:
    """A table that grows without end is refused while keys are not. It goes on once it has room."""
    with run.nodes(f"--files-reserve-bytes={64 * MIB}", ports=("s3", "dynamodb"), size=1) as cluster:
        cluster.start_on_small_disks(400 * MIB)
        client = dynamo(cluster)
        client.create("events", "id:S")
        with cluster.ballast("n1", free_bytes=140 * MIB):
            with pytest.raises(Refused, match="LimitExceededException.*disk"):
                for number in range(1400):
                    client.put("events", item(id=str(number), body=run.chance.randbytes(50_000).hex()))
            assert cluster.findings("services-refused")
            cluster.run("put", "leader", "me")
            client.call("DeleteItem", TableName="events", Key=item(id="0"))
        eventually(lambda: client.put("events", item(id="0")))


def test_full_disk(run: Run) -> None:
    """While another program fills the disks, puts are refused, and reads and deletions work."""
    with run.nodes(f"--files-reserve-bytes={64 * MIB}", ports=("s3", "dynamodb"), size=2) as cluster:
        cluster.start_on_small_disks(384 * MIB)
        client, items = dynamo(cluster), padded(20, shelf="a")
        for table in ("stock", "spare"):
            client.create(table, "id:S", indexes={"by-shelf": ("shelf:S",)})
            client.put_all(table, items)
            cluster.run("table", "split", table)
        fillers = [pathlib.Path(f"/proc/{it.pid}/cwd/{name}/filler") for name, it in cluster.processes.items()]
        for filler in fillers:
            filler.write_bytes(bytes(shutil.disk_usage(filler.parent).free - 16 * MIB))
        for name in cluster.members:
            wait_for(f"{name} notices", lambda: cluster.attempt("put", "key", "value", at=name).returncode)
        new = [item(id=f"new-{it}") for it in range(20)]
        for write in (lambda: client.put("stock", new[0]), lambda: client.put_all("stock", new),
                      lambda: client.call("TransactWriteItems",
                                          TransactItems=[{"Put": {"TableName": "stock", "Item": it}} for it in new]),
                      lambda: client.create("third", "id:S")):
            with pytest.raises(Refused, match="LimitExceededException.*disk"):
                write()
        client.call("DeleteItem", TableName="stock", Key={"id": items.pop()["id"]})
        expect_same(client.scan("stock"), items, "the table")
        expect_same(client.scan("stock", IndexName="by-shelf"), items, "the index")
        gets = [{"Get": {"TableName": "stock", "Key": {"id": it["id"]}}} for it in items]
        assert [it["Item"] for it in client.call("TransactGetItems", TransactItems=gets)["Responses"]] == items
        client.call("DeleteTable", TableName="spare")
        assert client.call("ListTables")["TableNames"] == ["stock"]
        for filler in fillers:
            filler.unlink()
        eventually(lambda: client.put_all("stock", new))

"""Change feeds of tables."""

import collections
import concurrent.futures
import contextlib
import json
import random
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from tests.harness.checks import eventually, expect, wait_for
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.tables.client import Dynamo, Item, Refused, dynamo, item
from tests.tables.shards import await_spread, begin_split, by_id, describe, expect_same, padded
from tests.transactions.test_feeds import await_stop
from tests.transactions.topics import add_user, await_count, await_messages, expect_refusal, messages

PORTS, FOLLOW = ("dynamodb", "kafka"), "--follow=table://stock"


def increment(name: str) -> dict[str, Any]:
    return {"TableName": "stock", "Key": item(id=name), "UpdateExpression": "ADD n :n",
            "ExpressionAttributeValues": {":n": {"N": "1"}}}


@contextlib.contextmanager
def writing(client: Dynamo, count: int) -> Iterator[Callable[[], None]]:
    """Changes a hot counter and other items. The function waits for `count` further writes."""
    def write(chance: random.Random) -> None:
        while not ended.is_set():
            one, other = (f"item-{it}" for it in chance.sample(range(40), 2))
            pair = {"TransactItems": [{"Update": increment(it)} for it in (one, other)],
                    "ClientRequestToken": str(uuid.uuid4())}
            operation, parameters = chance.choice([
                *[("UpdateItem", increment("hot"))] * 3, ("UpdateItem", increment(one)), ("TransactWriteItems", pair),
                ("DeleteItem", {"TableName": "stock", "Key": item(id=one)})])
            try:
                client.call(operation, **parameters)
                done.append(operation)
            except Refused as error:
                if error.code != "InternalServerError":
                    raise

    def await_writes() -> None:
        wanted = len(done) + count
        wait_for("the writes go on", lambda: len(done) >= wanted or any(it.done() and it.result() for it in writers))

    ended, done = threading.Event(), list[str]()
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        writers = [pool.submit(write, random.Random(it)) for it in range(3)]
        try:
            yield await_writes
        finally:
            ended.set()
    for writer in writers:
        writer.result()


def replay(cluster: Cluster, topic: str, first: list[Item]) -> list[Item]:
    """Applies a topic to these items. Each message must continue the previous one of its item, by one increment."""
    items, partitions, sequences = by_id(first), dict[str, int](), collections.defaultdict[str, int](int)
    for message in messages(cluster, topic):
        record = json.loads(message.value or "")
        change = record["dynamodb"]
        name, old, new = change["Keys"]["id"]["S"], change.get("OldImage"), change.get("NewImage")
        assert json.loads(message.key or "") == change["Keys"]
        assert partitions.setdefault(name, message.partition) == message.partition
        assert old == items.pop(name, None), f"{topic} skips or repeats a change of {name}"
        assert record["eventName"] == ("MODIFY" if old and new else "INSERT" if new else "REMOVE")
        assert not (old and new) or int(new["n"]["N"]) == int(old["n"]["N"]) + 1
        assert sequences[name] < int(change["SequenceNumber"])
        sequences[name] = int(change["SequenceNumber"])
        if new:
            items[name] = new
    return list(items.values())


def test_each_change_once_and_in_order(run: Run) -> None:
    """Feeds begin before, during and after moves, and one is stopped across them. A shard's leader is killed."""
    with run.cluster(ports=PORTS, user=None) as cluster:
        first = padded(run.scaled(10_000), 1000, n=0)
        dynamo(cluster).create("stock", "id:S")
        dynamo(cluster).put_all("stock", first)
        victim = describe(cluster, "stock")["shards"][0]["leader"]
        client = dynamo(cluster, min(set(cluster.members) - {victim}))
        cluster.run("topic", "create", "changes", FOLLOW, "--partitions=4")
        cluster.run("topic", "create", "resumed", FOLLOW)
        with writing(client, run.scaled(1000)) as await_writes:
            await_writes()
            cluster.run("topic", "stop", "resumed")
            cluster.run("topic", "create", "before", FOLLOW, "--snapshot", "--partitions=2")
            begin_split(cluster, "stock", 2)
            cluster.run("topic", "create", "during", FOLLOW, "--snapshot", "--partitions=2")
            await_spread(cluster, "stock", 2)
            await_writes()
            begin_split(cluster, "stock", 3)
            cluster.kill(victim)
            await_spread(cluster, "stock", 3)
            await_writes()
            cluster.start(victim)
            cluster.run("topic", "create", "after", FOLLOW, "--snapshot")
            cluster.run("topic", "resume", "resumed")
            await_writes()
        last = client.scan("stock")
        for topic, start in {"changes": first, "resumed": first, "before": [], "during": [], "after": []}.items():
            eventually(lambda: expect_same(replay(cluster, topic, start), last, topic))
        run.say(f"{len(messages(cluster, 'changes'))} changes, {by_id(last)['hot']['n']['N']} of the hot counter")


def events(cluster: Cluster, topic: str, count: int) -> list[str]:
    return [f"{json.loads(it.value)['eventName'] if it.value else 'tombstone'} {json.loads(it.key or '')['id']['S']}"
            for it in await_messages(cluster, topic, count)]


def test_removals_and_a_deleted_table(run: Run) -> None:
    """Writes without an effect have no message. A feed does not go on with a new table of the same name."""
    with run.cluster(ports=PORTS, size=1, user=None) as cluster:
        client = dynamo(cluster)
        expect_refusal(cluster, "stock", "topic", "create", "changes", FOLLOW)
        client.create("stock", "id:S", indexes={"by-time": ("expires:N",)})
        client.call("UpdateTimeToLive", TableName="stock",
                    TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"})
        expect_refusal(cluster, "snapshot", "topic", "create", "changes", FOLLOW, "--from-revision=1")
        cluster.run("topic", "create", "changes", FOLLOW)
        cluster.run("topic", "create", "state", FOLLOW, "--config=cleanup.policy=compact",
                    "--config=min.compaction.lag.ms=3600000")
        for _ in range(2):
            client.put("stock", item(id="a"))
        client.call("DeleteItem", TableName="stock", Key=item(id="missing"))
        client.put("stock", item(id="a", expires=int(time.time()) - 60))
        wanted = ["INSERT a", "MODIFY a", "REMOVE a"]
        assert events(cluster, "state", 4) == [*wanted, "tombstone a"]

        client.put("stock", item(id="last"))
        client.call("DeleteTable", TableName="stock")
        client.create("stock", "id:S")
        client.put("stock", item(id="new"))
        await_stop(cluster, "changes", "its key space or table was deleted")
        assert events(cluster, "changes", 4) == [*wanted, "INSERT last"]
        expect_refusal(cluster, "without a gap", "topic", "resume", "changes")
        cluster.run("topic", "resume", "changes", "--snapshot")
        client.put("stock", item(id="newer"))
        assert events(cluster, "changes", 6)[4:] == ["INSERT new", "INSERT newer"]


def test_a_feed_of_a_recreated_table_continues_the_sequence_numbers(run: Run) -> None:
    """A consumer that skips what it has seen, by id or by number, gets the items of the new table."""
    with run.cluster("--test-cluster", ports=PORTS, size=1, user=None) as cluster:
        client, records = dynamo(cluster), []
        for alterations in (1, 0):
            client.create("stock", "id:S")
            for _ in range(alterations):
                client.call("UpdateTimeToLive", TableName="stock",
                            TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"})
            cluster.run("topic", "create", "changes", FOLLOW)
            client.put("stock", item(id="a"))
            records.append(json.loads(await_messages(cluster, "changes", 1)[0].value or ""))
            cluster.run("topic", "delete", "changes")
            client.call("DeleteTable", TableName="stock")
            cluster.run("cluster", "clock", "step", "2s")
        old, new = records
        assert old["eventID"] != new["eventID"]
        assert int(old["dynamodb"]["SequenceNumber"]) < int(new["dynamodb"]["SequenceNumber"])


def test_a_feed_needs_the_right_to_read(run: Run) -> None:
    with run.cluster(ports=PORTS) as cluster:
        cluster.enable_authentication()
        client, ann = dynamo(cluster), add_user(cluster, "ann", "manage --topic=changes", "write --table=stock")
        client.create("stock", "id:S")
        expect_refusal(cluster, "may not read", "topic", "create", "changes", FOLLOW, user=ann)
        cluster.run("role", "grant-permission", "ann", "read", "--table=st*")
        cluster.run("topic", "create", "changes", FOLLOW, user=ann)
        client.put("stock", item(id="shown"))
        await_count(cluster, "changes", 1)
        cluster.run("role", "revoke-permission", "ann", "--table=st*")
        client.put("stock", item(id="secret"))
        await_stop(cluster, "changes", "its user lacks")
        expect_refusal(cluster, "may not read", "topic", "resume", "changes", user=ann)
        assert cluster.read("topic", "describe", "changes")["messages"] == 1
        cluster.run("role", "grant-permission", "ann", "read", "--table=st*")
        cluster.run("topic", "resume", "changes", user=ann)
        await_count(cluster, "changes", 2)


def test_a_compacted_feed_loses_what_was_deleted_during_a_gap(run: Run) -> None:
    """With five nodes, the leaders of the table's groups read partitions that they do not host."""
    with run.cluster(ports=PORTS, size=5) as cluster:
        client, names = dynamo(cluster), [f"item-{number}" for number in range(60)]
        client.create("stock", "id:S")
        client.put_all("stock", [item(id=name) for name in names])
        cluster.run("table", "split", "stock")
        cluster.run("topic", "create", "cache", FOLLOW, "--snapshot", "--partitions=10",
                    "--config=cleanup.policy=compact")
        await_count(cluster, "cache", len(names))
        cluster.run("topic", "stop", "cache")
        await_stop(cluster, "cache", "a user")
        for name in names[20:]:
            client.call("DeleteItem", TableName="stock", Key=item(id=name))
        cluster.run("topic", "resume", "cache", "--snapshot")

        def compare() -> None:
            last = {json.loads(it.key or "")["id"]["S"]: it.value for it in messages(cluster, "cache")}
            cached = {name for name, value in last.items() if value}
            expect(cached == set(names[:20]), f"the topic has {cached}")

        eventually(compare)


def test_items_with_a_huge_text(run: Run) -> None:
    """200 KB of these numbers are 9 MB of JSON. That neither stops a feed, nor makes the response to a batch grow."""
    with run.cluster(ports=PORTS, size=1) as cluster:
        client, keys = dynamo(cluster), [item(id=it) for it in "abcd"]
        client.create("stock", "id:S")
        cluster.run("topic", "create", "changes", FOLLOW, "--partitions=1")
        for key in keys:
            client.put("stock", key | {"numbers": {"L": [{"N": "1E125"}] * 66_000}})
        assert events(cluster, "changes", 4) == [f"INSERT {it}" for it in "abcd"]
        assert cluster.run("consume", "changes", "--to-end").count("KEYS_ONLY") == 4
        left = client.call("BatchGetItem", RequestItems={"stock": {"Keys": keys}})["UnprocessedKeys"]
        assert left == {"stock": {"Keys": keys[3:]}}

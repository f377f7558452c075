"""DynamoDB Streams."""

import concurrent.futures
import dataclasses
import json
import time
from typing import Any

import pytest

from tests.harness.checks import eventually, expect, wait_for
from tests.harness.run import Run
from tests.streams.installs import library
from tests.streams.test_rights import expect_audited
from tests.streams.test_topics import admin, only_result
from tests.tables.cases import NOT_FOUND, Cases, check, outcome
from tests.tables.client import Dynamo, Item, Refused, dynamo, item, schema
from tests.tables.shards import await_spread, begin_split, describe, expect_same
from tests.tables.test_feeds import writing
from tests.tables.test_rights import DENIED, user
from tests.transactions.topics import await_messages, expect_refusal, place

BOTH = "NEW_AND_OLD_IMAGES"
IMAGES = {"KEYS_ONLY": (), "NEW_IMAGE": ("NewImage",), "OLD_IMAGE": ("OldImage",), BOTH: ("NewImage", "OldImage")}
DISABLED: Item = {"StreamSpecification": {"StreamEnabled": False}}
FEEDS_MAX = 256


def enabled(view: str = BOTH) -> Item:
    return {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": view}}


@dataclasses.dataclass
class Stream:
    client: Dynamo
    arn: str

    def describe(self) -> Any:
        return self.client.call("DescribeStream", StreamArn=self.arn)["StreamDescription"]

    def shard(self) -> Item:
        [shard] = self.describe()["Shards"]
        return {"StreamArn": self.arn, "ShardId": shard["ShardId"]}

    def iterator(self, kind: str = "TRIM_HORIZON", **more: str) -> str:
        found = self.client.call("GetShardIterator", ShardIteratorType=kind, **self.shard(), **more)
        return str(found["ShardIterator"])

    def read(self, iterator: str = "", limit: int = 1000) -> list[Any]:
        """Up to the first empty page, or the end of the shard."""
        iterator, records = iterator or self.iterator(), []
        while iterator:
            page = self.client.call("GetRecords", ShardIterator=iterator, Limit=limit)
            assert len(page["Records"]) <= limit
            records += page["Records"]
            iterator = page["Records"] and page.get("NextShardIterator")
        return records

    def await_records(self, count: int) -> list[Any]:
        wait_for(f"the stream has {count} records", lambda: len(self.read()) >= count)
        return self.read()

    def await_end(self) -> None:
        wait_for("the stream ends", lambda: self.describe()["StreamStatus"] == "DISABLED")


def create(client: Dynamo, table: str, view: str = BOTH) -> Stream:
    return Stream(client, client.create(table, "id:S", **enabled(view))["TableDescription"]["LatestStreamArn"])


def enable(client: Dynamo, table: str, view: str = BOTH) -> Stream:
    described = client.call("UpdateTable", TableName=table, **enabled(view))["TableDescription"]
    return Stream(client, described["LatestStreamArn"])


def events(records: list[Any]) -> list[str]:
    return [f"{it['eventName']} {it['dynamodb']['Keys']['id']['S']}" for it in records]


def fields(c: Cases) -> None:
    key, first, second = item(id="a"), item(id="a", v="x"), item(id="a", v="yy")
    sizes = {"NewImage": (5, 6, 0), "OldImage": (0, 5, 6)}
    changes: list[tuple[str, Item]] = [("INSERT", {"NewImage": first}),
                                       ("MODIFY", {"NewImage": second, "OldImage": first}),
                                       ("REMOVE", {"OldImage": second})]
    for view, shown in IMAGES.items():
        stream = create(c.client, view, view)
        for written in (first, first, second):
            c.client.put(view, written)
        for _ in range(2):
            c.client.call("DeleteItem", TableName=view, Key=key)
        records = stream.await_records(3)
        c.equal("different ids", len({it.pop("eventID") for it in records}), 3)
        numbers = [it["dynamodb"].pop("SequenceNumber") for it in records]
        c.equal(numbers, [sorted(set(numbers), key=int), {len(it) for it in numbers}], [numbers, {37}])
        times = [it["dynamodb"].pop("ApproximateCreationDateTime") for it in records]
        c.equal("the time is in seconds", all(abs(it - time.time()) < 86_400 for it in times), True)
        c.equal(view, records, [
            {"eventName": name, "eventVersion": "1.1", "eventSource": "aws:dynamodb", "awsRegion": "us-east-1",
             "dynamodb": {"Keys": key, "StreamViewType": view, "SizeBytes": 3 + sum(sizes[it][at] for it in shown),
                          **{it: images[it] for it in shown if it in images}}}
            for at, (name, images) in enumerate(changes)])


def expiry(c: Cases) -> None:
    """Only the time to live deletes as the service, even if a client deletes an item right after it."""
    stream = create(c.client, c.table)
    c.call("UpdateTimeToLive", TimeToLiveSpecification={"Enabled": True, "AttributeName": "ends"})
    c.put(item(id="deleted"))
    c.put(item(id="expired", ends=int(time.time()) - 60))
    stream.await_records(3)
    c.call("DeleteItem", Key=item(id="deleted"))
    service = {"PrincipalId": "dynamodb.amazonaws.com", "Type": "Service"}
    c.equal("identities", [it.get("userIdentity") for it in stream.await_records(4)], [None, None, service, None])


def iterators(c: Cases) -> None:
    stream = create(c.client, c.table)
    start = stream.describe()["Shards"][0]["SequenceNumberRange"]["StartingSequenceNumber"]
    early = [stream.iterator(), stream.iterator("LATEST"),
             *(stream.iterator(f"{it}_SEQUENCE_NUMBER", SequenceNumber=start) for it in ("AT", "AFTER"))]
    c.call("TransactWriteItems", TransactItems=[{"Put": {"TableName": c.table, "Item": item(id=it)}} for it in "abc"])
    c.put(item(id="d"))
    records = stream.await_records(4)
    for iterator in early:
        c.equal("pages within one entry", stream.read(iterator, limit=2), records)
    for at, record in enumerate(records):
        for kind, rest in (("AT", records[at:]), ("AFTER", records[at + 1:])):
            iterator = stream.iterator(f"{kind}_SEQUENCE_NUMBER", SequenceNumber=record["dynamodb"]["SequenceNumber"])
            c.equal((kind, at), stream.read(iterator), rest)
    latest = stream.iterator("LATEST")
    c.put(item(id="e"))
    stream.await_records(5)
    c.equal("LATEST", events(stream.read(latest)), ["INSERT e"])

    request: Item = stream.shard() | {"ShardIteratorType": "AT_SEQUENCE_NUMBER", "TableName": None}
    c.refuses("GetShardIterator", {}, {"ShardIteratorType": "LATEST", "SequenceNumber": start},
              *({"SequenceNumber": it} for it in ("", "one", "1", "-1", "9" * 21, "9" * 50, str(int(start) + 1000))),
              {"ShardIteratorType": "OLDEST"}, {"StreamArn": "orders", "SequenceNumber": start}, **request)
    c.refuses("GetShardIterator", {"ShardId": "shardId-0"}, {"StreamArn": stream.arn + "0"}, code=NOT_FOUND,
              SequenceNumber=start, **request)
    c.refuses("GetRecords", {"Limit": 0}, {"Limit": 1001}, *({"ShardIterator": it} for it in (
        "", stream.arn, f"{stream.arn}|-1", f"{stream.arn}|{2**63 - 1}")), ShardIterator=latest, TableName=None)


def scopes(c: Cases) -> None:
    """The same change has another id and another position in each table, in each stream, and in each incarnation."""
    other = f"{c.table}-other"
    streams = [create(c.client, c.table), create(c.client, other)]
    c.call("TransactWriteItems", TransactItems=[{"Put": {"TableName": it, "Item": item(id="a")}}
                                                for it in (c.table, other)])
    c.call("UpdateTable", **DISABLED)
    streams.append(enable(c.client, c.table))
    c.put(item(id="a", v="x"))
    deleted = c.call("DeleteTable")["TableDescription"]
    c.equal("the stream of the deleted table", deleted["LatestStreamArn"], streams[-1].arn)
    streams.append(create(c.client, c.table))
    c.put(item(id="a"))
    records = [it.await_records(1)[0] for it in streams]
    c.equal("different ids", len({it["eventID"] for it in records}), len(streams))
    *foreign, own = (it["dynamodb"]["SequenceNumber"] for it in records)
    c.equal("a later stream has greater numbers", max(foreign) < own, True)
    c.refuses("GetShardIterator", *({"SequenceNumber": it} for it in foreign), **streams[-1].shard(),
              ShardIteratorType="AFTER_SEQUENCE_NUMBER", TableName=None)


def lifecycle(c: Cases) -> None:
    def listed(**more: Any) -> Any:
        return c.client.call("ListStreams", TableName=c.table, **more)

    c.create("id:S")
    c.put(item(id="before"))
    c.equal("no stream", listed(), {"Streams": []})
    c.refuses("UpdateTable", enabled("ALL"), {"StreamSpecification": {"StreamEnabled": True}},
              {"StreamSpecification": {}})
    first = enable(c.client, c.table)
    c.refuses("UpdateTable", enabled("KEYS_ONLY"), DeletionProtectionEnabled=True, naming="already has an enabled")
    table, described = c.call("DescribeTable")["Table"], first.describe()
    c.equal("the table", [table["StreamSpecification"], f"{table['TableArn']}/stream/{table['LatestStreamLabel']}"],
            [enabled()["StreamSpecification"], first.arn])
    c.equal("the stream", [described[it] for it in ("StreamStatus", "StreamViewType", "TableName", "KeySchema")],
            ["ENABLED", BOTH, c.table, schema("id:S")])
    c.put(item(id="first"))
    c.call("UpdateTable", **DISABLED)
    c.put(item(id="between"))
    page = c.client.call("GetRecords", ShardIterator=first.iterator())
    c.equal("a disabled stream", [events(page["Records"]), "NextShardIterator" in page], [["INSERT first"], False])
    c.equal("its end", first.describe()["Shards"][0]["SequenceNumberRange"]["EndingSequenceNumber"],
            page["Records"][0]["dynamodb"]["SequenceNumber"])
    c.equal("the table without it", "StreamSpecification" in c.call("DescribeTable")["Table"], False)

    second = enable(c.client, c.table, "KEYS_ONLY")
    c.put(item(id="second"))
    c.call("DeleteTable")
    third = create(c.client, c.table)
    c.put(item(id="third"))
    c.refuses("CreateTable", code="ResourceInUseException", KeySchema=schema("id:S"), BillingMode="PAY_PER_REQUEST",
              AttributeDefinitions=table["AttributeDefinitions"], **enabled())
    second.await_end()
    c.equal("each stream", [events(it.await_records(1)) for it in (first, second, third)],
            [["INSERT first"], ["INSERT second"], ["INSERT third"]])
    c.equal("the list", [it["StreamArn"] for it in listed()["Streams"]], [first.arn, second.arn, third.arn])
    c.equal("its pages", [listed(Limit=2)["LastEvaluatedStreamArn"], listed(ExclusiveStartStreamArn=second.arn)],
            [second.arn, {"Streams": listed()["Streams"][2:]}])
    c.equal("findings", c.cluster.findings("feed-stopped"), [])
    c.equal("the metric", c.cluster.metrics("n1")["synod_feeds_stopped"], 0)


def racing_creators(c: Cases) -> None:
    """Each instance of an application creates the table at its start, and writes at once."""
    def start(name: str) -> None:
        try:
            create(c.client, c.table)
        except Refused as error:
            assert error.code == "ResourceInUseException"
        c.put(item(id=name))

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(start, "abcd"))
    [listed] = c.client.call("ListStreams", TableName=c.table)["Streams"]
    records = Stream(c.client, listed["StreamArn"]).await_records(4)
    c.equal("all writes", sorted(events(records)), [f"INSERT {it}" for it in "abcd"])


def racing_enablers(c: Cases) -> None:
    """Each request asks for another view. The second round follows a disabled stream."""
    def attempt(view: str) -> Stream | Refused:
        try:
            return enable(c.client, c.table, view)
        except Refused as error:
            return error

    c.client.create(c.table, "id:S")
    for count in (1, 2):
        with concurrent.futures.ThreadPoolExecutor(len(IMAGES)) as pool:
            results = dict(zip(IMAGES, pool.map(attempt, IMAGES), strict=True))
        errors = [(it.code, "already has an enabled" in str(it)) for it in results.values() if isinstance(it, Refused)]
        assert errors == [("ValidationException", True)] * (len(IMAGES) - 1), results
        [(view, stream)] = [(view, it) for view, it in results.items() if isinstance(it, Stream)]
        c.equal("the view of the winner", stream.describe()["StreamViewType"], view)
        c.equal("the streams", len(c.client.call("ListStreams", TableName=c.table)["Streams"]), count)
        c.call("UpdateTable", **DISABLED)


def test_operations(run: Run) -> None:
    """Records have DynamoDB's fields. Iterators begin where they should, and a stream ends with its last change."""
    check(run, fields, expiry, iterators, scopes, lifecycle, racing_creators, racing_enablers)


def test_each_change_once_and_in_order(run: Run) -> None:
    """The table moves, and a leader is killed. With five nodes, some read a stream of which they have no replica."""
    with run.cluster(ports=("dynamodb",), size=5, user=None) as cluster:
        arn = create(dynamo(cluster), "stock").arn
        victim = describe(cluster, "stock")["shards"][0]["leader"]
        client = dynamo(cluster, min(set(cluster.members) - {victim}))
        with writing(client, run.scaled(300)) as await_writes:
            await_writes()
            begin_split(cluster, "stock", 5)
            cluster.kill(victim)
            await_writes()
            cluster.start(victim)
            await_spread(cluster, "stock", 5)
            await_writes()
        eventually(lambda: client.call("UpdateTable", TableName="stock", **DISABLED))
        records, *others = (eventually(Stream(dynamo(cluster, name), arn).read) for name in cluster.members)
        assert all(it == records for it in others)
        items: dict[str, Item] = {}
        for change in (it["dynamodb"] for it in records):
            name = change["Keys"]["id"]["S"]
            assert change.get("OldImage") == items.pop(name, None), f"the stream skips or repeats a change of {name}"
            items |= {name: change["NewImage"]} if "NewImage" in change else {}
        expect_same(items.values(), client.scan("stock"), "the stream")


def test_rights(run: Run) -> None:
    """The rights to the table apply, and none to topics. The stream outlives its creator, and the lack of users."""
    with run.cluster(ports=("dynamodb",)) as cluster:
        early = create(dynamo(cluster), "early")
        cluster.enable_authentication()
        root, ann = dynamo(cluster), user(cluster, "ann", "manage --table=orders")
        stream = Stream(root, create(ann, "orders").arn)
        expect_audited(cluster, "dynamodb/CreateTable", "table=orders", result="done", user="ann")
        cluster.run("user", "delete", "ann")
        for table, arn in (("orders", stream.arn), ("early", early.arn)):
            root.put(table, item(id="a"))
            Stream(root, arn).await_records(1)

        requests: dict[str, Item] = {
            "DescribeStream": {"StreamArn": stream.arn}, "ListStreams": {"TableName": "orders"},
            "GetShardIterator": stream.shard() | {"ShardIteratorType": "LATEST"},
            "GetRecords": {"ShardIterator": stream.iterator()}, "UpdateTable": {"TableName": "orders", **DISABLED}}
        clients = {}
        for name, grant, count in (("topics", "manage --topic=*", 0), ("writer", "write --table=orders", 2),
                                   ("reader", "read --table=orders", 4)):
            client = clients[name] = user(cluster, name, grant)
            denied = [it for it, request in requests.items() if outcome(client, it, **request) == DENIED]
            assert denied == list(requests)[count:], name
            assert [it["TableName"] for it in client.call("ListStreams")["Streams"]] == ["orders"] * bool(count)
        assert cluster.read("topic", "list", user=("topics", "topics")) == []
        for topic in cluster.read("topic", "list"):
            cluster.is_refused("topic", "delete", topic["name"], user=("topics", "topics"))
        cluster.run("role", "revoke-permission", "reader", "--table=orders")
        assert outcome(clients["reader"], "GetRecords", **requests["GetRecords"]) == DENIED


def test_a_stream_stores_only_its_view(run: Run) -> None:
    with run.cluster(ports=("dynamodb", "kafka"), size=1, user=None) as cluster:
        client = dynamo(cluster)
        for view, shown in IMAGES.items():
            create(client, view, view)
            for value in "xy":
                client.put(view, item(id="a", v=value))
            [topic] = (it["name"] for it in cluster.read("topic", "list") if f".{view}." in it["name"])
            stored = json.loads(await_messages(cluster, topic, 2)[1].value or "")["dynamodb"]
            assert tuple(it for it in stored if it.endswith("Image")) == shown


def abort_a_transaction(brokers: str, topic: str) -> None:
    """The topic refuses its message, but gets its marker."""
    kafka = library("confluent_kafka")
    producer = kafka.Producer({"bootstrap.servers": brokers, "transactional.id": "stray", "log_level": 0})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(topic, b"stray")
    with pytest.raises(kafka.KafkaException):
        producer.commit_transaction()
    producer.abort_transaction()


def test_commands_for_topics_leave_a_stream_alone(run: Run) -> None:
    """Not even an administrator's. Only a stream that has ended can be deleted."""
    with run.cluster(ports=("dynamodb", "kafka"), size=1, user=None) as cluster:
        client, kafka, calls = dynamo(cluster), admin(cluster.brokers()), library("confluent_kafka.admin")
        stream = create(client, "orders")
        client.put("orders", item(id="first"))
        stream.await_records(1)
        [topic] = (it["name"] for it in cluster.read("topic", "list"))
        next_topic = topic.removesuffix("1") + "2"
        assert only_result(kafka.describe_topics(library("confluent_kafka").TopicCollection([topic]))).is_internal

        retention = calls.ConfigEntry("retention.ms", "1", incremental_operation=calls.AlterConfigOpType.SET)
        for futures in (kafka.delete_topics([topic]), kafka.delete_records([place(topic, 0, 1)]),
                        kafka.incremental_alter_configs([calls.ConfigResource("topic", topic,
                                                                              incremental_configs=[retention])]),
                        kafka.create_topics([calls.NewTopic(next_topic, 1)])):
            with pytest.raises(library("confluent_kafka").KafkaException, match="TOPIC_EXCEPTION"):
                only_result(futures)
        for words in (["delete", topic], ["stop", topic], ["quota", topic, "1KiB"]):
            expect_refusal(cluster, "stores the stream of a table", "topic", *words)
        expect_refusal(cluster, "reserved", "topic", "create", next_topic, "--follow=table://orders")
        (cluster.directory / "next.toml").write_text(f'[[topic]]\nname = "{next_topic}"\n')
        expect_refusal(cluster, "reserved", "apply", "next.toml")
        cluster.run("backup", "create", "backups")
        expect_refusal(cluster, "reserved", "backup", "restore", "backups", f"--topic={topic}", f"--as={next_topic}")
        abort_a_transaction(cluster.brokers(), topic)
        client.put("orders", item(id="second"))
        assert events(stream.await_records(2)) == ["INSERT first", "INSERT second"]

        client.call("UpdateTable", TableName="orders", **DISABLED)
        expect_refusal(cluster, "stores the stream of a table", "topic", "resume", topic, "--from-now")
        enable(client, "orders")
        cluster.run("topic", "delete", topic)
        assert outcome(client, "DescribeStream", StreamArn=stream.arn) == NOT_FOUND


def test_records_and_ended_streams_expire(run: Run) -> None:
    with run.cluster("--test-cluster", ports=("dynamodb",), size=1, user=None) as cluster:
        client = dynamo(cluster)
        kept, ended = create(client, "kept"), create(client, "ended")
        iterator = kept.iterator()
        for table in ("kept", "ended"):
            client.put(table, item(id="old"))
        kept.await_records(1)
        client.call("UpdateTable", TableName="ended", **DISABLED)
        cluster.run("cluster", "clock", "step", "25h")
        for stream in (kept, ended):
            wait_for("the record expires", lambda: outcome(client, "DescribeStream", StreamArn=stream.arn) == NOT_FOUND
                     or not stream.read())
        with pytest.raises(Refused, match="TrimmedDataAccessException"):
            kept.read(iterator)
        cluster.run("cluster", "clock", "step", "2h")
        eventually(lambda: expect(outcome(client, "DescribeStream", StreamArn=ended.arn) == NOT_FOUND, "it is there"))
        client.put("kept", item(id="new"))
        assert events(kept.await_records(1)) == ["INSERT new"]


def test_an_ended_stream_keeps_its_records_at_the_limit_of_feeds(run: Run) -> None:
    with run.cluster(ports=("dynamodb",), size=1, user=None) as cluster:
        client = dynamo(cluster)
        streams = [create(client, f"table-{number}") for number in range(FEEDS_MAX)]
        with pytest.raises(Refused, match="LimitExceededException"):
            create(client, "further")
        assert outcome(client, "DescribeTable", TableName="further") == NOT_FOUND
        client.create("plain", "id:S")
        with pytest.raises(Refused, match="LimitExceededException"):
            client.call("UpdateTable", TableName="plain", DeletionProtectionEnabled=True, **enabled())
        assert not client.call("DescribeTable", TableName="plain")["Table"]["DeletionProtectionEnabled"]

        client.put("table-7", item(id="unread"))
        client.call("UpdateTable", TableName="table-7", **DISABLED)
        create(client, "further")
        assert events(streams[7].read()) == ["INSERT unread"]
        with pytest.raises(Refused, match="LimitExceededException"):
            enable(client, "table-7")


def test_a_stream_changes_with_the_settings_or_not_at_all(run: Run) -> None:
    with run.cluster(ports=("dynamodb",), size=1, user=None) as cluster:
        client = dynamo(cluster)

        def update(**changes: Any) -> Any:
            return client.call("UpdateTable", TableName="orders", **changes)["TableDescription"]

        def state() -> list[bool]:
            table = client.call("DescribeTable", TableName="orders")["Table"]
            has_stream, has_index = ("StreamSpecification" in table, "GlobalSecondaryIndexes" in table)
            return [has_stream, table["DeletionProtectionEnabled"], has_index]

        index = {"IndexName": "by-day", "KeySchema": schema("day:S"), "Projection": {"ProjectionType": "ALL"}}
        new_index: Item = {"AttributeDefinitions": [{"AttributeName": "day", "AttributeType": "S"}],
                           "GlobalSecondaryIndexUpdates": [{"Create": index}]}
        absent_index: Item = {"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "absent"}}]}
        client.create("orders", "id:S")
        for stream, wanted in ((enabled(), True), (DISABLED, False)):
            before = state()
            with pytest.raises(Refused, match="while changing stream status"):
                update(DeletionProtectionEnabled=wanted, **new_index, **stream)
            with pytest.raises(Refused, match=NOT_FOUND):
                update(DeletionProtectionEnabled=wanted, **absent_index, **stream)
            assert state() == before
            assert ("StreamSpecification" in update(DeletionProtectionEnabled=wanted, **stream)) == wanted
            assert state() == [wanted, wanted, False]
        # This changes no stream.
        update(**new_index, **DISABLED)
        assert state() == [False, False, True]

"""What clients do on each day of `test_ageing.py`. A feature that stores data adds a class to `KINDS`."""

import contextlib
import dataclasses
import subprocess
import time
from typing import Any

from tests.backups.stores import back_up, second_synod, status
from tests.compute.tools import postgres_url, psql
from tests.files.buckets import ABORT_UPLOADS, BY_DEFAULT, Bucket, conditional, expiry, rule, statement
from tests.hadoop.webhdfs import WebHdfs
from tests.harness.checks import eventually, expect
from tests.harness.cluster import DAY_SECONDS, KAFKA_PORT, ROOT_USER, S3_PORT, WEBHDFS_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.s3 import KIB, AccessKey, Content, Gateway
from tests.sagas.api import Coordinator, saga
from tests.sagas.tools import Service, base_url
from tests.streams.installs import library
from tests.tables.client import definitions, dynamo, index, item
from tests.tables.test_streams import DISABLED, create, events
from tests.transactions.topics import await_count
from tests.zookeeper.installs import kazoo

# The node of the clients that stay connected.
HOME = "n1"
WEEK = 7


@dataclasses.dataclass(frozen=True)
class Day:
    """The clients of one day have a user of their own, and names that no other day has."""

    number: int
    node: str
    name: str
    user: tuple[str, str]
    key: AccessKey


class Kind:
    """One kind of data. Its constructor connects the clients that stay."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        self.cluster = cluster

    def live(self, day: Day) -> None:
        """Writes data under new names, and deletes it or leaves it to expire."""

    def check_old_clients(self, days: int) -> None:
        """Checks that the clients that stayed have missed nothing."""


class Keys(Kind):
    """Keys, leases and locks, beside one watch that lasts."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.seen = cluster.directory / "watched"
        revision = cluster.read("put", "day", "day-0")["revision"]
        watch = subprocess.Popen(cluster.command("watch", "day", f"--from={revision}", at=HOME), cwd=cluster.directory,
                                 stdout=stack.enter_context(self.seen.open("w")))
        stack.callback(watch.wait)
        stack.callback(watch.kill)

    def live(self, day: Day) -> None:
        def run(*words: str) -> str:
            return self.cluster.run(*words, at=day.node, user=day.user)

        lease = run("lease", "grant", "600").split()[0]
        run("put", f"{day.name}/large", day.name * 1000, "--lease", lease)
        run("lock", f"lock-{day.name}", "--", "true")
        run("put", "day", day.name)
        run("lease", "revoke", lease)

    def check_old_clients(self, days: int) -> None:
        eventually(lambda: expect(self.seen.read_text().count("day-") == days + 1, "the watch has missed events"))


class KeySpaces(Kind):
    """Commits with ids over two key spaces, and each week a key space that is deleted again."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        cluster.run("keyspace", "create", "orders", "--port=24001", "--no-auth")

    def live(self, day: Day) -> None:
        def run(*words: str) -> None:
            self.cluster.run(*words, at=day.node, user=day.user)

        run("txn", f"--id={day.name}", f"--then=put {day.name}/order 1", f"--then=in orders put {day.name} 1")
        run("txn", f"--then=del {day.name}/order", f"--then=in orders del {day.name}")
        run("del", f"synod/commits/{day.name}")
        if day.number % WEEK == 0:
            run("keyspace", "create", day.name, "--port=24002", "--no-auth")
            eventually(lambda: self.cluster.run("put", "a", "b", at=day.node, port=24002, user=None))
            self.cluster.run("role", "add", day.name, at=day.node, port=24002, user=None)
            run("keyspace", "delete", day.name)


class Znodes(Kind):
    """Sessions with watches and ephemeral znodes, beside one session that lasts."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.old = self.connect(HOME, ROOT_USER, stack)
        self.old.create("/old", ephemeral=True)

    def connect(self, node: str, user: tuple[str, str], stack: contextlib.ExitStack) -> Any:
        files = self.cluster.directory
        client = kazoo("client").KazooClient(
            hosts=f"{self.cluster.host(node)}:{ZOOKEEPER_PORT}", timeout=30, use_ssl=True, ca=files / "ca.pem",
            auth_data=[("digest", ":".join(user))])
        stack.callback(client.close)
        stack.callback(client.stop)
        client.start(timeout=60)
        return client

    def live(self, day: Day) -> None:
        with contextlib.ExitStack() as stack:
            client = self.connect(day.node, day.user, stack)
            self.old.exists(f"/{day.name}", watch=lambda _: None)
            client.create(f"/{day.name}/job-", b"data", sequence=True, makepath=True)
            client.create(f"/{day.name}-alive", ephemeral=True)
            client.exists(f"/{day.name}-never", watch=lambda _: None)
            client.delete(f"/{day.name}", recursive=True)

    def check_old_clients(self, days: int) -> None:
        expect(self.old.exists("/old") is not None, "the old session has ended")


class Files(Kind):
    """A bucket with objects, an aborted upload, and a renamed directory."""

    def live(self, day: Day) -> None:
        host, tls, bucket = self.cluster.host(day.node), self.cluster.tls, day.name
        gateway, web = Gateway(host, S3_PORT, day.key, tls), WebHdfs(host, WEBHDFS_PORT, tls).with_key(day.key)
        eventually(lambda: gateway.request("PUT", bucket).expect(200, "creating a bucket"))
        for key, size in (("small", 100), ("large", 20 * KIB), ("large", 30 * KIB)):
            gateway.store(f"{bucket}/new/{key}", Content(day.name, size))
        upload = gateway.create_upload(f"{bucket}/parts").expect(200, "an upload").texts("UploadId")[0]
        gateway.put_part(f"{bucket}/parts", upload, 1, bytes(10 * KIB)).expect(200, "a part")
        gateway.request("DELETE", f"{bucket}/parts", query={"uploadId": upload}).expect(204, "an abort")
        web.change("RENAME", f"/{bucket}/new", destination=f"/{bucket}/done")
        gateway.expect_content(f"{bucket}/done/large", Content(day.name, 30 * KIB))
        web.change("DELETE", f"/{bucket}", recursive="true")


class Versions(Kind):
    """A bucket that lasts. Its encrypted, tagged and locked versions, and its uploads, are left to a lifecycle rule.
    Each week, a bucket with settings is deleted again."""

    def live(self, day: Day) -> None:
        gateway = Gateway(self.cluster.host(day.node), S3_PORT, day.key, self.cluster.tls)
        bucket = Bucket(gateway, "versions")
        if day.number == 1:
            self.configure(bucket)
        for key, size in (("day", 10), (day.name, 10 * KIB), (day.name, 10)):
            bucket.put(key, bytes(size), {"x-amz-tagging": f"day={day.number}"})
        web = WebHdfs(gateway.host, WEBHDFS_PORT, gateway.tls).with_key(day.key)
        web.change("RENAME", f"/versions/{day.name}", destination=f"/versions/{day.name}-renamed")
        gateway.create_upload(f"versions/{day.name}").expect(200, "an upload")
        if day.number % WEEK == 0:
            self.configure(Bucket(gateway, f"{day.name}-settings")).request("DELETE").expect(204, "a deletion")

    def configure(self, bucket: Bucket) -> Bucket:
        eventually(lambda: bucket.create(has_lock=True))
        bucket.set("encryption", BY_DEFAULT)
        bucket.set("object-lock", "<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                                  "<Mode>COMPLIANCE</Mode><Days>2</Days></DefaultRetention></Rule>")
        bucket.set("lifecycle", rule("", expiry(1) + ABORT_UPLOADS))
        bucket.publish("day")
        return bucket


class Policies(Kind):
    """A bucket that lasts, whose policy names each day's user. A chosen key is left to go with that user."""

    def live(self, day: Day) -> None:
        key = AccessKey(f"chosen-{day.name}", f"secret of {day.name}")
        (self.cluster.directory / "chosen").write_text(key.secret)
        self.cluster.run("user", "key", "create", day.name, f"--id={key.id}", "--secret-file=chosen", at=day.node)
        bucket = Bucket(self.cluster.gateway(day.node, key), "homes")
        if day.number == 1:
            eventually(bucket.create)
        denial = statement("Deny", day.name, "s3:PutObject", "homes/${aws:username}/*")
        bucket.try_policy(conditional(denial, {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}})).expect(204, "a policy")
        bucket.request("PUT", f"{day.name}/file").expect(403, "a denied put", "AccessDenied")


class Sagas(Kind):
    """A saga that succeeds, and a TCC transaction that its client abandons. Both are left to expire."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.service = stack.enter_context(Service().running())
        self.token = cluster.run("saga", "token", ROOT_USER[0]).strip()

    def live(self, day: Day) -> None:
        api = Coordinator(base_url(self.cluster, day.node, "https"), self.cluster.tls, self.token)
        eventually(lambda: api.expect(200, "submit", saga(day.name, self.service.url, "ok", wait_result=True)))
        api.expect(200, "prepare", {"gid": f"{day.name}-abandoned", "trans_type": "tcc"})


def kafka_settings(cluster: Cluster, node: str, user: tuple[str, str]) -> dict[str, Any]:
    files = cluster.directory
    return {"bootstrap.servers": f"{cluster.host(node)}:{KAFKA_PORT}", "security.protocol": "sasl_ssl",
            "ssl.ca.location": str(files / "ca.pem"), "sasl.mechanism": "PLAIN", "sasl.username": user[0],
            "sasl.password": user[1], "client.id": user[0], "log_level": 0}


class Topics(Kind):
    """A topic that is deleted, and a producer and a consumer group that are left to expire. One consumer and two
    producers last; one of those is quiet for weeks."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.kafka = library("confluent_kafka")
        for topic in ("events", "rare"):
            cluster.run("topic", "create", topic)
        settings = kafka_settings(cluster, HOME, ROOT_USER) | IDEMPOTENT
        self.producer, self.quiet = (self.kafka.Producer(settings) for _ in range(2))
        self.consumer = self.consumer_of("old", HOME, ROOT_USER)
        stack.callback(self.consumer.close)
        self.consumer.subscribe(["events"])
        self.consumed: list[bytes] = []

    def consumer_of(self, group: str, node: str, user: tuple[str, str]) -> Any:
        settings = {"group.id": group, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 100}
        return self.kafka.Consumer(kafka_settings(self.cluster, node, user) | settings)

    def send(self, producer: Any, text: str, *topics: str) -> None:
        errors: list[Any] = []
        for topic in topics:
            producer.produce(topic, f"{text:5000}", on_delivery=lambda error, _: errors.append(error))
        producer.flush(60)
        expect(errors == [None] * len(topics), f"producing to {topics} has the errors {errors}")

    def consume(self, count: int) -> None:
        missing = count - len(self.consumed)
        self.consumed += [it.value().strip() for it in self.consumer.consume(missing, 60) if not it.error()]
        expect(len(set(self.consumed)) == count, f"the old consumer has {len(self.consumed)} of {count} messages")

    def live(self, day: Day) -> None:
        self.cluster.run("topic", "create", day.name, "--partitions=3", at=day.node, user=day.user)
        self.send(self.producer, f"old {day.name}", "events")
        if day.number % (4 * WEEK) == 1:
            self.send(self.quiet, day.name, "rare")
        with contextlib.closing(self.consumer_of(day.name, day.node, day.user)) as consumer:
            producer = self.kafka.Producer(kafka_settings(self.cluster, day.node, day.user) | IDEMPOTENT)
            producer.list_topics(timeout=60)
            self.send(producer, day.name, day.name, "events")
            offsets = [self.kafka.TopicPartition(topic, 0, 0) for topic in (day.name, "events")]
            consumer.commit(offsets=offsets, asynchronous=False)
        self.cluster.run("topic", "delete", day.name, at=day.node, user=day.user)
        self.consume(2 * day.number)


class ConsumerProtocol(Kind):
    """A group of the consumer protocol that is left to expire, and one that lasts. Clients log in by SCRAM-SHA-512.

    The settings of a group never expire, as in Kafka, so its client deletes them."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.kafka, self.admin = library("confluent_kafka"), library("confluent_kafka.admin")
        cluster.run("topic", "create", "shared", "--partitions=2")
        self.old = self.member("old-sharing", HOME, ROOT_USER)
        stack.callback(self.old.close)
        self.old_id = self.await_partitions(self.old)

    def settings(self, node: str, user: tuple[str, str]) -> dict[str, Any]:
        return kafka_settings(self.cluster, node, user) | {"sasl.mechanism": "SCRAM-SHA-512"}

    def member(self, group: str, node: str, user: tuple[str, str]) -> Any:
        settings = {"group.id": group, "group.protocol": "consumer", "fetch.wait.max.ms": 100}
        consumer = self.kafka.Consumer(self.settings(node, user) | settings)
        consumer.subscribe(["^shar.*"])
        return consumer

    def await_partitions(self, consumer: Any) -> str:
        """Returns the id of the member."""
        def has_both() -> None:
            consumer.poll(0.1)
            expect(len(consumer.assignment()) == 2, f"a member has {consumer.assignment()}")

        eventually(has_both)
        return str(consumer.memberid())

    def change_heartbeat(self, admin: Any, group: str, operation: str, value: str | None = None) -> None:
        entry = self.admin.ConfigEntry("consumer.heartbeat.interval.ms", value,
                                       incremental_operation=self.admin.AlterConfigOpType[operation])
        resource = self.admin.ConfigResource("group", group, incremental_configs=[entry])
        admin.incremental_alter_configs([resource])[resource].result(60)

    def live(self, day: Day) -> None:
        admin, group = self.admin.AdminClient(self.settings(day.node, day.user)), f"{day.name}-sharing"
        self.change_heartbeat(admin, group, "SET", "100")
        with contextlib.closing(self.member(group, day.node, day.user)) as consumer:
            self.await_partitions(consumer)
            consumer.commit(offsets=[self.kafka.TopicPartition("shared", 0, 0)], asynchronous=False)
        self.change_heartbeat(admin, group, "DELETE")
        self.old.poll(0)

    def check_old_clients(self, days: int) -> None:
        expect(self.await_partitions(self.old) == self.old_id, "the old member was replaced")
        self.old.commit(offsets=[self.kafka.TopicPartition("shared", 0, 0)], asynchronous=False)


class Transactions(Kind):
    """Transactions on a compacted topic with keys that are deleted again. One transactional id lasts. Each week a new
    one abandons a transaction, and is left to expire."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.kafka = library("confluent_kafka")
        cluster.run("topic", "create", "state", "--config=cleanup.policy=compact",
                    "--config=max.compaction.lag.ms=3600000")
        self.old = self.transactional("old", HOME, ROOT_USER)
        self.consumer = self.kafka.Consumer(kafka_settings(cluster, HOME, ROOT_USER) | {"group.id": "state"})
        stack.callback(self.consumer.close)

    def transactional(self, name: str, node: str, user: tuple[str, str]) -> Any:
        settings = {"transactional.id": name, "linger.ms": 0, "retry.backoff.ms": 10}
        producer = self.kafka.Producer(kafka_settings(self.cluster, node, user) | settings)
        producer.list_topics("state", timeout=60)
        producer.init_transactions(60)
        return producer

    def begin(self, producer: Any, day: Day, value: str) -> None:
        producer.begin_transaction()
        for key, it in (("day", value), (day.name, value), (day.name, None)):
            producer.produce("state", it, key)
        expect(producer.flush(60) == 0, "messages wait for a response")
        offsets = [self.kafka.TopicPartition("state", 0, day.number)]
        producer.send_offsets_to_transaction(offsets, self.consumer.consumer_group_metadata(), 60)

    def live(self, day: Day) -> None:
        self.begin(self.old, day, day.name)
        self.old.commit_transaction(60)
        if day.number % WEEK == 0:
            self.begin(self.transactional(day.name, day.node, day.user), day, "abandoned")

    def check_old_clients(self, days: int) -> None:
        eventually(lambda: expect(self.cluster.run("consume", "state", "--to-end").split() == [f"day-{days}"],
                                  "the topic has more than the last day"))


class Feeds(Kind):
    """A commit with a message and an offset, feeds that stay, and each week one that is deleted."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        for words in ("orders", "busy-feed --follow=last-order", "idle-feed --follow=rare"):
            cluster.run("topic", "create", *words.split())

    def live(self, day: Day) -> None:
        self.cluster.run("txn", f"--then=put last-order {day.name}", f"--then=produce orders {day.name}",
                         f"--then=advance billing orders 0 {day.number - 1} {day.number}", user=day.user)
        if day.number % WEEK == 0:
            self.cluster.run("topic", "create", f"{day.name}-feed", "--follow=last-order", "--snapshot", user=day.user)
            await_count(self.cluster, f"{day.name}-feed", 1)
            # This group never expires, but goes with its topic.
            self.cluster.run("txn", f"--then=advance {day.name}-billing {day.name}-feed 0 0 1", user=day.user)
            self.cluster.run("topic", "delete", f"{day.name}-feed")

    def check_old_clients(self, days: int) -> None:
        self.cluster.run("put", "rare", "change")
        await_count(self.cluster, "idle-feed", 1)
        ends = [
            self.cluster.read("topic", "describe", it)["partitions"][0]["end_offset"] for it in ("orders", "busy-feed")
        ]
        expect(ends == [days, days], f"the orders and their feed end at {ends}")


class Tables(Kind):
    """A table in three groups that lasts. Its items and tokens are left to expire. Each week, an index of it and a
    table that splits are created, and deleted on the next day."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.old = dynamo(cluster, HOME, cluster.create_key(ROOT_USER[0]))
        self.old.create("carts", "id:S", indexes={"by-day": ("day:N",)})
        self.old.call("UpdateTimeToLive", TableName="carts",
                      TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"})
        self.old.put_all("carts", [item(id=f"kept-{it}", day=0) for it in range(10)])
        cluster.run("table", "split", "carts", "--groups=3")

    def live(self, day: Day) -> None:
        client, weekly = dynamo(self.cluster, day.node, day.key), f"week-{day.number // WEEK}"
        # In half a day of cluster time.
        expires = int(time.time() + (day.number - 0.5) * DAY_SECONDS)
        items = [item(id=f"{day.name}-{it}", day=day.number, expires=expires) for it in range(6)]
        client.call("TransactWriteItems", ClientRequestToken=day.name,
                    TransactItems=[{"Put": {"TableName": "carts", "Item": it}} for it in items])
        if day.number % WEEK == 1:
            client.call("UpdateTable", TableName="carts", AttributeDefinitions=definitions("id:S", "day:N"),
                        GlobalSecondaryIndexUpdates=[{"Create": index(weekly, "day:N", "id:S")}])
            client.create(weekly, "id:S", indexes={"by-day": ("day:N",)})
            client.put_all(weekly, items)
            self.cluster.run("table", "split", weekly, "--no-wait", user=day.user)
        elif day.number % WEEK == 2:
            client.call("UpdateTable", TableName="carts",
                        GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": weekly}}])
            client.call("DeleteTable", TableName=weekly)

    def check_old_clients(self, days: int) -> None:
        eventually(lambda: expect([it["day"]["N"] for it in self.old.scan("carts")] == ["0"] * 10,
                                  "the table has other items than those without an expiry"))


class TableStreams(Kind):
    """A stream that lasts, whose records are left to expire. Each week, another one ends, and is left to be removed."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.old = create(dynamo(cluster, HOME, cluster.create_key(ROOT_USER[0])), "streamed")

    def live(self, day: Day) -> None:
        client, iterator = dynamo(self.cluster, day.node, day.key), self.old.iterator("LATEST")
        client.put("streamed", item(id=day.name))
        client.call("DeleteItem", TableName="streamed", Key=item(id=day.name))
        wanted = [f"INSERT {day.name}", f"REMOVE {day.name}"]
        eventually(lambda: expect(events(self.old.read(iterator)) == wanted, f"the stream lacks {wanted}"))
        if day.number % WEEK == 3:
            table = f"{day.name}-streamed"
            create(client, table)
            client.put(table, item(id=day.name))
            client.call("UpdateTable", TableName=table, **DISABLED)
            client.call("DeleteTable", TableName=table)

    def check_old_clients(self, days: int) -> None:
        expect(self.old.describe()["StreamStatus"] == "ENABLED", "the old stream has ended")


class Queries(Kind):
    """A view, and a client of PostgreSQL that leaves its cursor open. Only a binary with the engine has them."""

    def live(self, day: Day) -> None:
        if "postgres" in self.cluster.ports:
            self.cluster.run("sql", f'CREATE VIEW "{day.name}" AS SELECT * FROM range(100000)', user=day.user)
            printed = psql(postgres_url(self.cluster, day.node, day.user), "BEGIN",
                           f'DECLARE rows CURSOR FOR SELECT * FROM "{day.name}"', "FETCH rows")
            expect(printed.endswith("\n0\n"), f"psql: {printed}")
            self.cluster.run("sql", f'DROP VIEW "{day.name}"', user=day.user)


class Backups(Kind):
    """Scheduled backups, which stay for a month."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        super().__init__(cluster, stack)
        self.store = stack.enter_context(second_synod(cluster.synod, cluster.directory))
        self.store.schedule(cluster, "--every=12h")
        # The number of objects in the store, by month.
        self.counts: list[int] = []

    def live(self, day: Day) -> None:
        if day.number % 30 == 0:
            self.counts.append(len(self.store.objects()))

    def check_old_clients(self, days: int) -> None:
        back_up(self.cluster)
        self.cluster.run("backup", "verify", *self.store.words())
        print(f"  objects in the store: {self.counts}; {status(self.cluster)}")
        expect(10 <= len(self.store.points(self.cluster)) <= 45, "the store has not about a month of backups")
        expect(self.counts[-1] <= 1.3 * max(self.counts[:len(self.counts) // 2 + 1]), "the store grows")


IDEMPOTENT = {"enable.idempotence": True, "linger.ms": 0}
KINDS: tuple[type[Kind], ...] = (Keys, KeySpaces, Znodes, Files, Versions, Policies, Sagas, Topics, ConsumerProtocol,
                                 Transactions, Feeds, Tables, TableStreams, Queries, Backups)

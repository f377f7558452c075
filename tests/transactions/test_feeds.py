"""Change feeds: their messages, rights and limits. `test_orders.py` runs them while nodes are killed."""

import contextlib
import json
import pathlib
import shutil
import urllib.parse

import pytest

from synod import Client, Commit, Unavailable, Unknown
from tests.cluster.lifecycle_clocks import await_finding
from tests.files.buckets import Bucket, conditional, statement
from tests.hadoop.webhdfs import WebHdfs
from tests.harness.checks import eventually, expect, in_parallel, wait_for
from tests.harness.cluster import BUCKET, CLIENT_PORT, ROOT_USER, WEBHDFS_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.run import Run
from tests.sagas.api import send
from tests.streams.installs import library
from tests.streams.test_topics import admin, only_result
from tests.transactions.nodes import PORTS, create_key_spaces, replica_hosts
from tests.transactions.topics import ALL_PORTS, add_user, await_count, await_messages, client, expect_refusal, messages
from tests.zookeeper.installs import kazoo


def compact(cluster: Cluster, revision: int, node: str = "n1", port: int = CLIENT_PORT) -> tuple[int, str]:
    return send(f"http://{cluster.host(node)}:{port}/v3/kv/compaction", {"revision": revision}, {}, None)


def put(cluster: Cluster, key: str, value: str = "v", port: int = CLIENT_PORT) -> int:
    return int(cluster.read("put", key, value, port=port)["revision"])


def await_stop(cluster: Cluster, topic: str, why: str) -> None:
    await_finding(cluster, "feed-stopped", f"'{topic}' has stopped: {why}")


@pytest.mark.smoke
def test_keys_and_znodes(run: Run) -> None:
    with run.cluster(ports=("kafka", "zookeeper")) as cluster, client(cluster) as synod:
        old, tree = put(cluster, "k/old"), kazoo("client").KazooClient(cluster.addresses(ZOOKEEPER_PORT))
        assert "without a right" in cluster.attempt("topic", "create", "keys", "--follow=k/", "--snapshot").stderr
        cluster.run("topic", "create", "tree", "--follow=zk:/app")
        # Above the topic's max.message.bytes.
        large = "x" * 1_500_000
        new = synod.commit(Commit().put("k/empty", "").put("k/large", large).put("l", "other").delete("k/old")).revision
        assert [(it.key, it.value, it.revision, it.headers[0][1]) for it in await_messages(cluster, "keys", 4)] == [
            ("k/old", "v", old, b"snapshot"), ("k/empty", "", new, b"put"), ("k/large", large, new, b"put"),
            ("k/old", None, new, b"delete")]
        tree.start(60)
        for path in ("/app", "/apple", "/app-1"):
            tree.create(path, b"1")
        tree.create("/app/worker", b"2", ephemeral=True)
        tree.set("/app", b"3")
        tree.stop()
        assert [(it.key, it.value) for it in await_messages(cluster, "tree", 4)] == [
            ("/app", "1"), ("/app/worker", "2"), ("/app", "3"), ("/app/worker", None)]

        # Compactions at the newest revision, through any node, wait for the busy feed and for the idle one.
        for number in range(12):
            revision = synod.commit(Commit().put("k/n", str(number))).revision
            eventually(
                lambda: expect(compact(cluster, revision, cluster.members[number % 3])[0] == 200, "no compaction")
            )
        assert [it.value for it in messages(cluster, "keys")[4:]] == [str(it) for it in range(12)]
        assert cluster.read("topic", "describe", "tree")["feed"]["revision"] == revision

        for flags, text in {f"--follow=k --from-revision={revision}": f"oldest possible one is {revision + 1}",
                            "--follow=k --from-revision=9999": "future", "--follow=s3://none/": "no bucket",
                            "--follow=zk:/a//b": "no path", "--follow=k --keyspace=none": '"none"',
                            "--follow=k --keep-history=999h": "at most"}.items():
            expect_refusal(cluster, text, "topic", "create", "wrong", *flags.split())
        settings, errors, admin = {"bootstrap.servers": cluster.brokers()}, [], library("confluent_kafka.admin")
        producer, administrator = library("confluent_kafka").Producer(settings), admin.AdminClient(settings)
        producer.produce("keys", "forged", on_delivery=lambda error, _: errors.append(error.name()))
        assert (producer.flush(60), errors) == (0, ["TOPIC_EXCEPTION"])
        assert "change feed" in str(
            administrator.create_partitions([admin.NewPartitions("keys", 2)])["keys"].exception(60)
        )

        expect_refusal(cluster, "stop it first", "topic", "resume", "tree", "--snapshot")
        cluster.run("topic", "stop", "tree")
        await_stop(cluster, "tree", "a user")
        assert compact(cluster, synod.commit(Commit().put("zk:/app", "missed")).revision)[0] == 200
        expect_refusal(cluster, "without a gap", "topic", "resume", "tree")
        cluster.run("topic", "resume", "tree", "--snapshot")
        assert [(it.value, it.headers[0][1]) for it in await_messages(cluster, "tree", 5)[4:]] == [
            ("missed", b"snapshot")
        ]


@pytest.mark.smoke
def test_objects(run: Run) -> None:
    with run.cluster(ports=ALL_PORTS, size=1) as cluster:
        gateway, name = cluster.gateway("n1"), "new/a b+ü\"%.pdf"
        shop = Bucket(gateway, "shop").create()
        shop.put("new/old", b"")
        cluster.run("topic", "create", "uploads", "--follow=s3://shop/new/", "--snapshot")
        cluster.run("topic", "create", "names", "--follow=s3://shop/new/old", "--config=cleanup.policy=compact",
                    "--config=min.compaction.lag.ms=3600000")
        shop.put("other", b"")
        shop.put(name, b"12345")
        shop.set("tagging", "<TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet>", name)
        upload = gateway.create_upload("shop/new/d/parts").texts("UploadId")[0]
        gateway.complete(
            "shop/new/d/parts", upload, [gateway.put_part("shop/new/d/parts", upload, 1, b"x").headers["etag"]]
        )
        WebHdfs(cluster.host("n1"), WEBHDFS_PORT, None).change("RENAME", "/shop/new/d", destination="/shop/done")
        shop.set_versioning()
        version = shop.put("new/v", b"1")
        shop.request("DELETE", "new/v", versionId=version)
        marker = shop.request("DELETE", "new/old").headers["x-amz-version-id"]
        found = await_messages(cluster, "uploads", 9)
        assert [(it.key, it.event["eventName"], it.event["s3"]["object"].get("versionId")) for it in found] == [
            ("new/old", "ObjectCreated:Put", None),
            (name, "ObjectCreated:Put", None),
            (name, "ObjectTagging:Put", None),
            ("new/d/parts", "ObjectCreated:CompleteMultipartUpload", None),
            ("new/d/parts", "ObjectRemoved:Delete", None),
            # The rename keeps the parent directory with an empty object.
            ("new/", "ObjectCreated:Put", None),
            ("new/v", "ObjectCreated:Put", version),
            ("new/v", "ObjectRemoved:Delete", version),
            ("new/old", "ObjectRemoved:DeleteMarkerCreated", marker),
        ]
        epoch = found[0].event["s3"]["object"]["sequencer"][:8]
        assert found[1].event["s3"]["object"] == {
            "key": urllib.parse.quote_plus(name, "/"), "size": 5, "sequencer": f"{epoch}{found[1].revision:016X}",
            "eTag": json.loads(shop.request("HEAD", name).headers["etag"])}
        assert [it.value is None for it in await_messages(cluster, "names", 2)] == [False, True]
        cluster.run("topic", "stop", "uploads")
        cluster.run("topic", "resume", "uploads", "--snapshot")
        sequencers = [it.event["s3"]["object"]["sequencer"] for it in await_messages(cluster, "uploads", 11)]
        assert min(sequencers[9:]) > max(sequencers[:9])


@pytest.mark.smoke
def test_a_feed_stops_with_the_right_of_its_user(run: Run) -> None:
    with run.cluster(ports=ALL_PORTS) as cluster:
        create_key_spaces(cluster, "orders")
        team = PORTS["orders"]
        cluster.run("topic", "create", "open", "--follow=")
        cluster.enable_authentication()
        await_stop(cluster, "open", "its user lacks")
        ann = add_user(cluster, "ann", "manage --topic=ann.*", "read --prefix k/", "read --files=files/a/")
        add_user(cluster, "bo", "read --prefix k/", port=team)
        for words in ("user add root --new-password-file=root-password", "user grant-role root root", "auth enable"):
            cluster.run(*words.split(), port=team)
        bo = "--keyspace-user=orders=bo:bo"
        for flags, text in {"other --follow=k/": "permission denied", "ann.x --follow=k": 'all of "k"',
                            "ann.x --follow=zk:/": "every reader", "ann.x --follow=s3://files/": "every reader",
                            "ann.x --follow=k/ --keyspace=orders": "--keyspace-user",
                            f"ann.x --follow=k/ --keyspace=orders {bo}x": "wrong user or password",
                            f"ann.x --follow=l --keyspace=orders {bo}": "every reader"}.items():
            expect_refusal(cluster, text, "topic", "create", *flags.split(), user=ann)
        for flags in (
            "ann.keys --follow=k/",
            "ann.files --follow=s3://files/a/",
            f"ann.team --follow=k/ --keyspace=orders {bo}",
        ):
            cluster.run("topic", "create", *flags.split(), user=ann)
        synod, files = client(cluster, key_space_users={"orders": ROOT_USER}), Bucket(cluster.gateway("n1"), "files")

        def change(value: str) -> None:
            synod.commit(Commit().put("k/1", value).put(("orders", "k/1"), value))
            files.put("a/1", value.encode())

        topics = ("ann.keys", "ann.files", "ann.team")
        rights = (
            ("ann", "--prefix k/", CLIENT_PORT),
            ("ann", "--files=files/a/", CLIENT_PORT),
            ("bo", "--prefix k/", team),
        )
        change("shown")
        for topic, (role, right, port) in zip(topics, rights, strict=True):
            await_count(cluster, topic, 1)
            cluster.run("role", "revoke-permission", role, *right.split(), port=port)
        change("secret")
        for topic, (role, right, port) in zip(topics, rights, strict=True):
            await_stop(cluster, topic, "its user lacks")
            expect_refusal(cluster, "every reader", "topic", "resume", topic, bo, user=ann)
            assert cluster.read("topic", "describe", topic)["messages"] == 1
            cluster.run("role", "grant-permission", role, "read", *right.split(), port=port)
            cluster.run("topic", "resume", topic, bo, user=ann)
            await_count(cluster, topic, 2)
        assert cluster.run("consume", "ann.team", "--to-end") == "shown\nsecret\n"
        cluster.run("keyspace", "delete", "orders")
        await_stop(cluster, "ann.team", "its key space or table was deleted")
        audit = "".join(it.read_text() for it in cluster.directory.glob("*/audit.log"))
        assert "CreateFeed" in audit and "s3://files/a/" in audit and "key_space_password" not in audit


DECLARED = """
[[bucket]]
name = "shop"

[[feed]]
name = "{}"
source = "s3://shop/"
"""


@pytest.mark.parametrize("has_tls", [False, True], ids=["plain", "tls"])
def test_a_feed_keeps_the_channel_of_its_creator(run: Run, has_tls: bool) -> None:
    """A condition on TLS or on the address stops it only if its creator would be refused, and never a node's feed."""
    with run.cluster(ports=("s3",), size=1, has_tls=has_tls) as cluster:
        for name in ("of-node", "declared"):
            (cluster.directory / f"{name}.toml").write_text(DECLARED.format(name))
        cluster.run("apply", "declared.toml")
        cluster.enable_authentication()
        cluster.run("topic", "create", "created", "--follow=s3://shop/")
        cluster.stop("n1")
        cluster.launch("n1", cluster.synod, f"--apply={cluster.directory / 'of-node.toml'}")
        cluster.await_ready("n1")
        shop = Bucket(cluster.gateway("n1"), "shop")

        def deny_listing(condition: dict[str, object]) -> None:
            denial = conditional(statement("Deny", "*", "s3:ListBucket", "shop"), condition)
            shop.try_policy(denial).expect(204, "a policy")

        of_clients = ("created", "declared")
        from_elsewhere: dict[str, object] = {"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}}
        cases: list[tuple[dict[str, object], bool]] = [
            (from_elsewhere, True),
            ({"NotIpAddress": {"aws:SourceIp": "192.0.2.0/24"}}, False),
            ({"Bool": {"aws:SecureTransport": "false"}}, has_tls)]
        for count, (condition, is_met) in enumerate(cases, 1):
            deny_listing(condition)
            shop.put(str(count), b"")
            await_count(cluster, "of-node", count)
            if not is_met:
                for topic in of_clients:
                    await_stop(cluster, topic, "its user lacks")
                    assert cluster.read("topic", "describe", topic)["messages"] == count - 1
                    expect_refusal(cluster, "every reader", "topic", "resume", topic)
                deny_listing(from_elsewhere)
                for topic in of_clients:
                    cluster.run("topic", "resume", topic)
            for topic in of_clients:
                await_count(cluster, topic, count)

        deny_listing({"StringEquals": {"aws:username": ROOT_USER[0]}})
        await_stop(cluster, "of-node", "its user lacks")


def test_the_source_keeps_its_history_up_to_the_limit(run: Run) -> None:
    """Two of five nodes fail, and with them a data group of both topics. Automatic compaction runs every second."""
    with run.cluster("--auto-compaction-retention=1s", ports=("kafka",), size=5) as cluster:
        for name, limit in (("patient", "24h"), ("hasty", "1s")):
            cluster.run("topic", "create", name, "--follow=k", "--partitions=5", f"--keep-history={limit}")
        lost = cluster.read("topic", "describe", "patient")["partitions"][0]["replicas"][:2]
        cluster.kill(*lost)
        with client(cluster) as synod:
            revisions = [synod.commit(Commit().put(f"k{it}", ""), id=str(it)).revision for it in range(50)]
        await_stop(cluster, "hasty", "it was behind")
        await_finding(cluster, "feed-behind", "'patient'")
        assert "change feed has yet to read" in compact(cluster, revisions[-1], cluster.running()[0])[1]
        cluster.start(*lost)
        assert sorted(it.revision for it in await_messages(cluster, "patient", 50)) == revisions
        wait_for(
            "compaction goes on",
            lambda: "compacted" in cluster.attempt("get", "k0", f"--revision={revisions[-2]}").stderr,
        )
        wait_for("the finding ends", lambda: "patient" not in cluster.attempt("cluster", "health").stdout)
        expect_refusal(cluster, "without a gap", "topic", "resume", "hasty")


def test_commits_of_files_stay_in_order_when_their_node_dies(run: Run) -> None:
    """Some of 16 commits are then decided, but their files are not yet renamed."""
    with run.cluster(ports=("s3", "kafka")) as cluster:
        for attempt in range(3):
            leader, topic = cluster.leader(), f"shop-{attempt}"
            victim, shop = min(set(cluster.members) - {leader}), Bucket(cluster.gateway(leader), topic).create()
            cluster.run("topic", "create", topic, f"--follow=s3://{topic}/done/")
            keys = [[f"{writer:02}/{number}" for number in range(5)] for writer in range(16)]
            in_parallel(lambda key: shop.put(key, b""), sum(keys, []), 8)
            asked, other = (Client(f"{cluster.host(it)}:{CLIENT_PORT}", timeout=seconds)
                            for it, seconds in ((victim, 0.3), (leader, 60)))

            def publish(key: str) -> Commit:
                return Commit().put(f"{topic}/{key}", "").rename_file(f"s3://{topic}/{key}", f"s3://{topic}/done/{key}")

            def write(own: list[str]) -> list[str]:
                with contextlib.suppress(Unknown, Unavailable):
                    for key in own[:-1]:
                        asked.commit(publish(key))
                        if key == own[1]:
                            cluster.processes[victim].kill()
                seen = [key for key in own if other.get(f"{topic}/{key}") is not None]
                other.commit(publish(own[-1]))
                return [f"done/{key}" for key in (*seen, own[-1])]

            orders = in_parallel(write, keys, len(keys))
            found = [it.key for it in await_messages(cluster, topic, len(shop.gateway.names(topic, "done/")))]
            assert [[key for key in found if key in order] for order in orders] == orders
            cluster.kill(victim)
            cluster.start(victim)


def test_a_full_disk_can_be_compacted(run: Run) -> None:
    """Another program fills the disk, so that neither the feed nor a user who stops it can write."""
    with run.nodes(size=1) as cluster:
        cluster.start_on_small_disks()
        cluster.run("topic", "create", "keys", "--follow=k")
        put(cluster, "k")
        disk = pathlib.Path(f"/proc/{cluster.processes['n1'].pid}/cwd/n1")
        (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free - (16 << 20)))
        wait_for("puts are refused", lambda: cluster.attempt("put", "other", "v").returncode)
        revision = cluster.read("del", "k")["revision"]
        eventually(lambda: expect(compact(cluster, revision)[0] == 200, "the feed holds the history"), 60)
        (disk / "filler").unlink()
        await_stop(cluster, "keys", "changes that it had not read")


def test_only_a_feed_with_all_tombstones_becomes_compacted(run: Run) -> None:
    with run.cluster(size=1, ports=("s3", "kafka")) as cluster:
        calls = library("confluent_kafka.admin")
        connected = admin(cluster.brokers())

        def set_policy(topic: str, policy: str) -> None:
            entry = calls.ConfigEntry("cleanup.policy", policy, incremental_operation=calls.AlterConfigOpType.SET)
            resource = calls.ConfigResource("topic", topic, incremental_configs=[entry])
            only_result(connected.incremental_alter_configs([resource]))

        cluster.run("topic", "create", "keys", "--follow=k/")
        set_policy("keys", "compact")
        cluster.run("topic", "create", "objects", f"--follow=s3://{BUCKET}/", "--config=cleanup.policy=compact")
        set_policy("objects", "compact,delete")
        set_policy("objects", "delete")
        with pytest.raises(library("confluent_kafka").KafkaException, match="no tombstones"):
            set_policy("objects", "compact")


def test_a_key_space_on_other_members(run: Run) -> None:
    with run.cluster(ports=("kafka",), size=5) as cluster:
        create_key_spaces(cluster, "orders")
        team, other = PORTS["orders"], min(set(cluster.members) - set(replica_hosts(cluster)["orders"]))
        revisions = [put(cluster, f"zk:/{it}", port=team) for it in range(10)]
        cluster.run("topic", "create", "all", "--follow=", "--keyspace=orders", "--partitions=5", "--from-revision=1",
                    at=other)
        assert compact(cluster, revisions[-1], other, team)[0] == 200
        assert sorted(it.revision for it in messages(cluster, "all")) == revisions

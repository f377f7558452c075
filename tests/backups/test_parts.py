"""Restores keys, objects and topics into a running cluster, from a store and from a directory."""

import datetime
import json
import pathlib
import tarfile
from collections.abc import Iterator
from typing import Any

import pytest

from tests.backups import stores
from tests.backups.stores import back_up, second_synod
from tests.files.buckets import BY_DEFAULT, Bucket
from tests.harness.checks import eventually, wait_for
from tests.harness.cluster import BUCKET, MASTER_KEY_FILE, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content
from tests.streams.installs import library


class Backups:
    def __init__(self, cluster: Cluster, words: list[str]) -> None:
        self.cluster, self.words = cluster, ["backup", "restore", *words]

    def make(self) -> str:
        """Returns the flag that chooses the backup by time. Those in a directory have whole seconds."""
        back_up(self.cluster) if "s3:" in self.words[2] else self.cluster.run("backup", "create", self.words[2])
        made = datetime.datetime.now(datetime.UTC)
        wait_for("the second ends", lambda: datetime.datetime.now(datetime.UTC).second != made.second)
        return f"--at={made.isoformat()}"

    def restore(self, *flags: str) -> Any:
        return self.cluster.read(*self.words, *flags)

    def is_refused(self, *flags: str) -> None:
        self.cluster.is_refused(*self.words, *flags)


@pytest.fixture(params=[pytest.param("store", marks=pytest.mark.smoke), "directory"])
def backups(run: Run, request: pytest.FixtureRequest) -> Iterator[Backups]:
    with (second_synod(run.synod, run.directory) as store,
          run.cluster(size=1, ports=("s3", "kafka"), user=None, has_master_key=True) as cluster):
        store.schedule(cluster, "--every=1h")
        yield Backups(cluster, store.words() if request.param == "store" else ["backups", store.key_flag()])


def test_keys(backups: Backups) -> None:
    """Absent keys come back as they were at a time. Existing ones and those with leases stay as they are."""
    def keys(prefix: str) -> dict[str, str]:
        return {it["key"].removeprefix(prefix): it["value"] for it in cluster.read("get", "--prefix", prefix)["keys"]}

    cluster, saved = backups.cluster, {str(it): "old" for it in range(100)} | {"zürich": "値" * 40_000}
    cluster.run("txn", *(f"--then=put app/{key} {value}" for key, value in saved.items()), "--then=put app/gone 1")
    cluster.run("txn", "--then=del app/gone", "--then=put apple 1")
    cluster.run("put", "app/lock", "held", "--lease", cluster.run("lease", "grant", "600").split()[0])
    cluster.run("keyspace", "create", "orders", "--port=24001")
    cluster.run("txn", "--then=in orders put 42 bolt")
    before = backups.make()
    cluster.run("del", "--prefix", "app")
    cluster.run("put", "app/0", "new")
    backups.make()
    backups.is_refused("--prefix=app/1")
    assert backups.restore(before, "--prefix=app/", "--as=copy/")["restored"] == len(saved)
    assert backups.restore(before, "--prefix=app/")["skipped"] == 2
    assert (keys("copy/"), keys("app/"), len(keys("app"))) == (saved, saved | {"0": "new"}, len(saved))
    backups.restore(before, "--prefix=app/", "--overwrite")
    backups.restore("--prefix=", "--from-keyspace=orders", "--as=orders/")
    assert (keys("app/"), keys("orders/")) == (saved, {"42": "bolt"})


def test_objects(backups: Backups) -> None:
    """Encrypted objects and their versions get another bucket and prefix. The copy is not public."""
    gateway, large = backups.cluster.gateway("n1"), Content("large", 2 * MIB)
    bucket, copy = Bucket(gateway, BUCKET), Bucket(gateway, "rescued")
    bucket.set_versioning()
    bucket.set("encryption", BY_DEFAULT)
    bucket.publish("")
    old = bucket.put("ann/a", b"old")
    backups.make()
    for key, body in (("ann/a", large.whole()), ("ann/b", bytes(10 * KIB)), ("bob/a", b"other")):
        bucket.put(key, body)
    before = backups.make()
    for version in bucket.versions():
        bucket.request("DELETE", version.key, versionId=version.id).expect(204, "a deletion")
    backups.make()
    backups.is_refused("--files", f"--only={BUCKET}/ann/")
    backups.is_refused(before, "--files", f"--only={BUCKET}/ann/", f"--as=rescued/{'x' * 1024}/")
    backups.restore(before, "--files", f"--only={BUCKET}/ann/", "--as=s3://rescued/of-ann/")
    backups.restore(before, "--files", f"--only={BUCKET}/bob/")
    assert (gateway.names("rescued"), gateway.names(BUCKET)) == (["of-ann/a", "of-ann/b"], ["bob/a"])
    assert (copy.get("of-ann/a"), copy.get("of-ann/a", versionId=old)) == (large.whole(), b"old")
    copy.request("GET", policy="").expect(404, "the policy of the copy")


def test_topic(backups: Backups) -> None:
    """A topic gets its settings and its committed messages, with their partitions, keys, times and headers."""
    def messages(topic: str) -> list[Any]:
        lines = cluster.run("--output=json", "consume", topic, "--to-end").splitlines()
        return sorted((json.loads(it) | {"offset": 0, "topic": ""} for it in lines), key=lambda it: it["partition"])

    def settings(topic: str) -> Any:
        return cluster.read("topic", "describe", topic)["settings"]

    cluster, kafka = backups.cluster, library("confluent_kafka")
    cluster.run("topic", "create", "orders", "--partitions=3", "--config=message.timestamp.type=LogAppendTime",
                "--config=max.message.bytes=5000")
    cluster.run("produce", "orders", "trimmed", "first", "--partition=0", "--header=from=shop", "--compression=zstd")
    cluster.run("produce", "other", "message")
    backups.make()
    admin = library("confluent_kafka.admin").AdminClient({"bootstrap.servers": cluster.brokers()})
    for trimming in admin.delete_records([kafka.TopicPartition("orders", 0, 1)]).values():
        trimming.result()
    producer = kafka.Producer({"bootstrap.servers": cluster.brokers(), "transactional.id": "shop"})
    producer.init_transactions(60)
    for end in (producer.commit_transaction, producer.abort_transaction, producer.commit_transaction, producer.flush):
        producer.begin_transaction()
        for partition in (0, 2):
            producer.produce("orders", end.__name__, "key", partition)
        producer.flush(60)
        end(60)
    cluster.run("consumer-group", "reset", "billing", "--topic=orders", "--to-latest")
    consumer = kafka.Consumer({"bootstrap.servers": cluster.brokers(), "group.id": "billing"})
    consumer.commit(offsets=[kafka.TopicPartition("orders", 0, 2, "note")], asynchronous=False)
    saved, before = (messages("orders"), settings("orders")), backups.make()
    backups.is_refused("--topic=orders")
    assert backups.restore("--topic=orders", "--as=copy")["messages"] == len(saved[0]) == 5
    cluster.run("topic", "delete", "orders")
    backups.make()
    backups.is_refused("--topic=orders")
    backups.restore(before, "--topic=orders")
    assert saved == (messages("orders"), settings("orders")) == (messages("copy"), settings("copy"))
    positions = cluster.read("consumer-group", "describe", "billing")["partitions"]
    assert [(it["topic"], it["committed_offset"]) for it in positions] == [("orders", 1), ("orders", 0), ("orders", 2)]
    assert consumer.committed([kafka.TopicPartition("orders", 0)], 60)[0].metadata == "note"
    consumer.close()


def test_master_keys_without_files(run: Run) -> None:
    """An encrypted backup has the master keys even if it skips the files, so that those of an older one can follow."""
    with run.cluster(size=1, user=None, has_master_key=True) as cluster:
        (cluster.directory / "key").write_text(stores.RECOVERY_KEY)
        cluster.run("backup", "create", "backups", "--skip-files", "--recovery-key-file=key")
        cluster.run("backup", "restore", "backups", "--keys-first", "--data-dir=new", "--recovery-key-file=key")
        restored, own = ((cluster.directory / name).read_text().split() for name in ("new.files-key", MASTER_KEY_FILE))
        assert restored == own


@pytest.mark.smoke
@pytest.mark.consensus("raft")
@pytest.mark.parametrize("format_number", [9, 10])
def test_golden_directory(run: Run, format_number: int) -> None:
    """A backup restores, with a key, an object and a message. That of format 10 is encrypted, and has skipped data."""
    with run.nodes(size=1, ports=("s3", "kafka"), user=None) as cluster:
        with tarfile.open(pathlib.Path(__file__).with_name(f"format-{format_number}.tar.gz")) as sample:
            sample.extractall(cluster.directory, filter="data")
        (listed,) = cluster.read("backup", "list", "backups")
        assert listed["one_moment"]
        cluster.run("backup", "verify", "backups")
        (cluster.directory / "key").write_text(stores.RECOVERY_KEY)
        cluster.run("backup", "restore", "backups", "--name=n1", "--data-dir=n1", "--recovery-key-file=key",
                    f"--initial-advertise-peer-urls={cluster.peer_url('n1')}")
        cluster.start("n1")
        assert cluster.run("get", "key") == "value\n"
        assert eventually(lambda: cluster.run("consume", "topic", "--to-end")) == "message\n"
        assert eventually(lambda: Bucket(cluster.gateway("n1"), "bucket").get("object")) == b"content\n"


@pytest.mark.smoke
@pytest.mark.consensus("raft")
def test_golden_sample(run: Run) -> None:
    """Two points of format 8 restore, with a key space, an encrypted object and a topic."""
    with (second_synod(run.synod, run.directory) as store, run.nodes(size=1, ports=("s3", "kafka")) as cluster,
          tarfile.open(pathlib.Path(__file__).with_name("format-8.tar.gz")) as sample):
        for member in sample:
            if file := sample.extractfile(member):
                store.put(f"{stores.BUCKET}/{member.name}", file.read())
        cluster.run("backup", "verify", *store.words())
        store.restore(cluster)
        cluster.flags.append("--files-key-file=n1.files-key")
        cluster.start("n1")
        assert cluster.run("get", "key") == eventually(lambda: cluster.run("get", "key", port=24001)) == "second\n"
        assert cluster.run("consume", "topic", "--to-end") == "first\nsecond\n"
        assert eventually(lambda: cluster.gateway("n1").names(BUCKET)) == ["second"]
        assert Bucket(cluster.gateway("n1"), BUCKET).get("second") == b"second" * 1000

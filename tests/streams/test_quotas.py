"""The size quota of a topic, on every path that adds messages."""

import json
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, wait_for
from tests.harness.cluster import UNAVAILABLE, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster
from tests.streams.test_rights import ANN, add_user, expect_audited, target
from tests.streams.test_topics import only_result

QUOTA_BYTES = 100 * KIB
KAFKA_STORAGE_ERROR = 56
LATEST = -1


def settings(cluster: Cluster) -> dict[str, Any]:
    return {**target(cluster).librdkafka(), "log_level": 0}


def send(producer: Any, partition: int) -> int:
    """Produces one message, and returns the code of its error, or 0."""
    errors: list[Any] = []
    producer.produce("orders", bytes(10 * KIB), partition=partition, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_SECONDS)
    [error] = errors
    return int(error.code()) if error else 0


def await_result(producer: Any, code: int) -> None:
    for partition in range(3):
        wait_for(f"the result {code}", lambda: send(producer, partition) == code)  # noqa: B023


def quota_findings(cluster: Cluster, kind: str) -> list[str]:
    findings = json.loads(cluster.attempt("--output=json", "doctor").stdout)["findings"]
    return [it["object"] for it in findings if it["kind"] == kind]


def owner_cannot_lift_it(cluster: Cluster, admin: Any) -> None:
    api = library("confluent_kafka.admin")
    for size in ("0", "1GiB"):
        cluster.is_refused("topic", "quota", "orders", size, user=ANN)
    cluster.is_refused("topic", "delete", "orders", user=ANN)
    with pytest.raises(Exception, match="CLUSTER_AUTHORIZATION_FAILED"):
        only_result(admin.delete_topics(["orders"]))
    with pytest.raises(Exception, match="INVALID_CONFIG"):
        only_result(admin.alter_configs([api.ConfigResource("topic", "orders", {"synod.quota.bytes": "999999999"})]))
    # This call resets all settings that it does not name.
    only_result(admin.alter_configs([api.ConfigResource("topic", "orders", {"retention.ms": "3600000"})]))
    assert cluster.read("topic", "quota", "orders", user=ANN)["quota_bytes"] == QUOTA_BYTES


def other_writes_are_refused(cluster: Cluster) -> None:
    def commit_is_refused() -> None:
        ended = cluster.attempt("txn", "--then=produce orders more", at="n1")
        expect("has reached its quota" in ended.stderr, f"the commit ends with {ended}")

    eventually(commit_is_refused)
    ended = cluster.attempt("produce", "orders", "more", "--timeout=5")
    assert (ended.returncode, "has reached its quota" in ended.stderr) == (UNAVAILABLE, True), ended
    producer = library("confluent_kafka").Producer({**settings(cluster), "transactional.id": "shop", "retries": 1})
    producer.init_transactions(TIMEOUT_SECONDS)
    producer.begin_transaction()
    assert send(producer, 0) == KAFKA_STORAGE_ERROR
    producer.abort_transaction(TIMEOUT_SECONDS)


def feed_waits(cluster: Cluster) -> None:
    """A full topic gets no changes, and later all of them."""
    def count() -> int:
        return int(cluster.read("topic", "describe", "changes")["messages"])

    cluster.run("topic", "create", "changes", "--follow=stock/")
    cluster.run("put", "stock/first", "1")
    wait_for("the first change", lambda: count() == 1)
    cluster.run("topic", "quota", "changes", "1")
    written = 1

    def falls_behind() -> bool:
        nonlocal written
        cluster.run("put", f"stock/{written}", "1")
        written += 1
        return written - count() >= 10

    wait_for("the feed waits", falls_behind)
    cluster.run("topic", "quota", "changes", "0")
    eventually(lambda: expect(count() == written, f"the topic has {count()} of {written} changes"))


def test_quota_of_a_topic(run: Run) -> None:
    """Producers, commits and feeds stop at the quota. Only administrators change it, and backups have it."""
    kafka = library("confluent_kafka")
    with streams_cluster(run, has_tls=True) as cluster:
        cluster.enable_authentication()
        add_user(cluster, ANN, "manage --topic=orders", "readwrite --transactional-id=shop")
        cluster.run("topic", "create", "orders", "--partitions=3", user=ANN)
        cluster.run("topic", "quota", "orders", "100KiB")
        expect_audited(cluster, "synod.streams.v1.Streams/SetTopicQuota", f"topic=orders quota_bytes={QUOTA_BYTES}",
                       result="done")
        admin = library("confluent_kafka.admin").AdminClient(settings(cluster))
        owner_cannot_lift_it(cluster, admin)

        producer = kafka.Producer({**settings(cluster), "retries": 0})
        await_result(producer, KAFKA_STORAGE_ERROR)
        [full] = cluster.read("topic", "list")
        assert full["bytes"] >= full["quota_bytes"] == QUOTA_BYTES
        other_writes_are_refused(cluster)
        assert cluster.run("consume", "orders", "--to-end", "--count=1")
        eventually(lambda: expect(quota_findings(cluster, "topic-nearly-full") == ["topic orders"], "no warning"))

        cluster.run("backup", "create", "backups")
        cluster.run("backup", "restore", "backups", "--topic=orders", "--as=copy")
        copy = cluster.read("topic", "describe", "copy")
        assert copy["quota_bytes"] == QUOTA_BYTES and copy["messages"] >= full["messages"]

        ends = [kafka.TopicPartition("orders", partition, LATEST) for partition in range(3)]
        for deletion in admin.delete_records(ends).values():
            deletion.result(TIMEOUT_SECONDS)
        wait_for("space after the deletion", lambda: send(producer, 0) == 0)
        await_result(producer, KAFKA_STORAGE_ERROR)
        assert cluster.read("topic", "quota", "orders", "0")["quota_bytes"] is None
        await_result(producer, 0)
        cluster.run("topic", "delete", "orders", user=ANN)
        feed_waits(cluster)

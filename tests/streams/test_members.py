"""The two ways to spare a consumer group's members a rebalance."""

import contextlib
import threading
from collections.abc import Iterator
from typing import Any

import pytest

from tests.harness.checks import eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster
from tests.streams.owners import members
from tests.streams.test_kills import stable
from tests.streams.wire import coordinator, create_topic

pytestmark = pytest.mark.never_repeated

PARTITIONS = 6


class Member:
    """A consumer of confluent-kafka in the group `g`, of the topic `t`."""

    def __init__(self) -> None:
        self.owned: set[int] = set()
        self.revoked: list[int] = []
        self.errors: list[str] = []

    def assign(self, _: Any, partitions: list[Any]) -> None:
        self.owned = self.owned | {it.partition for it in partitions}

    def revoke(self, _: Any, partitions: list[Any]) -> None:
        self.revoked += [it.partition for it in partitions]
        self.owned = self.owned - {it.partition for it in partitions}


@contextlib.contextmanager
def member(brokers: str, settings: dict[str, str]) -> Iterator[Member]:
    consumer = library("confluent_kafka").Consumer({"bootstrap.servers": brokers, "group.id": "g", "log_level": 0,
                                                    "heartbeat.interval.ms": 300, **settings})
    state, stopped = Member(), threading.Event()

    def work() -> None:
        while not stopped.is_set() and not state.errors:
            try:
                if (polled := consumer.poll(0.1)) is not None and polled.error():
                    state.errors.append(str(polled.error()))
            except Exception as error:
                state.errors.append(str(error))

    consumer.subscribe(["t"], on_assign=state.assign, on_revoke=state.revoke)
    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield state
    finally:
        stopped.set()
        thread.join()
        consumer.close()


def await_equal_shares(*members: Member) -> None:
    def check() -> None:
        shares = [it.owned for it in members]
        expect(all(len(it) == PARTITIONS // len(members) for it in shares) and len(set().union(*shares)) == PARTITIONS,
               f"the members have {shares}, and the errors {[it.errors for it in members]}")

    eventually(check)


def kill_coordinator(cluster: Cluster) -> None:
    with coordinator(cluster.brokers(), "g") as connection:
        cluster.kill(cluster.name_of(connection.address))


def test_static_members(run: Run) -> None:
    """A restarted member keeps its partitions without a rebalance, also at a new coordinator. A successor fences it."""
    with streams_cluster(run) as cluster:
        brokers = cluster.brokers()
        create_topic(brokers, "t", PARTITIONS)
        with member(brokers, {"group.instance.id": "a"}) as stays:
            await_equal_shares(stays)
            with member(brokers, {"group.instance.id": "b"}) as first:
                await_equal_shares(stays, first)
                generation, share, revoked = stable(brokers, "g", 2)[0], first.owned, len(stays.revoked)
            kill_coordinator(cluster)
            with member(brokers, {"group.instance.id": "b"}) as second:
                await_equal_shares(stays, second)
                expect(second.owned == share, f"the member returns to {second.owned} instead of {share}")
                with member(brokers, {"group.instance.id": "b"}) as third:
                    await_equal_shares(stays, third)
                    eventually(lambda: expect("fenced" in str(second.errors), f"not fenced: {second.errors}"))
                    expect(stable(brokers, "g", 2)[0] == generation and len(stays.revoked) == revoked,
                           "the group has rebalanced")


@pytest.mark.parametrize(("client", "refresh"), [("java", "metadata.max.age.ms"),
                                                 ("librdkafka", "topic.metadata.refresh.interval.ms")])
def test_restarted_leader_gets_new_partitions(run: Run, client: str, refresh: str) -> None:
    """The restart causes no rebalance. Java's client has version 9 of JoinGroup, and librdkafka an older one."""
    settings = f"group.instance.id=a {refresh}=1000"
    with streams_cluster(run, size=1) as cluster, members(run.directory, cluster.brokers(), "g") as group:
        brokers, module = cluster.brokers(), library("confluent_kafka.admin")
        create_topic(brokers, "t", 2)
        first = group.start(client, "t", "classic", settings)
        group.await_even_shares(2)
        generation = stable(brokers, "g", 1)[0]
        group.kill(first)
        group.start(client, "t", "classic", settings)
        group.await_even_shares(2)
        expect(stable(brokers, "g", 1)[0] == generation, "the group has rebalanced")
        admin = module.AdminClient({"bootstrap.servers": brokers})
        admin.create_partitions([module.NewPartitions("t", 3)])["t"].result()
        group.await_even_shares(3)


def test_cooperative(run: Run) -> None:
    """With a cooperative assignor, members that join take only their share, and a new coordinator takes nothing."""
    settings = {"partition.assignment.strategy": "cooperative-sticky"}
    with streams_cluster(run) as cluster:
        brokers = cluster.brokers()
        create_topic(brokers, "t", PARTITIONS)
        with member(brokers, settings) as first:
            await_equal_shares(first)
            with member(brokers, settings) as second:
                await_equal_shares(first, second)
                kill_coordinator(cluster)
                with member(brokers, settings) as third:
                    await_equal_shares(first, second, third)
                await_equal_shares(first, second)
                lost = len(first.revoked), len(second.revoked)
                expect(lost == (4, 1), f"the members have given up {lost} partitions instead of 3 + 1, and 1")

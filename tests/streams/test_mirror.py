"""docs/guides/from-kafka.md, with a real Kafka and MirrorMaker 2."""

import contextlib
import functools
import re
from collections.abc import Callable

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.paths import ROOT
from tests.harness.processes import started
from tests.harness.run import Run
from tests.streams.audit import expect_exactly, in_log_order, numbered
from tests.streams.clients import Target, consume, consumer, produce
from tests.streams.installs import java_application, library
from tests.streams.kafka import real_kafka
from tests.streams.test_applications import admin, following, kill_each, own_settings, prefixed, secure_cluster
from tests.streams.test_topics import only_result
from tests.streams.wire import create_topic

CLIENT, TOPIC, GROUP = "confluent-kafka", "orders", "billing"
PARTITIONS, STEP = 3, 300
SETTINGS = {"cleanup.policy": "compact", "max.message.bytes": "5000000", "segment.ms": "600000"}


def mirror_maker(run: Run, old: Target, new: Target, replicas: int) -> contextlib.AbstractContextManager[object]:
    """With the guide's file. `replicas` is what the new cluster can have."""
    [text] = re.findall(r"```properties\n(.*?)```", (ROOT / "docs/guides/from-kafka.md").read_text(), re.S)
    lines = [it for it in text.splitlines() if not re.match(r"(old|new)\.(bootstrap|security|sasl|ssl)", it)]
    lines = [it.replace("factor = 3", f"factor = {replicas}") for it in lines]
    own = prefixed("old", old.java()) | prefixed("new", new.java()) | {"new.plugin.discovery": "service_load"}
    path = run.directory / "mirror.properties"
    path.write_text("\n".join([*lines, *(f"{name} = {value}" for name, value in own.items())]))
    return started(java_application("org.apache.kafka.connect.mirror.MirrorMaker", path, "--clusters", "new"),
                   run.directory / "mirror.log")


def committed(client: Target) -> int:
    """The sum of the group's offsets."""
    connected, asked = admin(client), library("confluent_kafka").ConsumerGroupTopicPartitions(GROUP)
    found = only_result(connected.list_consumer_group_offsets([asked])).topic_partitions
    return sum(it.offset for it in found) if len(found) == PARTITIONS else 0


class Move:
    """A producer and a consumer that move from one cluster to another."""

    def __init__(self, run: Run) -> None:
        self.run, self.count = run, 0

    def write(self, client: Target) -> None:
        produce(CLIENT, client, TOPIC, numbered(self.count, STEP))
        self.count += STEP

    def go(self, old: Target, new: Target, replicas: int,
           meanwhile: Callable[[Callable[[], None], Callable[[], None]], None]) -> None:
        def is_copied() -> None:
            expect(len({it.key() for it in copies()}) == self.count, f"{len(copies())} of {self.count} are copied")

        with mirror_maker(self.run, old, new, replicas), following(new, TOPIC) as copies:
            with consumer(CLIENT, old, TOPIC, GROUP) as reader:
                self.write(old)
                eventually(is_copied)
                meanwhile(lambda: self.write(old), is_copied)
                reader.until("read all", lambda: any(it.key == str(self.count - 1) for it in reader.messages()))
                eventually(lambda: expect(committed(old) >= self.count, "the group lags"))
                reader.finish()
            read = self.count
            eventually(lambda: expect(committed(new) >= read, f"the offsets are {committed(new)} of {read}"))
            self.write(old)
            eventually(is_copied)
            copied = len(copies())
        assert own_settings(new, TOPIC).items() >= SETTINGS.items()
        self.write(new)
        left = copied + STEP - committed(new)
        found = {int(it.key) for it in consume(CLIENT, new, TOPIC, GROUP, left, TIMEOUT_SECONDS)}
        assert found == set(range(read, self.count))
        everything = consume(CLIENT, new, TOPIC, f"audit-{self.count}", copied + STEP)
        expect_exactly(in_log_order(everything), self.count, allows_retries=True)


@pytest.mark.timeout(900)
def test_there_and_back(run: Run) -> None:
    """Messages, settings and a group's offsets move to Synod while its nodes are killed, and then to a new Kafka."""
    move, first, second = Move(run), run.directory / "first", run.directory / "second"
    with secure_cluster(run) as (cluster, synod):
        first.mkdir()
        with real_kafka(first) as address:
            create_topic(address, TOPIC, PARTITIONS, SETTINGS)
            move.go(Target(address, run.directory), synod, 3, functools.partial(kill_each, cluster))
        second.mkdir()
        with real_kafka(second) as address:
            move.go(synod, Target(address, run.directory), 1, lambda work, _: work())

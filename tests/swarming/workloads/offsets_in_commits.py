"""Two consumers count messages, and advance their offset in the same commit. Each message is counted exactly once."""

import contextlib
from typing import Any

from tests.checkers.history import NotDone, State
from tests.checkers.payloads import payload
from tests.checkers.verdicts import require
from tests.harness.checks import expect
from tests.swarming import topics
from tests.swarming.clients import Client
from tests.swarming.etcd import below, encoded, key_of, value_in
from tests.swarming.libraries import kafka
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.topics import WAIT_SECONDS, Topic

TOPIC = Topic("counted", 1)
GROUP = {"group.id": "counting"}
# Has a key for each offset that was counted.
PREFIX = "counted/"
# A restore lowers offsets beyond the end of their partition, so the topic begins with more than a run can count.
MESSAGES = 5000


class Overtaken(NotDone):
    """The other consumer was first."""


class OffsetsInCommits(Workload):
    pause_seconds = 0.2

    def prepare(self, client: Client) -> None:
        TOPIC.create(client)
        sender = topics.producer(client)
        for _ in range(MESSAGES):
            sender.produce(TOPIC.name, b"")
        TOPIC.send(sender, 0, b"")

    def sessions(self) -> list[Session]:
        return [self.count, self.count]

    def count(self, client: Client) -> Steps:
        with topics.consumer(client, GROUP) as reader:
            while True:
                offset = committed_offset(reader)
                key = f"{PREFIX}{offset}"
                value = self.new_value()
                advance = {"consumer_group": GROUP["group.id"], "topic": TOPIC.name, "from_offset": offset,
                           "to_offset": offset + 1}
                operations = [{"put": {"key": encoded(key), "value": encoded(payload(value))}}, {"advance": advance}]
                with contextlib.suppress(Overtaken), self.history.writing({key: value}, client.node):
                    if not client.etcd().call("synod/transactions/commit", operations=operations).get("committed"):
                        raise Overtaken
                yield

    def state(self, client: Client) -> State:
        with topics.consumer(client, GROUP) as reader:
            offset = committed_offset(reader)
            keys = client.etcd().call("kv/range", **below(PREFIX)).get("kvs", [])
            expect(committed_offset(reader) == offset, "a late commit has advanced the offset")
        counts = {key_of(key): int(key["version"]) for key in keys}
        wrong = set(counts.items()) ^ {(f"{PREFIX}{number}", 1) for number in range(offset)}
        require(not wrong, f"the offset is {offset}, and these counts do not fit it: {sorted(wrong)[:10]}")
        return {key_of(key): value_in(key) for key in keys}

    def delete(self, client: Client) -> None:
        TOPIC.delete(client)
        client.etcd().delete_below(PREFIX)


def committed_offset(reader: Any) -> int:
    (committed,) = reader.committed([kafka().TopicPartition(TOPIC.name, 0)], WAIT_SECONDS)
    expect(not committed.error, f"an offset cannot be read: {committed}")
    return max(int(committed.offset), 0)

"""Transactional producers commit or abort messages in several partitions. Readers get all of a commit, and no abort."""

import contextlib
from collections.abc import Callable
from typing import Any

from tests.checkers.history import NotDone, State
from tests.checkers.logs import check_committed
from tests.checkers.payloads import payload, value_of
from tests.harness.checks import expect
from tests.swarming import topics
from tests.swarming.clients import Client
from tests.swarming.libraries import kafka
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.topics import WAIT_SECONDS, Topic


def fencing_producer(client: Client, transactional_id: str, timeout_ms: int = 60_000) -> Any:
    """It has ended whatever transaction the id had open."""
    settings = {"transactional.id": transactional_id, "transaction.timeout.ms": timeout_ms,
                "message.timeout.ms": min(timeout_ms, WAIT_SECONDS * 1000)}
    sender = topics.producer(client, settings)
    sender.init_transactions(WAIT_SECONDS)
    return sender


def finish(end: Callable[[int], object]) -> None:
    """Retries once, as librdkafka asks for."""
    try:
        end(WAIT_SECONDS)
    except kafka().KafkaException as error:
        if not error.args[0].retriable():
            raise
        end(WAIT_SECONDS)


class KafkaTransactions(Workload):
    topic = Topic("transactions", 6)
    ids: tuple[str, ...] = ("first", "second", "third")
    abort_share = 0.3

    def prepare(self, client: Client) -> None:
        self.topic.create(client)
        # The messages whose producer has asked for a commit.
        self.committing: set[str] = set()

    def sessions(self) -> list[Session]:
        self.next_offsets = dict.fromkeys(range(self.topic.partitions), 0)
        return [*(self.producer(transactional_id) for transactional_id in self.ids), self.consume]

    def producer(self, transactional_id: str) -> Session:
        def transact(client: Client) -> Steps:
            sender = fencing_producer(client, transactional_id)
            while True:
                with contextlib.suppress(NotDone):
                    self.transact_once(client, sender)
                yield

        return transact

    def transact_once(self, client: Client, sender: Any) -> None:
        values = [self.new_value() for _ in range(client.chance.randint(1, 3))]
        with self.history.writing({value: value for value in values}):
            sender.begin_transaction()
            for value in values:
                self.topic.send(sender, client.chance.randrange(self.topic.partitions), payload(value))
                self.pause(client)
            if client.chance.random() < self.abort_share:
                finish(sender.abort_transaction)
                raise NotDone("aborted")
            self.committing.update(values)
            finish(sender.commit_transaction)

    def consume(self, client: Client) -> Steps:
        """The history has each message as a read, so one that is aborted later shows as lost."""
        with topics.consumer(client, {"isolation.level": "read_committed"}) as reader:
            reader.assign([kafka().TopicPartition(self.topic.name, *it) for it in self.next_offsets.items()])
            while True:
                with self.history.reading() as found:
                    for message in topics.next_messages(client, reader):
                        value = value_of(message.value())
                        check_committed(value, self.committing)
                        found[value] = value
                        self.next_offsets[message.partition()] = message.offset() + 1
                yield

    def state(self, client: Client) -> State:
        for transactional_id in self.ids:
            fencing_producer(client, transactional_id)
        # A restored cluster aborts the open transactions some seconds after its start. They hide later commits.
        expect(self.ends(client, "read_committed") == self.ends(client, "read_uncommitted"), "a transaction is open")
        return {value: value for value in self.topic.values(client)}

    def ends(self, client: Client, isolation: str) -> list[int]:
        with topics.consumer(client, {"isolation.level": isolation}) as reader:
            found = [reader.get_watermark_offsets(partition, WAIT_SECONDS) for partition in self.topic.at(0)]
        expect(None not in found, "the end of a partition is not known")
        return [end for _, end in found]

    def delete(self, client: Client) -> None:
        self.topic.delete(client)

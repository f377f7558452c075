"""Processes each message of a consumer group exactly once.

The commit for a message also advances the group's offset, on condition that no other commit has done so. Therefore the
committed offset says whether a message has been processed, after a crash, a rebalance and an unknown outcome alike.
The commit also names the id of the topic. If that has changed, the consumer's positions belong to a deleted topic, and
a new consumer replaces it.
"""

import contextlib
import dataclasses
import difflib
import importlib
import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from synod._client import Client, Transaction
from synod._errors import Refused, Unavailable, Unknown
from synod._topic_ids import TopicChanged, TopicIds

# The longest wait for a message before `stop` is looked at again.
POLL_SECONDS = 0.5
# Outlasts an election.
OFFSET_FETCH_SECONDS = 10.0
# The longest wait for the list of topics. It delays `stop` and the report of a refused login.
TOPIC_LIST_SECONDS = 2.0
# The client has retried by itself before, so this only prevents a busy loop.
RETRY_SECONDS = 0.1
# How a node refuses a login. The client reports a connection that breaks during a login with the same code.
REFUSED_LOGIN = "Authentication failed: "
# Errors that no retry ends, besides those about rights. After the first two, the client would skip messages.
LASTING_ERRORS = {"_BAD_COMPRESSION", "_NOT_IMPLEMENTED", "_AUTO_OFFSET_RESET", "INVALID_GROUP_ID",
                  "INVALID_SESSION_TIMEOUT", "TOPIC_EXCEPTION", "UNSUPPORTED_ASSIGNOR"}
# Makes a subscription a regular expression.
PATTERN_PREFIX = "^"

log = logging.getLogger("synod")


@dataclasses.dataclass(frozen=True)
class Message:
    """A message of a topic."""

    topic: str
    partition: int
    offset: int
    key: bytes | None
    value: bytes | None
    """None for a tombstone."""
    headers: list[tuple[str, bytes | None]]


def consume(client: Client, topics: str | Sequence[str], function: Callable[[Transaction, Message], object],
            settings: Mapping[str, object], *, stop: threading.Event | None = None) -> None:
    """Runs a function as a transaction for each message, until `stop` is set. Each takes effect exactly once.

    `settings` are those of confluent-kafka's consumer, with at least `bootstrap.servers` and `group.id`. Failures of
    nodes are retried without end, and a topic that does not exist is waited for; both log a warning. Any other error,
    also one of the function, is raised, and leaves its message as the next one of the group. A topic that is
    deleted and created again is read anew.
    """
    if missing := [name for name in ("bootstrap.servers", "group.id") if not settings.get(name)]:
        raise ValueError(f"the settings of the consumer lack {' and '.join(missing)}")
    if str(settings.get("enable.auto.commit", False)).lower() != "false":
        raise ValueError("leave enable.auto.commit out: only the commit of a message may move the group's offset")
    try:
        kafka = importlib.import_module("confluent_kafka")
    except ImportError as error:
        raise ImportError("synod.consume needs a Kafka client: pip install confluent-kafka") from error

    report = settings.get("error_cb")

    def on_error(error: Any) -> None:
        """The consumer raises what this raises."""
        if callable(report):
            report(error)
        if REFUSED_LOGIN in error.str():
            raise Refused(f"the consumer cannot log in: {error.str()}")

    complete = {"auto.offset.reset": "earliest", **settings, "enable.auto.commit": False, "error_cb": on_error}
    subscription = [topics] if isinstance(topics, str) else list(topics)
    names = [name for name in subscription if not name.startswith(PATTERN_PREFIX)]
    topic_ids, stop = TopicIds(client), stop or threading.Event()
    topic_ids.learn(names)
    while not stop.is_set():
        with contextlib.closing(kafka.Consumer(complete)) as consumer:
            consumer.subscribe(subscription)
            member = _Member(kafka, consumer, str(settings["group.id"]), names)
            try:
                _Processor(client, member, topic_ids, function, stop).run()
            except TopicChanged:
                # One new consumer then serves all topics that a pattern has matched.
                topic_ids.learn({partition.topic for partition in consumer.assignment()})


@dataclasses.dataclass
class _Member:
    """A member of a consumer group, which only reads."""

    kafka: Any
    consumer: Any
    group: str
    unchecked_topics: list[str]

    def poll(self) -> Message | None:
        if self.unchecked_topics:
            self.warn_of_missing_topics()
        found = self.consumer.poll(POLL_SECONDS)
        if found is None:
            return None
        if error := found.error():
            self.refuse_if_lasting(error)
            log.warning("cannot consume yet: %s", error.str())
            return None
        return Message(found.topic(), found.partition(), found.offset(), found.key(), found.value(),
                       found.headers() or [])

    def warn_of_missing_topics(self) -> None:
        """The client itself reports none with the consumer protocol. If no node responds, the next poll asks again."""
        try:
            # Asking for one topic could create it.
            existing = list(self.consumer.list_topics(timeout=TOPIC_LIST_SECONDS).topics)
        except self.kafka.KafkaException:
            return
        for name in self.unchecked_topics:
            if name not in existing:
                similar = difflib.get_close_matches(name, existing, n=1)
                advice = f"did you mean {similar[0]!r}?" if similar else "check its name, or create it"
                log.warning("waiting for the topic %r, which does not exist or is hidden from this user: %s",
                            name, advice)
        self.unchecked_topics = []

    def committed_offset(self, message: Message) -> int:
        """The offset of the group in the message's partition; 0 if it has none."""
        partition = self.kafka.TopicPartition(message.topic, message.partition)
        try:
            (found,) = self.consumer.committed([partition], OFFSET_FETCH_SECONDS)
            error = found.error
        except self.kafka.KafkaException as exception:
            error = exception.args[0]
        if error:
            self.refuse_if_lasting(error)
            raise Unavailable(f"cannot read the offset of the group {self.group!r}: {error.str()}")
        return max(0, int(found.offset))

    def refuse_if_lasting(self, error: Any) -> None:
        if error.fatal() or error.name() in LASTING_ERRORS or error.name().endswith("AUTHORIZATION_FAILED"):
            raise Refused(f"the group {self.group!r} cannot consume: {error.str()}")


@dataclasses.dataclass
class _Processor:
    client: Client
    member: _Member
    topic_ids: TopicIds
    function: Callable[[Transaction, Message], object]
    stop: threading.Event
    # For each partition, the offset that this consumer has committed last. Another one may have gone on since.
    offsets: dict[tuple[str, int], int] = dataclasses.field(default_factory=dict)

    def run(self) -> None:
        while not self.stop.is_set():
            self.topic_ids.check_in_turn()
            if message := self.member.poll():
                self.process(message)

    def process(self, message: Message) -> None:
        """Returns once this consumer or another one has processed the message, or `stop` is set."""
        while not self.stop.is_set():
            try:
                if self.attempt(message):
                    return
            except (Unavailable, Unknown) as error:
                log.warning("retrying offset %d of %s/%d: %s", message.offset, message.topic, message.partition, error)
            self.topic_ids.check_in_turn()
            self.stop.wait(RETRY_SECONDS)

    def attempt(self, message: Message) -> bool:
        """Returns whether the message is processed now."""
        topic_id = self.topic_ids.of(message.topic)
        partition = message.topic, message.partition
        committed = self.offsets.pop(partition, None)
        if committed is None or committed != message.offset:
            # It is below the message's offset if there is a gap before that.
            committed = self.member.committed_offset(message)
        if committed > message.offset:
            return True
        if not self.commit(message, topic_id, committed):
            return False
        self.offsets[partition] = message.offset + 1
        return True

    def commit(self, message: Message, topic_id: bytes, committed: int) -> bool:
        """Returns False if the group is no longer at the offset `committed`."""
        def process_and_advance(transaction: Transaction) -> object:
            transaction.advance(self.member.group, message.topic, message.partition, committed, message.offset + 1,
                                topic_id=topic_id)
            return self.function(transaction, message)

        try:
            self.client.run(process_and_advance)
            return True
        except (Unavailable, Unknown):
            raise
        except Exception:
            self.topic_ids.check(message.topic)
            # If another commit has processed the message, the advance fails, or the function fails on its writes.
            if self.member.committed_offset(message) != committed:
                return False
            raise

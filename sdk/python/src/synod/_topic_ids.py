"""Tells a consumer when a topic has been deleted and created again.

Kafka's client does not say which topic of a name a message is from. But if an id was known before the consumer
started, and still holds when a commit takes effect, every message in between was from the topic with that id.
"""

import contextlib
import logging
import time
from collections.abc import Iterable

from synod._client import Client
from synod._errors import Error, Refused

# The time between two checks, each of one topic. They find a new topic that ends exactly at the consumer's position,
# and so delivers no message.
CHECK_INTERVAL_SECONDS = 5.0
# The longest wait for an id that no message needs yet. It delays `stop`.
OPTIONAL_CHECK_SECONDS = 2.0
# gRPC's code.
NOT_FOUND = 5

log = logging.getLogger("synod")


class TopicChanged(Exception):
    """The consumer has started before the topic's present id was known, so a new one must replace it."""


class TopicIds:
    """The ids that topics had before the present consumer started."""

    def __init__(self, client: Client) -> None:
        self.client = client
        # The topic that was checked last is last.
        self.known: dict[str, bytes] = {}
        self.next_check = time.monotonic() + CHECK_INTERVAL_SECONDS

    def learn(self, topics: Iterable[str]) -> None:
        """Call it before a consumer starts. An id that cannot be read now is read again for the first message."""
        for topic in set(topics) - set(self.known):
            with contextlib.suppress(Error):
                self.known[topic] = self.client._topic_id(topic, time.monotonic() + OPTIONAL_CHECK_SECONDS)

    def of(self, topic: str) -> bytes:
        """Returns the id of a topic that has delivered a message, or raises `TopicChanged`."""
        if topic not in self.known:
            self.known[topic] = self.client.topic_id(topic)
            raise TopicChanged
        return self.known[topic]

    def check_in_turn(self) -> None:
        """Checks the next topic, if that is due."""
        if not self.known or time.monotonic() < self.next_check:
            return
        topic = next(iter(self.known))
        self.known[topic] = self.known.pop(topic)
        with contextlib.suppress(Error):
            self.check(topic, time.monotonic() + OPTIONAL_CHECK_SECONDS)
        self.next_check = time.monotonic() + CHECK_INTERVAL_SECONDS

    def check(self, topic: str, deadline: float | None = None) -> None:
        """Raises `TopicChanged` if the topic is gone, or has another id."""
        try:
            present = self.client._topic_id(topic, deadline or self.client._deadline())
        except Refused as error:
            if error.code != NOT_FOUND:
                raise
            del self.known[topic]
            log.warning("the topic %r has been deleted", topic)
            raise TopicChanged from None
        former = self.known[topic]
        # An empty id comes from a cluster or member that is not upgraded yet.
        if present and present != former:
            self.known[topic] = present
            if former:
                log.warning("the topic %r has been deleted and created again: reading the new one", topic)
            raise TopicChanged

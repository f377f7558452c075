"""A compacted topic keeps the newest message of each key, and in the end no older one."""

from tests.checkers.history import State
from tests.checkers.payloads import payload
from tests.harness.checks import expect
from tests.swarming import topics
from tests.swarming.clients import Client
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.topics import Topic

TOPIC = Topic("compacted", 2)
KEYS = 12
DELETION_SHARE = 0.2


class Compaction(Workload):
    def prepare(self, client: Client) -> None:
        TOPIC.create(client, "--config=cleanup.policy=compact", "--config=max.compaction.lag.ms=3000")

    def sessions(self) -> list[Session]:
        return [self.write, self.write]

    def write(self, client: Client) -> Steps:
        sender = topics.producer(client)
        while True:
            number = client.chance.randrange(KEYS)
            value = None if client.chance.random() < DELETION_SHARE else self.new_value()
            with self.history.writing({str(number): value}):
                TOPIC.send(sender, number % TOPIC.partitions, payload(value, 500) if value else None, str(number))
            yield

    def state(self, client: Client) -> State:
        return TOPIC.newest_by_key(client)

    def check(self, client: Client) -> None:
        count = len(TOPIC.read(client))
        expect(count <= KEYS, f"{KEYS} keys still have {count} messages")

    def delete(self, client: Client) -> None:
        TOPIC.delete(client)

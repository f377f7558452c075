"""Consumers share a topic and skip no message, while they change between the classic and the consumer protocol.

Another group's committed offset is a register, by its metadata.
"""

from typing import Any

from tests.checkers.history import State
from tests.checkers.payloads import payload
from tests.checkers.verdicts import require
from tests.harness.checks import expect
from tests.streams.installs import library
from tests.swarming import topics
from tests.swarming.clients import Client
from tests.swarming.libraries import kafka
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.topics import WAIT_SECONDS, Topic, position_of

TOPIC = Topic("shared", 4)
SHARING = {"group.id": "sharing", "auto.offset.reset": "earliest"}
TIMES = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000}
# After at most so many commits, a consumer is replaced.
COMMITS_MAX = 300
ALONE = {"group.id": "alone"}
OFFSET = "offset"


def protocol_settings(client: Client) -> dict[str, Any]:
    """Draws a protocol. A cluster that refuses the settings of groups has only the classic one."""
    if client.chance.random() < 0.4:
        return TIMES
    module = library("confluent_kafka.admin")
    entries = [module.ConfigEntry(f"consumer.{name}", str(value), incremental_operation=module.AlterConfigOpType.SET)
               for name, value in TIMES.items()]
    group = module.ConfigResource(module.ResourceType.GROUP, SHARING["group.id"], incremental_configs=entries)
    admin = module.AdminClient(client.kafka_settings())
    try:
        admin.incremental_alter_configs([group], request_timeout=WAIT_SECONDS)[group].result()
    except kafka().KafkaException as error:
        if error.args[0].name() in ("INVALID_REQUEST", "INVALID_CONFIG"):
            return TIMES
        raise
    return {"group.protocol": "consumer", "group.remote.assignor": client.chance.choice(["uniform", "range"])}


class ConsumerGroups(Workload):
    def prepare(self, client: Client) -> None:
        TOPIC.create(client)
        # By partition: all messages before it were consumed by some member.
        self.consumed_until = dict.fromkeys(range(TOPIC.partitions), 0)

    def sessions(self) -> list[Session]:
        return [self.produce, self.share, self.share, self.commit]

    def produce(self, client: Client) -> Steps:
        sender = topics.producer(client)
        while True:
            value = self.new_value()
            with self.history.writing({value: value}):
                TOPIC.send(sender, client.chance.randrange(TOPIC.partitions), payload(value))
            yield

    def share(self, client: Client) -> Steps:
        while True:
            yield from self.share_for_a_while(client)

    def share_for_a_while(self, client: Client) -> Steps:
        with topics.consumer(client, SHARING | protocol_settings(client)) as reader:
            reader.subscribe([TOPIC.name])
            for _ in range(client.chance.randint(1, COMMITS_MAX)):
                for message in topics.next_messages(client, reader):
                    partition, offset = position_of(message)
                    until = self.consumed_until[partition]
                    require(offset <= until, f"the group has skipped from {until} to {offset} in partition {partition}")
                    self.consumed_until[partition] = max(self.consumed_until[partition], offset + 1)
                reader.commit(asynchronous=False)
                yield

    def commit(self, client: Client) -> Steps:
        with topics.consumer(client, ALONE) as reader:
            while True:
                value = self.new_value()
                with self.history.writing({OFFSET: value}):
                    offset = kafka().TopicPartition(TOPIC.name, 0, 0, value)
                    (committed,) = reader.commit(offsets=[offset], asynchronous=False)
                    expect(not committed.error, f"an offset is refused: {committed}")
                yield

    def state(self, client: Client) -> State:
        state = {value: value for value in TOPIC.values(client)}
        with topics.consumer(client, ALONE) as reader:
            (committed,) = reader.committed([kafka().TopicPartition(TOPIC.name, 0)], WAIT_SECONDS)
        expect(not committed.error, f"an offset cannot be read: {committed}")
        return state | ({OFFSET: committed.metadata} if committed.metadata else {})

    def delete(self, client: Client) -> None:
        TOPIC.delete(client)

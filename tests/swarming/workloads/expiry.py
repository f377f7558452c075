"""Items with a time to live and messages with a retention. Neither goes early, whatever one clock says, and both go."""

import time

from tests.checkers.history import State
from tests.checkers.leases import check_not_early
from tests.checkers.payloads import payload
from tests.swarming import topics
from tests.swarming.aws import Table
from tests.swarming.clients import Client, ignoring
from tests.swarming.libraries import kafka
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.topics import WAIT_SECONDS, Topic

TABLE = Table("expiring")
TOPIC = Topic("expiring", 2)
LIFE_SECONDS = 8
# The cluster time may differ from the clients' by so much before health reports it.
CLOCK_SECONDS = 1


class Expiry(Workload):
    pause_seconds = 0.5
    awaits_jobs = True

    def prepare(self, client: Client) -> None:
        TOPIC.create(client, f"--config=retention.ms={LIFE_SECONDS * 1000}")
        TABLE.create(client)
        # It refuses to enable what is enabled.
        with ignoring("ValidationException"):
            client.aws("dynamodb").update_time_to_live(
                TableName=TABLE.name, TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"})

    def sessions(self) -> list[Session]:
        return [self.await_item, self.await_message]

    def await_item(self, client: Client) -> Steps:
        while True:
            name = self.new_value()
            promised_until = time.monotonic() + LIFE_SECONDS - CLOCK_SECONDS
            TABLE.put(client, name, payload(name), expires={"N": str(int(time.time()) + LIFE_SECONDS + 1)})
            while TABLE.get(client, name):
                self.pause(client)
            check_not_early(f"item {name}", promised_until, time.monotonic())
            yield

    def await_message(self, client: Client) -> Steps:
        sender = topics.producer(client)
        with topics.consumer(client) as reader:
            while True:
                promised_until = time.monotonic() + LIFE_SECONDS - CLOCK_SECONDS
                partition, offset = TOPIC.send(sender, client.chance.randrange(TOPIC.partitions), b"")
                place = kafka().TopicPartition(TOPIC.name, partition)
                while offset is not None and reader.get_watermark_offsets(place, WAIT_SECONDS)[0] <= offset:
                    self.pause(client)
                if offset is not None:
                    check_not_early(f"message {partition}:{offset}", promised_until, time.monotonic())
                    yield

    def state(self, client: Client) -> State:
        return {}

    def delete(self, client: Client) -> None:
        TABLE.delete(client)
        TOPIC.delete(client)

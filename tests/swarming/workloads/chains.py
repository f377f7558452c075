"""Causal chains: a client writes to one service after another without a pause, so a backup of two moments shows."""

from collections.abc import Callable

from tests.checkers.history import State
from tests.checkers.payloads import payload
from tests.swarming import topics
from tests.swarming.aws import Bucket, Table
from tests.swarming.clients import Client
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.topics import Topic

PREFIX = "chains/"
BUCKET = Bucket("chains")
TABLE = Table("chains")
TOPIC = Topic("chains", 3)
# Each service has one register.
NAME = "last"


class Chains(Workload):
    pause_seconds = 0.02

    def prepare(self, client: Client) -> None:
        BUCKET.create(client)
        TABLE.create(client)
        TOPIC.create(client)

    def sessions(self) -> list[Session]:
        return [self.write]

    def write(self, client: Client) -> Steps:
        sender = topics.producer(client)
        links: dict[str, Callable[[bytes], object]] = {
            "key": lambda data: client.etcd().put(PREFIX + NAME, data),
            "file": lambda data: BUCKET.put(client, NAME, data),
            "item": lambda data: TABLE.put(client, NAME, data),
            "message": lambda data: TOPIC.send(sender, 0, data, NAME),
        }
        while True:
            for kind in client.chance.sample(list(links), len(links)):
                value = self.new_value()
                with self.history.writing({kind: value}, client.node):
                    links[kind](payload(value))
            yield

    def state(self, client: Client) -> State:
        found = {"key": client.etcd().values(PREFIX).get(PREFIX + NAME), "file": BUCKET.get(client, NAME),
                 "item": TABLE.get(client, NAME), "message": TOPIC.newest_by_key(client).get(NAME)}
        return {kind: value for kind, value in found.items() if value}

    def delete(self, client: Client) -> None:
        client.etcd().delete_below(PREFIX)
        BUCKET.delete(client)
        TABLE.delete(client)
        TOPIC.delete(client)

"""Watchers that continue at any node from their last revision, and must get each change once and in order."""

from tests.checkers.history import State
from tests.checkers.logs import Change, check_changes
from tests.checkers.payloads import payload
from tests.checkers.verdicts import require
from tests.harness.checks import expect
from tests.swarming.clients import Client
from tests.swarming.etcd import below, value_in
from tests.swarming.parts import Session, Steps, Workload

PREFIX = "watches/"
KEYS = 4
WATCHERS = 2


class Watches(Workload):
    def prepare(self, client: Client) -> None:
        self.acknowledged: dict[int, str] = {}
        # Each has the revision after which it begins. A watcher that meets a compaction begins a new one.
        self.streams: list[tuple[int, list[Change]]] = []
        self.first_revision = int(client.etcd().call("kv/range", **below(PREFIX))["header"]["revision"])

    def sessions(self) -> list[Session]:
        return [self.write, *(self.watcher() for _ in range(WATCHERS))]

    def write(self, client: Client) -> Steps:
        while True:
            key = f"{PREFIX}{client.chance.randrange(KEYS)}"
            value = self.new_value()
            with self.history.writing({key: value}, client.node):
                self.acknowledged[client.etcd().put(key, payload(value))] = value
            yield

    def begin_stream(self, after: int) -> tuple[int, list[Change]]:
        stream: tuple[int, list[Change]] = (after, [])
        self.streams.append(stream)
        return stream

    def watcher(self) -> Session:
        stream = self.begin_stream(self.first_revision)

        def watch(client: Client) -> Steps:
            nonlocal stream
            after, delivered = stream
            start = (delivered[-1][0] if delivered else after) + 1
            node = client.node
            for response in client.etcd().watch(**below(PREFIX), start_revision=start):
                if compacted := int(response.get("compact_revision", 0)):
                    require(compacted > start, f"a watch from {start} is told of a compaction at {compacted}")
                    stream = self.begin_stream(compacted - 1)
                expect(not response.get("canceled"), f"the watch is cancelled: {response}")
                delivered += [(int(it["kv"]["mod_revision"]), value_in(it["kv"])) for it in response.get("events", [])]
                if response.get("events") and delivered[-1][0] >= max(self.acknowledged, default=0):
                    yield
                    if client.node != node:
                        return

        return watch

    def state(self, client: Client) -> State:
        return client.etcd().values(PREFIX)

    def check(self, client: Client) -> None:
        for after, delivered in self.streams:
            check_changes(delivered, self.acknowledged, after)

    def continue_from(self, state: State, client: Client) -> None:
        super().continue_from(state, client)
        self.prepare(client)

    def delete(self, client: Client) -> None:
        client.etcd().delete_below(PREFIX)

"""The cluster backs itself up every few seconds, and must keep doing so."""

import json
import random

from tests.checkers.history import State
from tests.harness.checks import expect
from tests.swarming import backups
from tests.swarming.clients import Client
from tests.swarming.driver import Driver
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.world import World


class ScheduledBackups(Workload):
    pause_seconds = 1
    awaits_jobs = True

    def __init__(self, driver: Driver, chance: random.Random) -> None:
        super().__init__(driver, chance)
        assert isinstance(driver, World), "only the swarm has a store for backups"
        self.world = driver

    def prepare(self, client: Client) -> None:
        backups.schedule(self.world)

    def sessions(self) -> list[Session]:
        return [self.observe]

    def newest(self, client: Client) -> object:
        # A member tells the status as far as it knows, also without a majority or with a disk that hangs.
        expect(client.node in self.world.balancer.ready, f"{client.node} is not ready")
        ended = self.world.admin.attempt("backup", "status", at=client.node, seconds=5)
        expect(bool(ended.stdout), ended.stderr)
        return json.loads(ended.stdout).get("backup")

    def observe(self, client: Client) -> Steps:
        while True:
            known = self.newest(client)
            while self.newest(client) == known:
                self.pause(client)
            yield

    def state(self, client: Client) -> State:
        return {}

    def continue_from(self, state: State, client: Client) -> None:
        self.prepare(client)

    def delete(self, client: Client) -> None:
        """The run ends the schedule."""

"""Clients that take turns with one lock of the lock service."""

import time

from tests.checkers.history import State
from tests.checkers.leases import Hold, check_exclusive
from tests.swarming.clients import Client
from tests.swarming.etcd import encoded
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.workloads import leases

CLIENTS = 3


class Locks(Workload):
    def prepare(self, client: Client) -> None:
        self.holds: list[Hold] = []

    def sessions(self) -> list[Session]:
        self.leases: dict[Client, leases.Lease] = {}
        return [self.take] * CLIENTS

    def take(self, client: Client) -> Steps:
        # After an error, the last lease may still have a claim, for which all others would wait.
        if last := self.leases.pop(client, None):
            client.etcd().call("lease/revoke", ID=last.id)
        lease = self.leases[client] = leases.Lease(client, f"lock-owners/{self.new_value()}")
        while lease.renew(client):
            etcd = client.etcd()
            key = etcd.call("lock/lock", name=encoded("lock"), lease=lease.id)["key"]
            granted_at = time.monotonic()
            claims = etcd.call("kv/range", key=key).get("kvs")
            self.pause(client)
            if claims:
                ended = min(time.monotonic(), lease.promised_until)
                self.holds.append(Hold(granted_at, ended, int(claims[0]["create_revision"])))
            etcd.call("lock/unlock", key=key)
            yield

    def state(self, client: Client) -> State:
        return {}

    def check(self, client: Client) -> None:
        check_exclusive(self.holds)

    def continue_from(self, state: State, client: Client) -> None:
        self.prepare(client)

    def delete(self, client: Client) -> None:
        """The leases expire."""

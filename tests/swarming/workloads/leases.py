"""Leases that must live as long as their renewals promise, and must end once nobody renews them."""

import time

from tests.checkers.history import State
from tests.checkers.leases import check_not_early
from tests.harness.checks import expect
from tests.swarming.clients import Client
from tests.swarming.parts import Session, Steps, Workload

TTL_SECONDS = 5


class Lease:
    """It has one key."""

    def __init__(self, client: Client, key: str) -> None:
        began = time.monotonic()
        granted = client.etcd().call("lease/grant", TTL=TTL_SECONDS)
        self.id = granted["ID"]
        self.key = key
        self.promised_until = began + int(granted["TTL"])
        client.etcd().put(key, b"", lease=self.id)

    def renew(self, client: Client) -> bool:
        began = time.monotonic()
        response = client.etcd().call("lease/keepalive", ID=self.id)
        expect("result" in response, f"a renewal fails: {response}")
        seconds = int(response["result"].get("TTL", 0))
        if seconds <= 0:
            check_not_early(f"lease {self.id}", self.promised_until, time.monotonic())
            return False
        self.promised_until = max(self.promised_until, began + seconds)
        return True

    def has_key(self, client: Client) -> bool:
        if client.etcd().get(self.key):
            return True
        check_not_early(f"lease {self.id}", self.promised_until, time.monotonic())
        return False


class Leases(Workload):
    pause_seconds = 0.4
    awaits_jobs = True

    def sessions(self) -> list[Session]:
        self.kept: Lease | None = None
        self.abandoned: Lease | None = None
        return [self.keep, self.abandon]

    def new_lease(self, client: Client) -> Lease:
        return Lease(client, f"leases/{self.new_value()}")

    def keep(self, client: Client) -> Steps:
        while True:
            lease = self.kept = self.kept or self.new_lease(client)
            if not lease.has_key(client) or not lease.renew(client):
                self.kept = None
            yield

    def abandon(self, client: Client) -> Steps:
        while True:
            lease = self.abandoned = self.abandoned or self.new_lease(client)
            while lease.has_key(client):
                self.pause(client)
            self.abandoned = None
            yield

    def state(self, client: Client) -> State:
        return {}

    def delete(self, client: Client) -> None:
        """The leases expire."""

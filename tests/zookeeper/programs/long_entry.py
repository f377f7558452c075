"""Closes a session with many ephemeral znodes, and prints what clients with short timeouts notice meanwhile.

Arguments: the addresses for ZooKeeper's clients, those of the default key space, those of another one, and the number
of znodes."""

import base64
import contextlib
import http.client
import json
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException

# The timeout of the observers' sessions, and the time to live of their leases.
SHORT_SECONDS = 2
ZNODES_PER_REQUEST = 1000
PAUSE_SECONDS = 0.05
# Only ends what hangs.
TIMEOUT_SECONDS = 120


def post(address: str, call: str, body: dict[str, object]) -> Any:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT_SECONDS)) as connection:
        connection.request("POST", f"/v3/{call}", json.dumps(body))
        response = connection.getresponse()
        if response.status != http.HTTPStatus.OK:
            raise ConnectionError(response.read().decode())
        return json.loads(response.read())


class Observer(threading.Thread):
    """Repeats a request, and keeps the longest time between two responses."""

    def __init__(self, request: Callable[[], object]) -> None:
        super().__init__(daemon=True)
        self.request, self.ended = request, threading.Event()
        self.longest, self.last = 0.0, time.monotonic()
        self.start()

    def run(self) -> None:
        while not self.ended.wait(PAUSE_SECONDS):
            with contextlib.suppress(KazooException, OSError):
                self.request()
                self.longest, self.last = max(self.longest, time.monotonic() - self.last), time.monotonic()

    def longest_ms(self) -> int:
        self.ended.set()
        return round(max(self.longest, time.monotonic() - self.last) * 1000)


class Session:
    """A client with a short timeout, and the states that it goes through."""

    def __init__(self, server: str) -> None:
        self.states: list[str] = []
        self.client = KazooClient(hosts=server, timeout=SHORT_SECONDS)
        self.client.start(timeout=TIMEOUT_SECONDS)
        self.client.add_listener(self.states.append)


class Lease:
    def __init__(self, address: str) -> None:
        self.address, self.is_lost = address, False
        self.id = post(address, "lease/grant", {"TTL": SHORT_SECONDS})["ID"]

    def renew(self) -> None:
        response = post(self.address, "lease/keepalive", {"ID": self.id})
        if "result" not in response:
            raise ConnectionError(response)
        self.is_lost |= int(response["result"].get("TTL", 0)) <= 0


def fill(server: str, count: int) -> KazooClient:
    client = KazooClient(hosts=server, timeout=40)
    client.start(timeout=TIMEOUT_SECONDS)
    client.create("/many")
    for first in range(0, count, ZNODES_PER_REQUEST):
        transaction = client.transaction()
        for number in range(first, min(first + ZNODES_PER_REQUEST, count)):
            transaction.create(f"/many/{number}", ephemeral=True)
        transaction.commit()
    return client


def main() -> None:
    servers, default, other = (argument.split(",") for argument in sys.argv[1:4])
    owner = fill(servers[0], int(sys.argv[4]))
    readers, writer = [Session(server) for server in servers], Session(servers[0])
    writer.client.create("/own")
    leases = [Lease(address) for address in default]
    put: dict[str, object] = {"key": base64.b64encode(b"key").decode()}

    def reading(session: Session) -> Observer:
        return Observer(lambda: session.client.exists("/own"))

    def writing(address: str) -> Observer:
        return Observer(lambda: post(address, "kv/put", put))

    observers = {
        "reads": [reading(reader) for reader in readers],
        "renewals": [Observer(lease.renew) for lease in leases],
        "writes_of_other_key_space": [writing(address) for address in other],
        "writes_of_same_key_space": [Observer(lambda: writer.client.set("/own", b""))],
    }
    owner.stop()
    for server in servers:
        late = KazooClient(hosts=server, timeout=40)
        late.start(timeout=TIMEOUT_SECONDS)
        if late.exists("/many").numChildren > 0:
            raise SystemExit("the znodes have outlived their session")
        late.stop()
    # What has run out meanwhile ends now.
    time.sleep(SHORT_SECONDS)
    print(json.dumps({
        "longest_ms": {name: max(one.longest_ms() for one in each) for name, each in observers.items()},
        "disconnected_readers": sum(bool(reader.states) for reader in readers),
        "disconnected_writers": int(bool(writer.states)),
        "lost_sessions": sum("LOST" in session.states for session in [*readers, writer]),
        "lost_leases": sum(lease.is_lost for lease in leases),
    }))


main()

"""Znodes with kazoo: data that is set and read after a sync, sequential znodes, and ephemeral ones."""

from typing import Any

from tests.checkers.history import State
from tests.checkers.logs import check_once
from tests.checkers.payloads import payload, value_of
from tests.checkers.verdicts import require
from tests.swarming.clients import Client
from tests.swarming.etcd import REQUEST_SECONDS
from tests.swarming.parts import Session, Steps, Workload

ROOT = "/znodes"
REGISTERS = [f"{ROOT}/r{number}" for number in range(3)]
QUEUE = f"{ROOT}/queue"


def result_of(request: Any) -> Any:
    return request.get(timeout=2 * REQUEST_SECONDS)


def synced_value(session: Any, path: str) -> str | None:
    result_of(session.sync_async(path))
    data = result_of(session.get_async(path))[0]
    return value_of(data) if data else None


class Znodes(Workload):
    def prepare(self, client: Client) -> None:
        with client.zookeeper() as session:
            for path in (*REGISTERS, QUEUE):
                session.ensure_path(path)

    def sessions(self) -> list[Session]:
        return [self.write, self.write, self.read, self.enqueue, self.announce]

    def write(self, client: Client) -> Steps:
        with client.zookeeper() as session:
            while True:
                path = client.chance.choice(REGISTERS)
                value = self.new_value()
                with self.history.writing({path: value}):
                    result_of(session.set_async(path, payload(value)))
                yield

    def read(self, client: Client) -> Steps:
        with client.zookeeper() as session:
            while True:
                path = client.chance.choice(REGISTERS)
                with self.history.reading() as found:
                    found[path] = synced_value(session, path)
                yield

    def enqueue(self, client: Client) -> Steps:
        last_number = -1
        with client.zookeeper() as session:
            while True:
                value = self.new_value()
                with self.history.writing({f"entry {value}": value}):
                    path = result_of(session.create_async(f"{QUEUE}/{value}-", sequence=True))
                number = int(path.rpartition("-")[2])
                require(number > last_number, f"{path} is created after the number {last_number}")
                last_number = number
                yield

    def announce(self, client: Client) -> Steps:
        """An ephemeral znode exists for as long as its session."""
        with client.zookeeper() as session:
            path = result_of(session.create_async(f"{ROOT}/alive-{self.new_value()}", ephemeral=True))
            owner = result_of(session.get_async(path))[1].ephemeralOwner
            while True:
                exists = result_of(session.exists_async(path))
                # A write shows that the session has not ended yet.
                result_of(session.set_async(ROOT, b""))
                if not session.client_id or session.client_id[0] != owner:
                    return
                require(exists, f"{path} is gone, and its session lives")
                yield

    def state(self, client: Client) -> State:
        with client.zookeeper() as session:
            state = {path: value for path in REGISTERS if (value := synced_value(session, path))}
            entries = [name.split("-") for name in result_of(session.get_children_async(QUEUE))]
        check_once(f"entry {value}" for value, _ in entries)
        check_once(f"sequence number {number}" for _, number in entries)
        return state | {f"entry {value}": value for value, _ in entries}

    def delete(self, client: Client) -> None:
        with client.zookeeper() as session:
            session.delete(ROOT, recursive=True)

"""Sagas of two steps, of which the service refuses some. Each ends, with all steps done or undone."""

import threading
import urllib.parse

from tests.checkers.history import State
from tests.checkers.sagas import check_calls
from tests.checkers.verdicts import require
from tests.harness.checks import expect
from tests.harness.network import CLIENTS_ADDRESS
from tests.sagas.api import saga
from tests.sagas.tools import Service
from tests.swarming.clients import Client
from tests.swarming.parts import Session, Steps, Workload

STEPS = 2
ENDS = ("succeed", "failed")


class Sagas(Workload):
    pause_seconds = 0.5
    awaits_jobs = True

    def prepare(self, client: Client) -> None:
        user = client.cluster.user
        self.token = client.cluster.run("saga", "token", user[0]).strip() if user else ""
        self.service = Service(CLIENTS_ADDRESS)
        threading.Thread(target=self.service.serve_forever, daemon=True).start()

    def sessions(self) -> list[Session]:
        # Whether the service refuses it, by gid.
        self.refusals: dict[str, bool] = {}
        return [self.submit, self.submit]

    def submit(self, client: Client) -> Steps:
        while True:
            gid = f"saga-{self.new_value()}"
            self.refusals[gid] = client.chance.random() < 0.4
            first = client.chance.choice(("ok", "ok", "fail-once"))
            request = saga(gid, self.service.url, first, "refuse" if self.refusals[gid] else "ok", retry_interval=1)
            with self.history.writing({gid: gid}, client.node):
                client.sagas(self.token).expect(200, "submit", request)
            while (status := client.sagas(self.token).status(gid)) not in ENDS:
                require(status, f"{gid} was submitted, and {client.node} does not know it")
                self.pause(client)
            yield

    def state(self, client: Client) -> State:
        return {gid: gid for gid in self.history.names() if client.sagas(self.token).status(gid)}

    def check(self, client: Client) -> None:
        for gid, is_refused in self.refusals.items():
            status = client.sagas(self.token).status(gid)
            queries = [dict(urllib.parse.parse_qsl(call.query)) for call in self.service.calls.get(gid, [])]
            calls = [(int(query["branch_id"]), query["op"]) for query in queries]
            if status is None:
                require(not calls, f"{gid} does not exist, and has made the calls {calls}")
                continue
            expect(status in ENDS, f"{gid} is still {status}")
            check_calls(gid, status, calls, STEPS, is_refused)

    def delete(self, client: Client) -> None:
        """Finished sagas expire."""

"""Fast puts to a key space that no client reads meanwhile, so that its replicas defer work.

After each burst, a read at any member must see all its puts.
"""

import time

from tests.checkers.history import State
from tests.checkers.payloads import payload
from tests.checkers.verdicts import require
from tests.harness.cluster import User
from tests.swarming.clients import Client
from tests.swarming.etcd import Etcd, value_in
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.workloads.key_space import create_key_space, delete_key_space

NAME, PORT = "bursts", 24003
ENDS, COUNTERS = "ends/", "counters/"
# A group defers after it was not read for up to two seconds, and has committed 100 entries in one.
BURST_SECONDS = 4
PUTS_PER_SECOND_MAX = 250


class Bursts(Workload):
    pause_seconds = 0
    awaits_jobs = True
    user: User = None

    def prepare(self, client: Client) -> None:
        self.user = create_key_space(client, NAME, PORT)

    def etcd(self, client: Client) -> Etcd:
        return client.etcd(PORT, self.user)

    def sessions(self) -> list[Session]:
        return [self.write_then_read]

    def write_then_read(self, client: Client) -> Steps:
        while True:
            burst = self.new_value()
            puts = self.count_up(client, COUNTERS + burst)
            with self.history.writing({ENDS + burst: burst}, client.node):
                self.etcd(client).put(ENDS + burst, payload(burst))
            client.node = client.chance.choice([client.node, self.driver.balancer.some_member()])
            counter = self.etcd(client).get(COUNTERS + burst)
            found = counter and (int(counter["version"]), value_in(counter))
            require(found == (puts, str(puts)), f"after {puts} puts, {client.node} has the version and value {found}")
            yield

    def count_up(self, client: Client, key: str) -> int:
        """Returns the number of puts, which have all succeeded."""
        began, puts = time.monotonic(), 0
        while time.monotonic() - began < BURST_SECONDS:
            client.expect_not_stopped()
            puts += 1
            self.etcd(client).put(key, payload(str(puts)))
            self.driver.timeline.sleep(max(0, began + puts / PUTS_PER_SECOND_MAX - time.monotonic()))
        return puts

    def state(self, client: Client) -> State:
        return self.etcd(client).values(ENDS)

    def delete(self, client: Client) -> None:
        delete_key_space(client, NAME)

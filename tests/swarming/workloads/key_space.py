"""The workload `keys` in a team's key space, which only some members hold."""

from tests.harness.cluster import User
from tests.swarming.clients import Client
from tests.swarming.etcd import Etcd
from tests.swarming.workloads import keys

NAME, PORT = "team", 24001


class KeySpace(keys.Keys):
    user: User = None

    def prepare(self, client: Client) -> None:
        self.delete(client)
        password = client.cluster.read("keyspace", "create", NAME, f"--port={PORT}").get("root_password")
        self.user = ("root", password) if password else None

    def etcd(self, client: Client) -> Etcd:
        return client.etcd(PORT, self.user)

    def delete(self, client: Client) -> None:
        if any(space["name"] == NAME for space in client.cluster.read("keyspace", "list")):
            client.cluster.run("keyspace", "delete", NAME)

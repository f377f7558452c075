"""Real nodes with teams' key spaces, and what a scenario of `transactions.py` gets to start them."""

import contextlib
import dataclasses
import pathlib
import random
import tempfile
from collections.abc import Iterator, Mapping, Sequence

from files_cluster import FilesCluster
from secure_cluster import CLIENT_PORT, NAMES, ZOOKEEPER_PORT, eventually, expect
from transactions_http import DEFAULT, RESPONSE_SECONDS, Connection

PORTS = {DEFAULT: CLIENT_PORT, "orders": 24001, "billing": 24002, "stock": 24003}
INTENTS, DECISIONS = "synod_transaction_intents", "synod_transaction_decisions"
FILES_INTENTS = "synod_files_transaction_intents"


class CommitCluster(FilesCluster):
    """Without TLS. The members in `empty` hold no replica of a team's key space."""

    def __init__(self, directory: pathlib.Path, synod: str, consensus: str, size: int, empty: Sequence[str]) -> None:
        super().__init__(directory, synod, consensus, size, False, [])
        self.empty = empty

    def node_flags(self, name: str, binary: str) -> list[str]:
        return [*super().node_flags(name, binary), f"--capacity={int(name not in self.empty)}",
                f"--listen-zookeeper-urls=http://{self.host(name)}:{ZOOKEEPER_PORT}"]

    def connect(self, node: str, key_space: str = DEFAULT, seconds: float = RESPONSE_SECONDS,
                token: str = "") -> Connection:
        return Connection(self.host(node), PORTS[key_space], seconds, token)

    def create(self, *key_spaces: str) -> None:
        for name in key_spaces:
            self.run("keyspace", "create", name, f"--port={PORTS[name]}")
        self.await_key_spaces()

    def hosts(self) -> dict[str, list[str]]:
        """The running nodes with a replica, by key space."""
        listed = eventually(lambda: self.read("keyspace", "list"))
        teams = {it["name"]: [replica["member"] for replica in it["replicas"] if replica["member"] in self.processes]
                 for it in listed}
        return {DEFAULT: self.running(), **teams}

    def await_key_spaces(self) -> None:
        """Waits until every replica is up, and every node serves every port."""
        def is_served() -> None:
            for space in self.read("keyspace", "list"):
                expect(space["health"] == "ok", f"a key space is listed as {space}")
                for node in self.running():
                    self.connect(node, space["name"]).post("/v3/auth/status", {})

        eventually(is_served)

    def gauge(self, name: str, key_space: str, nodes: Sequence[str]) -> int:
        """The highest value on these nodes."""
        return round(max(self.connect(node, key_space).metrics()[name] for node in nodes))

    def leftovers(self, hosts: Mapping[str, Sequence[str]]) -> dict[tuple[str, str], int]:
        """The intents and decision records that exist, by key space and gauge."""
        gauges = [(DEFAULT, FILES_INTENTS), *((space, name) for space in hosts for name in (INTENTS, DECISIONS))]
        values = {(space, name): self.gauge(name, space, hosts[space]) for space, name in gauges}
        return {gauge: value for gauge, value in values.items() if value}

    def await_nothing_left(self) -> None:
        """Only looks: a request for a key would resolve its intent."""
        def is_clean() -> None:
            left = self.leftovers(hosts)
            expect(not left, f"transactions have left {left}")

        hosts = self.hosts()
        eventually(is_clean)

    @contextlib.contextmanager
    def serving(self, *key_spaces: str) -> Iterator[None]:
        """Runs the nodes. Those in `empty` are restarted, so that they lead no group."""
        with self.supervised():
            self.start(*self.members)
            for name in self.empty:
                self.stop(name)
            self.start(*self.empty)
            self.await_files()
            self.create(*key_spaces)
            yield


@dataclasses.dataclass(frozen=True)
class Run:
    """The settings of one scenario."""

    synod: str
    rust_client: str
    consensus: str
    chance: random.Random
    transfers: int
    slack_seconds: float

    def say(self, text: str) -> None:
        print(f"  {text}", flush=True)

    @contextlib.contextmanager
    def cluster(self, key_spaces: Sequence[str], empty: Sequence[str] = ()) -> Iterator[CommitCluster]:
        with tempfile.TemporaryDirectory() as directory:
            cluster = CommitCluster(pathlib.Path(directory), self.synod, self.consensus, len(NAMES), empty)
            with cluster.serving(*key_spaces):
                yield cluster

"""Real nodes with teams' key spaces, and what their replicas report about commits."""

import contextlib
from collections.abc import Iterator, Sequence

from tests.harness.checks import eventually, expect
from tests.harness.cluster import CLIENT_PORT, Cluster
from tests.harness.run import Run
from tests.transactions.api import DEFAULT, RESPONSE_SECONDS, Connection

PORTS = {DEFAULT: CLIENT_PORT, "orders": 24001, "billing": 24002, "stock": 24003}
INTENTS, DECISIONS = "synod_transaction_intents", "synod_transaction_decisions"
FILES_INTENTS = "synod_files_transaction_intents"


def connect(cluster: Cluster, node: str, key_space: str = DEFAULT, seconds: float = RESPONSE_SECONDS,
            token: str = "") -> Connection:
    return Connection(cluster.host(node), PORTS[key_space], seconds, token)


def create_key_spaces(cluster: Cluster, *key_spaces: str) -> None:
    for name in key_spaces:
        cluster.run("keyspace", "create", name, f"--port={PORTS[name]}")
    await_key_spaces(cluster)


def replica_hosts(cluster: Cluster) -> dict[str, list[str]]:
    """The running nodes with a replica, by key space."""
    listed = eventually(lambda: cluster.read("keyspace", "list"))
    teams = {it["name"]: [replica["member"] for replica in it["replicas"] if replica["member"] in cluster.processes]
             for it in listed}
    return {DEFAULT: cluster.running(), **teams}


def await_key_spaces(cluster: Cluster) -> None:
    """Waits until every replica is up, and every node serves every port."""
    def is_served() -> None:
        for space in cluster.read("keyspace", "list"):
            expect(space["health"] == "ok", f"a key space is listed as {space}")
            for node in cluster.running():
                connect(cluster, node, space["name"]).post("/v3/auth/status", {})

    eventually(is_served)


def gauge(cluster: Cluster, name: str, key_space: str, nodes: Sequence[str]) -> int:
    """The highest value on these nodes."""
    return round(max(connect(cluster, node, key_space).metrics()[name] for node in nodes))


def await_nothing_left(cluster: Cluster) -> None:
    """Waits until no intent and no decision record exists. Only looks: a request for a key would resolve its intent."""
    hosts = replica_hosts(cluster)
    gauges = [(DEFAULT, FILES_INTENTS), *((space, name) for space in hosts for name in (INTENTS, DECISIONS))]

    def is_clean() -> None:
        left = {(space, name): value for space, name in gauges if (value := gauge(cluster, name, space, hosts[space]))}
        expect(not left, f"transactions have left {left}")

    eventually(is_clean)


@contextlib.contextmanager
def commit_cluster(run: Run, key_spaces: Sequence[str], empty: Sequence[str] = (), size: int = 5) -> Iterator[Cluster]:
    """The members in `empty` hold no replica of a team's key space, and are restarted so that they lead no group."""
    with run.nodes(size=size, ports=("s3", "zookeeper")) as cluster:
        cluster.own_flags = {name: [f"--capacity={int(name not in empty)}"] for name in cluster.members}
        cluster.start(*cluster.members)
        for name in empty:
            cluster.stop(name)
        cluster.start(*empty)
        cluster.await_files()
        create_key_spaces(cluster, *key_spaces)
        yield cluster

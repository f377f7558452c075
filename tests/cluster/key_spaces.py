"""Key spaces and their placement, by commands that a kill may interrupt."""

from typing import Any

from tests.harness.checks import eventually, expect
from tests.harness.cluster import EXISTING, Cluster

FIRST_PORT = 4000
# Further members follow without a vote.
VOTERS_MAX = 7
# A member that is away for so long gets a replacement.
REPAIR_SOON = "--repair-after=15s"


def order(cluster: Cluster, done_before: str, *words: str) -> None:
    """Retries a command until it succeeds, or says that an earlier attempt has."""
    def attempt() -> None:
        ended = cluster.attempt(*words)
        expect(ended.returncode == 0 or done_before in ended.stderr, f"`synod {' '.join(words)}`: {ended.stderr}")

    eventually(attempt)


def create(cluster: Cluster, port: int) -> None:
    order(cluster, "there is a key space with this name", "keyspace", "create", f"team-{port}", f"--port={port}")


def delete(cluster: Cluster, port: int) -> None:
    order(cluster, "there is no key space with this name", "keyspace", "delete", f"team-{port}")


def create_many(cluster: Cluster, count: int) -> list[int]:
    """Returns their ports."""
    ports = list(range(FIRST_PORT, FIRST_PORT + count))
    for port in ports:
        create(cluster, port)
    return ports


def await_joined(cluster: Cluster) -> None:
    cluster.await_votes(learners=cluster.members[VOTERS_MAX:])


def grow(cluster: Cluster, name: str) -> None:
    """Adds a member, which gets a vote unless there are too many."""
    cluster.enlist(name, *["--learner"] * (len(cluster.members) >= VOTERS_MAX))
    cluster.launch(name, cluster.synod, EXISTING)
    await_joined(cluster)


def drain(cluster: Cluster, name: str) -> None:
    eventually(lambda: cluster.run("member", "drain", name))


def plan(cluster: Cluster) -> Any:
    return eventually(lambda: cluster.read("cluster", "plan"))


def shares(cluster: Cluster) -> dict[str, int]:
    """How many key spaces each member has."""
    return {it["name"]: it["key_spaces"] for it in plan(cluster)["members"]}


def apply(cluster: Cluster) -> None:
    eventually(lambda: cluster.run("cluster", "apply"))


def await_placed(cluster: Cluster) -> dict[str, int]:
    """Waits until nothing is left of the plan, and returns the shares."""
    def placed() -> dict[str, int]:
        found = plan(cluster)
        expect(not found["has_begun"] and not found["moves"], f"the plan does not end: {found}")
        return {it["name"]: it["key_spaces"] for it in found["members"]}

    return eventually(placed)

"""What becomes of prepared commits when their coordinator dies, a right is withdrawn, or a key space is deleted.

Each test needs a failure that hits a prepared commit. It keeps 16 commits in flight, and repeats the failure until a
replica reports intents.
"""

import contextlib
import itertools
import signal
import time
from collections.abc import Callable, Iterator

import pytest

from tests.cluster.lifecycle_data import TEAM_ROOT, add_user
from tests.harness.checks import eventually, expect, in_parallel
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.transactions.load import PAIR, Load, get, retry, rewrite, until_caught
from tests.transactions.nodes import (
    INTENTS,
    PORTS,
    await_key_spaces,
    await_nothing_left,
    commit_cluster,
    connect,
    create_key_spaces,
    gauge,
    replica_hosts,
)

# As in docs/guides/transactions.md.
LEASE_SECONDS = 2
# Twice the default election timeout.
ELECTION_SECONDS = 1
# For the entries that end a commit.
SLACK_SECONDS = 1
CLERK = ("clerk", "password of the clerk")
PROTOCOLS = {"two phases": False, "three phases": True}
# Coordinates, and leads no group: its loss needs no election.
BYSTANDER = "n5"


def list_all(load: Load, node: str) -> float:
    """One request in each key space meets all intents."""
    def listed_at(key_space: str) -> float:
        return retry(lambda: connect(load.cluster, node, key_space).range(load.prefix))

    return max(in_parallel(listed_at, PAIR, len(PAIR)))


# Each returns the time at which the last of its requests to a node has succeeded.
REQUESTS: dict[str, Callable[[Load, str], float]] = {
    "gets": lambda load, node: load.unlocked_at(node, get),
    "writes": lambda load, node: load.unlocked_at(node, rewrite),
    "ranges": list_all,
}


def wait_after_kill(load: Load, asked: str, requests: Callable[[Load, str], float]) -> float | None:
    cluster, hosts = load.cluster, replica_hosts(load.cluster)
    with load.running():
        cluster.kill(load.node)
        killed = time.monotonic()
        has_intents = load.has_intents(hosts)
        seconds = requests(load, asked) - killed
    load.check_at(asked)
    cluster.start(load.node)
    await_key_spaces(cluster)
    return seconds if has_intents else None


@pytest.mark.alone
def test_waits(run: Run) -> None:
    """After `kill -9` of a coordinator, etcd's requests for its keys wait at most for the lease and an election."""
    with commit_cluster(run, PAIR) as cluster:
        coordinators = itertools.cycle(cluster.members)
        for (protocol, is_three_phase), (kind, requests) in itertools.product(PROTOCOLS.items(), REQUESTS.items()):
            coordinator = next(coordinators)
            asked = run.chance.choice([it for it in cluster.members if it != coordinator])
            seconds = until_caught(lambda: wait_after_kill(Load(cluster, coordinator, is_three_phase), asked, requests))
            run.say(f"{protocol}: {kind} at {asked} succeed {seconds:.1f} s after {coordinator} was killed")
            limit = LEASE_SECONDS + ELECTION_SECONDS + SLACK_SECONDS
            expect(seconds <= limit, f"{kind} have waited for more than {limit} s")
        await_nothing_left(cluster)


@contextlib.contextmanager
def paused(cluster: Cluster, node: str) -> Iterator[None]:
    cluster.processes[node].send_signal(signal.SIGSTOP)
    yield
    cluster.processes[node].send_signal(signal.SIGCONT)


def close_key_space(cluster: Cluster, port: int) -> None:
    for user in (TEAM_ROOT, CLERK):
        add_user(cluster, user, port=port, user=None)
    for words in ("user grant-role root root", "role add clerk", "user grant-role clerk clerk"):
        cluster.run(*words.split(), port=port, user=None)
    # A retry after a slow first try is refused, because it needs a user by then.
    cluster.attempt("auth", "enable", port=port, user=None)
    cluster.run("auth", "status", port=port, user=TEAM_ROOT)


def withdraw_right(cluster: Cluster, is_three_phase: bool, pauses: bool) -> int | None:
    """Returns the number of commits before the withdrawal. A paused coordinator leaves its commits prepared."""
    hosts, closed = replica_hosts(cluster), PAIR[0]
    asked = hosts[closed][0]

    def administer(words: str) -> None:
        cluster.run(*words.split(), at=asked, port=PORTS[closed], user=TEAM_ROOT)

    administer("role grant-permission clerk readwrite --prefix load/")
    load = Load(cluster, BYSTANDER, is_three_phase, {closed: connect(cluster, BYSTANDER).log_in(closed, CLERK)})
    root = connect(cluster, asked, closed, token=connect(cluster, asked).log_in(closed, TEAM_ROOT))
    with load.running(), paused(cluster, BYSTANDER) if pauses else contextlib.nullcontext():
        has_intents = gauge(cluster, INTENTS, closed, [asked]) > 0
        administer("role revoke-permission clerk --prefix load/")
        revision = root.revision("untouched")
        expect(gauge(cluster, INTENTS, closed, [asked]) == 0, "a withdrawal returns while commits are prepared")
    unexpected = [it for it in load.last_errors if it.status != 403]
    expect(not unexpected, f"clients without the right get {unexpected}")
    await_nothing_left(cluster)
    load.check({closed: root, PAIR[1]: connect(cluster, asked, PAIR[1])})
    expect(root.revision("untouched") == revision, "a commit has taken effect after its right was withdrawn")
    return len(load.committed) if has_intents else None


@pytest.mark.smoke
def test_rights(run: Run) -> None:
    """The withdrawal of a right returns after the commits that were prepared with it. None takes effect later."""
    with commit_cluster(run, PAIR, empty=[BYSTANDER]) as cluster:
        close_key_space(cluster, PORTS[PAIR[0]])
        for (protocol, is_three_phase), pauses in itertools.product(PROTOCOLS.items(), (False, True)):
            count = until_caught(lambda: withdraw_right(cluster, is_three_phase, pauses))
            run.say(f"{protocol}, {'paused' if pauses else 'running'} coordinator: {count} commits, none afterwards")


def delete_key_space(cluster: Cluster, is_three_phase: bool) -> int | None:
    """One coordinator has died and another is at work. Returns the number of their commits."""
    (kept, deleted), hosts = PAIR, replica_hosts(cluster)
    living, dying = Load(cluster, "n1", is_three_phase), Load(cluster, BYSTANDER, is_three_phase)
    with living.running(), dying.running():
        cluster.kill(BYSTANDER)
        has_intents = dying.has_intents(hosts)
        cluster.run("keyspace", "delete", deleted)
    unexpected = [it for it in living.last_errors if deleted not in str(it)]
    expect(not unexpected, f"commits to a deleted key space get {unexpected}")
    await_nothing_left(cluster)
    for load in (living, dying):
        load.check({kept: connect(cluster, "n2", kept)})
    cluster.start(BYSTANDER)
    create_key_spaces(cluster, deleted)
    found = eventually(lambda: connect(cluster, "n2", deleted).range("load/"))
    expect(not found, f"a new key space has keys of the deleted one: {found}")
    return len(living.committed) + len(dying.committed) if has_intents else None


def test_deletion(run: Run) -> None:
    """A key space is deleted while commits are prepared in it. They leave nothing behind in the other groups."""
    with commit_cluster(run, PAIR, empty=[BYSTANDER]) as cluster:
        for protocol, is_three_phase in PROTOCOLS.items():
            count = until_caught(lambda: delete_key_space(cluster, is_three_phase))
            run.say(f"{protocol}: {count} commits, nothing is left")

"""A load of commits that leaves intents behind when its node is lost, and etcd's requests that meet them."""

import concurrent.futures
import contextlib
import itertools
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TypeVar

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect, in_parallel
from tests.harness.cluster import Cluster
from tests.transactions.api import Commit, Connection, Key, NoResult, Outcome, encoded
from tests.transactions.nodes import INTENTS, connect, gauge

# The key spaces that a `Load` writes.
PAIR = ("orders", "billing")
# Enough that some commit is between its prepare and its decision at almost any moment.
CLIENTS = 16
# How often a failure is repeated until it has hit a prepared commit.
TRIES_MAX = 10
STALL_SECONDS = TIMEOUT_SECONDS / 3
RETRY_SECONDS = 0.02

T = TypeVar("T")
# A request of etcd's API about a key.
Request = Callable[[Connection, str], object]


class Threads:
    """Runs each generator on a thread. They stop at their next `yield` once the block is left."""

    def __init__(self, generators: Sequence[Iterator[None]]) -> None:
        self.is_stopping = False
        self.pool = concurrent.futures.ThreadPoolExecutor(len(generators))
        self.running = [self.pool.submit(self.advance, it) for it in generators]

    def advance(self, generator: Iterator[None]) -> None:
        for _ in generator:
            if self.is_stopping:
                return

    def await_count(self, count: Callable[[], int], wanted: int, describe: Callable[[], object]) -> None:
        """Waits until a count has reached `wanted`. Fails if it stalls, or if a thread has failed."""
        last, deadline = -1, 0.0
        while (now := count()) < wanted:
            for ended in (it for it in self.running if it.done()):
                ended.result()
            if now > last:
                last, deadline = now, time.monotonic() + STALL_SECONDS
            if time.monotonic() > deadline:
                raise Failed(f"no progress: {describe()}")
            time.sleep(RETRY_SECONDS)

    def __enter__(self) -> "Threads":
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        self.is_stopping = True
        self.pool.shutdown(wait=False)
        for ended in self.running if failure is None else ():
            ended.result()


class Load:
    """Clients that commit through one node. Each commit creates a key of its own in both key spaces of `PAIR`."""

    def __init__(self, cluster: Cluster, node: str, is_three_phase: bool,
                 tokens: Mapping[str, str] | None = None) -> None:
        self.cluster, self.node, self.is_three_phase, self.tokens = cluster, node, is_three_phase, tokens or {}
        self.prefix = f"load/{time.monotonic_ns()}/"
        self.committed: list[str] = []
        self.errors: dict[str, NoResult] = {}
        # The errors that have ended clients.
        self.last_errors: list[NoResult] = []
        # A commit is resolved after its response, so a client's last two keys may have intents.
        self.recent: dict[int, list[str]] = {}

    def client(self, number: int) -> Iterator[None]:
        """Ends once its node is lost, or refuses it for good."""
        connection = connect(self.cluster, self.node)
        for sent in itertools.count():
            name = f"{self.prefix}{number}/{sent}"
            self.recent[number] = [*self.recent.get(number, [])[-1:], name]
            commit = Commit({Key(it, name): "1" for it in PAIR}, is_three_phase=self.is_three_phase, tokens=self.tokens)
            try:
                expect(connection.commit(commit) == Outcome.COMMITTED, "a commit without conditions has failed")
                self.committed.append(name)
            except NoResult as error:
                self.errors[name] = error
                if error.status == 0 or error.is_lasting():
                    self.last_errors.append(error)
                    return
            yield

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Begins once commits succeed. The block must cause an error that ends the clients."""
        def describe() -> object:
            return list(self.errors.values())[-3:]

        with Threads([self.client(number) for number in range(CLIENTS)]) as threads:
            threads.await_count(lambda: len(self.committed), 4 * CLIENTS, describe)
            yield
            threads.await_count(lambda: len(self.last_errors), CLIENTS, describe)

    def has_intents(self, hosts: Mapping[str, Sequence[str]]) -> bool:
        """Whether there are intents on the first of the running hosts."""
        return any(gauge(self.cluster, INTENTS, it, [self.host_of(it, hosts)]) for it in PAIR)

    def host_of(self, key_space: str, hosts: Mapping[str, Sequence[str]]) -> str:
        return next(it for it in hosts[key_space] if it != self.node and it in self.cluster.processes)

    def unlocked_at(self, node: str, request: Request) -> float:
        """Makes a request for each key that may have an intent, all at once. Returns when the last has succeeded."""
        def succeeded_at(key: Key) -> float:
            return retry(lambda: request(connect(self.cluster, node, key.key_space), key.name))

        keys = [Key(key_space, name) for key_space in PAIR for names in list(self.recent.values()) for name in names]
        return max(in_parallel(succeeded_at, keys, len(keys)))

    def check(self, connections: Mapping[str, Connection]) -> None:
        """Every commit is in all of these key spaces or in none, as its client was told."""
        found = {name: set(eventually(lambda: it.range(self.prefix))) for name, it in connections.items()}
        everywhere, anywhere = set.intersection(*found.values()), set.union(*found.values())
        expect(everywhere == anywhere, f"these commits were decided both ways: {sorted(anywhere - everywhere)}")
        expect(everywhere >= set(self.committed), f"these commits are lost: {set(self.committed) - everywhere}")
        refused = {name for name, error in self.errors.items() if error.outcome == Outcome.REFUSED}
        expect(not refused & anywhere, f"these commits were refused, and took effect: {refused & anywhere}")

    def check_at(self, node: str) -> None:
        self.check({it: connect(self.cluster, node, it) for it in PAIR})


def get(connection: Connection, key: str) -> object:
    return connection.revision(key)


def rewrite(connection: Connection, key: str) -> object:
    """A write that changes no value, and creates no key."""
    same = {"key": encoded(key), "value": encoded("1")}
    return connection.post("/v3/kv/txn", {"compare": [{**same, "target": "VALUE"}], "success": [{"request_put": same}]})


def retry(request: Callable[[], object]) -> float:
    """Returns the time at which a request has succeeded."""
    deadline = time.monotonic() + STALL_SECONDS
    while True:
        try:
            request()
            return time.monotonic()
        except NoResult as error:
            if error.is_lasting() or time.monotonic() > deadline:
                raise
            time.sleep(RETRY_SECONDS)


def until_caught(attempt: Callable[[], T | None]) -> T:
    """Repeats a failure until it has hit a prepared commit, which `attempt` reports with a result."""
    for _ in range(TRIES_MAX):
        if (result := attempt()) is not None:
            return result
    raise Failed(f"{TRIES_MAX} failures have hit no prepared commit")

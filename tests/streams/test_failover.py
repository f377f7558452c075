"""Checks that Kafka's clients leave a node that stops, is cut off or is paused."""

import contextlib
import signal
import time
from collections.abc import Callable, Iterator

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.network import Network
from tests.harness.run import Run
from tests.streams.clients import Program, Target, consumer
from tests.streams.nodes import streams_cluster
from tests.streams.test_kills import Feed, fed, finish_and_audit
from tests.streams.wire import create_topic

DEFAULT_CLIENTS = ("confluent-kafka", "kafka-python", "java")
# Within this time, clients of a node that is cut off go on with the majority.
CUT_OFF_SECONDS = 15
# The clients of a paused node wait for their own timeouts, which are up to 60 s, and some do that twice.
PAUSED_SECONDS = 150
# Java's clients ask another node for metadata only while they wait to connect to the paused one again. On a busy
# machine they miss the default of 50 ms, and each miss costs 30 s.
BUSY_BACKOFF_MS = 1000


Fault = Callable[[Cluster, str], contextlib.AbstractContextManager[None]]


def await_progress(feeds: dict[str, Feed], readers: dict[str, Program], seconds: float) -> dict[str, float]:
    """Waits until each consumer has read a message that is produced from now on. Returns how long each took."""
    began, first = time.monotonic(), {name: len(feed.times) for name, feed in feeds.items()}
    waits = {}
    for name, reader in readers.items():
        def arrival() -> float | None:
            read = zip(reader.lines[:], reader.messages(), strict=False)
            return next((at for (at, _), it in read if int(it.key) >= first[name]), None)

        reader.until(f"go on within {seconds} s", lambda: arrival() is not None, began + seconds - time.monotonic())
        waits[name] = (arrival() or began) - began
    return waits


def each_node_in_turn(run: Run, cluster: Cluster, fault: Fault, seconds: float, backoff_ms: int = 0) -> None:
    """Each client has one partition, so that it needs no connection to the nodes that it must move to."""
    with contextlib.ExitStack() as stack:
        target, feeds, readers = Target(cluster.brokers(), run.directory, backoff_ms=backoff_ms), {}, {}
        for name in run.tools or DEFAULT_CLIENTS:
            create_topic(target.brokers, name)
            feeds[name] = stack.enter_context(fed(run, name, target))
            readers[name] = stack.enter_context(consumer(name, target, name, name))
        for node in cluster.members:
            await_progress(feeds, readers, TIMEOUT_SECONDS)
            with fault(cluster, node):
                waits = await_progress(feeds, readers, seconds)
            run.say(f"{node}: " + ", ".join(f"{name} {wait:.1f} s" for name, wait in waits.items()))
            eventually(lambda: cluster.run("put", "back", node, at=node))
        for name, feed in feeds.items():
            finish_and_audit(feed, [readers[name]])


def test_rolling_restart(run: Run) -> None:
    """Each node gets SIGTERM in turn: no group waits for an election timeout, and no message is lost or doubled."""
    @contextlib.contextmanager
    def stopped(cluster: Cluster, name: str) -> Iterator[None]:
        cluster.stop(name)
        yield
        cluster.start(name)

    # So long that a busy machine causes no election.
    with streams_cluster(run, "--election-timeout=2000", network=Network()) as cluster:
        each_node_in_turn(run, cluster, stopped, CUT_OFF_SECONDS)
        for name in cluster.members:
            said = (cluster.directory / f"{name}.log").read_text()
            expect("silent for an election timeout" not in said, f"{name} has waited for an election timeout")


def test_cut_off(run: Run) -> None:
    """Each node in turn reaches its clients, but no other node: producers and consumers go on within 15 s."""
    @contextlib.contextmanager
    def cut(cluster: Cluster, name: str) -> Iterator[None]:
        cluster.set_links(name, cluster.members, works=False)
        yield
        cluster.set_links(name, cluster.members, works=True)

    with streams_cluster(run, network=Network()) as cluster:
        each_node_in_turn(run, cluster, cut, CUT_OFF_SECONDS)


def test_paused(run: Run) -> None:
    """Each node in turn gets SIGSTOP: producers and consumers go on after their own timeouts."""
    @contextlib.contextmanager
    def pause(cluster: Cluster, name: str) -> Iterator[None]:
        cluster.processes[name].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            cluster.processes[name].send_signal(signal.SIGCONT)

    with streams_cluster(run, network=Network()) as cluster:
        each_node_in_turn(run, cluster, pause, PAUSED_SECONDS, 0 if run.scale >= 1 else BUSY_BACKOFF_MS)

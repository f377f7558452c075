#!/usr/bin/env python3
"""Checks that Kafka's clients leave a node that stops, is cut off or is paused. Needs root. See README.md.

    clients/failover.py [SCENARIO ...] [--client NAME] [--consensus raft|paxos] [--scale 0.1] [--resume]
"""

import contextlib
import ctypes
import pathlib
import signal
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence

from cluster import TIMEOUT_SECONDS
from files_cluster import Run
from network import NETWORK, Network, Node
from scenarios import main
from secure_cluster import eventually, expect
from streams_clients import CLIENTS, Program, Target, consumer
from streams_kills import Feed, fed, finish_and_audit
from streams_nodes import StreamsCluster
from streams_wire import create_topic

DEFAULT_CLIENTS = ("confluent-kafka", "kafka-python", "java")
# Within this time, clients of a node that is cut off go on with the majority.
CUT_OFF_SECONDS = 15
# The clients of a paused node wait for their own timeouts, which are up to 60 s, and some do that twice.
PAUSED_SECONDS = 150


class NetworkCluster(StreamsCluster):
    """Each node has a network namespace. `prefix` is that of the network."""

    prefix = ""

    def host(self, name: str) -> str:
        return f"{NETWORK}.{100 + int(name.removeprefix('n'))}"

    def place(self, name: str) -> Node:
        return Node(self.prefix, int(name.removeprefix("n")), str(self.directory))

    def launch(self, name: str, binary: str, *more: str, wrapper: Sequence[str] = ()) -> None:
        enter = ["nsenter", f"--net=/run/netns/{self.place(name).namespace}", *wrapper]
        super().launch(name, binary, "--insecure", *more, wrapper=enter)

    def set_links(self, name: str, works: bool) -> None:
        """Those between a node and the others. Clients reach all nodes."""
        for other in set(self.members) - {name}:
            self.place(name).set_path_to(self.place(other), works)
            self.place(other).set_path_to(self.place(name), works)


Fault = Callable[[NetworkCluster, str], contextlib.AbstractContextManager[None]]


@contextlib.contextmanager
def inside(namespace: str) -> Iterator[None]:
    """Moves this thread to a network namespace, and so the threads and processes that it starts."""
    setns = ctypes.CDLL(None).setns
    with open("/proc/thread-self/ns/net") as own, open(f"/run/netns/{namespace}") as other:
        expect(setns(other.fileno(), 0) == 0, f"cannot enter {namespace}")
        try:
            yield
        finally:
            setns(own.fileno(), 0)


@contextlib.contextmanager
def network_cluster(run: Run, *flags: str) -> Iterator[NetworkCluster]:
    with contextlib.ExitStack() as stack:
        network = Network()
        stack.callback(network.end)
        stack.enter_context(inside(network.name(0)))
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=run.directory)))
        cluster = NetworkCluster(directory, run.synod, run.consensus, 3, False, flags)
        cluster.prefix = network.prefix
        stack.enter_context(cluster.supervised())
        cluster.start(*cluster.members)
        yield cluster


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


def each_node_in_turn(run: Run, cluster: NetworkCluster, fault: Fault, seconds: float) -> None:
    """Each client has one partition, so that it needs no connection to the nodes that it must move to."""
    with contextlib.ExitStack() as stack:
        target, feeds, readers = Target(cluster.brokers(), run.directory), {}, {}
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


def install(run: Run) -> None:
    """Before the network, from which nothing leads out."""
    for name in run.tools or DEFAULT_CLIENTS:
        if program := CLIENTS[name].program:
            program()


def rolling_restart(run: Run) -> None:
    """Each node gets SIGTERM in turn: no group waits for an election timeout, and no message is lost or doubled."""
    @contextlib.contextmanager
    def stopped(cluster: NetworkCluster, name: str) -> Iterator[None]:
        cluster.stop(name)
        yield
        cluster.start(name)

    install(run)
    # So long that a busy machine causes no election.
    with network_cluster(run, "--election-timeout=2000") as cluster:
        each_node_in_turn(run, cluster, stopped, CUT_OFF_SECONDS)
        for name in cluster.members:
            said = (cluster.directory / f"{name}.log").read_text()
            expect("silent for an election timeout" not in said, f"{name} has waited for an election timeout")


def cut_off(run: Run) -> None:
    """Each node in turn reaches its clients, but no other node: producers and consumers go on within 15 s."""
    @contextlib.contextmanager
    def cut(cluster: NetworkCluster, name: str) -> Iterator[None]:
        cluster.set_links(name, works=False)
        yield
        cluster.set_links(name, works=True)

    install(run)
    with network_cluster(run) as cluster:
        each_node_in_turn(run, cluster, cut, CUT_OFF_SECONDS)


def paused(run: Run) -> None:
    """Each node in turn gets SIGSTOP: producers and consumers go on after their own timeouts."""
    @contextlib.contextmanager
    def pause(cluster: NetworkCluster, name: str) -> Iterator[None]:
        cluster.processes[name].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            cluster.processes[name].send_signal(signal.SIGCONT)

    install(run)
    with network_cluster(run) as cluster:
        each_node_in_turn(run, cluster, pause, PAUSED_SECONDS)


if __name__ == "__main__":
    main(__doc__, "streams", (rolling_restart, cut_off, paused), list(CLIENTS))

"""Producers and consumer groups while nodes and consumers are killed."""

import concurrent.futures
import contextlib
import threading
import time
from collections.abc import Iterator, Sequence

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.streams.audit import expect_exactly, in_log_order, numbered
from tests.streams.clients import CLIENTS, SESSION_SECONDS, Message, Program, Target, consumer, producer
from tests.streams.nodes import streams_cluster
from tests.streams.test_basics import chosen, for_each
from tests.streams.wire import Connection, Group, coordinator, create_topic, leaders

# Each producer gets so many messages at each step. A scale below 1 makes the steps longer.
STEP_MESSAGES, STEP_SECONDS = 10, 0.05
# Twice the number of data groups, so that each node leads some of each topic.
PARTITIONS = 6
# What a rebalance may add to the session timeout: a heartbeat, a fetch, and the clients' backoffs.
REBALANCE_SECONDS = 6
# Each has three processes in `groups`.
CLIENTS_AT_ONCE = 4


class Feed:
    """Gives a producer messages at a steady rate."""

    working: concurrent.futures.Future[None]

    def __init__(self, program: Program, step_seconds: float) -> None:
        self.program, self.step_seconds, self.stopped = program, step_seconds, threading.Event()
        # When each message was given.
        self.times: list[float] = []

    def work(self) -> None:
        while not self.stopped.wait(self.step_seconds):
            lines = numbered(len(self.times), STEP_MESSAGES)
            self.times += [time.monotonic()] * STEP_MESSAGES
            self.program.send(lines)

    def longest_wait(self, begin: float, end: float) -> float | None:
        """For an acknowledgement, among the messages of that time."""
        given = ((self.times[int(key)], at) for at, key in self.program.lines)
        return max((at - sent for sent, at in given if begin <= sent < end), default=None)


@contextlib.contextmanager
def fed(run: Run, name: str, target: Target) -> Iterator[Feed]:
    """A producer of the topic with the client's name."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool, producer(name, target, name) as program:
        feed = Feed(program, STEP_SECONDS / run.scale)
        feed.working = pool.submit(feed.work)
        try:
            yield feed
        finally:
            feed.stopped.set()


def read_by(consumers: Sequence[Program]) -> list[Message]:
    return in_log_order(message for it in consumers for message in it.messages())


def finish_and_audit(feed: Feed, consumers: Sequence[Program]) -> None:
    """The last consumer runs."""
    feed.stopped.set()
    feed.working.result(TIMEOUT_SECONDS)
    feed.program.finish()
    count, client = len(feed.times), CLIENTS[feed.program.name]
    expect(client.program is None or len(feed.program.lines) == count, "not every message is acknowledged")

    def is_read() -> bool:
        return sum(len(it.lines) for it in consumers) >= count and len({it.key for it in read_by(consumers)}) >= count

    consumers[-1].until(f"read {count} messages", is_read)
    expect_exactly(read_by(consumers), count, allows_retries=not client.is_idempotent)


def test_kills(run: Run) -> None:
    """Each node is killed in turn while all clients write and read for 60 s: nothing is lost, doubled or reordered."""
    names, outages = chosen(run), []
    with streams_cluster(run) as cluster, contextlib.ExitStack() as stack:
        target, feeds, consumers = Target(cluster.brokers(), run.directory), {}, {}
        for name in names:
            create_topic(target.brokers, name, PARTITIONS)
            feeds[name] = stack.enter_context(fed(run, name, target))
            consumers[name] = stack.enter_context(consumer(name, target, name, name))
        for it in consumers.values():
            it.until("read a first message", lambda: bool(it.lines))
        seconds = run.scaled(10, 4)
        for node in cluster.members:
            eventually(lambda: expect(cluster.broker(node) in leaders(target.brokers, names[0]), f"{node} leads none"))
            began = time.monotonic()
            cluster.kill(node)
            time.sleep(seconds)
            outages.append((began - 1, time.monotonic()))
            cluster.start(node)
            time.sleep(seconds)
        for feed in feeds.values():
            feed.stopped.set()

        def check(name: str) -> None:
            finish_and_audit(feeds[name], [consumers[name]])
            consumers[name].finish()
            waits = [f"{wait:.1f}" for it in outages if (wait := feeds[name].longest_wait(*it)) is not None]
            again = len(consumers[name].lines) - len(read_by([consumers[name]]))
            run.say(f"{name}: {len(feeds[name].times)} messages, {again} read twice; "
                    f"pauses: {', '.join(waits) + ' s' if waits else 'not reported'}")

        for_each(names, check)


def stable(brokers: str, group: str, size: int) -> tuple[int, Group]:
    """Waits until the group has so many members and no rebalance. Returns its generation and its members."""
    def find() -> tuple[int, Group]:
        with coordinator(brokers, group) as connection:
            found = connection.describe(group)
            expect(found.state == "Stable" and len(found.members) == size, f"{group} is {found}")
            generation = connection.generation(group, min(found.members))
            expect(connection.describe(group) == found, f"{group} changes")
            return generation, found

    return eventually(find)


def await_all_partitions(consumers: Sequence[Program], since: float) -> float:
    """Waits until each of the consumers reads, and all partitions are read. Returns when that was."""
    def first_reads() -> dict[str, float]:
        lines = sorted(line for it in consumers for line in it.lines[:] if line[0] > since)
        return {text.split()[0]: at for at, text in reversed(lines)}

    for it in consumers:
        it.until("read", lambda: bool(it.lines) and it.lines[-1][0] > since and len(first_reads()) == PARTITIONS)
    return max(first_reads().values())


def lose_coordinator_and_consumer(run: Run, cluster: Cluster, names: Sequence[str]) -> None:
    target = Target(cluster.brokers(), run.directory)
    with contextlib.ExitStack() as stack:
        feeds, members, before = {}, {}, {}
        for name in names:
            create_topic(target.brokers, name, PARTITIONS)
            feeds[name] = stack.enter_context(fed(run, name, target))
            members[name] = [stack.enter_context(consumer(name, target, name, name)) for _ in range(3)]
        for name in names:
            stable(target.brokers, name, 3)
            await_all_partitions(members[name], time.monotonic())
        for name in names:
            before[name] = stable(target.brokers, name, 3)
        with coordinator(target.brokers, names[0]) as connection:
            node = cluster.name_of(connection.address)
        cluster.kill(node)
        # Long enough for the new coordinator to expel members that do not find it.
        time.sleep(SESSION_SECONDS + 3)
        cluster.start(node)

        def check(name: str) -> None:
            after = stable(target.brokers, name, 3)
            expect(after == before[name] or not CLIENTS[name].keeps_generation,
                   f"generation {before[name][0]} has become {after[0]}, or its members have changed")
            await_all_partitions(members[name], time.monotonic())
            members[name][0].close()
            killed = time.monotonic()
            took = await_all_partitions(members[name][1:], killed) - killed
            finish_and_audit(feeds[name], members[name])
            for it in members[name][1:]:
                it.finish()
            run.say(f"{name}: generation {before[name][0]}, then {after[0]}; all is read again after {took:.1f} s")
            expect(took < SESSION_SECONDS + REBALANCE_SECONDS, "that is too late")

        for_each(names, check)


def test_groups(run: Run) -> None:
    """Three consumers keep their generation when the coordinator is killed, and two take over from a killed one.

    A library that rejoins by itself may change the generation. The takeover follows the session's end, and skips
    nothing.
    """
    def check(names: str) -> None:
        with streams_cluster(run) as cluster:
            lose_coordinator_and_consumer(run, cluster, names.split())

    names = chosen(run)
    for_each((" ".join(names[at:at + CLIENTS_AT_ONCE]) for at in range(0, len(names), CLIENTS_AT_ONCE)), check)


def test_lost_coordinator(run: Run) -> None:
    """The coordinator of idle consumers never returns. It is listed for a while, and all of them go on."""
    with streams_cluster(run) as cluster, contextlib.ExitStack() as stack:
        target, count = Target(cluster.brokers(), run.directory), 10 * PARTITIONS
        create_topic(target.brokers, "t", PARTITIONS)
        consumers = {name: stack.enter_context(consumer(name, target, "t", name)) for name in chosen(run)}
        for name in consumers:
            stable(target.brokers, name, 1)
        with coordinator(target.brokers, "any") as connection:
            lost = connection.address
        cluster.kill(cluster.name_of(lost))
        others = [stack.enter_context(Connection(it)) for it in target.brokers.split(",") if it != lost]
        # platformatic keeps its coordinator until a connection to it fails, and tries none to an unlisted broker.
        with coordinator(target.brokers, "any"):
            expect(all(lost in it.brokers() for it in others), "the former coordinator is not listed")
        eventually(lambda: expect(all(lost not in it.brokers() for it in others), "a dead node is still listed"))
        with producer("confluent-kafka", target, "t") as program:
            program.send(numbered(0, count))
            program.finish()

        def check(name: str) -> None:
            it = consumers[name]
            stable(target.brokers, name, 1)
            it.until(f"read {count} messages", lambda: len(read_by([it])) >= count)
            expect_exactly(read_by([it]), count)

        for_each(consumers, check)

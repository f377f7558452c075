"""A shop takes orders while nodes, clerks and consumers are killed, history is compacted, and backups are taken.

Each order is one commit over a key, a znode, a key of a team, a file and a message. Consumers count the messages in
commits with their offsets, and a feed follows each kind of data.
"""

import collections
import contextlib
import os
import pathlib
import subprocess
from collections.abc import Callable, Sequence

import pytest

from synod import Commit
from tests.files.buckets import Bucket
from tests.harness.checks import eventually, expect, in_parallel, wait_for
from tests.harness.cluster import Cluster
from tests.harness.paths import ROOT
from tests.harness.run import Run
from tests.streams.installs import python
from tests.transactions.nodes import await_nothing_left, create_key_spaces
from tests.transactions.test_feeds import await_stop, compact
from tests.transactions.topics import ALL_PORTS, Message, await_count, client, consumer, messages, place

pytestmark = pytest.mark.never_repeated

ORDERS, ITEMS, CLERKS, PARTITIONS, BACKUPS = 10_000, 23, 4, 5, 3
# After so many orders, something is killed.
ORDERS_PER_KILL = 25
# The flags of each feed, and its messages for each order.
FEEDS = {"keys": ("--follow=sales/", 1), "znodes": ("--follow=zk:/sales", 1),
         "team": ("--follow=order/ --keyspace=orders", 1), "files": ("--follow=s3://shop", 2)}


class Program:
    """A client that continues after a kill. `words` gets the number of lines that it has printed."""

    def __init__(self, cluster: Cluster, name: str, words: Callable[[int], Sequence[object]]) -> None:
        self.cluster, self.output, self.words = cluster, cluster.directory / f"{name}.out", words
        self.process = self.start()

    def start(self) -> subprocess.Popen[bytes]:
        variables = {"PYTHONPATH": str(ROOT / "sdk/python/src"), "SYNOD_ENDPOINTS": ",".join(self.cluster.addresses())}
        with open(self.output, "ab") as out, open(self.output.with_suffix(".log"), "ab") as log:
            return subprocess.Popen([python(), "-B", *map(str, self.words(self.lines()))], env=os.environ | variables,
                                    stdout=out, stderr=log)

    def lines(self) -> int:
        return self.output.read_bytes().count(b"\n")

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def restart(self) -> None:
        self.close()
        self.process = self.start()


def by_key(found: list[Message], shown: Callable[[Message], object]) -> dict[str | None, list[object]]:
    grouped = collections.defaultdict(list)
    for message in found:
        grouped[message.key].append(shown(message))
    return grouped


def audit(cluster: Cluster, orders: int, is_final: bool) -> int:
    """Compares everything with the messages, and returns their number. In a backup, feeds and consumers may lag."""
    synod, found, items = client(cluster), messages(cluster, "orders"), [str(it) for it in range(ITEMS)]

    def numbers(prefix: str, names: Sequence[object], key_space: str = "") -> dict[str, int]:
        keys = [(key_space, f"{prefix}{it}") for it in names]
        read = [it for at in range(0, len(keys), 1000) for it in synod.read(*keys[at:at + 1000])]
        return {str(name): int(it.value) for name, it in zip(names, read, strict=True) if it}

    sales = numbers("sales/", items)
    counted = {item: [str(it + 1) for it in range(count)] for item, count in sales.items()}
    assert by_key(found, lambda it: (it.headers[1][1] or b"").decode()) == counted
    assert numbers("zk:/sales/", items) == sales
    placed = {(it.headers[0][1] or b"").decode(): int(it.headers[1][1] or 0) for it in found}
    assert len(placed) == len(found) and numbers("order/", range(orders), "orders") == placed
    assert set(cluster.gateway("n1").names("shop")) == {f"{'invoices' if str(it) in placed else 'new'}/{it}"
                                                        for it in range(orders)}
    with consumer(cluster, "counter") as reader:
        offsets = [max(0, it.offset) for it in reader.committed([place("orders", it) for it in range(PARTITIONS)], 60)]
    consumed = [it.key for at, end in enumerate(offsets) for it in [it for it in found if it.partition == at][:end]]
    assert len(consumed) == sum(offsets) and numbers("sold/", items) == dict(collections.Counter(consumed))
    histories = {
        "keys": {f"sales/{item}": it for item, it in counted.items()},
        "znodes": {f"/sales/{item}": it for item, it in counted.items()},
        "team": {f"order/{order}": [str(sale)] for order, sale in placed.items()},
        "files": {f"{folder}/{order}": [event] for order in placed
                  for folder, event in (("new", "ObjectRemoved:Delete"), ("invoices", "ObjectCreated:Put"))}}
    for topic, history in histories.items():
        changes = messages(cluster, topic)
        assert changes == sorted(changes, key=lambda it: (it.partition, it.revision)), topic
        fed = by_key(changes, lambda it: it.event["eventName"] if topic == "files" else it.value)
        assert fed == (history if is_final else {key: history[key or ""][:len(it)] for key, it in fed.items()}), topic
    return len(found)


def open_shop(cluster: Cluster, orders: int) -> None:
    create_key_spaces(cluster, "orders")
    shop = Bucket(cluster.gateway("n1"), "shop").create()
    in_parallel(lambda it: shop.put(f"new/{it}", b"invoice"), range(orders), 8)
    client(cluster).commit(Commit().put("zk:/sales", ""))
    for topic, (flags, _) in {"orders": ("", 1), **FEEDS}.items():
        cluster.run("topic", "create", topic, f"--partitions={PARTITIONS}", *flags.split())


def disturb(
    run: Run, cluster: Cluster, clerks: list[Program], counters: list[Program], orders: int
) -> list[pathlib.Path]:
    """Returns the backups, once all orders are placed."""
    backups: list[pathlib.Path] = []
    kills: collections.Counter[str] = collections.Counter()
    while (placed := sum(it.lines() for it in clerks)) < orders:
        assert not any(it.process.poll() for it in clerks + counters), "a client has failed"
        if placed * (BACKUPS + 1) > orders * (len(backups) + 1):
            backups.append(run.directory / f"backup-{len(backups)}")
            eventually(lambda: cluster.run("backup", "create", str(backups[-1])))
        kills[kind := run.chance.choice(["node"] * 2 + ["clerk"] * 4 + ["consumer", "compaction"])] += 1
        if kind == "node":
            cluster.kill(node := run.chance.choice(cluster.members))
            cluster.start(node)
        elif kind == "compaction":
            compact(
                cluster,
                client(cluster).commit(Commit(), id=f"at-{placed}").revision,
                run.chance.choice(cluster.members),
            )
        else:
            run.chance.choice(clerks if kind == "clerk" else counters).restart()
        wait_for("orders are placed", lambda: sum(it.lines() for it in clerks) >= min(orders, placed + ORDERS_PER_KILL))
    run.say(f"{orders} orders, with {dict(kills)}")
    return backups


@pytest.mark.timeout(1800)
def test_keys_files_messages_and_feeds_agree(run: Run) -> None:
    share = run.scaled(ORDERS) // CLERKS
    orders = share * CLERKS
    with run.cluster(ports=ALL_PORTS, size=5) as cluster, contextlib.ExitStack() as stack:
        def clerk(first: int) -> Program:
            program = pathlib.Path(__file__).parent / "programs/clerk.py"
            return Program(cluster, f"clerk-{first}", lambda done: (program, first + done, first + share, ITEMS))

        def counter(number: int) -> Program:
            words = (ROOT / "docs/examples/orders/count.py", cluster.brokers(), "session.timeout.ms=6000")
            return Program(cluster, f"counter-{number}", lambda _: words)

        def are_counted() -> None:
            sold = client(cluster).read(*(f"sold/{it}" for it in range(ITEMS)))
            expect(sum(int(it.value) for it in sold if it) >= orders, "not all orders are counted")

        open_shop(cluster, orders)
        counters = [stack.enter_context(contextlib.closing(counter(it))) for it in range(2)]
        clerks = [stack.enter_context(contextlib.closing(clerk(it * share))) for it in range(CLERKS)]
        backups = disturb(run, cluster, clerks, counters, orders)
        eventually(are_counted, 600)
        for topic, (_, each) in FEEDS.items():
            await_count(cluster, topic, each * orders)
        await_nothing_left(cluster)
        assert audit(cluster, orders, is_final=True) == orders and backups
    for backup in backups:
        with run.nodes(ports=ALL_PORTS, size=1) as cluster:
            cluster.run("backup", "restore", str(backup), "--name=n1", "--data-dir=n1", f"--consensus={run.consensus}",
                        f"--initial-advertise-peer-urls={cluster.peer_url('n1')}")
            cluster.start("n1")
            for topic in FEEDS:
                await_stop(cluster, topic, "the source was restored")
            run.say(f"a backup has {audit(cluster, orders, is_final=False)} orders")

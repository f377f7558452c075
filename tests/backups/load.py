"""Writers of every kind of data, and the comparison of a restored cluster with what they were promised."""

import collections
import concurrent.futures
import contextlib
import itertools
import threading
import time
from collections.abc import Callable, Iterator

from tests.harness.checks import Failed, eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.s3 import KIB, MIB, Content
from tests.sagas.api import Coordinator
from tests.sagas.tools import base_url
from tests.streams.installs import library

# Part of every name and value. The store must never see it.
MARK = "planted"
TEAM_PORT = 24001
PORTS = ("s3", "kafka", "zookeeper")
# Of objects that are inline, that share a chunk of the backup, and that have their own.
SIZES = (100, 20 * KIB, 100, 200 * KIB, 100, 20 * KIB, 100, MIB + KIB)
PARTITIONS = 6
# Leaves most of the machine to the nodes.
PAUSE_SECONDS = 0.15


def content(number: int) -> Content:
    return Content(f"{MARK} {number}", SIZES[number % len(SIZES)])


class Load:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.kafka = cluster, library("confluent_kafka")
        # When each write of each kind was acknowledged, by its number.
        self.acknowledged: dict[str, dict[int, float]] = collections.defaultdict(dict)
        self.numbers = itertools.count()
        cluster.run("keyspace", "create", MARK, f"--port={TEAM_PORT}")
        cluster.run("txn", f"--then=put zk:/{MARK} {MARK}")
        cluster.gateway("n1").request("PUT", MARK).expect(200, "creating a bucket")
        for topic in (MARK, f"{MARK}-transactions"):
            cluster.run("topic", "create", topic, f"--partitions={PARTITIONS}")

    def node(self) -> str:
        return (self.cluster.running() or ["n1"])[-1]

    def commit(self, number: int) -> None:
        self.cluster.gateway(self.node()).store(f"{MARK}/new/{number}", content(number))
        self.cluster.run("txn", f"--then=put {MARK}/{number} {MARK}", f"--then=in {MARK} put {MARK}/{number} {MARK}",
                         f"--then=put zk:/{MARK}/{number} {MARK}",
                         f"--then=mv s3://{MARK}/new/{number} s3://{MARK}/done/{number}", seconds=3)

    def message(self, number: int) -> None:
        self.cluster.run("produce", MARK, f"{MARK}/{number}", f"--partition={number % PARTITIONS}", seconds=3)

    def transaction(self, number: int) -> None:
        producer = self.kafka.Producer({"bootstrap.servers": self.cluster.broker(self.node()), "transactional.id": MARK,
                                        "log_level": 0, "linger.ms": 0, "retry.backoff.ms": 10})
        try:
            producer.list_topics(f"{MARK}-transactions", timeout=3)
            producer.init_transactions(3)
            producer.begin_transaction()
            for partition in range(PARTITIONS):
                producer.produce(f"{MARK}-transactions", f"{MARK}/{number}", partition=partition)
            producer.commit_transaction(3)
        except self.kafka.KafkaException as error:
            raise Failed(str(error)) from error

    def saga(self, number: int) -> None:
        api = Coordinator(base_url(self.cluster, self.node()))
        api.expect(200, "prepare", {"gid": f"{MARK}-{number}", "trans_type": "tcc"})

    def role(self, number: int) -> None:
        self.cluster.run("role", "add", f"{MARK}/{number}", seconds=3)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Begins the block once every kind has a write."""
        def repeat(write: Callable[[int], None]) -> None:
            while not stopping.wait(PAUSE_SECONDS * (1 if write == self.commit else 3)):
                with contextlib.suppress(Failed):
                    write(number := next(self.numbers))
                    self.acknowledged[write.__name__][number] = time.time()

        stopping, writers = threading.Event(), (self.commit, self.message, self.transaction, self.saga, self.role)
        with concurrent.futures.ThreadPoolExecutor(len(writers)) as pool:
            repeated = pool.map(repeat, writers)
            try:
                eventually(lambda: expect(len(self.acknowledged) == len(writers), f"only {[*self.acknowledged]} work"))
                yield
            finally:
                stopping.set()
            list(repeated)

    def first_loss(self) -> float:
        """Checks that the cluster has no half commit. Returns when the first write that it lacks was acknowledged."""
        def numbers(names: list[str]) -> list[int]:
            return sorted(int(it.rsplit("/", 1)[1]) for it in names)

        def keys(prefix: str, **options: int) -> list[int]:
            return numbers([it["key"] for it in cluster.read("get", "--prefix", prefix, **options)["keys"]])

        def transactions() -> list[int]:
            """A restored cluster first writes the markers of those that were decided."""
            read = cluster.run("consume", f"{MARK}-transactions", "--to-end")
            counts = collections.Counter(numbers(read.split()))
            expect(set(counts.values()) == {PARTITIONS}, f"parts of transactions: {counts}")
            return list(counts)

        cluster, gateway = self.cluster, self.cluster.gateway("n1")
        parts = eventually(lambda: [keys(f"{MARK}/"), keys(f"{MARK}/", port=TEAM_PORT), keys(f"zk:/{MARK}/"),
                                    numbers(gateway.names(MARK, "done/"))])
        assert all(it == parts[0] for it in parts), f"half a commit: {parts}"
        assert not set(parts[0]) & set(numbers(gateway.names(MARK, "new/")))
        for number in parts[0]:
            gateway.expect_content(f"{MARK}/done/{number}", content(number))
        sagas = Coordinator(base_url(cluster, "n1"))
        found = {"commit": parts[0], "message": numbers(cluster.run("consume", MARK, "--to-end").split()),
                 "transaction": eventually(transactions), "role": numbers(cluster.run("role", "list").split()),
                 "saga": eventually(lambda: [it for it in self.acknowledged["saga"] if sagas.status(f"{MARK}-{it}")])}
        return min((when for kind, writes in self.acknowledged.items() for number, when in writes.items()
                    if number not in found[kind]), default=float("inf"))

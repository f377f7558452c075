"""A backup costs what has changed. The figures are bytes, so they do not depend on the machine's speed."""

import base64
import pathlib

import pytest

from tests.backups.stores import back_up, destroy, second_synod
from tests.hadoop.webhdfs import webhdfs
from tests.harness.checks import eventually, expect, in_parallel
from tests.harness.cluster import BUCKET, CLIENT_PORT, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content
from tests.sagas.api import send
from tests.streams.installs import library

KEYS_PER_TXN = 125


def fill(cluster: Cluster, keys: int) -> None:
    def put(first: int) -> None:
        texts = (base64.b64encode(f"key/{it:08}".encode()).decode() for it in range(first, first + KEYS_PER_TXN))
        puts = [{"request_put": {"key": it, "value": it * 8}} for it in texts]
        code, text = send(f"http://{cluster.host('n1')}:{CLIENT_PORT}/v3/kv/txn", {"success": puts})
        expect(code == 200, text)

    in_parallel(put, range(0, keys, KEYS_PER_TXN), 4)


def test_one_key(run: Run) -> None:
    """One changed key among a million costs less than 1 MiB of reading, also after a restart."""
    def read_by_node() -> int:
        return int(pathlib.Path(f"/proc/{cluster.processes['n1'].pid}/io").read_text().split()[1])

    def is_cheap() -> None:
        """The node also reads for its merges and its count of keys, until those are done."""
        cluster.run("put", "key/00000042", "changed")
        before, cost = read_by_node(), back_up(cluster)
        assert cost["read_bytes"] < 10 * KIB and cost["written_bytes"] < 10 * KIB, cost
        expect((read := read_by_node() - before) < MIB, f"the node has read {read} bytes")
        run.say(f"one key: {cost['read_bytes']} bytes of records, {read} of files, {cost['written_bytes']} written")

    keys = run.scaled(1_000_000)
    with (second_synod(run.synod, run.directory) as store,
          run.etcd_cluster(f"--cache-bytes={MIB}", f"--flush-bytes={4 * MIB}", size=1) as cluster):
        store.schedule(cluster, "--every=1h")
        fill(cluster, keys)
        # The first has the keys as changes, and the second as a base.
        for _ in range(2):
            cost = back_up(cluster)
            assert cost["read_bytes"] > 100 * keys
            run.say(f"all keys: {cost['read_bytes']} bytes in {cost['duration_ms']} ms")
        eventually(is_cheap)
        cluster.kill("n1")
        cluster.start("n1")
        eventually(is_cheap)
        destroy(cluster)
        store.restore(cluster)
        cluster.start("n1")
        assert cluster.run("get", "key/00000042") == "changed\n"
        assert cluster.run("get", "--prefix", "key/", "--count") == f"{keys}\n"


@pytest.mark.parametrize(("size", "batch"), [(100, 1000), (KIB, 1)])
def test_messages(run: Run, size: int, batch: int) -> None:
    """New messages cost at most 1.2 times their size, however many there are already. They do not compress."""
    with second_synod(run.synod, run.directory) as store, run.cluster(size=5, ports=("kafka",), user=None) as cluster:
        cluster.run("topic", "create", "events", "--partitions=10")
        store.schedule(cluster, "--every=1h")
        producer = library("confluent_kafka").Producer({"bootstrap.servers": cluster.brokers(),
                                                        "batch.num.messages": batch})
        for _ in range(9):
            for number in range(MIB // 2 // size):
                producer.produce("events", run.chance.randbytes(size), partition=number % 10)
            assert producer.flush(60) == 0
            cost = back_up(cluster)
            ratios = [cost[it] / (MIB // 2) for it in ("read_bytes", "written_bytes")]
            assert 1 < min(ratios) and max(ratios) <= 1.2, cost
        run.say(f"read {ratios[0]:.2f} and wrote {ratios[1]:.2f} times the size")


def test_files(run: Run) -> None:
    """A rename costs none of an object's bytes, an append only the new ones, and a new base none."""
    with (second_synod(run.synod, run.directory) as store,
          run.cluster("--test-cluster", size=1, ports=("s3", "webhdfs"), user=None) as cluster):
        web, first, more = webhdfs(cluster, "n1"), Content("first", 9 * MIB), Content("more", 100 * KIB)
        web.store(f"/{BUCKET}/new/log", first)
        store.schedule(cluster, "--every=30d")
        web.change("RENAME", f"/{BUCKET}/new", destination=f"/{BUCKET}/done")
        assert back_up(cluster)["read_bytes"] < 10 * KIB
        web.request("APPEND", f"/{BUCKET}/done/log", [more.whole()]).expect(200, "an append")
        assert more.size < back_up(cluster)["read_bytes"] < more.size + 10 * KIB
        cluster.run("cluster", "clock", "step", "25h")
        assert back_up(cluster)["read_bytes"] < 10 * KIB
        destroy(cluster)
        store.restore(cluster)
        cluster.flags.clear()
        cluster.start("n1")
        assert eventually(lambda: web.read(f"/{BUCKET}/done/log")) == first.whole() + more.whole()
        assert not web.exists(f"/{BUCKET}/new/log")

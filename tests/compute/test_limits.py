"""Queries that need more than the nodes give them, and members without the engine."""

import hashlib

import pytest

from tests.compute.tools import expect_refusal, rows_of, sql, store
from tests.harness import cargo
from tests.harness.checks import eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run
from tests.harness.s3 import MIB

pytestmark = pytest.mark.engine

NUMBERS = f"'s3://{BUCKET}/numbers.csv'"
COUNT = 3000
# The least that a node accepts.
MEMORY_BYTES_MIN = 32 * MIB
# Nine million distinct rows of 128 bytes, half of which do not compress. Wide rows reach the limits with less work.
PAIRS = f"SELECT concat(a.hash, b.hash) AS text FROM {NUMBERS} a, {NUMBERS} b"


def store_numbers(cluster: Cluster) -> None:
    """With hashes, because an unoptimized engine is slow to compute them."""
    rows = (f"{it},{hashlib.sha256(b'%d' % it).hexdigest()}" for it in range(COUNT))
    store(cluster, NUMBERS.strip("'"), "\n".join(["n,hash", *rows]).encode())


def expect_service(cluster: Cluster) -> None:
    """Every node serves on, and has removed the data of the failed job."""
    for node in cluster.members:
        cluster.run("put", "key", "value", at=node)
        expect(sql(cluster, f"SELECT count(DISTINCT n) FROM {NUMBERS}", at=node) == [[str(COUNT)]], "a wrong count")

    def is_clean() -> None:
        left = [path for path in cluster.directory.glob("n*/compute/**/*") if path.is_file()]
        expect(not left, f"temporary data is left: {left[:5]}")

    eventually(is_clean)


def check_spilling(cluster: Cluster) -> None:
    """The hash table does not fit, so the query runs again with a join that spills. The others spill at once."""
    many, expected = f"({PAIRS} WHERE b.n < 350)", [[str(COUNT * 350)]]
    # Each half has more than 64 MiB. Smaller partitions would fit, depending on how many run at once.
    ended = cluster.attempt("--output=csv", "sql", "SET datafusion.execution.target_partitions = 2; "
                            f"SELECT count(*) FROM {many} x JOIN {many} y USING (text)")
    expect(rows_of(ended.stdout) == expected and "--compute-memory-bytes, and runs again" in ended.stderr,
           f"a join beyond the memory limit: {ended.stdout}{ended.stderr}")
    for query in (f"SELECT max(place) FROM (SELECT rank() OVER (ORDER BY text) AS place FROM {many})",
                  f"SELECT count(*) FROM (SELECT DISTINCT text FROM {many})"):
        expect(sql(cluster, query) == expected, f"a wrong result of {query}")


@pytest.mark.timeout(1200)
def test_limits(run: Run) -> None:
    """A query beyond the limit of memory or disk names the limit, its value and its flag. The nodes go on."""
    memory, disk = 64 * MIB, 16 * MIB
    with run.cluster(f"--compute-memory-bytes={memory}", f"--compute-disk-bytes={disk}") as cluster:
        store_numbers(cluster)
        for query, flag, value in [
            (f"SELECT array_length(array_agg(text)) FROM ({PAIRS})", "--compute-memory-bytes", memory),
            (f"SELECT text FROM ({PAIRS}) ORDER BY text", "--compute-disk-bytes", disk),
            (f"SELECT text FROM ({PAIRS})", "--compute-disk-bytes", disk),
        ]:
            run.say(expect_refusal(cluster, ["sql", query], flag, str(value)))
            expect_service(cluster)
        line = expect_refusal(cluster, ["sql", f"SELECT 1 / n FROM {NUMBERS}"], "Divide by zero")
        expect("(" not in line, f"the error of a task shows its inner form: {line}")
        expect("written" not in line, f"the error of a query speaks of writing: {line}")
        logs = "".join(log.read_text() for log in cluster.directory.glob("*.log"))
        expect("Resources exhausted" in logs or "ResourcesExhausted" in logs, "no node logs the operator")
    for least in (memory, MEMORY_BYTES_MIN):
        with run.cluster(f"--compute-memory-bytes={least}") as cluster:
            store_numbers(cluster)
            check_spilling(cluster)


def test_engines(run: Run) -> None:
    """Members and clients without the engine are named, with the package to install."""
    count, plain = f"SELECT count(DISTINCT n) FROM {NUMBERS}", cargo.synod()

    def without_engine(cluster: Cluster, node: str) -> None:
        cluster.stop(node)
        # If it was the leader, the others elect one of themselves. Started at once, it could win again.
        eventually(lambda: cluster.run("member", "list"))
        cluster.launch(node, plain)
        cluster.await_ready(node)

    with run.cluster() as cluster:
        store_numbers(cluster)
        ended = cluster.attempt("sql", count, binary=plain)
        expect(ended.returncode != 0 and "synod-compute" in ended.stderr, f"a client without it: {ended.stderr}")
        without_engine(cluster, "n3")
        ended = cluster.attempt("--output=csv", "sql", count, at="n1")
        expect(str(COUNT) in ended.stdout and "on n3: install the package synod-compute" in ended.stderr,
               f"with a follower without it: {ended.stdout}{ended.stderr}")
        expect_refusal(cluster, ["sql", count], "synod-compute", at="n3")
        without_engine(cluster, "n2")

        def is_refused_by_the_leader() -> None:
            # The others elect one of themselves.
            cluster.stop("n1")
            eventually(lambda: cluster.run("member", "list"))
            cluster.start("n1")
            expect_refusal(cluster, ["sql", count], "the leader", "n2, n3", "synod-compute", at="n1")

        eventually(is_refused_by_the_leader)

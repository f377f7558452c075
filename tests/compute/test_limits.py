"""Queries that need more than the nodes give them, and members without the engine."""

import gzip
import hashlib

import pytest

from tests.compute.tools import IN_STAGES, expect_refusal, postgres_url, psql, rows_of, sql, store
from tests.harness import cargo
from tests.harness.checks import eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run
from tests.harness.s3 import MIB

pytestmark = pytest.mark.engine

NUMBERS = f"'s3://{BUCKET}/numbers.csv'"
COUNT = 3000
JOBS_MAX = 32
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


def nested(template: str, depth: int) -> str:
    text = "SELECT 1"
    for _ in range(depth):
        text = template.format(text)
    return text


def states_of_queries() -> dict[str, str]:
    """Queries beyond a limit, with their SQLSTATE."""
    numbers, pairs = NUMBERS.replace("'", '"'), PAIRS.replace("'", '"')
    cube = f"CUBE ({', '.join(f'n + {number}' for number in range(7))})"
    steps = "".join(f", t{at + 1} AS (SELECT n + 1 AS n FROM t{at} ORDER BY 1 LIMIT 5)" for at in range(40))
    return {
        f"SELECT array_length(array_agg(text)) FROM ({pairs}) p": "53200",
        "SELECT array_length(array_agg(repeat(a.typname || b.typname, 500))) FROM pg_type a, pg_type b": "53200",
        f"SELECT text FROM ({pairs}) p": "53100",
        f"SELECT text FROM ({pairs}) p ORDER BY text": "53100",
        "SELECT repeat('x', 1000000000)": "54000",
        f"SELECT generate_series(n, 10000000000) FROM {numbers}": "54000",
        f"SELECT repeat('x', 70000000) || hash FROM {numbers} WHERE n = 1": "54000",
        f'SELECT * FROM "s3://{BUCKET}/{"{a,b}" * 11}.csv"': "54000",
        f'SELECT * FROM "s3://{BUCKET}/wide.csv"': "54011",
        f'SELECT * FROM "s3://{BUCKET}/long.csv.gz"': "54000",
        "SELECT 1" + " + 1" * 5000: "54001",
        nested("SELECT * FROM ({}) t", 60): "54001",
        f"WITH t0 AS (SELECT n FROM {numbers}){steps} SELECT * FROM t40": "54001",
        "SELECT * FROM level33": "54001",
        f"SELECT count(*) FROM {numbers} GROUP BY {cube}, {cube}": "54001",
        f"SELECT hash ~ '(((a{{100}}){{100}}){{100}}){{100}}' FROM {numbers}": "54001",
        "WITH RECURSIVE r AS (SELECT oid FROM pg_am UNION ALL SELECT * FROM r) SELECT count(*) FROM r": "54001",
    }


def check_jobs_limit(cluster: Cluster) -> None:
    """A cursor keeps its job until it is read."""
    url = postgres_url(cluster)
    rows = "SELECT repeat('x', 1000) FROM generate_series(1, 30000)"
    cursors = [f"DECLARE c{number} CURSOR FOR {rows}" for number in range(JOBS_MAX + 1)]
    printed = psql(url, "BEGIN", *cursors)
    expect(printed.count("DECLARE CURSOR") == JOBS_MAX and "ERROR:  53300" in printed, printed)


@pytest.mark.timeout(1200)
def test_states(run: Run) -> None:
    """PostgreSQL's clients get the SQLSTATE of each limit, in one task and in stages, and their session goes on."""
    limits = [f"--compute-memory-bytes={64 * MIB}", f"--compute-disk-bytes={16 * MIB}"]
    with run.cluster(*limits, size=1, ports=("s3", "postgres")) as cluster:
        store_numbers(cluster)
        store(cluster, f"s3://{BUCKET}/wide.csv", b",".join([b"1"] * 20_000))
        store(cluster, f"s3://{BUCKET}/long.csv.gz", gzip.compress(b"text\n" + b"x" * 65 * MIB))
        # The views are stored from the top, because one that is too deep cannot be created.
        for level in range(34):
            sql(cluster, f"CREATE VIEW level{level} AS SELECT 1 AS n")
        for level in range(33, 0, -1):
            sql(cluster, f"CREATE OR REPLACE VIEW level{level} AS SELECT * FROM level{level - 1}")
        wrong = []
        for query, state in states_of_queries().items():
            printed = psql(postgres_url(cluster), query, IN_STAGES, query, "SELECT 'usable'")
            if printed.count(f"ERROR:  {state}") != 2 or not printed.endswith("usable\n"):
                wrong.append(f"{query[:100]}: {printed[:500]}")
        assert not wrong, "\n".join(wrong)
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster:
        check_jobs_limit(cluster)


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

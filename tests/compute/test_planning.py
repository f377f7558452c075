"""What planning costs and how it ends, the columns of USING, and WITH queries that run more than once."""

import contextlib
import random
import signal
import subprocess
import time
from collections.abc import Iterator

import pytest

from tests.compute.tools import IN_STAGES, expect_refusal, postgres_url, psql, psql_command, sql, store
from tests.harness.checks import eventually, expect, wait_for
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.processes import processor_seconds
from tests.harness.run import Run
from tests.sagas.tools import postgresql

pytestmark = pytest.mark.engine

ROW = f'"s3://{BUCKET}/row.csv"'
SALES = f'"s3://{BUCKET}/sales/"'

TABLES = """WITH
    a(x, k) AS (VALUES ('a1', 1), ('a2', 2), ('a0', NULL)),
    b(k, y) AS (VALUES (2, 'b2'), (3, 'b3'), (NULL, 'b0')),
    c(z, k, y) AS (VALUES ('c1', 1, 'b1'), ('c3', 3, 'b3'), ('c4', 4, 'b4')),
    f(k, w) AS (VALUES (1.0::float8, 'f1'), (2.5::float8, 'f2'))
"""
JOINS = ["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"]
# Each runs with each kind of join.
MERGING = [
    "SELECT * FROM a {} b USING (k) ORDER BY 1, 2, 3",
    "SELECT * FROM a NATURAL {} b WHERE k > 1 ORDER BY k",
    "SELECT k, a.k, b.k FROM a {} b USING (k) ORDER BY 1, 2, 3",
    "SELECT k, b.* FROM a {} b USING (k) ORDER BY 1, 2, 3",
    "SELECT k, count(*) FROM a {} b USING (k) GROUP BY k HAVING k <> 1 ORDER BY -k",
    "SELECT k FROM a {} b USING (k) ORDER BY b.k DESC, a.k",
    "SELECT -k AS k FROM a {} b USING (k) ORDER BY k",
    "SELECT DISTINCT ON (k) x FROM a {} b USING (k) ORDER BY k, x",
    "SELECT x, y, count(*) OVER (PARTITION BY k), sum(k) OVER (ORDER BY k) FROM a {} b USING (k) ORDER BY 1, 2",
    "SELECT * FROM a FULL JOIN b USING (k) {} c USING (y, k) ORDER BY 1, 2, 3, 4",
    "SELECT * FROM a {} (b FULL JOIN c USING (y, k)) USING (k) ORDER BY 1, 2, 3, 4",
    "SELECT * FROM a {} b USING (k) NATURAL FULL JOIN c ORDER BY 1, 2, 3, 4",
    "SELECT x, z FROM (SELECT * FROM a {} b USING (k) JOIN c ON c.k = a.k + 1) s(k, x, y, z, l, m) ORDER BY 1",
    "SELECT k, n FROM a {} b USING (k) JOIN (VALUES (2), (3)) v(n) ON n = k ORDER BY 1",
    "SELECT j.k, j.y FROM (a {} b USING (k)) j ORDER BY 1, 2",
    "SELECT k, (SELECT count(*) FROM (VALUES (1), (2), (3)) v(n) WHERE n < k) FROM a {} b USING (k) ORDER BY 1",
    "SELECT k, (SELECT max(k) FROM c) FROM a {} b USING (k) ORDER BY 1",
    "SELECT k, (SELECT max(k) FROM a NATURAL {} b) FROM c ORDER BY 1",
    "SELECT k, n FROM a {} b USING (k), LATERAL (SELECT k + 1 AS n) l ORDER BY 1",
    "SELECT k / 2 FROM a {} f USING (k) ORDER BY 1",
    "SELECT * FROM (SELECT * FROM a {} b USING (k)) s JOIN c USING (k) ORDER BY 1",
]

# In each, two runs of `t` could differ. The answer is 0 if they do not.
DIFFERENCE = "SELECT count(*) FROM (SELECT * FROM t EXCEPT SELECT * FROM t) d"
REPEATED = [
    f"SELECT shop, sum(amount) AS s, avg(amount) AS a FROM {SALES} GROUP BY shop",
    f"SELECT stddev(amount) AS s, corr(amount, id) AS c, sum(DISTINCT amount) AS d FROM {SALES}",
    f"SELECT id FROM {SALES} LIMIT 10",
    f"SELECT id FROM {SALES} ORDER BY shop OFFSET 1000",
    f"SELECT DISTINCT ON (shop) shop, id FROM {SALES}",
    f"SELECT id, row_number() OVER (ORDER BY shop) AS n FROM {SALES}",
    f"SELECT id, sum(amount) OVER (ORDER BY shop) AS s, first_value(id) OVER (ORDER BY shop) AS f FROM {SALES}",
    f"SELECT shop, string_agg(id::text, ',') AS ids, array_agg(amount) AS amounts FROM {SALES} GROUP BY shop",
]


@contextlib.contextmanager
def one_node(run: Run) -> Iterator[Cluster]:
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster:
        store(cluster, ROW.strip('"'), b"name,n\nabc,1\n")
        yield cluster


def nested(template: str, innermost: str, depth: int) -> str:
    for _ in range(depth):
        innermost = template.replace("@", innermost)
    return innermost


def doubling_queries(depth: int) -> str:
    steps = "".join(f", t{at + 1} AS (SELECT n FROM t{at} UNION ALL SELECT n FROM t{at})" for at in range(depth))
    return f"WITH t0 AS (SELECT n FROM {ROW}){steps} SELECT count(*) FROM t{depth}"


@pytest.mark.smoke
def test_main_points(run: Run) -> None:
    with one_node(run) as cluster:
        assert sql(cluster, f"SELECT {nested('''replace(@, 'b', 'x')''', 'name', 45)} FROM {ROW}") == [["axc"]]
        assert sql(cluster, f"{TABLES} SELECT * FROM a FULL JOIN b USING (k) WHERE k = 3") == [["3", "", "b3"]]
        expect_refusal(cluster, ["sql", doubling_queries(40)], "too complex")
        expect_refusal(cluster, ["sql", "WITH t AS (SELECT random()) SELECT * FROM t a, t b"], "is not supported")


def test_nesting(run: Run) -> None:
    """Ordinary nesting gives its row, and what would double at each level is refused."""
    answered = {
        nested("coalesce(@, 0)", "n", 40): "1",
        nested("coalesce(@, 1 / (n - 1))", "n", 40): "1",
        nested("coalesce(nullif(@, 5), 0)", "n", 20): "1",
        nested("CASE WHEN n > 0 THEN upper(@) ELSE 'z' END", "name", 20): "ABC",
        nested("CASE n WHEN 1 THEN 1 + @ WHEN 2 THEN 0 END", "n", 15): "16",
        nested("CASE WHEN @ = 1 THEN 1 ELSE 0 END", "n", 20): "1",
        nested("CASE WHEN @ > 0 THEN n ELSE 0 END", "n", 16): "1",
        nested("CASE WHEN @ THEN n > 0 ELSE n < 0 END", "n = 1", 20): "t",
        nested("(@ || 'x')", "name", 30): "abc" + "x" * 30,
    }
    refused = [
        f"SELECT {nested('CASE WHEN n > 0 THEN abs(@) END', 'n', 22)} FROM {ROW}",
        f"SELECT {nested('(@ BETWEEN false AND true)', '(n = 1)', 40)} FROM {ROW}",
        f"SELECT count(*) FROM {ROW} GROUP BY CUBE ({', '.join(f'n + {number}' for number in range(40))})",
        doubling_queries(40),
    ]
    with one_node(run) as cluster:
        url = postgres_url(cluster)
        for expression, value in answered.items():
            printed = psql(url, f"SELECT {expression} FROM {ROW}")
            expect(printed.splitlines()[-1] == value, f"{expression[:100]}: {printed[:500]}")
        for column, last in [("n + n", 2**30), ("CASE WHEN n > 0 THEN n ELSE -n END", 1)]:
            steps = "".join(f", t{at + 1} AS (SELECT {column} AS n FROM t{at})" for at in range(30))
            query = f"WITH t0 AS (SELECT n FROM {ROW}){steps} SELECT n FROM t30 WHERE n > 0 ORDER BY n"
            assert sql(cluster, query) == [[str(last)]]
        for query in refused:
            printed = psql(url, query)
            expect("ERROR:  54001" in printed, f"{query[:100]}: {printed[:500]}")
        growing = nested(f"replace(@, 'a', '{'a' * 1000}')", "'a'", 5)
        assert "ERROR:  54000" in psql(url, f"SELECT length({growing})")


def is_busy(cluster: Cluster) -> bool:
    before = processor_seconds(cluster.processes["n1"])
    time.sleep(2)
    return processor_seconds(cluster.processes["n1"]) - before > 0.3


def test_cancellation(run: Run) -> None:
    """Long planning leaves room for others, and ends with a timeout, a cancellation or a lost client."""
    # The optimizer computes each constant.
    costly = "SELECT " + ", ".join(f"length(md5(repeat('x', {50_000_000 + at}))) AS c{at}" for at in range(1500))
    with one_node(run) as cluster:
        url = postgres_url(cluster)
        assert "ERROR:  57014" in psql(url, "SET statement_timeout = '1s'", costly)
        wait_for("the planning has ended", lambda: not is_busy(cluster))
        for ending, count in [(signal.SIGINT, 1), (signal.SIGKILL, 8)]:
            with contextlib.ExitStack() as stack:
                clients = [stack.enter_context(subprocess.Popen(psql_command(url, costly))) for _ in range(count)]
                for client in clients:
                    stack.callback(client.send_signal, ending)
                wait_for("the planning has begun", lambda: is_busy(cluster))
                assert psql(url, "SELECT 1") == "1\n"
                assert all(client.poll() is None for client in clients)
            eventually(lambda: expect(not is_busy(cluster), "the planning goes on"), seconds=30)


def test_merged_columns(run: Run) -> None:
    queries = [TABLES + query.format(join) for query in MERGING for join in JOINS]
    with one_node(run) as cluster, postgresql(cluster.directory) as judge:
        wrong = []
        for query in queries:
            printed, expected = (psql(url, r"\pset tuples_only off", query) for url in (postgres_url(cluster), judge))
            if printed != expected:
                wrong.append(f"{query.removeprefix(TABLES)}\n{printed}PostgreSQL:\n{expected}")
        assert not wrong, "\n".join(wrong)
        assert "ERROR:  42702" in psql(postgres_url(cluster), f"{TABLES} SELECT k FROM a JOIN b USING (k), c")


def test_repeated_queries(run: Run) -> None:
    numbers = random.Random(1)
    with one_node(run) as cluster:
        for file in range(6):
            rows = (f"{file * 500 + row},{row % 7},{numbers.random() * 10 ** (row % 9):e}" for row in range(500))
            store(cluster, f"s3://{BUCKET}/sales/{file}.csv", "\n".join(["id,shop,amount", *rows]).encode())
        best = f"SELECT shop FROM {SALES} GROUP BY shop ORDER BY sum(amount) DESC LIMIT 1"
        for settings in ("", IN_STAGES):
            for query in REPEATED:
                expect(sql(cluster, f"{settings}WITH t AS ({query}) {DIFFERENCE}") == [["0"]], query)
            report = f"WITH t AS ({REPEATED[0]}) SELECT shop FROM t WHERE s = (SELECT max(s) FROM t)"
            assert sql(cluster, settings + report) == sql(cluster, best)
        # Added from left to right, these give 0.
        floats = "(VALUES (1e100::float8), (1::float8), (-1e100::float8)) v(x)"
        total = f"WITH t AS (SELECT sum(x) AS s FROM {floats}) SELECT a.s = 1 AND b.s = 1 FROM t a, t b"
        assert psql(postgres_url(cluster), total) == "t\n"
        sql(cluster, "CREATE VIEW drawn AS SELECT random() AS r")
        assert sql(cluster, "SELECT count(*) FROM drawn a, drawn b") == [["1"]]
        expect_refusal(cluster, ["sql", f"WITH t AS (SELECT * FROM drawn) {DIFFERENCE}"], "random()", "not supported")

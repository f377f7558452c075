"""One dialect for `synod sql`, views and PostgreSQL's protocol, and the definitions of release 0.5 in it."""

import itertools
import tarfile
from typing import Any

import pytest

from tests.compute.tools import expect_refusal, postgres_url, psql, sql, store
from tests.harness.cargo import PREVIOUS_RELEASE, release
from tests.harness.checks import eventually
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.paths import TESTS
from tests.harness.run import Run
from tests.sagas.tools import postgresql, psycopg

pytestmark = pytest.mark.engine

# Each expression with its value as text, over the row (a, doc) = (-1, '{"type": "buy"}').
EXPRESSIONS = {
    "(2 ^ 3)::int": "8", "(-2 ^ 2)::int": "4", "(2 ^ 3 ^ 2)::int": "64", "5 # 3": "6", "1 | 2 & 4": "0", "~1 + 2": "-4",
    "@ a": "1", "a*-1": "1", "a>=-1 AND a=-1 AND NOT a<-1": "true", "16777217::float::bigint": "16777217",
    "doc ->> 'type' || ':' || a": "buy:-1", "doc ->> 'type' = 'buy'": "true", "doc ->> 'type' IN ('buy')": "true",
    "doc ->> 'type' LIKE 'b%'": "true", "'a' || 1 + 2": "a3", "a IS DISTINCT FROM 2 AND false": "false",
    "a ISNULL": "false", "NOT EXISTS (SELECT 1) IS NULL": "true", r"E'a\';' || $x$;'$x$": "a';;'", "'a'\n'b'": "ab",
    "('{1,2}'::int[])[2]": "2", r"encode('\x4142'::bytea, 'hex')": "4142", "format('%s-%L', a, 'b')": "-1-'b'",
    "pg_catalog.upper(current_schema)": "PUBLIC", "1 /*! + 1 */": "1",
}
ROW = """(VALUES (-1, '{"type": "buy"}')) AS t (a, doc)"""
ADDITIONS = {
    "SELECT * EXCEPT (a) FROM (VALUES (1, 2)) AS t (a, b)": "2",
    "SELECT * REPLACE (a + 1 AS a) FROM (VALUES (1)) AS t (a)": "2",
    "SELECT [1, 2][2]": "2", "SELECT {'a': 2}['a']": "2", "SELECT 2::double::int": "2",
    "SELECT `a` FROM (VALUES (1), (2)) AS t (a) QUALIFY row_number() OVER (ORDER BY a) = 2": "2",
    "SELECT first_value(a) IGNORE NULLS OVER () FROM (VALUES (2)) AS t (a)": "2",
    f"SELECT n FROM read_csv('s3://{BUCKET}/n.csv', header => true)": "2",
    f"SELECT y FROM (SELECT a.*, b.y FROM 's3://{BUCKET}/n.csv' a, (SELECT 2 AS y) b) AS s": "2",
    "SELECT s.value FROM generate_series(2, 2) AS s": "2", "SELECT s FROM generate_series(2, 2) AS s": "2",
    "SELECT value FROM generate_series(2, 2) AS s": "2",
    "WITH t AS MATERIALIZED (SELECT count(*) FROM (VALUES (1), (2)) AS v) SELECT count FROM t": "2",
}

INTEGER_OPERATORS = ["+", "-", "*", "/", "%", "^", "&", "|", "#", "<<", ">>", "||", "=", "<"]
BOOLEAN_OPERATORS = ["=", "<>", "<", "AND", "OR", "IS DISTINCT FROM", "IS NOT DISTINCT FROM"]
BOOLEAN_SUFFIXES = ["IS NULL", "IS NOT TRUE", "NOTNULL", "IN (false)", "NOT IN (true)", "BETWEEN false AND false"]
TEXT_OPERATORS = ["||", "LIKE", "NOT LIKE", "~", "~~", "=", "<"]


@pytest.mark.smoke
def test_one_meaning(run: Run) -> None:
    """A query has the same rows in `synod sql`, in a view, in `COPY` and in psql."""
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster:
        store(cluster, f"s3://{BUCKET}/n.csv", b"n\n2\n")
        columns = ", ".join(f"({text})::text AS c{number}" for number, text in enumerate(EXPRESSIONS))
        query, values = f"SELECT {columns} FROM {ROW}", list(EXPRESSIONS.values())
        assert sql(cluster, query) == [values]
        assert sql(cluster, f"CREATE VIEW v AS {query}; SELECT * FROM v") == [values]
        sql(cluster, f"COPY ({query}) TO 's3://{BUCKET}/v.parquet'")
        assert sql(cluster, f"SELECT * FROM 's3://{BUCKET}/v.parquet'") == [values]
        url = postgres_url(cluster)
        assert psql(url, query, "SELECT * FROM v") == 2 * ("|".join(values) + "\n")
        for addition, value in ADDITIONS.items():
            assert sql(cluster, addition) == [[value]], addition
            assert psql(url, f"CREATE OR REPLACE VIEW w AS {addition}", "SELECT * FROM w") == f"CREATE VIEW\n{value}\n"

        unnamed = "SELECT count(*), sum(a), sum(a + 1), 1 FROM (VALUES (1)) AS t (a)"
        assert header(cluster, f"CREATE VIEW names AS {unnamed}; SELECT * FROM names") == "count,sum,sum_3,?column?"
        assert header(cluster, unnamed).startswith("count(*),sum(t.a),")


def header(cluster: Cluster, query: str) -> str:
    return cluster.run("--output=csv", "sql", query).splitlines()[0]


def operator_pairs() -> list[str]:
    """Expressions whose value or validity depends on which of two operators binds more tightly."""
    def pairs(operators: list[str], first: str, second: str, third: str) -> list[str]:
        return [f"{first} {left} {second} {right} {third}" for left, right in itertools.product(operators, repeat=2)]

    found = pairs(INTEGER_OPERATORS, "7", "3", "2") + pairs(TEXT_OPERATORS, "'ab'", "'a'", "'b'")
    found += [f"{sign} 7 {operator} 2" for sign in "-~@" for operator in INTEGER_OPERATORS]
    found += [f"7 {operator} 2 {test}" for operator in INTEGER_OPERATORS for test in ("IN (9)", "BETWEEN 2 AND 6")]
    for first, second, third in (("false", "false", "true"), ("true", "NULL::bool", "false")):
        found += pairs(BOOLEAN_OPERATORS, first, second, third)
        found += [f"NOT {first} {operator} {second}" for operator in BOOLEAN_OPERATORS]
        found += [f"{first} {operator} {second} {suffix}"
                  for operator, suffix in itertools.product(BOOLEAN_OPERATORS, BOOLEAN_SUFFIXES)]
    return found


def value_of(connection: Any, expression: str) -> Any:
    return connection.execute(f"SELECT {expression}").fetchone()[0]


def test_precedence(run: Run) -> None:
    """Each pair of operators that PostgreSQL accepts has its value."""
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster, postgresql(run.directory) as judge_url:
        ours, judge = (psycopg().connect(url, autocommit=True) for url in (postgres_url(cluster), judge_url))
        expected = {}
        for expression in operator_pairs():
            try:
                expected[expression] = value_of(judge, expression)
            except psycopg().Error:
                continue
        assert len(expected) > 300
        found = {expression: value_of(ours, expression) for expression in expected}
        assert {text: (found[text], value) for text, value in expected.items()
                if found[text] != (pytest.approx(value) if isinstance(value, float) else value)} == {}
        for nested in ("position(" * 40 + "'a' IN 'b'", "2" + " ^ 1" * 4000):
            expect_refusal(cluster, ["sql", f"SELECT {nested}"])


# The views in the sample, with their rows.
OLD_VIEWS = {
    "above": ["5"], "bits": ["1", "5", "5", "1", "it''s"], "floats": ["Float32", "Float64", "16777216"],
    "labels": ["buy:1", "false"], "money": ["true"], "typed": ["Float32", "Float64"],
    "unnamed": ["1", "3.0", "2", "b", "1"],
}
OLD_NAMES = "count(*),sum(t.n * Float64(1.5)),max(t.n),max(doc ->> 'a'),Int64(2) BIT_XOR Int64(3)"


def test_definitions_of_release_5(run: Run) -> None:
    """They keep their `^`, their `FLOAT` and their columns' names, and get the corrected numbers and JSON."""
    with tarfile.open(TESTS / "formats" / "samples" / "definitions-5.tar.xz") as sample:
        sample.extractall(run.directory, filter="data")
    with run.nodes(size=1, ports=("s3", "postgres")) as cluster:
        cluster.run("backup", "restore", str(run.directory / "backup"), "--name=n1", "--data-dir=n1",
                    f"--consensus={run.consensus}", f"--initial-advertise-peer-urls={cluster.peer_url('n1')}")
        cluster.start("n1")
        eventually(lambda: sql(cluster, "SELECT * FROM above, shares, unnamed"))

        def check_all() -> None:
            assert {name: sql(cluster, f"SELECT * FROM {name}")[0] for name in OLD_VIEWS} == OLD_VIEWS
            assert header(cluster, "SELECT * FROM unnamed") == OLD_NAMES
            assert [row[1] for row in sql(cluster, "DESCRIBE shares")] == ["Int64", "Float32", "Float32"]

        check_all()
        repeated = "CREATE VIEW above AS SELECT bits.a ^ 4 AS a FROM bits; SELECT * FROM above"
        assert sql(cluster, repeated) == [["5"]]
        sql(cluster, "ALTER VIEW bits RENAME TO moved; ALTER VIEW moved RENAME TO bits")
        check_all()
        for name in [*OLD_VIEWS, "shares"]:
            shown = sql(cluster, f"SHOW CREATE TABLE {name}")[0][1]
            sql(cluster, shown)
            sql(cluster, shown.replace("CREATE", "CREATE OR REPLACE", 1))
        check_all()
        assert sql(cluster, repeated.replace("CREATE", "CREATE OR REPLACE").replace("*", "a::int")) == [["1"]]


def test_before_the_upgrade(run: Run) -> None:
    """While release 0.5 may be a member, the cluster stores only what that release reads in the same way."""
    with run.nodes(size=1, ports=("s3",)) as cluster:
        cluster.launch("n1", release(PREVIOUS_RELEASE))
        cluster.await_ready("n1")
        cluster.await_files()
        cluster.stop("n1")
        cluster.start("n1")
        eventually(lambda: sql(cluster, "CREATE VIEW plain AS SELECT count(*), 1 IS DISTINCT FROM 2 AND true AS b"))
        sql(cluster, "ALTER VIEW plain RENAME TO renamed")
        misread = ["2 ^ 3", "1::float", "1 | 2 & 4", "'{}' ->> 'a' || 'b'", "'{1}'::int[]"]
        for expression in misread:
            expect_refusal(cluster, ["sql", f"CREATE VIEW v AS SELECT {expression} AS a"], "cluster version 6")
        expect_refusal(cluster, ["sql", "BEGIN; DROP VIEW renamed; COMMIT"], "cluster version 6")

        cluster.stop("n1")
        cluster.launch("n1", release(PREVIOUS_RELEASE))
        cluster.await_ready("n1")
        eventually(lambda: cluster.run("backup", "create", "read-by-the-release", binary=cluster.binaries["n1"]))
        cluster.stop("n1")
        cluster.start("n1")
        eventually(lambda: cluster.run("cluster", "upgrade"))
        for expression in misread:
            eventually(lambda: sql(cluster, f"CREATE OR REPLACE VIEW v AS SELECT {expression} AS a"))  # noqa: B023
        assert header(cluster, "SELECT * FROM renamed") == "count(*),b"

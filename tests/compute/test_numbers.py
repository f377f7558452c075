"""Exact numbers and floats, against PostgreSQL's results and types."""

import decimal
import fractions
import math
import random
from typing import Any

import pytest

from tests.compute.tools import SOURCES, duckdb, expect_refusal, postgres_judge, postgres_url, sql
from tests.harness.cluster import BUCKET
from tests.harness.run import Run
from tests.sagas.tools import psycopg

pytestmark = pytest.mark.engine

TABLE = """SELECT id::int AS id, g::int AS g, big::bigint AS big, price::numeric(10, 2) AS price, f::float8 AS f,
    r::real AS r, amount FROM (VALUES
    (1, 1, 30, '1.50', '0.1', '0.1', '100'), (2, 1, 10, '3.00', '0', '2.5', '75.5'),
    (3, 2, 7, '3.10', '12.5', '0.2', '1e2'), (4, 3, 40, '4.10', '2', NULL, '0.001'),
    (5, NULL, NULL, NULL, NULL, '7', NULL), (6, 3, 12, '3.00', '3', '1', '-19.99')
    ) AS given (id, g, big, price, f, r, amount)"""
FAILS = "an error of the data"


def result(connection: Any, query: str) -> object:
    """The sorted rows, whose values compare equal if their kinds do too."""
    try:
        rows = connection.execute(query).fetchall()
    except psycopg().DataError:
        return FAILS
    except psycopg().Error as error:
        return str(error)
    return sorted(([comparable(value) for value in row] for row in rows), key=repr)


def comparable(value: object) -> object:
    if isinstance(value, decimal.Decimal):
        return "numeric", fractions.Fraction(value)
    if isinstance(value, float) and math.isfinite(value):
        return "float", f"{value:.13g}"
    if isinstance(value, list):
        return [comparable(element) for element in value]
    return value


def differences(run: Run, queries: list[str], in_stages: bool) -> list[str]:
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster, postgres_judge(run.directory) as url:
        sql(cluster, f"COPY ({TABLE}) TO 's3://{BUCKET}/t.parquet'")
        sql(cluster, f"CREATE VIEW t AS SELECT * FROM 's3://{BUCKET}/t.parquet'")
        synod, judge = (psycopg().connect(it, autocommit=True) for it in (postgres_url(cluster), url))
        judge.execute("SET TimeZone = 'UTC'")
        judge.execute(f"CREATE TABLE t AS {TABLE}")
        if in_stages:
            synod.execute("SET datafusion.execution.target_partitions = 3")
        results = [(query, result(synod, query), result(judge, query)) for query in queries]
    return [f"{query}\n    {found}\n    {right}" for query, found, right in results if found != right]


@pytest.mark.parametrize("in_stages", [pytest.param(False, marks=pytest.mark.smoke), True])
def test_values(run: Run, in_stages: bool) -> None:
    """Literals, sums, quotients, functions and unions have PostgreSQL's digits and kinds of types."""
    lines = (SOURCES / "numbers.sql").read_text().splitlines()
    wrong = differences(run, [line for line in lines if line and not line.startswith("--")], in_stages)
    assert not wrong, "\n".join(wrong)


def random_number(chance: random.Random) -> str:
    whole = chance.randrange(10 ** chance.choice([0, 1, 2, 3, 4, 5, 8, 9]))
    fraction = "".join(chance.choices("0001599", k=chance.choice([1, 2, 2, 3, 6])))
    return f"({chance.choice(['', '', '-'])}{whole}.{fraction})"


def random_pattern(chance: random.Random) -> str:
    whole = chance.choice(["9", "0", "999", "990", "099", "000", "9,999", "999,990", "9G999G999", "0,000", "9 999"])
    fraction = chance.choice(["", "", ".9", ".0", ".99", ".00", ".09", ".90", "D999"])
    signed = chance.choice(["{}"] * 6 + ["S{}", "{}S", "MI{}", "{}MI", "SG{}", "{}SG", "{}PR", "PL{}", "{}PL", "L{}"])
    with_text = chance.choice(["{}", "{}", "${}", '{}" EUR"', "{}%"])
    return chance.choice(["", "FM"]) + with_text.format(signed.format(whole + fraction))


def test_random_operands(run: Run) -> None:
    """Quotients, roots, logarithms, powers and patterns have PostgreSQL's digits for operands of all sizes."""
    forms = ["{a} / (abs({b}) + 0.001)", "sqrt(abs({a}))", "ln(abs({a}) + 0.001)", "log(abs({a}) + 0.001)",
             "exp({a} % 20)", "power(abs({a} % 9) + 0.1, {b} % 7)", "power({a} % 9, 3)", "{a}::float8::numeric",
             "to_char({a}, '{pattern}')", "to_char({a} % 100, '{pattern}')", "to_char({a} % 1, '{pattern}')",
             "to_char(({a} % 100)::float8, '{pattern}')"]
    queries = []
    for _ in range(run.scaled(300)):
        a, b = random_number(run.chance), random_number(run.chance)
        queries.append("SELECT " + ", ".join(forms).format(a=a, b=b, pattern=random_pattern(run.chance)))
    wrong = differences(run, queries, in_stages=False)
    assert not wrong, "\n".join(wrong[:10])


def test_outputs(run: Run) -> None:
    """A NUMERIC has no trailing zeros in any text, stays a number in JSON, and has a usual scale in Parquet."""
    query = "SELECT 1 / 8.0 AS share, ARRAY[1 / 4.0] AS shares"
    with run.cluster(size=1) as cluster:
        assert sql(cluster, query) == [["0.125", "[0.25]"]]
        assert " 0.125 | [0.25]\n" in cluster.run("sql", query)
        assert '"share":0.125,"shares":[0.25]' in cluster.run("--output=json", "sql", query)
        for name in ("n.json", "n.parquet"):
            sql(cluster, f"COPY ({query}) TO 's3://{BUCKET}/{name}'")
        sql(cluster, f"COPY (SELECT 1 / 8.0 AS share, 1 / 4.0 AS k) TO 's3://{BUCKET}/n' "
                     "STORED AS CSV PARTITIONED BY (k)")
        assert cluster.run("files", "get", f"s3://{BUCKET}/n/k=0.25/part-00000.csv", "-") == "share\n0.125\n"
        assert cluster.run("files", "get", f"s3://{BUCKET}/n.json", "-") == '{"share":0.125,"shares":[0.25]}\n'
        cluster.run("files", "get", f"s3://{BUCKET}/n.parquet", str(run.directory / "n.parquet"))
    read = duckdb(f"SELECT typeof(share), share = 0.125, typeof(shares) FROM '{run.directory}/n.parquet'")
    assert read == [["DECIMAL(38,18)", True, "DECIMAL(38,18)[]"]]


def test_beyond_postgres(run: Run) -> None:
    """Whole decimals serve as integers, and texts compare as numbers. What has no exact result is refused."""
    numbers = "(VALUES (3::bigint), (4)) AS numbers (n)"
    expected = {
        f"SELECT repeat('x', sum(n)), repeat('x', sum(n) / 2), DATE '2025-01-01' + sum(n), sum(n) & 5 FROM {numbers}":
            [["xxxxxxx", "xxx", "2025-01-08", "5"]],
        "SELECT amount FROM (VALUES ('50.04'), ('50'), ('7')) AS orders (amount) WHERE amount > 50.0": [["50.04"]],
        "SELECT 12 AS code UNION SELECT '007' UNION ALL SELECT 1.5 UNION ALL SELECT upper('a') ORDER BY 1":
            [["007"], ["1.5"], ["12"], ["A"]],
        f"SELECT median(n / 2.0), approx_percentile_cont(1.0) WITHIN GROUP (ORDER BY n * 0.5) FROM {numbers}":
            [["1.75", "2.0"]],
    }
    refused = {
        "SELECT 99999999999999999999999999999999999999 + 1": "more than 38 digits",
        "SELECT 1e30 * 1e30": "more than 38 digits",
        "SELECT 1e40 + 1": "more than 38 digits",
        "SELECT 1e-15 / 3e15": "more than 38 digits",
        "SELECT 2.0 ^ 1e30": "more than 38 digits",
        f"SELECT sum(n * 1e27 / 3) FROM {numbers}": "round them first",
        "SELECT 'NaN'::numeric": "not supported",
        f"SELECT 'mean: ' || avg(n) FROM {numbers}": "round(x, 2)",
        f"SELECT repeat('x', half) FROM (SELECT sum(n) / 2 AS half FROM {numbers})": "in place of an integer",
        f"SELECT sum(CASE WHEN n > 9 THEN 1.50 ELSE 0 END)::text FROM {numbers}": "different scales",
        "SELECT to_char(12, 'RN')": "RN",
    }
    with run.cluster(size=1) as cluster:
        assert {query: sql(cluster, query) for query in expected} == expected
        for query, part in refused.items():
            expect_refusal(cluster, ["sql", query], part)

"""Queries of many forms over several files, as one task and in stages, against DuckDB's answers."""

import json
import pathlib
import subprocess
from typing import Any

import pytest

from tests.compute.tools import IN_STAGES, SOURCES, duckdb, expect_refusal, postgres_url, rows_of, sql, store
from tests.harness.checks import Failed, expect, in_parallel
from tests.harness.cluster import BUCKET, REFUSED
from tests.harness.run import Run

pytestmark = pytest.mark.engine

QUERIES = [SOURCES / "answers.sql", SOURCES / "functions.sql"]
# The number of files of each table, and of rows in a file.
TABLES = {"t": (7, 60), "u": (4, 10)}


def write_tables(run: Run) -> pathlib.Path:
    """Every column but `id` has NULLs and duplicates."""
    def maybe(value: object) -> str:
        return "NULL" if run.chance.random() < 0.12 else repr(value)

    statements = []
    for table, (files, rows) in TABLES.items():
        (run.directory / "tables" / table).mkdir(parents=True)
        for file in range(files):
            values = ", ".join(f"({file * rows + row}, {maybe(run.chance.randrange(30))}, "
                               f"{maybe(run.chance.choice('abcde'))}, {maybe(run.chance.randrange(-100, 100))})"
                               for row in range(rows))
            statements.append(f"COPY (SELECT * FROM (VALUES {values}) v(id, a, g, x)) "
                              f"TO '{run.directory}/tables/{table}/{file}.parquet'")
    duckdb(";".join(statements))
    return run.directory / "tables"


def views(directory: str) -> str:
    return "".join(f"CREATE TEMPORARY VIEW {it} AS SELECT * FROM '{directory}/{it}/*.parquet'; " for it in TABLES)


def comparable(rows: list[list[Any]]) -> list[str]:
    return sorted(map(json.dumps, rows))


def test_answers(run: Run) -> None:
    """Subqueries with NULLs, joins without equality, set operations and windows return DuckDB's rows."""
    queries = [line for path in QUERIES for line in path.read_text().splitlines() if line and not line.startswith("--")]
    queries.append(f"SELECT id{' + a - x' * 50} AS v, (x::double{' + a' * 60})::int AS w FROM u")
    tables = write_tables(run)
    with run.cluster() as cluster:
        store(cluster, f"s3://{BUCKET}/", tables)

        def differences(query: str) -> list[Failed]:
            expected, found = comparable(duckdb(views(str(tables)) + query)), []
            for settings in ("", IN_STAGES):
                ended = cluster.attempt("--output=csv", "sql", settings + views(f"s3://{BUCKET}") + query)
                rows = comparable([[parsed(it) for it in row] for row in rows_of(ended.stdout)])
                if ended.returncode != 0 or rows != expected:
                    text = f"{settings}{query}: {len(rows)} rows, DuckDB {len(expected)}; {ended.stderr[:300]}"
                    found.append(Failed(text))
            return found

        wrong = [line for lines in in_parallel(differences, queries, 2) for line in lines]
        expect(not wrong, "\n".join(map(str, wrong)))
        run.say(f"{len(queries)} queries")
        seconds = "CREATE VIEW v AS SELECT extract(second FROM TIMESTAMP '2025-01-01 10:00:02.5') AS s; "
        expect(sql(cluster, seconds + "SELECT s FROM v") == [["2.500000"]], "a view's seconds lack their fraction")
        expect_refusal(cluster, ["sql", "SELECT repeat('x', s) FROM v"], "in place of an integer")
        category = "(SELECT arrow_cast('abc', 'Dictionary(Int8, Utf8)') AS tag) t"
        expect(sql(cluster, f"SELECT - length(tag) FROM {category}") == [["-3"]], "a category's length has no sign")
        table = f"'s3://{BUCKET}/t/'"
        expect(sql(cluster, "SELECT [1, 2], {'a': 1}") == [["[1, 2]", "{a: 1}"]], "CSV lacks lists or structs")
        expect_refusal(cluster, ["sql", f"SELECT count(*) FROM {table} TABLESAMPLE (1 PERCENT)"], "TABLESAMPLE")
        line = expect_refusal(cluster, ["sql", f"SELECT 1 / id FROM {table}"], "Divide by zero")
        expect("damaged" not in line, f"a division by zero blames the file: {line}")


def test_small_joins_in_stages(run: Run) -> None:
    """Sorts, aggregates and windows above a join of single small files get all its rows, for each kind of join."""
    tables = write_tables(run)
    joins = [f"FROM {left} l {kind} JOIN {right} r ON l.a = r.a" for kind in ("INNER", "LEFT", "FULL")
             for left, right in ("ut", "tu")]
    joins += [f"FROM u l WHERE {test} (SELECT 1 FROM t WHERE t.a = l.a)" for test in ("EXISTS", "NOT EXISTS")]
    joins.append("FROM u l CROSS JOIN (VALUES ('a'), ('b')) m (g) LEFT JOIN t r ON l.a = r.a AND m.g = r.g")
    forms = ("SELECT l.id {} ORDER BY 1", "SELECT count(*) {}", "SELECT l.g, count(*) {} GROUP BY 1 ORDER BY 1",
             "SELECT l.id, rank() OVER (ORDER BY l.id) {} ORDER BY 1")
    local_views = views(str(tables)).replace("*.parquet", "0.parquet")
    stored_views = views(f"s3://{BUCKET}").replace("*.parquet", "0.parquet")
    wrong = []
    with run.cluster(size=1) as cluster:
        store(cluster, f"s3://{BUCKET}/", tables)
        for query in (form.format(join) for form in forms for join in joins):
            expected = duckdb(local_views + query)
            for settings in (IN_STAGES, "SET datafusion.execution.target_partitions = 1; "):
                rows = sql(cluster, settings + stored_views + query)
                if [[parsed(field) for field in row] for row in rows] != expected:
                    wrong.append(Failed(settings + query))
    assert not wrong, "\n".join(map(str, wrong))


def test_order_above_swapped_joins(run: Run) -> None:
    """Once a stage has shown a join's build side to be the larger one, the sides are swapped. Its rows stay sorted."""
    ids = list(range(12))
    run.chance.shuffle(ids)
    (run.directory / "tables").mkdir()
    (run.directory / "tables" / "t.csv").write_text("id,g\n" + "".join(f"{it},{it % 3}\n" for it in ids))
    joined = f"FROM 's3://{BUCKET}/t.csv' l RIGHT JOIN 's3://{BUCKET}/t.csv' r ON l.g = r.g"
    ranks = f"SELECT r.id, dense_rank() OVER (ORDER BY r.id) AS place {joined}"
    with run.cluster(size=1) as cluster:
        store(cluster, f"s3://{BUCKET}/", run.directory / "tables")
        assert sql(cluster, f"{IN_STAGES}SELECT r.id {joined} ORDER BY 1") == [[str(it)] for it in sorted(ids * 4)]
        offsets = sql(cluster, f"{IN_STAGES}SELECT place - id, count(*) FROM ({ranks}) GROUP BY 1")
        assert offsets == [["1", "48"]]


def parsed(field: str) -> int | str | None:
    """The queries return integers and letters."""
    return None if field == "" else int(field) if field.lstrip("-").isdigit() else field


def test_refusals(run: Run) -> None:
    """What would overflow, or cannot be planned, is refused by its name and without the engine's structures."""
    refused = {
        "SELECT sum(x + 9223372036854775000)::bigint FROM t": "out of range",
        "SELECT sum(x + 6e37) OVER (ORDER BY x ROWS 1 PRECEDING) FROM t": "overflow",
        "SELECT sum(DISTINCT x + 6e37::decimal(38, 0)) FROM t": "overflow",
        "SELECT 6e37::decimal(38, 0) * x FROM t WHERE x = 2": "overflow",
        "SELECT - (x - 9223372036854775807 - 2) FROM t": "overflow",
        "SELECT x::tinyint * 100::tinyint FROM t": "overflow",
        "SELECT sum(INTERVAL '2000000000 days' + x * INTERVAL '1 day') FROM t": "out of range",
        "SELECT DATE '2025-01-01' + x * 2147483647 FROM t": "out of range",
        "SELECT (SELECT x FROM t) FROM t": "more than one row",
        "SELECT (SELECT x FROM t WHERE x >= o.x) FROM t o": "more than one row",
        "SELECT (SELECT max(o.x) FROM t LIMIT 1) FROM t o": "only an outer query's columns",
        "SELECT 1 FROM t o, LATERAL (SELECT x AS y FROM t WHERE x < o.x GROUP BY ROLLUP (x)) i": "ROLLUP",
        "SELECT 1 FROM t a FULL JOIN t b ON a.x IN (SELECT x FROM t WHERE x < b.x)": "both sides of an outer join",
        "SELECT (SELECT x FROM t WHERE x < o.y LIMIT 1) FROM (SELECT random() AS y FROM t) o": "from run to run",
        "SELECT (SELECT x + 1 AS x FROM t i WHERE z ORDER BY i.x LIMIT 1) FROM t o": "named z",
        "SELECT (SELECT 1 FROM t o, (SELECT 1 FROM t WHERE x = o.x) i LIMIT 1) FROM t o": "different aliases",
        "SELECT count(o) FROM t o": "whole row",
        "SELECT x FROM t WHERE row_number() OVER () = 1": "window function",
        "SELECT 'a' COLLATE \"de\"": "COLLATE",
        "SELECT sum('a')": "sum(",
        "SELECT to_char(now(), 'RM')": "RM",
    }
    with run.cluster(size=1) as cluster:
        sql(cluster, "CREATE VIEW t AS SELECT value AS x FROM generate_series(1, 3)")
        for query, name in refused.items():
            ended = cluster.attempt("sql", query)
            assert ended.returncode == REFUSED and name in ended.stderr, (query, ended.stdout, ended.stderr)
            assert "Internal" not in ended.stderr and " { " not in ended.stderr, ended.stderr


def test_spreadsheet(run: Run) -> None:
    """CSV keeps its bytes, with a notice about formulas. With the option, text is marked, and numbers are not."""
    query = "SELECT '=1+1' AS \"@a\", '007' AS b, -1 AS c, 'é' AS d"
    plain, marked = "@a,b,c,d\n=1+1,007,-1,é\n", "\ufeff'@a,b,c,d\n'=1+1,'007,-1,é\n"
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster:
        for is_marked, expected in ((False, plain), (True, marked)):
            url, option = f"s3://{BUCKET}/{is_marked}.csv", f"spreadsheet {is_marked}"
            printed = cluster.attempt("sql", "--spreadsheet" if is_marked else "--output=csv", query)
            stored = cluster.attempt("sql", f"COPY ({query}) TO '{url}' OPTIONS ({option})")
            copy = f"COPY ({query}) TO STDOUT (FORMAT csv, HEADER, {option})"
            copied = subprocess.run(["psql", "-X", postgres_url(cluster), "-c", copy], capture_output=True, text=True)
            assert printed.stdout == cluster.run("files", "get", url, "-") == copied.stdout == expected
            assert ["formula" in it.stderr for it in (printed, stored, copied)] == [not is_marked] * 3
        assert cluster.attempt("--output=csv", "sql", "SELECT -1 AS a, '-2' AS b").stderr == ""

"""Queries of many forms over several files, as one task and in stages, against DuckDB's answers."""

import json
import pathlib
from typing import Any

import pytest

from tests.compute.tools import IN_STAGES, SOURCES, duckdb, expect_refusal, rows_of, sql, store
from tests.harness.checks import expect, in_parallel
from tests.harness.cluster import BUCKET
from tests.harness.run import Run

pytestmark = pytest.mark.engine

QUERIES = SOURCES / "answers.sql"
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
    queries = [line for line in QUERIES.read_text().splitlines() if line and not line.startswith("--")]
    tables = write_tables(run)
    with run.cluster() as cluster:
        store(cluster, f"s3://{BUCKET}/", tables)

        def differences(query: str) -> list[str]:
            expected, found = comparable(duckdb(views(str(tables)) + query)), []
            for settings in ("", IN_STAGES):
                ended = cluster.attempt("--output=csv", "sql", settings + views(f"s3://{BUCKET}") + query)
                rows = comparable([[parsed(it) for it in row] for row in rows_of(ended.stdout)])
                if ended.returncode != 0 or rows != expected:
                    found.append(f"{settings}{query}: {len(rows)} rows, DuckDB {len(expected)}; {ended.stderr[:300]}")
            return found

        wrong = [line for lines in in_parallel(differences, queries, 2) for line in lines]
        expect(not wrong, "\n".join(wrong))
        run.say(f"{len(queries)} queries")
        table = f"'s3://{BUCKET}/t/'"
        expect(sql(cluster, "SELECT [1, 2], {'a': 1}") == [["[1, 2]", "{a: 1}"]], "CSV lacks lists or structs")
        expect_refusal(cluster, ["sql", f"SELECT count(*) FROM {table} TABLESAMPLE (1 PERCENT)"], "TABLESAMPLE")
        line = expect_refusal(cluster, ["sql", f"SELECT 1 / id FROM {table}"], "Divide by zero")
        expect("damaged" not in line, f"a division by zero blames the file: {line}")


def parsed(field: str) -> int | str | None:
    """The queries return integers and letters."""
    return None if field == "" else int(field) if field.lstrip("-").isdigit() else field

"""Files as tables: formats and their compression, a table as people save it, and files that cannot be read."""

import bz2
import gzip
import itertools
import lzma
import pathlib
import shutil
import threading
import zipfile

import pytest

from tests.compute.tools import Rows, duckdb, expect_refusal, rows_of, sql, store
from tests.harness.checks import expect, in_parallel
from tests.harness.cluster import BUCKET, REFUSED, Cluster
from tests.harness.run import Run

pytestmark = pytest.mark.engine

URL = f"s3://{BUCKET}"
# Values with delimiters, quotes and line breaks, some of which look like rows.
SALES = """SELECT i AS id, DATE '2024-05-01' + (i % 3)::INT AS day, nullif(i % 4, 0) AS shop, i % 1000 / 4 AS amount,
    ['plain', 'a, b', 'say "hi"', e'two\\nlines', e'x\\n1,2024-05-01,1,1.5,y\\n', 'Zoë', NULL][i % 7 + 1] AS note
    FROM range({rows}) AS numbers(i)"""
SUMMARY = """SELECT CAST(day AS VARCHAR), count(*), count(shop), count(note), CAST(sum(id) AS BIGINT),
    CAST(sum(amount * 4) AS BIGINT), CAST(sum(length(note)) AS BIGINT) FROM {table} GROUP BY 1 ORDER BY 1"""
# Divides even small files among tasks.
SMALL_SPLITS = "SET datafusion.optimizer.repartition_file_min_size = 1000;"


def judged(query: str) -> Rows:
    return [["" if it is None else str(it) for it in row] for row in duckdb(query)]


def expect_rows(cluster: Cluster, query: str, expected: Rows) -> None:
    rows = sql(cluster, query)
    expect(rows == expected, f"{query} gives {rows[:5]}, not {expected[:5]}")


def write_formats(directory: pathlib.Path, sales: str) -> list[str]:
    """Returns the names under which the directory has the same table."""
    files = ["t.csv", "t.json", "t.parquet", "t.csv.zst", "t.json.zst"]
    copies = [f"COPY sales TO '{directory}/{name}';" for name in files]
    copies += [f"COPY sales TO '{directory}/array.json' (ARRAY true); COPY sales TO '{directory}/t.tsv' (SEP '\t');"]
    for kind in ("csv", "parquet"):
        copies += [f"COPY sales TO '{directory}/{kind}' (FORMAT {kind}, PARTITION_BY (day, shop));"]
    # DuckDB cannot partition JSON.
    for day, shop in itertools.product(("2024-05-01", "2024-05-02", "2024-05-03"), ("NULL", 1, 2, 3)):
        partition = directory / "json" / f"day={day}" / f"shop={shop}"
        partition.mkdir(parents=True)
        rows = f"SELECT id, amount, note FROM sales WHERE day = '{day}' AND shop IS NOT DISTINCT FROM {shop}"
        copies += [f"COPY ({rows}) TO '{partition}/part.json';"]
    duckdb(f"CREATE TABLE sales AS {sales}; {''.join(copies)}")
    for name in ("t.csv", "t.json", "array.json"):
        content = (directory / name).read_bytes()
        half = len(content) // 2
        for extension, packed in (("gz", gzip.compress(content[:half]) + gzip.compress(content[half:])),
                                  ("bz2", bz2.compress(content)), ("xz", lzma.compress(content, preset=0))):
            (directory / f"{name}.{extension}").write_bytes(packed)
            files.append(f"{name}.{extension}")
    for number, name in enumerate(("t.csv", "t.json", "t.parquet", "t.csv.gz")):
        (directory / f"out{number}").mkdir()
        shutil.copy(directory / name, directory / f"out{number}" / "part-00000")
        (directory / f"out{number}" / "_SUCCESS").write_text("done")
        files.append(f"out{number}")
    (directory / "parquet" / "README.md").write_text("Sales by day and shop.")
    return [*files, "t.tsv", "array.json", "csv/", "json", "parquet/",
            "csv/*/*/*.csv", "json/**/*.json", "t.{parquet,none}"]


@pytest.mark.scale(0.01)
def test_formats(run: Run) -> None:
    """CSV, JSON and Parquet, compressed or not, as a file, a prefix or a pattern, give DuckDB's answers."""
    directory, sales = run.directory / "sales", SALES.format(rows=run.scaled(300_000, 1000))
    directory.mkdir()
    names = write_formats(directory, sales)
    expected = judged(SUMMARY.format(table=f"({sales})"))
    with run.cluster() as cluster:
        store(cluster, f"{URL}/", directory)
        for name in names:
            expect_rows(cluster, SMALL_SPLITS + SUMMARY.format(table=f"'{URL}/{name}'"), expected)
        for table in (f"'{directory}/t.csv'", f"'{directory}/parquet/'", f"read_json('{URL}/array.json')",
                      f"read_csv('{URL}/t.tsv', delim = '\\t', types = {{'amount': 'DECIMAL(9, 2)'}})",
                      f"read_parquet(['{URL}/parquet/day=2024-05-01/', '{URL}/parquet/day=2024-05-0[23]/'])"):
            expect_rows(cluster, SUMMARY.format(table=table), expected)
        columns = "(id BIGINT, day DATE, shop INT, amount DECIMAL(9, 2), note VARCHAR)"
        for definition in (f"STORED AS CSV LOCATION '{URL}/t.tsv' OPTIONS ('format.delimiter' '\t', has_header true)",
                           f"{columns} STORED AS CSV LOCATION '{URL}/out3/' OPTIONS ('format.compression' 'gzip')",
                           f"{columns} STORED AS JSON LOCATION '{URL}/json/' PARTITIONED BY (day, shop)",
                           f"{columns} STORED AS PARQUET LOCATION '{URL}/parquet/' PARTITIONED BY (day, shop)",
                           f"STORED AS PARQUET LOCATION '{URL}/parquet/' OPTIONS ('pushdown_filters' 'true')"):
            expect_rows(cluster, f"CREATE EXTERNAL TABLE t {definition}; {SUMMARY.format(table='t')}", expected)
        expect_rows(cluster, f"CREATE EXTERNAL TABLE t {columns} STORED AS CSV LOCATION '{URL}/later/'; "
                             "SELECT count(*) FROM t", [["0"]])
        for query in ("SELECT count(*), count(shop), min(shop), max(id) FROM {}",
                      "SELECT count(*) FROM {} WHERE shop IS NULL AND day > '2024-05-01'",
                      "SELECT shop, id FROM {} WHERE shop = 2 OR id < 2 ORDER BY id LIMIT 4",
                      "SELECT count(*) FROM {} WHERE shop = 9"):
            answer = judged(query.format(f"({sales})"))
            for kind in ("csv", "json", "parquet"):
                expect_rows(cluster, query.format(f"'{URL}/{kind}/'"), answer)
        plan = str(sql(cluster, f"EXPLAIN SELECT id FROM '{URL}/csv/' WHERE day = '2024-05-02' AND shop > 1"))
        expect("files=2," in plan, f"partitions do not prune files: {plan}")
        plan = str(sql(cluster, f"{SMALL_SPLITS} EXPLAIN SELECT id FROM '{URL}/t.csv'"))
        expect("splits=" in plan and "splits=1," not in plan, f"a large file is not divided: {plan}")
        plan = str(sql(cluster, f"{SMALL_SPLITS} EXPLAIN SELECT sum(id) FROM '{URL}/t.parquet' WHERE id > 1"))
        expect("pruning_predicate=" in plan and "{1 group" not in plan, f"Parquet is not pruned and divided: {plan}")


def test_saved_forms(run: Run) -> None:
    """A table as spreadsheets and people save it gives the same rows, and stderr says what was assumed."""
    plain = 'id,name,amount,zip\n1,Zoë,12.5,01067\n2,"Bob ""B""",1234.75,80331\n'
    semicolons = plain.replace(",", ";")
    german = semicolons.replace("1234.75", "1.234,75").replace("12.5", "12,5").replace("\n", "\r\n")
    forms = [
        (plain.encode(), ""),
        (plain.replace("\n", "\r").encode("utf-8-sig"), ""),
        (plain.replace("\n", "\n\n").encode("utf-16"), ""),
        (f"sep=;\n{semicolons}".encode(), ""),
        (semicolons.encode(), "delimiter => ';'"),
        (plain.replace(",", "\t").encode("utf-16"), "delimiter => '\\t'"),
        (plain.replace(",", ", ").encode(), "trim => true"),
        (plain.replace('""B""', '\\"B\\"').encode(), "escape"),
        (german.encode(), "decimal_separator => ','"),
        (german.encode("cp1252"), "encoding => 'windows-1252'"),
        (f"Sales 2024;;;\r\n;;;\r\n{german};;;\r\n".encode("cp1252"), "skip => 2"),
    ]
    query = "SELECT id, name, CAST(amount * 4 AS BIGINT), zip FROM '{}' ORDER BY id"
    (run.directory / "plain.csv").write_text(plain)
    expected = judged(query.format(run.directory / "plain.csv"))
    with run.cluster() as cluster:
        for number, (content, notice) in enumerate(forms):
            url = f"{URL}/forms/{number}.csv"
            store(cluster, url, content)
            ended = cluster.attempt("--output=csv", "sql", query.format(url))
            is_told = url in ended.stderr and notice in ended.stderr if notice else not ended.stderr
            expect(rows_of(ended.stdout) == expected and is_told, f"{content!r}: {ended.stdout}{ended.stderr}")
        expect_rows(cluster, query.format(f"{URL}/forms/"), sorted(expected * len(forms)))


def test_bad_files(run: Run) -> None:
    """A missing or damaged file, or one of another kind, gives exit code 5 and one line with its URL."""
    directory = run.directory / "bad"
    directory.mkdir()
    duckdb(f"COPY ({SALES.format(rows=20_000)}) TO '{run.directory}/t.parquet'; "
           f"COPY (SELECT 'one' AS id) TO '{directory}/text.parquet'")
    parquet, lines = (run.directory / "t.parquet").read_bytes(), 30_000
    long = "n,text\n" + f"1,{'x' * 100}\n" * lines
    with zipfile.ZipFile(directory / "book.xlsx", "w") as workbook:
        workbook.writestr("xl/workbook.xml", "<workbook/>")
    files = {
        "empty.csv": (b"", "no data"),
        "cut.parquet": (parquet[:-100], "damaged"),
        "pages.parquet": (parquet[:4] + b"\xff" * 2000 + parquet[2004:], "damaged"),
        "csv.parquet": (b"a,b\n1,2\n3,4\n", "another format"),
        "parquet.csv": (parquet, "read_parquet"),
        "cut.csv.gz": (gzip.compress(long.encode())[:-20], "damaged"),
        "ragged.csv": (b"a,b\n1,2\n3\n", "line 3"),
        "late.csv": (f"{long}n/a,y\n".encode(), f'line {lines + 2}, column "n"'),
        "quote.csv": (f'{long}2,"y\n3,z\n'.encode(), f"line {lines + 2}"),
        "cut.json": (b'{"a": 1}\n{"a": ', "line 2"),
        "book.xlsx": ((directory / "book.xlsx").read_bytes(), "save the sheet as CSV"),
    }
    for name, (content, _) in files.items():
        (directory / name).write_bytes(content)
    (directory / "numbers.parquet").write_bytes(parquet)
    with run.cluster() as cluster:
        store(cluster, f"{URL}/", directory)
        causes = {name: cause for name, (_, cause) in files.items()}
        for name, cause in {**causes, "missing.csv": "no such file", "*.orc": "no such file"}.items():
            query = f"SELECT * FROM '{URL}/{name}' ORDER BY 1, 2 LIMIT 1"
            expect_refusal(cluster, ["sql", query], f"{URL}/{name}", cause)
        expect_refusal(cluster, ["sql", f"SELECT * FROM '{URL}/{{text,numbers}}.parquet'"],
                       f"{URL}/text.parquet", f"{URL}/numbers.parquet", 'column "id"')
        expect_refusal(cluster, ["sql", f"SELECT * FROM read_csv('{URL}/late.csv', separator => ';')"], "delimiter")
        expect_rows(cluster, f"SELECT count(n), count(*) FROM read_csv('{URL}/late.csv', nullstr => 'n/a')",
                    [[str(lines), str(lines + 1)]])
        # Damage anywhere in a Parquet file may go unnoticed, but an error always names the file.
        for _ in range(run.scaled(50, 5)):
            at = run.chance.randrange(len(parquet))
            store(cluster, f"{URL}/any.parquet", parquet[:at] + run.chance.randbytes(20) + parquet[at + 20:])
            ended = cluster.attempt("sql", SUMMARY.format(table=f"'{URL}/any.parquet'"))
            is_named = ended.returncode == REFUSED and f"{URL}/any.parquet" in ended.stderr
            expect(ended.returncode == 0 or is_named and ended.stderr.count("\n") == 1, f"at {at}: {ended.stderr}")


def test_replaced(run: Run) -> None:
    """While a file is replaced again and again, each query sees all of one version, or an error that names it."""
    rows = run.scaled(500_000, 20_000)
    with run.cluster() as cluster:
        for kind in ("csv", "parquet"):
            url, is_over = f"{URL}/t.{kind}", threading.Event()
            versions = [run.directory / f"{version}.{kind}" for version in (1, 2)]
            duckdb("".join(f"COPY (SELECT i, {it.stem} AS version FROM range({rows}) AS numbers(i)) TO '{it}';"
                           for it in versions))
            store(cluster, url, versions[0])

            def replace() -> None:
                while not is_over.is_set():
                    versions.reverse()
                    store(cluster, url, versions[0])

            def ask() -> None:
                try:
                    for _ in range(run.scaled(30, 5)):
                        query = f"{SMALL_SPLITS} SELECT count(DISTINCT version), count(i) FROM '{url}'"
                        ended = cluster.attempt("--output=csv", "sql", query)
                        is_named = ended.returncode == REFUSED and f"{url}: the file was replaced" in ended.stderr
                        expect(rows_of(ended.stdout) == [["1", str(rows)]] or is_named, ended.stdout + ended.stderr)
                finally:
                    is_over.set()

            in_parallel(lambda work: work(), [replace, ask], 2)

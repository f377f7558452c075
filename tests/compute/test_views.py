"""Views over PostgreSQL's protocol: transactions, dependent views, owners, and dbt."""

import json
import pathlib
import subprocess
import threading
from typing import Any

import pytest

from tests.compute.tools import BUILD, SOURCES, add_user, expect_refusal, postgres_url, psql, sql, store
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import BUCKET, POSTGRES_PORT, Cluster
from tests.harness.installs import python_packages
from tests.harness.processes import clean_environment
from tests.harness.run import Run
from tests.sagas.tools import postgresql, psycopg

pytestmark = pytest.mark.engine

# Each line is one request. A line with OTHER comes from a second connection.
SCRIPT = """
    CREATE SCHEMA IF NOT EXISTS public
    CREATE SCHEMA public
    CREATE VIEW "postgres"."public"."a" AS (SELECT 1 AS n)
    CREATE VIEW b AS WITH c AS (SELECT a.n + 1 AS n FROM a), a AS (SELECT 10 AS n) SELECT c.n + a.n AS n FROM c, a
    CREATE VIEW c AS SELECT (SELECT max(n) FROM public.b WHERE b.n > a.n) AS n FROM a
    CREATE VIEW a AS SELECT 2 AS n
    DROP VIEW a
    DROP VIEW a RESTRICT
    ALTER VIEW a RENAME TO b
    ALTER VIEW missing RENAME TO other
    ALTER VIEW IF EXISTS missing RENAME TO other
    BEGIN
    CREATE VIEW fresh AS SELECT 5 AS n
    ALTER TABLE a RENAME TO "Old a"
    ALTER TABLE fresh RENAME TO a
    SELECT a.n, b.n, c.n FROM a, b, c
    OTHER SELECT n FROM a
    OTHER SELECT n FROM "Old a"
    SAVEPOINT kept
    DROP VIEW "Old a" CASCADE
    SELECT n FROM c
    DROP VIEW a
    ROLLBACK TO kept
    SELECT viewname::text FROM pg_views WHERE schemaname = 'public' ORDER BY 1
    COMMIT
    OTHER SELECT a.n, b.n, c.n FROM a, b, c
    BEGIN
    CREATE OR REPLACE VIEW a AS SELECT 6 AS n
    ROLLBACK
    BEGIN
    DROP VIEW a
    SELECT 1 / 0
    COMMIT
    BEGIN READ ONLY
    DROP VIEW a
    ROLLBACK
    SELECT n FROM a
    DROP VIEW a, missing
    DROP VIEW c, b
    DROP VIEW IF EXISTS a, missing, "Old a" CASCADE
    SELECT count(*) FROM pg_views WHERE schemaname = 'public'
"""
# The statements of one simple query are a transaction.
SIMPLE_SCRIPT = """
    CREATE VIEW a AS SELECT 1 AS n; SELECT 1 / 0
    SELECT n FROM a
    CREATE VIEW a AS SELECT 1 AS n; BEGIN; CREATE VIEW b AS SELECT 1 AS n; ROLLBACK
    CREATE VIEW a AS SELECT 2 AS n; COMMIT; DROP VIEW a; SELECT 1 / 0
    OTHER SELECT n FROM a
    DROP VIEW a
"""


def connect(url: str) -> Any:
    return psycopg().connect(url, autocommit=True)


def transcript(url: str, script: str, is_extended: bool) -> list[tuple[Any, ...]]:
    """The tag and the rows, or the SQLSTATE, of each line, and the state of the transaction after it."""
    responses: list[tuple[Any, ...]] = []
    with connect(url) as first, connect(url) as second:
        for line in script.strip().splitlines():
            connection, text = second if "OTHER" in line else first, line.replace("OTHER", "").strip()
            try:
                cursor = connection.execute(text, binary=is_extended)
                response = (cursor.statusmessage, cursor.fetchall() if cursor.description else None)
            except psycopg().Error as error:
                response = (error.sqlstate, None)
            responses.append((text, *response, connection.info.transaction_status))
    return responses


@pytest.mark.smoke
def test_like_postgresql(run: Run) -> None:
    """Tags, errors, rows and what others see are those of PostgreSQL, in the simple and the extended protocol."""
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster, postgresql(run.directory) as judge:
        # There, a second connection would wait for the locks of the first.
        script = "\n".join(line for line in SCRIPT.splitlines() if "OTHER SELECT n" not in line)
        for lines, is_extended in ((script, False), (script, True), (SIMPLE_SCRIPT, False)):
            assert transcript(postgres_url(cluster), lines, is_extended) == transcript(judge, lines, is_extended)
        responses = transcript(postgres_url(cluster), SCRIPT, is_extended=False)
        assert ("SELECT n FROM a", "SELECT 1", [(1,)], 0) in responses
        assert ('SELECT n FROM "Old a"', "42P01", None, 0) in responses


def test_transactions(run: Run) -> None:
    """A transaction is atomic for readers, outlives its leader, and ends with its connection or a conflict."""
    with run.cluster(ports=("s3", "postgres")) as cluster:
        leader = cluster.leader()
        url = postgres_url(cluster, next(name for name in cluster.members if name != leader))
        writer, reader = connect(url), connect(url)

        def replace_both(number: int) -> None:
            writer.execute("; ".join(f"CREATE OR REPLACE VIEW {name} AS SELECT {number} AS n" for name in "ab"))

        replace_both(0)
        replacing = threading.Thread(target=lambda: list(map(replace_both, range(1, 41))))
        replacing.start()
        while replacing.is_alive():
            assert reader.execute("SELECT n FROM a UNION SELECT n FROM b").rowcount == 1
        assert sql(cluster, "SELECT n FROM b") == [["40"]]

        with connect(url) as leaving:
            leaving.execute("BEGIN; DROP VIEW a")
            leaving.close()
        writer.execute("BEGIN; DROP VIEW a; CREATE VIEW c AS SELECT 1 AS n")
        reader.execute("CREATE VIEW c AS SELECT 2 AS n")
        with pytest.raises(psycopg().errors.SerializationFailure):
            writer.execute("COMMIT")

        writer.execute("BEGIN; ALTER VIEW a RENAME TO moved")
        cluster.kill(leader)
        eventually(lambda: sql(cluster, "SELECT n FROM a"))
        writer.execute("DROP VIEW b; COMMIT")
        assert [row[0] for row in sql(cluster, "SHOW VIEWS")] == ["c", "moved"]

        script = "BEGIN; CREATE VIEW d AS SELECT n FROM c; SELECT n FROM d; ALTER VIEW c RENAME TO e"
        assert "COMMIT" in cluster.attempt("sql", script).stderr
        sql(cluster, f"{script}; ROLLBACK")
        assert sql(cluster, f"{script}; COMMIT") == [["2"]]
        expect_refusal(cluster, ["sql", "DROP VIEW e RESTRICT"], "the view d depends on it")
        sql(cluster, "DROP VIEW e CASCADE")
        assert [row[0] for row in sql(cluster, "SHOW VIEWS")] == ["moved"]


MODELS = {
    "orders": f"SELECT * FROM 's3://{BUCKET}/shop/orders.csv' WHERE total >= {{{{ var('least', 0) }}}}",
    "totals": "WITH orders AS (SELECT * FROM {{ ref('orders') }}) SELECT name, sum(total) FROM orders GROUP BY name",
    "counts": "SELECT name, count(*) FROM {{ ref('orders') }} GROUP BY name",
    "report": "SELECT t.*, c.count FROM {{ ref('totals') }} t JOIN {{ ref('counts') }} c ON t.name = c.name",
    "stored": "{{ config(materialized='table', enabled=var('stores', false)) }} SELECT 1 AS n",
}


def write_project(cluster: Cluster, directory: pathlib.Path, user: tuple[str, str]) -> None:
    """dbt reads YAML, of which JSON is a subset."""
    output = {"type": "postgres", "host": cluster.host("n1"), "port": POSTGRES_PORT, "user": user[0],
              "password": user[1], "dbname": "synod", "schema": "public", "threads": 4, "sslmode": "verify-full",
              "sslrootcert": str(cluster.directory / "ca.pem")}
    checked = {"name": "report", "columns": [{"name": "name", "data_tests": ["unique", "not_null"]}]}
    files = {"dbt_project.yml": {"name": "shop", "profile": "shop", "flags": {"send_anonymous_usage_stats": False}},
             "profiles.yml": {"shop": {"target": "synod", "outputs": {"synod": output}}},
             "models/schema.yml": {"version": 2, "models": [checked]}}
    (directory / "models").mkdir(parents=True)
    for name, content in files.items():
        (directory / name).write_text(json.dumps(content))
    for name, query in MODELS.items():
        (directory / "models" / f"{name}.sql").write_text(query)


def dbt(directory: pathlib.Path, *words: str, succeeds: bool = True) -> str:
    program = python_packages(BUILD / "dbt", SOURCES / "dbt.txt") / "dbt"
    ended = subprocess.run([program, "--no-version-check", "--no-send-anonymous-usage-stats", *words], cwd=directory,
                           env={**clean_environment(directory), "DO_NOT_TRACK": "1"}, capture_output=True, text=True,
                           timeout=TIMEOUT_SECONDS)
    expect((ended.returncode == 0) == succeeds, f"dbt {words}: {ended.stdout[-3000:]}{ended.stderr[-1000:]}")
    return ended.stdout


def test_dbt(run: Run) -> None:
    """dbt builds its views again and again, and changes no view of another owner."""
    with run.cluster(size=1, ports=("s3", "postgres"), has_tls=True) as cluster:
        cluster.enable_authentication()
        store(cluster, f"s3://{BUCKET}/shop/orders.csv", b"name,total\nAnn,1\nAnn,20\nBob,30\n")
        ann, bob = (add_user(cluster, name, ["read", "--files", f"{BUCKET}/shop/"]) for name in ("ann", "bob"))
        assert ann
        as_bob = postgres_url(cluster, user=bob)
        project = run.directory / "project"
        write_project(cluster, project, ann)

        def views() -> list[str]:
            return [row[0] for row in sql(cluster, "SHOW VIEWS")]

        dbt(project, "run")
        assert psql(as_bob, "CREATE VIEW mine AS SELECT * FROM report ORDER BY name", "SELECT * FROM mine") == (
            "CREATE VIEW\nAnn|21|2\nBob|30|1\n")
        dbt(project, "run", "--vars", "least: 10")
        assert views() == ["counts", "mine", "orders", "report", "totals"]
        assert psql(as_bob, "SELECT * FROM mine") == "Ann|20|1\nBob|30|1\n"
        assert "PASS=2" in dbt(project, "test")

        for statement in ("DROP VIEW report CASCADE", "ALTER VIEW report RENAME TO taken",
                          "CREATE OR REPLACE VIEW report AS SELECT 1"):
            assert "ERROR:  42501" in psql(as_bob, statement), statement
        audit = cluster.directory / "n1" / "audit.log"
        eventually(lambda: expect("view report" in audit.read_text(), "the refusal is not audited"))

        # As in PostgreSQL, the models that use the old view are dropped with it.
        dbt(project, "run", "--select", "totals")
        assert views() == ["counts", "mine", "orders", "totals"]
        dbt(project, "run")
        assert psql(as_bob, "SELECT * FROM mine") == "Ann|21|2\nBob|30|1\n"
        assert "has another owner" in psql(postgres_url(cluster), "DROP VIEW orders CASCADE")
        assert views() == ["mine"]
        printed = dbt(project, "run", "--select", "stored", "--vars", "stores: true", succeeds=False)
        assert "use `synod sql` to define tables" in printed


def test_scripts_that_end_with_copy(run: Run) -> None:
    """A transaction that a COPY follows has its right outcome, and no replacement pretends to be part of one."""
    copy = f"COPY (SELECT {{}} AS n) TO 's3://{BUCKET}/n.csv' OPTIONS (overwrite true)"
    with run.cluster(size=1) as cluster:
        sql(cluster, f"BEGIN; CREATE VIEW v AS SELECT 1 AS n; SELECT 1; COMMIT; {copy.format(1)}")
        scripts = (f"BEGIN; {copy.format(2)}; ROLLBACK", f"SET timezone = 'UTC'; SELECT 1; BEGIN; {copy.format(2)}")
        for script in scripts:
            assert "COMMIT" in cluster.attempt("sql", script).stderr, script
        assert sql(cluster, f"SELECT * FROM v, 's3://{BUCKET}/n.csv' AS copied") == [["1", "1"]]
        sql(cluster, "CREATE VIEW quoted AS SELECT * FROM 'v'")
        expect_refusal(cluster, ["sql", "ALTER VIEW v RENAME TO w"], "double quotes")
        assert sql(cluster, "SELECT * FROM quoted") == [["1"]]

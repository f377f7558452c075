"""PostgreSQL's protocol with real clients, TLS and users."""

import contextlib
import pathlib
import signal
import subprocess
import urllib.parse
from collections.abc import Iterator

import pytest

from tests.compute.tools import BUILD, SOURCES, add_user, postgres_url, psql, psql_command, run_program, sql, store
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, wait_for
from tests.harness.cluster import BUCKET, POSTGRES_PORT, Cluster
from tests.harness.installs import go_program, java_programs, npm_program, python_packages
from tests.harness.processes import Command, clean_environment, output_of, peak_bytes
from tests.harness.run import Run
from tests.sagas.tools import postgresql
from tests.tables.client import dynamo, item

pytestmark = pytest.mark.engine

DEFINITIONS = f"""
    CREATE EXTERNAL TABLE customers (id BIGINT, name VARCHAR, credit DECIMAL(9, 2))
        STORED AS CSV LOCATION 's3://{BUCKET}/shop/customers.csv';
    CREATE VIEW orders AS SELECT time, json_get_int(value, 'customer') AS customer,
        json_get_int(value, 'total') AS total FROM topic('orders');
    CREATE VIEW salaries AS SELECT * FROM 's3://{BUCKET}/private/salaries.csv'"""
# A file, a topic, items and keys. Clients complete it with the number 10.
JOIN = ("SELECT c.name, k.value AS tier, sum(o.total) AS total FROM customers c JOIN orders o ON o.customer = c.id "
        "JOIN items('logins') l ON l.id = c.id "
        "JOIN keys('tiers/') k ON k.key = 'tiers/' || c.id GROUP BY 1, 2 HAVING sum(o.total) >")
ENDLESS = "SELECT max(value % 7) FROM generate_series(1, 1000000000000)"
SALES_COLUMNS = ("id BIGINT, item TEXT, quantity INT, price DECIMAL(9, 2), weight DOUBLE PRECISION, is_paid BOOLEAN, "
                 "day DATE, time TIMESTAMP")
SALES = """id,item,quantity,price,weight,is_paid,day,time
1,bolt,1,9.99,0.5,true,2025-01-01,2025-01-01 09:30:00
2,nut,5,90.00,1,false,2025-01-02,2025-01-02 10:00:00
3,bolt,,100.00,2.25,true,2025-01-02,2025-01-02 23:30:00
4,screw,-2,25.50,4,true,2025-03-01,2025-03-01 10:00:00
"""


@contextlib.contextmanager
def shop(run: Run, size: int = 3) -> Iterator[tuple[Cluster, str]]:
    """Also yields the URL of an analyst who may read all but the salaries, at a node that does not lead."""
    with run.cluster(size=size, ports=("s3", "kafka", "postgres", "dynamodb"), has_tls=True) as cluster:
        cluster.enable_authentication()
        store(cluster, f"s3://{BUCKET}/shop/customers.csv", b"id,name,credit\n1,Ann,10.50\n2,Bob,\n")
        store(cluster, f"s3://{BUCKET}/private/salaries.csv", b"name,salary\nAnn,1\n")
        cluster.run("put", "tiers/1", "gold")
        cluster.run("put", "tiers/2", "basic")
        dynamo(cluster).create("logins", "id:N")
        dynamo(cluster).put_all("logins", [item(id=1), item(id=2)])
        cluster.run("topic", "create", "orders", "--partitions=3")
        orders = "".join(f'{{"customer": {who}, "total": {total}}}\n' for who, total in ((1, 40), (2, 5), (1, 2)))
        subprocess.run(cluster.command("produce", "orders"), input=orders, text=True, cwd=cluster.directory, check=True)
        sql(cluster, DEFINITIONS)
        analyst = add_user(cluster, "analyst", ["read", "--files", f"{BUCKET}/shop/"], ["read", "--prefix", "tiers/"],
                           ["read", "--topic", "orders"], ["read", "--table", "logins"])
        yield cluster, postgres_url(cluster, next(it for it in cluster.members if it != cluster.leader()), analyst)


@pytest.mark.smoke
def test_psql(run: Run) -> None:
    """psql lists, joins and copies. Writes, missing rights and bad logins are refused, and no error ends a session."""
    with shop(run) as (cluster, url):
        assert psql(url, r"\d") == "public|customers|table|root\npublic|orders|view|root\npublic|salaries|view|root\n"
        assert psql(url, r"\d customers") == "id|bigint|||\nname|text|||\ncredit|numeric(9,2)|||\n"
        sql(cluster, "CREATE VIEW logins AS SELECT * FROM items('logins')")
        assert psql(url, r"\d logins") == "id|numeric(38,9)|||\nitem|text|||\n"
        assert "ERROR" not in psql(url, r"\d+ orders", r"\dt+", r"\dv", r"\dn", r"\l", r"\du", r"\df", r"\di")
        assert "salary" not in psql(url, r"\d salaries", "SELECT * FROM information_schema.columns")
        assert psql(url, f"{JOIN} 10", "SELECT current_user") == "Ann|gold|42\nanalyst\n"
        assert psql(url, rf"\copy customers TO '{run.directory}/copy.csv' CSV HEADER") == "COPY 2\n"
        assert (run.directory / "copy.csv").read_text() == "id,name,credit\n1,Ann,10.50\n2,Bob,\n"
        refused = {"25006": ["INSERT INTO customers VALUES (3)", "DROP TABLE customers", "COPY customers FROM STDIN",
                             f"COPY customers TO 's3://{BUCKET}/x.csv'", "EXPLAIN ANALYZE DELETE FROM customers",
                             "WITH d AS (DELETE FROM customers RETURNING id) SELECT * FROM d",
                             "COPY (DROP VIEW orders) TO STDOUT", "DECLARE c CURSOR WITH HOLD FOR DROP VIEW orders"],
                   "42501": ["SELECT * FROM salaries", "SELECT * FROM keys('')", "SELECT * FROM topic('other')"],
                   "42601": ["SELECT 1 +* 2)"]}
        for state, statements in refused.items():
            for statement in statements:
                printed = psql(url if state == "42501" else postgres_url(cluster), statement, "SELECT 'usable'")
                assert f"ERROR:  {state}" in printed and printed.endswith("usable\n"), f"{statement}: {printed}"
        for user in (("analyst", "wrong"), ("unknown", "wrong")):
            assert "password authentication failed" in psql(postgres_url(cluster, user=user), "SELECT 1")
        assert "needs TLS" in psql(url.replace("verify-full", "disable"), "SELECT 1")
        eventually(lambda: expect(all(
            any(it in log.read_text() for log in cluster.directory.glob("n*/audit.log"))
            for it in ("postgres/Login", "topic=other")), "the refusals are not audited"))


def test_drivers(run: Run) -> None:
    """psycopg, asyncpg, pandas through SQLAlchemy, and JDBC list tables, and join a file, a topic, items and keys."""
    classes = java_programs(BUILD / "jdbc", SOURCES / "jdbc")
    with shop(run, size=5) as (_, url):
        run_program("drivers", "shop", url, JOIN)
        run_program("drivers", "parameters", url)
        parts = urllib.parse.urlsplit(url)
        jdbc = (f"jdbc:postgresql://{parts.hostname}:{POSTGRES_PORT}/synod?{parts.query}&user={parts.username}"
                f"&password={parts.password}")
        assert output_of(["java", "-Duser.timezone=GMT+02:00", "-cp", classes, "Shop", jdbc, JOIN]).splitlines() == [
            "information_schema pg_catalog public", "customers TABLE orders VIEW salaries VIEW",
            "id int8 name text credit numeric", "", "", "", "Ann gold 42"]


def frames_python() -> pathlib.Path:
    """A `python` with Polars, ConnectorX and ADBC."""
    return python_packages(BUILD / "frames", SOURCES / "frames.txt") / "python"


def test_paging(run: Run) -> None:
    """node-postgres, pgx, asyncpg, ADBC and Polars page through a join with parameters, over TLS with their defaults.

    Each program takes the URL, the query and the size of a page. It binds the customers 1 and 2, the day 2025-01-05,
    the total 0, the size and the offset. Polars binds them through ADBC. Its default, ConnectorX, has no parameters.
    """
    clients: dict[str, Command] = {
        "node-postgres": npm_program(BUILD / "javascript", SOURCES / "javascript" / "pages.mjs"),
        "pgx": [go_program(SOURCES / "go", BUILD / "go")]}
    for name in ("asyncpg", "adbc", "polars-adbc", "polars"):
        clients[name] = [frames_python(), "-I", SOURCES / "pages.py", name]
    receipts = [(number, number % 3 + 1, f"2025-01-{number:02}", "" if number % 4 == 0 else 10 * number)
                for number in range(1, 21)]
    query = (f'SELECT r.id, c.name, coalesce(r.total, $3) AS total FROM "s3://{BUCKET}/shop/receipts.csv" r '
             "JOIN customers c ON c.id = r.customer JOIN items('logins') l ON l.id = c.id "
             "WHERE r.customer = ANY($1) AND r.day >= $2 ORDER BY total DESC, r.id LIMIT $4 OFFSET $5")
    pages = ["19:Bob:190 18:Ann:180 15:Ann:150 13:Bob:130", "10:Bob:100 9:Ann:90 7:Bob:70 6:Ann:60",
             "12:Ann:0 16:Bob:0"]
    with shop(run) as (cluster, url):
        lines = ["id,customer,day,total", *(",".join(map(str, receipt)) for receipt in receipts)]
        store(cluster, f"s3://{BUCKET}/shop/receipts.csv", "\n".join(lines).encode())
        for name, command in clients.items():
            assert output_of([*command, url, query, "4"]).splitlines() == pages, name


def test_catalogs(run: Run) -> None:
    """ADBC lists tables and columns, and so do queries like those of Grafana and Metabase."""
    python = frames_python()
    with shop(run) as (_, url):
        subprocess.run([python, "-I", SOURCES / "catalogs.py", url], check=True)


def test_superset(run: Run) -> None:
    """Superset lists tables, runs the join in SQL Lab, and draws a chart of a topic over time."""
    python = python_packages(BUILD / "superset", SOURCES / "superset.txt") / "python"
    settings = run.directory / "settings.py"
    settings.write_text("SECRET_KEY = 'x' * 40\nWTF_CSRF_ENABLED = TALISMAN_ENABLED = RATELIMIT_ENABLED = False\n")
    with shop(run) as (_, url):
        subprocess.run([python, SOURCES / "bi.py", url, f"{JOIN} 10"], check=True,
                       env={**clean_environment(run.directory), "SUPERSET_CONFIG_PATH": str(settings)})


def test_parity(run: Run) -> None:
    """Values in both formats, transactions, cursors, COPY and errors are those of a real PostgreSQL."""
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster, postgresql(run.directory) as judge:
        run_program("drivers", "parity", postgres_url(cluster), judge)


def test_parameters(run: Run) -> None:
    """Parameters without a type get PostgreSQL's types and rows at every position, in both formats."""
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster, postgresql(run.directory) as judge:
        store(cluster, f"s3://{BUCKET}/sales.csv", SALES.encode())
        sql(cluster, f"CREATE EXTERNAL TABLE sales ({SALES_COLUMNS}) STORED AS CSV LOCATION 's3://{BUCKET}/sales.csv'")
        copy = f"\\copy sales FROM '{run.directory}/sales.csv' CSV HEADER"
        (run.directory / "sales.csv").write_text(SALES)
        assert psql(judge, f"CREATE TABLE sales ({SALES_COLUMNS})", copy) == "CREATE TABLE\nCOPY 4\n"
        run_program("parameters", postgres_url(cluster), judge)


def test_cancellation(run: Run) -> None:
    """Ctrl-C, a client that dies, statement_timeout and a deleted user each end a query."""
    with shop(run) as (cluster, url):
        def is_running() -> bool:
            return "running" in cluster.run("job", "list")

        assert "57014" in psql(url, "SET statement_timeout = '200ms'", ENDLESS)
        for end, expected in ((signal.SIGINT, "57014"), (signal.SIGKILL, ""), (None, "42501")):
            wait_for("the query has ended", lambda: not is_running())
            client = subprocess.Popen(psql_command(url, ENDLESS), stderr=subprocess.PIPE, text=True)
            wait_for("the query runs", is_running)
            if end:
                client.send_signal(end)
            else:
                cluster.run("user", "delete", "analyst")
            assert expected in client.communicate(timeout=TIMEOUT_SECONDS)[1]


# On a busy machine, an unoptimized engine can lose the connection that carries the result.
@pytest.mark.alone
def test_large_result(run: Run) -> None:
    """A result of 2 GB passes through nodes that never have half of that in memory."""
    rows, width = 2_000_000, 1000
    with run.cluster("--memory-bytes=512MiB", "--compute-memory-bytes=128MiB", ports=("s3", "postgres")) as cluster:
        query = f"SELECT value, repeat('x', {width}) FROM generate_series(1, {rows})"
        command = [*psql_command(postgres_url(cluster), query), "--set=FETCH_COUNT=10000"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as client:
            assert sum(len(line) > width for line in client.stdout or ()) == rows
        for name, process in cluster.processes.items():
            peak = peak_bytes(process)
            run.say(f"{name} had {peak >> 20} MiB")
            expect(peak < rows * width / 2, f"{name} has held the result")

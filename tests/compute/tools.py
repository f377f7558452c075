"""What the scenarios of SQL and MapReduce share: the judges, and commands with their expected outcomes."""

import contextlib
import csv
import io
import json
import pathlib
import subprocess
import urllib.parse
from collections.abc import Iterator
from typing import Any

from tests.files.clients import settings
from tests.harness.checks import TIMEOUT_SECONDS, expect, need
from tests.harness.cluster import POSTGRES_PORT, REFUSED, ROOT_USER, Cluster, User
from tests.harness.installs import maven_libraries, python_packages
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.processes import clean_environment
from tests.sagas.tools import postgresql, psycopg
from tests.spark.jobs import installed

BUILD, SOURCES = INSTALLS / "compute", TESTS / "compute" / "programs"
# Queries on little data run as one task, unless they ask for partitions.
IN_STAGES = "SET datafusion.execution.target_partitions = 6; "

Rows = list[list[str]]


def programs() -> pathlib.Path:
    """The directory with `tpchgen-cli`, and a `python` that has DuckDB and DataFusion."""
    return python_packages(BUILD / "python", SOURCES / "requirements.txt")


def duckdb(statements: str, cluster: Cluster | None = None) -> list[list[Any]]:
    """The rows of the last statement. With a cluster, DuckDB can read its files. Decimals and dates are text."""
    environment = settings(cluster, cluster.running()[0]) if cluster else clean_environment(BUILD)
    ended = subprocess.run([programs() / "python", SOURCES / "judge.py"], input=statements, env=environment,
                           capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    expect(ended.returncode == 0, f"DuckDB: {statements[:300]}: {ended.stderr[-1000:]}")
    return list(json.loads(ended.stdout))


def store(cluster: Cluster, url: str, content: bytes | pathlib.Path) -> None:
    """Stores bytes, a file or a directory at an `s3://` URL, whose bucket exists."""
    if isinstance(content, bytes):
        path = cluster.directory / "upload"
        path.write_bytes(content)
        content = path
    cluster.run("files", "put", *(["--recursive"] if content.is_dir() else []), str(content), url)


def rows_of(printed: str) -> Rows:
    """The rows of `--output=csv`, without the header."""
    return [row or [""] for row in csv.reader(io.StringIO(printed))][1:]


def sql(cluster: Cluster, text: str, **options: Any) -> Rows:
    """The rows of a query that must succeed. The options are those of `command`, such as `at` and `user`."""
    return rows_of(cluster.run("--output=csv", "sql", text, **options))


def expect_refusal(cluster: Cluster, words: list[str], *parts: str, **options: Any) -> str:
    """The command must print no result, and exit with 5 after a last line that has all `parts`. Returns that line."""
    ended = cluster.attempt(*words, **options)
    line = (ended.stderr.splitlines() or [""])[-1]
    expect(ended.returncode == REFUSED and not ended.stdout and line.startswith("synod: ")
           and all(part in line for part in parts),
           f"`synod {' '.join(words)[:300]}` is not refused with {parts}: {ended.returncode}, {ended.stdout[:300]}"
           f"{ended.stderr[-1500:]}")
    return line


def add_user(cluster: Cluster, name: str, *rights: list[str]) -> User:
    """Adds a user with a role of the same name. Each right has the arguments of `synod role grant-permission`."""
    cluster.run("user", "add", name, "--new-password-file=root-password")
    cluster.run("role", "add", name)
    for right in rights:
        cluster.run("role", "grant-permission", name, *right)
    cluster.run("user", "grant-role", name, name)
    return name, ROOT_USER[1]


def client_python() -> pathlib.Path:
    """A `python` with PostgreSQL's drivers, pandas, PyArrow, `deltalake`, DuckDB and Kafka's client."""
    return python_packages(BUILD / "clients", SOURCES / "clients.txt") / "python"


def run_program(name: str, *arguments: object) -> None:
    """Runs a program of `SOURCES` with those clients. It must succeed."""
    subprocess.run([client_python(), "-B", "-m", f"tests.compute.programs.{name}", *map(str, arguments)],
                   cwd=TESTS.parent, check=True)


def run_spark(directory: pathlib.Path, statements: list[str]) -> None:
    """Runs SQL in a local Spark with Delta Lake."""
    spark, jars = installed("3.5"), maven_libraries(BUILD / "delta", SOURCES / "delta" / "pom.xml")
    ended = subprocess.run([spark.programs / "spark-submit", "--driver-class-path", jars, SOURCES / "spark_sql.py"],
                           text=True, capture_output=True, cwd=directory,
                           env={**spark.environment(directory), "SPARK_LOCAL_IP": "127.0.0.1",
                                "STATEMENTS": json.dumps(statements)})
    expect(ended.returncode == 0, f"Spark: {ended.stdout[-3000:]}{ended.stderr[-1000:]}")


@contextlib.contextmanager
def postgres_judge(directory: pathlib.Path) -> Iterator[str]:
    """Yields the URL of a PostgreSQL database that orders text by its bytes, and knows the letters of Unicode."""
    with postgresql(directory) as url:
        with psycopg().connect(url, autocommit=True) as connection:
            connection.execute("CREATE DATABASE judge TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'")
        yield url.removesuffix("postgres") + "judge"


def postgres_url(cluster: Cluster, name: str = "n1", user: User = ROOT_USER) -> str:
    login = ":".join(urllib.parse.quote(it) for it in user or ("nobody",))
    tls = f"?sslmode=verify-full&sslrootcert={cluster.directory}/ca.pem" * cluster.has_tls
    tls += f"&sslcert={cluster.directory}/me.pem&sslkey={cluster.directory}/me.key" * cluster.has_client_certs
    return f"postgresql://{login}@{cluster.host(name)}:{POSTGRES_PORT}/synod{tls}"


def psql_command(url: str, *commands: str) -> list[str]:
    need("psql")
    return ["psql", "-XAtw", "--set=VERBOSITY=verbose", url, *(f"--command={it}" for it in commands)]


def psql(url: str, *commands: str) -> str:
    """What it prints, errors included."""
    return subprocess.run(psql_command(url, *commands), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT_SECONDS).stdout

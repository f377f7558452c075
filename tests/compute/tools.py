"""What the scenarios of SQL and MapReduce share: DuckDB as the judge, and commands with their expected outcomes."""

import csv
import io
import json
import pathlib
import subprocess
from typing import Any

from tests.files.clients import settings
from tests.harness.checks import TIMEOUT_SECONDS, expect
from tests.harness.cluster import REFUSED, ROOT_USER, Cluster, User
from tests.harness.installs import python_packages
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.processes import clean_environment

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

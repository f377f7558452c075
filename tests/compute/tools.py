"""What the scenarios of SQL and MapReduce share: DuckDB as the judge, and commands with their expected outcomes."""

import csv
import functools
import io
import json
import pathlib
import subprocess
from typing import Any

from cluster import TIMEOUT_SECONDS
from files_cluster import FilesCluster
from files_tools import HERE, TARGET, clean_environment, settings
from installs import python_packages
from secure_cluster import REFUSED, ROOT_USER, SecureCluster, User, expect

BUILD = TARGET / "clients" / "compute"
# `clients/run compute` copies both builds there, because other checks replace the binary in `release/`.
ENGINE, WITHOUT_ENGINE = BUILD / "synod", BUILD / "synod-without-engine"

Rows = list[list[str]]


@functools.cache
def programs() -> pathlib.Path:
    """The directory with `tpchgen-cli`, and a `python` that has DuckDB and DataFusion."""
    return python_packages(BUILD / "python", HERE / "compute" / "requirements.txt")


def duckdb(statements: str, cluster: FilesCluster | None = None) -> list[list[Any]]:
    """The rows of the last statement. With a cluster, DuckDB can read its files. Decimals and dates are text."""
    environment = settings(cluster, cluster.running()[0]) if cluster else clean_environment(BUILD)
    ended = subprocess.run([programs() / "python", HERE / "compute" / "judge.py"], input=statements, env=environment,
                           capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    expect(ended.returncode == 0, f"DuckDB: {statements[:300]}: {ended.stderr[-1000:]}")
    return list(json.loads(ended.stdout))


def store(cluster: FilesCluster, url: str, content: bytes | pathlib.Path) -> None:
    """Stores bytes, a file or a directory at an `s3://` URL, whose bucket exists."""
    if isinstance(content, bytes):
        path = cluster.directory / "upload"
        path.write_bytes(content)
        content = path
    cluster.run("files", "put", *(["--recursive"] if content.is_dir() else []), str(content), url)


def rows_of(printed: str) -> Rows:
    """The rows of `--output=csv`, without the header."""
    return [row or [""] for row in csv.reader(io.StringIO(printed))][1:]


def sql(cluster: SecureCluster, text: str, **options: Any) -> Rows:
    """The rows of a query that must succeed. The options are those of `command`, such as `at` and `user`."""
    return rows_of(cluster.run("--output=csv", "sql", text, **options))


def expect_refusal(cluster: SecureCluster, words: list[str], *parts: str, **options: Any) -> str:
    """The command must print no result, and exit with 5 after a last line that has all `parts`. Returns that line."""
    ended = cluster.attempt(*words, **options)
    line = (ended.stderr.splitlines() or [""])[-1]
    expect(ended.returncode == REFUSED and not ended.stdout and line.startswith("synod: ")
           and all(part in line for part in parts),
           f"`synod {' '.join(words)[:300]}` is not refused with {parts}: {ended.returncode}, {ended.stdout[:300]}"
           f"{ended.stderr[-1500:]}")
    return line


def add_user(cluster: SecureCluster, name: str, *rights: list[str]) -> User:
    """Adds a user with a role of the same name. Each right has the arguments of `synod role grant-permission`."""
    cluster.run("user", "add", name, "--new-password-file=root-password")
    cluster.run("role", "add", name)
    for right in rights:
        cluster.run("role", "grant-permission", name, *right)
    cluster.run("user", "grant-role", name, name)
    return name, ROOT_USER[1]

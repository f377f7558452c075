"""The separate servers that one node replaces. Each listens on loopback, and ends with its block."""

import contextlib
import pathlib
import subprocess
import urllib.request
from collections.abc import Iterator

from tests.harness.checks import TIMEOUT_SECONDS, TimedOut, need
from tests.harness.installs import conda_program, npm_program
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.processes import Command, clean_environment, started
from tests.harness.s3 import AccessKey

Process = subprocess.Popen[bytes]


def minio_program() -> pathlib.Path:
    return conda_program(INSTALLS / "files", "minio", "2025.01.20.14.49.07", "minio-server")


def mc_program() -> pathlib.Path:
    return conda_program(INSTALLS / "files", "mc", "2025.08.13.08.35.41", "minio-client")


def dynalite_program() -> Command:
    return npm_program(INSTALLS / "tables" / "dynalite", TESTS / "tables" / "programs" / "peers" / "dynalite.mjs")


@contextlib.contextmanager
def minio(directory: pathlib.Path, port: int, root: AccessKey) -> Iterator[Process]:
    settings = {"MINIO_ROOT_USER": root.id, "MINIO_ROOT_PASSWORD": root.secret, "MINIO_UPDATE": "off",
                "MINIO_BROWSER": "off"}
    command: Command = [minio_program(), "server", f"--address=127.0.0.1:{port}", directory / "minio"]
    with started(command, directory / "minio.log", env=clean_environment(directory) | settings) as process:
        yield process


def expect_minio_ready(port: int) -> None:
    try:
        urllib.request.urlopen(f"http://127.0.0.1:{port}/minio/health/cluster", timeout=TIMEOUT_SECONDS).close()
    except OSError as error:
        raise TimedOut(f"MinIO is not ready: {error}") from error


def dynalite(directory: pathlib.Path, port: int) -> contextlib.AbstractContextManager[Process]:
    """It keeps its tables in memory."""
    return started([*dynalite_program(), str(port)], directory / "dynalite.log", env=clean_environment(directory))


def etcd(directory: pathlib.Path, port: int, peer_port: int) -> contextlib.AbstractContextManager[Process]:
    need("etcd")
    url, peer_url = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{peer_port}"
    command: Command = ["etcd", f"--data-dir={directory}/etcd", f"--listen-client-urls={url}",
                        f"--advertise-client-urls={url}", f"--listen-peer-urls={peer_url}",
                        f"--initial-advertise-peer-urls={peer_url}", f"--initial-cluster=default={peer_url}"]
    return started(command, directory / "etcd.log")

"""Kubernetes' API server for custom resources, which is built like the main one, and clients of it."""

import pathlib

import pytest

from tests.etcd.installs import BUILD, SOURCES
from tests.harness.checks import Fatal, wait_for
from tests.harness.cluster import Cluster
from tests.harness.installs import go_program
from tests.harness.processes import started

pytestmark = pytest.mark.never_repeated


def test_kubernetes(cluster: Cluster, directory: pathlib.Path) -> None:
    """Objects are listed in pages, watched, updated with conflicts and deleted, also while the leader is killed."""
    program = go_program(SOURCES / "kubernetes", BUILD / "kubernetes")
    log = directory / "kubernetes.log"
    urls = [f"http://{client}" for client in cluster.addresses()]
    with started([program, *urls], log, env={"HOME": str(directory), "TMPDIR": str(directory)}) as process:
        def until(number: int) -> None:
            def passed() -> bool:
                if process.poll() is not None:
                    raise Fatal("a check has failed")
                return f" round {number} passed\n" in log.read_text()

            wait_for(f"round {number} has passed", passed)

        until(1)
        killed = cluster.kill_leader()
        until(3)
        cluster.start(killed)
        until(4)

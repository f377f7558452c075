"""Kubernetes' API server for custom resources, which is built like the main one, and clients of it."""

import pathlib

from cluster import Cluster
from installs import go_program
from users.programs import started, wait_for

SOURCE = pathlib.Path(__file__).resolve().parent / "go" / "kubernetes"


def check(cluster: Cluster, directory: pathlib.Path, build: pathlib.Path) -> None:
    program = go_program(SOURCE, build / "kubernetes")
    log = directory / "kubernetes.log"
    urls = [f"http://{client}" for client in cluster.clients]
    with started([program, *urls], log, env={"HOME": str(directory), "TMPDIR": str(directory)}) as process:
        def until(number: int) -> None:
            def passed() -> bool:
                if process.poll() is not None:
                    raise SystemExit("a check has failed")
                return f" round {number} passed\n" in log.read_text()

            wait_for(f"round {number} has passed", passed)

        until(1)
        place = cluster.kill_leader()
        until(3)
        cluster.restart(place)
        until(4)

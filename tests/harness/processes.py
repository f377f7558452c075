"""Starts programs that use etcd, and waits for what they do."""

import contextlib
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from cluster import Cluster
from installs import Command

REQUIREMENTS = pathlib.Path(__file__).parent / "python" / "requirements.txt"
T = TypeVar("T")
# Ends a check whose program never does what it should. Machines with few cores are slow.
WAIT_SECONDS = 180


@contextlib.contextmanager
def started(command: Command, log: pathlib.Path, **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a program until the end of the block, then kills it."""
    with open(log, "ab") as output:
        process = subprocess.Popen([str(part) for part in command], stdout=output, stderr=output, **options)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def wait_for(what: str, probe: Callable[[], T | None]) -> T:
    """Repeats `probe` until it returns something that counts as true."""
    deadline = time.monotonic() + WAIT_SECONDS
    while time.monotonic() < deadline:
        found = probe()
        if found:
            return found
        time.sleep(0.2)
    raise SystemExit(f"not within {WAIT_SECONDS} s: {what}")


def output(command: Command) -> str:
    """Returns what a command prints, or nothing if it fails."""
    ended = subprocess.run([str(part) for part in command], capture_output=True, text=True)
    return ended.stdout if ended.returncode == 0 else ""


def synod(cluster: Cluster, *arguments: str) -> None:
    """Repeats a write until it succeeds, because leaders are killed. So it must be one that may happen twice."""
    command = [cluster.synod[0], *arguments, "--endpoints", ",".join(cluster.clients)]
    wait_for(" ".join(arguments), lambda: subprocess.run(command, capture_output=True).returncode == 0)

"""Looks for secrets in process lists and logs."""

import base64
import concurrent.futures
import contextlib
import pathlib
import subprocess
import threading
from collections.abc import Iterator

from tests.harness.checks import expect
from tests.spark.machines import Machines

# Shorter than the life of any JVM, even of Spark's launcher.
SAMPLE_SECONDS = 0.2
# Of nodes, drivers, masters, workers and executors. Not the replicated log: the znodes of a job have its token.
LOGS = ("n?.log", "n?.out", "n?/audit.log", "*.job", "machine-*/*.log", "machine-*/work/*/*/std*")
# The command lines that would be the most likely to have a secret.
PROCESSES = (b"deploy.master.Master", b"deploy.worker.Worker", b"deploy.SparkSubmit", b"CoarseGrainedExecutorBackend")


def forms(secret: str) -> list[bytes]:
    """A secret itself, and how it appears at each of the three offsets of a token in Base64."""
    plain = secret.encode()
    return [plain, *(base64.urlsafe_b64encode(plain[offset:])[:-4] for offset in range(3))]


def command_lines(until: threading.Event) -> set[bytes]:
    lines = set()
    while not until.wait(SAMPLE_SECONDS):
        for path in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                lines.add((path / "cmdline").read_bytes())
    return lines


@contextlib.contextmanager
def no_secret_shown(machines: Machines) -> Iterator[None]:
    """Watches the process list meanwhile, and reads all logs afterwards."""
    key, ended = machines.key, threading.Event()
    token = subprocess.run([machines.nodes.synod, "user", "key", "token", "swebhdfs://synod"], capture_output=True,
                           env={"AWS_ACCESS_KEY_ID": key.id, "AWS_SECRET_ACCESS_KEY": key.secret}, check=True).stdout
    expect(any(form in token for form in forms(key.secret)), "the search would not find a token")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        sampled = pool.submit(command_lines, ended)
        try:
            yield
        finally:
            ended.set()
    places = {"the process list": b"\n".join(sampled.result())}
    expect(all(name in places["the process list"] for name in PROCESSES), "the process list lacks some of Spark")
    for pattern in LOGS:
        logs = {str(path): path.read_bytes() for path in machines.nodes.directory.glob(pattern)}
        expect(bool(logs), f"no log matches {pattern}")
        places |= logs
    for place, text in places.items():
        for what, secret in (("Spark's secret", machines.secret), ("ann's key", key.secret)):
            shown = [line for form in forms(secret) if form in text for line in text.splitlines() if form in line]
            expect(not shown, f"{what} is in {place}: {shown[:1]}")

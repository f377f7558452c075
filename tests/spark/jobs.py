"""Installs Spark, runs the scripts in `programs/`, and kills nodes while they work."""

import collections
import contextlib
import dataclasses
import functools
import os
import pathlib
import platform
import signal
import subprocess
import time
import zipfile
from collections.abc import Callable, Iterator, Mapping, Sequence

from tests.harness.checks import TIMEOUT_SECONDS, Failed, expect, need
from tests.harness.cluster import BUCKET, CLIENT_PORT, Cluster
from tests.harness.installs import maven_libraries, python_packages
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.processes import SHORT_LIVED_JVM, Command, clean_environment
from tests.harness.run import Run
from tests.spark.inputs import FILES

SCRIPTS = TESTS / "spark" / "programs"
BUILD = INSTALLS / "spark"
# A JVM needs long to start, so each protocol gets only one version, unless SYNOD_SPARK names one for both.
VERSIONS = {"raft": "4.3", "paxos": "3.5"}
JAVA_OPTIONS = " ".join([*SHORT_LIVED_JVM, "-XX:-UsePerfData"])
SMALL_JOBS = ("--conf", "spark.sql.shuffle.partitions=4", "--conf", "spark.ui.showConsoleProgress=false")
# What a job writes last, and a stream.
LAST_FILES = ("/_SUCCESS", f"/commits/{FILES - 1}")
# Well below the duration of a task that writes.
POLL_SECONDS = 0.05
# Enough for a stack trace with its causes.
OUTPUT_BYTES = 12_000


@dataclasses.dataclass(frozen=True)
class Spark:
    """A virtual environment with pyspark."""

    version: str
    programs: pathlib.Path

    def home(self) -> pathlib.Path:
        return next(self.programs.parent.glob("lib/python*/site-packages/pyspark"))

    def snappy(self) -> pathlib.Path:
        """The directory of Snappy's library for glibc.

        snappy-java 1.1.10.8 loads its library for musl wherever musl is installed, as it is for `packaging/build`.
        """
        member = f"org/xerial/snappy/native/Linux/{platform.machine()}/libsnappyjava.so"
        library = self.programs.parent / member
        if not library.exists():
            with zipfile.ZipFile(next(self.home().glob("jars/snappy-java-*.jar"))) as jar:
                jar.extract(member, self.programs.parent)
        return library.parent

    def environment(self, directory: pathlib.Path) -> dict[str, str]:
        """Keeps temporary files in `directory`, because killed JVMs leave them behind."""
        options = f"{JAVA_OPTIONS} -Djava.io.tmpdir={directory} -Dorg.xerial.snappy.lib.path={self.snappy()}"
        return {**clean_environment(directory), "PATH": f"{self.programs}:{os.environ['PATH']}",
                "JAVA_TOOL_OPTIONS": options, "TMPDIR": str(directory), "PYTHONDONTWRITEBYTECODE": "1"}


@functools.cache
def installed(version: str) -> Spark:
    need("java")
    return Spark(version, python_packages(BUILD / f"pyspark-{version}", SCRIPTS / f"pyspark-{version}.txt"))


def spark_for(run: Run) -> Spark:
    spark = installed(os.environ.get("SYNOD_SPARK", VERSIONS[run.consensus]))
    run.say(f"Spark {spark.version}")
    return spark


def s3a_libraries() -> str:
    return maven_libraries(BUILD / "s3a", SCRIPTS / "pom.xml")


def script(name: str, *arguments: str | pathlib.Path) -> Command:
    """The last arguments of spark-submit."""
    return [*SMALL_JOBS, SCRIPTS / f"{name}.py", *arguments]


def submit(cluster: Cluster, *arguments: str | pathlib.Path) -> Command:
    endpoints = ",".join(f"{cluster.host(name)}:{CLIENT_PORT}" for name in cluster.members)
    return [cluster.synod, "spark", "submit", f"--endpoints={endpoints}", "--timeout=30", *arguments]


class Program:
    """A process and its children. Their output goes to a file."""

    def __init__(self, command: Command, environment: Mapping[str, str], log: pathlib.Path) -> None:
        self.log = log
        with open(log, "ab") as output:
            self.process = subprocess.Popen(command, env=environment, cwd=log.parent, stdin=subprocess.DEVNULL,
                                            stdout=output, stderr=output, start_new_session=True)

    def is_running(self) -> bool:
        return self.process.poll() is None

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def describe(self) -> str:
        lines = [line for line in self.output().splitlines() if not line.startswith("\tat ") and " INFO " not in line]
        return f"{self.log.name}:\n" + "\n".join(lines)[-OUTPUT_BYTES:]

    def said(self, label: str) -> list[str]:
        """The rest of each whole line that begins with the label and a colon."""
        lines = self.output().split("\n")[:-1]
        return [line.removeprefix(f"{label}: ") for line in lines if line.startswith(f"{label}: ")]

    def until(self, what: str, holds: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            was_running = self.is_running()
            if holds():
                return
            if not was_running or time.monotonic() > deadline:
                raise Failed(f"waited in vain for {what}; exit code {self.process.poll()}, {self.describe()}")
            time.sleep(POLL_SECONDS)

    def finish(self, code: int = 0) -> None:
        self.until("the end", lambda: not self.is_running())
        if self.process.returncode != code:
            raise Failed(f"exit code {self.process.returncode} instead of {code}, {self.describe()}")

    def send(self, number: signal.Signals) -> None:
        """Reaches children in other process groups too, as systemd would."""
        listed = subprocess.run(["ps", "-o", "pid=", "--sid", str(self.process.pid)], capture_output=True, text=True)
        for pid in listed.stdout.split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), number)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self.send(signal.SIGSTOP)
        try:
            yield
        finally:
            self.send(signal.SIGCONT)

    def close(self) -> None:
        self.send(signal.SIGKILL)
        self.process.wait()


def job(command: Command, environment: Mapping[str, str], log: pathlib.Path) -> contextlib.closing[Program]:
    return contextlib.closing(Program(command, environment, log))


def sockets(*selection: str) -> list[list[str]]:
    """The local and the remote address of TCP sockets in this network namespace."""
    listed = subprocess.run(["ss", "--no-header", "--tcp", "--numeric", *selection], check=True, capture_output=True,
                            text=True)
    # Java's sockets have IPv4 addresses in the form of IPv6.
    return [line.replace("[::ffff:", "").replace("]", "").split()[-2:] for line in listed.stdout.splitlines()]


def connected_nodes(cluster: Cluster, port: int) -> list[str]:
    """A node's name for each connection from this network namespace to its port."""
    names = {f"{cluster.host(name)}:{port}": name for name in cluster.running()}
    return [names[remote] for _, remote in sockets("state", "established") if remote in names]


def most_common(names: Sequence[str]) -> str | None:
    return collections.Counter(names).most_common(1)[0][0] if names else None


def interrupt(program: Program, cluster: Cluster, output: str, parts: int, fault: Callable[[], bool]) -> None:
    """Injects a fault once a job has written so many parts, and certainly before it has committed all.

    `fault` returns whether it has found its victim; otherwise it is called again.
    """
    def names() -> list[str]:
        return cluster.gateway(cluster.running()[0]).names(BUCKET, f"{output}/")

    def is_injected() -> bool:
        if sum("/part-" in name for name in names()) < parts:
            return False
        with program.paused():
            expect(not any(name.endswith(LAST_FILES) for name in names()),
                   f"{output} is complete before the fault: raise --scale")
            return fault()

    program.until(f"parts of {output}", is_injected)

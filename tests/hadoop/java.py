"""Hadoop's own clients: their installation, and a JVM that runs their commands. The programs are in `programs/`."""

import base64
import contextlib
import dataclasses
import json
import pathlib
import subprocess
import threading
from collections.abc import Iterator, Sequence

from tests.harness.checks import TIMEOUT_SECONDS, expect
from tests.harness.installs import java_programs
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.processes import SHORT_LIVED_JVM, clean_environment
from tests.harness.s3 import Fields

SOURCES = TESTS / "hadoop" / "programs"
BUILD = INSTALLS / "hadoop"
SHELL = "org.apache.hadoop.fs.FsShell"
# Stands for all nodes, with the settings of `failover`.
SERVICE = "webhdfs://synod"


def class_path() -> str:
    """`SOURCES` has the settings. The working directory has what a server needs besides."""
    return f".:{SOURCES}:{java_programs(BUILD, SOURCES, '-DincludeScope=runtime')}"


def java(*words: str) -> list[str]:
    """The words are flags of the JVM, a class, and its arguments."""
    return ["java", "-Xmx1g", "-Djava.net.preferIPv4Stack=true", "--class-path", class_path(), *words]


def failover(addresses: Sequence[str]) -> dict[str, str]:
    """Lets `SERVICE` stand for several `HOST:PORT`. A client begins with the first."""
    names = [f"n{number}" for number in range(len(addresses))]
    return {
        "dfs.nameservices": "synod", "dfs.ha.namenodes.synod": ",".join(names),
        "dfs.client.failover.proxy.provider.synod":
            "org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider",
        **{f"dfs.namenode.http-address.synod.{name}": it for name, it in zip(names, addresses, strict=True)},
    }


@dataclasses.dataclass(frozen=True)
class Ended:
    code: int
    out: bytes
    err: str


@dataclasses.dataclass(frozen=True)
class Hadoop:
    """A running `Driver.java`, and the settings of its commands."""

    process: subprocess.Popen[bytes]
    settings: Fields

    def configured(self, settings: Fields) -> "Hadoop":
        return Hadoop(self.process, {**self.settings, **settings})

    def at(self, url: str) -> "Hadoop":
        """Paths without a scheme are at this URL."""
        return self.configured({"fs.defaultFS": url})

    def attempt(self, *words: str | pathlib.Path, tool: str = "shell") -> Ended:
        assert self.process.stdin and self.process.stdout
        command = {"tool": tool, "settings": self.settings, "words": [str(it) for it in words]}
        watchdog = threading.Timer(TIMEOUT_SECONDS, self.process.kill)
        watchdog.start()
        try:
            self.process.stdin.write(json.dumps(command).encode() + b"\n")
            self.process.stdin.flush()
            line = self.process.stdout.readline()
        finally:
            watchdog.cancel()
        expect(bool(line), f"the JVM ends or hangs in {command['words']}")
        ended = json.loads(line)
        return Ended(ended["code"], base64.b64decode(ended["out"]), ended["err"])

    def shell(self, *words: str | pathlib.Path) -> bytes:
        """A command of `hdfs dfs` that must succeed. Returns what it prints."""
        ended = self.attempt(*words)
        expect(ended.code == 0, f"`{' '.join(map(str, words))}`: {ended.code}, {ended.err[:2000]}")
        return ended.out

    def rows(self, *words: str, columns: int) -> list[list[str]]:
        """The table that a command prints. Its last column may contain spaces."""
        lines = self.shell(*words).decode().splitlines()
        return [line.split(maxsplit=columns - 1) for line in lines if not line.startswith("Found ")]

    def expect_refused(self, reason: str, *words: str | pathlib.Path) -> None:
        ended = self.attempt(*words)
        expect(ended.code != 0 and reason in ended.err,
               f"`{' '.join(map(str, words))}`: {ended.code}, {ended.err[:2000]!r}, instead of {reason!r}")


@contextlib.contextmanager
def started(directory: pathlib.Path, *words: str, variables: Fields | None = None) -> Iterator[subprocess.Popen[bytes]]:
    """A JVM with pipes. It logs to `hadoop.log`, which a cluster in the same directory prints after a failure."""
    environment = {**clean_environment(directory), **(variables or {})}
    with open(directory / "hadoop.log", "ab") as log:
        process = subprocess.Popen(java(*words), cwd=directory, env=environment, stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, stderr=log)
    with process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def hadoop(directory: pathlib.Path, variables: Fields | None = None) -> Iterator[Hadoop]:
    with started(directory, *SHORT_LIVED_JVM, "Driver", variables=variables) as process:
        yield Hadoop(process, {"hadoop.tmp.dir": str(directory / "hadoop-tmp"),
                               "mapreduce.jobtracker.staging.root.dir": str(directory / "hadoop-staging")})

#!/usr/bin/env python3
"""Tests etcd client libraries of several languages on three real nodes while the leader is killed. With
--all, runs every check that takes too long for `.ci/run`. See README.md."""

import argparse
import json
import os
import pathlib
import queue
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable
from typing import Any

import checks
from build_rust import build_rust
from cluster import TIMEOUT_SECONDS, Cluster
from installs import Command, go_program, maven_libraries, npm_program, python_packages

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
# Rounds that every client must complete between two kills.
ROUNDS_BETWEEN = 2


# A client program and a line of its output, or None when it has ended.
Lines = queue.Queue[tuple["Work", dict[str, Any] | None]]


class Work:
    """A running client program."""

    def __init__(self, language: str, command: Command, endpoints: list[str], lines: Lines) -> None:
        self.language, self.rounds = language, 0
        self.found: dict[str, Any] | None = None
        environment = dict(os.environ, WORK_NAME=language, WORK_ENDPOINTS=",".join(endpoints))
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment)
        threading.Thread(target=self.read, args=(lines,), daemon=True).start()

    def read(self, lines: Lines) -> None:
        assert self.process.stdout is not None, "it was started with a pipe"
        for line in self.process.stdout:
            lines.put((self, json.loads(line)))
        lines.put((self, None))


def python_with_packages(build: pathlib.Path) -> pathlib.Path:
    return python_packages(build / "python", HERE / "python" / "requirements.txt") / "python"


def python_command(build: pathlib.Path) -> Command:
    return [python_with_packages(build), HERE / "python" / "work.py"]


def javascript_command(build: pathlib.Path) -> Command:
    return npm_program(build / "javascript", HERE / "javascript" / "work.mjs")


def rust_command(build: pathlib.Path) -> Command:
    return [build_rust(build) / "synod-clients-rust"]


def go_command(build: pathlib.Path, modules: str, tags: str = "") -> Command:
    return [go_program(HERE / "go", build / modules.removesuffix(".mod"), modules, tags)]


def java_command(build: pathlib.Path) -> Command:
    libraries = maven_libraries(build / "java", HERE / "java" / "pom.xml")
    return ["java", "--class-path", libraries, HERE / "java" / "Work.java"]


LANGUAGES: dict[str, Callable[[pathlib.Path], Command]] = {
    "python": python_command,
    "javascript": javascript_command,
    "rust": rust_command,
    "go": lambda build: go_command(build, "go.mod"),
    "go-3.5": lambda build: go_command(build, "go-3.5.mod", "clientv3_5"),
    "java": java_command,
}


def take(lines: Lines) -> tuple[Work, dict[str, Any] | None]:
    """Returns the next line of any client and records what it reports."""
    try:
        work, line = lines.get(timeout=TIMEOUT_SECONDS)
    except queue.Empty:
        raise SystemExit(f"no client has completed anything for {TIMEOUT_SECONDS} s") from None
    if line is None:
        code = work.process.wait()
        if work.found is None or code != 0:
            raise SystemExit(f"the {work.language} client failed with code {code}")
    elif "round" in line:
        work.rounds = line["round"] + 1
    elif line.get("done"):
        work.found = line
    else:
        print(f"  {work.language}: {line}")
    return work, line


def until_rounds(lines: Lines, works: list[Work], more: int) -> None:
    """Waits until every client has completed `more` further rounds."""
    wanted = {work: work.rounds + more for work in works}
    while any(work.rounds < wanted[work] for work in works):
        take(lines)


def check(languages: list[str], consensus: str, synod: str, build: pathlib.Path) -> None:
    commands = {language: LANGUAGES[language](build) for language in languages}
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(synod, directory, consensus)
        works: list[Work] = []
        lines: Lines = queue.Queue()
        try:
            cluster.leader()
            works = [Work(it, commands[it], cluster.clients, lines) for it in languages]
            until_rounds(lines, works, ROUNDS_BETWEEN)
            for _ in range(2):
                place = cluster.kill_leader()
                print(f"  {consensus}: the leader n{place} was killed")
                until_rounds(lines, works, ROUNDS_BETWEEN)
                cluster.restart(place)
                until_rounds(lines, works, ROUNDS_BETWEEN)
            for work in works:
                assert work.process.stdin is not None, "it was started with a pipe"
                work.process.stdin.close()
            ended: set[Work] = set()
            while len(ended) < len(works):
                work, line = take(lines)
                if line is None:
                    ended.add(work)
            for work in works:
                print(f"  {consensus}, {work.language}: {work.found}")
        except SystemExit:
            cluster.describe()
            raise
        finally:
            for work in works:
                work.process.kill()
            cluster.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="languages (" + ", ".join(LANGUAGES) + ") or, with --all, checks ("
                        + ", ".join(check.name for check in checks.CHECKS) + ") to run; default: all")
    parser.add_argument("--all", action="store_true",
                        help="run every long check that has not passed on the current sources")
    parser.add_argument("--again", action="store_true", help="with --all: repeat checks that have passed")
    parser.add_argument("--consensus", choices=["raft", "paxos"], help="consensus protocol; default: both")
    parser.add_argument("--synod", default=str(TARGET / "release" / "synod"),
                        help="path of the synod binary; default: %(default)s")
    options = parser.parse_args()
    known = [check.name for check in checks.CHECKS] if options.all else list(LANGUAGES)
    unknown = set(options.names) - set(known)
    if unknown:
        parser.error(f"unknown: {', '.join(sorted(unknown))}; choose from {', '.join(known)}")
    if options.all:
        sys.exit(0 if checks.run_all(options.names, options.again, TARGET) else 1)
    if not pathlib.Path(options.synod).exists():
        raise SystemExit(f"{options.synod} does not exist: run `cargo build --release` first")
    build = TARGET / "clients"
    for consensus in [options.consensus] if options.consensus else ["raft", "paxos"]:
        check(options.names or list(LANGUAGES), consensus, options.synod, build)
    print("all clients passed")


main()

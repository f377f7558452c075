"""Checks that the system call filter of synod-compute lets interpreters run."""

import pathlib
import re
import subprocess

import pytest

from tests.harness.checks import Fatal, expect, need
from tests.harness.paths import ROOT

PACKAGING = ROOT / "packaging"
UNIT = (PACKAGING / "synod.service", PACKAGING / "compute.conf")
JAVA = "class Copy { public static void main(String[] all) throws Exception { System.in.transferTo(System.out); } }"
# Each copies its input, as a map program would.
PROGRAMS = (
    ("sh", "-c", "cat"),
    ("python3", "-c", "print(input())"),
    ("pypy3", "-c", "print(input())"),
    ("node", "-e", "require('fs').promises.readFile('Copy.java').then(() => process.stdin.pipe(process.stdout))"),
    ("java", "Copy.java"),
)


def setting(name: str) -> list[str]:
    """Returns the words of all lines with this setting."""
    lines = re.findall(f"^{name}=(.*)$", "".join(file.read_text() for file in UNIT), flags=re.MULTILINE)
    return " ".join(lines).split()


def expand(names: list[str]) -> set[str]:
    """Returns the system calls of names and groups."""
    calls = {name for name in names if not name.startswith("@")}
    for group in set(names) - calls:
        listed = subprocess.check_output(["systemd-analyze", "syscall-filter", group], text=True)
        calls |= expand(re.findall(r"^ +([@\w-]+)$", listed, flags=re.MULTILINE))
    return calls


def calls_of(program: tuple[str, ...], directory: pathlib.Path, *options: str) -> set[str]:
    """Runs a program that must copy its input. Returns its system calls."""
    command = ["strace", "--follow-forks", "--output=trace", *options, *program]
    ended = subprocess.run(command, cwd=directory, input="line\n", capture_output=True, text=True)
    if (ended.returncode, ended.stdout) != (0, "line\n"):
        raise Fatal(f"{program[0]} fails: {ended}")
    return set(re.findall(r"^\d+ +(\w+)\(", (directory / "trace").read_text(), flags=re.MULTILINE))


@pytest.mark.huge
@pytest.mark.parametrize("program", PROGRAMS, ids=lambda it: str(it[0]))
def test_interpreter(directory: pathlib.Path, program: tuple[str, ...]) -> None:
    """It copies its input, also if the calls that the filter denies fail."""
    need("strace", "systemd-analyze", program[0])
    (directory / "Copy.java").write_text(JAVA)
    if denied := ",".join(sorted(calls_of(program, directory) - expand(setting("SystemCallFilter")))):
        errors = setting("SystemCallErrorNumber")
        expect(bool(errors), f"the filter kills {program[0]} for {denied}")
        calls_of(program, directory, f"--inject={denied}:error={errors[-1]}")

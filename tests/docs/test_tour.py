#!/usr/bin/env python3
"""Runs the README's tour as it is written, in a network and a process namespace of its own.

    clients/tour.py [BINARY]

Every command must succeed and print the lines that follow it, and nothing may listen beyond loopback.
"""

import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

from cluster import TIMEOUT_SECONDS
from files_tools import python_programs

ROOT = pathlib.Path(__file__).resolve().parent.parent
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
# Ends the output of a command, and is followed by its exit code.
MARK = "end of command: "

BEFORE = """
shopt -s expand_aliases
ip link set lo up
unset "${!AWS_@}"
export AWS_CONFIG_FILE=/dev/null AWS_EC2_METADATA_DISABLED=true PYTHONDONTWRITEBYTECODE=1
await() { until grep -q "$1" dev.log; do kill -0 $dev || exit 1; sleep 0.1; done; }
target/debug/synod dev >dev.log 2>&1 & dev=$!
await 'Synod runs: 3 nodes'
"""
# What the reader does with Ctrl-C in the first terminal, before the command that starts the cluster again.
RESTART = """
ss --no-header --listening --tcp --numeric >listening
kill $dev; wait $dev
{command} >dev.log 2>&1 & dev=$!
await 'Synod continues: 5 nodes'"""


def commands() -> list[tuple[str, list[str]]]:
    """The commands of the tour, each with the lines that it prints. A command continues while a quote is open."""
    tour = (ROOT / "README.md").read_text().split("## Two-minute tour")[1].split("\n## ")[0]
    found: list[tuple[str, list[str]]] = []
    for block in re.findall(r"```\n(.*?)```", tour, re.DOTALL):
        for line in block.splitlines():
            if line.startswith("$ "):
                found.append((line.removeprefix("$ "), []))
            elif found[-1][0].count("'") % 2:
                found[-1] = (f"{found[-1][0]}\n{line}", [])
            else:
                found[-1][1].append(line)
    return found


def script(tour: list[tuple[str, list[str]]]) -> str:
    lines = [BEFORE, f"aws() {{ {shlex.quote(str(python_programs('awscli') / 'aws'))} \"$@\"; }}"]
    for command, _ in tour:
        if command.startswith("cargo run -- dev"):
            command = RESTART.format(command=shlex.join(["target/debug/synod", *shlex.split(command, True)[3:]]))
        lines.append(f"{command}\nprintf '{MARK}%s\\n' $?")
    return "\n".join(lines)


def run_isolated(text: str, directory: pathlib.Path) -> str:
    """Runs a bash script in a network and a process namespace of its own, and returns its stdout."""
    (directory / "script").write_text(text)
    # Every process of the namespace ends with its shell.
    isolated = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "bash", "script"]
    return subprocess.run(isolated, cwd=directory, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                          timeout=TIMEOUT_SECONDS).stdout


def binary() -> pathlib.Path:
    """The binary that the command line names, or that of `cargo build`."""
    return pathlib.Path(sys.argv[1] if sys.argv[1:] else TARGET / "debug" / "synod").resolve()


def main() -> None:
    tour = commands()
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        (directory / "target" / "debug").mkdir(parents=True)
        (directory / "target" / "debug" / "synod").symlink_to(binary())
        (directory / "docs").symlink_to(ROOT / "docs")
        printed = run_isolated(script(tour), directory)
        results = re.findall(rf"(.*?){MARK}(\d+)\n", printed, re.DOTALL)
        if len(results) != len(tour):
            raise SystemExit(f"the tour ends early:\n{printed}\n{(directory / 'dev.log').read_text()}")
        for (command, wanted), (output, code) in zip(tour, results, strict=True):
            if code != "0" or wanted and output.splitlines()[-len(wanted):] != wanted:
                raise SystemExit(f"`{command}` ends with {code}, and prints:\n{output}")
        addresses = [line.split()[3] for line in (directory / "listening").read_text().splitlines()]
        if not addresses or not all(address.startswith("127.") for address in addresses):
            raise SystemExit(f"the tour listens on {addresses}")
    print(f"the {len(tour)} commands of the tour work")


if __name__ == "__main__":
    main()

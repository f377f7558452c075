"""Runs docs/guides/tour.md as it is written, in a network and a process namespace of its own.

Every command must succeed and print the lines that follow it, and nothing may listen beyond loopback.
"""

import pathlib
import re
import shlex

import pytest

from tests.docs.shell import run_script
from tests.files.clients import python_programs
from tests.harness.checks import expect, need
from tests.harness.paths import ROOT

pytestmark = pytest.mark.never_repeated

TOUR = ROOT / "docs" / "guides" / "tour.md"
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
    """The commands of the tour, each with the lines that it prints. Open quotes and backslashes continue one."""
    # What comes before shows the output of `synod dev`.
    tour = TOUR.read_text().split("## Keys and locks")[1]
    found: list[tuple[str, list[str]]] = []
    for block in re.findall(r"```\n(.*?)```", tour, re.DOTALL):
        for line in block.splitlines():
            if line.startswith("$ "):
                found.append((line.removeprefix("$ "), []))
            elif found[-1][0].count("'") % 2 or found[-1][0].endswith("\\"):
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


@pytest.mark.smoke
def test_the_commit_of_the_readme_is_in_the_tour() -> None:
    section = (ROOT / "README.md").read_text().split("## One commit")[1]
    commit = section.split("```")[1].strip()
    expect(commit in (command for command, _ in commands()), f"the tour does not run:\n{commit}")


@pytest.mark.smoke
def test_tour(synod: str, directory: pathlib.Path) -> None:
    run_tour(pathlib.Path(synod), ROOT / "docs", directory)


def run_tour(synod: pathlib.Path, docs: pathlib.Path, directory: pathlib.Path) -> None:
    """`docs` has the folder `examples/sagas`."""
    need("etcdctl", "curl", "kcat")
    tour = commands()
    (directory / "target" / "debug").mkdir(parents=True)
    (directory / "target" / "debug" / "synod").symlink_to(synod)
    (directory / "docs").symlink_to(docs)
    printed = run_script(script(tour), directory)
    results = re.findall(rf"(.*?){MARK}(\d+)\n", printed, re.DOTALL)
    expect(len(results) == len(tour), f"the tour ends early:\n{printed}")
    for (command, wanted), (output, code) in zip(tour, results, strict=True):
        expect(code == "0" and (not wanted or output.splitlines()[-len(wanted):] == wanted),
               f"`{command}` ends with {code}, and prints:\n{output}")
    addresses = [line.split()[3] for line in (directory / "listening").read_text().splitlines()]
    expect(bool(addresses) and all(it.startswith("127.") for it in addresses), f"the tour listens on {addresses}")

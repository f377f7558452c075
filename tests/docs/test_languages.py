"""Runs the programs of docs/guides/languages.md as they are written, against `synod dev` in a network namespace.

Each must print its line, and the history of the keys must show that it held the lock during its put.
"""

import json
import pathlib
import re
import shlex
import shutil
from collections.abc import Callable

import pytest

from tests.docs.shell import run_script
from tests.etcd import installs
from tests.harness.checks import expect
from tests.harness.installs import go_program, npm_program
from tests.harness.paths import ROOT
from tests.harness.processes import Command

pytestmark = pytest.mark.never_repeated

# The lock is taken, the key is put, and the lock is released.
HISTORY = [("PUT", "greeter"), ("PUT", "greeting"), ("DELETE", "greeter")]

SCRIPT = """
set -e
ip link set lo up
{synod} dev >dev.log 2>&1 & dev=$!
until grep -qs 'Synod runs' dev.log; do kill -0 $dev; sleep 0.1; done
{program}
{synod} put end ''
{synod} watch --all --from 1 --output json >history & watch=$!
until grep -qs '"end"' history; do kill -0 $watch; sleep 0.1; done
"""


def beside(folder: str, directory: pathlib.Path, *names: str) -> None:
    """Takes the versions of the libraries from the programs of `tests/etcd/`."""
    for name in names:
        shutil.copy(installs.SOURCES / folder / name, directory)


def go(source: pathlib.Path) -> Command:
    beside("go", source.parent, "go.mod", "go.sum")
    return [go_program(source.parent, source.parent / "hello")]


def python(source: pathlib.Path) -> Command:
    return [installs.python(), source]


def java(source: pathlib.Path) -> Command:
    return ["java", "--class-path", installs.class_path(), source]


def javascript(source: pathlib.Path) -> Command:
    beside("javascript", source.parent, "package.json", "package-lock.json")
    return npm_program(source.parent / "installed", source)


LANGUAGES: dict[str, Callable[[pathlib.Path], Command]] = {
    "main.go": go, "hello.py": python, "Hello.java": java, "hello.mjs": javascript,
}


@pytest.mark.parametrize("file", LANGUAGES)
def test_language(synod: str, directory: pathlib.Path, file: str) -> None:
    guide = (ROOT / "docs" / "guides" / "languages.md").read_text()
    programs = dict(re.findall(r"([\w.]+)`:\n\n```\w+\n(.*?)```", guide, re.DOTALL))
    expect(programs.keys() == LANGUAGES.keys(), f"the guide has the programs {list(programs)}")
    (directory / file).write_text(programs[file])
    program = shlex.join(map(str, LANGUAGES[file](directory / file)))
    printed = run_script(SCRIPT.format(synod=shlex.quote(synod), program=program), directory)
    expect(printed == "greeting = hello\n", f"{file} prints {printed!r}")
    events = [json.loads(line) for line in (directory / "history").read_text().splitlines()]
    history = [(it["event"], it["key_value"]["key"].split("/")[0]) for it in events[:-1]]
    expect(history == HISTORY, f"{file} leaves the history {history}")

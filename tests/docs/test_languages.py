#!/usr/bin/env python3
"""Runs the programs of docs/guides/languages.md as they are written, against `synod dev` in a network namespace.

    clients/languages.py [BINARY]

Each must print its line, and the history of the keys must show that it held the lock during its put.
"""

import json
import pathlib
import re
import shlex
import shutil
import tempfile
from collections.abc import Callable

from installs import Command, go_program, maven_libraries, npm_program, python_packages
from tour import ROOT, TARGET, binary, run_isolated

HERE, BUILD = ROOT / "clients", TARGET / "clients"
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
    """Takes the versions of the libraries from the programs of `clients/run`."""
    for name in names:
        shutil.copy(HERE / folder / name, directory)


def go(source: pathlib.Path) -> Command:
    beside("go", source.parent, "go.mod", "go.sum")
    return [go_program(source.parent, source.parent / "hello")]


def python(source: pathlib.Path) -> Command:
    return [python_packages(BUILD / "python", HERE / "python" / "requirements.txt") / "python", source]


def java(source: pathlib.Path) -> Command:
    return ["java", "--class-path", maven_libraries(BUILD / "java", HERE / "java" / "pom.xml"), source]


def javascript(source: pathlib.Path) -> Command:
    beside("javascript", source.parent, "package.json", "package-lock.json")
    return npm_program(source.parent / "installed", source)


LANGUAGES: dict[str, Callable[[pathlib.Path], Command]] = {
    "main.go": go, "hello.py": python, "Hello.java": java, "hello.mjs": javascript,
}


def check(file: str, text: str, directory: pathlib.Path) -> None:
    (directory / file).write_text(text)
    program = shlex.join(map(str, LANGUAGES[file](directory / file)))
    printed = run_isolated(SCRIPT.format(synod=shlex.quote(str(binary())), program=program), directory)
    if printed != "greeting = hello\n":
        raise SystemExit(f"{file} prints {printed!r}\n{(directory / 'dev.log').read_text()}")
    events = [json.loads(line) for line in (directory / "history").read_text().splitlines()]
    history = [(it["event"], it["key_value"]["key"].split("/")[0]) for it in events[:-1]]
    if history != HISTORY:
        raise SystemExit(f"{file} leaves the history {history}")


def main() -> None:
    guide = (ROOT / "docs" / "guides" / "languages.md").read_text()
    programs = dict(re.findall(r"([\w.]+)`:\n\n```\w+\n(.*?)```", guide, re.DOTALL))
    if programs.keys() != LANGUAGES.keys():
        raise SystemExit(f"the guide has the programs {list(programs)}")
    for file, text in programs.items():
        with tempfile.TemporaryDirectory() as directory:
            check(file, text, pathlib.Path(directory))
        print(f"{file} works", flush=True)


if __name__ == "__main__":
    main()

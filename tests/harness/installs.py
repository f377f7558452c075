"""Installs what the checks run: packages of Python, npm, Maven and conda-forge, programs in Go, and releases."""

import os
import pathlib
import shutil
import site
import subprocess
import sys
from typing import Any

Command = list[str | pathlib.Path]


def run(command: Command, **options: Any) -> None:
    subprocess.run([str(part) for part in command], check=True, **options)


def python_packages(environment: pathlib.Path, requirements: pathlib.Path) -> pathlib.Path:
    """Installs packages into a virtual environment, and returns the directory of its programs."""
    programs = environment / "bin"
    if not (programs / "python").exists():
        run([sys.executable, "-m", "venv", environment])
    run([programs / "python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check",
         "--requirement", requirements])
    return programs


def use_python_packages(environment: pathlib.Path, requirements: pathlib.Path) -> None:
    """Installs packages into a virtual environment, and lets this process import them."""
    python_packages(environment, requirements)
    site.addsitedir(str(next(environment.glob("lib/python*/site-packages"))))


def npm_packages(place: pathlib.Path, source: pathlib.Path) -> pathlib.Path:
    """Installs the packages that the files in `source` name. Returns the directory that has them."""
    place.mkdir(parents=True, exist_ok=True)
    for name in ("package.json", "package-lock.json"):
        shutil.copy(source / name, place)
    run(["npm", "ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts"], cwd=place)
    return place / "node_modules"


def npm_program(place: pathlib.Path, program: pathlib.Path) -> Command:
    """Installs a program in JavaScript with the packages that the files beside it name. Returns its command."""
    npm_packages(place, program.parent)
    return ["node", shutil.copy(program, place)]


def maven_libraries(place: pathlib.Path, project: pathlib.Path) -> str:
    """Installs the dependencies of a Maven project. Returns their class path."""
    run(["mvn", "--quiet", "--batch-mode", "--file", project, "dependency:copy-dependencies",
         f"-DoutputDirectory={place}"])
    return f"{place}/*"


def conda_program(place: pathlib.Path, name: str, version: str, package: str = "") -> pathlib.Path:
    """Installs a program from conda-forge. Without micromamba, takes the one on the path, whatever its version."""
    environment = place / f"{name}-{version}"
    if not (environment / "bin" / name).exists():
        if not shutil.which("micromamba"):
            found = shutil.which(name)
            if found is None:
                raise SystemExit(f"{name} is missing: install it, or micromamba")
            return pathlib.Path(found)
        run(["micromamba", "create", "--quiet", "--yes", "--prefix", environment, "--channel", "conda-forge",
             f"{package or name}={version}"])
    return environment / "bin" / name


def go_program(
    source: pathlib.Path, program: pathlib.Path, modules: str = "go.mod", tags: str = "", package: str = ".",
) -> pathlib.Path:
    """Builds a program with the versions that a module file names."""
    run(["go", "build", "-buildvcs=false", f"-modfile={modules}", f"-tags={tags}", "-o", program, package],
        cwd=source)
    return program


def release(commit: str, target: pathlib.Path) -> str:
    """Builds a release from this repository's history, unless it is built already. Returns the binary."""
    place = target / "releases" / commit
    synod = place / "target" / "release" / "synod"
    if not synod.exists():
        source = place / "source"
        source.mkdir(parents=True, exist_ok=True)
        root = pathlib.Path(__file__).resolve().parent.parent
        archive = subprocess.run(["git", "archive", commit], cwd=root, stdout=subprocess.PIPE)
        if archive.returncode != 0:
            raise SystemExit(f"the history lacks {commit}: run `git fetch --unshallow` first")
        subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
        run(["cargo", "build", "--locked", "--release", "--package", "synod"], cwd=source,
            env=dict(os.environ, CARGO_TARGET_DIR=str(place / "target")))
    return str(synod)

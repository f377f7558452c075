"""Installs what the tests run: packages of Python, npm, Maven and conda-forge, and programs in Go."""

import contextlib
import fcntl
import functools
import importlib
import pathlib
import shutil
import signal
import site
import subprocess
import sys
import time
import zlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from tests.harness.checks import CLOCK, need
from tests.harness.network import start_outside
from tests.harness.processes import Command

# Only ends a download or a build that hangs.
INSTALL_SECONDS_MAX = 2 * 3600


@contextlib.contextmanager
def untimed() -> Iterator[None]:
    """Stops the timeouts of the test and of `eventually`, which a first download or build would exceed."""
    timer, began = signal.setitimer(signal.ITIMER_REAL, 0), time.monotonic()
    try:
        yield
    finally:
        CLOCK.untimed_seconds += time.monotonic() - began
        # Another thread may have stopped it first.
        if timer[0]:
            signal.setitimer(signal.ITIMER_REAL, *timer)


@contextlib.contextmanager
def locked(path: pathlib.Path, kind: int = fcntl.LOCK_EX) -> Iterator[None]:
    """Excludes other workers of pytest, and other runs."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{path}.lock", "w") as file:
        with untimed():
            fcntl.flock(file, kind)
        yield


def run_outside(command: Command, **options: Any) -> None:
    """Runs a program that must succeed, in the machine's network and beyond the test's timeout."""
    need(str(command[0]))
    with untimed():
        if code := start_outside(command, stdin=subprocess.DEVNULL, **options).wait(INSTALL_SECONDS_MAX):
            raise subprocess.CalledProcessError(code, command)


def built(place: pathlib.Path, sources: Iterable[pathlib.Path],
          build: Callable[[pathlib.Path], object]) -> pathlib.Path:
    """Fills an empty directory, unless that was completed from the same sources."""
    stamp, digest = place / ".sources", f"{zlib.crc32(b''.join(it.read_bytes() for it in sorted(sources))):08x}"
    with locked(place):
        if not stamp.exists() or stamp.read_text() != digest:
            shutil.rmtree(place, ignore_errors=True)
            place.mkdir()
            build(place)
            stamp.write_text(digest)
    return place


def python_packages(environment: pathlib.Path, requirements: pathlib.Path) -> pathlib.Path:
    """Installs packages into a virtual environment, and returns the directory of its programs."""
    def install(place: pathlib.Path) -> None:
        run_outside([sys.executable, "-m", "venv", place])
        run_outside([place / "bin" / "pip", "install", "--quiet", "--disable-pip-version-check",
                     "--requirement", requirements])

    return built(environment, [requirements], install) / "bin"


@functools.cache
def python_module(environment: pathlib.Path, requirements: pathlib.Path, name: str) -> Any:
    """Installs packages into a virtual environment, and imports a module of theirs into this process."""
    python_packages(environment, requirements)
    site.addsitedir(str(next(environment.glob("lib/python*/site-packages"))))
    return importlib.import_module(name)


def npm_packages(place: pathlib.Path, source: pathlib.Path) -> pathlib.Path:
    """Copies the programs in `source`, and installs their packages. Returns the directory of the packages."""
    sources = [*source.glob("package*.json"), *source.glob("*.mjs")]

    def install(place: pathlib.Path) -> None:
        for file in sources:
            shutil.copy(file, place)
        run_outside(["npm", "ci", "--silent", "--no-audit", "--no-fund", "--ignore-scripts"], cwd=place)

    return built(place, sources, install) / "node_modules"


def npm_program(place: pathlib.Path, program: pathlib.Path) -> Command:
    """Installs a program in JavaScript with the packages that the files beside it name. Returns its command."""
    npm_packages(place, program.parent)
    return ["node", place / program.name]


def maven_libraries(place: pathlib.Path, project: pathlib.Path, *flags: str) -> str:
    """Installs the dependencies of a Maven project. Returns their class path."""
    built(place, [project], lambda _: run_outside([
        "mvn", "--quiet", "--batch-mode", "--file", project, "dependency:copy-dependencies",
        f"-DoutputDirectory={place}", *flags]))
    return f"{place}/*"


def java_programs(place: pathlib.Path, source: pathlib.Path, *flags: str) -> str:
    """Compiles the programs in `source` with the dependencies of its Maven project. Returns their class path."""
    jars, programs = maven_libraries(place / "jars", source / "pom.xml", *flags), list(source.glob("*.java"))
    classes = built(place / "classes", [source / "pom.xml", *programs],
                    lambda it: run_outside(["javac", "-proc:none", "--class-path", jars, "-d", it, *programs]))
    return f"{classes}:{jars}"


def conda_package(place: pathlib.Path, package: str, version: str) -> pathlib.Path:
    """Installs a package from conda-forge, and returns its prefix."""
    return built(place / f"{package}-{version}", [], lambda it: run_outside([
        "micromamba", "create", "--quiet", "--yes", "--prefix", it / "prefix", "--channel", "conda-forge",
        f"{package}={version}"])) / "prefix"


def conda_program(place: pathlib.Path, name: str, version: str, package: str = "") -> pathlib.Path:
    """Installs a program from conda-forge. Without micromamba, takes the one on the path, whatever its version."""
    if not shutil.which("micromamba") and (found := shutil.which(name)):
        return pathlib.Path(found)
    return conda_package(place, package or name, version) / "bin" / name


def go_program(
    source: pathlib.Path, place: pathlib.Path, modules: str = "go.mod", tags: str = "", package: str = ".",
) -> pathlib.Path:
    """Builds a program with the versions that a module file names."""
    sources = [*source.glob("*.go"), source / modules]
    return built(place, sources, lambda _: run_outside([
        "go", "build", "-buildvcs=false", f"-modfile={modules}", f"-tags={tags}", "-o", place / place.name, package,
    ], cwd=source)) / place.name

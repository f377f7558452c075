"""Builds Synod and its releases, and runs tests that are written in Rust."""

import dataclasses
import functools
import os
import pathlib
import subprocess
import tempfile
from collections.abc import Sequence

from tests.harness.checks import Missing
from tests.harness.installs import locked, run_outside
from tests.harness.paths import INSTALLS, ROOT, TARGET

FIRST_RELEASE, SECOND_RELEASE = "910b49d", "61394d7"
# With `--test`, the engine's tests reuse the binary's DataFusion.
WITH_ENGINE = ("--package=synod-compute", "--package=synod", "--features=synod/compute")


class Release(str):
    """The path of a released binary. It has no ports for files and Kafka, and no sagas."""


def cargo(command: str, *arguments: str) -> None:
    """Runs a command that may download crates."""
    run_outside(["cargo", command, "--locked", *arguments], cwd=ROOT)


def profile(is_release: bool) -> list[str]:
    return ["--release"] if is_release else []


@functools.cache
def synod(is_release: bool = False, has_engine: bool = False) -> str:
    """Builds the binary. Returns a hard link to it, because a build with other features replaces the original."""
    folder = "release" if is_release else "debug"
    link = INSTALLS / "binaries" / (folder + "-compute" * has_engine) / "synod"
    link.parent.mkdir(parents=True, exist_ok=True)
    with locked(INSTALLS / "cargo"):
        cargo("build", *profile(is_release), *([*WITH_ENGINE, "--bin=synod", "--test=compute"] if has_engine else []))
        if not link.exists() or not link.samefile(TARGET / folder / "synod"):
            link.unlink(missing_ok=True)
            link.hardlink_to(TARGET / folder / "synod")
    return str(link)


def example(name: str) -> pathlib.Path:
    """Builds an example of the workspace."""
    with locked(INSTALLS / "cargo"):
        cargo("build", f"--example={name}")
    return TARGET / "debug" / "examples" / name


def rust_programs(source: pathlib.Path, place: pathlib.Path, is_release: bool = False,
                  **variables: str) -> pathlib.Path:
    """Builds a package outside the workspace. Returns the directory of its programs."""
    run_outside(["cargo", "build", "--locked", "--quiet", *profile(is_release), "--manifest-path",
                 source / "Cargo.toml"],
                env={**os.environ, **variables, "CARGO_TARGET_DIR": str(place)})
    return place / ("release" if is_release else "debug")


def release(commit: str) -> Release:
    """Builds a release from this repository's history, unless the directory `SYNOD_RELEASES` has `synod-COMMIT`."""
    binary = pathlib.Path(os.environ.get("SYNOD_RELEASES", INSTALLS / "releases")).resolve() / f"synod-{commit}"
    with locked(INSTALLS / f"release-{commit}"):
        if not binary.exists():
            archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE)
            if archive.returncode != 0:
                raise Missing(f"the history lacks {commit}: run `git fetch --unshallow`")
            binary.parent.mkdir(parents=True, exist_ok=True)
            # Beside the binary, so that the rename stays on one file system.
            with tempfile.TemporaryDirectory(dir=binary.parent) as source:
                subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
                run_outside(["cargo", "build", "--locked", "--release", "--package", "synod"], cwd=source,
                            env=dict(os.environ, CARGO_TARGET_DIR=f"{source}/target"))
                pathlib.Path(source, "target/release/synod").rename(binary)
    return Release(binary)


def includes_engine(binary: str) -> bool:
    """A binary without the engine names the package that has it, and asks no node."""
    ended = subprocess.run([binary, "--endpoints=127.0.0.1:1", "--timeout=1", "sql", "SELECT 1"], capture_output=True)
    return b"synod-compute" not in ended.stderr


@dataclasses.dataclass(frozen=True)
class Budget:
    """The value of the fixture `budget`: runs searches in Rust at a size. The full size gets the release profile."""

    scale: float

    def is_full(self) -> bool:
        return self.scale >= 1

    def of(self, full: int, least: int = 1) -> str:
        return str(max(least, round(full * self.scale)))

    def search(self) -> str:
        """The value of `SYNOD_SEARCH`."""
        return "whole" if self.is_full() else "small"

    def test(self, *arguments: str, **variables: str) -> None:
        """Builds tests, and runs them in this thread's network. They fail if they cannot compare."""
        words = ["--no-fail-fast", *profile(self.is_full()), *arguments]
        cargo("test", "--no-run", *words)
        self.offline("test", *words, **variables)

    def example(self, *selection: str, arguments: Sequence[str]) -> None:
        words = [*profile(self.is_full()), *selection]
        cargo("build", *words)
        self.offline("run", *words, "--", *arguments)

    @staticmethod
    def offline(command: str, *words: str, **variables: str) -> None:
        subprocess.run(["cargo", command, "--frozen", *words], cwd=ROOT, env={**os.environ, **variables, "CI": "true"},
                       check=True)

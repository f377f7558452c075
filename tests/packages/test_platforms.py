"""Checks the platforms in docs/guides/install.md from Linux on x86-64.

Zig compiles their C code and links, and QEMU runs arm64.
"""

import os
import pathlib
import shlex

import pytest

from tests.backups.stores import second_synod
from tests.cluster.test_lifecycle import Lifecycle
from tests.harness.checks import need
from tests.harness.installs import python_packages, run_outside
from tests.harness.paths import INSTALLS, ROOT, TESTS
from tests.harness.run import Run

pytestmark = [pytest.mark.huge, pytest.mark.alone]

PLACE = INSTALLS / "platforms"
MACOS, ARM_LINUX = "aarch64-apple-darwin", "aarch64-unknown-linux-musl"
WITH_ENGINE = "--features=synod/compute"


def cross_compile(target: str, command: str, *arguments: str) -> None:
    programs = python_packages(PLACE / "zig", TESTS / "packages" / "programs" / "zig.txt")
    run_outside(["rustup", "target", "add", target], cwd=ROOT)
    variables = {"CARGO_TARGET_DIR": str(PLACE / "target"), "CARGO_INCREMENTAL": "0",
                 "PATH": f"{programs}:{os.environ['PATH']}"}
    run_outside([programs / "cargo-zigbuild", command, "--locked", f"--target={target}", *arguments], cwd=ROOT,
                env={**os.environ, **variables})


def test_macos_compiles() -> None:
    """The binary with the engine, and the tests of `cargo test`. Linking would need Apple's SDK."""
    cross_compile(MACOS, "check", "--profile=unoptimized", "--workspace", "--all-targets", WITH_ENGINE)


def emulated_binary(directory: pathlib.Path) -> str:
    """Builds the static binary for arm64. Returns a script that runs it."""
    need("qemu-aarch64")
    # Optimizing the engine's dependencies would take longer than it saves.
    cross_compile(ARM_LINUX, "zigbuild", "--package=synod", WITH_ENGINE, '--config=profile.dev.package."*".opt-level=0')
    binary = PLACE / "target" / ARM_LINUX / "debug" / "synod"
    script = directory / "synod-arm64"
    script.write_text(f'#!/bin/sh\nexec qemu-aarch64 {shlex.quote(str(binary))} "$@"\n')
    script.chmod(0o755)
    return str(script)


@pytest.mark.engine
@pytest.mark.timeout(3600)
def test_arm64_shares_data_with_x86(run: Run) -> None:
    """Nodes change to arm64 and back. They serve every protocol with TLS and users, and their replicas are equal."""
    emulated = emulated_binary(run.directory)
    with second_synod(run.synod, run.directory) as store, run.secure_nodes(size=3) as cluster:
        life = Lifecycle(cluster, run.synod, store)
        life.begin()
        life.exchange(emulated, "n1")
        life.check("one node has opened its data on arm64")
        life.exchange(emulated, "n2", "n3")
        life.check("all nodes run on arm64")
        life.exchange(run.synod, *life.names)
        life.check("all nodes have opened on x86-64 what they wrote on arm64", writes=False)

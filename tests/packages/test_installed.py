"""Installs Synod as docs/guides/install.md says, and runs the tour with it, away from the checkout."""

import os
import pathlib
import shutil

import pytest

from tests.docs.test_tour import run_tour
from tests.harness.checks import need
from tests.harness.installs import run_outside
from tests.harness.paths import ROOT
from tests.harness.processes import output_of
from tests.packages.test_packages import deb_of, dpkg_for

pytestmark = [pytest.mark.huge, pytest.mark.alone, pytest.mark.never_repeated]


def test_tour_with_the_debian_package(directory: pathlib.Path) -> None:
    """The package has the tour's example, too."""
    need("musl-gcc", "dpkg-deb")
    run_outside([ROOT / "packaging" / "build", "--only", "synod"], cwd=ROOT)
    root = directory / "root"
    output_of([*dpkg_for(root), "--install", deb_of("synod")])
    run_tour(root / "usr/bin/synod", root / "usr/share/doc/synod", directory / "tour")


def test_tour_after_cargo_install(directory: pathlib.Path) -> None:
    """It builds the last commit, so it notices a file that the build needs and Git lacks."""
    root = directory / "root"
    # A new build directory: Cargo would take the crates of another checkout for current, and compile nothing.
    run_outside(["cargo", "install", "--locked", f"--git={ROOT.as_uri()}", f"--root={root}", "synod"], cwd=directory,
                env={**os.environ, "CARGO_TARGET_DIR": str(directory / "target")})
    shutil.copytree(ROOT / "docs" / "examples" / "sagas", directory / "downloaded" / "examples" / "sagas")
    run_tour(root / "bin" / "synod", directory / "downloaded", directory / "tour")

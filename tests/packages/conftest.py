"""Builds the packages."""

import functools
import pathlib

import pytest

from tests.harness.checks import need
from tests.harness.installs import run_outside
from tests.harness.paths import ROOT, TARGET


@functools.cache
def build() -> None:
    need("cargo", "musl-gcc", "dpkg-deb")
    run_outside([ROOT / "packaging" / "build"], cwd=ROOT)


@pytest.fixture
def packages(cores: None) -> pathlib.Path:
    """The directory with what `packaging/build` has made."""
    build()
    return TARGET / "packages"

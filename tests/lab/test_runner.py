"""What `tests/run` repeats, and how it divides a tier."""

import os
import pathlib
import re
import subprocess
import sys

import pytest

from tests.harness.paths import TESTS

pytestmark = pytest.mark.smoke


def run_samples(directory: pathlib.Path, *options: str) -> str:
    """The run has a target directory of its own, so that it does not wait for this test's lock on the cores."""
    command = [sys.executable, "-m", "pytest", f"--config-file={TESTS}/pytest.ini", "-p", "no:cacheprovider",
               f"{TESTS}/lab/programs/first_attempts.py", *options]
    environment = {"PATH": os.environ["PATH"], "CARGO_TARGET_DIR": str(directory)}
    return subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True).stdout


@pytest.mark.parametrize("workers", [0, 2])
def test_repeats(directory: pathlib.Path, workers: int) -> None:
    """Timeouts are repeated alone, with their first output kept. Wrong or lost data is not, even behind a timeout."""
    output = run_samples(directory, f"--numprocesses={workers}")
    flaky = dict(re.findall(r"^FLAKY \S+::(\w+) - first output: (.*)", output, re.MULTILINE))
    assert set(flaky) == {"test_slow_test", "test_slow_program", "test_slow_node"}, output
    assert re.findall(r"^FAILED AGAIN \S+::(\w+)", output, re.MULTILINE) == ["test_hangs_always"], output
    assert "9 failed, 3 passed" in output
    assert "n1 has ended with 1" in output
    first = pathlib.Path(flaky["test_slow_test"])
    assert "printed at first" in first.read_text()
    assert first.with_name("node.log").read_text() == "logged at first"


def test_parts(directory: pathlib.Path) -> None:
    """Every test is in exactly one part."""
    def listed(*options: str) -> list[str]:
        return re.findall(r"::(\w+)", run_samples(directory, "--collect-only", "--quiet", *options))

    first = listed("--part=1/2")
    second = listed("--part=2/2")
    assert first and second
    assert sorted(first + second) == sorted(listed())

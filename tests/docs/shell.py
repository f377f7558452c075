"""Runs the commands of a document."""

import pathlib
import subprocess

from tests.harness.checks import TIMEOUT_SECONDS


def run_script(text: str, directory: pathlib.Path) -> str:
    """Runs a bash script as the root of a network and a process namespace of its own, and returns its stdout."""
    (directory / "script").write_text(text)
    # Every process of the namespace ends with its shell.
    isolated = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "bash", "script"]
    return subprocess.run(isolated, cwd=directory, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                          timeout=TIMEOUT_SECONDS).stdout

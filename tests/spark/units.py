"""Reads the files of `packaging/spark/`, and runs their commands as systemd would, but without its restrictions."""

import pathlib
import re
import shlex
import subprocess
from collections.abc import Mapping

from tests.harness.checks import expect
from tests.harness.network import Host
from tests.harness.paths import ROOT
from tests.harness.processes import Command
from tests.spark.jobs import Program

PACKAGED = ROOT / "packaging" / "spark"


def packaged(name: str, replacements: Mapping[str, str]) -> str:
    """A file as an operator would edit it. The keys are regular expressions."""
    text = (PACKAGED / name).read_text()
    for pattern, replacement in replacements.items():
        text, count = re.subn(pattern, replacement, text)
        expect(count > 0, f"{name} lacks {pattern}")
    return text


def assignments(text: str) -> dict[str, str]:
    return dict(word.split("=", 1) for word in shlex.split(text, comments=True))


class Service:
    """A unit on one machine."""

    def __init__(self, unit: str, host: Host, directory: pathlib.Path, environment: Mapping[str, str]) -> None:
        """`environment` has that of the unit's `EnvironmentFile`."""
        self.host, self.log = host, directory / f"{unit}.log"
        self.text = packaged(f"{unit}.service", {r"\\\n": " "})
        self.environment = {"STATE_DIRECTORY": str(directory), **assignments(" ".join(self.values("Environment"))),
                            **environment}
        self.program: Program | None = None

    def values(self, setting: str) -> list[str]:
        return re.findall(f"^{setting}=(.*)$", self.text, re.MULTILINE)

    def command(self, setting: str) -> Command:
        [line] = self.values(setting)
        return [re.sub(r"\$\$|\$\{(\w+)\}", lambda it: self.environment[it[1]] if it[1] else "$", word)
                for word in shlex.split(line)]

    def start(self) -> None:
        with self.host.entered():
            subprocess.run(self.command("ExecStartPre"), env=self.environment, check=True)
            self.program = Program(self.command("ExecStart"), self.environment, self.log)

    def kill(self) -> None:
        """It stays down until `start`."""
        if self.program is not None:
            self.program.close()
            self.program = None

    def restart_if_ended(self) -> None:
        if self.program is not None and not self.program.is_running():
            expect(self.values("Restart") == ["always"], f"nothing would restart it after {self.program.describe()}")
            self.kill()
            self.start()

"""Machines that `synod init` and `synod join` set up. Each has its own network namespace, host name and directory."""

import contextlib
import json
import os
import pathlib
import signal
import socket
import ssl
import subprocess
from typing import Any

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect, wait_for
from tests.harness.network import Host, Network
from tests.harness.processes import children, clean_environment

CLIENT_PORT = 2379
# The tests run as the root of their namespaces.
PRELUDE = 'set -euo pipefail; sudo() { "$@"; }; '


class Machine:
    def __init__(self, name: str, host: Host, parent: pathlib.Path) -> None:
        self.name, self.host, self.address = name, host, host.address
        # Stands for /etc/synod, and is the working directory.
        self.directory = parent / name
        self.directory.mkdir()
        self.data, self.ca_file = self.directory / "data", self.directory / "public" / "ca.pem"
        self.variables = {**clean_environment(self.directory), "PATH": f"{parent}/bin:{os.environ['PATH']}",
                          "SYNOD_CONFIG_DIR": str(self.directory)}

    def spawn(self, script: str) -> subprocess.Popen[str]:
        with self.host.entered():
            return subprocess.Popen(["unshare", "--uts", "bash", "-c", f"{PRELUDE}hostname {self.name}; {script}"],
                                    cwd=self.directory, env=self.variables, stdin=subprocess.DEVNULL, text=True,
                                    stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def ends(self, code: int, script: str, *texts: str) -> str:
        """Runs a script that must have this exit code, and these texts on stderr. Returns its stdout."""
        process = self.spawn(script)
        printed, errors = process.communicate(timeout=TIMEOUT_SECONDS)
        expect(process.returncode == code and all(it in errors for it in texts),
               f"{self.name}: `{script}` ends with {process.returncode}, not {code} {texts}: {printed}{errors}")
        return printed

    def run(self, script: str) -> str:
        return self.ends(0, script)

    def read(self, words: str) -> Any:
        return json.loads(self.run(f"synod --output=json --timeout=60 {words}"))

    def files(self) -> dict[pathlib.Path, bytes]:
        return {it: it.read_bytes() for it in self.directory.rglob("*") if it.is_file()}

    def start(self, variables: str = "") -> None:
        self.run(f"{variables} synod start --config $PWD/synod.toml >>synod.log 2>&1 &")

    def kill(self) -> None:
        """Kills the node, which the test has adopted from the command that started it."""
        for pid in children():
            with contextlib.suppress(FileNotFoundError):
                if f"{self.directory}/synod.toml" in pathlib.Path(f"/proc/{pid}/cmdline").read_text():
                    os.kill(pid, signal.SIGKILL)
                    os.waitpid(pid, 0)

    def await_healthy(self, voters: int) -> None:
        def is_healthy() -> None:
            roles = [it["role"] for it in self.read("status")]
            expect(sorted(roles) == ["follower"] * (voters - 1) + ["leader"], f"the members are {roles}")
            self.run("synod cluster health")

        eventually(is_healthy)

    def await_file(self, name: str) -> None:
        wait_for(f"{self.name} has {name}", (self.directory / name).exists)


def machines(synod: str, directory: pathlib.Path, count: int) -> list[Machine]:
    """The machines n1, n2 and so on. This thread moves to a host that reaches them."""
    (directory / "bin").mkdir()
    (directory / "bin" / "synod").symlink_to(synod)
    network = Network()
    return [Machine(f"n{number}", network.hosts[number], directory) for number in range(1, count + 1)]


def served_certificate(host: str, port: int, authorities: str, name: str | None = None) -> Any:
    """The certificate of a port, verified against these CAs as strictly as Python 3.13 does."""
    context = ssl.create_default_context(cadata=authorities)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    try:
        with (socket.create_connection((host, port), TIMEOUT_SECONDS) as plain,
              context.wrap_socket(plain, server_hostname=name or host) as connection):
            return connection.getpeercert()
    except OSError as error:
        raise Failed(f"{host}:{port}: {error}") from error

"""The part of a container engine that the examples need, made of umoci, bubblewrap and network namespaces."""

import dataclasses
import itertools
import json
import os
import pathlib
import signal
import subprocess
from typing import Any

from tests.harness.checks import TIMEOUT_SECONDS, Fatal, expect
from tests.harness.network import HOSTS_MAX, Network
from tests.harness.processes import output_of

# That of the image.
CLIENT_PORT = 2379


@dataclasses.dataclass(frozen=True)
class Image:
    name: str
    config: dict[str, Any]
    root: pathlib.Path

    @staticmethod
    def unpack(archive: pathlib.Path, directory: pathlib.Path) -> "Image":
        """umoci verifies the digests."""
        layout = directory / "layout"
        layout.mkdir()
        output_of(["tar", "--extract", "--file", archive, "--directory", layout])
        [manifest] = json.loads((layout / "index.json").read_text())["manifests"]
        name = manifest["annotations"]["io.containerd.image.name"]
        output_of(["umoci", "raw", "unpack", "--image", f"{layout}:{name.split(':')[1]}", directory / "root"])
        config = json.loads(output_of(["skopeo", "inspect", "--config", f"oci-archive:{archive}"]))["config"]
        return Image(name, config, directory / "root")


@dataclasses.dataclass(frozen=True)
class Probe:
    """A command in the container, or else a GET."""

    command: tuple[str, ...] = ()
    port: int = 0
    path: str = ""


@dataclasses.dataclass(frozen=True)
class Container:
    name: str
    # Its name in the network.
    host: str
    arguments: list[str]
    environment: dict[str, str]
    # The volume at /data, which is all that it can write to.
    data: pathlib.Path
    read_only_mounts: dict[str, pathlib.Path]
    readiness: Probe
    liveness: list[Probe]


class Runtime:
    """Runs containers. A name resolves only while its container runs."""

    def __init__(self, image: Image, network: Network, directory: pathlib.Path) -> None:
        self.image, self.network, self.directory = image, network, directory
        self.hosts_file = directory / "hosts"
        self.numbers = itertools.cycle(range(1, HOSTS_MAX + 1))
        self.hosts: dict[str, int] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        for mount_point in ("dev", "proc"):
            (image.root / mount_point).mkdir(exist_ok=True)
        (image.root / "etc/hosts").touch()

    def __enter__(self) -> "Runtime":
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()

    def address(self, host: str) -> str:
        return self.network.hosts[self.hosts[host]].address

    def publish_names(self) -> None:
        self.hosts_file.write_text("".join(f"{self.address(host)} {host}\n" for host in self.hosts))

    def command(self, container: Container, *words: str) -> list[str]:
        config = self.image.config
        user, group = config["User"].split(":")
        expect(user != "0", "the image runs as root")
        variables = [*(it.split("=", 1) for it in config["Env"]), *container.environment.items()]
        mounts = {"/": self.image.root, "/etc/hosts": self.hosts_file, **container.read_only_mounts}
        return [
            "nsenter", f"--net={self.network.hosts[self.hosts[container.host]].path}",
            "setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups", "--no-new-privs",
            "bwrap", "--unshare-user", "--unshare-pid", "--as-pid-1", "--die-with-parent", "--clearenv",
            *(word for name, value in variables for word in ("--setenv", name, value)),
            *(word for target, source in mounts.items() for word in ("--ro-bind", str(source), target)),
            "--bind", str(container.data), "/data", "--proc", "/proc", "--dev", "/dev", "--chdir", config["WorkingDir"],
            *words,
        ]

    def start(self, container: Container) -> None:
        for target in container.read_only_mounts:
            (self.image.root / target.lstrip("/")).mkdir(exist_ok=True)
        self.hosts[container.host] = next(it for it in self.numbers if it not in self.hosts.values())
        self.publish_names()
        command = self.command(container, *self.image.config["Entrypoint"], *container.arguments)
        with open(self.directory / f"{container.name}.log", "ab") as log:
            self.processes[container.name] = subprocess.Popen(command, stdout=log, stderr=log)

    def end(self, container: Container, how: signal.Signals) -> int:
        sandbox = self.processes[container.name]
        os.kill(int(pathlib.Path(f"/proc/{sandbox.pid}/task/{sandbox.pid}/children").read_text()), how)
        code = sandbox.wait(TIMEOUT_SECONDS)
        del self.processes[container.name], self.hosts[container.host]
        self.publish_names()
        return code

    def stop(self, container: Container) -> None:
        code = self.end(container, signal.SIGTERM)
        expect(code == 0, f"{container.name} stops with {code}")

    def kill(self, container: Container) -> None:
        self.end(container, signal.SIGKILL)

    def synod(self, container: Container, *words: str) -> str:
        return output_of([*self.command(container, "synod", *words)])

    def passes(self, container: Container, probe: Probe) -> bool:
        if (code := self.processes[container.name].poll()) is not None:
            raise Fatal(f"{container.name} has ended with {code}")
        url = f"http://{self.address(container.host)}:{probe.port}{probe.path}"
        command = self.command(container, *probe.command) if probe.command else [
            "curl", "--fail", "--noproxy", "*", "--max-time", "10", url]
        return subprocess.run(command, capture_output=True, timeout=TIMEOUT_SECONDS).returncode == 0

    def is_ready(self, container: Container) -> bool:
        return self.passes(container, container.readiness)

    def expect_ready(self, container: Container) -> None:
        expect(self.is_ready(container), f"{container.name} is not ready")

    def expect_live(self, container: Container) -> None:
        expect(all(self.passes(container, it) for it in container.liveness), f"{container.name} would be restarted")

    def expect_snapshot(self, container: Container) -> None:
        """A snapshot needs temporary files. The JSON gateway is the simplest way to one, where it needs no login."""
        if "SYNOD_CACERT" not in container.environment:
            url = f"http://{self.address(container.host)}:{CLIENT_PORT}/v3/maintenance/snapshot"
            sent = output_of(["curl", "--fail", "--noproxy", "*", "--data", "{}", url])
            expect(all("result" in json.loads(line) for line in sent.splitlines()), f"a snapshot fails: {sent[-300:]}")

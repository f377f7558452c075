"""Real ZooKeepers to compare with, and Synod's nodes in their place."""

import contextlib
import pathlib
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from typing import Any

from tests.harness.checks import TIMEOUT_SECONDS, Fatal
from tests.harness.cluster import ZOOKEEPER_PORT, Cluster
from tests.harness.processes import free_ports
from tests.harness.run import Run
from tests.zookeeper.installs import java

Servers = dict[str, subprocess.Popen[bytes]]


def zookeeper_cluster(run: Run, *flags: str, **options: Any) -> contextlib.AbstractContextManager[Cluster]:
    return run.cluster(*flags, ports=("zookeeper",), user=None, **options)


def servers_of(cluster: Cluster) -> Servers:
    """The processes by their addresses for ZooKeeper's clients."""
    return {f"{cluster.host(name)}:{ZOOKEEPER_PORT}": process for name, process in cluster.processes.items()}


@contextlib.contextmanager
def real_servers(
    count: int, settings: Iterable[str] = ("admin.enableServer=false",), serves: bool = True,
) -> Iterator[Servers]:
    """Real ZooKeepers that know each other, by their addresses."""
    with tempfile.TemporaryDirectory() as directory:
        ports, others = free_ports(count), free_ports(2 * count)
        members = [f"server.{place}=127.0.0.1:{others[2 * place]}:{others[2 * place + 1]}" for place in range(count)]
        processes = {}
        for place, port in enumerate(ports):
            data = pathlib.Path(directory) / str(place)
            data.mkdir()
            (data / "myid").write_text(str(place))
            configuration = data / "zoo.cfg"
            configuration.write_text("\n".join([
                "tickTime=2000", "initLimit=10", "syncLimit=5", f"dataDir={data}", f"clientPort={port}",
                "clientPortAddress=127.0.0.1", *settings, "maxClientCnxns=0",
                "4lw.commands.whitelist=*", *(members if count > 1 else [])]) + "\n")
            processes[f"127.0.0.1:{port}"] = subprocess.Popen(
                java("-Xmx512m", "-Dzookeeper.extendedTypesEnabled=true",
                     "org.apache.zookeeper.server.quorum.QuorumPeerMain", configuration),
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            for server in processes if serves else []:
                mode_of(server)
            yield processes
        finally:
            for process in processes.values():
                process.kill()
                process.wait()


def mode_of(server: str) -> str:
    """Waits until a server serves, and returns what it is among the others."""
    host, port = server.split(":")
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError), socket.create_connection((host, int(port)), timeout=5) as asked:
            asked.sendall(b"srvr")
            answer = b"".join(iter(lambda: asked.recv(4096), b"")).decode()
            for line in answer.splitlines():
                if line.startswith("Mode: "):
                    return line.removeprefix("Mode: ")
        time.sleep(0.1)
    raise Fatal(f"{server} does not serve")

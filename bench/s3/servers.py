"""Clusters of S3 servers on loopback, with three copies of each object, and what their processes use."""

import contextlib
import dataclasses
import json
import os
import pathlib
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence

from bench.s3.client import KEY_ID, REGION, SECRET, Client, Refused
from tests.harness.cluster import KAFKA_PORT, S3_PORT, Cluster

NODES = 3
START_SECONDS = 120
# The default reserve of 5% would refuse files on a large disk that is nearly full.
RESERVE_BYTES = 512 << 20
# Servers have finished their background work once they use less than this share of a core for a second.
IDLE_SHARE = 0.1
IDLE_WAIT_SECONDS = 30
LOG_LINES = 10
# The unit of a disk's counters in /sys, whatever its sectors are.
SECTOR_BYTES = 512
GRPC_PORT_AFTER = 10_000


@dataclasses.dataclass(frozen=True)
class Usage:
    """Counters since the start: of all processes of a cluster, and of the whole disk."""

    cpu_seconds: float
    written_bytes: int
    disk_written_bytes: int
    flushes: int

    def since(self, before: "Usage") -> "Usage":
        return Usage(
            self.cpu_seconds - before.cpu_seconds, self.written_bytes - before.written_bytes,
            self.disk_written_bytes - before.disk_written_bytes, self.flushes - before.flushes,
        )


class Servers:
    """The processes of one system."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self.processes: list[subprocess.Popen[bytes]] = []
        self.endpoints: list[str] = []
        self.etcd_endpoints: list[str] = []
        self.brokers: list[str] = []
        self.ports: set[int] = set()

    def port(self) -> int:
        """Returns a free port that this cluster does not have yet."""
        while True:
            with socket.create_server(("127.0.0.1", 0)) as listener:
                port = int(listener.getsockname()[1])
            if port not in self.ports:
                self.ports.add(port)
                return port

    def addresses(self) -> list[str]:
        return [f"127.0.0.1:{self.port()}" for _ in range(NODES)]

    def spawn(self, *command: str) -> None:
        with open(self.directory / f"{len(self.processes)}.log", "wb") as log:
            self.processes.append(subprocess.Popen(command, stdout=log, stderr=log, cwd=self.directory))

    def retry(self, attempt: Callable[[], str]) -> str:
        """Repeats a step of the start until it succeeds."""
        deadline = time.monotonic() + START_SECONDS
        while True:
            try:
                return attempt()
            except (OSError, Refused, subprocess.CalledProcessError) as error:
                if time.monotonic() > deadline or any(it.poll() is not None for it in self.processes):
                    logs = (log.read_text(errors="replace") for log in sorted(self.directory.glob("*.log")))
                    ends = "\n".join(line for log in logs for line in log.splitlines()[-LOG_LINES:])
                    raise SystemExit(f"{ends}\nthe cluster does not start: {error}") from error
                time.sleep(0.2)

    def await_puts(self) -> None:
        """Creates the bucket, and waits until every endpoint stores an object that is too large to be metadata."""
        self.retry(lambda: Client(self.endpoints[0]).call("PUT"))
        for endpoint in self.endpoints:
            self.retry(lambda: Client(endpoint).call("PUT", "ready", body=os.urandom(64 << 10)))
            self.retry(lambda: Client(endpoint).call("DELETE", "ready"))

    def numbers(self, file: str, name: str) -> list[int]:
        """Returns a field of a file in /proc, for each process."""
        texts = (pathlib.Path(f"/proc/{it.pid}/{file}").read_text() for it in self.processes)
        return [int(line.split()[1]) for text in texts for line in text.splitlines() if line.startswith(name)]

    def peak_memory_bytes(self) -> int:
        """Returns the highest resident memory that one process has had, including mapped files."""
        return max(self.numbers("status", "VmHWM:")) << 10

    def usage(self) -> Usage:
        stats = (pathlib.Path(f"/proc/{it.pid}/stat").read_text() for it in self.processes)
        ticks = sum(int(field) for stat in stats for field in stat.rpartition(")")[2].split()[11:13])
        device = self.directory.stat().st_dev
        disk = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        counters = [int(it) for it in disk.read_text().split()] if disk.exists() else []
        sectors, flushes = sum(counters[6:7]), sum(counters[15:16])
        written_bytes = sum(self.numbers("io", "write_bytes:"))
        return Usage(ticks / os.sysconf("SC_CLK_TCK"), written_bytes, sectors * SECTOR_BYTES, flushes)

    def usage_when_idle(self, seconds_max: int = IDLE_WAIT_SECONDS) -> Usage:
        """Waits for the end of background work, such as third copies and merges. The idle second does not count."""
        for _ in range(seconds_max):
            before = self.usage()
            time.sleep(1)
            if self.usage().since(before).cpu_seconds < IDLE_SHARE:
                return before
        return self.usage()


Start = Callable[[Servers], None]


@contextlib.contextmanager
def running(start: Start, parent: pathlib.Path) -> Iterator[Servers]:
    """Runs a new cluster, and removes it with its data."""
    cluster = Servers(pathlib.Path(tempfile.mkdtemp(prefix="compare-s3.", dir=parent)).resolve())
    try:
        start(cluster)
        if cluster.endpoints:
            cluster.await_puts()
        yield cluster
    finally:
        for process in cluster.processes:
            process.kill()
            process.wait()
        shutil.rmtree(cluster.directory)


def start_synod(program: str, consensus: str, cluster: Servers, flags: Sequence[str] = ()) -> None:
    nodes = Cluster(cluster.directory, program, consensus,
                    [f"--files-reserve-bytes={RESERVE_BYTES}", "--files-keep-deleted=0s", *flags], NODES,
                    ports=("s3", "kafka"))
    cluster.brokers = nodes.addresses(KAFKA_PORT)
    cluster.endpoints, cluster.etcd_endpoints = nodes.addresses(S3_PORT), nodes.addresses()
    for name in nodes.members:
        nodes.launch(name, program)
        cluster.processes.append(nodes.processes[name])


def start_garage(program: str, cluster: Servers, is_synced: bool = True) -> None:
    """With both syncs on, it promises what Synod does. By default, Garage has both off."""
    cluster.endpoints, peers = cluster.addresses(), cluster.addresses()

    def garage(node: int, *arguments: str) -> str:
        command = (program, "-c", f"n{node}.toml", *arguments)
        return cluster.retry(
            lambda: subprocess.check_output(command, cwd=cluster.directory, stderr=subprocess.DEVNULL, text=True))

    secret = os.urandom(32).hex()
    for node in range(NODES):
        settings = {
            "metadata_dir": f"n{node}/metadata", "data_dir": f"n{node}/data", "db_engine": "lmdb",
            "replication_factor": NODES, "metadata_fsync": is_synced, "data_fsync": is_synced,
            "rpc_secret": secret, "rpc_bind_addr": peers[node], "rpc_public_addr": peers[node],
            "s3_api.api_bind_addr": cluster.endpoints[node], "s3_api.s3_region": REGION,
        }
        lines = (f"{name} = {json.dumps(value)}\n" for name, value in settings.items())
        (cluster.directory / f"n{node}.toml").write_text("".join(lines))
        # By default it logs every request.
        cluster.spawn("env", "RUST_LOG=warn", program, "-c", f"n{node}.toml", "server")
    for node in range(NODES):
        address = garage(node, "node", "id", "--quiet").strip()
        if node > 0:
            garage(0, "node", "connect", address)
        garage(0, "layout", "assign", address.partition("@")[0], "--zone", f"z{node}", "--capacity", "100GB")
    garage(0, "layout", "apply", "--version", "1")
    garage(0, "key", "import", "--yes", KEY_ID, SECRET)
    garage(0, "key", "allow", "--create-bucket", KEY_ID)


def start_seaweedfs(program: str, cluster: Servers) -> None:
    """A master, three volume servers and one gateway. It does not sync."""
    def free_port() -> int:
        """Its parts expect each other's gRPC at a fixed distance from HTTP."""
        while True:
            port = cluster.port() - GRPC_PORT_AFTER
            with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
                if port not in cluster.ports:
                    cluster.ports.add(port)
                    return port

    def spawn(role: str, *arguments: str) -> str:
        port = free_port()
        cluster.spawn(program, role, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-port={port}", *arguments)
        return f"127.0.0.1:{port}"

    master = spawn("master", "-telemetry=false", "-mdir=.", "-peers=none", "-defaultReplication=002")
    for node in range(NODES):
        (cluster.directory / f"n{node}").mkdir()
        spawn("volume", f"-master={master}", f"-dir=n{node}", "-max=100", "-minFreeSpace=512MiB")
    user = {"name": "bench", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": ["Admin"]}
    (cluster.directory / "users.json").write_text(json.dumps({"identities": [user]}))
    port = free_port()
    spawn("filer", f"-master={master}", "-s3", "-s3.config=users.json", f"-s3.port={port}", "-s3.port.iceberg=0",
          "-localSocket=filer.sock", "-s3.localSocket=s3.sock")
    cluster.endpoints = [f"127.0.0.1:{port}"]

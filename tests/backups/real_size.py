"""Mixed data in a store, and restores of it with little temporary space. `bench/restore.py` uses this, too."""

import dataclasses
import hashlib
import os
import pathlib
import random
import shutil
import subprocess
import time

from tests.backups.plain_store import PlainStore
from tests.backups.stores import back_up
from tests.harness.cluster import BUCKET, OWN_MOUNTS, Cluster
from tests.harness.s3 import KIB, MIB
from tests.streams.wire import batch, create_topic, leader
from tests.tables.client import dynamo, item

PORTS = ("s3", "kafka", "dynamodb")
PARTITIONS = 48
# Each adds a share of everything, so the small files and messages of one chunk are far apart by name.
BACKUPS = 10
TEMPORARY_MIB = 64
# They share the syncs of the node.
UPLOADERS = 8


@dataclasses.dataclass
class Data:
    """At scale 1: 200,000 small files with 600 MB, 800 MB of large ones, 500 MB of messages, and 100 MB of items."""

    scale: float
    total_bytes: int = 0
    # The SHA-256 of some files.
    samples: dict[str, str] = dataclasses.field(default_factory=dict)
    messages: int = 0
    items: int = 0

    def share(self, amount: int) -> int:
        return max(1, round(amount * self.scale / BACKUPS))

    def load(self, cluster: Cluster, server: PlainStore) -> None:
        chance = random.Random(1)
        create_topic(cluster.brokers(), "events", PARTITIONS)
        dynamo(cluster).create("items", "name:S")
        server.store.schedule(cluster, "--every=1d")
        for _ in range(BACKUPS):
            self.add_files(cluster, chance)
            self.add_messages(cluster, chance)
            self.add_items(cluster, chance)
            back_up(cluster)
        cluster.run("backup", "unschedule")

    def add_files(self, cluster: Cluster, chance: random.Random) -> None:
        folder = cluster.directory / "files"
        parts = [folder / str(number) for number in range(UPLOADERS)]
        for part in parts:
            part.mkdir(parents=True)
        small = [chance.randrange(6000) for _ in range(self.share(200_000))]
        for number, size in enumerate([self.share(400_000_000)] * 2 + small):
            name = f"{chance.getrandbits(64):016x}"
            content = chance.randbytes(size)
            (parts[number % UPLOADERS] / name).write_bytes(content)
            self.total_bytes += size
            if number < 10:
                self.samples[name] = hashlib.sha256(content).hexdigest()
        uploaders = [subprocess.Popen(cluster.command("files", "put", "-r", str(part), f"{BUCKET}/"),
                                      stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for part in parts]
        assert [uploader.wait() for uploader in uploaders] == [0] * UPLOADERS
        shutil.rmtree(folder)

    def add_messages(self, cluster: Cluster, chance: random.Random) -> None:
        with leader(cluster.brokers(), "events") as connection:
            for _ in range(self.share(500_000_000) // (PARTITIONS * 100 * KIB) or 1):
                for partition in range(PARTITIONS):
                    assert connection.produce("events", batch([chance.randbytes(100 * KIB)]), partition)[0] == 0
                    self.total_bytes += 100 * KIB
                self.messages += 1

    def add_items(self, cluster: Cluster, chance: random.Random) -> None:
        values = [chance.randbytes(5000).hex() for _ in range(self.share(10_000))]
        dynamo(cluster).put_all("items", [item(name=value[:16], value=value) for value in values])
        self.total_bytes += sum(map(len, values))
        self.items += len(values)

    def check(self, cluster: Cluster) -> None:
        for name, digest in self.samples.items():
            content = cluster.gateway("n1").request("GET", f"{BUCKET}/{name}").expect(200, name).body
            assert hashlib.sha256(content).hexdigest() == digest, name
        assert len(cluster.gateway("n1").names(BUCKET)) == BACKUPS * (self.share(200_000) + 2)
        for partition in range(PARTITIONS):
            with leader(cluster.brokers(), "events", partition) as connection:
                assert connection.offset("events", partition=partition) == self.messages
        assert sum(page["Count"] for page in dynamo(cluster).pages("Scan", "items", Select="COUNT")) == self.items


@dataclasses.dataclass(frozen=True)
class Ended:
    is_complete: bool
    seconds: float
    memory_mib: float
    notes: str


def restore(cluster: Cluster, server: PlainStore, killed_at_bytes: float = float("inf")) -> Ended:
    """Creates the data directory of n1. Kills the command once the store has sent so many bytes in all."""
    temporary = cluster.directory / "tmp"
    temporary.mkdir(exist_ok=True)
    mount = f'mount -t tmpfs -o size={TEMPORARY_MIB * MIB} tmpfs tmp && TMPDIR={temporary} exec "$@"'
    words = cluster.command("backup", "restore", *server.store.words(), "--name=n1", "--data-dir=n1",
                            f"--initial-advertise-peer-urls={cluster.peer_url('n1')}")
    log = cluster.directory / "restore.log"
    began = time.monotonic()
    with open(log, "wb") as output:
        process = subprocess.Popen([*OWN_MOUNTS, "sh", "-c", mount, "sh", *words], cwd=cluster.directory,
                                   stdout=output, stderr=output)
    memory_mib = 0.0
    while process.poll() is None:
        memory_mib = max(memory_mib, peak_mib(process.pid))
        if server.sent_bytes >= killed_at_bytes:
            process.kill()
        time.sleep(0.02)
    assert process.returncode in (0, -9), log.read_text()
    return Ended(process.returncode == 0, time.monotonic() - began, memory_mib, log.read_text())


def peak_mib(pid: int) -> float:
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    return next((int(line.split()[1]) / KIB for line in lines if line.startswith("VmHWM:")), 0)


def stored_bytes(server: PlainStore) -> int:
    return sum(map(os.path.getsize, server.objects.iterdir()))

#!/usr/bin/env python3
"""Compares the uploads of three members that have one disk each with those of members that have four.

The disks are loop devices in memory, whose writes a cgroup throttles. It needs root.
"""

import argparse
import contextlib
import os
import pathlib
import statistics
import sys
import time
from collections.abc import Iterator

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from tests.files.servers import give_disks, with_own_mounts
from tests.harness.checks import in_parallel
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.paths import TARGET
from tests.harness.run import Run, benchmark
from tests.harness.s3 import MIB
from tests.swarming.disks import Disk

CGROUPS = pathlib.Path("/sys/fs/cgroup")
OBJECT_BYTES = 4 * MIB
CLIENTS = 24


@contextlib.contextmanager
def throttled(cluster: Cluster, disks: list[Disk], bytes_per_second: int) -> Iterator[None]:
    is_version_1 = (CGROUPS / "blkio").is_dir()
    root = CGROUPS / "blkio" if is_version_1 else CGROUPS
    group = root / f"synod-bench-{os.getpid()}"
    group.mkdir()
    try:
        for disk in disks:
            device = disk.directory.stat().st_dev
            number = f"{os.major(device)}:{os.minor(device)}"
            if is_version_1:
                (group / "blkio.throttle.write_bps_device").write_text(f"{number} {bytes_per_second}")
            else:
                (group / "io.max").write_text(f"{number} wbps={bytes_per_second}")
        for process in cluster.processes.values():
            (group / "cgroup.procs").write_text(str(process.pid))
        yield
    finally:
        cluster.kill(*cluster.running())
        group.rmdir()


def mib_per_second(run: Run, count: int, options: argparse.Namespace) -> float:
    body = os.urandom(OBJECT_BYTES)

    def upload(client: int) -> int:
        gateway = cluster.gateways()[client % len(cluster.members)]
        uploaded = 0
        while time.monotonic() < began + options.seconds:
            gateway.request("PUT", f"{BUCKET}/{client}-{uploaded}", body).expect(200, "an upload")
            uploaded += 1
        return uploaded

    with run.nodes() as cluster:
        disks = [disk for of_member in give_disks(cluster, count).values() for disk in of_member]
        cluster.start(*cluster.members)
        cluster.await_files()
        with throttled(cluster, disks, options.mib * MIB):
            began = time.monotonic()
            objects = sum(in_parallel(upload, range(CLIENTS), CLIENTS))
            return objects * OBJECT_BYTES / MIB / (time.monotonic() - began)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mib", type=int, default=10, help="what a disk writes in a second; default: %(default)s")
    parser.add_argument("--seconds", type=int, default=15, help="default: %(default)s")
    parser.add_argument("--rounds", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--synod", default=TARGET / "release" / "synod", help="default: %(default)s")
    options = parser.parse_args()
    rates: dict[int, list[float]] = {1: [], 4: []}
    with benchmark(options.synod, "raft", TARGET) as run:
        for _ in range(options.rounds):
            for count, measured in rates.items():
                measured.append(with_own_mounts(lambda: mib_per_second(run, count, options)))
    print("| disks of a member | uploads, MiB/s | range | relative to one disk |\n|---|---|---|---|")
    for count, measured in rates.items():
        median = statistics.median(measured)
        print(f"| {count} | {median:.1f} | {min(measured):.1f} to {max(measured):.1f} "
              f"| {median / statistics.median(rates[1]):.2f} |")


if __name__ == "__main__":
    main()

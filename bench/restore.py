#!/usr/bin/env python3
"""Measures restores of 2 GB of mixed data from a store with 50 ms of latency and 1% of errors.

    bench/restore.py --directory DIRECTORY

It compares them with `rclone` copying that store, and with a restore without latency. `tests/backups/real_size.py`
describes the data. It needs `rclone` or micromamba.
"""

import argparse
import os
import pathlib
import shutil
import subprocess
import sys
import time

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from tests.backups import real_size
from tests.backups.plain_store import PlainStore, plain_store
from tests.backups.stores import BUCKET, destroy
from tests.files.clients import program
from tests.harness import cargo
from tests.harness.run import benchmark


def copy_with_rclone(server: PlainStore, target: pathlib.Path) -> float:
    """With as many transfers as Synod's own requests."""
    began = time.monotonic()
    subprocess.run([program("rclone"), "copy", "--config=", "--quiet", "--transfers=16", "--s3-provider=Other",
                    f"--s3-endpoint={server.store.endpoint}", f":s3:{BUCKET}", target], check=True)
    seconds = time.monotonic() - began
    shutil.rmtree(target)
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data")
    parser.add_argument("--scale", type=float, default=1, help="of the data; default: %(default)s")
    parser.add_argument("--rounds", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--synod", type=os.path.abspath, metavar="PROGRAM", help="by default, it is built")
    options = parser.parse_args()
    with (benchmark(options.synod or cargo.synod(is_release=True), "raft", options.directory) as run,
          plain_store(run.directory) as server, run.cluster(size=1, ports=real_size.PORTS, user=None) as cluster):
        data = real_size.Data(options.scale)
        data.load(cluster, server)
        destroy(cluster)
        print(f"{data.total_bytes / 1e6:.0f} MB of data, {real_size.stored_bytes(server) / 1e6:.0f} MB in the store")
        for _ in range(options.rounds):
            for name, latency_seconds, error_share in (("near", 0, 0), ("distant", 0.05, 0.01)):
                server.latency_seconds = latency_seconds
                server.error_share = error_share
                server.sent_bytes = 0
                ended = real_size.restore(cluster, server)
                cluster.wipe("n1")
                print(f"{name}: {ended.seconds:.1f} s, {ended.memory_mib:.0f} MiB of memory, "
                      f"{server.sent_bytes / data.total_bytes:.2f} times the data downloaded", flush=True)
            print(f"rclone: {copy_with_rclone(server, run.directory / 'copy'):.1f} s", flush=True)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Upgrades a cluster of the first release node by node, and goes there and back again, while a client writes.

    clients/releases.py [--rounds N] [--consensus raft|paxos] [--seed N]

So both releases work in one cluster, and each opens data directories that the other has written. In each step, another
node is killed. In the end, the cluster's version is raised, which keeps the first release out. See README.md.
"""

import argparse
import json
import os
import pathlib
import random
import subprocess
import tempfile
import threading
import time
import urllib.request

from cluster import NODES, TIMEOUT_SECONDS, Cluster
from installs import release

ROOT = pathlib.Path(__file__).resolve().parent.parent
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
# The commit that counts as the first release.
FIRST_RELEASE = "910b49d"
# Writes that must succeed after each step.
WRITES_BETWEEN = 50
# The version of etcd that a cluster reports: of this release, and while a node runs the first one.
CLUSTER_VERSION, FIRST_CLUSTER_VERSION = "3.7.0", "3.5.0"
# Exit codes of a client command that was refused, and of a node whose data has an unknown format.
REFUSED, UNKNOWN_FORMAT = 5, 8


class Writer(threading.Thread):
    """Writes one new key after the other and records which were acknowledged."""

    def __init__(self, cluster: Cluster, synod: str) -> None:
        super().__init__()
        self.command = [synod, "put", "--endpoints", ",".join(cluster.clients)]
        self.acknowledged: list[str] = []
        self.more = threading.Condition()
        self.stopping = False

    def run(self) -> None:
        number = 0
        while not self.stopping:
            key = f"upgrade/{number:06}"
            if subprocess.run([*self.command, key, f"value of {key}"], capture_output=True).returncode == 0:
                with self.more:
                    self.acknowledged.append(key)
                    self.more.notify()
            number += 1

    def wait(self) -> None:
        """Waits until WRITES_BETWEEN further writes are acknowledged."""
        with self.more:
            wanted = len(self.acknowledged) + WRITES_BETWEEN
            if not self.more.wait_for(lambda: len(self.acknowledged) >= wanted, timeout=300):
                raise SystemExit("writes no longer succeed")

    def stop(self) -> None:
        self.stopping = True
        self.join()


def check_keys(cluster: Cluster, synod: str, acknowledged: list[str]) -> None:
    """Checks that every node has every acknowledged write, with its value."""
    for endpoint in cluster.clients:
        answer = subprocess.run([synod, "get", "--prefix", "upgrade/", "--endpoints", endpoint],
                                capture_output=True, text=True, check=True)
        stored = dict(line.split("\t") for line in answer.stdout.splitlines())
        lost = [key for key in acknowledged if stored.get(key) != f"value of {key}"]
        if lost:
            raise SystemExit(f"{endpoint} lacks {len(lost)} acknowledged writes, {lost[0]} first")


def wait_for_version(endpoint: str, wanted: str) -> None:
    """Waits until a node reports this version of the cluster."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    reported = "none"
    while reported != wanted:
        if time.monotonic() > deadline:
            raise SystemExit(f"{endpoint} reports {reported} as the cluster's version, not {wanted}")
        try:
            with urllib.request.urlopen(f"http://{endpoint}/version") as answer:
                reported = json.load(answer)["etcdcluster"]
        except OSError:
            time.sleep(0.1)  # The node is still starting.


def kill_another(cluster: Cluster, spared: int, chance: random.Random) -> None:
    """Kills a random node and starts it again, while the spared one starts or has just started.

    Until one of them is ready, the cluster has no majority, and writes wait.
    """
    victim = chance.choice([place for place in range(NODES) if place != spared])
    time.sleep(chance.random() / 2)
    cluster.kill(victim)
    cluster.restart(victim)


def exchange_all(cluster: Cluster, writer: Writer, synod: str, new: str, chance: random.Random) -> None:
    """Kills each node, the leader last, and starts another binary on its data directory."""
    leader = cluster.leader()
    for place in [*(it for it in range(NODES) if it != leader), leader]:
        cluster.kill(place)
        cluster.synod[place] = synod
        cluster.restart(place)
        kill_another(cluster, place, chance)
        writer.wait()
        all_new = all(binary == new for binary in cluster.synod)
        for endpoint in cluster.clients:
            wait_for_version(endpoint, CLUSTER_VERSION if all_new else FIRST_CLUSTER_VERSION)
        if not all_new:
            check_upgrade_is_refused(cluster, new)


def upgrade(endpoint: str, new: str) -> subprocess.CompletedProcess[str]:
    """Raises the version of the cluster."""
    return subprocess.run([new, "cluster", "upgrade", "--endpoints", endpoint], capture_output=True, text=True)


def check_upgrade_is_refused(cluster: Cluster, new: str) -> None:
    """Asks every node to raise the cluster's version while some run the first release."""
    old_nodes = [f"member n{place} " for place, binary in enumerate(cluster.synod) if binary != new]
    for binary, endpoint in zip(cluster.synod, cluster.clients, strict=True):
        answer = upgrade(endpoint, new)
        reasons = old_nodes if binary == new else ["a release without cluster versions"]
        if answer.returncode != REFUSED or not all(reason in answer.stderr for reason in reasons):
            raise SystemExit(f"{endpoint} was asked to upgrade: {answer.returncode}, {answer.stderr}")


def raise_version(cluster: Cluster, writer: Writer, old: str, new: str) -> None:
    """Raises the cluster's version, after which the first release refuses each data directory."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    # The last node has just started, and may not have published yet what it supports.
    while (answer := upgrade(cluster.clients[0], new)).returncode != 0:
        if answer.returncode != REFUSED or time.monotonic() > deadline:
            raise SystemExit(f"the cluster cannot be upgraded: {answer.stderr}")
    for place, endpoint in enumerate(cluster.clients):
        status = subprocess.run([new, "cluster", "status", "-o", "json", "--endpoints", endpoint],
                                capture_output=True, text=True, check=True)
        if json.loads(status.stdout)["version"] != int(answer.stdout):
            raise SystemExit(f"{endpoint} has not adopted version {answer.stdout}: {status.stdout}")
        cluster.kill(place)
        cluster.synod[place] = old
        cluster.restart(place)
        if (code := cluster.processes[place].wait(TIMEOUT_SECONDS)) != UNKNOWN_FORMAT:
            raise SystemExit(f"the first release ended with {code} on an upgraded directory")
        cluster.synod[place] = new
        cluster.restart(place)
        writer.wait()


def check(consensus: str, old: str, new: str, rounds: int, seed: int) -> None:
    print(f"{consensus}, seed {seed}", flush=True)
    chance = random.Random(seed)
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(old, directory, consensus)
        writer = Writer(cluster, new)
        writer.start()
        try:
            writer.wait()
            for synod in [*(new, old) * rounds, new]:
                exchange_all(cluster, writer, synod, new, chance)
                name = "this release" if synod == new else "the first release"
                print(f"  every node runs {name}; {len(writer.acknowledged)} writes so far", flush=True)
            raise_version(cluster, writer, old, new)
            print(f"  the first release is kept out; {len(writer.acknowledged)} writes so far", flush=True)
            writer.stop()
            check_keys(cluster, new, writer.acknowledged)
        finally:
            writer.stop()
            cluster.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=1, help="upgrades and ways back; default: %(default)s")
    parser.add_argument("--consensus", choices=("raft", "paxos"), help="consensus protocol; default: both")
    parser.add_argument("--seed", type=int, default=1, help="which nodes are killed, and when; default: %(default)s")
    arguments = parser.parse_args()
    old, new = release(FIRST_RELEASE, TARGET), str(TARGET / "release" / "synod")
    for consensus in [arguments.consensus] if arguments.consensus else ["raft", "paxos"]:
        check(consensus, old, new, arguments.rounds, arguments.seed)
    print("no acknowledged write was lost")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Key spaces move between real nodes, each with an address of its own. Needs root. See README.md.

    clients/placement.py moves [--rounds N] [--consensus raft|paxos] [--seed N]
    clients/placement.py scale [--cores N] [--consensus raft|paxos]
    clients/placement.py copy [--consensus raft|paxos]
    clients/placement.py reach [--consensus raft|paxos]
"""

import argparse
import http.client
import json
import os
import pathlib
import random
import re
import subprocess
import tempfile
import time

from key_spaces import Load, Quota, Writer, processor_seconds
from network import CLIENT_PORT, HOSTS_MAX, Cluster, Node, run_inside

ROOT = pathlib.Path(__file__).resolve().parent.parent
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
FIRST_KEY_SPACE_PORT = 4000
KEY_SPACES = 20
# For `scale`: enough that nine nodes have equal shares, in copies and in leaders.
SCALED_KEY_SPACES = 27
SCALED_TO = 9
# Enough to keep every node busy.
SCALE_CLIENTS = 900
SCALE_SECONDS = 20
# For `copy`: some hundred megabytes.
FILL_SECONDS = 15


def create_key_spaces(cluster: Cluster, count: int) -> list[int]:
    ports = list(range(FIRST_KEY_SPACE_PORT, FIRST_KEY_SPACE_PORT + count))
    for port in ports:
        code, _, problem = cluster.order("keyspace", "create", f"team-{port}", "--port", str(port))
        if code != 0:
            raise SystemExit(f"a key space cannot be created: {problem}")
    return ports


def disturb(cluster: Cluster, chance: random.Random) -> str:
    """Does something to the nodes while key spaces move, and ends it."""
    kind, node = chance.choice(("crash", "one-way cut", "replacement")), chance.choice(cluster.nodes)
    time.sleep(chance.random())
    if kind == "crash":
        node.kill()
        time.sleep(chance.random())
        cluster.start(node)
    elif kind == "one-way cut":
        other = chance.choice([it for it in cluster.nodes if it is not node])
        node.set_path_to(other, works=False)
        time.sleep(3 * chance.random())
        node.set_path_to(other, works=True)
    else:
        cluster.replace(node)
    return kind


def moves(synod: str, prefix: str, consensus: str, rounds: int, seed: int) -> None:
    """Members come and go, and key spaces move, while clients write to all of them."""
    chance = random.Random(seed)
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        cluster = Cluster(synod, prefix, directory, consensus, 3)
        try:
            ports = create_key_spaces(cluster, KEY_SPACES)
            writers = [Writer(port, lambda: [node.address for node in cluster.nodes]) for port in ports]
            for writer in writers:
                writer.start()
            for number in range(rounds):
                if len(cluster.nodes) < 5 or number % 3 == 0 and cluster.number < HOSTS_MAX:
                    what = f"{cluster.add().name} joins"
                    cluster.until_all_have_joined()
                else:
                    drained = chance.choice(cluster.nodes)
                    cluster.until("a member that drains", lambda: cluster.order(
                        "member", "drain", drained.name)[0] == 0)
                    what = f"{drained.name} drains"
                cluster.apply()
                trouble = disturb(cluster, chance)
                cluster.until_all_have_joined()
                # A replaced member has no key spaces any more, so there is a new plan.
                cluster.apply()
                held = cluster.until_placed()
                if what.endswith("drains"):
                    if held.get(drained.name, 0) > 0 and trouble != "replacement":
                        raise SystemExit(f"{drained.name} has drained, and still has {held[drained.name]}")
                    cluster.remove(drained)
                    held.pop(drained.name, None)
                print(f"{consensus}: {what}, {trouble}: {held}", flush=True)
            lost = cluster.nodes[-1]
            lost.kill()
            cluster.until("a repair", lambda: all(
                member["key_spaces"] == 0 for member in cluster.plan().get("members", [{"key_spaces": 1}])
                if member["name"] == lost.name))
            cluster.apply()
            held = cluster.until_placed()
            held.pop(lost.name)
            print(f"{consensus}: {lost.name} stays away: {held}", flush=True)
            if max(held.values()) - min(held.values()) > 1:
                raise SystemExit(f"the members have unequal shares: {held}")
            for writer in writers:
                writer.check()
            written = sum(writer.acknowledged for writer in writers)
            print(f"{consensus}: {rounds} rounds, {written} writes acknowledged, none lost")
        except SystemExit:
            cluster.describe()
            raise
        finally:
            cluster.stop()


def copy(synod: str, prefix: str, consensus: str) -> None:
    """Prints how fast two key spaces of large values get another copy each."""
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        cluster = Cluster(synod, prefix, directory, consensus, 3)
        try:
            ports = create_key_spaces(cluster, 2)
            filled = Load(synod, [leader_of(cluster, port) for port in ports], 1 << 20, FILL_SECONDS, "--clients", "4")
            filled_bytes = float(filled.result()["per_second"]) * FILL_SECONDS * (1 << 20)
            cluster.add()
            cluster.until_all_have_joined()
            cluster.until("a member that drains", lambda: cluster.order("member", "drain", "n1")[0] == 0)
            # The leaders note the sizes after a while.
            cluster.until("a size", lambda: cluster.plan().get("bytes_to_copy", 0) > filled_bytes / 2)
            size, begun = cluster.plan()["bytes_to_copy"] / (1 << 20), time.monotonic()
            cluster.apply()
            cluster.until_placed()
            took = time.monotonic() - begun
            print(f"{consensus}: {size:.0f} MiB were copied in {took:.1f} s: {size / took:.0f} MiB/s")
        except SystemExit:
            cluster.describe()
            raise
        finally:
            cluster.stop()


def events(cluster: Cluster, kind: str) -> list[dict[str, str]]:
    """What the members have noticed of this kind."""
    code, answer, _ = cluster.order("cluster", "events", "-o", "json")
    return [event for event in json.loads(answer) if event["kind"] == kind] if code == 0 else []


def set_ways(one: Node, others: list[Node], works: bool) -> None:
    for other in others:
        one.set_path_to(other, works)
        other.set_path_to(one, works)


def reach(synod: str, prefix: str, consensus: str) -> None:
    """Cuts some ways between members. The leader of group 0 alone would judge wrongly who is away."""
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        cluster = Cluster(synod, prefix, directory, consensus, 5)
        try:
            create_key_spaces(cluster, 5)
            cluster.until("a leader's event", lambda: bool(events(cluster, "leader")))

            def find_leader() -> Node:
                led = [event["node"] for event in events(cluster, "leader") if event["subject"].startswith("group 0 ")]
                return next(node for node in cluster.nodes if led and node.name == led[-1])
            leader = find_leader()
            first, second, third, fourth = (node for node in cluster.nodes if node is not leader)
            # The leader hears from it all the time, but nobody else does.
            set_ways(first, [second, third, fourth], works=False)
            cluster.until("a member that is away", lambda: bool(events(cluster, "away")))
            set_ways(first, [second, third, fourth], works=True)
            cluster.until("its return", lambda: bool(events(cluster, "back")))
            away = [event["subject"] for event in events(cluster, "away")]
            if away != [first.name] or find_leader() is not leader:
                raise SystemExit(f"{away} were away, and not only {first.name}")
            # Only the leader does not hear from it. One that fails later shows that it had the time to be away.
            set_ways(second, [leader], works=False)
            cluster.until("a cut way", lambda: any(
                node["name"] == leader.name and second.name in node["unreached"]
                for node in json.loads(cluster.order("cluster", "nodes", "-o", "json")[1] or "[]")))
            third.kill()
            cluster.until("a second one that is away", lambda: len(events(cluster, "away")) > 1)
            away = [event["subject"] for event in events(cluster, "away")]
            if away != [first.name, third.name]:
                raise SystemExit(f"{away} were away, and not only {first.name} and {third.name}")
            # The next cluster uses the same hosts.
            set_ways(second, [leader], works=True)
            print(f"{consensus}: who is reached by the leader alone is away, and who is reached by all others is not")
        except SystemExit:
            cluster.describe()
            raise
        finally:
            cluster.stop()


def leader_of(cluster: Cluster, port: int) -> str:
    """The endpoint of the node that leads a key space."""
    found = ""

    def is_found() -> bool:
        nonlocal found
        for node in cluster.nodes:
            endpoint = f"{node.address}:{port}"
            done = subprocess.run([cluster.synod, "status", "-o", "json", "--endpoints", endpoint],
                                  capture_output=True, text=True)
            if done.returncode == 0 and json.loads(done.stdout)[0].get("role") == "leader":
                found = endpoint
        return found != ""
    cluster.until(f"a leader for port {port}", is_found)
    return found


def syncs(node: Node) -> int:
    """How often a node has written its log to the disk."""
    connection = http.client.HTTPConnection(node.address, CLIENT_PORT, timeout=10)
    connection.request("GET", "/metrics")
    page = connection.getresponse().read().decode()
    connection.close()
    found = re.search(r"^etcd_disk_wal_fsync_duration_seconds_count (\d+)", page, re.M)
    if found is None:
        raise SystemExit("the metrics do not count syncs")
    return int(found[1])


def work(cluster: Cluster, ports: list[int]) -> dict[str, float]:
    """Measures puts to all key spaces, each through the node that leads it."""
    leaders = [leader_of(cluster, port) for port in ports]
    load = Load(cluster.synod, leaders, 256, SCALE_SECONDS, "--clients", str(SCALE_CLIENTS))

    def used() -> tuple[float, int]:
        processes = [node.process for node in cluster.nodes if node.process is not None]
        return sum(map(processor_seconds, processes)), sum(map(syncs, cluster.nodes))
    time.sleep(SCALE_SECONDS / 4)
    before = used()
    time.sleep(SCALE_SECONDS / 2)
    after = used()
    puts = float(load.result()["per_second"])
    cores, synced = ((end - begin) / (SCALE_SECONDS / 2) for begin, end in zip(before, after, strict=True))
    return {"puts/s": round(puts), "cores": round(cores, 2), "puts per CPU second": round(puts / cores),
            "syncs/s": round(synced), "puts per sync": round(puts / synced, 1)}


def scale(synod: str, prefix: str, consensus: str, cores: float) -> None:
    """Compares what three and nine nodes do, each of which may use the same part of a core."""
    quotas = []
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        cluster = Cluster(synod, prefix, directory, consensus, 3)

        def limit(node: Node) -> None:
            if node.process is not None:
                quotas.append(Quota([node.process], cores, node.name))
        try:
            for node in cluster.nodes:
                limit(node)
            ports = create_key_spaces(cluster, SCALED_KEY_SPACES)
            few = work(cluster, ports)
            print(f"{consensus}: 3 nodes: {few}", flush=True)
            while len(cluster.nodes) < SCALED_TO:
                limit(cluster.add())
                cluster.until_all_have_joined()
            cluster.apply()
            print(f"{consensus}: key spaces of each node: {cluster.until_placed()}", flush=True)
            many = work(cluster, ports)
            print(f"{consensus}: {SCALED_TO} nodes: {many}")
            print(f"{consensus}: {many['puts/s'] / few['puts/s']:.2f} times the work")
        except SystemExit:
            cluster.describe()
            raise
        finally:
            cluster.stop()
            for quota in quotas:
                quota.end()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=("moves", "scale", "copy", "reach"))
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--cores", type=float, default=0.1, help="for each node, in `scale`")
    parser.add_argument("--consensus", choices=("raft", "paxos"), help="default: both")
    parser.add_argument("--synod", default=TARGET / "release/synod", help="path of the synod binary")
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    given = parser.parse_args()
    network = run_inside(given.inside)
    for consensus in [given.consensus] if given.consensus else ["raft", "paxos"]:
        match given.part:
            case "moves":
                moves(str(given.synod), network, consensus, given.rounds, given.seed)
            case "scale":
                scale(str(given.synod), network, consensus, given.cores)
            case "reach":
                reach(str(given.synod), network, consensus)
            case _:
                copy(str(given.synod), network, consensus)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Grows, shrinks, repairs and moves a cluster while clients write and watch, and kills nodes meanwhile. See README.md.

    clients/members.py [--rounds N] [--consensus raft|paxos] [--seed N]
"""

import argparse
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable

from cluster import TIMEOUT_SECONDS, free_ports

ROOT = pathlib.Path(__file__).resolve().parent.parent
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
# The sizes through which the cluster grows, and then shrinks.
SIZES = (1, 3, 5, 7)
# Members that are replaced, and then moved, one after the other.
REPAIRED = 3
# Writes that must succeed after each step.
WRITES_BETWEEN = 10
# The exit code of a node that its cluster removed.
REMOVED = 9
LOG_LINES = 20
# A write is tried elsewhere after so long, so that a pause is that of the cluster.
ATTEMPT_SECONDS = "1"


class Member:
    """A node with an address and a data directory of its own."""

    def __init__(self, name: str, directory: str) -> None:
        self.name, self.data = name, f"{directory}/{name}"
        self.client, self.peer = (f"127.0.0.1:{port}" for port in free_ports(2))
        self.process: subprocess.Popen[bytes] | None = None

    def kill(self) -> None:
        if self.process is not None:
            self.process.send_signal(signal.SIGKILL)
            self.process.wait()


class Cluster:
    """The members that run, and a way to change them."""

    def __init__(self, synod: str, directory: str, consensus: str, chance: random.Random) -> None:
        self.synod, self.directory, self.consensus, self.chance = synod, directory, consensus, chance
        self.members: list[Member] = []
        self.number = 0
        self.kills = 0
        first = self.new_member()
        self.members.append(first)
        self.start(first, "new")

    def new_member(self) -> Member:
        self.number += 1
        return Member(f"n{self.number}", self.directory)

    def start(self, member: Member, state: str = "existing") -> None:
        listed = {other.name: other for other in [*self.members, member]}
        cluster = ",".join(f"{name}=http://{other.peer}" for name, other in listed.items())
        command = [
            self.synod, "start", f"--name={member.name}", f"--data-dir={member.data}",
            f"--listen-client-urls=http://{member.client}", f"--listen-peer-urls=http://{member.peer}",
            f"--initial-cluster={cluster}", f"--initial-cluster-state={state}", f"--consensus={self.consensus}",
        ]
        with open(f"{member.data}.log", "ab") as log:
            member.process = subprocess.Popen(command, stdout=log, stderr=log)

    def endpoints(self) -> str:
        return ",".join(member.client for member in self.members)

    def order(self, *words: str) -> str:
        """Runs a command until it succeeds. A kill may interrupt it, after which it may have been done already."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            command = [self.synod, *words, "--endpoints", self.endpoints()]
            done = subprocess.run(command, capture_output=True, text=True)
            if done.returncode == 0:
                return done.stdout
            if time.monotonic() > deadline:
                raise SystemExit(f"{' '.join(words)}: {done.returncode}, {done.stderr}")
            time.sleep(0.1)

    def listed(self) -> dict[str, dict[str, object]]:
        """The members by peer URL, as the cluster lists them."""
        answer = json.loads(self.order("member", "list", "-o", "json"))
        return {url: member for member in answer["members"] for url in member["peer_urls"]}

    def voters(self) -> set[str]:
        """The names of those that vote in the clients' group."""
        answer = subprocess.run([self.synod, "status", "-o", "json", "--endpoints", self.endpoints()],
                                capture_output=True, text=True)
        try:
            rows = json.loads(answer.stdout)
        except json.JSONDecodeError:
            return set()
        voting = {str(row["endpoint"]) for row in rows if row.get("role") in ("leader", "follower")}
        return {member.name for member in self.members if member.client in voting}

    def disturb(self) -> None:
        """Kills a random member, and starts it again."""
        victim = self.chance.choice(self.members)
        time.sleep(self.chance.random() / 2)
        victim.kill()
        self.start(victim)
        self.kills += 1

    def add(self) -> None:
        member = self.new_member()
        url = f"http://{member.peer}"
        self.repeat(("member", "add", member.name, url), until=lambda: url in self.listed())
        self.start(member)
        self.members.append(member)
        self.disturb()
        self.wait_until_all_vote()

    def repeat(self, words: tuple[str, ...], until: Callable[[], bool]) -> None:
        """Repeats a command whose outcome may be unknown, until its effect is there."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not until():
            done = subprocess.run([self.synod, *words, "--endpoints", self.endpoints()], capture_output=True, text=True)
            if time.monotonic() > deadline:
                raise SystemExit(f"{' '.join(words)}: {done.returncode}, {done.stderr}")

    def remove(self, member: Member) -> None:
        url = f"http://{member.peer}"
        self.repeat(("member", "remove", member.name), until=lambda: url not in self.listed())
        assert member.process is not None
        if (code := member.process.wait(TIMEOUT_SECONDS)) != REMOVED:
            raise SystemExit(f"{member.name} was removed and ended with {code}")
        self.members.remove(member)
        self.disturb()
        self.wait_until_all_vote()

    def replace(self, member: Member) -> None:
        """Empties the disk of a member, and puts a new one in its place."""
        url = f"http://{member.peer}"
        lost = self.listed()[url]["member"]
        member.kill()
        shutil.rmtree(member.data)
        others = [other for other in self.members if other is not member]
        self.members = others
        # A kill may interrupt the replacement after the removal.
        self.repeat(("member", "replace", member.name), until=lambda: self.listed().get(url, {}).get("member") != lost)
        self.repeat(("member", "add", member.name, url), until=lambda: url in self.listed())
        self.start(member)
        self.members = [*others, member]
        self.disturb()
        self.wait_until_all_vote()

    def move(self, members: list[Member]) -> None:
        """Gives members new addresses. Only their own command lines have them."""
        for member in members:
            member.kill()
        for member in members:
            member.peer = f"127.0.0.1:{free_ports(1)[0]}"
        for member in members:
            self.start(member)
        self.wait_until_all_vote()
        # The list has the old addresses until the nodes have published the new ones.
        urls = {f"http://{member.peer}" for member in members}
        self.repeat(("member", "list"), until=lambda: urls <= self.listed().keys())

    def wait_until_all_vote(self) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while self.voters() != {member.name for member in self.members}:
            if time.monotonic() > deadline:
                raise SystemExit(f"only {self.voters()} vote")
            time.sleep(0.1)

    def stop(self) -> None:
        for member in self.members:
            member.kill()


class Writer(threading.Thread):
    """Writes one new key after the other, and notes when each was acknowledged."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self.cluster = cluster
        self.acknowledged: list[str] = []
        self.longest_pause = 0.0
        self.more = threading.Condition()
        self.stopping = False

    def run(self) -> None:
        last = time.monotonic()
        number = 0
        while not self.stopping:
            key = f"churn/{number:07}"
            command = [self.cluster.synod, "put", key, f"value of {key}", "--timeout", ATTEMPT_SECONDS,
                       "--endpoints", self.cluster.endpoints()]
            if subprocess.run(command, capture_output=True).returncode == 0:
                with self.more:
                    self.acknowledged.append(key)
                    self.longest_pause = max(self.longest_pause, time.monotonic() - last)
                    last = time.monotonic()
                    self.more.notify()
            number += 1

    def wait(self) -> None:
        with self.more:
            wanted = len(self.acknowledged) + WRITES_BETWEEN
            if not self.more.wait_for(lambda: len(self.acknowledged) >= wanted, timeout=TIMEOUT_SECONDS):
                raise SystemExit("writes no longer succeed")

    def take_longest_pause(self) -> float:
        with self.more:
            longest, self.longest_pause = self.longest_pause, 0.0
        return longest

    def stop(self) -> None:
        self.stopping = True
        self.join()


class Watcher(threading.Thread):
    """Notes every event. Its connection begins anew, after the last revision seen, when its member is gone."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self.cluster = cluster
        self.seen: list[str] = []
        self.revision = 0
        self.process: subprocess.Popen[str] | None = None
        self.stopping = False

    def run(self) -> None:
        while not self.stopping:
            command = [self.cluster.synod, "watch", "--prefix", "churn/", "--from", str(self.revision + 1),
                       "-o", "json", "--endpoints", self.cluster.endpoints()]
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
            assert self.process.stdout is not None
            for line in self.process.stdout:
                if line.endswith("\n"):
                    found = json.loads(line)["key_value"]
                    self.seen.append(found["key"])
                    self.revision = found["mod_revision"]

    def reconnect(self) -> None:
        """Continues at the current members. Those of the first connection may all be gone."""
        if self.process is not None:
            self.process.kill()

    def stop(self) -> None:
        self.stopping = True
        if self.process is not None:
            self.process.kill()
        self.join()


def check_history(cluster: Cluster, writer: Writer, watcher: Watcher) -> None:
    """Checks that every member has every acknowledged write, and that the watcher saw each key once."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    acknowledged = list(writer.acknowledged)
    while not set(acknowledged) <= set(watcher.seen):
        if time.monotonic() > deadline:
            missing = sorted(set(acknowledged) - set(watcher.seen))
            raise SystemExit(f"the watcher missed {len(missing)} events, {missing[0]} first")
        time.sleep(0.1)
    if len(watcher.seen) != len(set(watcher.seen)):
        raise SystemExit("the watcher saw an event twice")
    for member in cluster.members:
        answer = subprocess.run([cluster.synod, "get", "--prefix", "churn/", "--endpoints", member.client],
                                capture_output=True, text=True, check=True)
        stored = dict(line.split("\t") for line in answer.stdout.splitlines())
        lost = [key for key in acknowledged if stored.get(key) != f"value of {key}"]
        if lost:
            raise SystemExit(f"{member.name} lacks {len(lost)} acknowledged writes, {lost[0]} first")


def run_round(cluster: Cluster, writer: Writer, watcher: Watcher) -> None:
    def go_on() -> None:
        watcher.reconnect()
        writer.wait()

    for size in SIZES:
        while len(cluster.members) < size:
            cluster.add()
            go_on()
    grown = writer.take_longest_pause()
    while len(cluster.members) > REPAIRED:
        cluster.remove(cluster.chance.choice(cluster.members))
        go_on()
    for member in list(cluster.members):
        cluster.replace(member)
        go_on()
    for member in list(cluster.members):
        cluster.move([member])
        go_on()
    repaired = writer.take_longest_pause()
    cluster.move(list(cluster.members))
    go_on()
    while len(cluster.members) > SIZES[0]:
        cluster.remove(cluster.chance.choice(cluster.members))
        go_on()
    print(f"  {cluster.kills} kills, {len(writer.acknowledged)} writes; longest pause while growing {grown:.1f} s, "
          f"with three or more members {repaired:.1f} s", flush=True)


def check(consensus: str, rounds: int, seed: int) -> None:
    print(f"{consensus}, seed {seed}", flush=True)
    directory = tempfile.mkdtemp()
    cluster = Cluster(str(TARGET / "release" / "synod"), directory, consensus, random.Random(seed))
    writer, watcher = Writer(cluster), Watcher(cluster)
    try:
        cluster.wait_until_all_vote()
        writer.start()
        watcher.start()
        writer.wait()
        for _ in range(rounds):
            run_round(cluster, writer, watcher)
            check_history(cluster, writer, watcher)
        writer.stop()
        check_history(cluster, writer, watcher)
    except BaseException:
        for log in sorted(pathlib.Path(directory).glob("*.log")):
            print(f"{log}:", *log.read_text(errors="replace").splitlines()[-LOG_LINES:], sep="\n  ")
        raise
    finally:
        writer.stopping = True
        watcher.stop()
        cluster.stop()
    shutil.rmtree(directory)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--consensus", choices=("raft", "paxos"))
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    for consensus in [arguments.consensus] if arguments.consensus else ["raft", "paxos"]:
        check(consensus, arguments.rounds, arguments.seed)
    print("no acknowledged write was lost, and no event was missed")


if __name__ == "__main__":
    main()

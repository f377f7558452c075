#!/usr/bin/env python3
"""Key spaces on three real nodes: what they cost, and that nothing is lost while nodes are killed. See README.md.

    clients/key_spaces.py churn [--rounds N] [--consensus raft|paxos] [--seed N]
    clients/key_spaces.py budget [--count N] [--consensus raft|paxos]
    clients/key_spaces.py idle [--count N] [--consensus raft|paxos]
    clients/key_spaces.py throughput [--count N] [--consensus raft|paxos]
    clients/key_spaces.py isolation [--cores N] [--consensus raft|paxos]
"""

import argparse
import base64
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from typing import Any

from cluster import NODES, TIMEOUT_SECONDS, Cluster, free_ports
from installs import release

ROOT = pathlib.Path(__file__).resolve().parent.parent
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
# Every node needs the same port, so each has an address of its own.
HOSTS = [f"127.0.0.{place + 1}" for place in range(NODES)]
# A write is tried elsewhere after so long.
ATTEMPT_SECONDS = 1.0
# For how long an idle cluster is observed.
IDLE_SECONDS = 20
IDLE_ROUNDS = 5
# After this time, the engines have written what they had in memory.
FLUSH_SECONDS = 35
LAST_RELEASE = "61394d7"
# Small puts a second: a load that leaves the nodes idle most of the time.
SMALL_RATE = "100"
# How often `isolation` measures.
ISOLATION_ROUNDS = 3
TICKS_A_SECOND = os.sysconf("SC_CLK_TCK")


def start(synod: str, directory: str, consensus: str) -> Cluster:
    cluster = Cluster(synod, directory, consensus, lambda place: [f"--keyspace-host={HOSTS[place]}"])
    cluster.leader()
    return cluster


def order(cluster: Cluster, *words: str) -> tuple[int, str]:
    """Runs a command, and returns its exit code and its errors."""
    command = [cluster.synod[0], *words, "--endpoints", ",".join(cluster.clients), "--timeout", "20"]
    done = subprocess.run(command, capture_output=True, text=True)
    return done.returncode, done.stderr


def create(cluster: Cluster, name: str, port: int) -> None:
    """Creates a key space, even if a node is killed meanwhile."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        code, problem = order(cluster, "keyspace", "create", name, "--port", str(port))
        if code == 0 or "there is a key space with this name" in problem:
            return
        if time.monotonic() > deadline:
            raise SystemExit(f"cannot create a key space: {problem}")
        time.sleep(0.1)


def delete(cluster: Cluster, name: str) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        code, problem = order(cluster, "keyspace", "delete", name)
        if code == 0 or "there is no key space with this name" in problem:
            return
        if time.monotonic() > deadline:
            raise SystemExit(f"cannot delete a key space: {problem}")
        time.sleep(0.1)


class Client:
    """Writes and reads one key space over HTTP, through whichever node answers."""

    def __init__(self, port: int, hosts: Callable[[], list[str]] = lambda: HOSTS) -> None:
        self.port, self.hosts, self.place = port, hosts, 0
        self.connection: http.client.HTTPConnection | None = None

    def ask(self, call: str, body: dict[str, str]) -> dict[str, object]:
        """Sends a request once. An error means that its outcome may be unknown."""
        try:
            if self.connection is None:
                hosts = self.hosts()
                host = hosts[self.place % len(hosts)]
                self.connection = http.client.HTTPConnection(host, self.port, timeout=ATTEMPT_SECONDS)
            self.connection.request("POST", f"/v3/kv/{call}", json.dumps(body))
            response = self.connection.getresponse()
            answer: dict[str, object] = json.loads(response.read())
            if response.status == http.HTTPStatus.OK:
                return answer
            raise ConnectionError(str(answer))
        except (OSError, http.client.HTTPException, json.JSONDecodeError) as error:
            if self.connection is not None:
                self.connection.close()
            self.connection, self.place = None, self.place + 1
            raise ConnectionError(str(error)) from error

    def until_done(self, call: str, body: dict[str, str]) -> dict[str, object]:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                return self.ask(call, body)
            except ConnectionError as error:
                if time.monotonic() > deadline:
                    raise SystemExit(f"port {self.port} does not answer: {error}") from error

    def put(self, key: str, value: str) -> None:
        self.until_done("put", {"key": encoded(key), "value": encoded(value)})

    def get(self, key: str) -> str | None:
        found = self.until_done("range", {"key": encoded(key)}).get("kvs")
        return base64.b64decode(found[0]["value"]).decode() if isinstance(found, list) and found else None


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Writer(threading.Thread):
    """Counts up in a key of its own until it is told to stop. The last number that was acknowledged must stay."""

    def __init__(self, port: int, hosts: Callable[[], list[str]] = lambda: HOSTS) -> None:
        super().__init__(daemon=True)
        self.client, self.acknowledged, self.stops = Client(port, hosts), 0, threading.Event()

    def run(self) -> None:
        while not self.stops.is_set():
            self.client.put("count", str(self.acknowledged + 1))
            self.acknowledged += 1

    def check(self) -> None:
        """Compares what is stored with what was acknowledged."""
        self.stops.set()
        self.join(TIMEOUT_SECONDS)
        if (found := self.client.get("count")) != str(self.acknowledged):
            raise SystemExit(f"port {self.client.port}: {self.acknowledged} was acknowledged, {found} is stored")


def disturb(cluster: Cluster, chance: random.Random) -> None:
    """Kills a node. One of three times, its disk is lost, too, and it joins again with an empty one."""
    victim = chance.randrange(NODES)
    time.sleep(chance.random())
    cluster.kill(victim)
    if chance.randrange(3) == 0:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while order(cluster, "member", "replace", f"n{victim}")[0] != 0:
            if time.monotonic() > deadline:
                raise SystemExit("a member cannot be replaced")
        shutil.rmtree(f"{cluster.directory}/n{victim}")
        cluster.more = lambda place: [f"--keyspace-host={HOSTS[place]}", "--initial-cluster-state=existing"]
    cluster.restart(victim)


def churn(synod: str, consensus: str, rounds: int, seed: int) -> None:
    """Creates, fills and deletes key spaces while nodes are killed and replaced."""
    chance = random.Random(seed)
    with tempfile.TemporaryDirectory() as directory:
        cluster = start(synod, directory, consensus)
        try:
            writers: dict[str, Writer] = {}
            written = 0
            for number in range(rounds):
                disturbing = threading.Thread(target=disturb, args=(cluster, chance))
                disturbing.start()
                name, port = f"team-{number}", free_ports(1)[0]
                create(cluster, name, port)
                writers[name] = Writer(port)
                writers[name].start()
                if len(writers) > 3:
                    old = chance.choice(sorted(writers))
                    writer = writers.pop(old)
                    writer.check()
                    written += writer.acknowledged
                    delete(cluster, old)
                disturbing.join()
                wait_for_members(cluster)
            for writer in writers.values():
                writer.check()
                written += writer.acknowledged
            print(f"{consensus}: {rounds} rounds, {written} writes acknowledged, none lost")
        except SystemExit:
            cluster.describe()
            raise
        finally:
            cluster.stop()


def wait_for_members(cluster: Cluster) -> None:
    """Waits until every node votes, so that the next one may be killed."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        command = [cluster.synod[0], "status", "-o", "json", "--endpoints", ",".join(cluster.clients)]
        answer = subprocess.run(command, capture_output=True, text=True)
        rows = json.loads(answer.stdout) if answer.returncode == 0 else []
        if sum(row.get("role") in ("leader", "follower") for row in rows) == NODES:
            return
        time.sleep(0.1)
    raise SystemExit("a node does not vote again")


def processor_seconds(process: subprocess.Popen[bytes]) -> float:
    fields = pathlib.Path(f"/proc/{process.pid}/stat").read_text().rsplit(") ", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICKS_A_SECOND


def memory_mib(process: subprocess.Popen[bytes]) -> int:
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    found = re.search(r"VmRSS:\s+(\d+) kB", status)
    return int(found[1]) // 1024 if found else 0


def idle_percent(cluster: Cluster) -> list[float]:
    before = [processor_seconds(process) for process in cluster.processes]
    time.sleep(IDLE_SECONDS)
    after = [processor_seconds(process) for process in cluster.processes]
    return [round((end - begin) / IDLE_SECONDS * 100, 2) for begin, end in zip(before, after, strict=True)]


def seconds_until_all_write(ports: list[int], since: float) -> float:
    """Writes to every key space, and returns when the last one has accepted it."""
    def write(port: int) -> None:
        Client(port).put("key", "value")
    writing = [threading.Thread(target=write, args=(port,)) for port in ports]
    for thread in writing:
        thread.start()
    for thread in writing:
        thread.join()
    return round(time.monotonic() - since, 1)


def budget(synod: str, consensus: str, count: int) -> None:
    """Prints what many key spaces cost, and how soon all of them accept writes after a failure."""
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        cluster = start(synod, directory, consensus)
        try:
            print(f"{consensus}: idle without key spaces, % of a core: {idle_percent(cluster)}")
            ports, begun = free_ports(count), time.monotonic()
            for number, port in enumerate(ports):
                create(cluster, f"team-{number}", port)
            print(f"{count} key spaces were created in {time.monotonic() - begun:.1f} s")
            for round_number in range(20):
                for port in ports:
                    Client(port).put(f"key-{round_number}", "x" * 1000)
            print(f"memory, MiB: {[memory_mib(process) for process in cluster.processes]}")
            time.sleep(IDLE_SECONDS / 2)
            print(f"idle, % of a core: {idle_percent(cluster)}")
            killed = time.monotonic()
            victim = cluster.kill_leader()
            print(f"all accept writes {seconds_until_all_write(ports, killed)} s after a node was killed")
            cluster.restart(victim)
            wait_for_members(cluster)
            for process in cluster.processes:
                process.send_signal(signal.SIGKILL)
            for place, process in enumerate(cluster.processes):
                process.wait()
                cluster.restart(place)
            print(f"all accept writes {seconds_until_all_write(ports, time.monotonic())} s after all were killed")
        finally:
            cluster.stop()


def idle(synod: str, consensus: str, count: int) -> None:
    """Prints the CPU time of idle members with many key spaces, beside that of the last release at the same time."""
    with contextlib.ExitStack() as stack:
        clusters = []
        for binary in (synod, release(LAST_RELEASE, TARGET)):
            cluster = start(binary, stack.enter_context(tempfile.TemporaryDirectory(dir=TARGET)), consensus)
            stack.callback(cluster.stop)
            clusters.append(cluster)
            for number, port in enumerate(free_ports(count)):
                create(cluster, f"team-{number}", port)
                Client(port).put("key", "x" * 1000)
        time.sleep(FLUSH_SECONDS)
        for _ in range(IDLE_ROUNDS):
            with concurrent.futures.ThreadPoolExecutor() as pool:
                ours, theirs = (sum(it) / NODES for it in pool.map(idle_percent, clusters))
            print(f"{consensus}: % of a core: {ours:.2f}, {LAST_RELEASE}: {theirs:.2f}; ratio {ours / theirs:.2f}")


class Quota:
    """Limits the processor time of some nodes together, so that the load generators have the rest of the machine."""

    GROUPS = pathlib.Path("/sys/fs/cgroup/cpu")
    # With longer periods, a moment of much work stops a node for most of one, heartbeats included.
    PERIOD_MICROS = 10_000

    def __init__(self, processes: list[subprocess.Popen[bytes]], cores: float, name: str = "nodes") -> None:
        self.directory = self.GROUPS / f"synod-{name}"
        try:
            self.directory.mkdir(exist_ok=True)
            (self.directory / "cpu.cfs_period_us").write_text(str(self.PERIOD_MICROS))
            (self.directory / "cpu.cfs_quota_us").write_text(str(int(cores * self.PERIOD_MICROS)))
            for process in processes:
                (self.directory / "cgroup.procs").write_text(str(process.pid))
        except OSError as error:
            raise SystemExit(f"the nodes get no quota: {error}. Run it as root, with version 1 of cgroups") from error

    def end(self) -> None:
        """To be called when the nodes have ended."""
        self.directory.rmdir()


def endpoints(ports: list[int]) -> list[str]:
    """One key space on all nodes, or each of several on one."""
    if len(ports) == 1:
        return [f"{host}:{ports[0]}" for host in HOSTS]
    return [f"{HOSTS[number % NODES]}:{port}" for number, port in enumerate(ports)]


class Load:
    """`synod bench` on some key spaces."""

    def __init__(self, synod: str, asked: list[str], value_bytes: int, seconds: int, *pace: str) -> None:
        workload = pathlib.Path(tempfile.mkdtemp()) / "puts.toml"
        workload.write_text(f"keys = 64\nvalue_bytes = {value_bytes}\n[mix]\nupdate = 1\n")
        self.process = subprocess.Popen(
            [synod, "bench", "--endpoints", ",".join(asked), "--workload", str(workload),
             "--seconds", str(seconds), *pace, "--timeout", "20", "--output", "json"],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def result(self) -> dict[str, Any]:
        answer, problem = self.process.communicate()
        try:
            result: dict[str, Any] = json.loads(answer)["result"]
        except (json.JSONDecodeError, KeyError):
            raise SystemExit(f"no measurement: {problem}") from None
        return result

    def p99(self) -> float:
        """In milliseconds, from the time when a request was due."""
        result = self.result()
        if result["failures"]:
            raise SystemExit(f"requests have failed: {result['failures']}")
        return round(float(result["from_intended_time_micros"]["p99"]) / 1000, 1)


def terms(cluster: Cluster, ports: list[int]) -> list[int]:
    """The term of each key space, which changes with its leader."""
    found = []
    for port in ports:
        command = [cluster.synod[0], "status", "-o", "json", "--endpoints", f"{HOSTS[0]}:{port}"]
        answer = subprocess.run(command, capture_output=True, text=True, check=True)
        found.append(int(json.loads(answer.stdout)[0]["term"]))
    return found


def isolation(synod: str, consensus: str, cores: float) -> None:
    """Prints how much later small puts are answered while another key space takes large values."""
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        cluster = start(synod, directory, consensus)
        quota = Quota(cluster.processes, cores)
        try:
            ports = small, large = free_ports(2)
            create(cluster, "small", small)
            create(cluster, "large", large)
            highest = float(Load(synod, endpoints([large]), 1 << 20, 10, "--clients", "4").result()["per_second"])
            begun = terms(cluster, ports)
            for _ in range(ISOLATION_ROUNDS):
                alone = Load(synod, endpoints([small]), 256, 10, "--rate", SMALL_RATE).p99()
                heavy = Load(synod, endpoints([large]), 1 << 20, 14, "--rate", f"{highest * 3 / 4:.1f}")
                time.sleep(3)
                beside = Load(synod, endpoints([small]), 256, 8, "--rate", SMALL_RATE).p99()
                reached = heavy.result()
                print(f"{consensus}: p99 of small puts {alone} ms alone, {beside} ms beside "
                      f"{reached['per_second']:.1f} of at most {highest:.1f} MiB/s")
            ended = terms(cluster, ports)
            print(f"{consensus}: leaders {'stayed' if begun == ended else f'changed: terms {begun}, then {ended}'}")
        finally:
            cluster.stop()
            quota.end()


def puts_per_core(cluster: Cluster, ports: list[int], clients: int) -> tuple[float, float]:
    """How many puts a second all clients together get done, and how many for each core that the nodes use."""
    load = Load(cluster.synod[0], endpoints(ports), 256, 20, "--clients", str(clients))
    time.sleep(10)
    before = sum(map(processor_seconds, cluster.processes))
    time.sleep(8)
    cores = (sum(map(processor_seconds, cluster.processes)) - before) / 8
    puts = float(load.result()["per_second"])
    return puts, puts / cores


def throughput(synod: str, consensus: str, count: int) -> None:
    """Compares 1,000 clients of one key space with as many of all key spaces."""
    with tempfile.TemporaryDirectory(dir=TARGET) as directory:
        cluster = start(synod, directory, consensus)
        try:
            ports = free_ports(count)
            for number, port in enumerate(ports):
                create(cluster, f"team-{number}", port)
            for some in (ports[:1], ports, ports[:1], ports):
                puts, each = puts_per_core(cluster, some, 1000)
                print(f"{consensus}: {len(some)} key spaces, {puts:.0f} puts/s, {each:.0f} for each core of the nodes")
        finally:
            cluster.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=("churn", "budget", "idle", "throughput", "isolation"))
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--count", type=int, default=100)
    parser.add_argument("--cores", type=float, default=1, help="for all nodes together, in `isolation`")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--consensus", choices=("raft", "paxos"), help="default: both")
    parser.add_argument("--synod", default=TARGET / "release/synod", help="path of the synod binary")
    given = parser.parse_args()
    parts: dict[str, Callable[[str], None]] = {
        "churn": lambda consensus: churn(str(given.synod), consensus, given.rounds, given.seed),
        "budget": lambda consensus: budget(str(given.synod), consensus, given.count),
        "idle": lambda consensus: idle(str(given.synod), consensus, given.count),
        "throughput": lambda consensus: throughput(str(given.synod), consensus, given.count),
        "isolation": lambda consensus: isolation(str(given.synod), consensus, given.cores),
    }
    for consensus in [given.consensus] if given.consensus else ["raft", "paxos"]:
        parts[given.part](consensus)


if __name__ == "__main__":
    main()

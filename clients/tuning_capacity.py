#!/usr/bin/env python3
"""Checks `synod bench --max-p99` and `synod bench merge` on real nodes. See README.md.

    clients/tuning_capacity.py [SCENARIO ...] [--consensus raft|paxos]
"""

import concurrent.futures
import contextlib
import json
import os
import signal
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

from cluster import TIMEOUT_SECONDS
from files_cluster import FilesCluster, Run, in_parallel
from files_http import ANY_KEY
from scenarios import main
from secure_cluster import CLIENT_PORT, S3_PORT, ZOOKEEPER_PORT, eventually, expect

PORTS = {"etcd": CLIENT_PORT, "zookeeper": ZOOKEEPER_PORT, "s3": S3_PORT}
# Far above a pause of the throttle, and above the stalls of a virtual machine.
LIMIT = "--max-p99=200ms"
# Throttled nodes run for the first part of each period.
PERIOD_SECONDS, RUNNING_SECONDS = 0.025, 0.005
# Reads of many keys cost the nodes the same at any rate. Writes get cheaper in larger batches.
SCANS = "keys = 1000\nvalue_bytes = 16\nscan_keys_max = 200\nmix = { scan = 9, update = 1 }\n"
SMALL = "keys = 200\nmix = { read = 1, update = 1 }\n"
INTERRUPTED = 130
# Operations of ZooKeeper's protocol.
EXISTS, SYNC = 3, 9


@contextlib.contextmanager
def running(run: Run, workload: str) -> Iterator[FilesCluster]:
    with run.nodes() as cluster:
        (cluster.directory / "load.toml").write_text(workload)
        for name in cluster.members:
            cluster.launch(name, run.synod, f"--listen-zookeeper-urls=http://{cluster.host(name)}:{ZOOKEEPER_PORT}")
        cluster.await_ready(*cluster.members)
        cluster.await_files()
        yield cluster


@contextlib.contextmanager
def throttled(cluster: FilesCluster) -> Iterator[None]:
    """Leaves most CPU time to the generator. Signals need neither root nor cgroups."""
    stopping = threading.Event()

    def send(number: int, until: float) -> None:
        for process in cluster.processes.values():
            os.kill(process.pid, number)
        time.sleep(max(0, until - time.monotonic()))

    def throttle() -> None:
        while not stopping.is_set():
            send(signal.SIGSTOP, time.monotonic() + PERIOD_SECONDS - RUNNING_SECONDS)
            send(signal.SIGCONT, time.monotonic() + RUNNING_SECONDS)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        throttling = pool.submit(throttle)
        try:
            yield
        finally:
            stopping.set()
        throttling.result()


def start(cluster: FilesCluster, *flags: str, protocol: str = "etcd") -> subprocess.Popen[str]:
    command = cluster.command("--output=json", "bench", "--workload=load.toml", f"--protocol={protocol}", *flags,
                              port=PORTS[protocol], user=None)
    key = {"AWS_ACCESS_KEY_ID": ANY_KEY.id, "AWS_SECRET_ACCESS_KEY": ANY_KEY.secret}
    return subprocess.Popen(command, cwd=cluster.directory, env={**os.environ, **key}, text=True,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def finish(process: subprocess.Popen[str]) -> tuple[int, Any]:
    """Returns the exit code and the last line."""
    try:
        output, errors = process.communicate(timeout=TIMEOUT_SECONDS)
    finally:
        process.kill()
    return process.returncode, json.loads((output or errors).splitlines()[-1])


def bench(cluster: FilesCluster, *flags: str, protocol: str = "etcd") -> tuple[int, Any]:
    return finish(start(cluster, *flags, protocol=protocol))


def search(run: Run, cluster: FilesCluster, *flags: str, protocol: str = "etcd") -> float:
    code, said = bench(cluster, LIMIT, "--html=page.html", *flags, protocol=protocol)
    expect(code == 0 and said["capacity"]["verdict"] == "found", f"{protocol}: exit code {code}, {said}")
    found = said["capacity"]
    run.say(f"{protocol}, {len(found['runs'])} runs: " + found["text"].replace("\n", " "))
    dots = (cluster.directory / "page.html").read_text().count("<circle")
    expect(dots == 2 * len(found["runs"]), f"the plot has {dots} dots")
    return float(found["per_second"])


def znode_count(cluster: FilesCluster) -> int:
    with socket.create_connection((cluster.host("n1"), ZOOKEEPER_PORT), TIMEOUT_SECONDS) as connection:
        responses = connection.makefile("rb")

        def ask(request: bytes) -> bytes:
            connection.sendall(struct.pack(">i", len(request)) + request)
            return responses.read(int.from_bytes(responses.read(4), "big"))

        path = struct.pack(">i12s", 12, b"/synod-bench")
        ask(struct.pack(">iqiqi16s", 0, 0, 30_000, 0, 16, b""))
        ask(struct.pack(">ii", 1, SYNC) + path)
        # The header of the response takes 16 bytes. If the znode exists, its `numChildren` follows 56 more.
        return int.from_bytes(ask(struct.pack(">ii", 2, EXISTS) + path + b"\0")[72:76], "big")


def key_count(cluster: FilesCluster, protocol: str) -> int:
    """Returns how many keys, znodes or objects of the benchmark exist."""
    if protocol == "etcd":
        return int(cluster.read("get", "--prefix", "synod-bench/", "--count")["count"])
    if protocol == "s3":
        return cluster.gateway("n1").request("GET", "synod-bench").body.count(b"<Key>")
    return znode_count(cluster)


def holds(run: Run) -> None:
    """The rate that a search finds holds in a separate run, and 1.3 times that rate does not."""
    with running(run, SCANS) as cluster, throttled(cluster):
        rate = search(run, cluster, "--seconds=2")
        for factor, expected in ((1, (0, "passed")), (1.3, (1, "failed"))):
            code, said = bench(cluster, LIMIT, f"--rate={rate * factor}", "--seconds=3")
            run.say(f"{rate * factor:.0f} operations/s: {said['threshold']['text']}")
            expect((code, said["threshold"]["verdict"]) == expected, f"exit code {code}, {said}")


def protocols(run: Run) -> None:
    """A search finds a rate for ZooKeeper's protocol on Raft, and for S3 on Multi-Paxos."""
    protocol = "zookeeper" if run.consensus == "raft" else "s3"
    with running(run, SMALL) as cluster:
        with throttled(cluster):
            search(run, cluster, "--seconds=1.5", protocol=protocol)
        expect(key_count(cluster, protocol) == 0, "keys are left")


def no_rate(run: Run) -> None:
    """A latency that no rate keeps gives the best one seen, and the exit code 1."""
    with running(run, SMALL) as cluster, throttled(cluster):
        code, said = bench(cluster, "--max-p99=1ms", "--seconds=0.5")
        result = said["capacity"]
        run.say(result["text"].replace("\n", " "))
        expect((code, result["verdict"]) == (1, "no_rate"), f"exit code {code}, {said}")
        expect(result["best"]["p99_micros"] == min(it["p99_micros"] for it in result["runs"]), f"{said}")


def merge(run: Run) -> None:
    """Two generators are merged for the time in which both ran."""
    with running(run, SMALL) as cluster:
        loads = [("--rate=300", "--seconds=4", "--seed=1", "--save=a.json"),
                 ("--rate=100", "--seconds=2", "--seed=2", "--save=b.json")]
        in_parallel(lambda flags: bench(cluster, "--keep-keys", *flags), loads, len(loads))
        merged = cluster.read("bench", "merge", "a.json", "b.json", "--max-p99=20s")
        count = merged["from_intended_time_micros"]["count"]
        expect(merged["seconds"] <= 2 and 0.9 <= count / (400 * merged["seconds"]) <= 1.01, f"{merged}")


def interrupt(run: Run) -> None:
    """Ctrl-C leaves no key, znode or object, although writes are in flight."""
    cases = [("etcd", 100, LIMIT), ("etcd", 10 ** 9, LIMIT), ("zookeeper", 100, "--rate=500"), ("s3", 100, LIMIT)]
    with running(run, "") as cluster:
        for protocol, keys, load in cases:
            (cluster.directory / "load.toml").write_text(f"keys = {keys}\nmix = {{ insert = 1 }}\n")
            process = start(cluster, load, "--seconds=60", protocol=protocol)
            try:
                eventually(lambda: expect(key_count(cluster, protocol) > 100, "nothing is inserted"))
            finally:
                process.send_signal(signal.SIGINT)
                code, said = finish(process)
            left = key_count(cluster, protocol)
            expect((code, left) == (INTERRUPTED, 0), f"{protocol}: exit code {code}, {left} keys are left, {said}")


SCENARIOS = (holds, protocols, no_rate, merge, interrupt)

if __name__ == "__main__":
    main(__doc__, "tuning", SCENARIOS)

"""Checks `synod bench --max-p99` and `synod bench merge` on real nodes."""

import contextlib
import json
import os
import signal
import socket
import struct
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, in_parallel
from tests.harness.cluster import CLIENT_PORT, S3_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.run import Run
from tests.harness.s3 import ANY_KEY
from tests.lab.link import LINK_PORT, slow_link

pytestmark = [pytest.mark.alone, pytest.mark.release]

PORTS = {"etcd": CLIENT_PORT, "zookeeper": ZOOKEEPER_PORT, "s3": S3_PORT}
# Above the stalls of a virtual machine.
LIMIT = "--max-p99=300ms"
VALUE_BYTES = 4000
PUTS = f"keys = 20\nvalue_bytes = {VALUE_BYTES}\nmix = {{ update = 1 }}\n"
# The link to throttled nodes carries the values of so many puts per second.
LINK_RATE = 150
INTERRUPTED = 130
# Operations of ZooKeeper's protocol.
EXISTS, SYNC = 3, 9


@contextlib.contextmanager
def running(run: Run) -> Iterator[Cluster]:
    with run.cluster(ports=("s3", "zookeeper")) as cluster:
        (cluster.directory / "load.toml").write_text(PUTS)
        yield cluster


def start(cluster: Cluster, *flags: str, protocol: str = "etcd", port: int | None = None) -> subprocess.Popen[str]:
    pids = ",".join(str(process.pid) for process in cluster.processes.values())
    command = cluster.command("--output=json", "bench", "--workload=load.toml", f"--protocol={protocol}",
                              f"--pids={pids}", *flags, port=port or PORTS[protocol], user=None)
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


def bench(cluster: Cluster, *flags: str) -> tuple[int, Any]:
    return finish(start(cluster, *flags))


def throttled_bench(cluster: Cluster, protocol: str, *flags: str) -> tuple[int, Any]:
    """Unlike a CPU quota, a slow link gives the cluster a known capacity, whatever the speed of the machine."""
    hosts = [cluster.host(name) for name in cluster.members]
    with slow_link(hosts, PORTS[protocol], LINK_RATE * VALUE_BYTES):
        return finish(start(cluster, LIMIT, *flags, protocol=protocol, port=LINK_PORT))


def search(run: Run, cluster: Cluster, protocol: str) -> float:
    # Runs of 3 s, of which the first is a warm-up for all protocols but S3.
    seconds = 3 if protocol == "s3" else 2
    code, said = throttled_bench(cluster, protocol, f"--seconds={seconds}", "--html=page.html")
    expect(code == 0 and said["capacity"]["verdict"] == "found", f"{protocol}: exit code {code}, {said}")
    found = said["capacity"]
    run.say(f"{protocol}, {len(found['runs'])} runs: " + found["text"].replace("\n", " "))
    dots = (cluster.directory / "page.html").read_text().count("<circle")
    expect(dots == 2 * len(found["runs"]), f"the plot has {dots} dots")
    # Headers take a part of the link. A short run tolerates some overload.
    expect(0.7 < found["per_second"] / LINK_RATE < 1.15, f"the link carries {LINK_RATE} values per second")
    return float(found["per_second"])


def znode_count(cluster: Cluster) -> int:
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


def key_count(cluster: Cluster, protocol: str) -> int:
    """Returns how many keys, znodes or objects of the benchmark exist."""
    if protocol == "etcd":
        return int(cluster.read("get", "--prefix", "synod-bench/", "--count")["count"])
    if protocol == "s3":
        return cluster.gateway("n1").request("GET", "synod-bench").body.count(b"<Key>")
    return znode_count(cluster)


def test_holds(run: Run) -> None:
    """The rate that a search finds holds in a separate run, and 1.3 times that rate does not."""
    with running(run) as cluster:
        rate = search(run, cluster, "etcd")
        for factor, expected in ((1, (0, "passed")), (1.3, (1, "failed"))):
            code, said = throttled_bench(cluster, "etcd", f"--rate={rate * factor}", "--seconds=2")
            run.say(f"{rate * factor:.0f} operations/s: {said['threshold']['text']}")
            expect((code, said["threshold"]["verdict"]) == expected, f"exit code {code}, {said}")


def test_protocols(run: Run) -> None:
    """A search finds a rate for ZooKeeper's protocol on Raft, and for S3 on Multi-Paxos."""
    protocol = "zookeeper" if run.consensus == "raft" else "s3"
    with running(run) as cluster:
        search(run, cluster, protocol)
        expect(key_count(cluster, protocol) == 0, "keys are left")


def test_no_rate(run: Run) -> None:
    """A latency that no rate keeps gives the best one seen, and the exit code 1."""
    with running(run) as cluster:
        code, said = bench(cluster, "--max-p99=10us", "--seconds=0.5")
        result = said["capacity"]
        run.say(result["text"].replace("\n", " "))
        expect((code, result["verdict"]) == (1, "no_rate"), f"exit code {code}, {said}")
        expect(result["best"]["p99_micros"] == min(it["p99_micros"] for it in result["runs"]), f"{said}")


def test_merge(run: Run) -> None:
    """Two generators are merged for the time in which both ran."""
    with running(run) as cluster:
        loads = [("--rate=300", "--seconds=4", "--seed=1", "--save=a.json"),
                 ("--rate=100", "--seconds=2", "--seed=2", "--save=b.json")]
        in_parallel(lambda flags: bench(cluster, "--keep-keys", *flags), loads, len(loads))
        merged = cluster.read("bench", "merge", "a.json", "b.json", "--max-p99=20s")
        count = merged["from_intended_time_micros"]["count"]
        expect(merged["seconds"] <= 2 and 0.9 <= count / (400 * merged["seconds"]) <= 1.01, f"{merged}")


def test_interrupt(run: Run) -> None:
    """Ctrl-C leaves no key, znode or object, although writes are in flight."""
    cases = [("etcd", 100, LIMIT), ("etcd", 10 ** 9, LIMIT), ("zookeeper", 100, "--rate=500"), ("s3", 100, LIMIT)]
    with running(run) as cluster:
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

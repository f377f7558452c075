"""Bad input, and nodes that have no space. `test_rights.py` has wrong passwords and missing rights."""

import contextlib
import gzip
import pathlib
import random
import re
import socket
import subprocess
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, in_parallel
from tests.harness.cluster import KAFKA_PORT, Cluster
from tests.harness.run import Run
from tests.harness.s3 import MIB
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster, streams_nodes
from tests.streams.test_topics import HOUR_MS, admin, only_result
from tests.streams.wire import (
    API_VERSIONS,
    CLIENT_ID,
    FETCH,
    METADATA,
    PRODUCE,
    Connection,
    array,
    batch,
    coordinator,
    create_topic,
    fetch_body,
    frame,
    leader,
    now_ms,
    pack,
    produce_body,
    string,
)

LARGEST_FRAME = 100 * MIB
LARGEST_DECOMPRESSED = 128 * MIB
GZIP, LZ4 = 1, 3
MESSAGE_TOO_LARGE, KAFKA_STORAGE_ERROR = 10, 56
# What a node may use while 50 connections announce, and partly send, the largest frame.
MOST_RESIDENT_BYTES = 700 * MIB


def gzipped(values: list[bytes], **fields: Any) -> bytes:
    return batch(values, attributes=GZIP, compress=gzip.compress, **fields)


def bad_batches(brokers: str) -> None:
    good = batch([b"good"])
    cases = {
        "a flipped bit": (good[:-2] + b"X\0", 2),
        "a cut": (good[:-3], 2),
        "too large": (batch([bytes(MIB + 100)]), 10),
        "two hours ahead": (batch([b"x"], [now_ms() + 2 * HOUR_MS]), 32),
        "a wrong count": (batch([b"x", b"y"], count=3), 87),
        "two batches": (good + good, 87),
        "a control batch": (batch([b"x"], attributes=1 << 5), 87),
        "not gzip": (batch([b"x"], attributes=GZIP), 87),
        "gzip of no records": (batch([b"x"], attributes=GZIP, compress=lambda _: gzip.compress(b"text")), 87),
        "linked lz4 blocks": (batch([bytes(200_000)], attributes=LZ4, compress=library("lz4.frame").compress), 87),
        "ahead only inside gzip": (gzipped([b"x", b"y"], times=[now_ms(), now_ms() + 2 * HOUR_MS],
                                           largest_time=now_ms() + 1000), 32),
    }
    with leader(brokers, "t") as connection:
        errors = {name: (connection.produce("t", records)[0], wanted) for name, (records, wanted) in cases.items()}
        expect(all(found == wanted for found, wanted in errors.values()), f"errors, found and expected: {errors}")
        expect(connection.produce("t", batch([bytes(MIB - 100)], [now_ms() + HOUR_MS // 2])) == (0, 0),
               "a refused batch was written, or a large one is refused")


def bad_topics(brokers: str) -> None:
    cases: list[tuple[str, dict[str, str], int, str]] = [
        ("a b", {}, 17, "letters|alphanumerics"), ("..", {}, 17, r"\.\."), ("x" * 250, {}, 17, "249"),
        ("t", {}, 36, "exists"), ("u", {"retention.mss": "1"}, 40, r"retention\.ms\b"),
        ("u", {"retention.ms": "soon"}, 40, "number"), ("u", {"cleanup.policy": "compress"}, 40, "compact"),
    ]
    with leader(brokers, "t") as connection:
        for name, settings, wanted, pattern in cases:
            error, text = connection.create_topic(name, 1, settings)
            expect(error == wanted and re.search(pattern, text) is not None, f"{name}, {settings}: {error}, {text}")
        expect(connection.metadata("a b", may_create=True)[0] == 17, "an invalid name is accepted on first use")
        expect(connection.metadata("u")[0] == 3, "a refused topic exists")


def bad_frames(cluster: Cluster) -> None:
    cases = {
        "an endless array": frame(METADATA, 1, pack("i", 2**31 - 1)), "too long": pack("i", LARGEST_FRAME + 1),
        "a negative length": pack("i", -1), "HTTP": b"GET / HTTP/1.1\r\n\r\n",
    }
    log = cluster.directory / "n1.log"
    with Connection(cluster.broker("n1")) as other:
        for name, content in cases.items():
            with Connection(cluster.broker("n1")) as connection:
                address = "{}:{}".format(*connection.socket.getsockname())
                connection.send(content)
                expect(connection.receive() is None, f"{name} has a response")
            eventually(lambda: expect(address in log.read_text(), f"the log does not name the client of {name}"), 5)
            expect(other.metadata("t")[0] == 0, f"after {name}, another connection fails")
    expect(CLIENT_ID in log.read_text(), "the log has no client id")


@pytest.mark.smoke
def test_bad_input(run: Run) -> None:
    """Bad batches, topics and frames are refused with their reason, and change nothing. So is a port without TLS."""
    with streams_cluster(run) as cluster:
        create_topic(cluster.brokers(), "t")
        bad_batches(cluster.brokers())
        bad_topics(cluster.brokers())
        bad_frames(cluster)
    # In a network of its own, in case the node does start.
    ended = subprocess.run(["unshare", "--map-root-user", "--net", run.synod, "start", "--data-dir=open",
                            f"--listen-kafka-urls=http://0.0.0.0:{KAFKA_PORT}"], cwd=run.directory,
                           capture_output=True, text=True, timeout=TIMEOUT_SECONDS / 10)
    expect(ended.returncode != 0 and "--insecure" in ended.stderr, f"a port without TLS: {ended.stderr}")


def peak_bytes(cluster: Cluster, name: str) -> int:
    status = pathlib.Path(f"/proc/{cluster.processes[name].pid}/status").read_text()
    return int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) * 1024


def noise(chance: random.Random, versions: list[tuple[int, ...]]) -> bytes:
    """Random bytes, the same after a valid header, or a valid request with a few changes."""
    key, lowest, highest = chance.choice(versions)
    kind = chance.randrange(4)
    if kind == 0:
        return chance.randbytes(chance.randrange(1, 200))
    if kind < 3:
        small = bytes(chance.choices(b"\0\0\0\0\0\1\1\2\xfft", k=chance.randrange(80)))
        return frame(key, chance.randint(lowest, highest), small if kind == 1 else chance.randbytes(len(small)))
    changed = bytearray(chance.choice([frame(PRODUCE, 7, produce_body("t", 0, batch([b"noise"] * 3))),
                                       frame(METADATA, 1, array([string("t")]))]))
    for _ in range(chance.randint(1, 3)):
        changed[chance.randrange(4, len(changed))] = chance.choice([0, 1, 0x7F, 0x80, 0xFF])
    return bytes(changed)


def test_arbitrary_bytes(run: Run) -> None:
    """Random requests, and huge frames and batches, cause no panic, take bounded memory, and stop no other client.

    It sends 20,000 random requests, 50 huge ones, and batches that inflate to 128 MiB. One client reads nothing.
    """
    with streams_cluster(run, size=1) as cluster, contextlib.ExitStack() as stack:
        address = cluster.brokers()
        for topic in ("t", "steady"):
            create_topic(address, topic)
        steady = stack.enter_context(leader(address, "steady"))
        offered = steady.call(API_VERSIONS, 0, b"")
        offered.take(2)
        versions = offered.array(lambda: offered.numbers("hhh"))

        def expect_served() -> None:
            error, offset = steady.produce("steady", batch([b"x"]))
            expect(error == 0 and len(steady.fetch("steady", offset)[1]) == 1, "another connection fails")

        for number in range(run.scaled(20_000)):
            with Connection(address) as connection, contextlib.suppress(OSError):
                connection.socket.settimeout(0.05)
                connection.send(noise(run.chance, versions))
                connection.socket.shutdown(socket.SHUT_WR)
                connection.receive()
            if number % 100 == 0:
                expect_served()
        inflating = gzipped([bytes(LARGEST_DECOMPRESSED - MIB), bytes(MIB)])

        def inflate(_: int) -> None:
            with Connection(address) as connection:
                expect(connection.produce("t", inflating)[0] == MESSAGE_TOO_LARGE, "a batch of 128 MiB is accepted")

        in_parallel(inflate, range(20), 20)
        run.say(f"at most {peak_bytes(cluster, 'n1') // MIB} MiB resident after batches that inflate")
        for _ in range(50):
            connection = stack.enter_context(Connection(address))
            connection.socket.settimeout(0.2)
            with contextlib.suppress(TimeoutError):
                connection.send(pack("ihhi", LARGEST_FRAME, PRODUCE, 7, 1) + bytes(LARGEST_FRAME // 3))
            expect_served()
        with Connection(address) as late:
            expect(late.produce("steady", batch([bytes(MIB // 2)]))[0] == 0, "a new connection fails")
        with Connection(address) as deaf:
            deaf.send(frame(FETCH, 10, fetch_body("steady", 0)) * 200)
            logged = cluster.directory / "n1.log"
            eventually(lambda: expect(b"has not read a response" in logged.read_bytes(), "a deaf client stays"), 90)
        expect_served()
        peak = peak_bytes(cluster, "n1")
        run.say(f"at most {peak // MIB} MiB resident")
        expect(peak <= MOST_RESIDENT_BYTES, "that is too much")
        expect("panic" not in (cluster.directory / "n1.log").read_text(errors="replace"), "a task has panicked")


def fill_and_free(run: Run, cluster: Cluster) -> None:
    brokers, records = cluster.brokers(), batch([run.chance.randbytes(MIB // 2)])
    for topic in ("full", "next"):
        create_topic(brokers, topic)
    with leader(brokers, "full") as connection:
        accepted = 0
        while (error := connection.produce("full", records)[0]) == 0 and accepted < 2000:
            accepted += 1
        run.say(f"error {error} after {accepted // 2} MiB")
        expect(error == KAFKA_STORAGE_ERROR and connection.offset("full") == accepted, "that is not as documented")
        expect(len(connection.fetch("full", accepted - 1)[1]) == 1, "consumers are refused")
    with coordinator(brokers, "g") as connection:
        expect(connection.commit("g", "full", 1) == 0, "offsets are refused")
    cluster.run("put", "key", "value", user=None)
    client = admin(brokers)
    only_result(client.delete_topics(["full"]))
    with leader(brokers, "next") as connection:
        eventually(lambda: expect(connection.produce("next", records)[0] == 0, "the space does not return"))


def test_no_space(run: Run) -> None:
    """A used quota and a disk that is nearly full refuse producers, and nobody else, until a topic is deleted."""
    with streams_cluster(run, f"--streams-quota-bytes={32 * MIB}") as cluster:
        fill_and_free(run, cluster)
    with streams_nodes(run, f"--streams-reserve-bytes={400 * MIB}") as cluster:
        cluster.start_on_small_disks()
        fill_and_free(run, cluster)

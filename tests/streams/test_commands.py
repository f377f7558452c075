"""`synod produce`, `synod consume` and `synod bench --protocol kafka`."""

import json
import subprocess
import threading
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.run import Run
from tests.streams.installs import kcat
from tests.streams.nodes import streams_cluster
from tests.streams.wire import create_topic, leaders

pytestmark = pytest.mark.never_repeated

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")


def piped(cluster: Cluster, *words: str, data: bytes = b"", code: int = 0, **options: Any) -> bytes:
    ended = subprocess.run(cluster.command(*words, **options), cwd=cluster.directory, input=data, capture_output=True,
                           timeout=TIMEOUT_SECONDS)
    expect(ended.returncode == code, f"`synod {' '.join(words)}` ends with {ended.returncode}: {ended.stderr!r}")
    return ended.stdout


def lines(first: int, count: int) -> bytes:
    return b"".join(b"%d\n" % number for number in range(first, first + count))


def with_kcat(cluster: Cluster) -> None:
    """Each reads what the other writes, and both choose the same partition for a key."""
    def run_kcat(*words: str, data: bytes = b"") -> bytes:
        return subprocess.check_output([kcat(), "-q", "-b", cluster.brokers(), *words], input=data)

    for codec in CODECS:
        piped(cluster, "produce", codec, "--partition=0", f"--compression={codec}", data=lines(0, 5000))
        run_kcat("-P", "-t", codec, "-p", "0", "-X", f"compression.codec={codec}", data=lines(5000, 5000))
        read = (run_kcat("-C", "-t", codec, "-e"), piped(cluster, "consume", codec, "--to-end"))
        expect(read == (lines(0, 10_000),) * 2, f"{codec} does not return what was written")
    create_topic(cluster.brokers(), "keyed", 7)
    keyed = b"".join(b"key%d=x\n" % number for number in range(100))
    piped(cluster, "produce", "keyed", "--key-separator==", data=keyed)
    run_kcat("-P", "-t", "keyed", "-K=", "-X", "partitioner=murmur2", data=keyed)
    places = run_kcat("-C", "-t", "keyed", "-e", "-f", r"%k %p\n").splitlines()
    expect((len(places), len(set(places))) == (200, 100), "equal keys are in different partitions")


def in_scripts(cluster: Cluster, blob: bytes) -> None:
    piped(cluster, "produce", "blobs", "--delimiter=none", "--header=a=b", "--hex", "--message-key=ff", data=blob)
    printed = piped(cluster, "consume", "blobs", "--to-end", "--output=json")
    expect(json.loads(printed)["key_hex"] == "ff", "the key is lost")
    piped(cluster, "produce", "copy", "--from-json", data=printed)
    expect(piped(cluster, "consume", "copy", "--to-end", "--delimiter=none") == blob, "the copy differs")

    parts = [piped(cluster, "consume", "none", "--group=g", "--to-end", *more) for more in (["--count=3"], [], [])]
    expect(parts == [lines(0, 3), lines(3, 9997), b""], "a group does not continue where it ended")
    expect(piped(cluster, "consume", "lz4", "--partition=0", "--offset=41", "--count=1") == b"41\n", "another offset")
    with subprocess.Popen(cluster.command("consume", "none", "--from-beginning"), stdout=subprocess.PIPE) as reader:
        assert reader.stdout, "it was started with a pipe"
        reader.stdout.close()
        expect(reader.wait(TIMEOUT_SECONDS) == 0, "a closed pipe is an error")
    piped(cluster, "consume", "missing", code=1)
    piped(cluster, "produce", "blobs", "--delimiter=none", data=bytes(2 << 20), code=5)
    piped(cluster, "produce", "keyed", "--key-separator==", data=b"a=b\nc\n", code=4)
    refusal = cluster.attempt("topic", "create", "a b").stderr
    expect(refusal.count("synod: ") == 1, f"the refusal of a name: {refusal}")


def below_the_limit(cluster: Cluster) -> None:
    """Batches of short messages fit a topic with a low limit."""
    cluster.run("topic", "create", "low", "--config=max.message.bytes=10000")
    piped(cluster, "produce", "low", data=lines(0, 50_000))
    expect(piped(cluster, "consume", "low", "--to-end") == lines(0, 50_000), "other messages")


def through_recreation(cluster: Cluster) -> None:
    """A consumer that waits for its pipe does not continue in a longer topic with the same name."""
    for flags, code in (([], 1), (["--group=slow"], 4)):
        piped(cluster, "produce", "again", data=lines(0, 300_000))
        with subprocess.Popen(cluster.command("consume", "again", "--from-beginning", *flags), bufsize=0,
                              stdout=subprocess.PIPE) as reader:
            assert reader.stdout, "it was started with a pipe"
            first = reader.stdout.read(1)
            cluster.run("topic", "delete", "again")
            piped(cluster, "produce", "again", data=b"new\n" * 400_000)
            printed = first + reader.communicate(timeout=TIMEOUT_SECONDS)[0]
        expect(reader.returncode == code and lines(0, 300_000).startswith(printed), "it continues in the new topic")
        expect(piped(cluster, "consume", "again", "--to-end", *flags) == b"new\n" * 400_000, "messages are skipped")
        cluster.run("topic", "delete", "again")


def through_failovers(cluster: Cluster) -> None:
    """Kills the leader twice, while one command writes and another one reads."""
    create_topic(cluster.brokers(), "numbers")
    copy, stop, written = cluster.directory / "numbers", threading.Event(), 0

    def write() -> None:
        nonlocal written
        assert writer.stdin, "it was started with a pipe"
        while not stop.wait(0.005):
            writer.stdin.write(lines(written, 20))
            written += 20
        writer.stdin.close()

    def await_progress() -> None:
        size = copy.stat().st_size
        eventually(lambda: expect(copy.stat().st_size > size + 1000, "the consumer prints nothing"))

    with (open(copy, "wb") as output,
          subprocess.Popen(cluster.command("produce", "numbers"), stdin=subprocess.PIPE, bufsize=0) as writer,
          subprocess.Popen(cluster.command("consume", "numbers", "--from-beginning", "--group=h"),
                           stdout=output) as reader):
        writing = threading.Thread(target=write)
        writing.start()
        try:
            for _ in range(2):
                await_progress()
                leader = cluster.name_of(leaders(cluster.brokers(), "numbers")[0])
                cluster.kill(leader)
                await_progress()
                cluster.start(leader)
            stop.set()
            expect(writer.wait(TIMEOUT_SECONDS) == 0, "the producer fails")
            eventually(lambda: expect(copy.read_bytes() == lines(0, written), "messages are lost or doubled"), 30)
        finally:
            stop.set()
            writing.join()
            writer.kill()
            reader.kill()


def benchmark(cluster: Cluster) -> None:
    command = [cluster.synod, "bench", "--protocol=kafka", f"--endpoints={cluster.brokers()}", "--output=json",
               "--timeout=30", "--rate=50", "--seconds=1", "--consumers=2", "--compression=zstd"]
    result = json.loads(subprocess.run(command, stdout=subprocess.PIPE, timeout=TIMEOUT_SECONDS).stdout)["result"]
    expect(result["answered"] > 0 and not result["failures"], f"the benchmark fails: {result['failures']}")
    expect(result["end_to_end_micros"]["count"] >= result["answered"], "the consumers miss batches")
    eventually(lambda: piped(cluster, "consume", "synod-bench", "--to-end", code=1))


@pytest.mark.smoke
def test_commands(run: Run) -> None:
    """Synod's own commands work with kcat, in scripts, through failovers, and with TLS and users."""
    with streams_cluster(run) as cluster:
        with_kcat(cluster)
        in_scripts(cluster, run.chance.randbytes(100_000))
        below_the_limit(cluster)
        benchmark(cluster)
        through_recreation(cluster)
        through_failovers(cluster)
    with streams_cluster(run, size=1, has_tls=True) as cluster:
        cluster.enable_authentication()
        for mechanism in ("scram-sha-256", "scram-sha-512", "plain"):
            flags = (f"--sasl-mechanism={mechanism}", "--partition=0")
            piped(cluster, "produce", "t", mechanism, *flags)
            piped(cluster, "produce", "t", "x", f"--bootstrap-server={cluster.brokers()}", *flags,
                  user=("root", "wrong"), code=5)
        expect(piped(cluster, "consume", "t", "--to-end") == b"scram-sha-256\nscram-sha-512\nplain\n",
               "other messages")

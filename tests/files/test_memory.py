"""A node's memory does not grow with the size or the number of transfers."""

import itertools
import threading

from tests.harness.checks import TIMEOUT_SECONDS, expect, in_parallel
from tests.harness.cluster import BUCKET, FREE_SOON, Cluster
from tests.harness.processes import peak_bytes
from tests.harness.run import Run
from tests.harness.s3 import BLOCK_BYTES, GIB, MIB, Content, hash_of

RESIDENT_BYTES_MAX = 300 * MIB
TRANSFERS = 100


def report_peak(run: Run, cluster: Cluster, what: str) -> int:
    peaks = [peak_bytes(cluster.processes[it]) for it in cluster.members]
    run.say(f"{what}: the nodes' peaks are {', '.join(str(peak // MIB) for peak in peaks)} MiB")
    return max(peaks)


def pass_through(run: Run, cluster: Cluster) -> int:
    """Each file is freed before the next one, so the disk needs room for three copies of one."""
    gateway, name, size, count = cluster.gateway("n1"), f"{BUCKET}/large", run.scaled(GIB), 6
    for number in range(count):
        content = Content(str(number), size)
        gateway.store(name, content)
        gateway.expect_content(name, content)
        gateway.delete(name)
        cluster.await_no_chunks()
    return report_peak(run, cluster, f"{count * size // MIB} MiB in and out")


def all_at_once(run: Run, cluster: Cluster) -> int:
    """No transfer ends before all have begun."""
    gateway, begun = cluster.gateway("n1"), threading.Barrier(2 * TRANSFERS, timeout=TIMEOUT_SECONDS)
    source, upload_bytes = Content("source", run.scaled(32 * MIB, least=MIB)), run.scaled(10 * MIB, least=MIB)
    gateway.store(f"{BUCKET}/source", source)
    wanted = source.hash()

    def upload(number: int) -> None:
        blocks = Content(str(number), upload_bytes).blocks()
        exchange = gateway.begin("PUT", f"{BUCKET}/{number}", upload_bytes)
        exchange.send(itertools.islice(blocks, upload_bytes // BLOCK_BYTES // 2))
        begun.wait()
        exchange.send(blocks).response().expect(200, "one of many uploads")

    def download() -> None:
        blocks = gateway.begin("GET", f"{BUCKET}/source").stream()
        try:
            first = next(blocks)
        finally:
            begun.wait()
        expect(hash_of(itertools.chain([first], blocks)) == wanted, "one of many downloads has other bytes")

    in_parallel(lambda number: download() if number % 2 else upload(number), range(2 * TRANSFERS), 2 * TRANSFERS)
    for number in range(0, 2 * TRANSFERS, 2):
        cluster.gateway("n2").expect_content(f"{BUCKET}/{number}", Content(str(number), upload_bytes))
    return report_peak(run, cluster, f"{TRANSFERS} uploads and {TRANSFERS} downloads at once")


def test_memory(run: Run) -> None:
    """A node needs at most 300 MiB while 6 GiB pass through it, and for 100 uploads and 100 downloads at once."""
    with run.cluster(FREE_SOON) as cluster:
        peak = max(pass_through(run, cluster), all_at_once(run, cluster))
    expect(peak <= RESIDENT_BYTES_MAX, f"a node needs more than {RESIDENT_BYTES_MAX // MIB} MiB")

"""Stores keep what is in use, free what is not, and replace copies that are missing or damaged."""

import concurrent.futures
import itertools
import signal
import threading
import time
from collections.abc import Iterable, Iterator

from tests.files.disk import BLOCK_BYTES, MARK_BYTES, copies, mark_of
from tests.harness.checks import eventually, expect, in_parallel
from tests.harness.cluster import BUCKET, DISK_BYTES, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content, Outcome, hash_of

# Longer than a writer takes new uploads, plus its lease: a minute each.
SLOW_SECONDS = 135
# A node that returns has so long to fetch its copies.
CATCH_UP_SECONDS = 60


def slowly(blocks: Iterable[bytes], size: int) -> Iterator[bytes]:
    """Spreads blocks over `SLOW_SECONDS`."""
    began, done = time.monotonic(), 0
    for block in blocks:
        done += len(block)
        time.sleep(max(0, began + SLOW_SECONDS * done / size - time.monotonic()))
        yield block


def test_slow(run: Run) -> None:
    """A put and the download of a deleted file take over two minutes, while the stores look for garbage."""
    # The download is far larger than the buffers of its sockets.
    uploaded, deleted = Content("uploaded", 24 * MIB), Content("deleted", 64 * MIB)
    with run.cluster() as cluster, concurrent.futures.ThreadPoolExecutor(2) as pool:
        gateway = cluster.gateway("n1")
        gateway.store(f"{BUCKET}/deleted", deleted)
        download = gateway.begin("GET", f"{BUCKET}/deleted").stream()
        first = next(download)
        gateway.delete(f"{BUCKET}/deleted")
        hashed = pool.submit(hash_of, slowly(itertools.chain([first], download), deleted.size))
        upload = gateway.begin("PUT", f"{BUCKET}/uploaded", uploaded.size)
        sent = pool.submit(upload.send, slowly(uploaded.blocks(), uploaded.size))
        walks = 0
        while not (hashed.done() and sent.done()):
            time.sleep(5)
            # Other puts make the gateway go on to a new writer.
            gateway.store(f"{BUCKET}/other", Content("other", 5 * KIB))
            cluster.report("check")
            walks += 1
        sent.result().response().expect(200, "a slow put")
        expect(hashed.result() == deleted.hash(), "the slow download has other bytes")
        for other in cluster.gateways():
            other.expect_content(f"{BUCKET}/uploaded", uploaded)
            other.expect_absent(f"{BUCKET}/deleted")
        cluster.expect_clean()
        run.say(f"both outlasted {walks} walks")


def test_paused(run: Run) -> None:
    """A gateway pauses in a put until it has lost its lease. The put is refused, and its chunks are freed."""
    name, body = f"{BUCKET}/paused", Content("paused", 8 * MIB + 1).whole()
    with run.cluster() as cluster:
        def others_have(total_bytes: int) -> None:
            stores = cluster.stores(at="n2")
            expect(all(stores[it].get("bytes") == total_bytes for it in ("n2", "n3")), f"the stores are {stores}")

        upload = cluster.gateway("n1").begin("PUT", name, len(body)).send([body[:-1]])
        eventually(lambda: others_have(len(body) - 1))
        cluster.processes["n1"].send_signal(signal.SIGSTOP)
        upload.send([body[-1:]])
        eventually(lambda: others_have(0))
        cluster.processes["n1"].send_signal(signal.SIGCONT)
        response = upload.response().expect(503, "a put whose chunks were freed")
        run.say(response.texts("Message")[0])
        cluster.await_no_chunks()
        for gateway in cluster.gateways():
            gateway.expect_absent(name)
        cluster.gateway("n1").store(name, Content("again", MIB))
        cluster.expect_clean()


def test_catch_up(run: Run) -> None:
    """A node misses 10,000 puts, and has every copy within a minute of its return."""
    contents = [Content(str(number), 5 * KIB) for number in range(run.scaled(10_000))]
    with run.cluster() as cluster:
        cluster.kill("n3")
        eventually(lambda: cluster.gateway("n1").names(BUCKET))
        in_parallel(lambda it: cluster.gateways()[int(it.seed) % 2].store(f"{BUCKET}/{it.seed}", it), contents, 16)
        began = time.monotonic()
        cluster.start("n3")

        def has_all() -> None:
            store = cluster.stores()["n3"]
            expect((store.get("chunks"), store.get("missing")) == (len(contents), 0), f"n3 is still behind: {store}")

        eventually(has_all, began + CATCH_UP_SECONDS - time.monotonic())
        run.say(f"{len(contents)} copies after {time.monotonic() - began:.1f} s")
        cluster.kill("n3")
        held = copies(cluster.directory / "n3")
        for content in contents:
            copy = held.get(mark_of(content))
            expect(copy is not None and copy.read() == content.whole(), f"n3 counts {content}, which it lacks")


def test_full(run: Run) -> None:
    """The disks fill up: puts get 507, deletes work, the space returns, and no node stops."""
    with run.nodes() as cluster:
        cluster.start_on_small_disks()
        gateways, size = cluster.gateways(), 8 * MIB

        def fill(client: int) -> list[Content]:
            stored: list[Content] = []
            while len(stored) * size <= DISK_BYTES:
                content = Content(f"{client}-{len(stored)}", size)
                response = gateways[client].put(f"{BUCKET}/{content.seed}", content)
                if response.outcome != Outcome.DONE:
                    response.expect(507, "a put to full disks", "InsufficientStorage")
                    gateways[client].expect_absent(f"{BUCKET}/{content.seed}")
                    break
                stored.append(content)
            return stored

        stored = [content for contents in in_parallel(fill, range(3), 3) for content in contents]
        expect(0 < len(stored) * size < DISK_BYTES, f"the disks took {len(stored)} files")
        for gateway in gateways:
            eventually(lambda: gateway.put(f"{BUCKET}/small", Content("small", 1)).expect(507, "a small put"))
        expect(not cluster.report("status")["healthy"], "`synod files status` calls full disks healthy")
        cluster.run("put", "keys", "still work")
        kept, deleted = stored[::4], [content for number, content in enumerate(stored) if number % 4]
        for content in deleted:
            gateways[0].delete(f"{BUCKET}/{content.seed}")
        began, again = time.monotonic(), [Content(f"again-{number}", size) for number in range(len(deleted) // 2)]
        for content in again:
            eventually(lambda: gateways[1].store(f"{BUCKET}/{content.seed}", content))
        run.say(f"full after {len(stored)} files; {len(again)} new ones {time.monotonic() - began:.0f} s after deletes")
        for content in kept + again:
            gateways[2].expect_content(f"{BUCKET}/{content.seed}", content)
        cluster.expect_clean()


def damage(cluster: Cluster, content: Content, nodes: list[str], position: int) -> None:
    for copy in [copies(cluster.directory / node)[mark_of(content)] for node in nodes]:
        copy.flip_bit(position)


def repair_during_reads(run: Run, cluster: Cluster, contents: list[Content]) -> None:
    stopping = threading.Event()

    def read(node: str) -> None:
        while not stopping.is_set():
            for content in contents:
                cluster.gateway(node).expect_content(f"{BUCKET}/{content.seed}", content)

    def is_repaired() -> None:
        for node in cluster.members:
            held = copies(cluster.directory / node)
            for content in contents:
                copy = held.get(mark_of(content))
                expect(copy is not None and copy.read() == content.whole(), f"{node} has not repaired {content}")

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        readers = pool.map(read, cluster.members)
        try:
            for number, content in enumerate(contents):
                nodes = run.chance.sample(cluster.members, 1 + number % 2)
                damage(cluster, content, nodes, run.chance.randrange(MARK_BYTES, content.size))
            eventually(is_repaired)
        finally:
            stopping.set()
            list(readers)


def test_rot(run: Run) -> None:
    """Bits flip in one or two copies during reads, which repair them. With all three, the file is reported lost."""
    contents = [Content(str(number), 200 * KIB) for number in range(run.scaled(40, least=4))]
    early, late = Content("lost early", 200 * KIB), Content("lost late", 3 * MIB)
    with run.cluster() as cluster:
        for content in [*contents, early, late]:
            cluster.gateway("n1").store(f"{BUCKET}/{content.seed}", content)
        cluster.await_copies()
        repair_during_reads(run, cluster, contents)
        cluster.expect_clean()
        damage(cluster, early, cluster.members, BLOCK_BYTES - 1)
        damage(cluster, late, cluster.members, late.size - 1)
        names = [f"{BUCKET}/{it.seed}" for it in (early, late)]
        for node in cluster.members:
            response = cluster.gateway(node).request("GET", names[0]).expect(500, "a lost file", "InternalError")
            expect(names[0].encode() in response.body.replace(b"%20", b" "), f"the error lacks the name: {response}")
            expect(names[0] in (cluster.directory / f"{node}.log").read_text(), f"the log of {node} lacks the name")
            response = cluster.gateway(node).request("GET", names[1])
            expect(response.status in (0, 500), f"a file whose end is lost gets {response.status} and a whole body")
        eventually(lambda: expect(sorted(cluster.report("lost")["lost"]) == names, "`synod files lost` lacks a file"))
        expect(not cluster.report("check")["clean"], "`synod files check` overlooks lost files")
        for name in names:
            cluster.gateway("n1").delete(name)
        cluster.expect_clean()

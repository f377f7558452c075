"""Streams of unknown length: those that break off, and one of many GiB."""

import contextlib
import socket
import threading
from collections.abc import Iterable, Iterator
from typing import IO

from tests.files.test_memory import RESIDENT_BYTES_MAX, report_peak
from tests.hadoop.java import SHELL, started
from tests.hadoop.webhdfs import LAST_CHUNK, WebHdfs, chunked, webhdfs
from tests.harness.checks import TIMEOUT_SECONDS, expect
from tests.harness.cluster import BUCKET
from tests.harness.processes import SHORT_LIVED_JVM
from tests.harness.run import Run
from tests.harness.s3 import BLOCK_BYTES, GIB, KIB, MIB, Content, Exchange, hash_of

OLD, NEW = f"/{BUCKET}/old", f"/{BUCKET}/new/file"
# Within an inline object, within the first chunk, and after several chunks.
BREAKS = (0, 100, MIB, 9 * MIB)
# Far below what a disk does; only ends a transfer that hangs.
BYTES_PER_SECOND_MIN = 2 * MIB


def begin_stream(web: WebHdfs, path: str, content: Content) -> Exchange:
    exchange = web.begin("PUT", web.location("CREATE", path, overwrite="true"), has_body=True)
    return exchange.send(chunked(content.blocks()))


def break_off(exchange: Exchange) -> None:
    """Returns once the node has seen the end of the connection."""
    exchange.connection.sock.shutdown(socket.SHUT_WR)
    response = exchange.response()
    expect(not 200 <= response.status < 300, f"a stream that breaks off gets {response}")


def written(pipe: IO[bytes], blocks: Iterable[bytes]) -> Iterator[bytes]:
    for block in blocks:
        pipe.write(block)
        yield block
    pipe.flush()


def test_broken(run: Run) -> None:
    """A stream changes nothing if it breaks off, or if its client or its node is killed."""
    with run.cluster(ports=("s3", "webhdfs")) as cluster:
        web, witness, old = webhdfs(cluster, "n1"), webhdfs(cluster, "n2"), Content("old", 50 * KIB)
        web.store(OLD, old)
        before = witness.tree("/")

        def expect_unchanged(what: str) -> None:
            expect(witness.tree("/") == before, f"{what} leaves {witness.tree('/')}")
            witness.expect_content(OLD, old)

        for path in (OLD, NEW):
            for size in BREAKS:
                break_off(begin_stream(web, path, Content("broken", size)))
                expect_unchanged(f"a stream to {path} that ends after {size} bytes")
            break_off(begin_stream(web, path, Content("broken", MIB)).send([b"100\r\nhalf a chunk"]))
            expect_unchanged("half a chunk")
        with started(cluster.directory, *SHORT_LIVED_JVM, SHELL, "-put", "-f", "-", web.url() + OLD) as shell:
            assert shell.stdin
            hash_of(written(shell.stdin, Content("killed", BREAKS[-1]).blocks()))
        expect_unchanged("a shell that is killed")
        exchange = begin_stream(web, OLD, Content("lost", BREAKS[-1]))
        cluster.kill("n1")
        expect(exchange.response().status == 0, "a killed node responds")
        cluster.start("n1")
        cluster.await_files()
        expect_unchanged("a node that is killed")
        exchange = begin_stream(web, OLD, new := Content("new", BREAKS[-1]))
        expect_unchanged("an open stream")
        exchange.send([LAST_CHUNK]).response().expect(201, "the end of a stream")
        witness.expect_content(OLD, new)


def test_large(run: Run) -> None:
    """One `-put` of 6 GiB from a pipe is read back into a pipe, and no node needs more than 300 MiB."""
    content, path = Content("large", run.scaled(6 * GIB, least=16 * MIB)), f"/{BUCKET}/large"

    @contextlib.contextmanager
    def shell(*words: str) -> Iterator[tuple[IO[bytes], IO[bytes]]]:
        with started(cluster.directory, SHELL, *words) as process:
            assert process.stdin and process.stdout
            watchdog = threading.Timer(TIMEOUT_SECONDS + content.size / BYTES_PER_SECOND_MIN, process.kill)
            watchdog.start()
            try:
                yield process.stdin, process.stdout
                process.stdin.close()
                expect(process.wait() == 0, f"{words[0]} ends with {process.returncode}")
            finally:
                watchdog.cancel()

    with run.cluster(ports=("s3", "webhdfs")) as cluster:
        with shell("-put", "-", webhdfs(cluster, "n1").url() + path) as (pipe, _):
            wanted = hash_of(written(pipe, content.blocks()))
        length = webhdfs(cluster, "n3").status(path)["length"]
        expect(length == content.size, f"the file has {length} bytes instead of {content.size}")
        with shell("-cat", webhdfs(cluster, "n2").url() + path) as (_, pipe):
            expect(hash_of(iter(lambda: pipe.read(BLOCK_BYTES), b"")) == wanted, "-cat prints other bytes")
        expect(hash_of(cluster.gateway("n3").begin("GET", path[1:]).stream()) == wanted, "S3 has other bytes")
        peak = report_peak(run, cluster, f"{content.size // MIB} MiB in one stream")
        expect(peak <= RESIDENT_BYTES_MAX, f"a node needs more than {RESIDENT_BYTES_MAX // MIB} MiB")
        cluster.expect_clean()

"""The measurements. Each takes a new cluster of one system."""

import concurrent.futures
import dataclasses
import itertools
import shutil
import statistics
import time
import urllib.request
from collections.abc import Callable

from bench.s3 import load
from bench.s3.client import Client, texts
from bench.s3.servers import NODES, RESERVE_BYTES, Servers

PAGE_NAMES = 1_000
# The names of `synod bench` have this prefix, and one directory for each page.
PREFIX = "synod-bench/"
TIMED_PAGES = 20
# Gets read at most so many objects, so that a system that has written more is not at a disadvantage.
READ_OBJECTS_MAX = 1_000
SMALL_PUTS_AT_ONCE = 16
# Nodes keep chunks until their writer has been idle for this time.
WRITER_SECONDS = 6
STREAMS = 100
FREE_SECONDS_MAX = 600
ETCD_PUTS_PER_SECOND = 500
# `synod bench` measures etcd's API after a warm-up of one second.
WARM_UP_SECONDS = 1.2


@dataclasses.dataclass(frozen=True)
class Size:
    """The size of objects, and the number of clients that send them."""

    name: str
    length: int
    clients: int


@dataclasses.dataclass(frozen=True)
class Turn:
    """One system's turn in a round."""

    system: str
    cluster: Servers
    figures: load.Figures
    synod: str
    seconds: float
    # Further flags of `synod bench --protocol s3`.
    flags: tuple[str, ...]

    def s3(self, *arguments: str) -> load.Result:
        return load.run(self.synod, self.cluster.endpoints, "--protocol=s3", *self.flags, *arguments)

    def measure(self, name: str, clients: int, *arguments: str, put_bytes: int = 0) -> load.Result:
        """Runs a load on the objects that exist, and adds its figures."""
        before = self.cluster.usage_when_idle()
        result = self.s3(f"--clients={clients}", f"--seconds={self.seconds}", "--reuse-keys", "--keep-keys", *arguments)
        used = self.cluster.usage_when_idle().since(before)
        figures = {"operations/s": result.per_second, "CPU time, ms": 1e3 * used.cpu_seconds / result.answered}
        if put_bytes:
            figures["bytes written per byte"] = used.written_bytes / result.answered / put_bytes
            figures["bytes to the disk per byte"] = used.disk_written_bytes / result.answered / put_bytes
            figures["disk flushes per put"] = used.flushes / result.answered
        figures["peak memory of a process, MiB"] = self.cluster.peak_memory_bytes() / 2**20
        self.figures.add(self.system, name, figures, result.doubts)
        return result

    def fill(self, count: int, size: int, *arguments: str) -> None:
        """Writes objects, and reads one of them, because `synod bench` always measures something."""
        self.s3(f"--objects={count}", f"--object-size={size}", "--workload=reads", "--rate=100", "--seconds=0.02",
                *arguments)

    def beside_etcd(self, name: str, seconds: float, work: Callable[[], object]) -> float:
        """Measures etcd's puts at a fixed rate, and meanwhile calls `work`. Returns their p99."""
        arguments = ("--workload=puts", f"--rate={ETCD_PUTS_PER_SECOND}", f"--seconds={seconds}")
        with load.begin(self.synod, self.cluster.etcd_endpoints, *arguments, "--reuse-keys", "--keep-keys") as puts:
            time.sleep(WARM_UP_SECONDS)
            work()
            result = puts.result()
        figures = {"p99, ms": result.p99_ms, "max, ms": result.max_ms}
        self.figures.add(self.system, f"etcd's puts {name}", figures, result.doubts)
        return result.p99_ms

    def slowdown_of_etcd(self, name: str, seconds: float, work: Callable[[], object]) -> None:
        self.cluster.usage_when_idle()
        alone = self.beside_etcd(f"before {name}", seconds, lambda: None)
        beside = self.beside_etcd(f"during {name}", seconds, work)
        self.figures.add(self.system, f"etcd's puts during {name}", {"p99, times that before": beside / alone})


def require_space(cluster: Servers, size: Size) -> None:
    """Every client may begin a second put before the load ends."""
    needed = 2 * NODES * size.clients * size.length + RESERVE_BYTES
    if shutil.disk_usage(cluster.directory).free < needed:
        raise SystemExit(f"{size.clients} clients with {size.name} need {needed >> 20} MiB of disk: use fewer")


def objects(size: Size, turn: Turn) -> None:
    """Puts of new objects, and gets."""
    require_space(turn.cluster, size)
    turn.fill(1, size.length, "--keep-keys")
    length = f"--object-size={size.length}"
    puts = turn.measure(f"put {size.name}", size.clients, length, "--workload=inserts", "--objects=1",
                        put_bytes=size.length)
    count = min(1 + puts.answered, READ_OBJECTS_MAX)
    turn.measure(f"get {size.name}", size.clients, length, "--workload=reads", f"--objects={count}")


def deletes(clients: int, turn: Turn) -> None:
    turn.measure("put and delete 4KiB", clients, "--object-size=4KiB", "--workload=deletes")


def time_pages(turn: Turn, name: str, client: Client, element: str, count: int, queries: list[dict[str, str]]) -> float:
    """Adds and returns the median time of a listing, which must have `count` elements of a kind."""
    turn.cluster.usage_when_idle()
    times = []
    for query in itertools.islice(itertools.cycle(queries), TIMED_PAGES):
        begun = time.perf_counter()
        page = client.call("GET", query={"list-type": "2", **query})
        times.append(1e3 * (time.perf_counter() - begun))
        if page.count(f"<{element}>") != count:
            raise SystemExit(f"{turn.system}, {name}: {page.count(f'<{element}>')} results instead of {count}")
    turn.figures.add(turn.system, name, {"p50, ms": statistics.median(times)})
    return statistics.median(times)


def in_parallel(cluster: Servers, count: int, request: Callable[[Client, int], object]) -> None:
    """Sends a request for each number below `count`."""
    def send(first: int) -> None:
        client = Client(cluster.endpoints[first % len(cluster.endpoints)])
        for number in range(first, count, SMALL_PUTS_AT_ONCE):
            request(client, number)

    with concurrent.futures.ThreadPoolExecutor(SMALL_PUTS_AT_ONCE) as pool:
        list(pool.map(send, range(SMALL_PUTS_AT_ONCE)))


def names(count: int, clients: int, turn: Turn) -> None:
    """Whether the cost of a listing depends on the size of the bucket, or on what was deleted."""
    cluster, pages = turn.cluster, count // PAGE_NAMES

    def page(name: str, queries: list[dict[str, str]]) -> float:
        return time_pages(turn, name, Client(cluster.endpoints[0]), "Key", PAGE_NAMES, queries)

    def compare_page(name: str, queries: list[dict[str, str]]) -> None:
        turn.figures.add(turn.system, name, {"times that of a small bucket": page(name, queries) / small})

    in_parallel(cluster, PAGE_NAMES, lambda client, number: client.call("PUT", f"z/{number:022}"))
    small = page(f"page of {PAGE_NAMES:,} names", [{}])
    turn.fill(count, 0, "--keep-keys")
    spread = (pages * step // TIMED_PAGES for step in range(TIMED_PAGES))
    compare_page(f"page among {count:,} names", [{"start-after": f"{PREFIX}{number:08}"} for number in spread])
    prefixes = min(pages, PAGE_NAMES)
    time_pages(turn, f"{prefixes:,} prefixes over {prefixes * PAGE_NAMES:,} names", Client(cluster.endpoints[0]),
               "CommonPrefixes", prefixes, [{"prefix": PREFIX, "delimiter": "/"}])
    turn.measure("list 1 to 1,000 names", clients, "--workload=lists", "--object-size=0", f"--objects={count}")
    # Without --keep-keys, this deletes all names with the prefix.
    turn.fill(1, 0, "--reuse-keys")
    compare_page(f"page behind {count:,} deleted names", [{}])
    if cluster.etcd_endpoints:
        in_parallel(cluster, PAGE_NAMES, lambda client, number: client.call("DELETE", f"z/{number:022}"))
        turn.slowdown_of_etcd("the deletion of the empty bucket", turn.seconds,
                              lambda: Client(cluster.endpoints[0]).call("DELETE"))


def upload_beside_etcd(size: Size, turn: Turn) -> None:
    def upload() -> None:
        result = turn.s3("--workload=inserts", f"--object-size={size.length}", f"--clients={size.clients}",
                         f"--seconds={turn.seconds}", "--reuse-keys", "--keep-keys")
        turn.figures.add(turn.system, name, {"MiB/s": result.per_second * size.length / 2**20}, result.doubts)

    require_space(turn.cluster, size)
    name = f"an upload of {size.name} by {size.clients} clients"
    turn.slowdown_of_etcd(name, turn.seconds, upload)


def parts_beside_etcd(count: int, turn: Turn) -> None:
    """Aborting an upload frees its parts as the deletion of an object does, and they may be small."""
    cluster = turn.cluster
    upload = {"uploadId": texts(Client(cluster.endpoints[0]).call("POST", "parts", {"uploads": ""}), "UploadId")[0]}
    in_parallel(cluster, count,
                lambda client, number: client.call("PUT", "parts", {**upload, "partNumber": str(number + 1)}, b"part"))

    def abort() -> None:
        begun = time.monotonic()
        Client(cluster.endpoints[0]).call("DELETE", "parts", upload)
        while chunks(cluster) > 0:
            if time.monotonic() > begun + FREE_SECONDS_MAX:
                raise SystemExit(f"{chunks(cluster)} chunks of an aborted upload were not freed")
            time.sleep(0.5)
        took = time.monotonic() - begun
        doubts = ["etcd's puts ended earlier: raise --seconds"] * (took > seconds)
        turn.figures.add(turn.system, name, {"until all chunks are freed, s": took}, doubts)

    # Stores begin to free chunks only after a few seconds.
    name, seconds = f"the deletion of {count:,} parts", 2 * turn.seconds
    if chunks(cluster) < count:
        raise SystemExit(f"the nodes report {chunks(cluster)} chunks for {count} parts")
    time.sleep(WRITER_SECONDS)
    turn.slowdown_of_etcd(name, seconds, abort)


def chunks(cluster: Servers) -> int:
    """Returns the number of chunks on all nodes."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    pages = (opener.open(f"http://{endpoint}/metrics").read().decode() for endpoint in cluster.etcd_endpoints)
    lines = (line.split() for page in pages for line in page.splitlines())
    return sum(int(line[1]) for line in lines if line[:1] == ["synod_files_chunks"])


def memory(size: Size, turn: Turn) -> None:
    """Every client transfers an object at the same time."""
    require_space(turn.cluster, size)
    turn.fill(1, size.length, "--keep-keys")
    node = turn.cluster.endpoints[:1]
    arguments = ("--protocol=s3", *turn.flags, f"--object-size={size.length}", f"--clients={size.clients}",
                 "--objects=1", "--seconds=1", "--reuse-keys", "--keep-keys")
    with load.begin(turn.synod, node, "--workload=inserts", *arguments) as uploads:
        results = [load.run(turn.synod, node, "--workload=reads", *arguments), uploads.result()]
    figures = {
        "MiB transferred": sum(it.answered for it in results) * size.length / 2**20,
        "peak memory of a process, MiB": turn.cluster.peak_memory_bytes() / 2**20,
    }
    name = f"{size.clients} uploads and {size.clients} downloads of {size.name}"
    doubts = [doubt for it in results for doubt in it.doubts]
    doubts += [f"only {it.answered} transfers succeeded" for it in results if it.answered < size.clients]
    turn.figures.add(turn.system, name, figures, doubts)

"""Members with several disks for files, each ext4 on a loop device."""

import concurrent.futures
import contextlib
import itertools
import json
import threading
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from tests.harness.checks import eventually, expect, need_root
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.network import LIBC
from tests.harness.s3 import GIB, Content
from tests.swarming.disks import Disk, mount_memory, run

# From sched.h.
CLONE_NEWNS = 0x20000

T = TypeVar("T")


def with_own_mounts(work: Callable[[], T]) -> T:
    """Runs `work` on a thread whose mounts only its own threads and processes see. They end with those."""
    def isolated() -> None:
        try:
            expect(LIBC.unshare(CLONE_NEWNS) == 0, "cannot create a mount namespace")
            run("mount", "--make-rprivate", "/")
            result.set_result(work())
        except BaseException as error:
            result.set_exception(error)

    need_root()
    result = concurrent.futures.Future[T]()
    threading.Thread(target=isolated, daemon=True).start()
    return result.result()


def give_disks(cluster: Cluster, count: int) -> dict[str, list[Disk]]:
    """Creates the disks of each member, and names them in its flags."""
    images = mount_memory(cluster.directory / "images", 12 * GIB)
    disks = {}
    for member in cluster.members:
        names = [f"{member}-disk-{number}" for number in range(count)]
        disks[member] = [Disk(cluster.directory / name, images / name) for name in names]
        cluster.own_flags[member] = ["--files-disks=" + ",".join(str(disk.directory) for disk in disks[member])]
    return disks


def listed(cluster: Cluster, member: str) -> dict[str, Any]:
    """The disks of a member, by path."""
    members = json.loads(cluster.attempt("--output=json", "disk", "list").stdout or "{}").get("members", [])
    found = [it["disks"] for it in members if it["name"] == member and it["responds"]]
    expect(bool(found), f"{member} does not list its disks")
    return {disk["path"]: disk for disk in found[0]}


def await_state(cluster: Cluster, member: str, disk: Disk, state: str, seconds: float = 120) -> Any:
    def has_state() -> Any:
        found = listed(cluster, member).get(str(disk.directory), {})
        expect(found.get("state") == state, f"{disk.directory} is not {state}: {found}")
        return found

    return eventually(has_state, seconds)


class Uploads:
    """Clients that upload new objects and read earlier ones, through all members. They never retry."""

    def __init__(self, cluster: Cluster, size: int, pause_seconds: float) -> None:
        self.cluster = cluster
        self.size = size
        self.pause_seconds = pause_seconds
        self.stored: list[Content] = []
        self.numbers = itertools.count()
        self.is_stopping = threading.Event()
        self.clients: list[concurrent.futures.Future[None]] = []

    def client(self) -> None:
        while not self.is_stopping.wait(self.pause_seconds):
            number = next(self.numbers)
            gateway = self.cluster.gateways()[number % len(self.cluster.members)]
            content = Content(str(number), self.size)
            gateway.store(f"{BUCKET}/{number}", content)
            self.stored.append(content)
            earlier = self.stored[number * 7 // 11 % len(self.stored)]
            gateway.expect_content(f"{BUCKET}/{earlier.seed}", earlier)

    @contextlib.contextmanager
    def running(self, clients: int) -> Iterator[None]:
        self.is_stopping.clear()
        with concurrent.futures.ThreadPoolExecutor(clients) as pool:
            self.clients = [pool.submit(self.client) for _ in range(clients)]
            try:
                yield
            finally:
                self.is_stopping.set()
        for client in self.clients:
            client.result()

    def await_more(self, count: int) -> None:
        def have_succeeded() -> bool:
            if any(client.done() for client in self.clients):
                return False
            expect(len(self.stored) >= goal, f"only {len(self.stored)} of {goal} objects are stored")
            return True

        goal = len(self.stored) + count
        if not eventually(have_succeeded):
            next(client for client in self.clients if client.done()).result()

    def expect_all(self) -> None:
        for content, gateway in zip(self.stored, itertools.cycle(self.cluster.gateways())):
            gateway.expect_content(f"{BUCKET}/{content.seed}", content)

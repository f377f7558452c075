"""Real nodes with ports for S3 and WebHDFS, and what a scenario gets to start them."""

import concurrent.futures
import contextlib
import dataclasses
import json
import pathlib
import random
import ssl
import tempfile
from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypeVar

from cluster import TIMEOUT_SECONDS
from files_http import ANY_KEY, MIB, AccessKey, Gateway
from secure_cluster import CLIENT_PORT, PEER_PORT, S3_PORT, WEBHDFS_PORT, SecureCluster, eventually, expect

BUCKET = "files"
EXISTING = "--initial-cluster-state=existing"
# Lets the checks run on disks with little free space.
RESERVE_BYTES = 256 * MIB
# The size of a disk that is meant to fill up.
DISK_BYTES = RESERVE_BYTES + 512 * MIB
# Runs a command that may mount such disks.
OWN_MOUNTS = ("unshare", "--map-root-user", "--mount")
# For scenarios that wait until deleted files are freed.
FREE_SOON = "--files-keep-deleted=2s"

T = TypeVar("T")
R = TypeVar("R")


def in_parallel(work: Callable[[T], R], items: Iterable[T], threads: int) -> list[R]:
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        return list(pool.map(work, items))


def create_key(cluster: SecureCluster, user: str) -> AccessKey:
    created = cluster.read("user", "key", "create", user)
    return AccessKey(created["access_key_id"], created["secret_access_key"])


class FilesCluster(SecureCluster):
    """TLS is optional, and only for clients. They need no certificate, which few S3 tools could present."""

    def __init__(self, directory: pathlib.Path, synod: str, consensus: str, size: int, has_tls: bool,
                 flags: Iterable[str], has_webhdfs: bool = False) -> None:
        super().__init__(directory, synod, consensus)
        self.members = [f"n{number + 1}" for number in range(size)]
        self.flags, self.key, self.has_webhdfs = list(flags), ANY_KEY, has_webhdfs
        self.tls = ssl.create_default_context(cafile=directory / "ca.pem") if has_tls else None

    def peer_url(self, name: str) -> str:
        return f"http://{self.host(name)}:{PEER_PORT}"

    def node_flags(self, name: str, binary: str) -> list[str]:
        url = f"{'https' if self.tls else 'http'}://{self.host(name)}"
        return [
            f"--listen-client-urls={url}:{CLIENT_PORT}", f"--listen-s3-urls={url}:{S3_PORT}",
            *([f"--listen-webhdfs-urls={url}:{WEBHDFS_PORT}"] if self.has_webhdfs else []),
            "--initial-cluster=" + ",".join(f"{it}={self.peer_url(it)}" for it in self.members),
            f"--files-reserve-bytes={RESERVE_BYTES}", "--bcrypt-cost=4",
            *([f"--cert-file={name}.pem", f"--key-file={name}.key"] if self.tls else []), *self.flags,
        ]

    def client_flags(self) -> list[str]:
        return ["--cacert=ca.pem"] if self.tls else []

    def gateway(self, name: str, key: AccessKey | None = None) -> Gateway:
        return Gateway(self.host(name), S3_PORT, key or self.key, self.tls)

    def gateways(self) -> list[Gateway]:
        """Those of all members, whether they run or not."""
        return [self.gateway(name) for name in self.members]

    def webhdfs_address(self, name: str) -> str:
        return f"{self.host(name)}:{WEBHDFS_PORT}"

    def start(self, *names: str) -> None:
        for name in names:
            self.launch(name, self.synod)
        self.await_ready(*names)

    def start_on_small_disks(self, size: int = DISK_BYTES) -> None:
        """Each disk is in memory, in a mount namespace that ends with its node."""
        for name in self.members:
            mount = f'mkdir {name} && mount -t tmpfs -o size={size},mode=700 tmpfs {name} && exec "$@"'
            self.launch(name, self.synod, wrapper=[*OWN_MOUNTS, "sh", "-c", mount, "sh"])
        self.await_ready(*self.members)
        self.await_files()

    def await_files(self) -> None:
        """Creates the bucket, and waits until every member can store chunks."""
        for gateway in self.gateways():
            eventually(lambda: gateway.request("PUT", BUCKET).expect(200, "creating a bucket"))
        self.await_copies()

    def enable_authentication(self) -> None:
        """From now on, gateways sign with a key of the administrator."""
        self.run("user", "add", "root", "--new-password-file=root-password")
        self.run("user", "grant-role", "root", "root")
        self.key = create_key(self, "root")
        self.run("auth", "enable")

    def peer_urls(self) -> set[str]:
        return {url for it in eventually(lambda: self.read("member", "list"))["members"] for url in it["peer_urls"]}

    def add(self, name: str) -> None:
        """Adds a member, starts its node, and waits until it votes."""
        def is_listed() -> None:
            added = self.attempt("member", "add", name, self.peer_url(name))
            expect(self.peer_url(name) in self.peer_urls(), f"{name} is not added: {added.stderr}")

        eventually(is_listed)
        self.members = [*self.members, name]
        self.join(name)

    def join(self, name: str) -> None:
        self.launch(name, self.synod, EXISTING)
        self.await_ready(name)
        eventually(lambda: expect(all(it["role"] in ("leader", "follower") for it in self.read("status")),
                                  f"{name} does not vote"))

    def report(self, *words: str, **options: Any) -> Any:
        """The JSON of a `synod files` command that exits with 1 if it finds a problem."""
        ended = self.attempt("--output=json", "files", *words, **options)
        expect(ended.returncode in (0, 1) and ended.stdout != "", f"`synod files {words[0]}`: {ended.stderr}")
        return json.loads(ended.stdout)

    def stores(self, **options: Any) -> dict[str, Any]:
        return {it["name"]: it for it in self.report("status", **options)["members"]}

    def await_copies(self) -> None:
        """Waits until every chunk is on all its members, and on no other one."""
        def is_settled() -> None:
            status = self.report("status")
            is_in_place = all(it.get("misplaced") == 0 for it in status["members"])
            expect(status["healthy"] and status["settled"] and is_in_place, f"copies are not in order: {status}")

        eventually(is_settled, TIMEOUT_SECONDS)

    def expect_clean(self) -> None:
        self.await_copies()
        checked = self.report("check", "--verify")
        expect(checked["clean"], f"`synod files check` finds {checked}")

    def await_no_chunks(self) -> None:
        def is_empty() -> None:
            status = self.report("status")
            expect(status["deleted"] == 0 and all(it.get("chunks") == 0 for it in status["members"]),
                   f"deleted files are not freed: {status}")

        eventually(is_empty, TIMEOUT_SECONDS)

    def expect_alive(self) -> None:
        for name, process in list(self.processes.items()):
            expect(process.poll() is None, f"{name} has ended with {process.returncode}")

    @contextlib.contextmanager
    def supervised(self) -> Iterator[None]:
        """Ends all nodes afterwards, and prints their logs after a failure."""
        try:
            yield
            self.expect_alive()
        except (Exception, SystemExit):
            self.print_logs()
            raise
        finally:
            self.kill(*self.running())


@dataclasses.dataclass(frozen=True)
class Run:
    """The settings of one scenario."""

    synod: str
    consensus: str
    scale: float
    chance: random.Random
    # Empty, and removed afterwards.
    directory: pathlib.Path
    # The real clients to use; all if it is empty.
    tools: list[str]

    def scaled(self, amount: int, least: int = 1) -> int:
        return max(least, round(amount * self.scale))

    def say(self, text: str) -> None:
        print(f"  {text}", flush=True)

    @contextlib.contextmanager
    def nodes(self, *flags: str, size: int = 3, has_tls: bool = False,
              has_webhdfs: bool = False) -> Iterator[FilesCluster]:
        """A cluster whose nodes have yet to be started. Prints their logs after a failure."""
        with tempfile.TemporaryDirectory(dir=self.directory) as directory:
            cluster = FilesCluster(pathlib.Path(directory), self.synod, self.consensus, size, has_tls, flags,
                                   has_webhdfs)
            with cluster.supervised():
                yield cluster

    @contextlib.contextmanager
    def cluster(self, *flags: str, size: int = 3, has_tls: bool = False,
                has_webhdfs: bool = False) -> Iterator[FilesCluster]:
        """A running cluster with the empty bucket `BUCKET`."""
        with self.nodes(*flags, size=size, has_tls=has_tls, has_webhdfs=has_webhdfs) as cluster:
            cluster.start(*cluster.members)
            cluster.await_files()
            yield cluster

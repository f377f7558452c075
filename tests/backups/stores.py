"""S3 stores for backups: SeaweedFS, a second Synod, and a proxy that injects faults."""

import contextlib
import dataclasses
import http.server
import json
import pathlib
import tempfile
import threading
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any

from tests.harness.checks import eventually
from tests.harness.cluster import RESERVE_BYTES, Cluster
from tests.harness.installs import conda_program
from tests.harness.paths import INSTALLS
from tests.harness.processes import Command, clean_environment, started
from tests.harness.s3 import AccessKey, Gateway

BUCKET = "offsite"
KEY = AccessKey("backups", "secret-of-the-store")
RECOVERY_KEY = "-".join(["0badcafe"] * 8)
SEAWEEDFS_VERSION = "4.18"
PORT = 8333


@dataclasses.dataclass(frozen=True)
class Store:
    """A location in a store, and the commands that use it."""

    gateway: Gateway
    # Where clusters reach it.
    endpoint: str
    directory: pathlib.Path
    prefix: str = "synod"

    def words(self) -> list[str]:
        return [f"s3://{BUCKET}/{self.prefix}", f"--store-endpoint={self.endpoint}", f"--store-access-key-id={KEY.id}",
                f"--store-secret-file={self.directory}/secret", self.key_flag()]

    def key_flag(self) -> str:
        return f"--recovery-key-file={self.directory}/recovery-key"

    def variables(self) -> dict[str, str]:
        return {"AWS_ENDPOINT_URL": self.endpoint, "AWS_ACCESS_KEY_ID": KEY.id, "AWS_SECRET_ACCESS_KEY": KEY.secret}

    def schedule(self, cluster: Cluster, *flags: str) -> Any:
        """Returns the status after the first backup."""
        cluster.run("backup", "schedule", *self.words(), *flags)
        return back_up(cluster)

    def points(self, cluster: Cluster) -> list[str]:
        return [it["backup"] for it in cluster.read("backup", "list", *self.words())]

    def objects(self, part: str = "") -> list[str]:
        return [f"{BUCKET}/{it}" for it in self.gateway.names(BUCKET, f"{self.prefix}/") if part in it]

    def get(self, name: str) -> bytes:
        return self.gateway.request("GET", name).expect(200, f"reading {name}").body

    def put(self, name: str, content: bytes) -> None:
        self.gateway.request("PUT", name, content).expect(200, f"writing {name}")

    def restore(self, cluster: Cluster, *flags: str) -> Any:
        """Creates the data directory of n1."""
        return cluster.read("backup", "restore", *self.words(), "--name=n1", "--data-dir=n1",
                            f"--initial-advertise-peer-urls={cluster.peer_url('n1')}", *flags)


def back_up(cluster: Cluster) -> Any:
    return eventually(lambda: cluster.read("backup", "run"))


def status(cluster: Cluster) -> Any:
    return json.loads(cluster.attempt("--output=json", "backup", "status").stdout or "{}")


def destroy(cluster: Cluster) -> None:
    names = cluster.running()
    cluster.kill(*names)
    cluster.wipe(*names)


@contextlib.contextmanager
def serving(command: Command, parent: pathlib.Path, host: str) -> Iterator[Store]:
    directory = pathlib.Path(tempfile.mkdtemp(prefix="store-", dir=parent))
    user = {"name": KEY.id, "credentials": [{"accessKey": KEY.id, "secretKey": KEY.secret}], "actions": ["Admin"]}
    for name, text in (("secret", KEY.secret), ("recovery-key", RECOVERY_KEY),
                       ("users.json", json.dumps({"identities": [user]}))):
        (directory / name).write_text(text + "\n")
    gateway = Gateway(host, PORT, KEY, None)
    with started(command, directory / "store.log", cwd=directory, env=clean_environment(directory)):
        eventually(lambda: gateway.request("PUT", BUCKET).expect(200, "creating the bucket"))
        eventually(lambda: gateway.request("PUT", f"{BUCKET}/ready", bytes(10_000)).expect(200, "a first object"))
        yield Store(gateway, gateway.url(), directory)


def second_synod(synod: str, parent: pathlib.Path, host: str = "127.0.0.1") -> contextlib.AbstractContextManager[Store]:
    return serving([synod, "start", "--insecure", "--listen-client-urls=http://127.0.0.1:8379",
                    "--listen-peer-urls=http://127.0.0.1:8380", f"--listen-s3-urls=http://{host}:{PORT}",
                    f"--files-reserve-bytes={RESERVE_BYTES}"], parent, host)


def seaweedfs(parent: pathlib.Path) -> contextlib.AbstractContextManager[Store]:
    weed = conda_program(INSTALLS / "bench", "weed", SEAWEEDFS_VERSION, "seaweedfs")
    return serving([str(weed), "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-dir=.", "-master.telemetry=false",
                    "-master.peers=none", "-volume.max=100", "-volume.minFreeSpace=512MiB", "-s3", f"-s3.port={PORT}",
                    "-s3.config=users.json", "-s3.port.iceberg=0", "-filer.localSocket=filer.sock",
                    "-s3.localSocket=s3.sock"], parent, "127.0.0.1")


# Sees the method and the target of a request. Returns the status to fail it with; 0 closes the connection.
Fault = Callable[[str, str], int | None]


class Proxy(http.server.ThreadingHTTPServer):
    """Passes requests on to a store. Its listings have short pages."""

    request_queue_size = 128

    def __init__(self, store: Store) -> None:
        super().__init__(("127.0.0.1", 0), Forwarder)
        self.store = dataclasses.replace(store, endpoint=f"http://127.0.0.1:{self.server_port}")
        # They act before the store gets a request, and after it has carried it out.
        self.before: Fault | None = None
        self.after: Fault | None = None

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Nodes are killed."""


class Forwarder(http.server.BaseHTTPRequestHandler):
    server: Proxy

    def forward(self) -> None:
        url, length = urllib.parse.urlsplit(self.path), int(self.headers.get("content-length", 0))
        body, query = self.rfile.read(length), dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        if len(body) < length or self.fails(self.server.before):
            return
        response = self.server.store.gateway.request(
            self.command, urllib.parse.unquote(url.path[1:]), body,
            query | ({"max-keys": "7"} if "list-type" in query else {}),
            {name: value for name, value in self.headers.items() if name == "content-md5"})
        if not self.fails(self.server.after):
            kept = {name: value for name, value in response.headers.items() if name in ("etag", "last-modified")}
            self.respond(response.status, kept, response.body)

    do_GET = do_PUT = do_POST = do_DELETE = forward

    def fails(self, fault: Fault | None) -> bool:
        code = fault(self.command, self.path) if fault else None
        if code:
            self.respond(code, {}, f"<Error><Code>Injected{code}</Code><Message>a fault</Message></Error>".encode())
        return code is not None

    def respond(self, code: int, headers: dict[str, str], body: bytes) -> None:
        self.send_response_only(code)
        for name, value in {**headers, "content-length": str(len(body)), "connection": "close"}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


@contextlib.contextmanager
def proxied(synod: str, parent: pathlib.Path) -> Iterator[Proxy]:
    with second_synod(synod, parent) as store, Proxy(store) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()

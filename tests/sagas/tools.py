"""What the checks of sagas run beside Synod: PostgreSQL, dtm's server and clients, and a service that records calls."""

import contextlib
import dataclasses
import getpass
import http.server
import json
import os
import pathlib
import subprocess
import threading
import urllib.parse
from collections.abc import Iterator
from typing import Any

from tests.harness.checks import Failed, eventually, expect, need
from tests.harness.cluster import CLIENT_PORT, Cluster
from tests.harness.installs import go_program, python_module, python_packages
from tests.harness.paths import INSTALLS, ROOT, TESTS
from tests.harness.processes import free_ports, started
from tests.sagas.api import Coordinator

BUILD, SOURCES = INSTALLS / "sagas", TESTS / "sagas" / "programs"
EXAMPLES = ROOT / "docs" / "examples" / "sagas"
DTM_MODULE = "github.com/dtm-labs/dtm"


def python() -> pathlib.Path:
    """An interpreter with dtm's client and psycopg."""
    return python_packages(BUILD / "python", SOURCES / "requirements.txt") / "python"


def psycopg() -> Any:
    return python_module(BUILD / "python", SOURCES / "requirements.txt", "psycopg")


def go_client() -> pathlib.Path:
    return go_program(SOURCES / "go", BUILD / "go-client")


def base_url(cluster: Cluster, name: str, scheme: str = "http") -> str:
    return f"{scheme}://{cluster.host(name)}:{CLIENT_PORT}/api/dtmsvr"


def leader(cluster: Cluster) -> str:
    """The member that calls services."""
    def find() -> str:
        health = cluster.attempt("--output=json", "cluster", "health").stdout or '{"groups": []}'
        found = [it["leader"] for it in json.loads(health)["groups"] if it["name"] == "sagas and TCC"]
        expect(bool(found) and found[0] in cluster.processes, f"the sagas have no leader: {health}")
        return str(found[0])

    return eventually(find)


@contextlib.contextmanager
def postgresql(directory: pathlib.Path, *flags: str) -> Iterator[str]:
    """Yields its URL. As root it sees itself as the user `postgres`, because it refuses to run as root."""
    need("pg_config")
    programs = pathlib.Path(subprocess.check_output(["pg_config", "--bindir"], text=True).strip())
    user = "postgres" if os.geteuid() == 0 else getpass.getuser()
    isolated = ["unshare", "--user", f"--map-user={user}", "--pid", "--fork", "--kill-child"]
    data, (port,) = directory / "postgresql", free_ports(1)
    subprocess.run([*isolated, programs / "initdb", "--username=postgres", "--auth=trust", "--no-sync", "--locale=C",
                    "--encoding=UTF8", data], check=True, capture_output=True)
    url = f"postgresql://postgres@127.0.0.1:{port}/postgres"

    def accepts() -> None:
        try:
            psycopg().connect(url).close()
        except psycopg().OperationalError as error:
            raise Failed(f"PostgreSQL has not started: {error}") from error

    with started([*isolated, programs / "postgres", "-D", data, "-p", str(port), "--listen-addresses=127.0.0.1",
                  "--unix-socket-directories=", "--max-prepared-transactions=10", "--max-connections=200", *flags],
                 directory / "postgresql.log"):
        eventually(accepts)
        yield url


@contextlib.contextmanager
def dtm_server(directory: pathlib.Path, database: str | None = None, **settings: str) -> Iterator[str]:
    """Yields its base URL. Without the URL of a PostgreSQL, it stores its state in a file."""
    program, (http_port, grpc_port) = go_program(SOURCES / "go", BUILD / "dtm", package=DTM_MODULE), free_ports(2)
    settings |= {"HTTP_PORT": str(http_port), "GRPC_PORT": str(grpc_port), "LOG_LEVEL": "error"}
    if database:
        source = subprocess.check_output(["go", "list", "-m", "-f", "{{.Dir}}", DTM_MODULE], cwd=SOURCES / "go")
        with psycopg().connect(database) as connection:
            connection.execute(pathlib.Path(source.decode().strip(), "sqls/dtmsvr.storage.postgres.sql").read_text())
        settings |= {"STORE_DRIVER": "postgres", "STORE_HOST": "127.0.0.1", "STORE_DB": "postgres",
                     "STORE_PORT": str(urllib.parse.urlsplit(database).port), "STORE_USER": "postgres",
                     "STORE_PASSWORD": "none"}
    base = f"http://127.0.0.1:{http_port}/api/dtmsvr"
    with started([program], directory / "dtm.log", cwd=directory, env=settings):
        eventually(lambda: expect(Coordinator(base).send("newGid")[0] == 200, "dtm has not started"))
        yield base


@dataclasses.dataclass(frozen=True, order=True)
class Call:
    method: str
    path: str
    # Sorted, and without the gid and dtm's URL.
    query: str
    body: str
    test_header: str


class Service(http.server.ThreadingHTTPServer):
    """Responds as the path says; `-once` and `later` apply to the first call of each operation."""

    RESPONSES = {"refuse": (409, "no"), "refuse-in-body": (200, '{"dtm_result": "FAILURE"}'), "fail": (500, "<b>"),
                 "later": (425, ""), "busy": (425, ""), "redirect": (307, ""),
                 "refuse-wrapped": (200, '{"data": {"dtmResult": "FAILURE"}}'), "vague": (200, '{"state": "FAILURE"}')}
    request_queue_size = 256

    def __init__(self, host: str = "127.0.0.1") -> None:
        super().__init__((host, 0), Handler)
        self.url = f"http://{host}:{self.server_port}"
        self.calls: dict[str, list[Call]] = {}
        # Once it is set, every call succeeds.
        self.repaired = threading.Event()

    @contextlib.contextmanager
    def running(self) -> Iterator["Service"]:
        threading.Thread(target=self.serve_forever, daemon=True).start()
        try:
            yield self
        finally:
            self.repaired.set()
            self.shutdown()
            self.server_close()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Callers give up, or are killed."""


class Handler(http.server.BaseHTTPRequestHandler):
    server: Service

    def do_POST(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        query, name = dict(urllib.parse.parse_qsl(url.query)), url.path.rsplit("/", 1)[1]
        earlier = self.server.calls.setdefault(query.pop("gid"), [])
        query.pop("dtm", None)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        call = Call(self.command, url.path, urllib.parse.urlencode(sorted(query.items())), body,
                    self.headers.get("X-Test", ""))
        is_over = self.server.repaired.is_set() or (name.endswith(("-once", "later")) and call in earlier)
        earlier.append(call)
        if name == "hang":
            self.server.repaired.wait()
        elif name == "nonsense" and not is_over:
            self.wfile.write(b"\x00\xffnonsense\r\n\r\n")
            return
        success = (200, '{"dtm_result": "SUCCESS"}')
        status, text = success if is_over else Service.RESPONSES.get(name.removesuffix("-once"), success)
        self.send_response(status)
        self.send_header("Location", f"/target?{url.query}")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_POST

    def log_message(self, format: str, *args: Any) -> None:
        pass

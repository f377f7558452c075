"""How the Python package connects: URLs, a proxy's responses, its timeout, and its password. No node takes part."""

import contextlib
import http.server
import json
import pathlib
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from synod import Client, Commit, Refused, Transaction, Unavailable, Unknown

pytestmark = pytest.mark.smoke

Handler = http.server.BaseHTTPRequestHandler
Response = Callable[[Handler], None]
PUT = Commit().put("a", "1")


def responding(status: int, body: object, headers: dict[str, str] | None = None) -> Response:
    def respond(handler: Handler) -> None:
        handler.send_response(status)
        for name, value in (headers or {}).items():
            handler.send_header(name, value)
        handler.end_headers()
        handler.wfile.write(json.dumps(body).encode())

    return respond


SUCCESS = responding(200, {"header": {}, "committed": True, "token": "token"})


@contextlib.contextmanager
def serving(*responses: Response, port: int = 0) -> Iterator[tuple[str, list[tuple[str, Any]]]]:
    """Yields its address, and the path and body of each request. The last response is repeated."""
    requests: list[tuple[str, Any]] = []

    class Scripted(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            requests.append((self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"])))))
            responses[min(len(requests), len(responses)) - 1](self)

    with http.server.ThreadingHTTPServer(("127.0.0.1", port), Scripted) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}", requests
        finally:
            server.shutdown()


def test_the_port_and_the_path_of_a_url() -> None:
    """The test has a network namespace of its own, in which these ports are free."""
    with serving(SUCCESS, port=80) as (_, at_80), serving(SUCCESS, port=2379) as (_, at_2379):
        for url in ("http://127.0.0.1", "http://127.0.0.1/synod/", "127.0.0.1", "127.0.0.1:2379/a/b"):
            Client(url).commit(PUT)
    assert [path for path, _ in at_80] == ["/synod/v3/synod/transactions/commit"]
    assert [path for path, _ in at_2379] == [f"{it}/v3/synod/transactions/commit" for it in ("", "", "/a/b")]
    # A proxy on a host without a node.
    with serving(SUCCESS, port=80):
        Client("http://127.0.0.1").commit(PUT)


def test_only_the_429_of_a_proxy_is_retried() -> None:
    with serving(responding(429, "slow down"), responding(429, {"code": 429}), SUCCESS) as (address, requests):
        Client(address).commit(PUT)
        assert len(requests) == 3
    with serving(responding(429, {"code": 8, "message": "larger than max"}), SUCCESS) as (address, _):
        with pytest.raises(Refused, match="larger than max"):
            Client(address).commit(PUT)


@pytest.mark.parametrize("status", [301, 307, 501])
def test_what_a_proxy_does_not_pass_on_is_not_retried(status: int) -> None:
    with serving(responding(status, "")) as (address, requests):
        with pytest.raises(Refused, match=str(status)):
            Client(address).commit(PUT, id="a")
        assert len(requests) == 1


def test_a_function_may_outlast_the_timeout() -> None:
    def convert(txn: Transaction) -> None:
        time.sleep(2)
        txn.put("a", "converted")

    with serving(SUCCESS) as (address, requests):
        Client(address, timeout=2).run(convert)
        assert len(requests) == 1


def test_a_member_of_the_previous_release_has_no_topic_ids() -> None:
    missing = responding(404, {"code": 5, "message": "The topic 'a' does not exist."})
    with serving(responding(404, "Not Found"), missing) as (address, _):
        assert Client(address).topic_id("a") == b""
        with pytest.raises(Refused, match="does not exist"):
            Client(address).topic_id("a")


def test_no_retry_comes_before_retry_after() -> None:
    with serving(responding(429, "slow down", {"Retry-After": "3600"})) as (throttled, requests):
        with pytest.raises(Unavailable, match="429"):
            Client(throttled).commit(PUT)
        assert len(requests) == 1
        with serving(*[responding(429, "")] * 3, SUCCESS) as (other, _):
            Client([throttled, other]).commit(PUT)
        assert len(requests) == 2


def test_the_timeout_ends_a_response_that_never_does() -> None:
    def trickle(handler: Handler) -> None:
        handler.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
        with contextlib.suppress(OSError):
            while not ended.wait(0.01):
                handler.wfile.write(b" ")

    ended = threading.Event()
    with serving(trickle) as (address, _):
        with pytest.raises(Unknown, match="timed out"):
            Client(address, timeout=1).commit(PUT)
        with pytest.raises(Unavailable, match="timed out"):
            Client(address, timeout=1).get("a")
        ended.set()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_password_file(encoding: str, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "password"
    with serving(SUCCESS) as (address, requests):
        monkeypatch.setenv("SYNOD_ENDPOINTS", address)
        monkeypatch.setenv("SYNOD_PASSWORD_FILE", str(file))
        monkeypatch.setenv("SYNOD_USER", "ann")
        with pytest.raises(ValueError, match="SYNOD_PASSWORD_FILE"):
            Client()
        file.write_bytes("s".encode("utf-16-le"))
        with pytest.raises(ValueError, match="without a byte order mark"):
            Client()
        file.write_bytes("s: ü \r\n".encode(encoding))
        Client().commit(PUT)
        monkeypatch.setenv("SYNOD_USER", "ann:own")
        Client().commit(PUT)
    assert [body["password"] for _, body in requests if "password" in body] == ["s: ü ", "own"]

"""HTTP requests to one node, or to a proxy in front of nodes. Each ends by its deadline."""

import contextlib
import functools
import http.client
import io
import json
import os
import selectors
import socket
import ssl
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

from synod._commit import Json
from synod._errors import Refused, Unavailable, Unknown

CLIENT_PORT = 2379
SCHEME_PORTS = {"http": http.client.HTTP_PORT, "https": http.client.HTTPS_PORT}
# A node that is up accepts a connection at once.
CONNECT_SECONDS = 2.0
# The connections that are kept for each endpoint: those of a usual pool of threads.
IDLE_CONNECTIONS_MAX = 32
# One record of TLS, which is the most that one timeout of a socket covers.
SEND_BYTES_MAX = 16 << 10
# gRPC's codes.
RESOURCE_EXHAUSTED, UNAVAILABLE = 8, 14
# Redirects and unsupported requests. A proxy has not passed such a request on, and would not pass on a retry.
NOT_FORWARDED = (301, 302, 307, 308, 501, 505)
# Texts of the server, and what they mean here.
HINTS = {"etcdserver: user name is empty": "the cluster needs a login: give `user` or SYNOD_USER",
         "with `synod txn` by --keyspace-user": "in `key_space_users`"}


class Throttled(Unavailable):
    """A proxy has refused the request with status 429."""

    def __init__(self, text: str, retry_after_seconds: float = 0) -> None:
        super().__init__(text)
        self.retry_after_seconds = retry_after_seconds


class Endpoint:
    """One node. Threads may share it. Deadlines are times of `time.monotonic`."""

    def __init__(self, url: str, tls: ssl.SSLContext | None) -> None:
        has_scheme = "://" in url
        self.url = url if has_scheme else f"{'https' if tls else 'http'}://{url}"
        parts = urllib.parse.urlsplit(self.url)
        if parts.scheme not in (("https",) if tls else SCHEME_PORTS) or not parts.hostname:
            raise ValueError(f"{url!r} is no endpoint: write HOST:PORT, or https://HOST[:PORT][/PATH]")
        self.host = parts.hostname
        self.path = urllib.parse.quote(parts.path.rstrip("/"), safe="/%:@!$&'()*+,;=")
        if parts.port or not has_scheme:
            self.ports = [parts.port or CLIENT_PORT]
        elif self.path:
            self.ports = [SCHEME_PORTS[parts.scheme]]
        else:
            # Programs rely on such a URL reaching the node, also if its host runs a web server.
            self.ports = [CLIENT_PORT, SCHEME_PORTS[parts.scheme]]
        self.tls = (tls or ssl.create_default_context()) if parts.scheme == "https" else None
        # Each with the process that has opened it: a forked one must not use its parent's.
        self.idle: list[tuple[int, http.client.HTTPConnection]] = []

    def post(self, path: str, body: Json, token: str, deadline: float) -> Json:
        content = json.dumps(body).encode()
        headers = {"Content-Length": str(len(content)), **({"Authorization": token} if token else {})}
        if time.monotonic() >= deadline:
            raise Unavailable("the timeout has ended before the request was sent")
        connection = self.take_idle() or self.connect(deadline)
        connection.response_class = functools.partial(_Response, deadline=deadline)  # type: ignore[assignment]
        try:
            connection.sock.settimeout(_seconds_until(deadline))
            # A node responds to a request that is too large before it has read all of it.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
                connection.request("POST", f"{self.path}/v3/{path}", _pieces(content, connection.sock, deadline),
                                   headers)
            response = connection.getresponse()
            text = response.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise Unknown(f"no response from {self.url}: {error}") from error
        if response.status == 200 and not response.will_close and len(self.idle) < IDLE_CONNECTIONS_MAX:
            self.idle.append((os.getpid(), connection))
        else:
            connection.close()
        return self.decode(response, text)

    def take_idle(self) -> http.client.HTTPConnection | None:
        with contextlib.suppress(IndexError):
            while True:
                process, connection = self.idle.pop()
                if process == os.getpid() and _is_open(connection):
                    return connection
                connection.close()
        return None

    def connect(self, deadline: float) -> http.client.HTTPConnection:
        errors = []
        for port in self.ports:
            try:
                return self.connect_to(port, min(deadline, time.monotonic() + CONNECT_SECONDS))
            except OSError as error:
                errors.append(error)
        untrusted = [error for error in errors if isinstance(error, ssl.SSLCertVerificationError)]
        cause = (untrusted or errors)[0]
        raise Unavailable(f"cannot connect to {self.url}: {cause}") from cause

    def connect_to(self, port: int, deadline: float) -> http.client.HTTPConnection:
        """Unlike `HTTPConnection.connect`, it has one deadline for TCP and TLS together."""
        connection = http.client.HTTPConnection(self.host, port)
        with contextlib.ExitStack() as on_failure:
            stream = on_failure.enter_context(socket.create_connection((self.host, port), _seconds_until(deadline)))
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
            if self.tls:
                stream.settimeout(_seconds_until(deadline))
                stream = self.tls.wrap_socket(stream, server_hostname=self.host)
                # The header `Host` leaves this port out.
                connection.default_port = http.client.HTTPS_PORT
            on_failure.pop_all()
        # It must never connect by itself, which would be without TLS.
        connection.sock, connection.auto_open = stream, False
        return connection

    def decode(self, response: http.client.HTTPResponse, text: bytes) -> Json:
        try:
            answer = dict(json.loads(text))
        except (ValueError, TypeError):
            answer = {}
        if response.status == 200 and "header" in answer:
            return answer
        why = str(answer.get("message", f"{self.url} responds with {response.status}: {text[:200]!r}"))
        code = answer.get("code")
        for text_of_commands, own in HINTS.items():
            why = why.replace(text_of_commands, own)
        is_refusal = 400 <= response.status < 500 or response.status in NOT_FORWARDED
        outcome = response.getheader("Grpc-Metadata-Synod-Outcome", "refused" if is_refusal else "")
        if outcome != "refused":
            raise Unknown(why)
        if code == UNAVAILABLE or (code == RESOURCE_EXHAUSTED and "too many requests" in why):
            raise Unavailable(why)
        # A node's own 429 has gRPC's code, and stands for a request that is too large or a full disk.
        if response.status == http.HTTPStatus.TOO_MANY_REQUESTS and code != RESOURCE_EXHAUSTED:
            seconds = response.getheader("Retry-After", "").strip()
            raise Throttled(why, float(seconds) if seconds.isdecimal() else 0)
        raise Refused(why, code or 0)

    def close(self) -> None:
        while self.idle:
            self.idle.pop()[1].close()


def _is_open(connection: http.client.HTTPConnection) -> bool:
    """A request on a connection that its node has closed would have an unknown outcome."""
    with selectors.DefaultSelector() as selector:
        selector.register(connection.sock, selectors.EVENT_READ)
        return not selector.select(0)


def _seconds_until(deadline: float) -> float:
    seconds = deadline - time.monotonic()
    if seconds <= 0:
        raise TimeoutError("timed out")
    return seconds


def _pieces(content: bytes, stream: socket.socket, deadline: float) -> Iterator[bytes]:
    """Yields a body in pieces, and gives the sending of each only the time that is left."""
    for start in range(0, len(content), SEND_BYTES_MAX):
        stream.settimeout(_seconds_until(deadline))
        yield content[start:start + SEND_BYTES_MAX]


class _Receiver(io.RawIOBase):
    """Reads until a deadline. The timeout of a socket alone would begin anew with each byte that arrives."""

    def __init__(self, stream: socket.socket, deadline: float) -> None:
        self.stream, self.deadline = stream, deadline
        # Keeps the socket open if the connection ends with this response.
        self.file = stream.makefile("rb", buffering=0)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        self.stream.settimeout(_seconds_until(self.deadline))
        return self.file.readinto(buffer)

    def close(self) -> None:
        self.file.close()
        super().close()


class _Response(http.client.HTTPResponse):
    def __init__(self, stream: socket.socket, *arguments: Any, deadline: float, **options: Any) -> None:
        super().__init__(stream, *arguments, **options)
        self.fp.close()
        self.fp = io.BufferedReader(_Receiver(stream, deadline))

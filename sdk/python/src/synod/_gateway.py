"""Sends requests to the JSON gateway: connections, logins, and failover between endpoints."""

import contextlib
import http.client
import itertools
import json
import os
import random
import selectors
import ssl
import time
import urllib.parse
from collections.abc import Iterable, Iterator, Mapping

from synod._commit import Json
from synod._errors import Error, Refused, Unavailable, Unknown

# A node that is up accepts a connection at once.
CONNECT_SECONDS = 2.0
# A node gives up a commit after about 8 s. One that is silent for longer has stalled.
RESPONSE_SECONDS = 10.0
# From about the time of a commit to about that of an election.
BACKOFF_SECONDS_MIN, BACKOFF_SECONDS_MAX = 0.004, 0.5
# The connections that are kept for each endpoint: those of a usual pool of threads.
IDLE_CONNECTIONS_MAX = 32
# gRPC's codes.
UNAVAILABLE, UNAUTHENTICATED = 14, 16
# Texts of the server, and what they mean here.
HINTS = {"etcdserver: user name is empty": "the cluster needs a login: give `user` or SYNOD_USER",
         "with `synod txn` by --keyspace-user": "in `key_space_users`"}


def attempts(deadline: float) -> Iterator[None]:
    """Yields at once, and then after growing random pauses until the deadline."""
    for number in itertools.count():
        yield
        pause = random.uniform(0, min(BACKOFF_SECONDS_MIN * 2 ** min(number, 16), BACKOFF_SECONDS_MAX))
        if time.monotonic() + pause + BACKOFF_SECONDS_MIN >= deadline:
            return
        time.sleep(pause)


class Endpoint:
    """One node. Threads may share it."""

    def __init__(self, url: str, tls: ssl.SSLContext | None) -> None:
        self.url = url if "://" in url else f"{'https' if tls else 'http'}://{url}"
        parts = urllib.parse.urlsplit(self.url)
        if parts.scheme not in (("https",) if tls else ("http", "https")) or not parts.hostname:
            raise ValueError(f"{url!r} is no endpoint: write HOST:PORT, or https://HOST:PORT")
        self.address = parts.hostname, parts.port or 2379
        self.tls = (tls or ssl.create_default_context()) if parts.scheme == "https" else None
        # Each with the process that has opened it: a forked one must not use its parent's.
        self.idle: list[tuple[int, http.client.HTTPConnection]] = []

    def connect(self, seconds: float) -> http.client.HTTPConnection:
        with contextlib.suppress(IndexError):
            while True:
                process, connection = self.idle.pop()
                if process == os.getpid() and _is_open(connection):
                    return connection
                connection.close()
        connection = (http.client.HTTPSConnection(*self.address, timeout=seconds, context=self.tls) if self.tls
                      else http.client.HTTPConnection(*self.address, timeout=seconds))
        try:
            connection.connect()
        except OSError as error:
            raise Unavailable(f"cannot connect to {self.url}: {error}") from error
        return connection

    def post(self, path: str, body: Json, token: str, seconds: float) -> Json:
        content, connection = json.dumps(body).encode(), self.connect(min(seconds, CONNECT_SECONDS))
        try:
            connection.sock.settimeout(seconds)
            # A node responds to a request that is too large before it has read all of it.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
                connection.request("POST", f"/v3/{path}", content, {"Authorization": token} if token else {})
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

    def decode(self, response: http.client.HTTPResponse, text: bytes) -> Json:
        try:
            answer = dict(json.loads(text))
        except (ValueError, TypeError):
            answer = {}
        if response.status == 200 and "header" in answer:
            return answer
        why, code = (
            answer.get("message", f"{self.url} responds with {response.status}: {text[:200]!r}"),
            answer.get("code"),
        )
        for text_of_commands, own in HINTS.items():
            why = why.replace(text_of_commands, own)
        outcome = response.getheader("Grpc-Metadata-Synod-Outcome", "refused" if 400 <= response.status < 500 else "")
        if outcome != "refused":
            raise Unknown(why)
        raise Unavailable(why) if code == UNAVAILABLE or "too many requests" in why else Refused(why, code or 0)

    def close(self) -> None:
        while self.idle:
            self.idle.pop()[1].close()


def _is_open(connection: http.client.HTTPConnection) -> bool:
    """A request on a connection that its node has closed would have an unknown outcome."""
    with selectors.DefaultSelector() as selector:
        selector.register(connection.sock, selectors.EVENT_READ)
        return not selector.select(0)


class Gateway:
    """Stays with one endpoint until it fails. `logins` are by key space; the default one has no name."""

    def __init__(self, endpoints: list[Endpoint], logins: Mapping[str, tuple[str, str]], timeout: float) -> None:
        self.endpoints, self.logins = endpoints, logins
        self.current = random.randrange(len(endpoints))
        self.tokens: dict[str, str] = {}
        # Leaves time for another endpoint.
        self.response_seconds = min(RESPONSE_SECONDS, timeout / min(2, len(endpoints)))

    def call(self, name: str, body: Json, key_spaces: Iterable[str], deadline: float, *, repeats: bool) -> Json:
        """Retries what was certainly not done, and if it `repeats` also what may have been."""
        doubt: Unknown | None = None
        last: Error = Unavailable("there was no time for an attempt")
        untrusted = set()
        for _ in attempts(deadline):
            at = self.current
            try:
                return self.attempt(self.endpoints[at], name, body, key_spaces, deadline)
            except (Unavailable, Unknown) as error:
                self.current, last = (at + 1) % len(self.endpoints), error
                doubt = error if isinstance(error, Unknown) and name != "read" else doubt
                if doubt and not repeats:
                    raise
                if isinstance(error.__cause__, ssl.SSLCertVerificationError):
                    untrusted.add(at)
                if len(untrusted) == len(self.endpoints) and not doubt:
                    raise Refused(f"{error}; give the cluster's CA in `tls` or SYNOD_CACERT") from error
            except Refused as error:
                if doubt:
                    raise Unknown(
                        f"one attempt may still commit ({doubt}), and the next was refused: {error}"
                    ) from error
                raise
        raise doubt or Unavailable(str(last)) from last.__cause__

    def attempt(self, endpoint: Endpoint, name: str, body: Json, key_spaces: Iterable[str], deadline: float) -> Json:
        def post(path: str, content: Json, token: str = "") -> Json:
            seconds = min(self.response_seconds, max(deadline - time.monotonic(), BACKOFF_SECONDS_MAX))
            return endpoint.post(path, content, token, seconds)

        def token_of(key_space: str) -> str:
            if (token := self.tokens.get(key_space)) is None and key_space in self.logins:
                login = dict(zip(("name", "password"), self.logins[key_space], strict=True))
                try:
                    token = post("synod/transactions/authenticate", {"key_space": key_space, **login})["token"]
                except Unknown as error:
                    raise Unavailable(str(error)) from error
                except Refused as error:
                    if "authentication is not enabled" not in str(error):
                        raise
                self.tokens[key_space] = token or ""
            return token or ""

        def send() -> Json:
            teams = [{"key_space": it, "token": token_of(it)} for it in key_spaces if it]
            return post(f"synod/transactions/{name}", body | ({"credentials": teams} if teams else {}), token_of(""))

        known = dict(self.tokens)
        try:
            return send()
        except Refused as error:
            # A token has expired, or authentication was enabled since.
            if not (known and (error.code == UNAUTHENTICATED or "" in known.values())):
                raise
        self.tokens.clear()
        return send()

"""A small WebHDFS client that never retries, so that a check sees every response and can break off a body."""

import contextlib
import dataclasses
import http.client
import json
import ssl
import urllib.parse
from collections.abc import Iterable, Iterator
from typing import Any

from tests.harness.checks import TIMEOUT_SECONDS, expect
from tests.harness.cluster import WEBHDFS_PORT, Cluster
from tests.harness.s3 import AccessKey, Content, Exchange, Fields, Response, hash_of

METHODS = {
    "DELETE": "DELETE",
    **dict.fromkeys(("APPEND", "CONCAT", "TRUNCATE"), "POST"),
    **dict.fromkeys(("CREATE", "MKDIRS", "RENAME", "SETOWNER", "SETPERMISSION", "SETREPLICATION", "SETTIMES"), "PUT"),
}
REDIRECT = 307
LAST_CHUNK = b"0\r\n\r\n"

Status = dict[str, Any]


def exception_of(response: Response) -> str | None:
    """The name in a `RemoteException`."""
    with contextlib.suppress(ValueError, KeyError, TypeError):
        return str(json.loads(response.body)["RemoteException"]["exception"])
    return None


def expect_exception(response: Response, status: int, exception: str, what: str) -> None:
    expect((response.status, exception_of(response)) == (status, exception),
           f"{what}: {response}, instead of {status} {exception}")


def chunked(blocks: Iterable[bytes]) -> Iterator[bytes]:
    """Without the last chunk."""
    return (b"%x\r\n%b\r\n" % (len(block), block) for block in blocks if block)


@dataclasses.dataclass(frozen=True)
class WebHdfs:
    """The WebHDFS port of a node, or of a name node. Paths begin with `/`."""

    host: str
    port: int
    tls: ssl.SSLContext | None = None
    # Parameters of every request.
    login: Fields = dataclasses.field(default_factory=lambda: {"user.name": "hadoop"}, repr=False)

    def with_key(self, key: AccessKey) -> "WebHdfs":
        return dataclasses.replace(self, login={"delegation": f"{key.id}:{key.secret}"})

    def http_url(self) -> str:
        return f"{'https' if self.tls else 'http'}://{self.host}:{self.port}"

    def url(self) -> str:
        """For Hadoop's clients."""
        return f"{'swebhdfs' if self.tls else 'webhdfs'}://{self.host}:{self.port}"

    def url_of(self, op: str, path: str, parameters: Fields) -> str:
        query = urllib.parse.urlencode({"op": op, **self.login, **parameters}, quote_via=urllib.parse.quote)
        return f"{self.http_url()}/webhdfs/v1{urllib.parse.quote(path)}?{query}"

    def begin(self, method: str, url: str, has_body: bool = False) -> Exchange:
        parts = urllib.parse.urlsplit(url)
        expect((parts.hostname, parts.scheme == "https") == (self.host, bool(self.tls)),
               f"{self.http_url()} redirects to {parts.scheme}://{parts.netloc}")
        connection = (http.client.HTTPSConnection(parts.netloc, timeout=TIMEOUT_SECONDS, context=self.tls)
                      if self.tls else http.client.HTTPConnection(parts.netloc, timeout=TIMEOUT_SECONDS))
        framing = {"transfer-encoding": "chunked"} if has_body else {"content-length": "0"}
        return Exchange(connection, method, f"{parts.path}?{parts.query}", {"host": parts.netloc, **framing})

    def request(self, op: str, path: str, body: Iterable[bytes] = (), /, **parameters: str) -> Response:
        """Follows a redirect, and sends the body there."""
        method = METHODS.get(op, "GET")
        response = self.begin(method, self.url_of(op, path, parameters)).response()
        if response.status != REDIRECT:
            return response
        if method == "GET":
            return self.begin(method, response.headers["location"]).response()
        exchange = self.begin(method, response.headers["location"], has_body=True)
        return exchange.send(chunked(body)).send([LAST_CHUNK]).response()

    def call(self, op: str, path: str, /, **parameters: str) -> Any:
        """The JSON of a request that must succeed."""
        return json.loads(self.request(op, path, **parameters).expect(200, f"{op} of {path}").body or "null")

    def change(self, op: str, path: str, /, **parameters: str) -> None:
        """A request that must return true."""
        expect(self.call(op, path, **parameters) == {"boolean": True}, f"{op} of {path} returns false")

    def location(self, op: str, path: str, /, **parameters: str) -> str:
        response = self.begin(METHODS.get(op, "GET"), self.url_of(op, path, parameters)).response()
        return response.expect(REDIRECT, f"{op} of {path}").headers["location"]

    def store(self, path: str, content: Content, /, **parameters: str) -> None:
        self.request("CREATE", path, content.blocks(), **parameters).expect(201, f"CREATE of {path}")

    def read(self, path: str) -> bytes:
        return self.request("OPEN", path).expect(200, f"OPEN of {path}").body

    def expect_content(self, path: str, content: Content) -> None:
        found = hash_of(self.begin("GET", self.location("OPEN", path)).stream())
        expect(found == content.hash(), f"{self.host} has other bytes for {path}")

    def status(self, path: str) -> Status:
        return dict(self.call("GETFILESTATUS", path)["FileStatus"])

    def exists(self, path: str) -> bool:
        response = self.request("GETFILESTATUS", path)
        expect(response.status in (200, 404), f"GETFILESTATUS of {path}: {response}")
        return response.status == 200

    def children(self, path: str) -> dict[str, Status]:
        return {it["pathSuffix"]: it for it in self.call("LISTSTATUS", path)["FileStatuses"]["FileStatus"]}

    def tree(self, path: str) -> dict[str, Status]:
        """Everything below a directory, by its whole path."""
        found = {}
        for name, status in self.children(path).items():
            child = f"{path.rstrip('/')}/{name}"
            found[child] = status
            if status["type"] == "DIRECTORY":
                found.update(self.tree(child))
        return found


def webhdfs(cluster: Cluster, node: str) -> WebHdfs:
    return WebHdfs(cluster.host(node), WEBHDFS_PORT, cluster.tls)

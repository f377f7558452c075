"""A small S3 client that never retries, so that a check sees every response and can pause in the middle of a body."""

import contextlib
import dataclasses
import enum
import hashlib
import hmac
import http.client
import random
import ssl
import time
import urllib.parse
from collections.abc import Iterable, Iterator, Mapping
from xml.etree import ElementTree

from tests.harness.checks import TIMEOUT_SECONDS, Failed, expect

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
REGION = "synod"
# Bodies are generated and hashed in blocks, so that hundreds can be under way at once.
BLOCK_BYTES = 256 * KIB
# The smallest part that another one may follow.
PART_BYTES_MIN = 5 * MIB
BROKEN = (OSError, http.client.HTTPException)

Fields = Mapping[str, str]


class Outcome(enum.Enum):
    DONE = enum.auto()
    NOT_DONE = enum.auto()
    UNKNOWN = enum.auto()


def hash_of(blocks: Iterable[bytes]) -> str:
    hasher = hashlib.blake2b(digest_size=16)
    for block in blocks:
        hasher.update(block)
    return hasher.hexdigest()


@dataclasses.dataclass(frozen=True)
class Content:
    """Random bytes that are generated whenever they are needed."""

    seed: str
    size: int

    def blocks(self) -> Iterator[bytes]:
        chance = random.Random(self.seed)
        return (chance.randbytes(min(BLOCK_BYTES, self.size - at)) for at in range(0, self.size, BLOCK_BYTES))

    def whole(self) -> bytes:
        return b"".join(self.blocks())

    def hash(self) -> str:
        return hash_of(self.blocks())


@dataclasses.dataclass(frozen=True)
class Response:
    """A whole response. Status 0 stands for a connection that failed."""

    status: int
    outcome: Outcome
    headers: Fields = dataclasses.field(default_factory=dict)
    body: bytes = b""

    def __str__(self) -> str:
        return f"{self.status} {self.body[:500]!r}"

    def texts(self, path: str) -> list[str]:
        """The texts of XML elements, such as `Contents/Key`."""
        return [it.text or "" for it in ElementTree.fromstring(self.body).iterfind("{*}" + path.replace("/", "/{*}"))]

    def is_unavailable(self) -> bool:
        """Whether a client would retry."""
        return self.status in (0, 503)

    def expect(self, status: int, what: str, code: str | None = None) -> "Response":
        expect(self.status == status and (code is None or self.texts("Code") == [code]),
               f"{what}: {self}, instead of {status} {code or ''}")
        return self


class Exchange:
    """A request whose head was sent, on a connection of its own."""

    def __init__(self, connection: http.client.HTTPConnection, method: str, target: str, headers: Fields) -> None:
        self.connection, self.is_connected = connection, False
        with contextlib.suppress(*BROKEN):
            connection.connect()
            self.is_connected = True
            connection.putrequest(method, target, skip_host=True, skip_accept_encoding=True)
            for name, value in headers.items():
                connection.putheader(name, value)
            connection.endheaders()

    def send(self, blocks: Iterable[bytes]) -> "Exchange":
        """Sends more of the body. If the node has closed the connection, its response says why."""
        with contextlib.suppress(*BROKEN):
            for block in blocks if self.is_connected else ():
                self.connection.send(block)
        return self

    def response(self) -> Response:
        if not self.is_connected:
            return Response(0, Outcome.NOT_DONE, body=b"cannot connect")
        try:
            with contextlib.closing(self.connection):
                return whole(self.connection.getresponse())
        except BROKEN as error:
            return Response(0, Outcome.UNKNOWN, body=repr(error).encode())

    def stream(self) -> Iterator[bytes]:
        """The blocks of a body with status 200. Fails if it breaks off."""
        try:
            with contextlib.closing(self.connection):
                response = self.connection.getresponse()
                if response.status != 200:
                    raise Failed(f"a download gets {whole(response)}")
                yield from iter(lambda: response.read(BLOCK_BYTES), b"")
                expect(not response.length, f"a download breaks off {response.length} bytes before its end")
        except BROKEN as error:
            raise Failed(f"a download breaks off: {error!r}") from error


def whole(response: http.client.HTTPResponse) -> Response:
    headers = {name.lower(): value for name, value in response.getheaders()}
    outcome = Outcome.DONE if response.status < 300 else Outcome.NOT_DONE
    is_unknown = headers.get("synod-outcome") == "unknown"
    return Response(response.status, Outcome.UNKNOWN if is_unknown else outcome, headers, response.read())


@dataclasses.dataclass(frozen=True)
class AccessKey:
    id: str
    secret: str = dataclasses.field(repr=False)


# Works while authentication is disabled.
ANY_KEY = AccessKey("any", "any secret")


@dataclasses.dataclass(frozen=True)
class Gateway:
    """The S3 port of a node. A name is `BUCKET` or `BUCKET/KEY`."""

    host: str
    port: int
    key: AccessKey
    tls: ssl.SSLContext | None = None

    def url(self) -> str:
        return f"{'https' if self.tls else 'http'}://{self.host}:{self.port}"

    def begin_unsigned(self, method: str, target: str, size: int = 0, headers: Fields | None = None) -> Exchange:
        connection = (http.client.HTTPSConnection(self.host, self.port, timeout=TIMEOUT_SECONDS, context=self.tls)
                      if self.tls else http.client.HTTPConnection(self.host, self.port, timeout=TIMEOUT_SECONDS))
        head = {"host": f"{self.host}:{self.port}", "content-length": str(size), **(headers or {})}
        return Exchange(connection, method, target, head)

    def begin(self, method: str, name: str, size: int = 0, query: Fields | None = None,
              headers: Fields | None = None) -> Exchange:
        """Sends the head of a request with Signature Version 4."""
        path = "/" + urllib.parse.quote(name)
        parameters = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        signed = dict(sorted({"host": f"{self.host}:{self.port}", "x-amz-content-sha256": "UNSIGNED-PAYLOAD",
                              "x-amz-date": now, **(headers or {})}.items()))
        lines = "".join(f"{name}:{value}\n" for name, value in signed.items())
        canonical = "\n".join([method, path, parameters, lines, ";".join(signed), "UNSIGNED-PAYLOAD"])
        scope = f"{now[:8]}/{REGION}/s3/aws4_request"
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(canonical.encode()).hexdigest()])
        signature = f"AWS4{self.key.secret}".encode()
        for part in [*scope.split("/"), text]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        authorization = (f"AWS4-HMAC-SHA256 Credential={self.key.id}/{scope}, SignedHeaders={';'.join(signed)}, "
                         f"Signature={signature.hex()}")
        target = f"{path}?{parameters}" if parameters else path
        return self.begin_unsigned(method, target, size, {**signed, "authorization": authorization})

    def request(self, method: str, name: str, body: bytes = b"", query: Fields | None = None,
                headers: Fields | None = None) -> Response:
        return self.begin(method, name, len(body), query, headers).send([body]).response()

    def put(self, name: str, content: Content) -> Response:
        return self.begin("PUT", name, content.size).send(content.blocks()).response()

    def store(self, name: str, content: Content) -> None:
        self.put(name, content).expect(200, f"a put of {name}")

    def delete(self, name: str) -> None:
        self.request("DELETE", name).expect(204, f"the deletion of {name}")

    def expect_content(self, name: str, content: Content) -> None:
        expect(hash_of(self.begin("GET", name).stream()) == content.hash(), f"{self.host} has other bytes for {name}")

    def expect_absent(self, name: str) -> None:
        self.request("GET", name).expect(404, f"a get of {name} at {self.host}", "NoSuchKey")

    def names(self, bucket: str, prefix: str = "") -> list[str]:
        """The keys of all pages of a listing."""
        names, query = [], {"list-type": "2", "prefix": prefix}
        while True:
            page = self.request("GET", bucket, query=query).expect(200, f"a listing of {bucket}")
            names += page.texts("Contents/Key")
            if page.texts("IsTruncated") == ["false"]:
                return names
            query["continuation-token"] = page.texts("NextContinuationToken")[0]

    def create_upload(self, name: str) -> Response:
        return self.request("POST", name, query={"uploads": ""})

    def put_part(self, name: str, upload: str, number: int, body: bytes) -> Response:
        return self.request("PUT", name, body, {"uploadId": upload, "partNumber": str(number)})

    def complete(self, name: str, upload: str, etags: list[str]) -> Response:
        parts = "".join(f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
                        for number, etag in enumerate(etags, 1))
        body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
        return self.request("POST", name, body.encode(), {"uploadId": upload})

    def put_in_parts(self, name: str, content: Content) -> Response:
        """Returns the response to the completion, or the failure that prevents it."""
        created, data, etags = self.create_upload(name), content.whole(), []
        if created.outcome != Outcome.DONE:
            return dataclasses.replace(created, outcome=Outcome.NOT_DONE)
        upload = created.texts("UploadId")[0]
        for number, start in enumerate(range(0, content.size, PART_BYTES_MIN), 1):
            part = self.put_part(name, upload, number, data[start:start + PART_BYTES_MIN])
            if part.outcome != Outcome.DONE:
                return dataclasses.replace(part, outcome=Outcome.NOT_DONE)
            etags.append(part.headers["etag"])
        return self.complete(name, upload, etags)

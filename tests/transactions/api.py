"""A client of the JSON gateway for commits and keys. It never retries, so that a check sees every response."""

import base64
import dataclasses
import enum
import http.client
import json
import ssl
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from tests.harness.checks import Failed, expect
from tests.harness.cluster import BUCKET
from tests.harness.s3 import BROKEN

# Longer than a node waits before it gives a request up.
RESPONSE_SECONDS = 30
COMMIT_PATH = "/v3/synod/transactions/commit"
OUTCOME_HEADER = "Grpc-Metadata-Synod-Outcome"
# The name of the default key space in requests.
DEFAULT = ""


class Key(NamedTuple):
    key_space: str
    name: str


class Outcome(enum.Enum):
    COMMITTED = "committed"
    # A condition did not hold, or the id was aborted.
    FAILED = "failed"
    REFUSED = "refused"
    UNKNOWN = "unknown"


class NoResult(Failed):
    """A request has ended with an error. Status 0 stands for a connection that failed."""

    def __init__(self, outcome: Outcome, status: int, message: str) -> None:
        super().__init__(f"{outcome.value}, status {status}: {message}")
        self.outcome, self.status = outcome, status

    def is_lasting(self) -> bool:
        """Whether a retry would get the same error."""
        return self.status in (400, 401, 403, 404, 501)


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def decoded(text: str) -> str:
    return base64.b64decode(text).decode()


@dataclasses.dataclass(frozen=True)
class Commit:
    puts: Mapping[Key, str]
    # The value that each key must have.
    conditions: Mapping[Key, str] = dataclasses.field(default_factory=dict)
    # The new name of each file in `BUCKET`.
    renames: Mapping[str, str] = dataclasses.field(default_factory=dict)
    id: str = ""
    is_three_phase: bool = False
    # By key space.
    tokens: Mapping[str, str] = dataclasses.field(default_factory=dict)

    def body(self) -> dict[str, Any]:
        puts = [{"put": {"key_space": key.key_space, "key": encoded(key.name), "value": encoded(value)}}
                for key, value in self.puts.items()]
        renames = [{"rename_file": {"source": {"bucket": BUCKET, "key": source},
                                    "target": {"bucket": BUCKET, "key": target}}}
                   for source, target in self.renames.items()]
        conditions = [{"key_space": key.key_space,
                       "compare": {"key": encoded(key.name), "target": "VALUE", "value": encoded(value)}}
                      for key, value in self.conditions.items()]
        return {"conditions": conditions, "operations": [*puts, *renames], "id": self.id,
                "protocol": "THREE_PHASE" if self.is_three_phase else "TWO_PHASE",
                "credentials": [{"key_space": name, "token": token} for name, token in self.tokens.items()]}


def result_of(status: int, outcome_header: str | None, body: bytes) -> Any:
    if status != 200:
        outcome = Outcome.REFUSED if outcome_header == "refused" else Outcome.UNKNOWN
        raise NoResult(outcome, status, body.decode(errors="replace"))
    # A stream, such as a renewal of a lease, has a line for each message. A node that stops adds one with an error.
    first, *others = body.splitlines()
    assert all("error" in json.loads(it) for it in others), f"one request has several responses: {body!r}"
    return json.loads(first)


def outcome_of(result: Any) -> Outcome:
    return Outcome.COMMITTED if result.get("committed") else Outcome.FAILED


class Connection:
    """One connection to a port of a node, which is opened when it is needed."""

    def __init__(self, host: str, port: int, seconds: float = RESPONSE_SECONDS, token: str = "",
                 tls: ssl.SSLContext | None = None) -> None:
        self.http = (http.client.HTTPSConnection(host, port, timeout=seconds, context=tls) if tls
                     else http.client.HTTPConnection(host, port, timeout=seconds))
        self.headers = {"Authorization": token} if token else {}

    def exchange(self, method: str, path: str, body: bytes | None = None) -> tuple[int, str | None, bytes]:
        outcome = Outcome.REFUSED
        try:
            if self.http.sock is None:
                self.http.connect()
            outcome = Outcome.UNKNOWN
            self.http.request(method, path, body, self.headers)
            response = self.http.getresponse()
            return response.status, response.getheader(OUTCOME_HEADER), response.read()
        except BROKEN as error:
            self.http.close()
            raise NoResult(outcome, 0, repr(error)) from error

    def post(self, path: str, body: Mapping[str, Any]) -> Any:
        return result_of(*self.exchange("POST", path, json.dumps(body).encode()))

    def commit(self, commit: Commit) -> Outcome:
        return outcome_of(self.post(COMMIT_PATH, commit.body()))

    def read(self, keys: Sequence[Key]) -> dict[Key, str]:
        """Those of the keys that exist, as of one moment."""
        asked = [{"key_space": key.key_space, "key": encoded(key.name)} for key in keys]
        results = self.post("/v3/synod/transactions/read", {"keys": asked})["results"]
        return {key: decoded(it["kv"]["value"]) for key, it in zip(keys, results, strict=True) if "kv" in it}

    def log_in(self, key_space: str, user: tuple[str, str]) -> str:
        body = {"key_space": key_space, "name": user[0], "password": user[1]}
        return str(self.post("/v3/synod/transactions/authenticate", body)["token"])

    def range(self, prefix: str) -> dict[str, str]:
        """The keys of this port that begin with `prefix`, which must end with a slash."""
        found = self.post("/v3/kv/range", {"key": encoded(prefix), "range_end": encoded(prefix[:-1] + "0")})
        return {decoded(it["key"]): decoded(it["value"]) for it in found.get("kvs", [])}

    def revision(self, key: str) -> int:
        """Reads a key of this port linearizably, and returns the revision of the key space."""
        return int(self.post("/v3/kv/range", {"key": encoded(key)})["header"]["revision"])

    def metrics(self) -> dict[str, float]:
        status, _, page = self.exchange("GET", "/metrics")
        expect(status == 200, f"/metrics has status {status}")
        samples = (line.rsplit(" ", 1) for line in page.decode().splitlines() if not line.startswith("#"))
        return {name: float(value) for name, value in samples}

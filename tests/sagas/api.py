"""dtm's API, without a library."""

import base64
import dataclasses
import http.client
import json
import ssl
import urllib.parse
import urllib.request
from typing import Any

from tests.harness.checks import eventually, expect

# Stands for the status of a request without a response.
NO_RESPONSE = 0
RESPONSE_SECONDS = 30


def send(url: str, body: Any = None, headers: dict[str, str] | None = None,
         tls: ssl.SSLContext | None = None, seconds: float = RESPONSE_SECONDS) -> tuple[int, str]:
    """Posts a body, which is sent as JSON unless it is bytes; without one, gets."""
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    opener = urllib.request.OpenerDirector()
    for handler in (urllib.request.HTTPHandler(), *([urllib.request.HTTPSHandler(context=tls)] if tls else [])):
        opener.add_handler(handler)
    try:
        with opener.open(urllib.request.Request(url, data, headers or {}), timeout=seconds) as response:
            return response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        return NO_RESPONSE, str(error)


def saga(gid: str, service: str, *actions: str, **options: Any) -> dict[str, Any]:
    steps = [{"action": f"{service}/{it}", "compensate": f"{service}/undo"} for it in actions]
    return {"gid": gid, "trans_type": "saga", "steps": steps, "payloads": ["{}"] * len(steps), **options}


@dataclasses.dataclass(frozen=True)
class Coordinator:
    base: str
    tls: ssl.SSLContext | None = None
    token: str = ""
    seconds: float = RESPONSE_SECONDS

    def send(self, operation: str, body: Any = None, **headers: str) -> tuple[int, str]:
        if self.token:
            headers["Authorization"] = f"Basic {base64.b64encode(self.token.encode()).decode()}"
        return send(f"{self.base}/{operation}", body, headers, self.tls, self.seconds)

    def expect(self, status: int, operation: str, body: Any = None, text: str = "", **headers: str) -> str:
        found = self.send(operation, body, **headers)
        expect(found[0] == status and text in found[1], f"{operation} {str(body)[:300]}: not {status} {text}: {found}")
        return found[1]

    def query(self, gid: str) -> Any:
        return json.loads(self.expect(200, f"query?{urllib.parse.urlencode({'gid': gid})}"))

    def status(self, gid: str) -> str | None:
        found = self.query(gid)["transaction"]
        return str(found["status"]) if found else None

    def await_status(self, gid: str, *wanted: str | None) -> None:
        eventually(lambda: expect(self.status(gid) in wanted, f"{gid} is not {wanted}: {self.query(gid)}"))

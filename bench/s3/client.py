"""A small S3 client, for the requests that `synod bench` does not send."""

import hashlib
import hmac
import http.client
import re
import time
import urllib.parse

# Garage demands this form of a key. The servers listen on loopback only.
KEY_ID = "GK" + "0" * 24
SECRET = "1" * 64
REGION = "us-east-1"
BUCKET = "synod-bench"
# Only ends requests that hang.
TIMEOUT_SECONDS = 600


class Refused(Exception):
    """The server returned an error."""


class Client:
    """One connection to an endpoint."""

    def __init__(self, endpoint: str, bucket: str = BUCKET) -> None:
        self.endpoint, self.bucket = endpoint, bucket
        self.connection = http.client.HTTPConnection(endpoint, timeout=TIMEOUT_SECONDS)

    def call(self, method: str, key: str = "", query: dict[str, str] | None = None, body: bytes = b"") -> str:
        """Sends a request to an object, or without a key to the bucket. Returns the body of the response."""
        path = urllib.parse.quote(f"/{self.bucket}/{key}" if key else f"/{self.bucket}")
        encoded = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        headers = signed_headers(method, self.endpoint, path, encoded)
        self.connection.request(method, f"{path}?{encoded}" if encoded else path, body, headers)
        response = self.connection.getresponse()
        text = response.read().decode(errors="replace")
        if response.status >= 300:
            raise Refused(f"{method} {path}: {response.status} {text!r}")
        return text


def signed_headers(method: str, host: str, path: str, query: str) -> dict[str, str]:
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    scope = f"{now[:8]}/{REGION}/s3/aws4_request"
    headers = {"host": host, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", "x-amz-date": now}
    names, lines = ";".join(headers), "".join(f"{name}:{value}\n" for name, value in headers.items())
    request = "\n".join((method, path, query, lines, names, "UNSIGNED-PAYLOAD"))
    text = "\n".join(("AWS4-HMAC-SHA256", now, scope, hashlib.sha256(request.encode()).hexdigest()))
    signature = f"AWS4{SECRET}".encode()
    for part in (*scope.split("/"), text):
        signature = hmac.digest(signature, part.encode(), "sha256")
    fields = f"Credential={KEY_ID}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
    return {**headers, "authorization": f"AWS4-HMAC-SHA256 {fields}"}


def texts(document: str, name: str) -> list[str]:
    """Returns the texts of all elements with this name. They must need no escapes."""
    return re.findall(f"<{name}>([^<]*)</{name}>", document)

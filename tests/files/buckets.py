"""The settings and versions of buckets, as requests of the small client."""

import base64
import dataclasses
import hashlib
import hmac
import json
import time
from collections.abc import Mapping
from xml.etree import ElementTree

from tests.harness.cluster import DAY_SECONDS
from tests.harness.s3 import MIB, Fields, Gateway, Response

ENCRYPTED = {"x-amz-server-side-encryption": "AES256"}
BYPASS = {"x-amz-bypass-governance-retention": "true"}
ROOTS = {"versioning": "VersioningConfiguration", "lifecycle": "LifecycleConfiguration", "tagging": "Tagging",
         "encryption": "ServerSideEncryptionConfiguration", "object-lock": "ObjectLockConfiguration",
         "retention": "Retention", "legal-hold": "LegalHold", "cors": "CORSConfiguration"}
ABORT_UPLOADS = ("<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation>"
                 "</AbortIncompleteMultipartUpload>")
BY_DEFAULT = ("<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>"
              "</ApplyServerSideEncryptionByDefault></Rule>")


def customer_key(seed: str) -> Fields:
    key, start = hashlib.sha256(seed.encode()).digest(), "x-amz-server-side-encryption-customer"
    return {f"{start}-algorithm": "AES256", f"{start}-key": base64.b64encode(key).decode(),
            f"{start}-key-md5": base64.b64encode(hashlib.md5(key).digest()).decode()}


def in_days(days: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + days * DAY_SECONDS))


def locked(mode: str, days: float) -> Fields:
    return {"x-amz-object-lock-mode": mode, "x-amz-object-lock-retain-until-date": in_days(days)}


def rule(selected: str, action: str) -> str:
    return f"<Rule><Status>Enabled</Status><Filter>{selected}</Filter>{action}</Rule>"


def expiry(days: int) -> str:
    """The actions that leave nothing of an object, in two steps if it has versions."""
    return (f"<Expiration><Days>{days}</Days></Expiration><NoncurrentVersionExpiration><NoncurrentDays>{days}"
            "</NoncurrentDays></NoncurrentVersionExpiration>")


def statement(effect: str, user: str, action: str, resource: str) -> dict[str, object]:
    return {"Effect": effect, "Principal": {"AWS": user}, "Action": action, "Resource": f"arn:aws:s3:::{resource}"}


def conditional(plain: dict[str, object], condition: Mapping[str, object]) -> dict[str, object]:
    return {**plain, "Condition": condition}


@dataclasses.dataclass(frozen=True)
class Version:
    key: str
    id: str
    # Empty for a delete marker.
    etag: str


@dataclasses.dataclass(frozen=True)
class Bucket:
    """A bucket as one user sees it at one node."""

    gateway: Gateway
    name: str

    def create(self, has_lock: bool = False) -> "Bucket":
        headers = {"x-amz-bucket-object-lock-enabled": "true"} if has_lock else {}
        self.gateway.request("PUT", self.name, headers=headers).expect(200, f"creating {self.name}")
        return self

    def request(self, method: str, key: str = "", body: bytes = b"", headers: Fields | None = None,
                **query: str) -> Response:
        return self.gateway.request(method, f"{self.name}/{key}" if key else self.name, body, query, headers)

    def put(self, key: str, body: bytes, headers: Fields | None = None) -> str:
        """Returns the id of the version."""
        response = self.request("PUT", key, body, headers).expect(200, f"a put of {key}")
        return response.headers.get("x-amz-version-id", "null")

    def get(self, key: str, headers: Fields | None = None, **query: str) -> bytes:
        return self.request("GET", key, b"", headers, **query).expect(200, f"a get of {key} {query}").body

    def get_anonymously(self, key: str) -> Response:
        return self.gateway.begin_unsigned("GET", f"/{self.name}/{key}").response()

    def try_set(self, setting: str, content: str, key: str = "", headers: Fields | None = None) -> Response:
        body = f"<{ROOTS[setting]}>{content}</{ROOTS[setting]}>".encode()
        return self.request("PUT", key, body, headers, **{setting: ""})

    def set(self, setting: str, content: str, key: str = "") -> None:
        self.try_set(setting, content, key).expect(200, f"setting {setting}")

    def set_versioning(self, status: str = "Enabled") -> None:
        self.set("versioning", f"<Status>{status}</Status>")

    def try_policy(self, *statements: dict[str, object]) -> Response:
        return self.request("PUT", body=json.dumps({"Statement": statements}).encode(), policy="")

    def publish(self, prefix: str) -> None:
        self.request("DELETE", publicAccessBlock="").expect(204, "lifting the block")
        self.try_policy(statement("Allow", "*", "s3:GetObject", f"{self.name}/{prefix}*")).expect(204, "a policy")

    def versions(self, prefix: str = "", page: int = 1000) -> list[Version]:
        found, query = [], {"versions": "", "prefix": prefix, "max-keys": str(page)}
        while True:
            response = self.gateway.request("GET", self.name, query=query).expect(200, "a listing of versions")
            found += [Version(*(it.findtext("{*}" + name, "") for name in ("Key", "VersionId", "ETag")))
                      for it in ElementTree.fromstring(response.body) if it.tag.endswith(("}Version", "}DeleteMarker"))]
            if response.texts("IsTruncated") == ["false"]:
                return found
            query |= {"key-marker": response.texts("NextKeyMarker")[0],
                      "version-id-marker": response.texts("NextVersionIdMarker")[0]}

    def describe(self) -> dict[object, object]:
        """All settings and versions, with what a client can read of each without a customer's key."""
        # The expiration follows from the rules, and release 0.4 does not send it.
        left_out = ("x-amz-request-id", "x-amz-expiration")

        def shown(response: Response) -> object:
            headers = {name: value for name, value in response.headers.items()
                       if name.startswith(("x-amz-", "etag", "last-")) and name not in left_out}
            return (headers, hashlib.md5(response.body).hexdigest()) if response.status == 200 else response.status

        settings = ("versioning", "lifecycle", "tagging", "encryption", "object-lock", "policy", "publicAccessBlock")
        found: dict[object, object] = {it: shown(self.request("GET", "", b"", None, **{it: ""})) for it in settings}
        for at, it in enumerate(self.versions()):
            queries = ({"versionId": it.id, **more} for more in ({}, {"tagging": ""}, {"acl": ""}))
            found[it] = at, [shown(self.request("GET", it.key, b"", None, **query)) for query in queries]
        return found


def post(bucket: Bucket, fields: Fields, file: bytes, days: float = 1, prefix: str = "forms/") -> Response:
    """Sends a form that allows 2 bytes to 1 MiB below a prefix."""
    conditions = [{"bucket": bucket.name}, ["starts-with", "$key", prefix], ["content-length-range", 2, MIB]]
    policy = base64.b64encode(json.dumps({"expiration": in_days(days), "conditions": conditions}).encode())
    signature = base64.b64encode(hmac.digest(bucket.gateway.key.secret.encode(), policy, "sha1"))
    signed = {"key": "forms/${filename}", "AWSAccessKeyId": bucket.gateway.key.id, "policy": policy.decode(),
              "signature": signature.decode(), **fields}
    part = '--end\r\nContent-Disposition: form-data; name="{}"{}\r\n\r\n'
    text = "".join(f"{part.format(name, '')}{value}\r\n" for name, value in signed.items())
    body = (text + part.format("file", '; filename="ä b"')).encode() + file + b"\r\n--end--\r\n"
    headers = {"content-type": "multipart/form-data; boundary=end"}
    return bucket.gateway.begin_unsigned("POST", f"/{bucket.name}", len(body), headers).send([body]).response()

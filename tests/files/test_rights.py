"""Rights to files, presigned URLs and CORS, with and without TLS."""

import dataclasses
import json
import time
import urllib.parse
from collections.abc import Iterator

from tests.files.clients import Aws, Library, tool
from tests.files.disk import copies, mark_of
from tests.harness.checks import Failed, eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, AccessKey, Content, Fields, Gateway, Response, hash_of

SMALL = Content("small", 5 * KIB)
PAGE, OTHER_PAGE = "https://app.example.org", "https://other.example.org"


def secured(run: Run) -> Iterator[bool]:
    for has_tls in (False, True):
        yield has_tls
        run.say(f"{'with' if has_tls else 'without'} TLS: ok")


def add_user(cluster: Cluster, name: str, *right: str) -> Gateway:
    """Adds a user with a role of the same name. Returns n1, with a key of that user."""
    cluster.run("user", "add", name, "--new-password-file=root-password")
    cluster.run("role", "add", name)
    cluster.run("role", "grant-permission", name, *right)
    cluster.run("user", "grant-role", name, name)
    return cluster.gateway("n1", cluster.create_key(name))


def expect_no_access(gateway: Gateway, key: str, code: str = "AccessDenied") -> None:
    name = f"{BUCKET}/{key}"
    for what, response in {
        "get": gateway.request("GET", name),
        "put": gateway.put(name, SMALL),
        "delete": gateway.request("DELETE", name),
        "upload": gateway.create_upload(name),
        "copy": gateway.request("PUT", f"{BUCKET}/ann/stolen", headers={"x-amz-copy-source": name}),
        "listing": gateway.request("GET", BUCKET, query={"list-type": "2"}),
        "new bucket": gateway.request("PUT", "another"),
        "deletion of the bucket": gateway.request("DELETE", BUCKET),
    }.items():
        response.expect(403, f"a {what} without the right", code)


def check_limits(cluster: Cluster) -> None:
    root = cluster.gateway("n1")
    root.store(f"{BUCKET}/secret", SMALL)
    ann = add_user(cluster, "ann", "readwrite", f"--files={BUCKET}/ann/")
    ann.store(f"{BUCKET}/ann/own", SMALL)
    ann.expect_content(f"{BUCKET}/ann/own", SMALL)
    expect(ann.names(BUCKET, "ann/") == ["ann/own"], "ann cannot list her files")
    expect_no_access(ann, "secret")
    expect_no_access(ann, "anna")
    expect_no_access(add_user(cluster, "keys", "readwrite", "--all"), "secret")
    expect_no_access(dataclasses.replace(root, key=AccessKey(root.key.id, "wrong")), "secret", "SignatureDoesNotMatch")
    expect_no_access(dataclasses.replace(root, key=AccessKey("unknown", "wrong")), "secret", "InvalidAccessKeyId")
    root.begin_unsigned("GET", f"/{BUCKET}/secret").response().expect(403, "a get without a signature")
    reader = add_user(cluster, "reader", "read", "--files=*")
    reader.expect_content(f"{BUCKET}/secret", SMALL)
    reader.put(f"{BUCKET}/secret", SMALL).expect(403, "a put with the right to read")
    password = (cluster.directory / "root-password").read_text().strip()
    cluster.run("put", "key", "value", user=("keys", password))
    cluster.is_refused("files", "get", f"{BUCKET}/secret", "-", user=("keys", password))
    cluster.is_refused("get", "key", user=("reader", password))
    expect(root.names(BUCKET) == ["ann/own", "secret"], f"refused requests have left {root.names(BUCKET)}")


def check_withdrawals(cluster: Cluster) -> None:
    root, right = cluster.gateway("n1"), f"--files={BUCKET}"
    # The node that is told knows at once, and stops the body. Otherwise it must refuse the commit.
    for user, told, sent_first in (("early", "n1", 5 * MIB), ("late", "n2", 16 * MIB - 1), ("keyless", "n1", 5 * MIB)):
        gateway, name, content = add_user(cluster, user, "write", right), f"{BUCKET}/{user}", Content(user, 16 * MIB)
        body = content.whole()
        upload = gateway.begin("PUT", name, len(body)).send([body[:sent_first]])
        eventually(lambda: expect(mark_of(content) in copies(cluster.directory / "n2"), "the upload has not begun"))
        words = ("user", "key", "delete", gateway.key.id) if user == "keyless" else (
            "role", "revoke-permission", user, right)
        cluster.run(*words, at=told)
        rest = body[sent_first:] if user == "late" else body[sent_first:12 * MIB]
        upload.send([rest]).response().expect(403, f"an upload after `synod {' '.join(words)}` at {told}")
        root.expect_absent(name)

    gateway, name = add_user(cluster, "parts", "readwrite", right), f"{BUCKET}/parts"
    upload_id = gateway.create_upload(name).texts("UploadId")[0]
    etag = gateway.put_part(name, upload_id, 1, b"part").expect(200, "a part").headers["etag"]
    root.store(f"{BUCKET}/large", Content("large", 48 * MIB))
    download = gateway.begin("GET", f"{BUCKET}/large").stream()
    next(download)
    cluster.run("user", "revoke-role", "parts", "parts", at="n1")
    gateway.complete(name, upload_id, [etag]).expect(403, "a completion after the right was withdrawn")
    root.expect_absent(name)
    try:
        hash_of(download)
    except Failed:
        return
    raise Failed("a download goes on after its right was withdrawn")


def test_rights(run: Run) -> None:
    """Users reach only their files, a right to keys gives none, and a withdrawn right stops an upload."""
    for has_tls in secured(run):
        with run.cluster(has_tls=has_tls) as cluster:
            cluster.enable_authentication()
            check_limits(cluster)
            check_withdrawals(cluster)


def follow(gateway: Gateway, method: str, url: str, body: bytes = b"", headers: Fields | None = None) -> Response:
    """Sends a request as a browser would."""
    expect(url.startswith(gateway.url() + "/"), f"the URL leads elsewhere: {url}")
    return gateway.begin_unsigned(method, url.removeprefix(gateway.url()), len(body), headers).send([body]).response()


def check_links(library: Library, key: str) -> None:
    gateway, name, body = library.gateway, f"{BUCKET}/{key}", Content(key, MIB).whole()
    brief = library.call("presign", "GET", BUCKET, key, 1, {})
    expired = time.monotonic() + 3
    put = library.call("presign", "PUT", BUCKET, key, 600, {})
    follow(gateway, "PUT", put, body).expect(200, "a presigned put")
    get = library.call("presign", "GET", BUCKET, key, 600, {"ResponseContentDisposition": 'attachment; filename="a b"'})
    found = follow(gateway, "GET", get).expect(200, "a presigned get")
    expect(found.body == body and found.headers["content-disposition"] == 'attachment; filename="a b"',
           f"a presigned get has other bytes, or the headers {found.headers}")
    other_key = urllib.parse.urlsplit(put)._replace(path=f"/{BUCKET}/other").geturl()
    for what, response in {
        "another method": follow(gateway, "DELETE", put),
        "another key": follow(gateway, "PUT", other_key, b"stolen"),
        "a longer life": follow(gateway, "GET", get.replace("X-Amz-Expires=600", "X-Amz-Expires=6000")),
        "an added header": follow(gateway, "PUT", put, headers={"x-amz-copy-source": urllib.parse.quote(name)}),
    }.items():
        response.expect(403, f"a presigned URL with {what}")
    time.sleep(max(0, expired - time.monotonic()))
    follow(gateway, "GET", brief).expect(403, "an expired URL", "AccessDenied")
    gateway.expect_content(name, Content(key, MIB))


def check_cors(library: Library) -> None:
    aws, gateway = Aws(library.cluster, "n2"), library.gateway
    url = library.call("presign", "PUT", BUCKET, "from a page", 600, {})

    def preflight(origin: str, method: str = "PUT") -> Response:
        asked = {"access-control-request-method": method, "access-control-request-headers": "content-type"}
        return follow(gateway, "OPTIONS", url, headers={"origin": origin, **asked})

    preflight(PAGE).expect(403, "a preflight request without rules")
    rule = {"AllowedOrigins": [PAGE], "AllowedMethods": ["GET", "PUT"], "AllowedHeaders": ["*"],
            "ExposeHeaders": ["ETag"]}
    aws.run("s3api", "put-bucket-cors", f"--bucket={BUCKET}", "--cors-configuration", json.dumps({"CORSRules": [rule]}))
    stored = json.loads(aws.run("s3api", "get-bucket-cors", f"--bucket={BUCKET}"))
    expect(stored["CORSRules"] == [rule], f"the rules come back as {stored}")
    allowed = preflight(PAGE).expect(200, "a preflight request").headers
    expect((allowed.get("access-control-allow-origin"), allowed.get("access-control-allow-headers"))
           == (PAGE, "content-type") and "PUT" in allowed["access-control-allow-methods"], f"a page gets {allowed}")
    preflight(OTHER_PAGE).expect(403, "a preflight request of another page")
    preflight(PAGE, "DELETE").expect(403, "a preflight request for another method")
    put = follow(gateway, "PUT", url, b"photo", {"origin": PAGE, "content-type": "image/png"}).expect(200, "a put")
    expect((put.headers.get("access-control-allow-origin"), put.headers.get("access-control-expose-headers"))
           == (PAGE, "ETag"), f"a page cannot read its response: {put.headers}")
    other = follow(gateway, "PUT", url, b"photo", {"origin": OTHER_PAGE})
    expect("access-control-allow-origin" not in other.headers, f"another page can read its response: {other.headers}")
    aws.run("s3api", "delete-bucket-cors", f"--bucket={BUCKET}")
    preflight(PAGE).expect(403, "a preflight request after the rules were deleted")


def test_links(run: Run) -> None:
    """URLs that SDKs presign allow what was signed and nothing else, also to web pages that CORS rules name."""
    for has_tls in secured(run):
        with run.cluster(has_tls=has_tls) as cluster:
            cluster.enable_authentication()
            for name in ("boto3", "boto3-1.26", "aws-js"):
                with tool(name, cluster, "n1") as library:
                    assert isinstance(library, Library)
                    check_links(library, f"{name}/ü + 100%")
                    if name == "aws-js":
                        check_cors(library)

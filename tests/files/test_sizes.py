"""A guard treats an object in parts as it treats a single put or copy."""

import hashlib

from tests.files.buckets import BY_DEFAULT, Bucket
from tests.files.clients import Aws
from tests.harness.checks import expect
from tests.harness.cluster import BUCKET, FREE_SOON
from tests.harness.run import Run
from tests.harness.s3 import MIB, Content

HEADER = "x-amz-server-side-encryption"


def test_copies_stay_encrypted(run: Run) -> None:
    """A copy in parts is encrypted without asking for it, also if other parts came before its encrypted source."""
    with run.cluster(FREE_SOON, has_master_key=True) as cluster:
        gateway = cluster.gateway("n1")
        sealed, plain = Bucket(gateway, "sealed").create(), Bucket(cluster.gateway("n2"), BUCKET)
        sealed.set("encryption", BY_DEFAULT)
        contents = {"small": b"text", "large": Content("large", 17 * MIB).whole()}
        for key, content in contents.items():
            sealed.put(key, content)
        Aws(cluster, "n1").run("s3", "sync", "s3://sealed", f"s3://{BUCKET}")

        name, first = f"{BUCKET}/joined", Content("first", 5 * MIB).whole()
        contents["joined"] = first + contents["small"]
        upload = gateway.create_upload(name).texts("UploadId")[0]
        gateway.put_part(name, upload, 1, first).expect(200, "a plain part")
        copied = plain.request("PUT", "joined", b"", {"x-amz-copy-source": "sealed/small"}, uploadId=upload,
                               partNumber="2")
        etags = [hashlib.md5(first).hexdigest(), *copied.expect(200, "a copied part").texts("ETag")]
        gateway.complete(name, upload, etags).expect(200, "the completion")

        for key, content in contents.items():
            found = plain.request("GET", key).expect(200, f"a get of {key}")
            expect(found.body == content and HEADER in found.headers, f"{key} differs, or is not encrypted")
        cluster.expect_clean()


def test_replacement_fits_quota(run: Run) -> None:
    """An upload in parts may replace an object wherever a put may, and gets no more room than that."""
    with run.cluster(size=1) as cluster:
        gateway = cluster.gateway("n1")
        cluster.run("files", "bucket", BUCKET, "--quota=12MiB")
        gateway.store(f"{BUCKET}/file", Content("old", 10 * MIB))
        gateway.put_in_parts(f"{BUCKET}/file", Content("new", 11 * MIB)).expect(200, "a replacement")
        for key, size in (("other", 2 * MIB), ("file", 13 * MIB)):
            upload = gateway.create_upload(f"{BUCKET}/{key}").texts("UploadId")[0]
            head = gateway.begin("PUT", f"{BUCKET}/{key}", size, {"uploadId": upload, "partNumber": "1"})
            head.response().expect(403, f"a part of {key}", "QuotaExceeded")

        name, content = f"{BUCKET}/file", Content("third", 10 * MIB).whole()
        upload = gateway.create_upload(name).texts("UploadId")[0]
        part = gateway.request("PUT", name, content, query={"uploadId": upload, "partNumber": "1"})
        part.expect(200, "a part in the room of the object")
        cluster.run("files", "mv", name, f"{BUCKET}/renamed")
        etags = [hashlib.md5(content).hexdigest()]
        gateway.complete(name, upload, etags).expect(403, "a completion that frees nothing", "QuotaExceeded")
        gateway.delete(f"{BUCKET}/renamed")
        for what in ("a completion that fits", "its repetition"):
            gateway.complete(name, upload, etags).expect(200, what)

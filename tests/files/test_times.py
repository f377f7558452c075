"""An object has one time in all of S3's calls, and a new one when its name gets other contents."""

import datetime
import email.utils
from collections.abc import Callable

from tests.files.buckets import Bucket
from tests.hadoop.webhdfs import webhdfs
from tests.harness.checks import expect
from tests.harness.cluster import BUCKET
from tests.harness.run import Run


def time_of(bucket: Bucket, key: str) -> str:
    """As in a header, if all calls agree on it."""
    header = bucket.request("HEAD", key).expect(200, f"a head of {key}").headers["last-modified"]
    attributes = bucket.request("GET", key, b"", {"x-amz-object-attributes": "ETag"}, attributes="")
    listed = [*bucket.request("GET", prefix=key).texts("Contents/LastModified"),
              bucket.request("GET", prefix=key, versions="").texts("Version/LastModified")[0]]
    times = {*map(datetime.datetime.fromisoformat, listed),
             *map(email.utils.parsedate_to_datetime, (header, attributes.headers["last-modified"]))}
    expect(len(times) == 1, f"{key} has the times {times}")
    return header


def test_times(run: Run) -> None:
    """After each kind of rename, `If-Modified-Since` gets the contents, and WebHDFS still shows the old time."""
    with run.cluster("--test-cluster", size=1, ports=("s3", "webhdfs")) as cluster:
        bucket, web = Bucket(cluster.gateway("n1"), BUCKET), webhdfs(cluster, "n1")
        renames: list[Callable[[str, str], object]] = [
            lambda old, new: cluster.run("files", "mv", f"{old}/file", f"{new}/file"),
            lambda old, new: cluster.run("files", "mv", "-r", old, new),
            lambda old, new: cluster.run("txn", f"--then=mv s3://{old}/file s3://{new}/file"),
            lambda old, new: web.change("RENAME", f"/{old}", destination=f"/{new}"),
        ]
        bucket.put("0/file", b"text")
        written_ms = web.status(f"/{BUCKET}/0/file")["modificationTime"]
        for number, rename in enumerate(renames):
            seen = time_of(bucket, f"{number}/file")
            cluster.run("cluster", "clock", "step", "1m")
            rename(f"{BUCKET}/{number}", f"{BUCKET}/{number + 1}")
            key = f"{number + 1}/file"
            bucket.get(key, {"if-modified-since": seen})
            bucket.request("GET", key, b"", {"if-modified-since": time_of(bucket, key)}).expect(304, "its own time")
            expect(web.status(f"/{BUCKET}/{key}")["modificationTime"] == written_ms, "WebHDFS shows another time")
        copied = bucket.request("PUT", "copy", b"", {"x-amz-copy-source": f"{BUCKET}/{key}"})
        reported = datetime.datetime.fromisoformat(copied.texts("LastModified")[0])
        expect(reported == email.utils.parsedate_to_datetime(time_of(bucket, "copy")), f"a copy reports {reported}")

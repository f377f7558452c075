"""Appends through WebHDFS."""

import pytest

from tests.hadoop.java import BUILD, SOURCES
from tests.hadoop.webhdfs import LAST_CHUNK, chunked, expect_exception, webhdfs
from tests.harness.checks import expect
from tests.harness.cluster import BUCKET, FREE_SOON
from tests.harness.installs import python_packages
from tests.harness.processes import clean_environment, output_of
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content


@pytest.mark.smoke
def test_appends(run: Run) -> None:
    """Appended bytes appear at the close, all or none, for S3 too, and a backup has them."""
    with run.cluster(FREE_SOON, ports=("s3", "webhdfs")) as cluster:
        web, path, whole = webhdfs(cluster, "n1"), f"/{BUCKET}/file", b""
        expect_exception(web.request("APPEND", path, [b"text"]), 404, "FileNotFoundException", "an absent file")
        web.store(path, Content("", 0))
        for size in (0, 10, 4 * KIB, 300 * KIB, 1, 9 * MIB, 5):
            whole += (more := Content(str(size), size).whole())
            web.request("APPEND", path, [more]).expect(200, f"an append of {size} bytes")
            expect(cluster.gateway("n2").request("GET", path[1:]).body == whole, f"S3 lacks the append of {size} bytes")
        broken, late = (web.begin("POST", web.location("APPEND", path), has_body=True).send(chunked([bytes(9 * MIB)]))
                        for _ in range(2))
        expect(web.read(path) == whole, "an open append is visible")
        broken.connection.close()
        web.request("APPEND", path, [b"first"]).expect(200, "an append beside another one")
        late.send([LAST_CHUNK]).response().expect(403, "an append to a file that has changed")
        cluster.run("backup", "create", "backups")
        web.change("DELETE", path)
        cluster.run("backup", "restore", "backups", "--files", f"--only={BUCKET}")
        expect(web.read(path) == whole + b"first", "the file has other bytes")
        cluster.expect_clean()


def test_pandas(run: Run) -> None:
    """pandas writes, replaces and reads a table over `webhdfs://`, with TLS and a user."""
    python = python_packages(BUILD / "pandas", SOURCES / "pandas.txt") / "python"
    with run.cluster(has_tls=True, ports=("s3", "webhdfs")) as cluster:
        cluster.enable_authentication()
        url = f"webhdfs://{cluster.webhdfs_address('n1')}/reports/daily.csv"
        token = f"{cluster.key.id}:{cluster.key.secret}"
        rows = output_of([python, SOURCES / "frames.py", url, token, cluster.directory / "ca.pem"],
                         clean_environment(cluster.directory))
        expect(rows == "700000\n", f"the table has {rows} rows")

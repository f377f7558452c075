"""Concatenations through WebHDFS. `tests/files/test_guarantees.py` sends them under random guards."""

from tests.files.buckets import BY_DEFAULT, Bucket, statement
from tests.files.test_rights import add_user
from tests.hadoop.java import BUILD, SOURCES
from tests.hadoop.webhdfs import expect_exception, webhdfs
from tests.harness.checks import expect
from tests.harness.cluster import BUCKET, FREE_SOON
from tests.harness.installs import python_packages
from tests.harness.processes import clean_environment, output_of
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content


def test_opendal(run: Run) -> None:
    """OpenDAL's streamed writes arrive whole, also encrypted and just below a quota, and leave no block behind."""
    python = python_packages(BUILD / "opendal", SOURCES / "opendal.txt") / "python"
    with run.cluster(FREE_SOON, has_master_key=True, ports=("s3", "webhdfs")) as cluster:
        content = Content("streamed", 5 * MIB + 7)
        (cluster.directory / "file").write_bytes(content.whole())
        gateway = cluster.gateway("n2")
        Bucket(gateway, "sealed").create().set("encryption", BY_DEFAULT)
        Bucket(gateway, "versions").create().set_versioning()
        cluster.run("files", "bucket", BUCKET, "--quota=6MiB")
        for bucket in (BUCKET, "sealed", "versions"):
            words = [webhdfs(cluster, "n1").http_url(), f"{cluster.directory}/file", f"{bucket}/out"]
            output_of([python, SOURCES / "streamed.py", *words], clean_environment(cluster.directory))
            gateway.expect_content(f"{bucket}/out", content)
            files = [key for key in gateway.names(bucket) if not key.endswith("/")]
            expect(files == ["out"], f"{bucket} has {files}")
        cluster.expect_clean()


def test_refusals(run: Run) -> None:
    """A refused concatenation changes nothing, and says why."""
    with run.cluster(FREE_SOON, size=1, ports=("s3", "webhdfs")) as cluster:
        cluster.enable_authentication()
        bucket = Bucket(cluster.gateway("n1"), BUCKET)
        contents = {"target": b"1" * 300 * KIB, "small": b"2", "large": b"3" * MIB, "empty": b"", "kept": b"4",
                    "hidden": b"5"}
        for key, content in contents.items():
            bucket.put(f"d/{key}", content)
        ann = add_user(cluster, "ann", "readwrite", f"--files={BUCKET}/d/").key
        reader = add_user(cluster, "bob", "read", f"--files={BUCKET}").key
        bucket.try_policy(statement("Deny", "ann", "s3:DeleteObject", f"{BUCKET}/d/kept"),
                          statement("Deny", "ann", "s3:GetObject", f"{BUCKET}/d/hidden")).expect(204, "a policy")
        web, directory = webhdfs(cluster, "n1").with_key(ann), f"/{BUCKET}/d"
        before = bucket.versions()

        def sources(*keys: str) -> str:
            return ",".join(f"{directory}/{key}" for key in keys)

        for listed, status, exception in (
            (sources("small", "kept"), 403, "AccessControlException"),
            (sources("small", "hidden"), 403, "AccessControlException"),
            (sources("small", "empty"), 400, "HadoopIllegalArgumentException"),
            (sources("small", "absent"), 404, "FileNotFoundException"),
            ("small", 400, "IllegalArgumentException"),
            ("", 400, "IllegalArgumentException"),
        ):
            response = web.request("CONCAT", f"{directory}/target", sources=listed)
            expect_exception(response, status, exception, f"the sources {listed!r}")
            expect(status != 404 or b"d/absent" in response.body, f"the absent source is not named: {response}")
        refused = web.with_key(reader).request("CONCAT", f"{directory}/target", sources=sources("small"))
        expect_exception(refused, 403, "AccessControlException", "a reader")
        expect(bucket.versions() == before, "a refusal has changed the files")

        web.call("CONCAT", f"{directory}/target", sources=sources("large", "small"))
        expect(bucket.get("d/target") == contents["target"] + contents["large"] + contents["small"], "other bytes")
        expect(not web.exists(f"{directory}/large") and not web.exists(f"{directory}/small"), "a source is left")
        cluster.expect_clean()

"""Bytes that versions share are in a backup once, are shared again after its restore, and count once in a quota."""

from tests.backups.stores import back_up, destroy, second_synod
from tests.files.buckets import BY_DEFAULT, Bucket
from tests.files.test_backups import files_of_objects
from tests.hadoop.webhdfs import webhdfs
from tests.harness.checks import expect
from tests.harness.cluster import FREE_SOON, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content

# The size of each append, by bucket. The files of `small` share a chunk of the backup.
APPENDS = {"large": 300 * KIB, "sealed": 300 * KIB, "small": 5 * KIB}
ROUNDS, APPENDS_PER_ROUND = 3, 5
# Of each bucket's file, in appends.
FILE_SIZE = 1 + ROUNDS * APPENDS_PER_ROUND
ALL_BYTES = FILE_SIZE * sum(APPENDS.values())


def prepare(cluster: Cluster) -> None:
    for name, size in APPENDS.items():
        bucket = Bucket(cluster.gateway("n1"), name).create()
        if name == "sealed":
            bucket.set("encryption", BY_DEFAULT)
        # The first version is older than the versioning.
        bucket.put("logs/today", Content(name, size).whole())
        cluster.run("files", "bucket", name, "--versioning=enabled", f"--quota={2 * FILE_SIZE * size}")


def append(cluster: Cluster, round_number: int) -> None:
    for name, size in APPENDS.items():
        for number in range(APPENDS_PER_ROUND):
            more = Content(f"{name} {round_number} {number}", size).whole()
            webhdfs(cluster, "n1").request("APPEND", f"/{name}/logs/today", [more]).expect(200, "an append")


def rotate(cluster: Cluster) -> None:
    for name in APPENDS:
        cluster.run("files", "mv", f"{name}/logs/today", f"{name}/logs/yesterday")


def contents(cluster: Cluster, prefix: str = "logs/") -> list[bytes]:
    buckets = [Bucket(cluster.gateway("n1"), name) for name in APPENDS]
    return [bucket.get(it.key, versionId=it.id) for bucket in buckets for it in bucket.versions(prefix) if it.etag]


def expect_once(cluster: Cluster, copies: int = 1) -> None:
    counted = {it["bucket"]: it["total_bytes"] for it in cluster.read("files", "bucket") if it["bucket"] in APPENDS}
    expect(counted == {name: copies * FILE_SIZE * size for name, size in APPENDS.items()}, f"the sizes are {counted}")
    cluster.expect_clean()


def test_in_directory(run: Run) -> None:
    """Backups are made between the appends. Their parts are restored under the same names, and under others."""
    with run.cluster(FREE_SOON, size=1, has_master_key=True, ports=("s3", "webhdfs")) as cluster:
        prepare(cluster)
        for number in range(ROUNDS):
            append(cluster, number)
            cluster.run("backup", "create", "backups")
        rotate(cluster)
        cluster.run("backup", "create", "backups")
        expect_once(cluster)
        stored = sum(it.stat().st_size for it in files_of_objects(cluster.directory / "backups"))
        expect(stored < ALL_BYTES + MIB, f"the backups have {stored} bytes of files with {ALL_BYTES}")

        saved = contents(cluster)
        for kept in (1, 0):
            for name in APPENDS:
                bucket = Bucket(cluster.gateway("n1"), name)
                for version in [*bucket.versions("logs/today"), *bucket.versions("logs/yesterday")[kept:]]:
                    bucket.request("DELETE", version.key, versionId=version.id).expect(204, "a deletion")
                cluster.run("backup", "restore", "backups", "--files", f"--only={name}/logs/")
            expect(contents(cluster) == saved, "the versions differ")
            # A restore does not rely on the bytes of a version that it finds.
            expect_once(cluster, copies=1 + kept)
        for name in APPENDS:
            cluster.run("backup", "restore", "backups", "--files", f"--only={name}/logs/", f"--as={name}/copy/")
        expect(contents(cluster, "copy/") == saved, "the copies differ")
        expect_once(cluster, copies=2)


def test_beside_surviving_versions(run: Run) -> None:
    """A deleted version returns above or below the one that shared its bytes. Its copy counts in the quota."""
    with run.cluster(FREE_SOON, size=1, ports=("s3", "webhdfs")) as cluster:
        bucket = Bucket(cluster.gateway("n1"), "logs").create()
        bucket.set_versioning()
        for key in ("log", "other"):
            bucket.put(key, Content(key, MIB).whole())
        webhdfs(cluster, "n1").request("APPEND", "/logs/log", [b"more"]).expect(200, "an append")
        cluster.run("backup", "create", "backups")
        saved, log = bucket.versions(), bucket.get("log")
        newest, first, other = saved
        restore = ("backup", "restore", "backups", "--files", "--only=logs")

        for version in (first, other):
            bucket.request("DELETE", version.key, versionId=version.id).expect(204, "a deletion")
        cluster.run("files", "bucket", "logs", f"--quota={5 * MIB // 2}")
        cluster.is_refused(*restore)
        expect(bucket.versions() == [newest], f"a refused restore leaves {bucket.versions()}")
        cluster.run("files", "bucket", "logs", f"--quota={4 * MIB}")
        cluster.run(*restore)

        bucket.request("DELETE", "log", versionId=newest.id).expect(204, "a deletion")
        cluster.run(*restore)
        expect(bucket.versions() == saved and bucket.get("log") == log, f"the versions are {bucket.versions()}")
        cluster.expect_clean()


def test_scheduled(run: Run) -> None:
    """Scheduled backups are made between the appends, and the cluster is restored from the last one."""
    with (run.cluster(FREE_SOON, size=1, has_master_key=True, ports=("s3", "webhdfs")) as cluster,
          second_synod(run.synod, run.directory) as store):
        prepare(cluster)
        append(cluster, 0)
        store.schedule(cluster)
        for number in range(1, ROUNDS):
            append(cluster, number)
            back_up(cluster)
        rotate(cluster)
        back_up(cluster)
        stored = sum(len(store.get(name)) for name in store.objects("/chunks/"))
        expect(stored < ALL_BYTES + MIB, f"the store has {stored} bytes for files with {ALL_BYTES}")

        saved = contents(cluster)
        destroy(cluster)
        store.restore(cluster)
        cluster.start("n1")
        cluster.await_files()
        expect(contents(cluster) == saved, "the versions differ")
        expect_once(cluster)

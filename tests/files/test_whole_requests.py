"""Guards on requests that the random steps of `test_guarantees.py` are too small or too short for."""

import os
import subprocess

import pytest

from tests.files.buckets import Bucket, statement
from tests.files.test_backups import lose_all_disks
from tests.hadoop.webhdfs import webhdfs
from tests.harness.cargo import FOURTH_RELEASE, release
from tests.harness.checks import TIMEOUT_SECONDS, eventually, in_parallel, wait_for
from tests.harness.cluster import BUCKET
from tests.harness.run import Run


@pytest.mark.smoke
def test_many_objects(run: Run) -> None:
    """A deletion or a restore that takes several entries is refused before the first one."""
    with run.cluster(size=1, ports=("s3", "webhdfs")) as cluster:
        bucket, web = Bucket(cluster.gateway("n1"), BUCKET), webhdfs(cluster, "n1")
        keys = [f"logs/{number:0300}" for number in range(300)] + ["logs/z.keep"]
        in_parallel(lambda key: bucket.put(key, b"x"), keys, 8)
        bucket.try_policy(statement("Deny", "*", "s3:DeleteObject", f"{BUCKET}/*.keep")).expect(204, "a policy")
        web.request("DELETE", f"/{BUCKET}/logs", recursive="true").expect(403, "a recursive deletion")
        cluster.run("backup", "create", "backups")
        cluster.run("files", "bucket", BUCKET, f"--quota={2 * len(keys) - 1}")
        restore = ("backup", "restore", "backups", "--files", f"--only={BUCKET}/logs/")
        cluster.is_refused(*restore, f"--as={BUCKET}/copy/")
        assert bucket.gateway.names(BUCKET) == keys
        ended = cluster.attempt(*restore)
        assert ended.returncode == 0 and "differ from the backup's: quota" in ended.stderr


@pytest.mark.smoke
def test_a_whole_restore_names_what_a_live_bucket_lacks(run: Run) -> None:
    """Another bucket of the same name keeps its settings, also if the restore is repeated."""
    with run.cluster(size=1) as cluster:
        bucket = Bucket(cluster.gateway("n1"), BUCKET)
        bucket.set_versioning()
        old, new = (bucket.put("key", text) for text in (b"old", b"new"))
        restore = ("backup", "restore", "backups", "--files", "--backup",
                   cluster.read("backup", "create", "backups")["backup"])
        lose_all_disks(cluster)
        cluster.start("n1")
        cluster.await_files()
        bucket.put("live", b"")
        ended = cluster.attempt(*restore)
        assert ended.returncode == 4 and "backup's: versioning" in ended.stderr
        assert old in ended.stderr and new not in ended.stderr and bucket.get("key") == b"new"
        bucket.set_versioning()
        ended = cluster.attempt(*restore)
        assert ended.returncode == 4 and old in ended.stderr


@pytest.mark.engine
def test_a_new_policy_ends_a_job(run: Run) -> None:
    with run.cluster(size=1) as cluster:
        bucket, started = Bucket(cluster.gateway("n1"), BUCKET), cluster.directory / "started"
        bucket.put("input", b"line\n")
        words = cluster.command("mapreduce", f"--input=s3://{BUCKET}/input", f"--output=s3://{BUCKET}/output",
                                f"--map=sh -c 'cat > /dev/null; touch {started}; sleep {TIMEOUT_SECONDS}'")
        with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as job:
            wait_for("the job has read its input", started.exists)
            bucket.try_policy(statement("Deny", "*", "s3:GetObject", f"{BUCKET}/*")).expect(204, "a policy")
            assert "policy" in job.communicate()[1] and job.returncode != 0
        wait_for("the staged files are gone", lambda: bucket.gateway.names(BUCKET) == ["input"])


def test_upgraded_cluster(run: Run) -> None:
    """A policy that names a role stays, with a warning. The old release reads what is renamed before the upgrade."""
    old = os.path.abspath(release(FOURTH_RELEASE))
    with run.nodes(size=1) as cluster:
        def restart(binary: str) -> None:
            for name in cluster.running():
                cluster.stop(name)
            cluster.launch("n1", binary)
            cluster.await_ready("n1")
            cluster.await_files()

        restart(old)
        bucket, denial = Bucket(cluster.gateway("n1"), BUCKET), statement("Deny", "staff", "s3:*", f"{BUCKET}/*")
        cluster.run("role", "add", "staff")
        bucket.try_policy(denial).expect(204, "a policy")
        bucket.put("a/file", b"text")
        restart(run.synod)
        cluster.run("files", "mv", "-r", f"{BUCKET}/a", f"{BUCKET}/b")
        bucket.set_versioning()
        cluster.run("files", "mv", "-r", f"{BUCKET}/b", f"{BUCKET}/c")
        restart(old)
        assert bucket.get("c/file") == b"text"
        restart(run.synod)
        eventually(lambda: cluster.run("cluster", "upgrade"))
        wait_for("health warns", lambda: cluster.findings("policy-without-effect"))
        bucket.try_policy(denial).expect(204, "the same policy")
        (version,) = bucket.versions("c/")
        cluster.run("files", "mv", f"{BUCKET}/c/file", f"{BUCKET}/d")
        assert bucket.get("c/file", versionId=version.id) == b"text"
        cluster.expect_clean()

"""An operator leaves buckets and topics out of backups, and takes them in again."""

import subprocess

import pytest

from tests.backups.stores import back_up, destroy, second_synod, status
from tests.files.buckets import Bucket
from tests.harness.checks import eventually
from tests.harness.cluster import REFUSED, Cluster
from tests.harness.run import Run
from tests.harness.s3 import MIB, Content

NAMES = ("kept", "logs")


def write(cluster: Cluster, text: str) -> None:
    for name in NAMES:
        Bucket(cluster.gateway("n1"), name).put(text, text.encode())
        cluster.run("produce", name, text)


def contents(cluster: Cluster, name: str) -> tuple[list[str], list[str]]:
    """The objects of a bucket, and the messages of the topic with its name."""
    return eventually(lambda: (cluster.gateway("n1").names(name), cluster.run("consume", name, "--to-end").split()))


def restore(cluster: Cluster, words: list[str]) -> subprocess.CompletedProcess[str]:
    destroy(cluster)
    cluster.members = ["n1"]
    ended = cluster.attempt("backup", "restore", *words, "--name=n1", "--data-dir=n1",
                            f"--initial-advertise-peer-urls={cluster.peer_url('n1')}")
    assert ended.returncode == 0, ended.stderr
    cluster.start("n1")
    return ended


@pytest.mark.parametrize("size", [pytest.param(1, marks=pytest.mark.smoke), 5])
def test_skipped(run: Run, size: int) -> None:
    """Both kinds of backups lack the contents, say so, and have all of them again once the settings are gone."""
    with (second_synod(run.synod, run.directory) as store,
          run.cluster(size=size, ports=("s3", "kafka"), user=None) as cluster):
        for name in NAMES:
            Bucket(cluster.gateway("n1"), name).create()
            cluster.run("topic", "create", name, "--partitions=1")
        write(cluster, "a")
        store.schedule(cluster, "--every=1h")
        cluster.is_refused("config", "set", "backup-skip-topics", "logs*")
        cluster.run("config", "set", "backup-skip-buckets", "logs")
        cluster.run("config", "set", "backup-skip-topics", "absent, logs")
        back_up(cluster)
        write(cluster, "b")
        Bucket(cluster.gateway("n1"), "logs").put("large", Content("large", 2 * MIB).whole())
        cluster.run("consumer-group", "reset", "readers", "--topic=logs", "--to-latest")
        skipping = back_up(cluster)
        assert skipping["read_bytes"] < MIB
        assert (skipping["skipped_buckets"], skipping["skipped_topics"]) == (["logs"], ["absent", "logs"])
        assert cluster.read("backup", "rehearse", *store.words(), "--data-dir=rehearsal")["equal"]
        assert cluster.read("backup", "create", "backups")["bytes"] < MIB
        for part in (["--topic=logs"], ["--files", "--only=logs"]):
            refused = cluster.attempt("backup", "restore", *store.words(), *part, "--as=copy")
            assert refused.returncode == REFUSED and "by the setting backup-skip-" in refused.stderr

        for setting in ("backup-skip-buckets", "backup-skip-topics"):
            cluster.run("config", "unset", setting)
        whole = back_up(cluster)["backup"]
        assert not status(cluster)["skipped_topics"]
        restore(cluster, [*store.words(), f"--backup={whole}"])
        assert contents(cluster, "logs") == (["a", "b", "large"], ["a", "b"])

        for words in ([*store.words(), f"--backup={skipping['backup']}"], ["backups", store.key_flag()]):
            said = restore(cluster, words).stderr
            assert "these buckets: logs\n" in said and "these topics: logs\n" in said
            assert contents(cluster, "kept") == (["a", "b"], ["a", "b"])
            assert contents(cluster, "logs") == ([], [])
            write(cluster, "c")
            assert cluster.read("consume", "logs", "--to-end")["offset"] == 2
            (position,) = cluster.read("consumer-group", "describe", "readers")["partitions"]
            assert position["committed_offset"] == 2

"""Two members of five have writes that the others have lost. The operator follows docs/guides/comparing-replicas.md."""

import shutil
import urllib.error
import urllib.request

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, wait_for
from tests.harness.cluster import CLIENT_PORT, EXISTING, Cluster
from tests.harness.run import Run

# The exit code of a node whose data is wrong.
WRONG_DATA = 8
LOST_KEYS = 20


def probe(cluster: Cluster, name: str, page: str) -> int:
    try:
        with urllib.request.urlopen(f"http://{cluster.host(name)}:{CLIENT_PORT}/{page}", timeout=TIMEOUT_SECONDS):
            return 200
    except urllib.error.HTTPError as error:
        return error.code


def lose_writes(cluster: Cluster) -> None:
    """n3 forgets what it has committed with n4 and n5, and goes on with n1 and n2."""
    # If n3 lost the whole group of files, it would notice that and stop.
    wait_for("files have a group", lambda: len(cluster.read("cluster", "health")["groups"]) == 3)
    cluster.expect_equal_replicas()
    cluster.kill("n1", "n2", "n3")
    earlier = shutil.copytree(cluster.directory / "n3", cluster.directory / "earlier")
    cluster.start("n3")
    for number in range(LOST_KEYS):
        eventually(lambda: cluster.run("put", f"lost/{number}", "value"))
    # A member stores that an entry is committed only with a later one.
    for _ in range(5):
        eventually(lambda: cluster.run("put", "later", "value"))
    cluster.kill("n3", "n4", "n5")
    shutil.copy(cluster.directory / "n3" / "IDENTITY", earlier)
    cluster.wipe("n3")
    earlier.rename(cluster.directory / "n3")
    cluster.start("n1", "n2", "n3")


def replace(cluster: Cluster, name: str) -> None:
    (cluster.directory / name).rename(cluster.directory / f"{name}-aside")
    eventually(lambda: cluster.run("member", "replace", name, at="n1"))
    cluster.launch(name, cluster.synod, EXISTING)
    cluster.await_ready(name)


@pytest.mark.consensus("raft", "paxos")
def test_lost_writes_are_rescued(run: Run) -> None:
    """n5 returns while n4 is down. It serves nothing, stops once n4 is replaced, and still has the lost keys."""
    with run.etcd_cluster(size=5) as cluster:
        lose_writes(cluster)
        cluster.relaunch("n5")
        wait_for("n5 is quarantined", lambda: bool(cluster.findings("replica-quarantined", at="n1")))
        wait_for("n5 says so", lambda: probe(cluster, "n5", "readyz/data_corruption") == 503)
        assert probe(cluster, "n5", "livez") == 200
        assert cluster.attempt("get", "lost/0", at="n5", seconds=2).stdout == ""

        replace(cluster, "n4")
        assert cluster.processes["n5"].wait(TIMEOUT_SECONDS) == WRONG_DATA
        cluster.kill("n5")
        wait_for("health names n5", lambda: any("Member n5:" in it for it in cluster.findings("member-quarantined")))
        replace(cluster, "n5")
        eventually(lambda: cluster.run("cluster", "health"))
        cluster.expect_equal_replicas()

        cluster.run("backup", "create", "rescued", "--data-dir=n5-aside")
        cluster.run("backup", "restore", "rescued", "--prefix=lost/", "--as=found/")
        assert cluster.run("get", "found/", "--prefix", "--count") == f"{LOST_KEYS}\n"

        # The operator overrules the quarantine, and continues the cluster from that member.
        cluster.kill(*cluster.running())
        cluster.wipe("n5")
        shutil.rmtree((cluster.directory / "n5-aside").rename(cluster.directory / "n5") / "quarantine")
        cluster.run("recover", "--data-dir=n5", "--confirm")
        cluster.members = ["n5"]
        cluster.start("n5")
        cluster.add("n6")
        assert cluster.run("get", "lost/", "--prefix", "--count", at="n6") == f"{LOST_KEYS}\n"
        cluster.expect_equal_replicas()

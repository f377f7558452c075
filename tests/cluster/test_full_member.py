"""One member has less room than the others."""

import base64
import json
import os
import urllib.request

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect, wait_for
from tests.harness.cluster import CLIENT_PORT, Cluster
from tests.harness.run import Run
from tests.harness.s3 import MIB

DISK_BYTES = 2048 * MIB
# Of these, 256 MiB are the last reserve.
ROOM_BYTES = 400 * MIB


def post(cluster: Cluster, path: str, **fields: object) -> int:
    """Calls etcd's JSON gateway of n1. Returns the revision."""
    url = f"http://{cluster.host('n1')}:{CLIENT_PORT}/v3/kv/{path}"
    try:
        with urllib.request.urlopen(url, json.dumps(fields).encode(), TIMEOUT_SECONDS) as response:
            return int(json.load(response)["header"]["revision"])
    except OSError as error:
        raise Failed(f"{path}: {error}") from error


def put(cluster: Cluster, key: str, value: bytes) -> int:
    fields = {"key": base64.b64encode(key.encode()).decode(), "value": base64.b64encode(value).decode()}
    return eventually(lambda: post(cluster, "put", **fields))


@pytest.mark.consensus("raft", "paxos")
def test_keys_go_on(run: Run) -> None:
    """Clients write more than the leader has room for. It acknowledges no more, and recovers after deletions."""
    with run.nodes(user=None) as cluster:
        cluster.start_on_small_disks(DISK_BYTES)
        eventually(lambda: cluster.run("member", "lead", "n3"))
        with cluster.ballast("n3", free_bytes=ROOM_BYTES):
            for number in range(ROOM_BYTES // MIB):
                put(cluster, f"bulk/{number}", os.urandom(MIB))
            texts = cluster.findings("replica-suspended", at="n1")
            expect(any("Member n3:" in text and "group 1" in text for text in texts), f"health says {texts}")
            expect(cluster.attempt("get", "bulk/0", at="n3", seconds=3).returncode != 0, "the full member serves")
            expect(cluster.attempt("member", "check", "--stop", "n2", at="n1").returncode == 1, "n2 may stop")

            cluster.run("del", "bulk/", "--prefix", at="n1")
            post(cluster, "compaction", revision=put(cluster, "last", b"value"))
            assert eventually(lambda: cluster.run("get", "last", at="n3", seconds=3)) == "value\n"
            wait_for("the member has room", lambda: not cluster.findings("disk-full"))
            cluster.expect_equal_replicas()

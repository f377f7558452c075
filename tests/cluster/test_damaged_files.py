"""Every kind of file in a data directory is damaged in turn. The member serves the right data, or stops."""

import pathlib
import shutil
import subprocess
from collections.abc import Callable

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, Fatal, eventually, expect, wait_for
from tests.harness.cluster import BUCKET, DAMAGED, REFUSED_BY_CLUSTER, Cluster
from tests.harness.damage import delete, empty, flip, halve, largest_of_each_kind
from tests.harness.run import Run
from tests.harness.s3 import KIB, Content

VICTIM, TEAM_PORT = "n3", 24001
VALUES = {"small": "value", "large": "0123456789" * 10 * KIB}
OBJECT = Content("object", 100 * KIB)
MESSAGES = "".join(f"{number:01000}\n" for number in range(300))
# Those that must be among the damaged ones. Numbers in paths are left out.
KINDS = {"LOCK", "log/.log", "engine/current", "engine/v", "engine/tables/", "groups//current", "groups//v",
         "groups//tables/", "groups//blobs/", "groups//extents/", "chunks/index/current"}


def store_data(cluster: Cluster) -> None:
    cluster.run("keyspace", "create", "team", f"--port={TEAM_PORT}")
    cluster.run("topic", "create", "t", "--partitions=1")
    subprocess.run(cluster.command("produce", "t"), input=MESSAGES, text=True, check=True, timeout=TIMEOUT_SECONDS)
    cluster.gateway(VICTIM).store(f"{BUCKET}/object", OBJECT)
    for key, value in VALUES.items():
        cluster.run("put", key, value)
        eventually(lambda: cluster.run("put", key, value, port=TEAM_PORT))
    cluster.await_copies()
    wait_for("all is flushed", lambda: largest_of_each_kind(cluster.directory / VICTIM).keys() >= KINDS)


def require_equal(what: str, found: object, stored: object) -> None:
    """Wrong data is never retried."""
    if found != stored:
        raise Fatal(f"{what} is {str(found)[:100]!r}")


def serves_or_has_stopped(cluster: Cluster) -> str:
    code = cluster.processes[VICTIM].poll()
    if code is not None:
        if code not in (DAMAGED, REFUSED_BY_CLUSTER):
            raise Fatal(f"the member stops with {code}")
        return f"stops with {code}"
    for port in ({}, {"port": TEAM_PORT}):
        keys = cluster.read("get", "--all", at=VICTIM, seconds=2, **port)["keys"]
        require_equal(f"the key space {port}", {key["key"]: key["value"] for key in keys}, VALUES)
    response = cluster.gateway(VICTIM).request("GET", f"{BUCKET}/object")
    expect(response.status < 500, f"the object cannot be read: {response.status}")
    require_equal("the object", response.body, OBJECT.whole())
    require_equal("the topic", cluster.run("consume", "t", "--to-end", seconds=5), MESSAGES)
    cluster.run("cluster", "health", at=VICTIM)
    return "serves"


@pytest.mark.never_repeated
@pytest.mark.parametrize("damage", [flip, halve, empty, delete])
def test_each_kind_of_file(run: Run, damage: Callable[[pathlib.Path], None]) -> None:
    """All members return to the same copy of their directories for each file."""
    with run.cluster("--flush-bytes=65536", ports=("s3", "kafka"), user=None) as cluster:
        store_data(cluster)
        cluster.kill(*cluster.members)
        intact = run.directory / "intact"
        intact.mkdir()
        for name in cluster.members:
            shutil.move(cluster.directory / name, intact / name)

        for path in largest_of_each_kind(intact / VICTIM).values():
            for name in cluster.members:
                subprocess.run(["cp", "--archive", intact / name, cluster.directory], check=True)
            damage(cluster.directory / VICTIM / path)
            for name in cluster.members:
                cluster.launch(name, cluster.synod)
            run.say(f"{damage.__name__} {path}")
            run.say(f"  the member {eventually(lambda: serves_or_has_stopped(cluster))}")
            cluster.await_ready("n1", "n2")
            cluster.kill(*cluster.members)
            cluster.wipe(*cluster.members)


def test_damaged_certificates_are_renewed(run: Run) -> None:
    """A flipped bit can leave a file that loads, but that no other member and no client accepts."""
    with run.secure_nodes(size=3, has_builtin_ca=True) as cluster:
        cluster.set_up()
        cluster.kill(VICTIM)
        for name in ("peers.pem", "clients.pem"):
            file = cluster.directory / VICTIM / "pki" / name
            before, end, after = file.read_text().partition("\n-----END CERTIFICATE")
            # Another digit of Base64, within the CA's signature.
            place = before.rindex("\n") - 1
            file.write_text(before[:place] + ("B" if before[place] == "A" else "A") + before[place + 1:] + end + after)
        cluster.start(VICTIM)
        eventually(lambda: cluster.run("put", "key", "value", at=VICTIM))

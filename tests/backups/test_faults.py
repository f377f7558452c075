"""Stores that fail, damage, wrong keys, and other bad input."""

import dataclasses
import json
import os
import shutil
import threading
import urllib.request

import pytest

from tests.backups.plain_store import plain_store
from tests.backups.stores import RECOVERY_KEY, back_up, destroy, proxied, second_synod, status
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, wait_for
from tests.harness.cluster import BUCKET, CLIENT_PORT, MASTER_KEY_FILE, REFUSED, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content

USAGE, INCOMPLETE = 2, 4
CONTENTS = {f"{BUCKET}/small": Content("small", 10 * KIB), f"{BUCKET}/large": Content("large", 2 * MIB)}


def ends(cluster: Cluster, code: int, text: str, *words: str) -> None:
    ended = cluster.attempt("backup", *words)
    assert ended.returncode == code and text in ended.stdout + ended.stderr, ended


def await_findings(cluster: Cluster, *kinds: str) -> None:
    def has_them() -> None:
        findings = json.loads(cluster.attempt("--output=json", "cluster", "health").stdout)["findings"]
        found = {it["kind"] for it in findings if it["kind"].startswith("backup")}
        expect(found >= set(kinds) and bool(found) == bool(kinds), f"not {kinds}: {findings}")

    eventually(has_them)


@pytest.mark.smoke
def test_404_of_a_proxy(run: Run) -> None:
    """It is no sign that an object is gone: the backup fails, and the next one does not upload the file again."""
    with plain_store(run.directory) as server, run.cluster(size=1, user=None) as cluster:
        cluster.gateway("n1").store(f"{BUCKET}/large", Content("large", 2 * MIB))
        server.store.schedule(cluster, "--every=1h")
        back_up(cluster)
        assert server.received_bytes > MIB
        server.is_restarting = True
        ends(cluster, INCOMPLETE, "404", "run")
        server.is_restarting, server.received_bytes = False, 0
        back_up(cluster)
        assert server.received_bytes < MIB


def test_store_fails(run: Run) -> None:
    """It hangs, errs now and then, is full, is down, and deletes nothing. Writes go on, and health tells."""
    with proxied(run.synod, run.directory) as proxy, run.cluster(user=None) as cluster:
        store, reached, released = proxy.store, threading.Event(), threading.Event()
        store.schedule(cluster, "--every=1s", "--keep=8s", "--warn-after=8s")

        def hang(method: str, _: str) -> None:
            if method == "PUT":
                reached.set()
                released.wait(TIMEOUT_SECONDS)

        proxy.before = hang
        assert reached.wait(TIMEOUT_SECONDS)
        cluster.gateway("n1").store(f"{BUCKET}/new", Content("new", MIB))
        cluster.run("txn", "--then=put key 1", f"--then=mv s3://{BUCKET}/new s3://{BUCKET}/done")
        await_findings(cluster, "backup-late")
        proxy.before = proxy.after = lambda *_: run.chance.choice([500, 503, 0, *[None] * 12])
        back_up(cluster)
        released.set()
        proxy.before, proxy.after = lambda method, _: 403 if method == "PUT" else None, None
        runner = status(cluster)["member"]
        ends(cluster, INCOMPLETE, "the store says Injected403", "run")
        await_findings(cluster, "backup-failing", "backup-late")
        wait_for("another member tries", lambda: status(cluster)["member"] != runner)
        metrics = urllib.request.urlopen(f"http://{cluster.host('n2')}:{CLIENT_PORT}/metrics").read().decode()
        assert "\nsynod_backup_failures " in metrics and "\nsynod_backup_failures 0" not in metrics
        cluster.run("backup", "verify", *store.words())
        proxy.before = lambda *_: 0
        ends(cluster, INCOMPLETE, "cannot", "run")
        proxy.before = lambda method, _: 403 if method in ("POST", "DELETE") else None
        back_up(cluster)
        await_findings(cluster, "backup-not-pruned")
        proxy.before = None
        await_findings(cluster)
        cluster.run("backup", "unschedule")
        ends(cluster, 1, "no backups are scheduled", "status")
        cluster.run("backup", "verify", *store.words())


def test_damage(run: Run) -> None:
    """A changed byte in any point or chunk fails the restore, and leaves nothing that starts. It is repaired."""
    with second_synod(run.synod, run.directory) as store, run.cluster(size=1, ports=("s3", "kafka")) as cluster:
        cluster.run("put", "key", "value")
        cluster.run("produce", "topic", "message")
        for name, content in CONTENTS.items():
            cluster.gateway("n1").store(name, content)
        cluster.run("backup", "schedule", *store.words(), "--every=1h")
        wait_for("one backup is verified", lambda: status(cluster)["pruned"])
        for name in store.objects("/points/") + store.objects("/chunks/"):
            whole, at = store.get(name), run.chance.randrange(9, 50)
            store.put(name, whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1:])
            ends(cluster, REFUSED, name, "restore", *store.words(), "--data-dir=copy")
            left = {it.name for it in cluster.directory.glob("copy/*")}
            assert left <= {"LOCK"} or "RESTORING" in left, left
            # The next restore would use its intact downloads.
            shutil.rmtree(cluster.directory / "copy", ignore_errors=True)
            ends(cluster, 1, name, "verify", *store.words())
            store.put(name, whole)
        store.schedule(cluster, "--every=1s", "--verify-every=1s")
        for name in sorted(store.objects("/chunks/"), key=lambda it: -len(store.get(it))):
            store.put(name, b"rot") if run.chance.random() < 0.5 else store.gateway.delete(name)
            eventually(lambda: cluster.run("backup", "verify", *store.words(),
                                           f"--backup={back_up(cluster)['backup']}"))
        await_findings(cluster, "backup-damaged")
        destroy(cluster)
        store.restore(cluster)
        cluster.start("n1")
        assert (cluster.run("get", "key"), cluster.run("consume", "topic", "--to-end")) == ("value\n", "message\n")
        for name, content in CONTENTS.items():
            eventually(lambda: cluster.gateway("n1").expect_content(name, content))


def test_store_is_emptied(run: Run) -> None:
    """The next backup that succeeds is whole, long before a verification is due."""
    with second_synod(run.synod, run.directory) as store, run.cluster(size=1) as cluster:
        cluster.gateway("n1").store(f"{BUCKET}/small", CONTENTS[f"{BUCKET}/small"])
        store.schedule(cluster, "--every=1h")
        wait_for("the first verification", lambda: status(cluster)["pruned"])
        for name in store.objects():
            store.gateway.delete(name)
        back_up(cluster)
        cluster.run("backup", "verify", *store.words())


def test_omitted_durations(run: Run) -> None:
    """Scheduling again keeps the retention: for a new access key, after a pause, and in a restored cluster."""
    def durations(*flags: str) -> tuple[str, str, str]:
        schedule = store.schedule(cluster, *flags)
        return schedule["every"], schedule["keep"], schedule["keep_all"]

    with second_synod(run.synod, run.directory) as store, run.etcd_cluster(size=1) as cluster:
        store.schedule(cluster, "--every=1h", "--keep=365d", "--keep-all=14d")
        assert durations() == ("1h", "365d", "14d")
        cluster.run("backup", "unschedule")
        assert durations() == ("1h", "365d", "14d")
        assert durations("--keep=90d") == ("1h", "90d", "14d")
        destroy(cluster)
        store.restore(cluster)
        cluster.start("n1")
        assert durations() == ("1h", "90d", "14d")


def test_backups_without_their_retention(run: Run) -> None:
    """No default applies to them."""
    with second_synod(run.synod, run.directory) as store, run.etcd_cluster(size=1) as cluster:
        store.schedule(cluster, "--every=1h", "--keep=365d")
        wait_for("the first pruning", lambda: status(cluster)["pruned"])
        cluster.run("backup", "unschedule")
        [retention] = [name for name in store.objects() if name.endswith("/retention")]
        store.gateway.delete(retention)
        assert "give --keep and --keep-all" in cluster.attempt("backup", "schedule", *store.words()).stderr
        assert store.schedule(cluster, "--keep=365d", "--keep-all=2d")["keep"] == "365d"


def test_runner_stores_a_missing_retention(run: Run) -> None:
    """The next pruning may be hours away."""
    with second_synod(run.synod, run.directory) as store, run.etcd_cluster(size=1) as cluster:
        store.schedule(cluster, "--every=1h", "--keep=365d")
        wait_for("the first pruning", lambda: status(cluster)["pruned"])
        cluster.kill("n1")
        [retention] = [name for name in store.objects() if name.endswith("/retention")]
        store.gateway.delete(retention)
        cluster.start("n1")
        eventually(lambda: back_up(cluster))
        assert retention in store.objects()


def test_status_without_a_majority(run: Run) -> None:
    """The member shows what it knows, and says that it may be outdated."""
    with second_synod(run.synod, run.directory) as store, run.etcd_cluster() as cluster:
        store.schedule(cluster, "--every=1h")
        wait_for("a confirmed status", lambda: not status(cluster)["may_be_stale"])
        cluster.kill("n2", "n3")
        ended = cluster.attempt("backup", "status")
        assert ended.returncode == 1 and "may be outdated" in ended.stderr and "every 1h" in ended.stdout, ended


def test_member_lacks_master_key(run: Run) -> None:
    """Its backups take the key from the one before. If there is none, they fail."""
    with (second_synod(run.synod, run.directory) as store,
          run.cluster(size=1, has_master_key=True) as cluster):
        cluster.gateway("n1").request("PUT", f"{BUCKET}/secret", b"text", headers={
            "x-amz-server-side-encryption": "AES256"}).expect(200, "an encrypted object")
        store.schedule(cluster, "--every=1h")
        cluster.stop("n1")
        (cluster.directory / MASTER_KEY_FILE).write_text("ab" * 32)
        cluster.start("n1")
        back_up(cluster)
        other = dataclasses.replace(store, prefix="other")
        cluster.run("backup", "schedule", *other.words())
        ends(cluster, INCOMPLETE, "need the master key", "run")
        destroy(cluster)
        ends(cluster, REFUSED, "which it lacks", "restore", *other.words(), "--data-dir=n1")
        store.restore(cluster)
        cluster.flags.append("--files-key-file=n1.files-key")
        cluster.start("n1")
        read = eventually(lambda: cluster.gateway("n1").request("GET", f"{BUCKET}/secret").expect(200, "the object"))
        assert read.body == b"text"


def test_rehearsal_in_the_same_location(run: Run) -> None:
    """A running cluster restores from its own backups. For a new one, the operator chooses."""
    with second_synod(run.synod, run.directory) as store, run.etcd_cluster(size=1) as cluster:
        cluster.run("put", "key", "production")
        store.schedule(cluster, "--every=1h")
        own = cluster.read("backup", "list", *store.words())[0]["cluster"]
        cluster.run("backup", "unschedule")
        cluster.stop("n1")
        (cluster.directory / "n1").rename(cluster.directory / "production")
        store.restore(cluster)
        cluster.start("n1")
        cluster.run("put", "key", "rehearsal")
        store.schedule(cluster)
        destroy(cluster)
        (cluster.directory / "production").rename(cluster.directory / "n1")
        cluster.start("n1")
        cluster.run("backup", "restore", *store.words(), "--prefix=key", "--as=copy")
        store.schedule(cluster)
        destroy(cluster)
        ends(cluster, REFUSED, f"the newest first: {own}", "restore", *store.words())
        store.restore(cluster, f"--from-cluster={own}")
        cluster.start("n1")
        assert cluster.run("get", "copy") == "production\n"


def test_key_space_is_down(run: Run) -> None:
    """Backups fail at first, and then go on with its last state. A restore says so."""
    with second_synod(run.synod, run.directory) as store, run.etcd_cluster(size=5) as cluster:
        cluster.run("keyspace", "create", "orders", "--port=24001")
        eventually(lambda: cluster.run("put", "order", "1", port=24001))
        store.schedule(cluster, "--every=5s")
        hosts = [it["member"] for it in cluster.read("keyspace", "list")[0]["replicas"][:2]]
        cluster.kill(*hosts)
        cluster.wipe(*hosts)
        eventually(lambda: cluster.run("put", "later", "1"))
        wait_for("backups fail", lambda: "key space orders" in (status(cluster).get("error") or ""))
        count = len(store.points(cluster))
        eventually(lambda: expect(len(store.points(cluster)) > count, "no further point"))
        await_findings(cluster, "backup-failing")
        destroy(cluster)
        ends(cluster, INCOMPLETE, "key space orders as of", "restore", *store.words(), "--name=n1", "--data-dir=n1",
             f"--initial-advertise-peer-urls={cluster.peer_url('n1')}")
        cluster.start("n1")
        assert cluster.run("get", "later") == eventually(lambda: cluster.run("get", "order", port=24001)) == "1\n"


def test_bad_input(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each is refused with its reason, and no output, log or unencrypted backup has a secret."""
    for name in [it for it in os.environ if it.startswith(("AWS_", "SYNOD_RECOVERY"))]:
        monkeypatch.delenv(name)
    with second_synod(run.synod, run.directory) as store, run.cluster(size=1) as cluster:
        location, endpoint, *login, _ = store.words()
        ends(cluster, USAGE, "AWS_ENDPOINT_URL", "schedule", location, *login)
        ends(cluster, USAGE, "AWS_ACCESS_KEY_ID", "schedule", location, endpoint)
        ends(cluster, USAGE, "s3://BUCKET/PREFIX", "schedule", "/mnt/backups")
        ends(cluster, USAGE, "https://HOST", "schedule", location, "--store-endpoint=127.0.0.1:1", *login)
        ends(cluster, REFUSED, "NoSuchBucket", "schedule", "s3://absent", endpoint, *login)
        ends(cluster, REFUSED, "refused", "schedule", location, "--store-endpoint=http://127.0.0.1:1", *login)
        ends(cluster, REFUSED, "a second", "schedule", *store.words(), "--every=0")
        ends(cluster, REFUSED, "this cluster itself", "schedule", f"s3://{BUCKET}/a b", *login,
             f"--store-endpoint={cluster.gateway('n1').url()}")
        ends(cluster, REFUSED, "no backups are scheduled", "run")
        ends(cluster, REFUSED, "has no backups", "restore", *store.words())
        drawn = cluster.read("backup", "schedule", location, endpoint, *login)["recovery_key"]
        back_up(cluster)
        assert cluster.read("backup", "schedule", location, endpoint, *login)["recovery_key"] is None
        ends(cluster, USAGE, "encrypted", "restore", location, endpoint, *login)
        ends(cluster, REFUSED, "needs the recovery key", "restore", *store.words())
        ends(cluster, REFUSED, "new prefix", "schedule", *store.words())
        assert not (cluster.directory / "default.synod").exists()
        (store.directory / "recovery-key").write_text(f"{drawn.upper()}\r\n", "utf-16")
        cluster.run("backup", "verify", *store.words())
        ends(cluster, REFUSED, "The oldest is", "restore", *store.words(), "--at=1d")
        (store.directory / "recovery-key").write_text(RECOVERY_KEY)
        store = dataclasses.replace(store, prefix="new key/zürich")
        shown = str(store.schedule(cluster)).encode()
        cluster.run("backup", "verify", *store.words())
        cluster.run("backup", "create", "encrypted")
        files = [cluster.directory / "n1/audit.log", cluster.directory / "n1.log",
                 *cluster.directory.glob("encrypted/*.backup")]
        everything = shown + b"".join(it.read_bytes() for it in files)
        assert b"bucket=offsite" in everything
        assert not [it for it in (store.gateway.key.secret.encode(), b"0badcafe", b"\x0b\xad\xca\xfe" * 8)
                    if it in everything]

"""Reverted and cloned machines, rehearsals, and what a restored cluster takes over."""

import dataclasses
import json
import os
import pathlib
import shutil
import time
import urllib.request

import pytest

from tests.backups.load import PORTS, Load
from tests.backups.plain_store import plain_store
from tests.backups.stores import BUCKET as STORE_BUCKET
from tests.backups.stores import KEY, back_up, destroy, second_synod, status
from tests.backups.test_faults import INCOMPLETE, await_findings, ends
from tests.files.buckets import Bucket
from tests.files.clients import program
from tests.harness import cargo
from tests.harness.checks import eventually, need_root, wait_for
from tests.harness.cluster import CLIENT_PORT, OWN_MOUNTS, REFUSED, ROOT_USER, Cluster
from tests.harness.processes import output_of
from tests.harness.run import Run
from tests.sagas.api import Coordinator, saga
from tests.sagas.tools import Service, base_url
from tests.tables.client import dynamo, item


def take_snapshot(cluster: Cluster, target: pathlib.Path) -> None:
    cluster.kill("n1")
    shutil.copytree(cluster.directory / "n1", target)
    cluster.start("n1")


def revert(cluster: Cluster, snapshot: pathlib.Path) -> None:
    destroy(cluster)
    snapshot.rename(cluster.directory / "n1")
    cluster.start("n1")


def start_clone(clone: Cluster) -> None:
    clone.host = lambda name: "127.0.0.9"  # type: ignore[method-assign]
    clone.start("n1")
    eventually(lambda: clone.run("put", "owner", "clone"))


def produce(cluster: Cluster, *messages: str) -> None:
    for message in messages:
        eventually(lambda: cluster.run("produce", "orders", message))


def test_all_machines_are_reverted(run: Run) -> None:
    """The next backup has the messages that the cluster has now, and the undone ones stay in theirs."""
    with plain_store(run.directory) as server, run.cluster(size=1, ports=("kafka",), user=None) as cluster:
        store = server.store
        produce(cluster, "first")
        store.schedule(cluster, "--every=1h")
        take_snapshot(cluster, run.directory / "snapshot")
        produce(cluster, "undone1", "undone2")
        undone = back_up(cluster)["backup"]
        revert(cluster, run.directory / "snapshot")
        produce(cluster, "real1", "real2", "real3")
        ends(cluster, INCOMPLETE, "reverted or cloned", "run")
        store.schedule(cluster)
        back_up(cluster)
        cluster.run("backup", "restore", *store.words(), "--topic=orders", "--as=newest")
        cluster.run("backup", "restore", *store.words(), "--topic=orders", "--as=undone", f"--backup={undone}")
        assert cluster.run("consume", "newest", "--to-end").split() == ["first", "real1", "real2", "real3"]
        assert cluster.run("consume", "undone", "--to-end").split() == ["first", "undone1", "undone2"]
        await_findings(cluster)


def test_backups_resume_by_themselves_after_a_revert(run: Run) -> None:
    with plain_store(run.directory) as server, run.cluster(size=1, ports=(), user=None) as cluster:
        server.store.schedule(cluster, "--every=1s")
        take_snapshot(cluster, run.directory / "snapshot")
        back_up(cluster)
        undone = back_up(cluster)["backup"]
        revert(cluster, run.directory / "snapshot")
        await_findings(cluster, "backup-failing")
        wait_for("a new backup", lambda: status(cluster)["backup"] > undone)


def test_a_clone_leaves_the_store_to_the_original(run: Run) -> None:
    """It waits behind the original's newest backup, and stops when it sees the next one."""
    with (plain_store(run.directory) as server, run.cluster(size=1, ports=(), user=None) as original,
          run.nodes(size=1, ports=(), user=None) as clone):
        store = server.store
        store.schedule(original, "--every=1h")
        take_snapshot(original, clone.directory / "n1")
        back_up(original)
        objects = set(store.objects())
        start_clone(clone)
        ends(clone, INCOMPLETE, "reverted or cloned", "run")
        assert set(store.objects()) <= objects

        back_up(original)
        ends(clone, INCOMPLETE, "another copy of this cluster", "run")
        await_findings(original)


def test_commands_under_sudo_leave_the_files_to_the_node(run: Run) -> None:
    need_root()
    with run.cluster(size=1, ports=(), user=None) as cluster:
        cluster.kill("n1")
        data = cluster.directory / "n1"
        output_of(["chown", "--recursive", "1234:1235", data])
        for words in (["recover"], ["backup", "create", "backups"]):
            cluster.run(*words, "--data-dir=n1")
            assert {(file.stat().st_uid, file.stat().st_gid) for file in data.rglob("*")} == {(1234, 1235)}


def test_key_space_is_recovered(run: Run) -> None:
    """Its last replica lacks a write that a backup has, so the next backup must not build on that one."""
    with plain_store(run.directory) as server, run.etcd_cluster(size=5) as cluster:
        cluster.run("keyspace", "create", "orders", "--port=24001")
        last, *lost = [replica["member"] for replica in cluster.read("keyspace", "list")[0]["replicas"]]
        eventually(lambda: cluster.run("get", "order", "--count", port=24001, at=last))
        cluster.kill(last)
        eventually(lambda: cluster.run("put", "order", "undone", port=24001))
        server.store.schedule(cluster, "--every=1h")
        cluster.kill(*lost)
        cluster.start(last)
        for name in lost:
            cluster.remove(name)
        cluster.stop(last)
        cluster.run("recover", f"--data-dir={last}", "--keyspace=orders", "--confirm")
        cluster.start(last)
        for key in ("order", *map(str, range(9))):
            eventually(lambda: cluster.run("put", key, "real", port=24001))
        back_up(cluster)
        cluster.run("backup", "restore", *server.store.words(), "--from-keyspace=orders", "--prefix=order")
        assert cluster.run("get", "order") == "real\n"


def test_a_clone_is_told_to_write_to_the_store(run: Run) -> None:
    """The original's backups are found again, both clusters say what has happened, and the clone stops."""
    with (plain_store(run.directory) as server, run.cluster(size=1, ports=(), user=None) as original,
          run.nodes(size=1, ports=(), user=None) as clone):
        store = server.store
        store.schedule(original, "--every=1h")
        take_snapshot(original, clone.directory / "n1")
        back_up(original)
        start_clone(clone)
        store.schedule(clone)
        back_up(clone)

        original.run("put", "owner", "original")
        back_up(original)
        await_findings(original, "backup-forked")
        for _ in range(3):
            ends(clone, INCOMPLETE, "another copy of this cluster", "run")
        await_findings(clone, "backup-failing")
        original.run("backup", "restore", *store.words(), "--prefix=owner", "--as=restored")
        assert original.run("get", "restored") == "original\n"
        store.schedule(original)
        await_findings(original)


@pytest.mark.smoke
def test_rehearsal(run: Run) -> None:
    """With every kind of data under load. It leaves nothing behind, and the cluster shows the result."""
    with (plain_store(run.directory) as server,
          run.cluster(ports=(*PORTS, "dynamodb"), user=None, has_sagas=True) as cluster):
        load = Load(cluster)
        eventually(lambda: dynamo(cluster).create("items", "name:S"))
        dynamo(cluster).put("items", item(name="one"))
        words = ["backup", "rehearse", *server.store.words(), "--data-dir=spare"]
        with load.running():
            assert server.store.schedule(cluster)["rehearsal"] is None
            result = cluster.read(*words)
        records = {part["part"]: part["records"] for part in result["parts"]}
        assert result["equal"] and records["files"] > 0 and sum(map(bool, records.values())) >= 7, result
        assert not list((cluster.directory / "spare").iterdir())
        shown = status(cluster)
        assert shown["rehearsal"]["backup"] == result["backup"] and shown["oldest"] and shown["one_moment"]

        (cluster.directory / "spare" / "mine").touch()
        ends(cluster, REFUSED, "is not empty", *words[1:])
        small_disk = 'mount -t tmpfs -o size=64m tmpfs spare && "$@" 2>&1; echo "exit code $?"'
        said = output_of([*OWN_MOUNTS, "sh", "-c", small_disk, "sh", *cluster.command(*words)], cwd=cluster.directory)
        assert "would reserve" in said and f"exit code {REFUSED}" in said, said


def test_rehearsal_finds_a_wrong_backup(run: Run) -> None:
    """Release 0.4 builds on an undone key after a revert. Every byte of the later backups verifies all the same."""
    released = str(cargo.release(cargo.FOURTH_RELEASE))
    with second_synod(run.synod, run.directory) as store, run.nodes(size=1, ports=(), user=None) as cluster:
        cluster.synod = released
        cluster.start("n1")
        store.schedule(cluster, "--every=1h")
        take_snapshot(cluster, run.directory / "snapshot")
        cluster.run("put", "key", "undone")
        back_up(cluster)
        revert(cluster, run.directory / "snapshot")
        cluster.run("put", "key", "real")
        # Only the next term is above that of the undone backup, so this one must have begun.
        ends(cluster, INCOMPLETE, "later state", "run")
        cluster.kill("n1")
        cluster.start("n1")
        back_up(cluster)

        cluster.kill("n1")
        cluster.synod = run.synod
        cluster.start("n1")
        words = ["rehearse", *store.words(), "--data-dir=spare"]
        eventually(lambda: cluster.run("cluster", "upgrade"))
        cluster.run("backup", "verify", *store.words())
        ends(cluster, 1, "differs", *words)
        await_findings(cluster, "backup-rehearsal-failed")


def test_restored_cluster_calls_no_service_unasked(run: Run) -> None:
    """It has inherited the address from `synod init`. Accepting its clock does not make it the live one."""
    with (plain_store(run.directory) as server, Service().running() as service,
          run.nodes(size=1, ports=(), has_tls=True, has_peer_tls=True, has_builtin_ca=True) as cluster):
        cluster.set_up(f"--set-all=saga-urls={service.url}")
        api = Coordinator(base_url(cluster, "n1", "https"), cluster.tls, cluster.run("saga", "token", "root").strip())
        eventually(lambda: api.expect(200, "submit", saga("open", service.url, "fail", retry_interval=1)))
        server.store.schedule(cluster)
        (cluster.directory / "n1-config" / "root-password").write_text(ROOT_USER[1])
        with_profile = {**os.environ, "SYNOD_CONFIG_DIR": "n1-config"}
        output_of([run.synod, "backup", "rehearse", *server.store.words(), "--data-dir=spare"], with_profile,
                  cwd=cluster.directory)
        destroy(cluster)
        shutil.rmtree(cluster.directory / "n1-config")
        service.repaired.set()
        cluster.run("backup", "restore", *server.store.words(), "--no-start", "--name=n1", "--data-dir=n1",
                    f"--address={cluster.host('n1')}", "--config-dir=n1-config", "--set=listen-metrics-urls=")
        service.calls.clear()
        cluster.start("n1")
        eventually(lambda: cluster.run("cluster", "clock", "accept"))
        wait_for("health says so", lambda: cluster.findings("restore-unconfirmed"))
        # A live cluster would call the service at once, and give up waiting after the timeout.
        api.send("submit", saga("new", service.url, "step", wait_result=True))
        assert api.status("new") == "submitted" and not service.calls
        cluster.run("backup", "confirm-live")
        api.await_status("open", "succeed")
        wait_for("health is content", lambda: not cluster.findings("restore-unconfirmed"))


def test_live_cluster_continues_its_sagas(run: Run) -> None:
    """With `--live`, it needs no further command. A cluster of one gets no token."""
    with (plain_store(run.directory) as server, Service().running() as service,
          run.nodes(size=1, ports=(), has_tls=True, has_peer_tls=True, has_builtin_ca=True) as cluster):
        cluster.set_up(f"--set-all=saga-urls={service.url}")
        api = Coordinator(base_url(cluster, "n1", "https"), cluster.tls, cluster.run("saga", "token", "root").strip())
        eventually(lambda: api.expect(200, "submit", saga("open", service.url, "fail", retry_interval=1)))
        server.store.schedule(cluster)
        destroy(cluster)
        shutil.rmtree(cluster.directory / "n1-config")
        service.repaired.set()
        printed = cluster.configure("n1", "backup", "restore", *server.store.words(), "--live", "--nodes=1")
        assert "token" not in printed
        cluster.start("n1")
        api.await_status("open", "succeed")


def test_restored_cluster_calls_the_services_that_the_operator_names(run: Run) -> None:
    """They replace the inherited ones, and need no confirmation."""
    with (plain_store(run.directory) as server, Service().running() as original, Service().running() as service,
          run.nodes(size=1, ports=(), has_tls=True, has_peer_tls=True, has_builtin_ca=True) as cluster):
        cluster.set_up(f"--set-all=saga-urls={original.url}")
        api = Coordinator(base_url(cluster, "n1", "https"), cluster.tls, cluster.run("saga", "token", "root").strip())
        server.store.schedule(cluster)
        destroy(cluster)
        shutil.rmtree(cluster.directory / "n1-config")
        cluster.run("backup", "restore", *server.store.words(), "--no-start", "--name=n1", "--data-dir=n1",
                    f"--address={cluster.host('n1')}", "--config-dir=n1-config", "--set=listen-metrics-urls=",
                    f"--set=saga-urls={service.url}")
        cluster.start("n1")
        eventually(lambda: api.expect(200, "submit", saga("new", service.url, "step")))
        api.await_status("new", "succeed")
        assert original.url not in cluster.run("config", "list")


def test_deleted_backups_return_from_a_versioned_bucket(run: Run) -> None:
    """By the commands of the guide."""
    with second_synod(run.synod, run.directory) as store, run.cluster(size=1, ports=(), user=None) as cluster:
        Bucket(store.gateway, STORE_BUCKET).set("versioning", "<Status>Enabled</Status>")
        cluster.run("put", "key", "value")
        store.schedule(cluster, "--every=1h")
        destroy(cluster)
        # Listings have whole seconds.
        before = time.time() + 1
        wait_for("that second has passed", lambda: time.time() > before + 1)
        for name in store.objects():
            store.gateway.delete(name)
        assert not store.points(cluster)

        rclone = [str(program("rclone")), "copy", "--config=", "--s3-provider=Other", f"--s3-endpoint={store.endpoint}",
                  f"--s3-access-key-id={KEY.id}", f"--s3-secret-access-key={KEY.secret}"]
        at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(before))
        output_of([*rclone, f"--s3-version-at={at}", f":s3:{STORE_BUCKET}/synod", run.directory / "rescued"])
        output_of([*rclone, run.directory / "rescued", f":s3:{STORE_BUCKET}/rescued"])
        dataclasses.replace(store, prefix="rescued").restore(cluster)
        cluster.start("n1")
        assert cluster.run("get", "key") == "value\n"


def limits(cluster: Cluster) -> list[str]:
    with urllib.request.urlopen(f"http://{cluster.host('n1')}:{CLIENT_PORT}/metrics") as response:
        return [line for line in response.read().decode().splitlines() if line.startswith("synod_memory_pool_limit")]


def copies(cluster: Cluster) -> int:
    return int(json.loads(cluster.attempt("--output=json", "cluster", "copies").stdout)["copies"])


def test_restored_cluster_keeps_its_protections(run: Run) -> None:
    """It has the limits of a new cluster, and five copies once it has five members."""
    with run.cluster(size=5, ports=(), user=None) as cluster:
        cluster.await_votes()
        cluster.run("cluster", "copies", "5")
        before = limits(cluster)
        cluster.run("backup", "create", "backups")
        others = cluster.members[1:]
        destroy(cluster)
        cluster.members = ["n1"]
        cluster.run("backup", "restore", "backups", "--name=n1", "--data-dir=n1",
                    f"--initial-advertise-peer-urls={cluster.peer_url('n1')}")
        cluster.start("n1")
        assert before and limits(cluster) == before
        assert copies(cluster) == 3
        for name in others:
            cluster.add(name)
        wait_for("there are five copies", lambda: copies(cluster) == 5)

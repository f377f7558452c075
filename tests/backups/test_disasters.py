"""Destroys clusters under load, and kills the member that makes their backups."""

import dataclasses
import threading
import time

import pytest

from tests.backups.load import MARK, PORTS, Load
from tests.backups.stores import Proxy, back_up, destroy, proxied, seaweedfs, second_synod, status
from tests.harness.checks import TIMEOUT_SECONDS, wait_for
from tests.harness.cluster import Cluster
from tests.harness.run import Run

LOSS_SECONDS_MAX = 60
# That of a schedule without flags.
INTERVAL_SECONDS = 30


@pytest.mark.parametrize("kind", ["seaweedfs", "synod"])
@pytest.mark.timeout(1200)
def test_all_machines_are_destroyed(run: Run, kind: str) -> None:
    """Five times for each store. The restored cluster lacks at most the last minute, and has no half commit."""
    with seaweedfs(run.directory) if kind == "seaweedfs" else second_synod(run.synod, run.directory) as whole:
        for number in range(run.scaled(5)):
            store = dataclasses.replace(whole, prefix=f"round/{number}")
            with run.cluster(size=3 if number % 2 else 5, ports=PORTS, user=None, has_sagas=True) as cluster:
                load = Load(cluster)
                with load.running():
                    store.schedule(cluster)
                    # So long that the first backup alone would not do.
                    time.sleep(LOSS_SECONDS_MAX + run.chance.uniform(1, 1 + INTERVAL_SECONDS))
                    disaster = time.time()
                    destroy(cluster)
                store.restore(cluster)
                cluster.start("n1")
                lost_seconds = max(0, disaster - load.first_loss())
                run.say(f"lost the last {lost_seconds:.1f} s of {sum(map(len, load.acknowledged.values()))} writes")
                assert lost_seconds <= LOSS_SECONDS_MAX
                assert not [it for it in store.objects() if MARK.encode() in it.encode() + store.get(it)]


def kill_runner_at(cluster: Cluster, proxy: Proxy, moment: str, method: str, part: str) -> None:
    """Holds a request `before` or `after` the store, until another member has made a backup."""
    def hold(asked: str, target: str) -> None:
        if asked == method and part in target and not reached.is_set():
            reached.set()
            replaced.wait(TIMEOUT_SECONDS)

    reached, replaced = threading.Event(), threading.Event()
    setattr(proxy, moment, hold)
    assert reached.wait(TIMEOUT_SECONDS), f"no {method} of {part}"
    runner = status(cluster)["member"]
    cluster.kill(runner)
    assert back_up(cluster)["member"] != runner
    replaced.set()
    cluster.start(runner)
    cluster.run("backup", "verify", *proxy.store.words())


def test_runner_is_killed(run: Run) -> None:
    """While it uploads and while it prunes. Its last request arrives late. Every listed point restores."""
    with (proxied(run.synod, run.directory) as proxy,
          run.cluster(ports=PORTS, user=None, has_sagas=True) as cluster):
        load, store = Load(cluster), proxy.store
        with load.running():
            first = store.schedule(cluster, "--every=3s", "--keep=12s")["backup"]
            for step in [("before", "PUT", "/chunks/"), ("before", "PUT", "/points/"), ("after", "PUT", "/points/"),
                         ("before", "POST", "delete"), ("after", "POST", "delete")] * run.scaled(3):
                kill_runner_at(cluster, proxy, *step)
            wait_for("the first point is pruned", lambda: first not in store.points(cluster))
            began = time.time()
            back_up(cluster)
            destroy(cluster)
        losses = []
        for point in store.points(cluster):
            store.restore(cluster, f"--backup={point}")
            cluster.start("n1")
            losses.append(load.first_loss())
            destroy(cluster)
        run.say(f"{len(losses)} points restore")
        assert losses == sorted(losses) and losses[0] < began < losses[-1]

"""Key spaces come and go while nodes are killed and replaced."""

import concurrent.futures
import contextlib
import random
import time

from tests.cluster.key_spaces import FIRST_PORT, create, delete
from tests.cluster.writers import Counter
from tests.harness.checks import eventually
from tests.harness.cluster import EXISTING, Cluster
from tests.harness.run import Run

KEY_SPACES = 3


def disturb(cluster: Cluster, chance: random.Random, loses_disk: bool) -> None:
    """Kills a node and starts it again, with an empty disk if it has lost its own."""
    victim = chance.choice(cluster.members)
    time.sleep(chance.random())
    cluster.kill(victim)
    if loses_disk:
        eventually(lambda: cluster.run("member", "replace", victim))
        cluster.wipe(victim)
        cluster.own_flags[victim] = [EXISTING]
    cluster.relaunch(victim)


def test_churn(run: Run) -> None:
    """Key spaces are created, written and deleted 20 times under kills: no acknowledged write is lost."""
    with (run.etcd_cluster() as cluster, contextlib.ExitStack() as stack,
          concurrent.futures.ThreadPoolExecutor(1) as pool):
        counters: dict[int, Counter] = {}
        for number in range(run.scaled(20, least=6)):
            disturbing = pool.submit(disturb, cluster, random.Random(run.chance.random()), number % 3 == 1)
            port = FIRST_PORT + number
            create(cluster, port)
            counters[port] = stack.enter_context(Counter(cluster, port))
            if len(counters) > KEY_SPACES:
                old = run.chance.choice(sorted(counters))
                counters.pop(old).check()
                delete(cluster, old)
            disturbing.result()
            cluster.await_votes()
        for counter in counters.values():
            counter.check()

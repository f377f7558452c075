"""The cluster has begun with release 0.4. It is upgraded node by node, in some runs with a step back."""

import random
import threading

from tests.swarming.parts import Procedure
from tests.swarming.world import World


class Upgrade(Procedure):
    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        old = world.machines.binaries[world.cluster.members[0]]
        world.restart_all(chance, world.cluster.synod)
        if chance.random() < 0.5:
            world.await_health()
            name = chance.choice(world.cluster.members)
            with world.taking_down(name, "downgrade"):
                world.admin.restart(name, old)
                world.await_progress()
                world.admin.restart(name, world.cluster.synod)
        world.admin.run("cluster", "upgrade")
        world.awaits_upgrade = False

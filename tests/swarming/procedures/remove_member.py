"""Removes a member that runs, in some runs after draining it. A cluster that needs all first gets a new one."""

import random
import threading

from tests.swarming.parts import Procedure
from tests.swarming.world import World


class RemoveMember(Procedure):
    loses_member = True

    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        admin = world.admin
        name = chance.choice(world.machines.damaged() or world.cluster.members)
        if len(world.cluster.members) <= world.copies:
            new = admin.spare_host()
            with world.taking_down(new, "add"):
                admin.add(new)
        if chance.random() < 0.5:
            admin.run("member", "drain", name)
            admin.rebalance()
        with world.taking_down(name, "remove"):
            admin.remove(name)

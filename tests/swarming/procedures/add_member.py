"""Adds a member, and gives it its share of the data. A cluster that has grown enough only rebalances."""

import random
import threading

from tests.swarming.parts import Procedure
from tests.swarming.world import World

MEMBERS_MAX = 6


class AddMember(Procedure):
    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        if len(world.cluster.members) < MEMBERS_MAX:
            name = world.admin.spare_host()
            with world.taking_down(name, "add"):
                world.admin.add(name)
        world.admin.rebalance()

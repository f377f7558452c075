"""Changes from three copies to five, or back."""

import random
import threading

from tests.swarming.parts import Procedure
from tests.swarming.plan import Shape
from tests.swarming.world import World


class ChangeCopies(Procedure):
    @classmethod
    def fits(cls, shape: Shape) -> bool:
        return shape.size == 5

    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        wanted = 5 if world.copies == 3 and len(world.cluster.members) >= 5 else 3
        world.copies = 3
        world.admin.run("cluster", "copies", str(wanted))
        # It fails until the change is complete.
        world.admin.run("cluster", "copies")
        world.copies = wanted

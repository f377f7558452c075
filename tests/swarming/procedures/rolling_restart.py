"""Restarts one node after the other."""

import random
import threading

from tests.swarming.parts import Procedure
from tests.swarming.world import World


class RollingRestart(Procedure):
    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        world.restart_all(chance)

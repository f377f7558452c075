"""All machines are reverted to snapshots of one moment, as after a failed update of their system."""

import random
import shutil
import threading
import time

from tests.checkers.registers import Period, check_existed
from tests.swarming.disks import copy_contents, empty
from tests.swarming.parts import Procedure
from tests.swarming.world import World


class RevertCluster(Procedure):
    loses_member = True
    runs_alone = True

    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        machines = world.machines
        world.await_health()
        members = world.cluster.members
        with machines.claiming(*members):
            began = time.monotonic()
            with machines.paused(*members):
                period = Period(began, time.monotonic())
                for name in members:
                    copy_contents(machines.disk(name).directory, world.scratch / name)
        world.timeline.sleep(chance.uniform(1, 8))
        world.settle()

        with machines.claiming(*members):
            machines.kill(*members)
            for name in members:
                empty(machines.disk(name).directory)
                copy_contents(world.scratch / name, machines.disk(name).directory)
                shutil.rmtree(world.scratch / name)
        world.await_health()
        states = world.states(world.cluster)
        check_existed(world.histories(), states, period)
        world.continue_from(states)

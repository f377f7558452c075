"""Replaces the disks of one or two members in turn, each as soon as `synod member check` allows it."""

import random
import threading

from tests.swarming.parts import Procedure
from tests.swarming.world import World


class ReplaceMember(Procedure):
    loses_member = True

    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        members = world.machines.damaged() or world.cluster.members
        for name in chance.sample(members, min(len(members), chance.choice((1, 1, 2)))):
            world.admin.run("member", "check", name)
            with world.taking_down(name, "replace"):
                world.admin.replace(name)
                world.admin.await_ready(name)

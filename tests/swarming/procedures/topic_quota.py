"""Gives a topic a quota that it has reached, and removes it. Its producers retry meanwhile."""

import random
import threading

from tests.swarming.parts import Procedure
from tests.swarming.workloads.messages import TOPIC_NAME
from tests.swarming.world import World


class TopicQuota(Procedure):
    fits_one_node = True
    needs_workload = "messages"

    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        if "messages" in world.workloads:
            world.admin.run("topic", "quota", TOPIC_NAME, "1")
            world.timeline.sleep(chance.uniform(1, 8))
            world.admin.run("topic", "quota", TOPIC_NAME, "0")

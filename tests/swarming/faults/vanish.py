"""A machine leaves the network, for peers and clients, and closes no connection. It may reboot meanwhile."""

import contextlib
import random
from collections.abc import Iterator

from tests.harness.network import ip
from tests.swarming.parts import Effect, Fault
from tests.swarming.world import World


class Vanish(Fault):
    @contextlib.contextmanager
    def inject(self, world: World, chance: random.Random) -> Iterator[Effect]:
        with world.machines.victims(chance) as (name,):
            port = world.cluster.machine(name).port
            reboots = chance.random() < 0.5
            ip(f"link set {port} down")
            if reboots:
                world.machines.kill(name)
            yield Effect(f"{name} vanishes{' and reboots' * reboots}", frozenset([name]), is_total=True)
            ip(f"link set {port} up")

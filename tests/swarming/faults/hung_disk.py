"""Every write to the disk of a member waits."""

import contextlib
import random
from collections.abc import Iterator

from tests.swarming.parts import Effect, Fault
from tests.swarming.world import World


class HungDisk(Fault):
    needs_block_devices = True

    @contextlib.contextmanager
    def inject(self, world: World, chance: random.Random) -> Iterator[Effect]:
        with world.machines.victims(chance) as (name,), world.machines.disk(name).frozen():
            yield Effect(f"the disk of {name} hangs", frozenset([name]), is_total=True)

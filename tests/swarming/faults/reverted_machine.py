"""One machine is reverted to a snapshot, which the guides forbid. It must stop, or do no harm."""

import contextlib
import random
import shutil
from collections.abc import Iterator

from tests.swarming.disks import copy_contents, empty
from tests.swarming.machines import LOST_CODES
from tests.swarming.parts import Effect, Fault
from tests.swarming.world import World


class RevertedMachine(Fault):
    loses_member = True

    @contextlib.contextmanager
    def inject(self, world: World, chance: random.Random) -> Iterator[Effect]:
        machines = world.machines
        snapshot = world.scratch / "reverted"
        with machines.victims(chance, among=machines.damaged()) as (name,):
            directory = machines.disk(name).directory
            with machines.paused(name):
                copy_contents(directory, snapshot)
            # Only after another start can the others tell.
            restarts = chance.random() < 0.5
            if restarts:
                machines.kill(name)
                machines.launch(name)
            yield Effect(f"{name} is reverted at the end{', after a restart' * restarts}", frozenset([name]))
            machines.kill(name)
            empty(directory)
            copy_contents(snapshot, directory)
            shutil.rmtree(snapshot)
            machines.excuses[name] |= LOST_CODES
            world.is_beyond_fault_model = True

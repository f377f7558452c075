"""A file of one member is damaged while its node is down, or runs. The node repairs that, or stops."""

import contextlib
import random
from collections.abc import Iterator

from tests.harness import damage
from tests.harness.cluster import CANNOT_START, DISK_FAILED
from tests.swarming.machines import LOST_CODES
from tests.swarming.parts import Effect, Fault
from tests.swarming.world import World


class DamagedFile(Fault):
    loses_member = True

    @contextlib.contextmanager
    def inject(self, world: World, chance: random.Random) -> Iterator[Effect]:
        machines = world.machines
        # Damage can stay unnoticed for long, and the cluster tolerates it on one member.
        with machines.victims(chance, among=machines.damaged()) as (name,):
            machines.excuses[name] |= LOST_CODES
            is_down = chance.random() < 0.7
            if is_down:
                machines.kill(name)
            how = chance.choice((damage.flip, damage.halve, damage.empty, damage.delete))
            directory = machines.disk(name).directory
            with machines.paused(name):
                files = damage.largest_of_each_kind(directory)
                file = files[chance.choice(sorted(files))]
                how(directory / file)
            if file.parts[0] == "pki":
                machines.excuses[name].add(CANNOT_START)
            if "index" in file.parts:
                # The index of chunks is rebuilt by a restart.
                machines.excuses[name].add(DISK_FAILED)
            if file.parts[0] == "log":
                world.is_beyond_fault_model = True
        yield Effect(f"{how.__name__} {file} of {name}, which {'is down' if is_down else 'runs'}", frozenset([name]))

"""A copy of a running machine starts at another address. It must stop, and the original must go on."""

import contextlib
import random
from collections.abc import Iterator

from tests.harness.checks import expect
from tests.swarming.disks import copy_contents
from tests.swarming.machines import CLONE_HOST, LOST_CODES
from tests.swarming.parts import Effect, Fault
from tests.swarming.world import World


class ClonedMachine(Fault):
    loses_member = True

    @contextlib.contextmanager
    def inject(self, world: World, chance: random.Random) -> Iterator[Effect]:
        machines = world.machines
        cluster = world.cluster
        with machines.victims(chance, among=machines.damaged()) as (name,):
            with machines.paused(name):
                copy_contents(machines.disk(name).directory, machines.disk(CLONE_HOST).directory)
            if cluster.has_builtin_ca:
                copy_contents(cluster.directory / f"{name}-config", cluster.directory / f"{CLONE_HOST}-config")
                settings = cluster.directory / f"{CLONE_HOST}-config" / "synod.toml"
                settings.write_text(settings.read_text().replace(cluster.host(name), cluster.host(CLONE_HOST)))
            # A clone takes the place of an original that the others cannot reach.
            if world.is_disturbed_twice:
                machines.excuses[name] |= LOST_CODES
                world.is_beyond_fault_model = True
            urls = (f"{it}={cluster.peer_url(CLONE_HOST if it == name else it)}" for it in cluster.members)
            listed = [] if cluster.has_builtin_ca else [f"--initial-cluster={','.join(urls)}"]
            cluster.launch(CLONE_HOST, cluster.binaries[name], f"--name={name}", *listed)
            machines.excuses[CLONE_HOST] |= LOST_CODES
            yield Effect(f"a clone of {name} starts", frozenset([name]))
            if not world.is_disturbed_twice:
                world.timeline.retry("the clone stops", lambda: expect(not machines.is_running(CLONE_HOST), "it runs"))
            machines.wipe(CLONE_HOST)

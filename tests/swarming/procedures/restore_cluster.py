"""All machines are lost after a backup. The cluster is restored, and gets its members back."""

import dataclasses
import random
import threading

from tests.checkers.verdicts import Promise, Violation
from tests.harness.checks import Failed
from tests.swarming import backups
from tests.swarming.backups import Backup
from tests.swarming.parts import Procedure
from tests.swarming.world import World


class RestoreCluster(Procedure):
    loses_member = True

    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        cluster = world.cluster
        backup = backups.to_anywhere(world, chance)
        world.timeline.wait(faults_over.is_set)
        world.settle()

        # An earlier release lacks the flag.
        is_live = chance.random() < 0.5 and "--live" in cluster.run("backup", "restore", "--help")
        if is_live:
            backup = dataclasses.replace(backup, words=[*backup.words, "--live"])
        first, *others = cluster.members
        with world.machines.claiming(first, *others):
            for name in cluster.members:
                world.machines.wipe(name)
            cluster.members = [first]
            cluster.own_flags.clear()
            restore(world, backup, chance)
            world.machines.launch(first)
        world.has_scheduled_backups = is_live and backup.words[0].startswith("s3://")
        world.is_restored = True
        backups.accept_clock(world, cluster)
        states = world.states(cluster)
        backup.check(world, states)

        if not is_live and world.admin.has_command("backup", "confirm-live"):
            world.admin.run("backup", "confirm-live")
        world.grow_back(others, states)


def restore(world: World, backup: Backup, chance: random.Random) -> None:
    cluster = world.cluster
    if not cluster.has_builtin_ca:
        backups.restore(world, cluster, backup, chance)
        return
    try:
        cluster.configure(cluster.members[0], *backups.restore_arguments(world, backup))
    except Failed as error:
        raise Violation(Promise.BACKUP, f"a restore fails: {error}") from error

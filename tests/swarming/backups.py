"""Makes backups while clients write, and restores them."""

import contextlib
import dataclasses
import random
import subprocess
import time
from typing import Any

from tests.checkers.history import State
from tests.checkers.registers import Period, check_existed
from tests.checkers.verdicts import Promise, require
from tests.harness.cluster import MASTER_KEY_FILE, Cluster
from tests.harness.processes import started
from tests.swarming.world import World

KEY_SECRET_FILE = "key-secret"
# Beside those that a procedure asks for.
EVERY = "--every=3s"
# About the time that a restore takes.
INTERRUPTED_AFTER_SECONDS_MAX = 1


@dataclasses.dataclass(frozen=True)
class Backup:
    # The arguments of `synod backup restore` that select it.
    words: list[str]
    # From the start of the command that has made it to its end.
    period: Period
    # Unless it says otherwise.
    is_one_moment: bool

    def check(self, world: World, states: dict[str, State]) -> None:
        check_existed(world.histories(), states, self.period, self.is_one_moment)
        world.timeline.note(f"the restored state has existed; one moment: {self.is_one_moment}")


def schedule(world: World) -> None:
    if not world.has_scheduled_backups:
        world.admin.run("backup", "schedule", *world.store.store.words(), EVERY, "--keep-all=1h")
        world.has_scheduled_backups = True


def make(world: World, *words: str) -> tuple[Any, Period]:
    def attempt() -> tuple[Any, Period]:
        began = time.monotonic()
        printed = world.admin.once("backup", *words)
        return printed, Period(began, time.monotonic())

    made: tuple[Any, Period] = world.admin.until(f"synod backup {words[0]}", attempt)
    return made


def described(world: World, source: list[str], printed: Any, period: Period, *more: str) -> Backup:
    """`printed` is the output of the command that has made the backup."""
    name = printed["backup"]
    listed = {it["backup"]: it for it in world.admin.run("backup", "list", *source)}
    require(name in listed, f"backup {name} was reported as done, and only {list(listed)[-3:]} exist", Promise.BACKUP)
    world.timeline.note(f"backup in {period}: {listed[name]}")
    # The list of a store lacks this field, and `backup run` has it. Release 0.4 has it nowhere.
    is_one_moment = listed[name].get("one_moment", printed.get("one_moment", True))
    return Backup([*source, f"--backup={name}", *more], period, is_one_moment)


def to_store(world: World) -> Backup:
    schedule(world)
    printed, period = make(world, "run")
    return described(world, world.store.store.words(), printed, period)


def to_directory(world: World) -> Backup:
    directory = str(world.scratch / "backups")
    if world.cluster.has_builtin_ca:
        # This replaces the recovery key of `synod init` with that of the store.
        schedule(world)
    printed, period = make(world, "create", directory)
    more = []
    if printed.get("recovery_key_id"):
        more.append(world.store.store.key_flag())
    elif world.cluster.user:
        secret = world.scratch / f"{printed['backup']}.{KEY_SECRET_FILE}"
        world.admin.run("user", "key", "export-secret", str(secret))
        more.append(f"--key-secret-file={secret}")
    return described(world, [directory], printed, period, *more)


def to_anywhere(world: World, chance: random.Random) -> Backup:
    return chance.choice((to_store, to_directory))(world)


def restore_arguments(world: World, backup: Backup) -> list[str]:
    return ["backup", "restore", *backup.words, f"--files-key-file={world.cluster.directory / MASTER_KEY_FILE}"]


def restore(world: World, cluster: Cluster, backup: Backup, chance: random.Random) -> None:
    """Fills the empty data directory of a cluster's only member. A plan with kills also kills some restores."""
    (name,) = cluster.members
    words = [*restore_arguments(world, backup), f"--name={name}", f"--data-dir={name}",
             f"--initial-advertise-peer-urls={cluster.peer_url(name)}"]
    is_interrupted = "kill" in world.plan.step_names() and chance.random() < 0.7
    if is_interrupted:
        with started([*cluster.command(*words)], cluster.directory / "restore.log", cwd=cluster.directory) as first:
            with contextlib.suppress(subprocess.TimeoutExpired):
                first.wait(chance.uniform(0, INTERRUPTED_AFTER_SECONDS_MAX))
        world.timeline.note(f"the first restore has ended with {first.returncode}")
    ended = cluster.attempt(*words)
    # The first one may have been complete. If it was not, the checks of the restored node fail.
    if is_interrupted and "never changes existing data" in ended.stderr:
        return
    require(ended.returncode == 0, f"a restore exits with {ended.returncode}: {ended.stderr[-1000:]}", Promise.BACKUP)


def accept_clock(world: World, cluster: Cluster) -> None:
    """Waits for a restored node, and lets its data expire."""
    def accept() -> None:
        codes = [process.poll() for process in cluster.processes.values()]
        require(not any(codes), f"the restored node has ended with {codes}", Promise.BACKUP)
        cluster.run("cluster", "clock", "accept", seconds=5)

    world.timeline.retry("the restored node serves", accept, Promise.HEALING)

"""Draws the plan of a run from its seed."""

import dataclasses
import json
import random
from collections.abc import Collection, Iterable

from tests.swarming import parts

# A plan has one value of each row, or none. They make snapshots, splits, compaction and expiry happen within seconds.
LIMITS = (
    ("--flush-bytes=65536", "--flush-bytes=1048576"),
    ("--cache-bytes=1048576",),
    ("--batch-bytes=16384",),
    ("--compression=lz4",),
    ("--auto-compaction-retention=5s", "--auto-compaction-retention=30s"),
    ("--table-split-bytes=65536",),
    ("--files-keep-deleted=10s",),
    ("--repair-after=10s",),
    ("--memory-bytes=512MiB",),
)
EPISODES = 12
# The shares of the workloads, faults or procedures that a seed may switch on.
SHARES = (0.15, 0.3, 0.5)
# More would keep two cores busy.
WORKLOADS_MAX = 7
FAULT_SECONDS = (0.5, 2, 5, 15)
DELAY_SECONDS_MAX = 4
UPGRADE = "upgrade"


@dataclasses.dataclass(frozen=True)
class Shape:
    """The cluster at the start."""

    size: int = 3
    consensus: str = "raft"
    # `synod init` sets it up, with TLS and users.
    is_secure: bool = False
    copies: int = 3
    flags: tuple[str, ...] = ()
    # Whether the backup store has `DeleteObjects`.
    has_bulk_delete: bool = True


@dataclasses.dataclass(frozen=True)
class Step:
    """A fault or a procedure. Its seed chooses members, files and the like."""

    name: str
    seed: int = 0
    # From the start of its episode.
    delay_seconds: float = 0
    # A fault lasts at least so long.
    seconds: float = 0


@dataclasses.dataclass(frozen=True)
class Episode:
    """Steps that run at the same time. The next episode begins when they are over."""

    steps: tuple[Step, ...]
    # Otherwise it hits a cluster that is still recovering.
    awaits_health: bool = True


@dataclasses.dataclass(frozen=True)
class Plan:
    seed: int
    shape: Shape
    workloads: tuple[str, ...]
    episodes: tuple[Episode, ...]

    def step_names(self) -> list[str]:
        return sorted({step.name for episode in self.episodes for step in episode.steps})

    def needs_block_devices(self) -> bool:
        return any(disturbance(name).needs_block_devices for name in self.step_names())

    def without(self, names: Collection[str]) -> "Plan":
        """All that is left stays as it is."""
        episodes = [dataclasses.replace(episode, steps=tuple(it for it in episode.steps if it.name not in names))
                    for episode in self.episodes]
        return dataclasses.replace(self, workloads=tuple(it for it in self.workloads if it not in names),
                                   episodes=tuple(episode for episode in episodes if episode.steps))

    def with_episodes(self, numbers: Collection[int]) -> "Plan":
        episodes = tuple(episode for number, episode in enumerate(self.episodes, 1) if number in numbers)
        return dataclasses.replace(self, episodes=episodes)

    def to_json(self) -> str:
        return json.dumps(dataclasses.asdict(self), indent=1)

    @staticmethod
    def from_json(text: str) -> "Plan":
        fields = json.loads(text)
        shape = Shape(**fields["shape"] | {"flags": tuple(fields["shape"]["flags"])})
        episodes = tuple(Episode(tuple(Step(**step) for step in episode["steps"]), episode["awaits_health"])
                         for episode in fields["episodes"])
        return Plan(fields["seed"], shape, tuple(fields["workloads"]), episodes)

    def __str__(self) -> str:
        shape = self.shape
        kind = "secure" if shape.is_secure else "plain"
        episodes = ", ".join("+".join(step.name for step in episode.steps) for episode in self.episodes)
        return (f"{shape.size} {kind} nodes, {shape.consensus}, {shape.copies} copies {' '.join(shape.flags)}\n"
                f"  workloads: {', '.join(self.workloads)}\n  episodes: {episodes}")


def disturbance(name: str) -> type[parts.Disturbance]:
    return parts.faults()[name] if name in parts.faults() else parts.procedures()[name]


def draw_shape(chance: random.Random) -> Shape:
    size = chance.choice((3, 3, 5))
    flags = tuple(chance.choice(row) for row in LIMITS if chance.random() < 0.5)
    return Shape(size=size, consensus=chance.choice(("raft", "paxos")), is_secure=chance.random() < 0.4,
                 copies=chance.choice((3, size)), flags=flags, has_bulk_delete=chance.random() < 0.8)


def draw_subset(seed: int, row: str, names: Iterable[str], least: int) -> list[str]:
    """Each name draws by itself, so that a new part changes few plans."""
    share = random.Random(f"{seed} {row}").choice(SHARES)
    drawn = sorted((random.Random(f"{seed} {name}").random(), name) for name in names)
    return [name for place, (number, name) in enumerate(drawn) if number < share or place < least]


def draw_step(chance: random.Random, name: str) -> Step:
    return Step(name, seed=chance.randrange(1 << 30), delay_seconds=round(chance.uniform(0, DELAY_SECONDS_MAX), 2),
                seconds=chance.choice(FAULT_SECONDS))


def draw_episode(chance: random.Random, faults: list[str], procedure: str | None) -> Episode:
    names = [procedure] if procedure else []
    count = chance.choice((0, 1, 1, 2) if procedure else (1, 2))
    if procedure and parts.procedures()[procedure].runs_alone:
        count = 0
    for name in chance.sample(faults, min(count, len(faults))):
        if not (disturbance(name).loses_member and any(disturbance(it).loses_member for it in names)):
            names.append(name)
    needs_health = procedure is not None or any(disturbance(name).loses_member for name in names)
    return Episode(tuple(draw_step(chance, name) for name in names), needs_health or chance.random() < 0.5)


def draw(seed: int) -> Plan:
    def fits(name: str) -> bool:
        return disturbance(name).fits(shape) and disturbance(name).needs_workload in (None, *workloads)

    shape = draw_shape(random.Random(f"{seed} shape"))
    workloads = draw_subset(seed, "workloads", parts.workloads(), least=3)[:WORKLOADS_MAX]
    faults = draw_subset(seed, "faults", filter(fits, parts.faults()), least=2)
    procedures = draw_subset(seed, "procedures", filter(fits, parts.procedures()), least=1)
    chance = random.Random(f"{seed} episodes")
    episodes = []
    # The cluster then begins with the old release, so this comes first.
    if UPGRADE in procedures:
        procedures.remove(UPGRADE)
        episodes.append(draw_episode(chance, [it for it in faults if parts.faults()[it].fits_old_release], UPGRADE))
    while len(episodes) < EPISODES:
        has_procedure = bool(procedures) and chance.random() < 0.5
        episodes.append(draw_episode(chance, faults, chance.choice(procedures) if has_procedure else None))
    return Plan(seed, shape, tuple(sorted(workloads)), tuple(episodes))

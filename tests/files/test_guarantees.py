"""Random requests on every path to objects, under random settings. `guarantees/rules.py` judges each step.

`tests/run -s -n 2 --scale 1 tests/files/test_guarantees.py -k with_jobs` takes 20,000 steps. The test goes on after a
fault, and reports the first step that has broken each rule on each path.
"""

import collections
import random
import re

import pytest

from tests.files.guarantees.administration import prepare, restore_all
from tests.files.guarantees.model import ROLES, Request
from tests.files.guarantees.paths import PATHS
from tests.files.guarantees.rules import RULES, Ages, Step
from tests.files.guarantees.world import World
from tests.harness.cluster import FREE_SOON
from tests.harness.paths import ROOT
from tests.harness.run import Run

# One node takes so many steps, and is then restored from a backup.
STEPS = 500
# A commit renames two files onto two others.
FILES_MIN = 4
# The calls of `synod-files-server` that neither return nor change the bytes or the properties of an object.
OTHER_CALLS = set("""allows_now bucket bucket_for buckets change_bucket check check_access children create_bucket
    create_bucket_with delete_bucket document end_restore hold item list list_pages list_uploads list_versions lost
    parts require require_to_delete require_to_empty_bucket status summary change_definitions has_changed_definitions
    list_one definition definitions change_disk disks listen""".split())
# A scheduled backup reads as the node, and for no user. An offline restore fills an empty cluster, and a rehearsal
# reads that.
WITHOUT_USER = {"backup-server:export", "backup-server:open", "backup-server:read_stored",
                "restore:begin_restore", "restore:export"}
# It encrypts the parts, and repeats `complete_upload_at_once`. That needs several large parts: see `test_sizes.py`.
CONTINUATIONS = {"s3-server:complete_upload"}


class Search:
    def __init__(self, run: Run, has_engine: bool) -> None:
        self.run = run
        self.weights = {name: it.weight for name, it in PATHS.items() if has_engine or not it.needs_engine}
        self.faults: dict[tuple[str, str], str] = {}
        self.done = collections.Counter[str]()
        self.refused = collections.Counter[str]()

    def walk(self, seed: int) -> None:
        with self.run.cluster("--test-cluster", FREE_SOON, size=1, has_master_key=True,
                              ports=("s3", "webhdfs", "kafka")) as cluster:
            world, ages = World(cluster, random.Random(seed)), Ages()
            prepare(world)
            for number in range(STEPS):
                self.step(world, ages, f"walk {seed}, step {number}")
            cluster.expect_clean()
            for rule, text in restore_all(world).items():
                self.faults.setdefault((rule, "restore_all"), f"walk {seed}: {text}")

    def step(self, world: World, ages: Ages, place: str) -> None:
        has_files = len(world.state.files()) >= FILES_MIN
        names = list(self.weights) if has_files else ["put", "change_setting", "change_policy"]
        (name,) = world.chance.choices(names, [self.weights[it] for it in names])
        request = Request(world.chance.choice(("root", "max", *ROLES)))
        PATHS[name].run(world, request)
        (self.refused if request.refusal else self.done)[name] += 1

        for changed in [*request.results, *([request.changes.name] if request.changes else [])]:
            world.forget(changed)
        if request.sets_settings:
            world.known_settings.clear()
        step = Step(world.state, request, world.observe(), world.now(), ages)
        broken = {rule.__name__: str(found[:3]) for rule in RULES if (found := list(rule(step)))}
        for rule, text in (broken | request.faults).items():
            self.faults.setdefault((rule, name), f"{place}, as {request.user}: {text} {request.refusal}")
        ages.note(step)
        world.state = step.after

    def expect_no_fault(self, steps: int, part: int = 0) -> None:
        first = self.run.chance.randrange(1000) * 1000 + part * 100
        for seed in range(first, first + self.run.scaled(steps // STEPS)):
            self.walk(seed)
        self.run.say(f"{self.done.total()} done: {dict(self.done)}")
        self.run.say(f"{self.refused.total()} refused: {dict(self.refused)}")
        report = "\n".join(f"{rule}, by {name}: {text}" for (rule, name), text in sorted(self.faults.items()))
        assert not report, report
        assert not [name for name, count in self.refused.items() if count > 50 and not self.done[name]]


@pytest.mark.smoke
@pytest.mark.timeout(3600)
def test_without_engine(run: Run) -> None:
    Search(run, has_engine=False).expect_no_fault(5000)


@pytest.mark.engine
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("part", [pytest.param(1, marks=pytest.mark.smoke), 2, 3, 4])
def test_with_jobs(run: Run, part: int) -> None:
    Search(run, has_engine=True).expect_no_fault(5000, part)


@pytest.mark.smoke
def test_every_path_is_taken() -> None:
    """Objects are reached only through `synod-files-server`. A new call of it, or a new caller, needs a path."""
    sources = {it: it.read_text() for it in ROOT.glob("crates/**/src/**/*.rs")}
    own = "".join(text for file, text in sources.items() if "files-server" in file.parts)
    methods = set(re.findall(r"pub async fn (\w+)\(\s*&self,\s*(?:access: &Access|grant:)", own)) - OTHER_CALLS
    assert {"begin_put", "rename", "open_granted"} <= methods
    calls = set()
    for file, text in sources.items():
        crate = file.parts[len(file.parts) - file.parts[::-1].index("src") - 2]
        found = re.findall(r"\bfiles(?:\(\)\?)?\s*\.(\w+)\((?!&mut )", text)
        calls |= {f"{crate}:{it}" for it in found if it in methods and crate != "files-server"}
    assert methods == {call.partition(":")[2] for call in calls}, "a call has a receiver that is not named `files`"
    assert calls - WITHOUT_USER - CONTINUATIONS <= {call for path in PATHS.values() for call in path.calls}

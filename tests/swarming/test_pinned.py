"""Small plans that find faults of release 0.4. They show that the swarm's clients and checks notice real ones."""

import os

import pytest

from tests.checkers.verdicts import Promise
from tests.harness.cargo import FOURTH_RELEASE, release
from tests.harness.run import Run
from tests.swarming.plan import Episode, Plan, Shape, Step
from tests.swarming.search import Search

# Workloads, a procedure, and what they find. The groups of a backup lie further apart if some of them are busy.
FAULTS = {
    "rename destroys version": (("versions",), "rolling_restart", Promise.HISTORY, "is missing"),
    "resumed feed keeps keys": (("feeds",), "resume_feeds", Promise.HISTORY, "feed and source differ"),
    "backup of two moments": (("chains", "compaction", "consumer_groups", "znodes"), "restore_drill", Promise.BACKUP,
                              "no moment had this state"),
}
# Enough that the race of a backup occurs.
EPISODES = 8


@pytest.mark.parametrize("fault", FAULTS)
def test_finds(run: Run, fault: str) -> None:
    workloads, procedure, promise, text = FAULTS[fault]
    episodes = tuple(Episode((Step(procedure, seed),)) for seed in range(EPISODES))
    plan = Plan(1, Shape(consensus=run.consensus), workloads, episodes)
    result = Search(os.path.abspath(release(FOURTH_RELEASE)), run.directory).run(plan)
    assert (result.verdict, text in result.text) == (promise.value, True), result.text

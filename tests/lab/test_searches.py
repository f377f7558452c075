"""Models, simulations and random runs, with larger budgets than CI gives them."""

import pathlib
import subprocess

import pytest

from tests.harness.cargo import Budget

pytestmark = pytest.mark.timeout(1800)

FIRST_SEED = 1000
# The number of seeds for each flag of `synod sim`.
SEEDS = {"keys": 2000, "transactions": 200, "locks": 500, "users": 200, "zookeeper": 500, "groups": 500, "streams": 500,
         "busy-groups": 200, "files": 2000, "messages": 200}


def test_models() -> None:
    """Every state of the protocol models, and what breaks without each rule."""
    Budget.test("--release", "--package=synod-model")


@pytest.mark.huge
def test_whole_searches(budget: Budget) -> None:
    """All integration tests with their large budgets. CI runs them with the small ones."""
    budget.test(budget.profile(), "--test=suite", "--test=slow", SYNOD_SEARCH="whole")


@pytest.mark.scale(0.05)
@pytest.mark.parametrize("kind", SEEDS)
def test_simulation(synod: str, scale: float, directory: pathlib.Path, kind: str) -> None:
    """Thousands of simulated clusters."""
    seeds = f"{FIRST_SEED}..{FIRST_SEED + max(1, round(SEEDS[kind] * scale))}"
    flags = {"keys": [], "messages": ["--transactions", "--messages"]}.get(kind, [f"--{kind}"])
    subprocess.run([synod, "sim", *flags, "--seeds", seeds], cwd=directory, check=True)


def test_core(budget: Budget) -> None:
    """Random runs and exhaustive searches of the consensus core."""
    scope = {"SYNOD_SCOPE": "large", "SYNOD_STATES": "1000000"} if budget.is_full() else {}
    budget.suite("consensus", "suite", "random_runs::", "scope::", SYNOD_SEEDS=budget.of(1000, least=200),
                 **scope)


def test_peers() -> None:
    """The core beside other consensus libraries, and raft-rs in the simulator."""
    Budget.test("--manifest-path=peers/Cargo.toml", "--workspace")

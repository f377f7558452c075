"""The engine's tests in Rust."""

import pytest

from tests.harness.cargo import WITH_ENGINE, Budget

TESTS = ("cluster", "loss", "mapreduce", "stop", "storage", "traps", "compute")


@pytest.mark.alone
@pytest.mark.timeout(1800)
def test_engine(budget: Budget) -> None:
    """One cluster at a time, because each uses the whole machine."""
    budget.test(budget.profile(has_engine=True), *WITH_ENGINE, "--lib", *(f"--test={it}" for it in TESTS), "--",
                "--test-threads=1", SYNOD_SEARCH=budget.search())

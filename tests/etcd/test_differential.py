"""Random requests get the responses of a real etcd."""

import pathlib

import pytest

from tests.harness.cargo import Budget
from tests.harness.checks import need
from tests.harness.installs import run_outside
from tests.harness.paths import ROOT

pytestmark = [pytest.mark.alone, pytest.mark.timeout(1800)]

ETCD_VERSION = "3.7.4"


def test_requests(budget: Budget) -> None:
    """100,000 requests to the etcd on the path."""
    need("etcd")
    budget.example("--features=synod-etcd-server/measure", "--example=differential",
                   arguments=["--requests", budget.of(100_000)])


def test_accounts(budget: Budget, directory: pathlib.Path) -> None:
    """Requests of users with limited rights, signed tokens, and the record of `RangeStream`."""
    with open(directory / "path", "w") as path:
        run_outside([ROOT / "bench" / "fetch-etcd.sh", ETCD_VERSION], cwd=ROOT, stdout=path)
    budget.suite("etcd-server", "slow", "accounts::", "tokens::", "range_stream::", SYNOD_SEARCH=budget.search(),
                 SYNOD_ETCD=(directory / "path").read_text().strip())

"""Integration tests in Rust, with larger budgets than CI gives them."""

import pytest

from tests.harness.cargo import Budget
from tests.harness.checks import need

pytestmark = [pytest.mark.alone, pytest.mark.timeout(1800)]

BACKUP_TESTS = (
    "backup::a_backup_under_writes_has_all_that_was_acknowledged_before_it",
    "from_etcd::a_cluster_from_a_snapshot_of_etcd_continues_its_revisions_and_history",
    "from_etcd::nothing_acknowledged_is_lost_with_an_etcd_that_was_killed",
)
SNAPSHOT_TESTS = ("snapshot::etcd_serves_what_synod_saved", "snapshot::a_snapshot_of_etcd_is_read")


def test_kills(budget: Budget) -> None:
    """200 nodes are killed under load, on each protocol: no acknowledged write is lost or applied twice."""
    budget.suite("synod", "suite", "kill::", SYNOD_KILLS=budget.of(200, least=30))


def test_backups(budget: Budget) -> None:
    """20 backups under writes are each restored. Snapshots of 100,000 keys go from Synod to etcd and back."""
    need("etcd", "etcdctl")
    budget.suite("synod", "slow", *BACKUP_TESTS, SYNOD_SEARCH=budget.search())
    budget.suite("etcd-server", "slow", *SNAPSHOT_TESTS, SYNOD_SEARCH=budget.search())

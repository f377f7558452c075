"""The nodes for programs that use etcd."""

from collections.abc import Iterator

import pytest

from tests.harness.cluster import Cluster
from tests.harness.run import Run


@pytest.fixture
def cluster(run: Run) -> Iterator[Cluster]:
    with run.etcd_cluster() as running:
        yield running

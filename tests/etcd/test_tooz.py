"""tooz, by which OpenStack's services form groups and hold locks."""

import pathlib

import pytest

from tests.etcd.installs import SOURCES, users
from tests.harness.cluster import Cluster
from tests.harness.processes import output_of

pytestmark = pytest.mark.never_repeated


def test_tooz(cluster: Cluster, directory: pathlib.Path) -> None:
    """Two members of a group, a lock, and the loss of a member."""
    python = users() / "python"
    output_of([python, SOURCES / "users" / "members.py", *cluster.addresses()[:2]], cwd=directory)

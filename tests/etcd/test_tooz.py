"""tooz, by which OpenStack's services form groups and hold locks."""

import pathlib

from cluster import Cluster
from installs import python_packages, run
from users.programs import REQUIREMENTS

MEMBERS = pathlib.Path(__file__).parent / "python" / "members.py"


def check(cluster: Cluster, directory: pathlib.Path, build: pathlib.Path) -> None:
    python = python_packages(build / "users-python", REQUIREMENTS) / "python"
    run([python, MEMBERS, *cluster.clients[:2]], cwd=directory)

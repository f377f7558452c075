"""Real nodes with a port for Kafka's clients."""

import contextlib
from typing import Any

from tests.harness.cluster import Cluster
from tests.harness.run import Run

STREAMS_PORTS = ("kafka", "s3")


def streams_nodes(run: Run, *flags: str, **options: Any) -> contextlib.AbstractContextManager[Cluster]:
    """A cluster whose nodes have yet to be started."""
    return run.nodes(*flags, ports=STREAMS_PORTS, **options)


def streams_cluster(run: Run, *flags: str, **options: Any) -> contextlib.AbstractContextManager[Cluster]:
    """A running cluster that no client has used yet."""
    return run.cluster(*flags, has_bucket=False, ports=STREAMS_PORTS, **options)

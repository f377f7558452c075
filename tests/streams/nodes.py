"""Real nodes with a port for Kafka's clients."""

import contextlib
import pathlib
import tempfile
from collections.abc import Iterator

from files_cluster import RESERVE_BYTES, FilesCluster, Run
from secure_cluster import KAFKA_PORT


class StreamsCluster(FilesCluster):
    """Has the ports for files too."""

    def node_flags(self, name: str, binary: str) -> list[str]:
        scheme = "https" if self.tls else "http"
        return [f"--listen-kafka-urls={scheme}://{self.broker(name)}", f"--streams-reserve-bytes={RESERVE_BYTES}",
                *super().node_flags(name, binary)]

    def broker(self, name: str) -> str:
        return f"{self.host(name)}:{KAFKA_PORT}"

    def brokers(self) -> str:
        """The bootstrap servers: all members, whether they run or not."""
        return ",".join(self.broker(name) for name in self.members)

    def name_of(self, broker: str) -> str:
        return next(name for name in self.members if self.broker(name) == broker)


@contextlib.contextmanager
def streams_nodes(run: Run, *flags: str, size: int = 3, has_tls: bool = False,
                  has_webhdfs: bool = False) -> Iterator[StreamsCluster]:
    """A cluster whose nodes have yet to be started. Prints their logs after a failure."""
    with tempfile.TemporaryDirectory(dir=run.directory) as directory:
        cluster = StreamsCluster(pathlib.Path(directory), run.synod, run.consensus, size, has_tls, flags, has_webhdfs)
        with cluster.supervised():
            yield cluster


@contextlib.contextmanager
def streams_cluster(run: Run, *flags: str, size: int = 3, has_tls: bool = False,
                    has_webhdfs: bool = False) -> Iterator[StreamsCluster]:
    """A running cluster that no client of Kafka's has used yet."""
    with streams_nodes(run, *flags, size=size, has_tls=has_tls, has_webhdfs=has_webhdfs) as cluster:
        cluster.start(*cluster.members)
        yield cluster

"""Opens the data directories and restores the backups that earlier releases have written, and reads everything.

    SYNOD_SAMPLES=DIRECTORY tests/run -k test_samples

For the Nth release, the directory has:

- `backups/vN.tar.zst`: `backup/` is a directory of backups. From the fourth release on, it has one as `directory/`,
  the objects of a store as `bucket/`, and their `sample-recovery-key`.
- `backups/vN.sum`: what clients read from the cluster when it was saved.
- `vN-raft.tar.zst`: the data directory of that cluster, which ran as `synod dev`; `vN-paxos.tar.zst` is another one.
- `vN-raft.sum`, `vN-paxos.sum`: what clients read from those.
"""

import collections
import contextlib
import os
import pathlib
import shutil
from collections.abc import Iterator
from typing import Any

import pytest

from tests.backups import summary
from tests.backups.contents import Reader
from tests.backups.plain_store import plain_store
from tests.harness.checks import eventually, need, wait_for
from tests.harness.cluster import CLIENT_PORT, DYNAMODB_PORT, MASTER_KEY_FILE, S3_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.processes import clean_environment, output_of, started
from tests.harness.run import Run

SAMPLES = pathlib.Path(os.environ["SYNOD_SAMPLES"]).resolve() if "SYNOD_SAMPLES" in os.environ else None
RELEASES = sorted(int(it.stem.removeprefix("v")) for it in SAMPLES.glob("backups/v*.sum")) if SAMPLES else []
assert RELEASES or not SAMPLES, f"{SAMPLES} has no backups/vN.sum"
DIRECTORIES = sorted(it.stem for it in SAMPLES.glob("v*.sum")) if SAMPLES else []
FIRST_WITH_KEY_SPACES, FIRST_WITH_STORES = 3, 4
CASES = [(release, source) for release in RELEASES for source in ("directory", "store")
         if source == "directory" or release >= FIRST_WITH_STORES]


def unpack(name: str, directory: pathlib.Path) -> None:
    assert SAMPLES
    output_of(["tar", "--extract", "--zstd", f"--file={SAMPLES / name}", f"--directory={directory}"])


@contextlib.contextmanager
def original_cluster(run: Run, data: pathlib.Path) -> Iterator[Reader]:
    log = run.directory / "original.log"
    with started([run.synod, "dev", f"--data-dir={data}"], log, env=clean_environment(run.directory)) as process:
        wait_for("the original cluster runs", lambda: "Ctrl-C" in log.read_text())
        yield Reader(run.synod, run.directory, "127.0.0.1", 2379, 2181, 9000, 8800)
        # This ends its nodes, too. The restored key spaces need their ports.
        process.terminate()
        process.wait()


def restore(cluster: Cluster, *words: str) -> None:
    cluster.run("backup", "restore", *words, "--name=n1", "--data-dir=n1", "--bump-revision=0",
                f"--consensus={cluster.consensus}", f"--initial-advertise-peer-urls={cluster.peer_url('n1')}")


def restore_from_directory(cluster: Cluster, sample: pathlib.Path, original: pathlib.Path) -> None:
    """Such a backup has no master key, so the operator brings that of the original."""
    flags = []
    if (original / MASTER_KEY_FILE).exists():
        flags = [f"--files-key-file={shutil.copy(original / MASTER_KEY_FILE, cluster.directory)}"]
    restore(cluster, str(sample / "directory" if (sample / "directory").exists() else sample), *flags)


def restore_from_store(cluster: Cluster, sample: pathlib.Path) -> None:
    with plain_store(cluster.directory) as server:
        for file in filter(pathlib.Path.is_file, (sample / "bucket").rglob("*")):
            shutil.copy(file, server.path_of(str(file.relative_to(sample / "bucket"))))
        shutil.copy(sample / "sample-recovery-key", server.store.directory / "recovery-key")
        # The restore writes the master key of the backup.
        (cluster.directory / MASTER_KEY_FILE).unlink()
        restore(cluster, *server.store.words(), f"--files-key-file={MASTER_KEY_FILE}")


@pytest.mark.parametrize(("release", "source"), CASES)
def test_sample_is_restored_whole(run: Run, release: int, source: str) -> None:
    """The restored node has every line of the `.sum` file, and the same contents as the original cluster."""
    assert SAMPLES
    need("zstd", "etcdctl")
    unpack(f"backups/v{release}.tar.zst", run.directory)
    unpack(f"v{release}-raft.tar.zst", run.directory)
    original = next(run.directory.rglob("SYNOD-DEV")).parent
    with original_cluster(run, original) as reader:
        expected: dict[str, Any] = eventually(reader.everything)
    if release < FIRST_WITH_KEY_SPACES:
        expected["key spaces"] = {"": expected["key spaces"][""]}

    ports = ("zookeeper", "s3", "kafka", "dynamodb")
    with run.nodes(size=1, ports=ports, user=None, has_master_key=True) as cluster:
        if source == "store":
            restore_from_store(cluster, run.directory / "backup")
        else:
            restore_from_directory(cluster, run.directory / "backup", original)
        cluster.start("n1")
        reader = Reader(run.synod, run.directory, cluster.host("n1"), CLIENT_PORT, ZOOKEEPER_PORT, S3_PORT,
                        DYNAMODB_PORT)
        restored = eventually(reader.everything)
        lines = collections.Counter(summary.lines_of(reader, restored))

    saved_lines = collections.Counter(summary.expected_lines((SAMPLES / f"backups/v{release}.sum").read_text()))
    missing = list(saved_lines - lines)
    assert not missing, f"the restored node lacks {missing}"
    for part in expected:
        assert restored[part] == expected[part], part


@pytest.mark.parametrize("name", DIRECTORIES)
def test_data_directory_opens_whole(run: Run, name: str) -> None:
    """Its cluster has every line of the `.sum` file."""
    assert SAMPLES
    need("zstd", "etcdctl")
    unpack(f"{name}.tar.zst", run.directory)
    with original_cluster(run, next(run.directory.rglob("SYNOD-DEV")).parent) as reader:
        lines = collections.Counter(summary.lines_of(reader, eventually(reader.everything)))
    saved_lines = collections.Counter(summary.expected_lines((SAMPLES / f"{name}.sum").read_text()))
    missing = list(saved_lines - lines)
    assert not missing, f"the cluster lacks {missing}"

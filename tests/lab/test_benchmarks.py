"""The scripts in bench/ and `peers/run` run to their end. The figures of such short runs say little.

They download and build what they compare with, so they run in the machine's network, one at a time.
"""

import os
import tempfile

import pytest

from tests.harness.installs import locked, run_outside
from tests.harness.paths import INSTALLS, ROOT, TARGET
from tests.harness.processes import QUICK_JVM_START

pytestmark = pytest.mark.release

# DIRECTORY is on a real disk. PROFILE is cargo's.
SHORT = "--rounds=1 --seconds=1 --directory=DIRECTORY"
COMMANDS = {
    "etcd": "bench/compare-etcd.sh 1 1 DIRECTORY",
    "etcd-values": "bench/compare-etcd.sh 1 1 DIRECTORY etcd-client:64 bench/values/64-kib.toml:16 "
                   "bench/values/1-mib.toml:16 bench/values/inserts.toml:64",
    "etcd-library": "bench/compare-etcd.sh 1 1 DIRECTORY library etcd-client-leader-puts:1",
    "zookeeper": "env WARM_SECONDS=1 bench/compare-zookeeper.sh 1 1 DIRECTORY puts:1024:11",
    "znodes": "env WARM_SECONDS=1 LOAD_ONCE=1 bench/compare-zookeeper.sh 2 1 DIRECTORY bench/znodes/in-turn.toml:32:11",
    "handovers": "bench/compare-handovers.sh 1 1 DIRECTORY",
    "logins": "bench/compare-logins.sh 1 100 DIRECTORY",
    "authentication": "bench/compare-authentication.sh 2 DIRECTORY",
    "s3": f"bench/s3/compare.py {SHORT} --clients=4 --sizes=4KiB,8MiB --names=2000 --parts=100 --stream-size=1MiB",
    "restore": "bench/restore.py --scale=0.01 --rounds=1 --directory=DIRECTORY",
    "backups": f"bench/backups.py {SHORT} --keys=1000 --mib=8",
    "s3-features": f"bench/s3/features.py {SHORT} --objects=2000",
    "hadoop": "bench/hadoop/compare.py --rounds=1 --large-mib=16 --files=20 --directory=DIRECTORY",
    "queries": f"bench/compute/queries.py {SHORT} --factor=0.01",
    "sort": "bench/compute/sort.py --rounds=1 --mib=16 --directory=DIRECTORY",
    "isolation": f"bench/isolation.py {SHORT} --factor=0.01 values upload query",
    "accounting": "bench/accounting.py --seconds=1 --directory=DIRECTORY",
    "limits": "bench/limits.py --seconds=1 --clients=4 --directory=DIRECTORY grpc kafka s3-bytes",
    "builds": "bench/compare_builds.py --rounds=1 --seconds=2 --directory=DIRECTORY",
    "console": f"bench/console.py {SHORT}",
    "sagas": f"bench/sagas.py {SHORT} --waiting=1000",
    "streams": f"bench/streams.py {SHORT} --warm-up=5",
    "streams-scale": f"bench/streams_scale.py {SHORT} 3:0.3:10:64",
    "sizing": "bench/sizing.py --directory=DIRECTORY keys:1000:256 objects:100:16384 partitions:50:100",
    "mixed": f"bench/mixed.py {SHORT} --seconds=3 --warm-up=10 --systems=synod,synced equal consumers full",
    "disks": "bench/disks.py --rounds=1 --seconds=1",
    "large": "bench/large.py --items=20000 --objects=2000 --directory=DIRECTORY",
    "hot-items": "bench/tables.py --parts hot --rounds=1 --seconds=1 --directory=DIRECTORY",
    "catch-up": "bench/catch_up.py --rounds=1 --puts=20000 --directory=DIRECTORY",
    "commits": "bench/commits.py --rounds=1 --requests=100 --outage=6 --directory=DIRECTORY",
    "feeds": "bench/feeds.py --rounds=1 --requests=20 --seconds=1 --directory=DIRECTORY",
    "startup": "bench/startup.py --rounds=1 --directory=DIRECTORY",
    "walk": "cargo run --locked --profile=PROFILE --features=synod-files-rules/measure --example=walk DIRECTORY 10000",
    "peers": "peers/run time 1",
}
# Below the full size, these arguments leave out variants that take minutes.
FEWER = {"etcd": "puts:64 reads:1 transactions:1 watched:8", "authentication": "etcd raft", "hadoop": "--scheme=hdfs",
         "streams": "--systems=synod,synced"}
# And these variables save time. The script of `etcd-values` runs with all systems as `etcd`.
QUICK_JVMS = {"JAVA_TOOL_OPTIONS": " ".join(QUICK_JVM_START)}
QUICKER = {"etcd-values": {"SYSTEMS": "raft"}, "etcd-library": {"SYSTEMS": "raft bare"}, "streams": QUICK_JVMS,
           "mixed": QUICK_JVMS}
WITH_ENGINE = ("queries", "sort", "isolation")


@pytest.mark.parametrize("name", [pytest.param(it, marks=[pytest.mark.engine] * (it in WITH_ENGINE))
                                  for it in COMMANDS])
def test_runs(synod: str, scale: float, name: str) -> None:
    """Only the full size waits for release builds of the load generators."""
    profile = "release" if scale >= 1 else "test"
    line = COMMANDS[name] if scale >= 1 else f"{COMMANDS[name]} {FEWER.get(name, '')}"
    variables = {"PROFILE": profile, "SYNOD": synod, **({} if scale >= 1 else QUICKER.get(name, {}))}
    with locked(INSTALLS / "benchmark"), tempfile.TemporaryDirectory(dir=TARGET) as directory:
        words = [it.replace("PROFILE", profile).replace("DIRECTORY", directory) for it in line.split()]
        run_outside([*words, *[f"--synod={synod}"] * words[0].endswith(".py")], cwd=ROOT, env=os.environ | variables)

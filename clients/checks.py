"""Runs the checks that take too long for `.ci/run`. After an interruption, the next call continues."""

import dataclasses
import hashlib
import os
import pathlib
import subprocess
import sys
import time
import tomllib
from collections.abc import Collection

ROOT = pathlib.Path(__file__).resolve().parent.parent
# The benchmarks need a directory on a real disk.
BENCH_DIRECTORY = os.environ.get("CARGO_TARGET_DIR", "target")
# Documents do not affect the checks: a change of one keeps the results.
IGNORED = (".md",)
# What decides, besides a package itself, how it is built.
BUILD = (".cargo", "Cargo.toml", "Cargo.lock", "rust-toolchain.toml")
EVERYTHING_IN_RUST = ("crates", "tools", *BUILD)


@dataclasses.dataclass(frozen=True)
class Check:
    """A check: commands that run in the root of the repository and must all succeed."""

    name: str
    shows: str
    commands: tuple[tuple[str, ...], ...]
    environment: tuple[tuple[str, str], ...] = ()
    sources: tuple[str, ...] = EVERYTHING_IN_RUST


def sources_of(package: str) -> tuple[str, ...]:
    """Returns the directories of a package and of those that it depends on."""
    manifests = {path.parent.relative_to(ROOT): tomllib.loads(path.read_text())
                 for place in ("crates", "tools") for path in ROOT.glob(f"{place}/**/Cargo.toml")}
    directories = {manifest["package"]["name"]: directory for directory, manifest in manifests.items()}
    found, waiting = set(), {package}
    while waiting:
        directory = directories[waiting.pop()]
        found.add(str(directory))
        kinds = (manifests[directory].get(kind, {}) for kind in ("dependencies", "dev-dependencies"))
        used = {name for names in kinds for name in names if name in directories}
        waiting |= {name for name in used if str(directories[name]) not in found}
    return (*sorted(found), *BUILD)


def cargo_test(*arguments: str) -> tuple[str, ...]:
    return ("cargo", "test", "--locked", "--no-fail-fast", *arguments)


def suites(*names: str) -> tuple[str, ...]:
    """Integration tests whose names contain one of `names`. Their large budgets need the release profile."""
    return cargo_test("--release", "--test", "suite", "--", *names)


def simulate(*arguments: str) -> tuple[str, ...]:
    return ("cargo", "run", "--locked", "--release", "--quiet", "--", "sim", *arguments)


WITH_ENGINE = ("--package=synod-compute", "--package=synod", "--features=synod/compute")
ENGINE = f"{BENCH_DIRECTORY}/clients/compute/synod"


def build_with_engine() -> tuple[tuple[str, ...], ...]:
    """Builds the binary with and without the engine, and keeps both. With `--test`, tests reuse its DataFusion."""
    built = f"{BENCH_DIRECTORY}/release/synod"
    return (
        ("cargo", "build", "--locked", "--release", *WITH_ENGINE, "--bin=synod", "--test=compute"),
        ("install", "-D", built, ENGINE),
        ("cargo", "build", "--locked", "--release", "--package=synod"),
        ("install", "-D", built, f"{ENGINE}-without-engine"),
    )


COMPUTE_TESTS = ("--lib", "--test", "cluster", "--test", "loss", "--test", "mapreduce", "--test", "stop",
                 "--test", "storage", "--test", "traps", "--test", "compute")

BACKUP_TESTS = (
    "backup::a_backup_under_writes_has_all_that_was_acknowledged_before_it",
    "from_etcd::a_cluster_from_a_snapshot_of_etcd_continues_its_revisions_and_history",
    "from_etcd::nothing_acknowledged_is_lost_with_an_etcd_that_was_killed",
    "snapshot::etcd_serves_what_synod_saved",
    "snapshot::a_snapshot_of_etcd_is_read",
)

# The libraries for other projects, with the crates that they depend on.
LIBRARIES = ("synod-api", "synod-balance", "synod-client", "synod-consensus", "synod-lock", "synod-placement",
             "synod-random")

CHECKS = (
    Check("lifecycle", "TLS, users and all kinds of data through upgrade, restart, restore and recovery", (
        ("cargo", "build", "--locked"),
        (sys.executable, "clients/lifecycle.py"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("ageing", "nothing grows in a year of stepped time, and the check notices an expiry that is off", (
        ("cargo", "build", "--locked"),
        (sys.executable, "clients/ageing.py"),
        (sys.executable, "clients/ageing.py", "--days=60", "--consensus=paxos", "--without=sagas"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("clients", "client libraries of several languages while the leader is killed", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/run"),
        (sys.executable, "clients/languages.py"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("users", "Patroni, CoreDNS, Kubernetes' API server, Traefik and tooz, also while nodes are lost", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/real_users.py"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("zookeeper", "programs that use ZooKeeper, kazoo's test suite, and the answers of a real ZooKeeper", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/zookeeper.py"),
        cargo_test("--release", "--package", "synod", "--test", "suite", "--", "zookeeper::"),
    ), (("SYNOD_ZNODES", "10000"), ("SYNOD_MOVES", "1000"), ("SYNOD_EPHEMERALS", "50000"),
        ("SYNOD_QUEUE", "1000000")), (*EVERYTHING_IN_RUST, "clients")),
    Check("files", "S3's clients, and files through kills, full disks, bit rot, changes of members and restores", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/files.py", "--resume"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("hadoop", "Hadoop's shell and MapReduce over WebHDFS while nodes are killed, and the answers of HDFS", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/hadoop.py", "--resume"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("spark", "Spark 4.3 and 3.5 on one machine and as a cluster, while nodes, workers and masters are killed", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/spark.py", "--resume"),
    ), sources=(*EVERYTHING_IN_RUST, "clients", "packaging")),
    Check("transactions", "10,000 transfers over key spaces, a znode and files while nodes are killed", (
        ("cargo", "build", "--locked", "--release", "--bins", "--example", "transfers"),
        (sys.executable, "clients/transactions.py"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("sagas", "dtm's clients beside dtm's server, barriers, and transfers while every process is killed", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/sagas.py", "--resume"),
    ), sources=(*EVERYTHING_IN_RUST, "clients", "docs/examples")),
    Check("streams", "Kafka's clients and tools beside a real Kafka, and Spark, while nodes and consumers are killed", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/streams.py", "--resume"),
        (sys.executable, "clients/streams_cluster.py", "--resume"),
        (sys.executable, "clients/streams_rights.py", "--resume"),
        (sys.executable, "clients/failover.py", "--resume"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("console", "the web console in Chromium: every page, awkward names, logins, and members that fail", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/console.py", "--resume"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("monitoring", "each alert fires for its fault and is silent under normal load; the dashboard has data", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/monitoring.py", "--resume"),
    ), sources=(*EVERYTHING_IN_RUST, "clients", "packaging")),
    Check("tuning", "doctor names each cause, a found rate holds, tune regains a loss, and chaos loses nothing", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/tuning.py", "--resume"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("kills", "200 nodes killed under load, on each protocol", (
        suites("kill::"),
    ), (("SYNOD_KILLS", "200"),)),
    Check("releases", "rolling upgrades from the first release and back while nodes are killed, under writes", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/releases.py", "--rounds", "10"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("backups", "backups under writes, each restored, and snapshots of 100,000 keys exchanged with etcd", (
        suites("--exact", *BACKUP_TESTS),
    ), (("SYNOD_SEARCH", "whole"),)),
    Check("members", "clusters grow, shrink, lose disks and move while nodes are killed under load", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/members.py", "--rounds", "20"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("groups", "key spaces are created, written and deleted while nodes are killed and replaced", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/key_spaces.py", "churn", "--rounds", "20"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("placement", "key spaces move while nodes join, drain, crash, are replaced and cut off, under writes", (
        ("cargo", "build", "--locked", "--release", "--package", "synod"),
        (sys.executable, "clients/placement.py", "moves", "--rounds", "10"),
        (sys.executable, "clients/placement.py", "reach"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("models", "every state of the protocol models, and what breaks without each rule", (
        cargo_test("--release", "--package", "synod-model"),
    ), sources=sources_of("synod-model")),
    Check("simulation", "thousands of simulated clusters, and all tests with their large budgets", (
        suites(),
        simulate("--seeds", "1000..3000"),
        simulate("--transactions", "--seeds", "1000..1200"),
        simulate("--locks", "--seeds", "1000..1500"),
        simulate("--users", "--seeds", "1000..1200"),
        simulate("--zookeeper", "--seeds", "1000..1500"),
        simulate("--groups", "--seeds", "1000..1500"),
        simulate("--streams", "--seeds", "1000..1500"),
        simulate("--busy-groups", "--seeds", "1000..1200"),
        simulate("--files", "--seeds", "1000..3000"),
    ), (("SYNOD_SEARCH", "whole"),)),
    Check("core", "random runs and exhaustive searches of the consensus core, with larger budgets", (
        cargo_test("--release", "--package", "synod-consensus", "--test", "suite", "--", "random_runs::", "scope::"),
    ), (("SYNOD_SEEDS", "1000"), ("SYNOD_SCOPE", "large"), ("SYNOD_STATES", "1000000")),
        sources_of("synod-consensus")),
    Check("differential", "random requests, also of users with limited rights, answered as by a real etcd", (
        ("cargo", "run", "--locked", "--release", "--package", "synod-etcd-server",
         "--features", "measure", "--example", "differential", "--", "--requests", "100000"),
        ("sh", "-c", 'SYNOD_ETCD="$(bench/fetch-etcd.sh 3.7.4)" SYNOD_SEARCH=whole exec "$@"', "sh",
         *cargo_test("--release", "--package", "synod-etcd-server", "--test", "suite", "--", "accounts::")),
    ), sources=(*EVERYTHING_IN_RUST, "bench")),
    Check("peers", "the core beside other consensus libraries, and raft-rs behind the same host", (
        cargo_test("--manifest-path", "peers/Cargo.toml", "--workspace"),
    ), sources=(*EVERYTHING_IN_RUST, "peers")),
    Check("compute", "SQL and MapReduce on stored files beside DuckDB and Hadoop, also when nodes are lost", (
        *build_with_engine(),
        # One cluster at a time, because each uses the whole machine.
        cargo_test("--release", *WITH_ENGINE, *COMPUTE_TESTS, "--", "--test-threads=1"),
        (sys.executable, "clients/compute.py", "--resume", f"--synod={ENGINE}"),
    ), sources=(*EVERYTHING_IN_RUST, "clients")),
    Check("packages", "the packages are built, installed and used; so are the libraries for other projects", (
        ("packaging/build",),
        (sys.executable, "clients/packages.py"),
        (sys.executable, "clients/interpreters.py"),
        (sys.executable, "clients/containers.py"),
        ("cargo", "package", "--locked", "--allow-dirty", *(f"--package={name}" for name in LIBRARIES)),
    ), sources=(*EVERYTHING_IN_RUST, "clients", "packaging", "docs/examples")),
    Check("benchmarks", "the benchmark scripts run to their end; the figures of such short runs say little", (
        ("bench/compare-etcd.sh", "1", "1", BENCH_DIRECTORY),
        ("bench/compare-etcd.sh", "1", "1", BENCH_DIRECTORY, "etcd-client:64", "bench/values/64-kib.toml:16",
         "bench/values/1-mib.toml:16", "bench/values/inserts.toml:64"),
        ("env", "WARM_SECONDS=1", "bench/compare-zookeeper.sh", "1", "1", BENCH_DIRECTORY, "puts:1024:11"),
        ("env", "WARM_SECONDS=1", "LOAD_ONCE=1", "bench/compare-zookeeper.sh", "2", "1", BENCH_DIRECTORY,
         "bench/znodes/in-turn.toml:32:11"),
        ("bench/compare-handovers.sh", "1", "1", BENCH_DIRECTORY),
        ("bench/compare-logins.sh", "1", "100", BENCH_DIRECTORY),
        ("bench/compare-authentication.sh", "2", BENCH_DIRECTORY),
        ("bench/s3/compare.py", "--rounds=1", "--seconds=1", "--clients=4", "--sizes=4KiB,8MiB", "--names=2000",
         "--parts=100", "--stream-size=1MiB", f"--directory={BENCH_DIRECTORY}"),
        ("bench/hadoop/compare.py", "--rounds=1", "--large-mib=16", "--files=20", f"--directory={BENCH_DIRECTORY}"),
        *build_with_engine(),
        ("bench/compute/queries.py", "--rounds=1", "--factor=0.01", "--seconds=1", f"--directory={BENCH_DIRECTORY}"),
        ("bench/compute/sort.py", "--rounds=1", "--mib=16", f"--directory={BENCH_DIRECTORY}"),
        ("bench/isolation.py", "--rounds=1", "--seconds=1", "--factor=0.01", f"--synod={ENGINE}",
         f"--directory={BENCH_DIRECTORY}", "values", "upload", "query"),
        ("bench/console.py", "--rounds=1", "--seconds=1", f"--directory={BENCH_DIRECTORY}"),
        ("bench/sagas.py", "--rounds=1", "--seconds=1", "--waiting=1000", f"--directory={BENCH_DIRECTORY}"),
        ("bench/streams.py", "--rounds=1", "--seconds=1", "--warm-up=5", f"--directory={BENCH_DIRECTORY}"),
        ("bench/commits.py", "--rounds=1", "--requests=100", "--outage=6", f"--directory={BENCH_DIRECTORY}"),
        ("sh", "-c", 'd=$(mktemp -d "$0/walk.XXXXXX") && "$@" "$d" 10000 && rm -r "$d"', BENCH_DIRECTORY,
         "cargo", "run", "--locked", "--release", "-p", "synod-files-rules", "--features=measure", "--example=walk"),
        ("peers/run", "time", "1"),
    ), sources=(*EVERYTHING_IN_RUST, "bench", "clients", "peers")),
)


class Results:
    """The checks that have passed on the current sources. A change of what a check covers starts it anew."""

    def __init__(self, target: pathlib.Path) -> None:
        self.directory = target / "checks"
        self.directory.mkdir(parents=True, exist_ok=True)
        listed = subprocess.run(
            ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
            cwd=ROOT, check=True, capture_output=True).stdout
        self.files = {os.fsdecode(name) for name in listed.split(b"\0") if name}

    def place(self, check: Check, suffix: str) -> pathlib.Path:
        return self.directory / f"{check.name}-{fingerprint(check, self.files)}{suffix}"

    def passed_seconds(self, check: Check) -> int | None:
        try:
            return int(self.place(check, ".passed").read_text())
        except FileNotFoundError:
            return None

    def note(self, check: Check, seconds: int) -> None:
        self.place(check, ".passed").write_text(str(seconds))

    def forget(self, check: Check) -> None:
        self.place(check, ".passed").unlink(missing_ok=True)


def fingerprint(check: Check, files: Collection[str]) -> str:
    """Returns a hash of the check's commands and of the files that they cover, committed or not."""
    digest = hashlib.sha256(repr((check.commands, check.environment)).encode())
    for name in sorted(files):
        path = ROOT / name
        covered = any(pathlib.PurePath(name).is_relative_to(source) for source in check.sources)
        if covered and path.is_file() and not name.endswith(IGNORED):
            content = path.read_bytes()
            digest.update(f"{len(name)} {len(content)} {name}".encode(errors="surrogateescape") + content)
    return digest.hexdigest()[:16]


def run(check: Check, log_path: pathlib.Path) -> bool:
    environment = {**os.environ, **dict(check.environment), "CI": "true"}
    with open(log_path, "wb") as log:
        for command in check.commands:
            log.write(f"$ {' '.join(command)}\n".encode())
            log.flush()
            ended = subprocess.run(command, cwd=ROOT, env=environment, stdout=log, stderr=log)
            if ended.returncode != 0:
                return False
    return True


def run_all(names: list[str], again: bool, target: pathlib.Path) -> bool:
    """Runs the checks that have not passed yet and prints a table. Returns whether none has failed."""
    results = Results(target)
    rows = []
    for check in CHECKS:
        wanted = not names or check.name in names
        if again and wanted:
            results.forget(check)
        seconds = results.passed_seconds(check)
        state = "passed before"
        if seconds is None and not wanted:
            state = "not run"
        elif seconds is None:
            log = results.place(check, ".log")
            print(f"{check.name}: {check.shows}; log: {log}", flush=True)
            began = time.monotonic()
            state = "passed" if run(check, log) else "FAILED"
            seconds = round(time.monotonic() - began)
            if state == "passed":
                results.note(check, seconds)
        rows.append((state, check, seconds))
    print()
    for state, check, seconds in rows:
        took = "" if seconds is None else f"{seconds} s"
        print(f"{state:13} {took:>7}  {check.name:12} {check.shows}")
    return all(state != "FAILED" for state, _, _ in rows)

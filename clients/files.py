"""Checks files on real nodes with real S3 clients. See README.md.

    clients/files.py [SCENARIO ...] [--consensus raft|paxos] [--scale 0.1]
"""

import argparse
import hashlib
import os
import pathlib
import random
import shutil
import signal
import tempfile
from collections.abc import Callable

from files_backup import backups, backups_fail
from files_clients import clients, dev
from files_cluster import Run
from files_kills import kills, members, recovery
from files_memory import memory
from files_races import completions, conditions
from files_repair import catch_up, full, paused, rot, slow
from files_rights import links, rights
from files_tools import HERE, TARGET, TOOLS
from secure_cluster import passes

SCENARIOS: dict[str, Callable[[Run], None]] = {scenario.__name__.replace("_", "-"): scenario for scenario in (
    dev, clients, rights, links, conditions, completions, kills, members, recovery, slow, paused, catch_up, full, rot,
    backups, backups_fail, memory,
)}


def parse() -> argparse.Namespace:
    described = "\n".join(f"  {name:13} {scenario.__doc__}" for name, scenario in SCENARIOS.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"scenarios:\n{described}",
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="default: all")
    parser.add_argument("--consensus", choices=("raft", "paxos"), help="consensus protocol; default: both")
    parser.add_argument("--scale", type=float, default=1, help="factor for sizes and rounds; default: 1")
    parser.add_argument("--client", action="append", default=[], choices=[*TOOLS, "restic"],
                        help="for the scenario `clients`: only this one; can be repeated")
    parser.add_argument("--seed", type=int, default=1, help="chooses nodes, keys and orders; default: 1")
    parser.add_argument("--resume", action="store_true",
                        help="skip what has passed in an unfinished run with the same binary, checks and flags")
    parser.add_argument("--synod", default=TARGET / "release" / "synod", help="the binary; default: %(default)s")
    arguments = parser.parse_args()
    if unknown := set(arguments.scenarios) - set(SCENARIOS):
        parser.error(f"unknown: {', '.join(sorted(unknown))}; choose from {', '.join(SCENARIOS)}")
    if not os.path.exists(arguments.synod):
        parser.error(f"{arguments.synod} does not exist: run `cargo build --release` first")
    return arguments


def progress_directory(arguments: argparse.Namespace) -> pathlib.Path:
    """Has a file for each scenario that has passed."""
    digest = hashlib.sha256(repr(arguments).encode())
    for path in [pathlib.Path(arguments.synod), *sorted(HERE.glob("*.py")), *sorted(HERE.glob("s3/*.*"))]:
        digest.update(path.read_bytes())
    return TARGET / "checks" / f"files-progress-{digest.hexdigest()[:16]}"


def run(name: str, consensus: str, arguments: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as directory:
        SCENARIOS[name](Run(os.path.abspath(arguments.synod), consensus, arguments.scale,
                            random.Random(f"{arguments.seed} {consensus}"), pathlib.Path(directory), arguments.client))


def main() -> None:
    arguments = parse()
    # So that the nodes end with the check.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    progress, failed = progress_directory(arguments), []
    progress.mkdir(parents=True, exist_ok=True)
    for name in arguments.scenarios or SCENARIOS:
        for consensus in [arguments.consensus] if arguments.consensus else ["raft", "paxos"]:
            passed = progress / f"{name}-{consensus}"
            if arguments.resume and passed.exists():
                print(f"{name}, {consensus}: passed before")
            elif passes(f"{name}, {consensus}", lambda: run(name, consensus, arguments)):
                passed.touch()
            else:
                failed.append(f"{name} on {consensus}")
    if failed:
        raise SystemExit(f"failed: {', '.join(failed)}")
    shutil.rmtree(progress)
    print("all scenarios passed")


if __name__ == "__main__":
    main()

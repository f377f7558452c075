"""The command line of checks that consist of scenarios, each of which runs on new nodes for each protocol."""

import argparse
import hashlib
import os
import pathlib
import random
import shutil
import signal
import sys
import tempfile
from collections.abc import Callable, Sequence

from files_cluster import Run
from files_tools import HERE, TARGET
from secure_cluster import passes

Scenario = Callable[[Run], None]


def parse(description: str, scenarios: dict[str, Scenario], tools: Sequence[str]) -> argparse.Namespace:
    described = "\n".join(f"  {name:13} {scenario.__doc__}" for name, scenario in scenarios.items())
    parser = argparse.ArgumentParser(description=description, epilog=f"scenarios:\n{described}",
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="default: all")
    parser.add_argument("--consensus", choices=("raft", "paxos"), help="consensus protocol; default: both")
    parser.add_argument("--scale", type=float, default=1, help="factor for sizes and rounds; default: 1")
    parser.set_defaults(client=[])
    if tools:
        parser.add_argument("--client", action="append", choices=tools,
                            help="for scenarios with several clients: only this one; can be repeated")
    parser.add_argument("--seed", type=int, default=1, help="chooses nodes, keys and orders; default: 1")
    parser.add_argument("--resume", action="store_true",
                        help="skip what has passed in an unfinished run with the same binary, checks and flags")
    parser.add_argument("--synod", default=TARGET / "release" / "synod", help="the binary; default: %(default)s")
    arguments = parser.parse_args()
    if unknown := set(arguments.scenarios) - set(scenarios):
        parser.error(f"unknown: {', '.join(sorted(unknown))}; choose from {', '.join(scenarios)}")
    if not os.path.exists(arguments.synod):
        parser.error(f"{arguments.synod} does not exist: run `cargo build --release` first")
    return arguments


def progress_directory(folder: str, arguments: argparse.Namespace) -> pathlib.Path:
    """Has a file for each scenario that has passed."""
    # Programs can share a folder, and the name of a scenario.
    digest = hashlib.sha256(repr((pathlib.Path(sys.argv[0]).name, arguments)).encode())
    for path in [pathlib.Path(arguments.synod), *sorted(HERE.glob("*.py")), *sorted(HERE.glob(f"{folder}/*.*"))]:
        digest.update(path.read_bytes())
    return TARGET / "checks" / f"{folder}-progress-{digest.hexdigest()[:16]}"


def run(scenario: Scenario, consensus: str, arguments: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as directory:
        scenario(Run(os.path.abspath(arguments.synod), consensus, arguments.scale,
                     random.Random(f"{arguments.seed} {consensus}"), pathlib.Path(directory), arguments.client))


def main(description: str, folder: str, listed: Sequence[Scenario], tools: Sequence[str] = ()) -> None:
    """`folder` has the check's other programs and requirements. `tools` are the choices of `--client`."""
    scenarios = {scenario.__name__.replace("_", "-"): scenario for scenario in listed}
    arguments = parse(description, scenarios, tools)
    # So that the nodes end with the check.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    progress, failed = progress_directory(folder, arguments), []
    progress.mkdir(parents=True, exist_ok=True)
    for name in arguments.scenarios or scenarios:
        for consensus in [arguments.consensus] if arguments.consensus else ["raft", "paxos"]:
            passed = progress / f"{name}-{consensus}"
            if arguments.resume and passed.exists():
                print(f"{name}, {consensus}: passed before")
            elif passes(f"{name}, {consensus}", lambda: run(scenarios[name], consensus, arguments)):
                passed.touch()
            else:
                failed.append(f"{name} on {consensus}")
    if failed:
        raise SystemExit(f"failed: {', '.join(failed)}")
    shutil.rmtree(progress)
    print("all scenarios passed")

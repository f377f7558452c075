#!/usr/bin/env python3
"""Checks commits over several key spaces, znodes and files on five real nodes. See README.md.

    clients/transactions.py [SCENARIO ...] [--consensus raft|paxos] [--transfers 1000]
"""

import argparse
import os
import random
import signal
from collections.abc import Callable

from files_tools import HERE, TARGET
from installs import use_python_packages
from secure_cluster import passes
from transactions_cluster import Run
from transactions_faults import deletion, rights, waits
from transactions_transfers import transfers

SCENARIOS: dict[str, Callable[[Run], None]] = {it.__name__: it for it in (transfers, waits, rights, deletion)}


def parse() -> argparse.Namespace:
    described = "\n".join(f"  {name:10} {scenario.__doc__}" for name, scenario in SCENARIOS.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"scenarios:\n{described}",
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="default: all")
    parser.add_argument("--consensus", choices=("raft", "paxos"), help="consensus protocol; default: both")
    parser.add_argument("--transfers", type=int, default=10_000, help="how many must commit; default: %(default)s")
    parser.add_argument("--slack", type=float, default=1, metavar="SECONDS",
                        help="in `waits`: time for the entries that end a commit; default: %(default)s")
    parser.add_argument("--seed", type=int, default=1, help="chooses nodes, accounts and amounts; default: 1")
    parser.add_argument("--synod", default=TARGET / "release" / "synod", help="the binary; default: %(default)s")
    parser.add_argument("--rust-client", default=TARGET / "release" / "examples" / "transfers",
                        help="the example `transfers` of synod-client; default: %(default)s")
    arguments = parser.parse_args()
    if unknown := set(arguments.scenarios) - set(SCENARIOS):
        parser.error(f"unknown: {', '.join(sorted(unknown))}; choose from {', '.join(SCENARIOS)}")
    arguments.scenarios = arguments.scenarios or list(SCENARIOS)
    for program in [arguments.synod, *[arguments.rust_client] * ("transfers" in arguments.scenarios)]:
        if not os.path.exists(program):
            parser.error(f"{program} does not exist: run `cargo build --release --bins --example transfers` first")
    return arguments


def run(name: str, consensus: str, arguments: argparse.Namespace) -> None:
    SCENARIOS[name](Run(os.path.abspath(arguments.synod), os.path.abspath(arguments.rust_client), consensus,
                        random.Random(f"{arguments.seed} {consensus}"), arguments.transfers, arguments.slack))


def main() -> None:
    arguments = parse()
    # So that the nodes end with the check.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    use_python_packages(TARGET / "clients" / "lifecycle", HERE / "lifecycle.txt")
    protocols = [arguments.consensus] if arguments.consensus else ["raft", "paxos"]
    failed = [f"{name} on {consensus}" for name in arguments.scenarios for consensus in protocols
              if not passes(f"{name}, {consensus}", lambda: run(name, consensus, arguments))]
    if failed:
        raise SystemExit(f"failed: {', '.join(failed)}")
    print("all scenarios passed")


if __name__ == "__main__":
    main()

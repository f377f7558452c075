"""Searches for faults. Each seed draws a cluster, workloads, faults and procedures. See tests/swarming/README.md."""

import argparse
import collections
import concurrent.futures
import math
import os
import pathlib
import re
import shlex
import signal
import sys
import time

from tests.harness import cargo
from tests.harness.checks import Missing
from tests.harness.paths import INSTALLS
from tests.swarming import parts
from tests.swarming.plan import Plan, draw
from tests.swarming.results import EXCUSED, PASSED, PLAN_FILE, Result, recorded, report
from tests.swarming.search import Search


def seeds(text: str) -> list[int]:
    found: list[int] = []
    for part in text.split(","):
        numbers = re.fullmatch(r"(\d+)(?:\.\.(\d+))?", part)
        if not numbers or int(numbers[1]) > int(numbers[2] or numbers[1]):
            raise argparse.ArgumentTypeError(f"{part!r} names no seed: write 7, 1..50 or 3,8,20..25")
        found += range(int(numbers[1]), int(numbers[2] or numbers[1]) + 1)
    return list(dict.fromkeys(found))


def part_names(text: str) -> list[str]:
    if unknown := [name for name in text.split(",") if name not in parts.names()]:
        raise argparse.ArgumentTypeError(f"no part is called {unknown[0]!r}; there are {', '.join(parts.names())}")
    return text.split(",")


def program(text: str) -> str:
    if not os.path.isfile(text) or not os.access(text, os.X_OK):
        raise argparse.ArgumentTypeError(f"{text} is no program")
    return os.path.abspath(text)


def plan_in(file: str) -> Plan:
    try:
        plan = Plan.from_json(pathlib.Path(file).read_text())
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise argparse.ArgumentTypeError(f"{file} has no plan: {error!r}") from error
    part_names(",".join([*plan.workloads, *plan.step_names()]))
    return plan


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("tests/swarm", description=__doc__)
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument("--seeds", type=seeds, help="such as 1..50 or 3,8")
    what.add_argument("--plan", type=plan_in, metavar="FILE", help="run the plan that a failure has left")
    what.add_argument("--report", action="store_true", help="show which parts have met in the runs of --output")
    add = parser.add_argument
    add("--synod", type=program, metavar="BINARY", help="test this binary; default: build the dev profile")
    add("--without", type=part_names, action="extend", default=[], metavar="PARTS",
        help="leave out these workloads, faults and procedures, separated by commas")
    add("--episodes", type=seeds, metavar="NUMBERS", help="keep only these episodes, such as 2..4; the first is 1")
    add("--jobs", type=int, default=1, choices=range(1, 65), metavar="COUNT", help="runs at a time; default: 1")
    add("--minutes", type=float, default=math.inf, help="begin no further seed after so long")
    add("--output", type=pathlib.Path, default=INSTALLS / "swarm", metavar="DIRECTORY",
        help="for the record of runs, and the evidence of failures; default: target/tests/swarm")
    add("--keep-data", action="store_true", help="keep the logs of every run, and the data of those that fail")
    add("--no-repeat", action="store_true", help="do not repeat a run that was only too slow; it then counts as failed")
    add("--print", action="store_true", help="only print the plans")
    return parser.parse_args()


def plans_of(arguments: argparse.Namespace) -> list[Plan]:
    plans = [arguments.plan] if arguments.plan else [draw(seed) for seed in arguments.seeds]
    if arguments.episodes:
        plans = [plan.with_episodes(arguments.episodes) for plan in plans]
    return [plan.without(arguments.without) for plan in plans]


def announce(plan: Plan, result: Result, remark: str = "") -> None:
    lines = [f"seed {plan.seed}{remark}: {result.verdict} after {result.seconds:.0f} s"]
    if result.verdict != PASSED:
        command = ["tests/swarm", f"--plan={result.evidence}/{PLAN_FILE}", f"--synod={result.synod}"]
        lines += [f"  {result.text[:1500]}", f"  {plan}", f"  evidence: {result.evidence}",
                  f"  repeat: {shlex.join(command)} [--without PARTS] [--episodes NUMBERS]"]
    print("\n".join(lines), flush=True)


def count_failures(search: Search, plans: list[Plan], arguments: argparse.Namespace) -> int:
    def run_in_time(plan: Plan) -> None:
        if time.monotonic() < deadline:
            results[plan] = search.run(plan)
            announce(plan, results[plan])

    deadline = time.monotonic() + 60 * arguments.minutes
    results: dict[Plan, Result] = {}
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        try:
            list(pool.map(run_in_time, plans))
        except BaseException:
            deadline = 0
            search.abort()
            raise
    for plan, result in results.items():
        if result.depends_on_speed() and not arguments.no_repeat:
            results[plan] = search.run(plan)
            announce(plan, results[plan], ", alone")
    verdicts = collections.Counter(result.verdict for result in results.values())
    failed = len(results) - verdicts[PASSED] - verdicts[EXCUSED]
    print(f"{verdicts[PASSED]} passed, {failed} failed, {verdicts[EXCUSED]} excused")
    return failed


def main() -> int:
    arguments = parse_arguments()
    if arguments.report:
        print(report(recorded(arguments.output)))
        return 0
    plans = plans_of(arguments)
    if arguments.print:
        print("\n".join(f"seed {plan.seed}: {plan}" for plan in plans))
        return 0
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        search = Search(arguments.synod or cargo.synod(), arguments.output.resolve(), arguments.keep_data)
        return 1 if count_failures(search, plans, arguments) else 0
    except Missing as missing:
        print(f"cannot run: {missing}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())

"""Compares Synod with DuckDB and PostgreSQL on random tables and queries. Each query runs in one task and in stages.

    write SEED DIRECTORY
        writes the tables
    compare SEED COUNT SYNOD_URL POSTGRES_URL [--generator NAME]... [--only NUMBER]...
        draws queries until the judges have decided COUNT, and prints those that Synod answers wrongly, each with its
        number. `--only` repeats those.
"""

import argparse
import collections
import itertools
import pathlib
import random
import re
import sys
from collections.abc import Callable
from typing import Any

import psycopg

from tests.compute.programs import random_functions, random_queries, random_selects, random_tables
from tests.compute.programs.drawn import Query
from tests.compute.programs.judges import Judges, Rows, Undecided, connect, difference, rows_of

GENERATORS: dict[str, Callable[[random.Random], Query]] = {
    "expressions": random_queries.query,
    "functions": random_functions.query,
    "selects": random_selects.query,
}
# The errors that docs/reference/sql.md lists: a result does not fit its type, or a construct is not supported.
REFUSALS = ("22003", "22008", "0A000")
REFUSED_SHARE_MAX = 0.05
# A change of the zone takes as long as a small query.
QUERIES_PER_ZONE = 50
# By default, each of the tables fits into one batch, which would hide what goes wrong between two.
BATCH_ROWS = (8192, 5)
# Small tables are broadcast to their joins. With these settings, both sides are partitioned, as large tables are.
AS_LARGE_TABLES = ("datafusion.optimizer.hash_join_single_partition_threshold",
                   "datafusion.optimizer.hash_join_single_partition_threshold_rows",
                   "ballista.optimizer.broadcast_join_threshold_bytes")
# Ends a query that hangs. On a busy machine, an unoptimized build can need half a minute for thirty stages.
HANG_SECONDS = 120


class Comparison:
    """Asks Synod in both ways, and counts the outcomes."""

    def __init__(self, synod_url: str, seed: int, shows_refusals: bool) -> None:
        self.ways = {"in one task": connect(synod_url), "in stages": connect(synod_url)}
        for connection in self.ways.values():
            connection.execute(f"SET statement_timeout = '{HANG_SECONDS}s'")
        batch_rows = BATCH_ROWS[seed % len(BATCH_ROWS)]
        self.ways["in one task"].execute(f"SET datafusion.execution.batch_size = {batch_rows}")
        self.ways["in stages"].execute("SET datafusion.execution.target_partitions = 3")
        for name in AS_LARGE_TABLES if seed % 3 == 0 else ():
            self.ways["in stages"].execute(f"SET {name} = 0")
        self.shows_refusals = shows_refusals
        self.outcomes = collections.Counter[str]()

    def check(self, number: int, query: Query, zone: str, expected: Rows) -> None:
        verdicts = {way: verdict(connection, query, zone, expected) for way, connection in self.ways.items()}
        faults = [f"{way}: {detail}" for way, (outcome, detail) in verdicts.items() if outcome == "wrong"]
        refusals = [detail for outcome, detail in verdicts.values() if outcome == "refused"]
        if faults:
            self.outcomes["wrong"] += 1
        elif refusals:
            self.outcomes[re.sub(r"-?\d+", "N", refusals[0])[:90]] += 1
        else:
            self.outcomes["equal"] += 1
        if faults or refusals and self.shows_refusals:
            heading = f"{number}: {query.text}", f"zone {zone}, parameters {query.parameters}"
            print(*heading, *(faults or refusals), sep="\n    ", flush=True)


def verdict(connection: Any, query: Query, zone: str, expected: Rows) -> tuple[str, str]:
    """"equal", "refused" or "wrong", and the details."""
    if connection.info.parameter_status("TimeZone") != zone:
        connection.execute(f"SET TimeZone = '{zone}'")
    try:
        wrong = difference(rows_of(connection, query.text.replace("wide(", "("), query), expected)
    except psycopg.Error as error:
        if error.sqlstate in REFUSALS and "internal" not in str(error).lower():
            return "refused", str(error)
        return "wrong", f"{error.sqlstate} {str(error)[:300]}"
    return ("wrong", wrong) if wrong else ("equal", "")


def compare(options: argparse.Namespace) -> bool:
    """Returns whether no answer is wrong, and few queries are refused."""
    judges = Judges(options.seed, options.postgres_url, random_selects.views(options.seed))
    comparison = Comparison(options.synod_url, options.seed, options.show_refusals)
    generators = list(GENERATORS)
    undecided = collections.Counter[str]()
    for number in options.only or itertools.count():
        generator = generators[number % len(generators)]
        if options.generator and generator not in options.generator:
            continue
        if comparison.outcomes.total() == options.count:
            break
        chance = random.Random(f"{options.seed} {number}")
        query = GENERATORS[generator](chance)
        zone = random_queries.ZONES[(options.seed + number // QUERIES_PER_ZONE) % len(random_queries.ZONES)]
        try:
            expected = judges.answer(query, zone)
        except Undecided as reason:
            undecided[str(reason)] += 1
            continue
        comparison.check(number, query, zone, expected)
    outcomes = comparison.outcomes
    print(f"seed {options.seed}: {outcomes.most_common()}; undecided: {undecided.most_common()}")
    return outcomes["wrong"] == 0 and outcomes["equal"] >= outcomes.total() * (1 - REFUSED_SHARE_MAX)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    writing = commands.add_parser("write")
    writing.add_argument("seed", type=int)
    writing.add_argument("directory", type=pathlib.Path)
    comparing = commands.add_parser("compare")
    comparing.add_argument("seed", type=int)
    comparing.add_argument("count", type=int)
    comparing.add_argument("synod_url")
    comparing.add_argument("postgres_url")
    comparing.add_argument("--generator", action="append", choices=GENERATORS)
    comparing.add_argument("--only", action="append", type=int)
    comparing.add_argument("--show-refusals", action="store_true")
    options = parser.parse_args()
    if options.command == "write":
        random_tables.write(options.seed, options.directory)
    elif not compare(options):
        sys.exit(1)


if __name__ == "__main__":
    main()

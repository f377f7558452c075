"""Compares Synod with PostgreSQL on the random tables and queries of one seed. `tests/compute/search.py` runs it.

    write SEED DIRECTORY
        writes the tables
    compare SEED COUNT SYNOD_URL POSTGRES_URL SQL_COMMAND COUNTS_FILE [--generator NAME]... [--only NUMBER]...
        draws queries until COUNT are judged, and prints those that Synod answers wrongly, each with its number.
        SQL_COMMAND is `synod sql` with its options. The file gets the number of queries with each verdict.
"""

import argparse
import collections
import dataclasses
import itertools
import json
import pathlib
import random
import shlex
import subprocess
import traceback
from collections.abc import Callable

from tests.compute.programs import (
    random_functions,
    random_queries,
    random_selects,
    random_statements,
    random_tables,
    verdicts,
)
from tests.compute.programs.answers import Answer, Failure, ask, connect
from tests.compute.programs.drawn import Query
from tests.compute.programs.judges import Judges
from tests.compute.programs.table_names import of_seed

# Each with its share of the queries.
GENERATORS: dict[str, tuple[Callable[[random.Random], Query], int]] = {
    "expressions": (random_queries.query, 5),
    "functions": (random_functions.query, 5),
    "selects": (random_selects.query, 3),
    "json": (random_statements.about_json, 3),
    "structs": (random_statements.about_structs, 1),
    "statements": (random_statements.about_clauses, 3),
}
IN_ONE_TASK, IN_STAGES, AS_A_VIEW = "in one task", "in stages", "as a view"
WAYS = [IN_ONE_TASK, IN_ONE_TASK, IN_STAGES, AS_A_VIEW]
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


class Synod:
    """Answers a query in each of the `WAYS`."""

    def __init__(self, url: str, sql_command: list[str], seed: int) -> None:
        self.one_task, self.stages = connect(url), connect(url)
        self.sql_command = sql_command
        self.view = f"query_{seed}"
        self.set("statement_timeout", f"{HANG_SECONDS}s")
        self.one_task.execute(f"SET datafusion.execution.batch_size = {BATCH_ROWS[seed % len(BATCH_ROWS)]}")
        self.stages.execute("SET datafusion.execution.target_partitions = 3")
        for name in AS_LARGE_TABLES if seed % 3 == 0 else ():
            self.stages.execute(f"SET {name} = 0")

    def set(self, name: str, value: str) -> None:
        for connection in (self.one_task, self.stages):
            connection.execute(f"SET {name} = '{value}'")

    def answer(self, query: Query, way: str = IN_ONE_TASK) -> Answer:
        if way == AS_A_VIEW:
            return self.answer_as_view(query)
        return ask(self.stages if way == IN_STAGES else self.one_task, query.text, query.parameters)

    def answer_as_view(self, query: Query) -> Answer:
        """`synod sql` stores the view, and a client of PostgreSQL reads it."""
        definition = f"CREATE OR REPLACE VIEW {self.view} AS {query.text}"
        ended = subprocess.run([*self.sql_command, definition], stdin=subprocess.DEVNULL, capture_output=True,
                               text=True, timeout=HANG_SECONDS)
        if ended.returncode == 0:
            return ask(self.one_task, f"SELECT * FROM {self.view}")
        # The command shows no SQLSTATE. If the query is at fault, it has one.
        direct = self.answer(query)
        return direct if isinstance(direct, Failure) else Failure("of the view", ended.stderr.strip())


class Comparison:
    """Judges the queries of a seed, and counts the verdicts."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.seed: int = options.seed
        self.synod = Synod(options.synod_url, shlex.split(options.sql_command), self.seed)
        self.judges = Judges(self.seed, options.postgres_url, random_selects.views(self.seed))
        self.examiner = verdicts.Examiner(self.judges, self.synod.answer)
        self.zone = ""
        self.judged = 0
        self.counts: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)

    def run(self) -> None:
        turns = [name for name, (_, share) in GENERATORS.items() for _ in range(share)]
        for number in self.options.only or itertools.count():
            if self.judged >= self.options.count:
                return
            generator = turns[number % len(turns)]
            if generator not in (self.options.generator or GENERATORS):
                continue
            try:
                self.check(number, GENERATORS[generator][0])
            except Exception:
                self.counts[verdicts.WRONG]["no verdict, and the seed ends"] += 1
                print(f"seed {self.seed}, query {number}: {traceback.format_exc()}", flush=True)
                return

    def check(self, number: int, generate: Callable[[random.Random], Query]) -> None:
        chance = random.Random(f"{self.seed} {number}")
        query = generate(chance)
        equivalent = query.equivalent and of_seed(query.equivalent, self.seed)
        query = dataclasses.replace(query, text=of_seed(query.text, self.seed), equivalent=equivalent)
        self.set_zone(random_queries.ZONES[(self.seed + number // QUERIES_PER_ZONE) % len(random_queries.ZONES)])
        expected = self.judges.answer(query)
        if isinstance(expected, Failure) and not expected.is_about_data():
            self.record(number, query, "for the judge", verdicts.undecided(expected))
            return
        # A view has no parameters.
        ways = [way for way in WAYS if way != AS_A_VIEW or not query.parameters]
        for way in dict.fromkeys(ways) if self.options.only else [chance.choice(ways)]:
            self.record(number, query, way, self.examiner.verdict(query, self.synod.answer(query, way), expected))
        self.judged += 1

    def set_zone(self, zone: str) -> None:
        if zone != self.zone:
            self.synod.set("TimeZone", zone)
            self.judges.set_zone(zone)
            self.zone = zone

    def record(self, number: int, query: Query, way: str, verdict: verdicts.Verdict) -> None:
        self.counts[verdict.outcome][verdict.reason] += 1
        if verdict.outcome == verdicts.WRONG or verdict.outcome in self.options.show or self.options.only:
            lines = [f"seed {self.seed}, query {number}, {way}, in {self.zone}: {verdict.outcome}: {verdict.reason}",
                     query.text, query.parameters and f"parameters {query.parameters}", verdict.detail]
            print("\n    ".join(line for line in lines if line) + "\n", end="", flush=True)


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
    comparing.add_argument("sql_command")
    comparing.add_argument("counts_file", type=pathlib.Path)
    comparing.add_argument("--generator", action="append", choices=GENERATORS)
    comparing.add_argument("--only", action="append", type=int)
    comparing.add_argument("--show", action="append", default=[])
    options = parser.parse_args()
    if options.command == "write":
        random_tables.write(options.seed, options.directory)
        return
    comparison = Comparison(options)
    comparison.run()
    options.counts_file.write_text(json.dumps(comparison.counts))


if __name__ == "__main__":
    main()

"""Searches for wrong answers: random queries on random tables, judged by PostgreSQL.

The tables and the queries follow from the seeds. `programs/verdicts.py` says which answers are right.
"""

import argparse
import collections
import contextlib
import json
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Sequence

from tests.compute.programs import random_selects, table_names
from tests.compute.tools import postgres_judge, postgres_url, run_program, sql, store
from tests.harness import cargo
from tests.harness.checks import TIMEOUT_SECONDS, in_parallel
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.network import isolate
from tests.tables.client import dynamo

PORTS = ("s3", "postgres", "kafka", "dynamodb")
REFUSED_SHARE_MAX = 0.05
OUTCOMES = ("equal", "explained", "refused", "wrong", "undecided")
# The others are in the total.
UNDECIDED_REASONS_MAX = 5

# For each outcome, the number of queries with each reason.
Counts = dict[str, collections.Counter[str]]


def write_tables(seed: int, directory: pathlib.Path) -> None:
    shutil.rmtree(directory, ignore_errors=True)
    run_program("differential", "write", seed, directory)


def define_tables(cluster: Cluster, seed: int, directory: pathlib.Path) -> None:
    """Stores the tables of a seed, each in its service, and names them by views."""
    url = f"s3://{BUCKET}/{seed}"
    store(cluster, f"{url}/", directory / "files")
    views = {name: f"SELECT * FROM '{url}/{name}/'" for name in table_names.FILES}
    if (directory / "files" / "spark").exists():
        # Spark's INT96 does not say that it is in UTC.
        views["u"] = f"SELECT * REPLACE (tz AT TIME ZONE 'UTC' AS tz) FROM '{url}/spark/'"

    messages = json.loads((directory / "messages").read_text())
    publish(cluster, f"messages-{seed}", messages)
    views["messages"] = f"SELECT {fields_of('value')}, value AS raw FROM topic('messages-{seed}')"

    for number, document in enumerate(json.loads((directory / "entries").read_text())):
        cluster.run("put", f"{seed}/{number}", document)
    views["entries"] = f"SELECT {fields_of('value')}, value AS raw FROM keys('{seed}/')"

    client = dynamo(cluster)
    client.create(f"things-{seed}", "id:N")
    client.put_all(f"things-{seed}", json.loads((directory / "things").read_text()))
    views["things"] = f"SELECT {fields_of('item')} FROM items('things-{seed}')"

    views = {f"{name}_{seed}": text for name, text in views.items()} | random_selects.views(seed)
    sql(cluster, "; ".join(f"CREATE OR REPLACE VIEW {name} AS {text}" for name, text in views.items()))


def publish(cluster: Cluster, topic: str, messages: list[str]) -> None:
    cluster.run("topic", "create", topic, "--partitions=5")
    lines = "".join(f"{number}={message}\n" for number, message in enumerate(messages))
    subprocess.run(cluster.command("produce", topic, "--key-separator=="), input=lines, text=True, check=True,
                   timeout=TIMEOUT_SECONDS)


def fields_of(document: str) -> str:
    """The select list that makes columns of a JSON document."""
    numbers = [f"json_get_int({document}, '{name}') AS {name}" for name in ("id", "g", "n")]
    return ", ".join([*numbers, f"json_get_str({document}, 'word') AS word", f"{document} AS doc"])


def compare(cluster: Cluster, judge_url: str, seed: int, count: int, flags: Sequence[str] = ()) -> Counts:
    """Prints the wrong answers among so many queries. The flags are those of `programs/differential.py`."""
    counts_file = cluster.directory / f"{seed}.counts"
    sql_command = shlex.join(cluster.command("sql", user=None))
    run_program("differential", "compare", seed, count, postgres_url(cluster), judge_url, sql_command, counts_file,
                *flags)
    return {outcome: collections.Counter(reasons) for outcome, reasons in json.loads(counts_file.read_text()).items()}


def summarize(of_seeds: list[Counts]) -> bool:
    """Prints the counts. Returns whether no answer is wrong, and few queries are refused."""
    counts = {outcome: collections.Counter[str]() for outcome in OUTCOMES}
    for of_seed in of_seeds:
        for outcome, reasons in of_seed.items():
            counts[outcome] += reasons
    judged = sum(reasons.total() for reasons in counts.values()) - counts["undecided"].total()
    print(f"{judged} queries are judged")
    for outcome, reasons in counts.items():
        print(f"{outcome}: {reasons.total()} ({reasons.total() / max(judged, 1):.1%})")
        for reason, count in reasons.most_common(UNDECIDED_REASONS_MAX if outcome == "undecided" else None):
            print(f"{count:8} {reason}")
    return counts["wrong"].total() == 0 and counts["refused"].total() <= judged * REFUSED_SHARE_MAX


def parse_seeds(text: str) -> range:
    first, _, last = text.partition("..")
    return range(int(first), int(last or first) + 1)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/random-sql", description=__doc__)
    add = parser.add_argument
    add("--seeds", type=parse_seeds, default="1..30", metavar="FIRST..LAST", help="or one seed; default: 1..30")
    add("--queries", type=int, default=1000, help="of each seed; default: 1000")
    add("--jobs", type=int, default=3, help="seeds at a time; default: 3")
    add("--synod", type=pathlib.Path, metavar="BINARY", help="test this binary, and build none")
    add("--nodes", type=int, default=1, help="default: 1")
    add("--keep", type=pathlib.Path, metavar="DIRECTORY", help="keep the cluster's data there, for the next run")
    add("--only", action="append", default=[], metavar="NUMBER", help="repeat this query of the seed, in every way")
    add("--generator", action="append", default=[], metavar="NAME", help="only the queries of this generator")
    add("--show", action="append", default=[], choices=OUTCOMES, help="also print the queries with this outcome")
    return parser.parse_args()


def search(options: argparse.Namespace, directory: pathlib.Path, scratch: pathlib.Path) -> bool:
    synod = str(options.synod.resolve()) if options.synod else cargo.synod(is_release=True, has_engine=True)
    flags = [f"--{name}={value}" for name in ("only", "generator", "show") for value in vars(options)[name]]
    cluster = Cluster(directory, synod, "raft", [], size=options.nodes, ports=PORTS)

    def search_seed(seed: int) -> Counts:
        is_defined = directory / f"{seed}.defined"
        if not is_defined.exists():
            write_tables(seed, scratch / str(seed))
            define_tables(cluster, seed, scratch / str(seed))
            is_defined.touch()
        return compare(cluster, judge_url, seed, options.queries, flags)

    with cluster.supervised(), postgres_judge(scratch) as judge_url:
        cluster.start(*cluster.members)
        cluster.await_files()
        return summarize(in_parallel(search_seed, options.seeds, options.jobs))


def main() -> None:
    options = parse_options()
    # Ends the nodes, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    isolate()
    with tempfile.TemporaryDirectory(prefix="synod-") as name, contextlib.suppress(KeyboardInterrupt):
        scratch = pathlib.Path(name)
        directory = options.keep.resolve() if options.keep else scratch / "cluster"
        directory.mkdir(parents=True, exist_ok=True)
        if search(options, directory, scratch):
            return
    sys.exit(1)


if __name__ == "__main__":
    main()

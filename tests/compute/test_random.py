"""Random queries on tables with awkward values, judged by PostgreSQL. `tests/random-sql` searches with more seeds."""

import pathlib
import shutil

import pytest

from tests.compute import search
from tests.compute.tools import postgres_judge, run_spark
from tests.harness.checks import in_parallel
from tests.harness.run import Run

pytestmark = pytest.mark.engine

QUERIES, SEEDS = 30_000, 30


@pytest.mark.release
@pytest.mark.scale(0.01)
@pytest.mark.timeout(1200)
def test_random(run: Run) -> None:
    """30,000 queries on files, topics, keys and items return PostgreSQL's rows. At most 5% are refused by name."""
    seeds = run.chance.sample(range(10**6), run.scaled(SEEDS))
    count = run.scaled(QUERIES) // len(seeds)
    tables = run.directory / "tables"
    for seed in seeds:
        search.write_tables(seed, tables / str(seed))
    rewrite_with_spark(tables, [tables / str(seed) / "files" for seed in seeds])
    with run.cluster(ports=search.PORTS) as cluster, postgres_judge(run.directory) as judge_url:
        for seed in seeds:
            search.define_tables(cluster, seed, tables / str(seed))
        counts = in_parallel(lambda seed: search.compare(cluster, judge_url, seed, count), seeds, 2)
    assert search.summarize(counts), "answers are wrong, or too many queries are refused"


def rewrite_with_spark(directory: pathlib.Path, places: list[pathlib.Path]) -> None:
    """Replaces the table `u` in each place."""
    run_spark(directory, [f"INSERT OVERWRITE DIRECTORY '{place}/spark' USING parquet "
                          f"SELECT /*+ REPARTITION(2) */ * FROM parquet.`{place}/u`" for place in places])
    for place in places:
        shutil.rmtree(place / "u")

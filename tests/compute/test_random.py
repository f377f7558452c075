"""Random queries on tables with awkward values, judged by DuckDB and PostgreSQL where those agree."""

import contextlib
import shutil
import subprocess

import pytest

from tests.compute.tools import postgres_url, run_program, run_spark, sql, store
from tests.harness.checks import expect
from tests.harness.cluster import BUCKET
from tests.harness.run import Run
from tests.sagas.tools import postgresql

pytestmark = pytest.mark.engine

QUERIES, SEEDS = 10_000, 10


@pytest.mark.scale(0.02)
@pytest.mark.timeout(1200)
def test_random(run: Run) -> None:
    """10,000 queries return the judges' rows, or a listed error. PyArrow writes one table, and Spark the other."""
    seeds, tables = [run.chance.randrange(10**6) for _ in range(run.scaled(SEEDS))], run.directory / "tables"
    for seed in seeds:
        run_program("differential", "write", seed, tables / str(seed))
    run_spark(run.directory, [f"INSERT OVERWRITE DIRECTORY '{tables}/{it}/spark' USING parquet "
                              f"SELECT /*+ REPARTITION(2) */ * FROM parquet.`{tables}/{it}/u`" for it in seeds])
    passed, count = [], run.scaled(QUERIES) // len(seeds)
    with run.cluster(ports=("s3", "postgres")) as cluster, postgresql(run.directory) as judge:
        for seed in seeds:
            shutil.rmtree(tables / str(seed) / "u")
            store(cluster, f"s3://{BUCKET}/{seed}/", tables / str(seed))
            # Spark's INT96 does not say that it is in UTC.
            sql(cluster, f"CREATE OR REPLACE VIEW t AS SELECT * FROM 's3://{BUCKET}/{seed}/t/'; "
                         "CREATE OR REPLACE VIEW u AS SELECT * REPLACE (tz AT TIME ZONE 'UTC' AS tz) "
                         f"FROM 's3://{BUCKET}/{seed}/spark/'")
            with contextlib.suppress(subprocess.CalledProcessError):
                run_program("differential", "compare", seed, count, postgres_url(cluster), judge)
                passed.append(seed)
    expect(passed == seeds, f"queries differ with the seeds {set(seeds) - set(passed)}")

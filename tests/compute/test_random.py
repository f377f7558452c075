"""Random queries on tables with awkward values, judged by DuckDB and PostgreSQL."""

import contextlib
import json
import pathlib
import shutil
import subprocess

import pytest

from tests.compute.programs import random_selects
from tests.compute.tools import postgres_url, run_program, run_spark, sql, store
from tests.harness.checks import expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run
from tests.sagas.tools import postgresql
from tests.tables.client import dynamo, item

pytestmark = pytest.mark.engine

QUERIES, SEEDS = 30_000, 30
# The tables that are files, as PyArrow or Python has written them.
FILE_TABLES = ("t", "many", "single", "vacant", "sheet")


@pytest.mark.release
@pytest.mark.scale(0.01)
@pytest.mark.timeout(1200)
def test_random(run: Run) -> None:
    """30,000 queries on files, topics, keys and items return the judges' rows, or a listed error."""
    seeds = [run.chance.randrange(10**6) for _ in range(run.scaled(SEEDS))]
    tables = run.directory / "tables"
    write_tables(seeds, tables)
    passed = []
    with run.cluster(ports=("s3", "postgres", "kafka", "dynamodb")) as cluster, postgresql(run.directory) as judge:
        for seed in seeds:
            define_tables(cluster, seed, tables / str(seed))
            with contextlib.suppress(subprocess.CalledProcessError):
                run_program("differential", "compare", seed, run.scaled(QUERIES) // len(seeds), postgres_url(cluster),
                            judge)
                passed.append(seed)
    expect(passed == seeds, f"queries differ with the seeds {set(seeds) - set(passed)}")


def write_tables(seeds: list[int], tables: pathlib.Path) -> None:
    """Writes a directory for each seed. Spark rewrites the table `u`."""
    for seed in seeds:
        run_program("differential", "write", seed, tables / str(seed))
    run_spark(tables, [f"INSERT OVERWRITE DIRECTORY '{tables}/{seed}/spark' USING parquet "
                       f"SELECT /*+ REPARTITION(2) */ * FROM parquet.`{tables}/{seed}/u`" for seed in seeds])
    for seed in seeds:
        shutil.rmtree(tables / str(seed) / "u")


def define_tables(cluster: Cluster, seed: int, directory: pathlib.Path) -> None:
    """Stores the tables of a seed, each in its service, and names them by views."""
    url = f"s3://{BUCKET}/{seed}"
    store(cluster, f"{url}/", directory)
    views = {name: f"SELECT * FROM '{url}/{name}/'" for name in FILE_TABLES}
    # Spark's INT96 does not say that it is in UTC.
    views["u"] = f"SELECT * REPLACE (tz AT TIME ZONE 'UTC' AS tz) FROM '{url}/spark/'"

    cluster.run("topic", "create", f"messages-{seed}", "--partitions=5")
    run_program("publish", cluster.brokers(), f"messages-{seed}", directory / "messages" / "0.json")
    views["messages"] = f"SELECT {fields_of('value')} FROM topic('messages-{seed}')"

    for row in json.loads((directory / "entries" / "0.json").read_text()):
        cluster.run("put", f"{seed}/{row['id']}", json.dumps(row))
    views["entries"] = f"SELECT {fields_of('value')} FROM keys('{seed}/')"

    rows = json.loads((directory / "things" / "0.json").read_text())
    items = [item(**{name: value for name, value in row.items() if value is not None}) for row in rows]
    client = dynamo(cluster)
    client.create(f"things-{seed}", "id:N")
    client.put_all(f"things-{seed}", items)
    views["things"] = f"SELECT {fields_of('item')} FROM items('things-{seed}')"

    views |= random_selects.views(seed)
    sql(cluster, "; ".join(f"CREATE OR REPLACE VIEW {name} AS {text}" for name, text in views.items()))


def fields_of(document: str) -> str:
    """The select list that makes columns of a JSON document."""
    numbers = [f"json_get_int({document}, '{name}') AS {name}" for name in ("id", "g", "n")]
    return ", ".join([*numbers, f"json_get_str({document}, 'word') AS word"])

"""The files that PyArrow, `deltalake` and Spark write give their rows, or a refusal by name."""

import re
import select
import shutil
import socket

import pytest

from tests.compute.tools import IN_STAGES, add_user, expect_refusal, run_program, run_spark, sql, store
from tests.harness.cluster import BUCKET
from tests.harness.run import Run

pytestmark = pytest.mark.engine

LAKE = f"s3://{BUCKET}"
OF_PARQUET = {
    "SELECT volts FROM '/nan.parquet' WHERE id = 3": "NaN",
    "SELECT id FROM '/nan.parquet' WHERE volts > 13": "3",
    "SELECT id FROM '/nan.parquet' WHERE nested['volts'] <> 12.5": "3",
    "SELECT max(volts), min(volts) FROM '/nan.parquet'": "NaN 12.5",
    "SELECT sum(total), count(total) FROM '/case/' WHERE total > 0": "12 2",
    "SELECT * FROM '/both.parquet'": "5 7",
    "SELECT max(n), max(day) FROM '/widths/'": "16777217.0 9999-12-31T00:00:00",
    "SELECT DISTINCT at, \"all\"[1] FROM '/int96/' WHERE at > DATE '2500-01-01'":
        "9999-12-31T00:00:00 0001-01-01T00:00:00",
    "SELECT sum(id) FROM '/no-total.parquet'": "15",
    "SELECT count(*) FROM '/no-nulls.parquet' WHERE id IS NULL": "2",
    "SELECT count(*) FROM generate_series(1, 10)": "10",
}
# The properties of Spark's Delta tables.
OF_SPARK = {"spark": "'delta.checkpointInterval' = '2'", "vectors": "'delta.enableDeletionVectors' = 'true'",
            "renamed": "'delta.columnMapping.mode' = 'name', 'delta.checkpointPolicy' = 'v2', "
                       "'delta.checkpointInterval' = '3'"}


@pytest.mark.smoke
def test_parquet(run: Run) -> None:
    """The data counts, and not what a footer says about it."""
    run_program("lake", "parquet", run.directory / "lake")
    with run.cluster(size=1) as cluster:
        store(cluster, f"{LAKE}/", run.directory / "lake")
        for query, expected in OF_PARQUET.items():
            for settings in ("", IN_STAGES):
                assert sql(cluster, settings + query.replace("'/", f"'{LAKE}/")) == [expected.split()], query
        expect_refusal(cluster, ["sql", f"SELECT * FROM '{LAKE}/nested/'"], "Total")
        for name, log in (("Iceberg", "metadata/00001-a.metadata.json"), ("Hudi", ".hoodie/hoodie.properties")):
            store(cluster, f"{LAKE}/{name[0]}/t/{log}", b"{}")
            store(cluster, f"{LAKE}/{name[0]}/t/data/", run.directory / "lake/case")
            for location in ("", "t", "t/data/", "t/*/*.parquet", "t/data/1*"):
                expect_refusal(cluster, ["sql", f"SELECT * FROM '{LAKE}/{name[0]}/{location}'"], name)


def test_logs(run: Run) -> None:
    """Delta tables after updates, deletes and a vacuum, and the output of a Spark stream."""
    lake, statements = run.directory / "lake", []
    run_program("lake", "delta", lake)
    for name, properties in OF_SPARK.items():
        table = f"delta.`{lake}/{name}`"
        statements += [f"CREATE TABLE {table} USING delta PARTITIONED BY (day) TBLPROPERTIES ({properties}) AS "
                       "SELECT DATE '2025-01-01' + int(id % 2) AS day, id, TIMESTAMP '9999-12-31' AS at, "
                       "array(id) AS ids FROM range(10)",
                       f"UPDATE {table} SET id = -id WHERE id > 6",
                       *[f"VACUUM {table} RETAIN 0 HOURS"] * (name == "spark"),
                       *[f"ALTER TABLE {table} RENAME COLUMN at TO until"] * (name == "renamed"),
                       f"DELETE FROM {table} WHERE id = 2",
                       f"INSERT OVERWRITE DIRECTORY '{lake}/expected/{name}' USING parquet SELECT * FROM {table}"]
    run_spark(run.directory, [
        *statements, f"STREAM {lake}/input {lake}/stream", "SET spark.sql.parquet.int96RebaseModeInWrite = LEGACY",
        f"INSERT OVERWRITE DIRECTORY '{lake}/julian' USING parquet "
        "SELECT TIMESTAMP '0001-01-01' AS old, DATE '2025-01-01' AS new"])
    shutil.copy(lake / "input/2.parquet", lake / "stream/part-of-a-failed-batch.parquet")
    with run.cluster() as cluster, socket.create_server(("127.0.0.1", 0)) as server:
        def rows(source: str, settings: str = "") -> list[str]:
            printed = cluster.run("--output=csv", "sql", f"{settings}SELECT * FROM {source}")
            return sorted(printed.replace("Z", "").split())

        store(cluster, f"{LAKE}/", lake)
        for name in ("python", "spark", "renamed"):
            sql(cluster, f"CREATE EXTERNAL TABLE {name} STORED AS DELTA LOCATION '{LAKE}/{name}'")
            expected = rows(f"'{LAKE}/expected/{name}/'")
            for source in (name, f"'{LAKE}/{name}/'", f"read_parquet('{LAKE}/{name}')", f"delta_scan('{lake}/{name}')"):
                assert len(expected) > 9 and rows(source) == rows(source, IN_STAGES) == expected, source
        assert rows(f"'{LAKE}/empty'") == ["region,id,amount,at"]
        assert rows(f"'{LAKE}/stream/'") == rows(f"'{LAKE}/stream/*.parquet'") == ["0", "1", "2", "id"]
        assert sql(cluster, f"SELECT new FROM '{LAKE}/julian/'") == [["2025-01-01"]]
        for location, reason in (("vectors", "deletion vectors"), ("future", "novel"), ("spark/*/*.parquet", "Delta"),
                                 ("julian", "Julian")):
            expect_refusal(cluster, ["sql", f"SELECT * FROM '{LAKE}/{location}'"], reason)

        # A log must not make the leader fetch a URL, or read a file for a user who may not.
        (checkpoint,) = lake.glob("renamed/_delta_log/*.checkpoint.*.json")
        url = f"http://127.0.0.1:{server.getsockname()[1]}/a.parquet?X-Amz-Signature=a"
        store(cluster, f"{LAKE}/{checkpoint.relative_to(lake)}",
              re.sub(r'(?<="path":")[^"]*', url, checkpoint.read_text()).encode())
        expect_refusal(cluster, ["sql", "SELECT * FROM renamed"], "sidecar")
        assert not select.select([server], [], [], 0)[0]
        store(cluster, f"{LAKE}/empty/_delta_log/{1:020}.json",
              b'{"add": {"path": "%s/input/1.parquet", "partitionValues": {}, "size": 1, "modificationTime": 1, '
              b'"dataChange": true}}' % LAKE.encode())
        cluster.enable_authentication()
        user = add_user(cluster, "ann", *(["read", "--files", f"{BUCKET}/{it}"] for it in ("empty/", "spark/day=")))
        assert sql(cluster, f"SELECT id FROM '{LAKE}/empty/'") == [["1"]]
        expect_refusal(cluster, ["sql", f"SELECT id FROM '{LAKE}/empty/'"], "permission denied", user=user)
        expect_refusal(cluster, ["sql", f"SELECT * FROM '{LAKE}/spark/day=2025-01-01/'"], "Delta", user=user)

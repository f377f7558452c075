"""Topics as tables."""

import subprocess

import pytest

from tests.compute.tools import expect_refusal, run_program, sql
from tests.harness.checks import eventually
from tests.harness.cluster import BUCKET
from tests.harness.run import Run

pytestmark = pytest.mark.engine

# Conditions, the rows that pass them, and the offsets that are read. A partition has 1,004 committed offsets.
CONDITIONS = {
    "true": (12 * 1001, 12 * 1004),
    "key IN ('aborted', 'open')": (0, 12 * 1004),
    "partition = 3 AND offset BETWEEN 100 AND 109": (10, 10),
    "partition IN (1, 2) AND (offset = 5 OR offset = 7)": (4, 6),
    "offset < 2 OR key = '500'": (12 * 3, 12 * 1004),
    "time > TIMESTAMP '2025-01-01 00:15:00'": (12 * 99, 12 * 103),
    "time >= '2025-01-01 01:15:00+01'": (12 * 100, 12 * 104),
    "time < DATE '2025-01-01'": (12, 12 * 1004),
    "time > now()": (0, 0),
}


def test_topic(run: Run) -> None:
    """Five nodes read each committed message once, also without one of them, and only what the conditions need."""
    with run.cluster(size=5, ports=("s3", "kafka")) as cluster:
        cluster.run("topic", "create", "orders", "--partitions=12")
        run_program("messages", cluster.brokers())
        for condition, (rows, offsets) in CONDITIONS.items():
            query = f"SELECT count(*) FROM topic('orders') WHERE {condition}"
            assert sql(cluster, query) == [[str(rows)]], condition
            assert f"offsets={offsets}" in sql(cluster, f"EXPLAIN {query}")[-1][-1].split(), condition
        assert sql(cluster, "SELECT partition, offset, time, key, value ->> 'n', headers['trace'], headers "
                            "FROM topic('orders') WHERE partition = 11 AND offset >= 999 ORDER BY offset") == [
            ["11", "999", "2025-01-01T00:16:39Z", "999", "999", "t999", "{trace: t999, none: }"],
            ["11", "1000", "2024-12-31T23:59:59Z", "committed", "", "", "{}"]]
        cluster.run("topic", "create", "bytes")
        subprocess.run(cluster.command("produce", "bytes"), input=b"\xff\n", check=True)
        expect_refusal(cluster, ["sql", "SELECT value FROM topic('bytes')"], "offset 0", "binary => true")
        assert sql(cluster, "SELECT value FROM topic('bytes', binary => true)") == [["ff"]]
        expect_refusal(cluster, ["sql", "SELECT * FROM topic('other')"], "there is no topic other")
        cluster.kill_leader()
        eventually(lambda: sql(cluster, f"COPY (SELECT * FROM topic('orders')) TO 's3://{BUCKET}/orders'"))
        total = sql(cluster, f"SELECT sum(json_get_int(value, 'n')) FROM 's3://{BUCKET}/orders/'")
        assert total == [[str(12 * 499500)]]

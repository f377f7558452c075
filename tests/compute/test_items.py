"""The items of tables in SQL."""

import concurrent.futures
import json
import re

import pytest

from tests.compute.tools import IN_STAGES, client_python, expect_refusal, postgres_url, psql, sql
from tests.harness.checks import wait_for
from tests.harness.cluster import Cluster
from tests.harness.processes import output_of
from tests.harness.run import Run
from tests.tables.client import dynamo, item

pytestmark = pytest.mark.engine

ACCOUNTS = 1500

# Each customer has an order at each number, and a note at each path.
CUSTOMERS = ["ann", "ann\x01", "anna", "bob", "é", *map(str, range(7))]
NUMBERS = ["-10", "-0.5", "0", "1", "1.000000001", "2", "10", "1e20"]
PATHS = ["a", "a%", "a/b", "a_b", "axb", "b", "é"]
ALL_ORDERS, ALL_NOTES = len(CUSTOMERS) * len(NUMBERS), len(CUSTOMERS) * len(PATHS)

# `EXPLAIN ANALYZE` counts the rows of a filter only then.
IN_ONE_TASK = "SET datafusion.execution.target_partitions = 1"
# Prints the rows of a query with parameters. psycopg gives a string no type.
BIND = ("import psycopg, sys; url, query, *values = sys.argv[1:]; "
        f"cursor = psycopg.RawCursor(psycopg.connect(url)).execute('{IN_ONE_TASK}'); "
        "print(cursor.execute(query, values).fetchall())")

# Conditions for each table, and how many items a query reads for them.
READS = {
    "orders": {
        "customer = 'ann'": 8, "'é' = customer AND n = 1": 1, "customer = 'nobody'": 0, "customer = ''": 0,
        "customer IN ('ann', 'bob', 'ann', NULL)": 16, "customer IN ('0', '1', '2', '3', '4', 'x') AND n >= 2": 15,
        "customer = ANY(ARRAY['ann', 'bob'])": 16, "customer = 'ann' AND n IN (0, 1, 2, 3, 10)": 4,
        "customer = 'ann' AND n < 0": 2, "customer = 'ann' AND n <= -0.5": 2, "customer = 'ann' AND 1 < n": 4,
        "customer = 'ann' AND n BETWEEN -0.5 AND 1.000000001": 4, "customer = 'ann' AND n > 2 AND n < 2": 0,
        "customer = 'ann' AND (n < 2 OR n BETWEEN 0 AND 10)": 7, "customer = 'ann' AND n > 1 OR customer = 'bob'": 12,
        "customer = 'ann' AND n <> 1": 8, "customer = 'ann' AND n * 2 = 2 AND n < 5": 6,
        "customer = 'ann' AND n > 1.0000000005": 8, "customer = 'ann' AND n::float8 = 1e20": 8,
        "customer = 'ann' OR n = 1": ALL_ORDERS, "n = 1": ALL_ORDERS, "customer > 'ann'": ALL_ORDERS,
        "customer LIKE 'ann%'": ALL_ORDERS, "customer NOT IN ('0', '1', '2', '3')": ALL_ORDERS,
        "upper(customer) = 'ANN'": ALL_ORDERS},
    "notes": {
        "id = 3": 7, "id = 3.0 AND path > 'a/b'": 4, "id = 3.5": 0, "id IN (1, 2) AND path LIKE 'a%'": 10,
        "id = '3' AND path LIKE 'a_b'": 5, "id = 3 AND starts_with(path, 'a_')": 1, r"id = 3 AND path LIKE 'a\%%'": 1,
        "id = 3 AND path ILIKE 'A%'": 7, "id = 3 AND path NOT LIKE 'a%'": 7, "id = 3 AND path > ''": 7,
        "id = 3 AND path >= 'b'::text": 2, "id + 1 = 3": ALL_NOTES},
    "blobs": {"id = X'00'": 2, "id = X'0001' AND part > X'01'": 1},
}


@pytest.mark.smoke
def test_items(run: Run) -> None:
    """Keys have their types, rights count, and two tables are one snapshot while transfers run and shards move."""
    with run.cluster(ports=("s3", "dynamodb")) as cluster:
        cluster.enable_authentication()
        client = dynamo(cluster)
        client.create("typed", "item:B", "n:N")
        client.put("typed", {"item": {"B": "/w=="}, "n": {"N": "-0.5"}, "s": {"SS": ['"é']}, "big": {"N": "9" * 38}})
        [[key, number, whole]] = sql(cluster, "SELECT item_key, n, item FROM items('typed')")
        assert (key, number) == ("ff", "-0.500000000")
        assert json.loads(whole) == {"item": "/w==", "n": -0.5, "s": ['"é'], "big": 10**38 - 1}
        client.put("typed", {"item": {"B": "/w=="}, "n": {"N": "1e-10"}})
        expect_refusal(cluster, ["sql", "SELECT n FROM items('typed')"], "does not fit", "0.0000000001")
        assert sql(cluster, "SELECT count(*) FROM items('typed')") == [["2"]]
        expect_refusal(cluster, ["sql", "SELECT * FROM items('other')"], "other not found")
        login = cluster.read("user", "add-app", "shop")["SYNOD_USER"]
        assert (
            "may not read"
            in cluster.attempt("sql", "SELECT 1 FROM items('typed')", f"--user={login}", user=None).stderr
        )

        for table in ("savings", "loans"):
            client.create(table, "id:N")
            client.put_all(table, [item(id=it, money=0, filler="x" * 3000) for it in range(ACCOUNTS)])
        sql(cluster, "CREATE VIEW accounts AS SELECT json_get_int(item, 'money') AS money "
                     "FROM (SELECT item FROM items('savings') UNION ALL SELECT item FROM items('loans'))")

        def check_during_split() -> None:
            cluster.run("table", "split", "savings", "--groups=3", "--no-wait")
            while True:
                is_last = not cluster.read("table", "describe", "savings")["is_splitting"]
                assert sql(cluster, "SELECT count(*), sum(money) FROM accounts") == [[str(2 * ACCOUNTS), "0"]]
                if is_last:
                    return

        with concurrent.futures.ThreadPoolExecutor() as pool:
            checks, transfers = pool.submit(check_during_split), 0
            while not checks.done():
                transfers += 1
                client.call("TransactWriteItems", TransactItems=[
                    {"Update": {"TableName": table, "Key": item(id=run.chance.randrange(ACCOUNTS)),
                                "UpdateExpression": "ADD money :n", "ExpressionAttributeValues": {":n": {"N": change}}}}
                    for table, change in (("savings", "1"), ("loans", "-1"))])
        checks.result()
        assert sql(cluster, "SELECT sum(money) FROM accounts WHERE money > 0") == [[str(transfers)]]


def store_items(cluster: Cluster) -> None:
    client = dynamo(cluster)
    client.create("orders", "customer:S", "n:N")
    client.put_all("orders", [{"customer": {"S": name}, "n": {"N": n}} for name in CUSTOMERS for n in NUMBERS])
    client.create("notes", "id:N", "path:S")
    client.put_all("notes", [item(id=number, path=path) for number in range(len(CUSTOMERS)) for path in PATHS])
    client.create("blobs", "id:B", "part:B")
    client.put_all("blobs", [{"id": {"B": key}, "part": {"B": part}}
                             for key in ("AA==", "AAE=") for part in ("AQ==", "AQA=")])
    cluster.run("table", "split", "orders", "--groups=3")
    wait_for("the table is split", lambda: not cluster.read("table", "describe", "orders")["is_splitting"])


def items_read(plan: str) -> int:
    """The rows that have reached the filter above the scan."""
    return sum(int(count) for count in re.findall(r"selectivity=[^(]*\(\d+/(\d+)\)", plan))


def test_key_conditions(run: Run) -> None:
    """A condition on the key reads only its items, and leaves the rows of a full scan, in one task and in stages."""
    with run.cluster(ports=("s3", "dynamodb", "postgres")) as cluster:
        store_items(cluster)
        url = postgres_url(cluster)
        wrong = []
        for table, reads in READS.items():
            for condition, count in reads.items():
                query = f"SELECT item FROM items('{table}') WHERE {condition} ORDER BY 1"
                # No condition passes a limit on its way to the scan.
                whole = psql(url, query.replace(f"items('{table}')", f"(SELECT * FROM items('{table}') LIMIT 1000) t"))
                assert "ERROR" not in whole, whole
                if psql(url, query, IN_STAGES, query) != f"{whole}SET\n{whole}":
                    wrong.append(f"{condition} has other rows than a full scan")
                if (read := items_read(psql(url, IN_ONE_TASK, f"EXPLAIN ANALYZE {query}"))) != count:
                    wrong.append(f"{condition} reads {read} items instead of {count}")
        assert not wrong, "\n".join(wrong)
        plan = psql(url, "EXPLAIN SELECT * FROM items('orders') WHERE customer = 'ann' AND (n < 0 OR n > 1)")
        assert "ItemsExec: table=orders, shards=1, key_ranges=2" in plan, plan
        bound = "EXPLAIN ANALYZE SELECT * FROM items('notes') WHERE id = ANY($1) AND path >= $2"
        assert items_read(output_of([client_python(), "-c", BIND, url, bound, "{1,2.0,NULL,4,5.5}", "b"])) == 6

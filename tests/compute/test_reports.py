"""The reports of a shop over a topic of JSON, a table of items and files, judged by PostgreSQL."""

import contextlib
import decimal
import json
import math
import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.compute.search import PORTS, publish
from tests.compute.tools import IN_STAGES, SOURCES, Rows, postgres_judge, postgres_url, run_program, sql, store
from tests.harness.checks import Failed
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run
from tests.sagas.tools import psycopg
from tests.tables.client import dynamo

pytestmark = pytest.mark.engine

REPORTS = dict(re.findall(r"^-- (\w+)\n(.*?);$", (SOURCES / "reports.sql").read_text(), re.MULTILINE | re.DOTALL))
VIEWS = {
    "events": "topic('events')",
    "customers": "items('customers')",
    "products": f"read_csv('s3://{BUCKET}/products.csv', types => 'price DECIMAL(10, 2), cost DECIMAL(10, 2)')",
    "countries": f"read_csv('s3://{BUCKET}/countries.csv', types => 'tax_rate DECIMAL(4, 3), per_euro DECIMAL(10, 4)')",
    "requests": f"'s3://{BUCKET}/requests.jsonl'",
    "payments": f"'s3://{BUCKET}/payments.parquet'",
}
# The columns without a fixed scale. They have PostgreSQL's digits, but not its trailing zeros.
UNROUNDED = ("rate", "share", "mean", "cash")
FLOAT8 = 701


@contextlib.contextmanager
def shop(run: Run, size: int) -> Iterator[tuple[Cluster, Any]]:
    """A cluster and a connection to PostgreSQL, with the same data."""
    data = run.directory / "shop"
    with run.cluster(size=size, ports=PORTS) as cluster, postgres_judge(run.directory) as judge_url:
        run_program("shop", run.chance.randrange(10**6), data, judge_url)
        store(cluster, f"s3://{BUCKET}/", data / "files")
        publish(cluster, "events", json.loads((data / "events").read_text()))
        client = dynamo(cluster)
        client.create("customers", "id:N")
        client.put_all("customers", json.loads((data / "customers").read_text()))
        sql(cluster, "; ".join(f"CREATE VIEW {name} AS SELECT * FROM {source}" for name, source in VIEWS.items()))
        with psycopg().connect(judge_url, autocommit=True) as judge:
            judge.execute("SET TimeZone = 'UTC'")
            yield cluster, judge


def texts_of(cursor: Any) -> Rows:
    """As in CSV, NULL is an empty text."""
    result = cursor.pgresult
    return [[(result.get_value(row, column) or b"").decode() for column in range(result.nfields)]
            for row in range(result.ntuples)]


def is_same(column: Any, found: str, expected: str) -> bool:
    if found and expected and column.type_code == FLOAT8:
        return math.isclose(float(found), float(expected), rel_tol=1e-14)
    if found and expected and column.name in UNROUNDED:
        return decimal.Decimal(found) == decimal.Decimal(expected)
    return found == expected


def differences(judged: Any, rows: Rows) -> list[str]:
    """The first one of each column."""
    expected = texts_of(judged)
    assert expected, "the report is empty"
    if len(rows) != len(expected):
        return [f"{len(rows)} rows instead of {len(expected)}"]
    first: dict[str, str] = {}
    for row, expected_row in zip(rows, expected, strict=True):
        for column, found, right in zip(judged.description, row, expected_row, strict=True):
            if not is_same(column, found, right):
                first.setdefault(column.name, f"{column.name} is {found!r} instead of {right!r}")
    return list(first.values())


def faults_of(name: str, cluster: Cluster, judge: Any) -> list[str]:
    report = REPORTS[name]

    def over_the_wire(text: str) -> Rows:
        with psycopg().connect(postgres_url(cluster), autocommit=True) as connection:
            return texts_of(connection.execute(text))

    def as_a_view() -> Rows:
        sql(cluster, f"CREATE VIEW {name} AS {report}")
        return over_the_wire(f"SELECT * FROM {name}")

    ways: dict[str, Callable[[], Rows]] = {
        "over the wire": lambda: over_the_wire(report),
        "in synod sql": lambda: sql(cluster, report),
        "in stages": lambda: sql(cluster, IN_STAGES + report),
        "as a view": as_a_view,
    }
    judged, faults = judge.execute(report), []
    for way, answer in ways.items():
        try:
            faults += [f"{name} {way}: {difference}" for difference in differences(judged, answer())]
        except (Failed, psycopg().Error) as error:
            faults.append(f"{name} {way}: {error}")
    return faults


def test_reports(run: Run) -> None:
    """Twenty reports have PostgreSQL's digits: over its protocol, in `synod sql`, in stages, and as views."""
    assert len(REPORTS) == 20
    with shop(run, size=3) as (cluster, judge):
        faults = [fault for name in REPORTS for fault in faults_of(name, cluster, judge)]
    assert not faults, "\n".join(faults)


@pytest.mark.smoke
def test_main_reports(run: Run) -> None:
    """A rate, a fee and a sum over JSON arrays have PostgreSQL's digits."""
    with shop(run, size=1) as (cluster, judge):
        faults = [fault for name in ("error_rates", "payment_fees", "credit_by_tag")
                  for fault in faults_of(name, cluster, judge)]
    assert not faults, "\n".join(faults)

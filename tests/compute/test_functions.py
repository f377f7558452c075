"""What the random queries cannot show about functions: that none is left out, and the calls that no judge answers."""

import fnmatch
import re

import pytest

from tests.compute.programs import random_functions, random_statements
from tests.compute.tools import expect_refusal, sql
from tests.harness.paths import TESTS
from tests.harness.run import Run

pytestmark = pytest.mark.engine

MANUAL = TESTS.parent / "docs" / "reference" / "sql-functions.md"


def listed_without_judge() -> list[str]:
    """The names in the first column of the manual's table. They may have a `*`."""
    section = MANUAL.read_text().split("## Functions without a judge")[1]
    cells = [line.split("|")[1] for line in section.splitlines() if line.startswith("|")]
    return re.findall(r"`(.+?)`", " ".join(cells))


def test_each_function_is_judged_or_listed(run: Run) -> None:
    """Each function of the engine has either a template for random queries, or a place in the manual's list."""
    with run.cluster(size=1) as cluster:
        # Without the database's name, this is PostgreSQL's table, which is empty.
        query = "SELECT routine_name FROM datafusion.information_schema.routines"
        registered = {name for (name,) in sql(cluster, query)}
    unjudged = registered - random_functions.judged_functions() - random_statements.judged_functions()
    patterns = listed_without_judge()
    listed = {name for pattern in patterns for name in fnmatch.filter(unjudged, pattern)}
    assert unjudged == listed, f"neither judged nor listed: {sorted(unjudged - listed)}"
    stale = [pattern for pattern in patterns if not fnmatch.filter(unjudged, pattern)]
    assert not stale, f"listed, but judged or unknown: {stale}"


def test_extract_as_an_integer(run: Run) -> None:
    """What needs an integer gets one from extract(), also after a division. PostgreSQL refuses these queries."""
    moments = "(VALUES (TIMESTAMP '2025-06-14 09:30:07.5')) AS moments (moment)"
    month = "(extract(month FROM moment) - 1) / 3 * 3 + 1"
    expected = {
        f"SELECT make_date(extract(year FROM moment), {month}, 1), extract(month FROM moment) / 4 FROM {moments}":
            ["2025-04-01", "1.5"],
        f"SELECT make_time(0, 0, extract(second FROM moment)), ({month}) & 7 FROM {moments}": ["00:00:07.500", "4"],
        f"SELECT make_date(2025, month, 1) FROM (SELECT extract(month FROM moment) AS month FROM {moments})":
            ["2025-06-01"],
        f"SELECT extract(year FROM moment), ceil(extract(month FROM moment) / 4) FROM {moments}": ["2025", "2"],
    }
    with run.cluster(size=1) as cluster:
        assert {query: sql(cluster, query)[0] for query in expected} == expected
        quotient = f"SELECT make_date(2025, month, 1) FROM (SELECT {month} AS month FROM {moments})"
        expect_refusal(cluster, ["sql", quotient], "in place of an integer", "not supported")


def test_frames_across_batches(run: Run) -> None:
    """The frame of a key that no offset moves has all its peers, also those in later batches."""
    frames = [f"count(*) OVER (ORDER BY {key} RANGE BETWEEN 2 PRECEDING AND 1 PRECEDING)"
              for key in ("CASE WHEN x < 0 THEN x END", "x * 'Infinity'::double")]
    with run.cluster(size=1) as cluster:
        query = f"SELECT DISTINCT {', '.join(frames)} FROM generate_series(1, 20) AS series (x)"
        assert sql(cluster, f"SET datafusion.execution.batch_size = 3; {query}") == [["20", "20"]]


def test_text_in_a_dictionary(run: Run) -> None:
    """It can be joined with a number, like other text."""
    with run.cluster(size=1) as cluster:
        assert sql(cluster, "SELECT arrow_cast('a', 'Dictionary(Int32, Utf8)') || 1") == [["a1"]]


def test_refused_calls(run: Run) -> None:
    """The calls that the manual lists as refused fail with their names."""
    refused = {
        "corr(DISTINCT x, x)": "corr() with DISTINCT",
        "count(DISTINCT x, x)": "count() with DISTINCT",
        "sum(DISTINCT x) OVER (ORDER BY x ROWS 1 PRECEDING)": "moving frame",
        "array_agg(x) FILTER (WHERE x > 1) OVER ()": "FILTER",
        "nth_value(x, x) OVER (ORDER BY x)": "nth_value()",
        "percentile_cont(x / 4.0) WITHIN GROUP (ORDER BY x)": "percentile_cont()",
        "string_agg('a', x::text)": "constant delimiter",
        "sum(x) OVER (ORDER BY x ROWS BETWEEN 1 PRECEDING AND 3 PRECEDING)": "ends before it begins",
        "sum(x) OVER (ORDER BY INTERVAL '1 day' * x RANGE INTERVAL '1 day' PRECEDING)": "RANGE with an offset",
        "file_row_index()": "file_row_index()",
    }
    with run.cluster(size=1) as cluster:
        for call, name in refused.items():
            query = f"SELECT {call} FROM generate_series(1, 3) AS series (x)"
            expect_refusal(cluster, ["sql", query], name, "not supported")

"""PostgreSQL and DuckDB with the random tables, and the comparison of answers."""

import datetime
import decimal
import math
from typing import Any

import duckdb
import psycopg

from tests.compute.programs.drawn import Query
from tests.compute.programs.random_tables import COLUMNS, TABLES, as_arrow, values

Rows = list[tuple[Any, ...]]

# The classes of SQLSTATE with which PostgreSQL says that it lacks a construct, not that the data is at fault.
LACKS_IN_POSTGRES = ("42", "0A")
LACKS_IN_DUCKDB = (duckdb.ParserException, duckdb.CatalogException, duckdb.BinderException,
                   duckdb.NotImplementedException)
# DuckDB counts a start below 1 from the end of the text.
SUBSTR_AS_IN_POSTGRES = """CREATE MACRO substr
    (text, start) AS substring(text, CASE WHEN start < 1 THEN 1 ELSE start END),
    (text, start, size) AS substring(text, CASE WHEN start < 1 THEN 1 ELSE start END,
        CASE WHEN start >= 1 THEN size WHEN size + start < 1 THEN 0 ELSE size + start - 1 END)
"""


class Undecided(Exception):
    """The judges disagree, both lack the construct, or the query fails on this data."""


def connect(url: str) -> Any:
    """A connection that passes `$1` on, and prepares nothing by itself."""
    return psycopg.connect(url, autocommit=True, cursor_factory=psycopg.RawCursor, prepare_threshold=None)


def plain(value: Any) -> Any:
    if isinstance(value, datetime.datetime) and value.tzinfo:
        return value - datetime.datetime.fromtimestamp(0, datetime.UTC)
    if isinstance(value, list):
        return tuple(map(plain, value))
    return value


def sort_key(value: Any) -> tuple[int, Any]:
    """Orders NULL first and NaN last."""
    if value is None:
        return 0, 0
    if value != value:
        return 2, 0
    if isinstance(value, tuple):
        return 1, [sort_key(element) for element in value]
    return 1, value


def rows_of(connection: Any, text: str, query: Query) -> Rows:
    fetched = connection.execute(text, query.parameters or None).fetchall()
    rows = [tuple(map(plain, row)) for row in fetched]
    return rows if query.is_ordered else sorted(rows, key=sort_key)


def is_equal(one: Any, other: Any) -> bool:
    if isinstance(one, tuple) and isinstance(other, tuple):
        return len(one) == len(other) and all(map(is_equal, one, other))
    are_numbers = all(isinstance(value, int | float | decimal.Decimal) for value in (one, other))
    if are_numbers and float in (type(one), type(other)):
        # A driver reads a REAL as the nearest double of its digits.
        return math.isclose(one, other, rel_tol=1e-6) or math.isnan(one) and math.isnan(other)
    return bool(one == other)


def difference(found: Rows, expected: Rows) -> str | None:
    pairs = zip(found, expected, strict=False)
    first = next((f"{one} instead of {other}" for one, other in pairs if not is_equal(one, other)), None)
    return first if len(found) == len(expected) else f"{len(found)} rows instead of {len(expected)}; {first}"


class Judges:
    """Where only one of the two has a construct, that one judges."""

    def __init__(self, seed: int, postgres_url: str, views: dict[str, str]) -> None:
        self.postgres = connect(postgres_url)
        self.postgres.execute("SET jit = off; CREATE FUNCTION pg_temp.wide(x numeric) RETURNS numeric RETURN x")
        self.duckdb = duckdb.connect(config={"threads": 1})
        self.duckdb.execute("SET integer_division = true; CREATE MACRO wide(x) AS CAST(x AS HUGEINT)")
        self.duckdb.execute("SET default_null_order = 'nulls_last_on_asc_first_on_desc'")
        self.duckdb.execute(SUBSTR_AS_IN_POSTGRES)
        for name in TABLES:
            self.load(seed, name)
        for name, text in views.items():
            self.postgres.execute(f"CREATE TEMPORARY VIEW {name} AS {text}")
            self.duckdb.execute(f"CREATE VIEW {name} AS {text}")

    def load(self, seed: int, name: str) -> None:
        self.duckdb.from_arrow(as_arrow(seed, name)).create(name)
        columns = ", ".join(f"{column} {COLUMNS[column].postgres_type}" for column in TABLES[name].columns)
        self.postgres.execute(f"CREATE TEMPORARY TABLE {name} (id int, {columns})")
        with self.postgres.cursor().copy(f"COPY {name} FROM STDIN") as copy:
            for row in zip(*values(seed, name).values(), strict=True):
                copy.write_row(row)

    def answer(self, query: Query, zone: str) -> Rows:
        """The rows on which the judges of a query agree. Raises `Undecided`."""
        self.postgres.execute(f"SET TimeZone = '{zone}'")
        self.duckdb.execute(f"SET TimeZone = '{zone}'")
        try:
            answers = [rows for rows in (self.ask_postgres(query), self.ask_duckdb(query)) if rows is not None]
        except (psycopg.Error, duckdb.Error, OverflowError, TypeError, ValueError) as error:
            raise Undecided(f"it fails: {type(error).__name__}") from error
        if not answers:
            raise Undecided("no judge has the construct")
        if difference(answers[0], answers[-1]):
            raise Undecided("the judges disagree")
        return answers[0]

    def ask_postgres(self, query: Query) -> Rows | None:
        if query.postgres is None:
            return None
        text = (query.postgres or query.text).replace("wide(", "pg_temp.wide(")
        try:
            return rows_of(self.postgres, text, query)
        except psycopg.Error as error:
            if (error.sqlstate or "").startswith(LACKS_IN_POSTGRES):
                return None
            raise

    def ask_duckdb(self, query: Query) -> Rows | None:
        if query.duckdb is None:
            return None
        try:
            return rows_of(self.duckdb, query.duckdb or query.text, query)
        except LACKS_IN_DUCKDB:
            return None

"""Compares Synod with DuckDB and PostgreSQL on random tables and queries.

    write SEED DIRECTORY                      writes the tables as Parquet
    compare SEED COUNT SYNOD_URL POSTGRES_URL  runs queries until the judges have agreed on COUNT
"""

import collections
import datetime
import decimal
import math
import pathlib
import random
import re
import sys
from typing import Any

import duckdb
import psycopg
import pyarrow
import pyarrow.parquet

from tests.compute.programs.random_queries import TIMES, ZONES, query

ROWS = {"t": 36, "u": 24}
FILES = 3
FAR = [datetime.datetime.fromisoformat(it) for it in TIMES]
FLOATS = [0.0, -0.0, 12.5, 12.5, -3.25, 1.0, 16777216.0, math.nan, -math.nan, math.inf, -math.inf]
# The type of each column in PostgreSQL and in Parquet, and its values.
COLUMNS: dict[str, tuple[str, Any, list[Any]]] = {
    "g": ("int", pyarrow.int32(), [0, 1, 2, 3, 12]),
    "small": ("smallint", pyarrow.int16(), [0, 1, -1, 12, 181, 32767, -32767]),
    "i": ("int", pyarrow.int32(), [0, 2, -7, 20000, 150000, 16777217, 2**31 - 1, 1 - 2**31]),
    "big": ("bigint", pyarrow.int64(), [0, 1, -2, 12, 2**31, 2**53 + 1, 2**62, -2**62]),
    "price": ("numeric(9, 2)", pyarrow.decimal128(9, 2),
              [decimal.Decimal(it) for it in ("0", "1", "1.05", "-1.25", "12.5", "12.49", "9999999.99")]),
    "huge": ("numeric(38, 4)", pyarrow.decimal128(38, 4),
             [decimal.Decimal(it) for it in ("0", "12.5", "-0.0001", "2", "9007199254740993", "1e28", "-1e28")]),
    "f": ("float8", pyarrow.float64(), [*FLOATS, 0.1, 1e-20, 1e100]),
    "r": ("real", pyarrow.float32(), FLOATS),
    "s": ("text", pyarrow.string(), ["", " ", "a", "A", "a b ", "é", "12", "a%", "_", "𝄞a", "a" * 70 + "b", "a" * 70]),
    "tag": ("text", pyarrow.dictionary(pyarrow.int32(), pyarrow.string()), ["a", "A", "12", ""]),
    "b": ("boolean", pyarrow.bool_(), [True, False]),
    "d": ("date", pyarrow.date32(), [it.date() for it in FAR]),
    "ts": ("timestamp", pyarrow.timestamp("us"), FAR),
    "ms": ("timestamp", pyarrow.timestamp("ms"), [it for it in FAR if it.microsecond % 1000 == 0]),
    "ns": ("timestamp", pyarrow.timestamp("ns"), [it for it in FAR if 1800 < it.year < 2200]),
    "tz": ("timestamptz", pyarrow.timestamp("us", "Asia/Tokyo"), [it.replace(tzinfo=datetime.UTC) for it in FAR]),
}
# The errors that docs/reference/sql.md lists: a result does not fit its type, or a construct is not supported.
REFUSALS = ("22003", "22008", "0A000")
REFUSED_SHARE_MAX = 0.05
Rows = list[tuple[Any, ...]]


def values(seed: int, table: str) -> dict[str, list[Any]]:
    """Some runs of rows have few values, so that their statistics can mislead."""
    chance = random.Random(f"{seed} {table}")

    def run(pool: list[Any]) -> list[Any]:
        return chance.choices(chance.choices([*pool, None], k=chance.choice([1, 2, 20, 20])), k=4)

    return {"id": list(range(ROWS[table])),
            **{name: [it for _ in range(ROWS[table] // 4) for it in run(pool)] for name, (*_, pool) in COLUMNS.items()}}


def as_arrow(seed: int, table: str, has_nanoseconds: bool = False) -> Any:
    types = {"id": pyarrow.int32(), **{name: it[1] for name, it in COLUMNS.items()}}
    types |= {} if has_nanoseconds else {"ms": types["ts"], "ns": types["ts"], "tag": types["s"]}
    return pyarrow.table(values(seed, table), pyarrow.schema(types))


def write(seed: int, directory: pathlib.Path) -> None:
    """Spark rewrites `u`, and knows no nanoseconds."""
    for table, count in ROWS.items():
        (directory / table).mkdir(parents=True)
        for file in range(FILES):
            rows = as_arrow(seed, table, table == "t").slice(file * count // FILES, count // FILES)
            pyarrow.parquet.write_table(rows, directory / table / f"{file}.parquet", row_group_size=4,
                                        write_page_index=file == 0, write_statistics=file != 2)


def plain(value: Any) -> Any:
    if isinstance(value, datetime.datetime) and value.tzinfo:
        return value - datetime.datetime.fromtimestamp(0, datetime.UTC)
    return value


def rows_of(connection: Any, text: str) -> Rows:
    rows = [tuple(map(plain, row)) for row in connection.execute(text).fetchall()]
    return sorted(rows, key=lambda row: [(0, 0) if it is None else (2, 0) if it != it else (1, it) for it in row])


def is_equal(one: Any, other: Any) -> bool:
    if None not in (one, other) and float in (type(one), type(other)):
        # A driver reads a REAL as the nearest double of its digits.
        return math.isclose(one, other, rel_tol=1e-6) or math.isnan(one) and math.isnan(other)
    return bool(one == other)


def difference(found: Rows, expected: Rows) -> str | None:
    pairs = zip(found, expected, strict=False)
    first = next((f"{one} instead of {other}" for one, other in pairs if not all(map(is_equal, one, other))), None)
    return first if len(found) == len(expected) else f"{len(found)} rows instead of {len(expected)}; {first}"


def judges(seed: int, url: str) -> list[Any]:
    postgres, duck = psycopg.connect(url, autocommit=True), duckdb.connect(config={"threads": 1})
    duck.execute("SET integer_division = true; CREATE MACRO wide(x) AS CAST(x AS HUGEINT)")
    postgres.execute("SET jit = off; CREATE OR REPLACE FUNCTION wide(x numeric) RETURNS numeric RETURN x")
    for table in ROWS:
        duck.from_arrow(as_arrow(seed, table)).create(table)
        columns = ", ".join(f"{name} {it[0]}" for name, it in COLUMNS.items())
        postgres.execute(f"CREATE TEMPORARY TABLE {table} (id int, {columns})")
        with postgres.cursor().copy(f"COPY {table} FROM STDIN") as copy:
            for row in zip(*values(seed, table).values(), strict=True):
                copy.write_row(row)
    return [postgres, duck]


def compare(seed: int, count: int, synod_url: str, postgres_url: str) -> None:
    both, chance, outcomes = judges(seed, postgres_url), random.Random(seed), collections.Counter[str]()
    ways = {it: psycopg.connect(synod_url, autocommit=True) for it in ("in one task", "in stages")}
    ways["in stages"].execute("SET datafusion.execution.target_partitions = 3")
    while outcomes.total() < count:
        text, zone, (way,) = query(chance), chance.choice(ZONES), chance.choices(list(ways), [3, 1])
        for connection in (*both, ways[way]):
            connection.execute(f"SET TimeZone = '{zone}'")
        try:
            expected, second = (rows_of(it, text) for it in both)
        except (psycopg.Error, duckdb.Error, OverflowError, TypeError):
            continue
        if difference(expected, second):
            continue
        try:
            wrong = difference(rows_of(ways[way], text.replace("wide(", "(")), expected)
        except psycopg.Error as error:
            if error.sqlstate in REFUSALS and "internal" not in str(error).lower():
                outcomes[re.sub(r"-?\d+", "N", str(error))[:90]] += 1
                continue
            wrong = f"{error.sqlstate} {str(error)[:300]}"
        outcomes["wrong" if wrong else "equal"] += 1
        if wrong:
            print(f"{text}\n    {zone}, {way}: {wrong}", flush=True)
    print(f"seed {seed}: {outcomes.most_common()}")
    sys.exit(outcomes["wrong"] > 0 or outcomes["equal"] < count * (1 - REFUSED_SHARE_MAX))


if __name__ == "__main__":
    if sys.argv[1] == "write":
        write(int(sys.argv[2]), pathlib.Path(sys.argv[3]))
    else:
        compare(int(sys.argv[2]), int(sys.argv[3]), *sys.argv[4:6])

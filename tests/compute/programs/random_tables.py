"""The tables of the random queries: their columns, their values, and where Synod reads them."""

import csv
import dataclasses
import datetime
import decimal
import json
import math
import pathlib
import random
from typing import Any

import pyarrow
import pyarrow.parquet

from tests.compute.programs.random_queries import TIMES


@dataclasses.dataclass(frozen=True)
class Column:
    postgres_type: str
    arrow_type: Any
    values: list[Any]


@dataclasses.dataclass(frozen=True)
class Table:
    """`form` is "parquet", "csv", or "json" for the rows that become messages, keys or items."""

    rows: int
    form: str
    files: int
    columns: list[str]


FAR = [datetime.datetime.fromisoformat(text) for text in TIMES]
FLOATS = [0.0, -0.0, 12.5, 12.5, -3.25, 1.0, 16777216.0, math.nan, -math.nan, math.inf, -math.inf]
PRICES = ("0", "1", "1.05", "-1.25", "12.5", "12.49", "9999999.99")
HUGE = ("0", "12.5", "-0.0001", "2", "9007199254740993", "1e28", "-1e28")
TEXTS = ["", " ", "a", "A", "a b ", "é", "12", "a%", "_", "𝄞a", "a" * 70 + "b", "a" * 70]
# Each table also has `id`, which numbers its rows from 0.
COLUMNS = {
    "g": Column("int", pyarrow.int32(), [0, 1, 2, 3, 12]),
    "n": Column("int", pyarrow.int32(), [-5, 0, 1, 2, 9, 10, 90, 250]),
    "word": Column("text", pyarrow.string(), ["a", "b", "A", "ab", "z", "é"]),
    "small": Column("smallint", pyarrow.int16(), [0, 1, -1, 12, 181, 32767, -32767]),
    "i": Column("int", pyarrow.int32(), [0, 2, -7, 20000, 150000, 16777217, 2**31 - 1, 1 - 2**31]),
    "big": Column("bigint", pyarrow.int64(), [0, 1, -2, 12, 2**31, 2**53 + 1, 2**62, -2**62]),
    "price": Column("numeric(9, 2)", pyarrow.decimal128(9, 2), [decimal.Decimal(text) for text in PRICES]),
    "huge": Column("numeric(38, 4)", pyarrow.decimal128(38, 4), [decimal.Decimal(text) for text in HUGE]),
    "f": Column("float8", pyarrow.float64(), [*FLOATS, 0.1, 1e-20, 1e100]),
    "r": Column("real", pyarrow.float32(), FLOATS),
    "s": Column("text", pyarrow.string(), TEXTS),
    "tag": Column("text", pyarrow.dictionary(pyarrow.int32(), pyarrow.string()), ["a", "A", "12", ""]),
    "b": Column("boolean", pyarrow.bool_(), [True, False]),
    "d": Column("date", pyarrow.date32(), [time.date() for time in FAR]),
    "ts": Column("timestamp", pyarrow.timestamp("us"), FAR),
    "ms": Column("timestamp", pyarrow.timestamp("ms"), [time for time in FAR if time.microsecond % 1000 == 0]),
    "ns": Column("timestamp", pyarrow.timestamp("ns"), [time for time in FAR if 1800 < time.year < 2200]),
    "tz": Column("timestamptz", pyarrow.timestamp("us", "Asia/Tokyo"),
                 [time.replace(tzinfo=datetime.UTC) for time in FAR]),
}
# The columns that every table has.
PLAIN = ["g", "n", "word"]
TABLES = {
    "t": Table(36, "parquet", 3, list(COLUMNS)),
    "u": Table(24, "parquet", 3, list(COLUMNS)),
    "many": Table(140, "parquet", 7, PLAIN),
    "single": Table(1, "parquet", 1, PLAIN),
    "vacant": Table(0, "parquet", 1, PLAIN),
    "sheet": Table(12, "csv", 1, PLAIN),
    "messages": Table(20, "json", 1, PLAIN),
    "entries": Table(8, "json", 1, PLAIN),
    "things": Table(16, "json", 1, PLAIN),
}
# The rows of a row group. They take their values from one pool.
RUN_ROWS = 4


def values(seed: int, name: str) -> dict[str, list[Any]]:
    """The values of each column. Some runs of rows have few values, so that their statistics can mislead."""
    table = TABLES[name]
    chance = random.Random(f"{seed} {name}")
    columns: dict[str, list[Any]] = {"id": list(range(table.rows))}
    for column in table.columns:
        drawn: list[Any] = []
        while len(drawn) < table.rows:
            pool = chance.choices([*COLUMNS[column].values, None], k=chance.choice([1, 2, 20, 20]))
            drawn += chance.choices(pool, k=RUN_ROWS)
        columns[column] = drawn[:table.rows]
    return columns


def as_arrow(seed: int, name: str, has_rare_types: bool = False) -> Any:
    """Spark and the judges know neither nanoseconds nor dictionaries."""
    types = {"id": pyarrow.int32()} | {column: COLUMNS[column].arrow_type for column in TABLES[name].columns}
    if "ns" in types and not has_rare_types:
        types |= {"ms": types["ts"], "ns": types["ts"], "tag": types["s"]}
    return pyarrow.table(values(seed, name), pyarrow.schema(types))


def write(seed: int, directory: pathlib.Path) -> None:
    """Writes each table into a directory of its name."""
    for name, table in TABLES.items():
        place = directory / name
        place.mkdir(parents=True)
        rows = as_arrow(seed, name, has_rare_types=name == "t")
        if table.form == "parquet":
            write_parquet(rows, table.files, place)
        elif table.form == "csv":
            with (place / "0.csv").open("w", newline="") as file:
                writer = csv.DictWriter(file, rows.column_names)
                writer.writeheader()
                writer.writerows(rows.to_pylist())
        else:
            (place / "0.json").write_text(json.dumps(rows.to_pylist()))


def write_parquet(rows: Any, files: int, place: pathlib.Path) -> None:
    """Only the first file has a page index, and the third has no statistics."""
    file_rows = len(rows) // files
    for file in range(files):
        pyarrow.parquet.write_table(rows.slice(file * file_rows, file_rows), place / f"{file}.parquet",
                                    row_group_size=RUN_ROWS, write_page_index=file == 0, write_statistics=file != 2)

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

from tests.compute.programs import random_documents
from tests.compute.programs.random_queries import TIMES


@dataclasses.dataclass(frozen=True)
class Column:
    postgres_type: str
    arrow_type: Any
    values: list[Any]


@dataclasses.dataclass(frozen=True)
class Table:
    """`form` is "parquet", "csv", "jsonl", "documents" for messages and keys, or "items"."""

    rows: int
    form: str
    files: int
    columns: list[str]


FAR = [datetime.datetime.fromisoformat(text) for text in TIMES]
FLOATS = [0.0, -0.0, 12.5, 12.5, -3.25, 1.0, 16777216.0, math.nan, -math.nan, math.inf, -math.inf]
PRICES = ("0", "1", "1.05", "-1.25", "12.5", "12.49", "9999999.99")
RATES = ("0", "0.15", "0.075", "0.19", "1", "-0.3333", "0.0001", "2.5")
HUGE = ("0", "12.5", "-0.0001", "2", "9007199254740993", "1e28", "-1e28")
TEXTS = ["", " ", "a", "A", "a b ", "é", "12", "a%", "_", "𝄞a", "a" * 70 + "b", "a" * 70]
ADDRESSES = [{"city": "Oslo", "zip": 150}, {"city": "São Paulo", "zip": None}, {"city": None, "zip": None}, None]
PERSONS = [{"name": name, "age": age, "address": address}
           for name, age in (("Ann", 30), ("Ann", 41), ("Bo, Jr.", None), (None, 30), (None, None))
           for address in ADDRESSES]
ADDRESS = pyarrow.struct({"city": pyarrow.string(), "zip": pyarrow.int64()})
PERSON = pyarrow.struct({"name": pyarrow.string(), "age": pyarrow.int64(), "address": ADDRESS})
COMPOSITE_TYPES = """CREATE TYPE pg_temp.address AS (city text, zip bigint);
    CREATE TYPE pg_temp.person AS (name text, age bigint, address address)"""
# Each table also has `id`, which numbers its rows from 0.
COLUMNS = {
    "g": Column("int", pyarrow.int32(), [0, 1, 2, 3, 12]),
    "n": Column("int", pyarrow.int32(), [-5, 0, 1, 2, 9, 10, 90, 250]),
    "word": Column("text", pyarrow.string(), ["a", "b", "A", "ab", "z", "é"]),
    "small": Column("smallint", pyarrow.int16(), [0, 1, -1, 12, 181, 32767, -32767]),
    "i": Column("int", pyarrow.int32(), [0, 2, -7, 20000, 150000, 16777217, 2**31 - 1, 1 - 2**31]),
    "big": Column("bigint", pyarrow.int64(), [0, 1, -2, 12, 2**31, 2**53 + 1, 2**62, -2**62]),
    "price": Column("numeric(9, 2)", pyarrow.decimal128(9, 2), [decimal.Decimal(text) for text in PRICES]),
    "rate": Column("numeric(6, 4)", pyarrow.decimal128(6, 4), [decimal.Decimal(text) for text in RATES]),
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
    "person": Column("person", PERSON, PERSONS),
}
# These have the same JSON document. For Synod, both are text.
DOCUMENT_COLUMNS = {"doc": "jsonb", "raw": "text"}
# The columns that every table has.
PLAIN = ["g", "n", "word"]
TABLES = {
    "t": Table(36, "parquet", 3, list(COLUMNS)),
    "u": Table(24, "parquet", 3, list(COLUMNS)),
    "many": Table(140, "parquet", 7, PLAIN),
    "single": Table(1, "parquet", 1, PLAIN),
    "vacant": Table(0, "parquet", 1, PLAIN),
    "sheet": Table(12, "csv", 1, PLAIN),
    "diary": Table(24, "csv", 1, [*PLAIN, "d", "ts", "tz"]),
    "events": Table(24, "jsonl", 1, [*PLAIN, "d", "ts", "tz", "person"]),
    "notes": Table(24, "parquet", 2, [*PLAIN, "doc", "raw"]),
    "messages": Table(20, "documents", 1, [*PLAIN, "doc", "raw"]),
    "entries": Table(8, "documents", 1, [*PLAIN, "doc", "raw"]),
    "things": Table(16, "items", 1, [*PLAIN, "doc"]),
}
# The rows of a row group. They take their values from one pool.
RUN_ROWS = 4


def values(seed: int, name: str) -> dict[str, list[Any]]:
    table = TABLES[name]
    chance = random.Random(f"{seed} {name}")
    columns: dict[str, list[Any]] = {"id": list(range(table.rows))}
    columns |= {column: column_values(chance, table, column) for column in table.columns if column in COLUMNS}
    if "doc" in table.columns:
        documents = [document_of(chance, table, row) for row in rows_of(columns)]
        columns |= {column: documents for column in table.columns if column in DOCUMENT_COLUMNS}
    return columns


def column_values(chance: random.Random, table: Table, column: str) -> list[Any]:
    """Some runs of rows have few values, so that their statistics can mislead."""
    drawn: list[Any] = []
    while len(drawn) < table.rows:
        pool = chance.choices([*COLUMNS[column].values, None], k=chance.choice([1, 2, 20, 20]))
        drawn += chance.choices(pool, k=RUN_ROWS)
    if table.form in ("csv", "jsonl"):
        # The types of a text file follow from its values.
        drawn[0] = COLUMNS[column].values[0]
    return drawn[:table.rows]


def document_of(chance: random.Random, table: Table, row: dict[str, Any]) -> str | None:
    if table.form == "parquet" and chance.random() < 0.25:
        return chance.choice([None, random_documents.anything(chance), random_documents.anything(chance)])
    text = random_documents.document(chance, row)
    return random_documents.item_text(random_documents.as_item(text)) if table.form == "items" else text


def rows_of(columns: dict[str, list[Any]]) -> list[dict[str, Any]]:
    return [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]


def postgres_columns(name: str) -> str:
    """Only Parquet has integers of several widths."""
    table = TABLES[name]
    types = {column: known.postgres_type for column, known in COLUMNS.items()} | DOCUMENT_COLUMNS | {"id": "int"}
    if table.form != "parquet":
        types |= dict.fromkeys(("id", "g", "n"), "bigint")
    return ", ".join(f"{column} {types[column]}" for column in ("id", *table.columns))


def postgres_rows(seed: int, name: str) -> list[tuple[Any, ...]]:
    def as_tuples(value: Any) -> Any:
        return tuple(map(as_tuples, value.values())) if isinstance(value, dict) else value

    return [as_tuples(row) for row in rows_of(values(seed, name))]


def as_arrow(seed: int, name: str, has_rare_types: bool = False) -> Any:
    """Spark and DuckDB know neither nanoseconds nor dictionaries."""
    known = {column: its.arrow_type for column, its in COLUMNS.items()} | dict.fromkeys(DOCUMENT_COLUMNS, "string")
    types = {"id": pyarrow.int32()} | {column: known[column] for column in TABLES[name].columns}
    if "ns" in types and not has_rare_types:
        types |= {"ms": types["ts"], "ns": types["ts"], "tag": types["s"]}
    return pyarrow.table(values(seed, name), pyarrow.schema(types))


def write(seed: int, directory: pathlib.Path) -> None:
    """Writes each table of files into a directory of its name, and each other one into a file of its name."""
    for name, table in TABLES.items():
        rows = rows_of(values(seed, name))
        place = directory / "files" / name
        if table.form in ("parquet", "csv", "jsonl"):
            place.mkdir(parents=True)
        match table.form:
            case "parquet":
                write_parquet(as_arrow(seed, name, has_rare_types=name == "t"), table.files, place)
            case "csv":
                write_csv([spelled(row) for row in rows], place / "0.csv")
            case "jsonl":
                (place / "0.jsonl").write_text("".join(json.dumps(spelled(row)) + "\n" for row in rows))
            case "documents":
                (directory / name).write_text(json.dumps([row["doc"] for row in rows]))
            case "items":
                items = [random_documents.attribute(random_documents.as_item(row["doc"]))["M"] for row in rows]
                (directory / name).write_text(json.dumps(items))


def spelled(row: dict[str, Any]) -> dict[str, Any]:
    """Writes the times of a row in one of several forms of ISO 8601."""
    zone = datetime.timezone(datetime.timedelta(minutes=(0, 0, 120, -330)[row["id"] % 4]))

    def text_of(value: Any) -> Any:
        if isinstance(value, datetime.datetime):
            local = value.astimezone(zone) if value.tzinfo else value
            return local.isoformat("TT "[row["id"] % 3]).replace("+00:00", "Z")
        return value.isoformat() if isinstance(value, datetime.date) else value

    return {column: text_of(value) for column, value in row.items()}


def write_csv(rows: list[dict[str, Any]], path: pathlib.Path) -> None:
    with path.open("w", newline="") as file:
        writer = csv.DictWriter(file, list(rows[0]))
        writer.writeheader()
        writer.writerows(rows)


def write_parquet(rows: Any, files: int, place: pathlib.Path) -> None:
    """Only the first file has a page index, and the third has no statistics."""
    file_rows = len(rows) // files
    for file in range(files):
        pyarrow.parquet.write_table(rows.slice(file * file_rows, file_rows), place / f"{file}.parquet",
                                    row_group_size=RUN_ROWS, write_page_index=file == 0, write_statistics=file != 2)

"""Writes tables into the directory of the second argument. The first one names a function."""

import datetime
import decimal
import json
import math
import os
import pathlib
import sys

import deltalake
import pyarrow
import pyarrow.parquet


def write(path: str, columns: dict[str, object], **options: object) -> None:
    pathlib.Path(path).parent.mkdir(parents=True, exist_ok=True)
    pyarrow.parquet.write_table(pyarrow.table(columns), path, **options)


def patch(path: str, old: bytes, new: bytes) -> None:
    content = pathlib.Path(path).read_bytes()
    assert old in content
    pathlib.Path(path).write_bytes(content.replace(old, new))


def parquet() -> None:
    """Files whose metadata misleads."""
    volts = [12.5, 12.5, -math.nan, 12.5]
    write("nan.parquet", {"id": [1, 2, 3, 4], "volts": volts, "nested": [{"volts": it} for it in volts]},
          write_page_index=True)
    write("case/1.parquet", {"TOTAL": [5]})
    write("case/2.parquet", {"total": [7]})
    write("both.parquet", {"total": [5], "Total": [7]})
    write("nested/1.parquet", {"sale": [{"total": 5}]})
    write("nested/2.parquet", {"sale": [{"Total": 7}]})
    write("widths/1.parquet", {"n": pyarrow.array([0.5], pyarrow.float32()), "day": [datetime.date(9999, 12, 31)]})
    write("widths/2.parquet", {"n": [2**24 + 1], "day": [datetime.datetime(2025, 1, 1)]})
    far = [datetime.datetime(1, 1, 1), datetime.datetime(9999, 12, 31)]
    for has_schema in (False, True):
        write(f"int96/{has_schema}.parquet", {"at": far, "all": [far, far]}, use_deprecated_int96_timestamps=True,
              store_schema=has_schema)
    # In Thrift: the file's 5 rows before its one row group, and the 2 NULLs before the column's maximum.
    write("no-total.parquet", {"id": [1, 2, 3, 4, 5]})
    patch("no-total.parquet", b"\x16\x0a\x19\x1c", b"\x16\x00\x19\x1c")
    write("no-nulls.parquet", {"id": [1, None, None]})
    patch("no-nulls.parquet", b"\x16\x04\x28\x08", b"\x26\x04\x18\x08")


def delta() -> None:
    """A table with partitions, a checkpoint and a new column, and its rows as `deltalake` reads them."""
    regions = ["north", "a b/c=%20", None, "é"]
    rows = pyarrow.table({"region": regions * 5, "id": range(20),
                          "amount": [decimal.Decimal(it) / 4 for it in range(20)],
                          "at": [datetime.datetime(9999, 12, 31, tzinfo=datetime.UTC)] * 20})
    deltalake.write_deltalake("python", rows, partition_by="region")
    table = deltalake.DeltaTable("python")
    table.update({"amount": "amount + 1"}, predicate="id < 6")
    table.create_checkpoint()
    table.vacuum(0, dry_run=False, enforce_retention_duration=False)
    table.delete("id % 3 = 0")
    deltalake.write_deltalake("python", rows.append_column("note", [["new"] * 20]), mode="append", schema_mode="merge")
    os.remove(f"python/_delta_log/{0:020}.json")
    pathlib.Path("expected/python").mkdir(parents=True)
    pyarrow.parquet.write_table(deltalake.DeltaTable("python").to_pyarrow_table(), "expected/python/rows.parquet")
    for name in ("empty", "future"):
        deltalake.DeltaTable.create(name, rows.schema)
    protocol = {"minReaderVersion": 3, "minWriterVersion": 7, "readerFeatures": ["novel"], "writerFeatures": ["novel"]}
    pathlib.Path(f"future/_delta_log/{1:020}.json").write_text(json.dumps({"protocol": protocol}))
    for number in range(3):
        write(f"input/{number}.parquet", {"id": [number]})


os.makedirs(sys.argv[2])
os.chdir(sys.argv[2])
globals()[sys.argv[1]]()

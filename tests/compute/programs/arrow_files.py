"""Writes files of three people into a directory. Only the first is not NULL, but the arrays have values for all."""

import pathlib
import sys

import pyarrow as pa
import pyarrow.parquet as pq


def people(secret: str, is_nullable: bool) -> pa.Table:
    def struct(columns: dict[str, pa.Array], mask: pa.Array | None) -> pa.Array:
        fields = [pa.field(name, values.type, is_nullable) for name, values in columns.items()]
        return pa.StructArray.from_arrays(list(columns.values()), fields=fields, mask=mask)

    columns = {"email": pa.array(["shown", secret, secret]),
               "home": struct({"city": pa.array(["Rome", secret, secret])}, None),
               "tags": pa.array([["a"], [secret], [secret]])}
    return pa.table({"id": [1, 2, 3], "person": struct(columns, pa.array([False, True, True]))})


def main(directory: pathlib.Path, secret: str) -> None:
    masked = people(secret, is_nullable=True)
    with pa.ipc.new_file(directory / "masked.arrow", masked.schema) as writer:
        writer.write_table(masked)
    pq.write_table(people(secret, is_nullable=False), directory / "required.parquet")


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), sys.argv[2])

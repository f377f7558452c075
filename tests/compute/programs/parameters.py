"""Sends parameters without types to Synod and to PostgreSQL, and compares the responses. Takes the two URLs."""

import pathlib
import sys
from typing import Any

import psycopg

TEXT, BINARY = 0, 1
Values = list[bytes | None]

# PostgreSQL refuses these for a parameter whose type it cannot tell. Each has the statement that means the same there.
LENIENT = [
    ("SELECT id FROM sales WHERE $1 IS NULL OR id = $1", "SELECT id FROM sales WHERE id = $1", "2"),
    ("SELECT id FROM sales WHERE id = ANY(ARRAY[$1, $2])", "SELECT id FROM sales WHERE id IN ($1, $2)", "2 | 9"),
    ("SELECT min(day + $1) FROM sales", "SELECT min(day + $1::int) FROM sales", "2"),
    ("SELECT id FROM sales WHERE -id > -$1", "SELECT id FROM sales WHERE id < $1", "2"),
    ("SELECT max(CASE WHEN id > 1 THEN id * 45 ELSE a END) FROM sales, (SELECT $1 AS a) given",
     "SELECT max(CASE WHEN id > 1 THEN id * 45 ELSE $1 END) FROM sales", "0"),
    ("SELECT max(coalesce(quantity, a)) FROM sales, (VALUES ($1)) given (a)",
     "SELECT max(coalesce(quantity, $1)) FROM sales", "10"),
    ("WITH given AS (SELECT $1 AS a) SELECT id FROM sales UNION SELECT a FROM given ORDER BY 1",
     "SELECT id FROM sales UNION SELECT $1 ORDER BY 1", "10"),
]


def checked(result: Any) -> Any:
    if result.error_message:
        raise ValueError(result.error_message.decode())
    return result


def parameter_types(connection: Any, statement: str) -> list[int]:
    checked(connection.prepare(b"", statement.encode()))
    described = checked(connection.describe_prepared(b""))
    return [described.param_type(at) for at in range(described.nparams)]


def response(connection: Any, statement: str, values: Values, form: int) -> object:
    """The types of the parameters and of the columns, and the rows."""
    try:
        types = parameter_types(connection, statement)
        result = checked(connection.exec_prepared(b"", values, [form] * len(values), form))
    except ValueError as error:
        return error
    columns = range(result.nfields)
    rows = [[result.get_value(row, at) for at in columns] for row in range(result.ntuples)]
    return types, [result.ftype(at) for at in columns], rows


def in_binary(judge: Any, statement: str, values: Values) -> Values:
    """Lets PostgreSQL encode the values."""
    types = parameter_types(judge, statement)
    return [checked(judge.exec_params(b"SELECT $1", [value], [oid], result_format=BINARY)).get_value(0, 0)
            for value, oid in zip(values, types, strict=True)]


def main(synod_url: str, judge_url: str) -> None:
    lines = pathlib.Path(__file__).with_suffix(".sql").read_text().splitlines()[1:]
    cases = [(statement, statement, values) for statement, values in (line.split(" -- ") for line in lines)]
    many_ids = "{" + ",".join(map(str, range(-2, 60_000))) + "}"
    cases.append(("SELECT count(*) FROM sales WHERE id = ANY($1)",) * 2 + (many_ids,))
    differences = []
    with psycopg.connect(synod_url, autocommit=True) as synod, psycopg.connect(judge_url, autocommit=True) as judge:
        judge.execute("SET timezone = 'UTC'")
        for form in (TEXT, BINARY):
            for statement, equivalent, written in cases + LENIENT:
                values: Values = [None if value == "NULL" else value.encode() for value in written.split(" | ")]
                if form == BINARY:
                    values = in_binary(judge.pgconn, equivalent, values)
                found = response(synod.pgconn, statement, values, form)
                expected = response(judge.pgconn, equivalent, values, form)
                if found != expected:
                    differences.append(f"{statement} (format {form})\n  {found}\n  {expected}")
            # The second round runs in stages.
            synod.execute("SET datafusion.execution.target_partitions = 3")
        # These have no counterpart in PostgreSQL.
        for table, column in (("keys($1)", "version"), ("topic($1, binary => true)", '"offset"')):
            statement = f"SELECT key FROM {table} WHERE {column} > $2 LIMIT $3"
            assert parameter_types(synod.pgconn, statement) == [25, 20, 20], statement
    assert not differences, "\n".join(differences)


main(*sys.argv[1:])

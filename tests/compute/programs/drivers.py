"""PostgreSQL's drivers for Python. The arguments are a function's name and its own."""

import asyncio
import datetime
import decimal
import pathlib
import sys
from typing import Any

import asyncpg
import pandas
import psycopg
import sqlalchemy

VALUES = [True, -3, 2**40, 10**30, 0.1, decimal.Decimal("-0.0100"), "it's \\ $1; --", b"\0\xff", None, [1, None, 3],
          datetime.date(9999, 12, 31), datetime.time(9, 30, 0, 5), datetime.datetime(1, 1, 1),
          datetime.datetime(2025, 6, 1, tzinfo=datetime.timezone(datetime.timedelta(hours=2))),
          datetime.timedelta(days=-2, microseconds=5)]
ARRAYS: dict[str, list[Any]] = {
    "boolean": [True], "smallint": [1], "int": [2], "bigint": [2**40], "real": [0.5], "float8": [0.1], "text": ["a,b"],
    "bytea": [b"\0"], "date": [datetime.date(2025, 1, 2)], "time": [datetime.time(9, 30)],
    "numeric(9, 2)": [decimal.Decimal("1.50")], "timestamp": [datetime.datetime(2025, 1, 2)],
    "timestamptz": [datetime.datetime(2025, 1, 2, tzinfo=datetime.UTC)], "interval": [datetime.timedelta(days=1)]}


def response(connection: Any, statement: str, is_binary: bool) -> object:
    try:
        if statement.startswith("COPY"):
            with connection.cursor().copy(statement) as copy:
                return [bytes(message) for message in copy]
        result = connection.execute(statement, binary=is_binary).pgresult
    except psycopg.Error as error:
        return error.sqlstate, error.diag.statement_position if error.sqlstate == "42601" else None
    columns = [(result.fname(at), result.ftype(at), [result.get_value(row, at) for row in range(result.ntuples)])
               for at in range(result.nfields)]
    return result.command_status, columns


def parity(*urls: str) -> None:
    """Text goes through the simple protocol, and binary through the extended one."""
    differences = []
    for is_binary in (False, True):
        both = [psycopg.connect(it, autocommit=True, options="-c default_transaction_read_only=on") for it in urls]
        for statement in pathlib.Path(__file__).with_name("postgres.sql").read_text().splitlines():
            found, expected = ((response(it, statement, is_binary), it.info.transaction_status) for it in both)
            differences += [f"{statement}\n  {found}\n  {expected}"] * (found != expected)
    assert not differences, "\n".join(differences)


def parameters(url: str) -> None:
    connection = psycopg.connect(url)
    for value in VALUES:
        for placeholder in ("%t", "%b"):
            found = connection.execute(f"SELECT {placeholder}", [value], binary=placeholder == "%b").fetchone()
            assert found == (value,), (placeholder, value, found)
    texts = ["a,b", 'c"', "NULL"]
    assert connection.execute("SELECT %t::text[], %b", [texts, texts]).fetchone() == (texts, texts)
    assert connection.execute("SELECT value FROM generate_series(1, cardinality(ARRAY[7]))").fetchall() == [(1,)]
    series = "SELECT value FROM generate_series(1, 20000)"
    for number in range(3):
        found = connection.execute(f"{series} WHERE value = ANY(%s) AND value > %s ORDER BY 1 LIMIT %s",
                                   [[1, 2, 3], str(number), 1], prepare=True).fetchall()
        assert found == [(number + 1,)], found
    with connection.cursor("named") as cursor:
        assert sum(it for it, in cursor.execute(f"{series} WHERE value <= %s", [1000])) == 500500
    connection.commit()
    for statement, state in (("SELECT '" + "x" * 2**21 + "'", "54000"), (b"SELECT '\xff'", "22021")):
        try:
            connection.execute(statement)
            raise AssertionError(f"no {state}")
        except psycopg.Error as error:
            assert error.sqlstate == state, error
        connection.rollback()
    with connection.pipeline():
        cursors = [connection.execute("SELECT %s + 1", [it]) for it in range(5)]
    assert [it.fetchone()[0] for it in cursors] == [1, 2, 3, 4, 5]


def shop(url: str, query: str) -> None:
    """The cluster has the data of `test_postgres.py`, and the query ends with a comparison that lacks a number."""
    expected = [("Ann", "gold", 42)]
    assert psycopg.connect(url).execute(f"{query} %s", [10]).fetchall() == expected

    engine = sqlalchemy.create_engine(url.replace("postgresql:", "postgresql+psycopg:"))
    catalog = sqlalchemy.inspect(engine)
    assert (catalog.get_table_names(), sorted(catalog.get_view_names())) == (["customers"], ["orders", "salaries"])
    assert [(it["name"], str(it["type"])) for it in catalog.get_columns("customers")] == [
        ("id", "BIGINT"), ("name", "TEXT"), ("credit", "NUMERIC(9, 2)")]
    assert "topic('orders')" in catalog.get_view_definition("orders")
    assert sorted(pandas.read_sql_table("customers", engine)["name"]) == ["Ann", "Bob"]
    frame = pandas.read_sql(sqlalchemy.text(f"{query} :least"), engine, params={"least": 10})
    assert list(frame.itertuples(index=False)) == expected

    async def pooled() -> None:
        async with asyncpg.create_pool(url, min_size=1) as pool:
            assert [tuple(it) for it in await pool.fetch(f"{query} $1", 10)] == expected
            assert await pool.fetchval("SELECT $1::date + 1", datetime.date(2025, 1, 1)) == datetime.date(2025, 1, 2)
            for kind, items in ARRAYS.items():
                assert await pool.fetchval(f"SELECT $1::{kind}[]", [*items, None]) == [*items, None], kind
            assert await pool.fetchval("SELECT array_agg(id ORDER BY id) FROM customers") == [1, 2]

    asyncio.run(pooled())


globals()[sys.argv[1]](*sys.argv[2:])

"""Pages through a query with the client that the first argument names, and prints a line for each page.

`test_paging` describes the other arguments.
"""

import asyncio
import datetime
import itertools
import sys
from collections.abc import Iterable
from typing import Any

import adbc_driver_postgresql.dbapi
import asyncpg
import polars

CLIENT, URL, QUERY, SIZE = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
OFFSETS = itertools.count(0, SIZE)


def parameters(offset: int) -> tuple[Any, ...]:
    return [1, 2], datetime.date(2025, 1, 5), 0, SIZE, offset


def show(rows: Iterable[Iterable[object]]) -> bool:
    """Returns whether the page has rows."""
    line = " ".join(":".join(map(str, row)) for row in rows)
    if line:
        print(line)
    return bool(line)


async def with_asyncpg() -> None:
    connection = await asyncpg.connect(URL)
    while show(await connection.fetch(QUERY, *parameters(next(OFFSETS)))):
        pass
    await connection.close()


def with_adbc() -> None:
    with adbc_driver_postgresql.dbapi.connect(URL) as connection, connection.cursor() as cursor:
        while show(cursor.execute(QUERY, parameters(next(OFFSETS))).fetchall()):
            pass


def with_polars_and_adbc() -> None:
    def page(offset: int) -> Any:
        options = {"parameters": parameters(offset)}
        return polars.read_database_uri(QUERY, URL, engine="adbc", execute_options=options).rows()

    while show(page(next(OFFSETS))):
        pass


def with_polars() -> None:
    """Its default engine, ConnectorX, has no parameters, so the values are literals. Nor does it know `verify-full`."""
    def page(offset: int) -> Any:
        query = QUERY
        for number, literal in enumerate(["ARRAY[1, 2]", "DATE '2025-01-05'", 0, SIZE, offset], start=1):
            query = query.replace(f"${number}", str(literal))
        return polars.read_database_uri(query, URL.replace("verify-full", "require")).rows()

    while show(page(next(OFFSETS))):
        pass


if CLIENT == "asyncpg":
    asyncio.run(with_asyncpg())
else:
    {"adbc": with_adbc, "polars": with_polars, "polars-adbc": with_polars_and_adbc}[CLIENT]()

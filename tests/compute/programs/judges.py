"""PostgreSQL with the random tables, and DuckDB for the functions that PostgreSQL cannot express.

Neither gets a setting, except for the session's time zone, which Synod gets too.
"""

import re
from collections.abc import Iterator
from typing import Any

import duckdb

from tests.compute.programs.answers import Answer, Failure, Rows, ask, connect
from tests.compute.programs.drawn import Query
from tests.compute.programs.random_tables import COMPOSITE_TYPES, TABLES, as_arrow, postgres_columns, postgres_rows

# The first two alternatives skip texts, and the positions of columns in ORDER BY and GROUP BY.
INTEGER_LITERAL = re.compile(r"'[^']*'|BY \d+(?:, \d+| ASC| DESC| NULLS \w+)*|(?<![\w.$])(?<!\de-)(\d+)(?![\w.])")


class Judges:
    def __init__(self, seed: int, postgres_url: str, views: dict[str, str]) -> None:
        self.postgres = connect(postgres_url)
        self.postgres.execute(COMPOSITE_TYPES)
        self.postgres.execute("CREATE AGGREGATE pg_temp.sum_as_of_int(bigint) (sfunc = int8pl, stype = bigint)")
        for name in TABLES:
            self.load(seed, name)
        for name, text in views.items():
            self.postgres.execute(f"CREATE TEMPORARY VIEW {name} AS {text}")
        self.duckdb = duckdb.connect(config={"threads": 1})
        for name in ("t", "u"):
            self.duckdb.from_arrow(as_arrow(seed, name)).create(f"{name}_{seed}")

    def load(self, seed: int, name: str) -> None:
        table = f"{name}_{seed}"
        self.postgres.execute(f"CREATE TEMPORARY TABLE {table} ({postgres_columns(name)})")
        with self.postgres.cursor().copy(f"COPY {table} FROM STDIN") as copy:
            for row in postgres_rows(seed, name):
                copy.write_row(row)
        self.postgres.execute(f"ANALYZE {table}")

    def set_zone(self, zone: str) -> None:
        self.postgres.execute(f"SET TimeZone = '{zone}'")
        self.duckdb.execute(f"SET TimeZone = '{zone}'")

    def answer(self, query: Query) -> Answer:
        text = query.equivalent or query.text
        return self.ask_duckdb(text) if query.is_for_duckdb else ask(self.postgres, text, query.parameters)

    def answers_with_bigint_literals(self, query: Query) -> Iterator[Answer]:
        """PostgreSQL's answer if its integer literals were BIGINT, as Synod's are, wherever it accepts one.

        In Synod, such a literal does not make a sum NUMERIC. So there is a second answer, whose sums stay integers.
        """
        text = query.equivalent or query.text
        literals = [found for found in INTEGER_LITERAL.finditer(text) if found[1] and int(found[1]) < 2**31]
        for literal in reversed(literals):
            widened = f"{text[:literal.start()]}({literal[1]}::bigint){text[literal.end():]}"
            if self.postgres.pgconn.prepare(b"", widened.encode()).error_message == b"":
                text = widened
        yield ask(self.postgres, text, query.parameters)
        if "sum(" in text:
            yield ask(self.postgres, text.replace("sum(", "pg_temp.sum_as_of_int("), query.parameters)

    def ask_duckdb(self, text: str) -> Answer:
        """A failure is never about the data: DuckDB's errors say nothing about Synod's."""
        try:
            rows = self.duckdb.execute(text).fetchall()
        except duckdb.Error as error:
            return Failure("DuckDB", type(error).__name__)
        return Rows(None, [tuple(map(postgres_text, row)) for row in rows])


def postgres_text(value: Any) -> str | None:
    """DuckDB's queries return numbers, texts, booleans, and lists of numbers and words."""
    if isinstance(value, list):
        return "{" + ",".join(postgres_text(element) or "NULL" for element in value) + "}"
    if isinstance(value, bool):
        return "t" if value else "f"
    return None if value is None else str(value)

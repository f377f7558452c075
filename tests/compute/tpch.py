"""TPC-H: its tables as Parquet files, its queries, and their official answers."""

import dataclasses
import math
import pathlib
import re

from tests.compute.tools import BUILD, Rows, duckdb, programs
from tests.harness.checks import expect
from tests.harness.installs import built
from tests.harness.processes import output_of

TABLES = ("customer", "lineitem", "nation", "orders", "part", "partsupp", "region", "supplier")
# The scale factors for which DuckDB has the answers.
FACTORS = (0.01, 0.1, 1)
# `tpchgen-cli` writes the official data. The generator behind DuckDB's answers has other text in these columns.
RANDOM_TEXT = re.compile(r"_comment|_address")


@dataclasses.dataclass(frozen=True)
class Query:
    number: int
    text: str
    answer: Rows

    def over(self, directory: str) -> str:
        """The query for the files in a directory, whose name ends with a slash."""
        used = [table for table in TABLES if re.search(rf"\b{table}\b", self.text)]
        tables = ", ".join(f"{table} AS (SELECT * FROM '{directory}{table}.parquet')" for table in used)
        rest = re.sub(r"^\s*WITH\b", ",", self.text, flags=re.IGNORECASE)
        return f"WITH {tables} {rest}"

    def difference(self, rows: Rows) -> str | None:
        """How rows differ from the official answer."""
        if len(rows) != len(self.answer):
            return f"query {self.number} has {len(rows)} rows instead of {len(self.answer)}"
        for row, official in zip(rows, self.answer, strict=True):
            if len(row) != len(official) or not all(map(is_equal, row, official)):
                return f"query {self.number} has {row} instead of {official}"
        return None


def is_equal(value: str, official: str) -> bool:
    """Averages of decimals have six places, so fractions may differ by that much. Integers and text may not."""
    if value.strip() == official.strip().replace("NULL", ""):
        return True
    try:
        return math.isclose(float(value), float(official), rel_tol=1e-12, abs_tol=2e-6)
    except ValueError:
        return False


def factor_for(scale: float) -> float:
    return max((it for it in FACTORS if it <= scale), default=FACTORS[0])


def tables(factor: float) -> pathlib.Path:
    """The directory with one file for each table. It is generated once."""
    return built(BUILD / f"tpch-{factor}", [], lambda place: output_of([
        programs() / "tpchgen-cli", "parquet", f"--scale-factor={factor}", f"--output-dir={place}/tables"])) / "tables"


def queries(factor: float) -> list[Query]:
    """The answers are DuckDB's on the same files. They must equal its published ones, where those apply."""
    found = duckdb("SELECT query_nr, query, answer FROM tpch_queries() JOIN tpch_answers() USING (query_nr) "
                   f"WHERE scale_factor = {factor} ORDER BY query_nr")
    result = []
    for number, text, answer in found:
        published = Query(number, text, [line.split("|") for line in answer.splitlines()[1:]])
        rows = duckdb(published.over(f"{tables(factor)}/"))
        judged = [["" if value is None else str(value) for value in row] for row in rows]
        if not RANDOM_TEXT.search(text):
            expect(published.difference(judged) is None, f"in DuckDB, {published.difference(judged)}")
        result.append(Query(number, text, judged))
    return result

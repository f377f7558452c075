"""Makes a query of each subexpression of a query. The smallest one that is answered wrongly shows the fault."""

import itertools
import re

from tests.compute.programs.drawn import Query

TOKEN = re.compile(r"'[^']*'|\w*[(\[]|[)\],]")
SELECT_ITEM = re.compile(r"(?:SELECT (?:id, |a\.\w+, )?| AS [kv], )(.*?)(?= AS [kvw]\b)")
TABLE = re.compile(r"(?:FROM|JOIN) (\w+) ([abc])\b")
SUBQUERY = ("(SELECT", "(WITH")
COLUMN = re.compile(r"\b[abc]\.\w+")


def subexpressions(text: str) -> list[str]:
    """Calls, parentheses and items of select lists, the shortest first. Some are no valid SQL."""
    found, starts, lists = set(SELECT_ITEM.findall(text)), [], set()
    for token in TOKEN.finditer(text):
        if token[0].endswith(("(", "[")):
            starts.append(token.start())
        elif token[0] == "," and starts:
            lists.add(starts[-1])
        elif token[0] in (")", "]"):
            start = starts.pop()
            part = text[start:token.end()]
            # `(a, b)` after IN is no value.
            if start not in lists or not part.startswith("(") or part.startswith(SUBQUERY):
                found.add(part)
    return sorted(found, key=lambda part: (len(part), part))


def parts_of(query: Query) -> list[list[Query]]:
    """For each subexpression, the queries that compute it for all rows of its tables. PostgreSQL rejects some.

    The first query also returns the operands. An aggregate needs the second one.
    """
    tables = sorted(set(TABLE.findall(query.text)))
    parts = []
    for part in subexpressions(query.text):
        if re.search(r"\$\d", part) and query.parameters:
            continue
        if part.startswith(SUBQUERY):
            parts.append([Query(part[1:-1])])
            continue
        columns = sorted(set(COLUMN.findall(part)))
        aliases = sorted({column[0] for column in columns})
        choices = [[f"{table} {alias}" for table, its_alias in tables if its_alias == alias] for alias in aliases]
        for sources in itertools.product(*choices):
            rest = f"{part} AS v" + (f" FROM {' CROSS JOIN '.join(sources)}" if sources else "")
            operands = "".join(f"{column} AS {column.replace('.', '_')}, " for column in columns)
            parts.append([Query(f"SELECT {operands}{rest}"), Query(f"SELECT {rest}")])
    return parts

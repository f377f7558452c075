"""A query that a generator has drawn, and how to judge it."""

import dataclasses

# In place of a judge's text: the judge gets the text that Synod gets.
SAME = ""

# A call, or Synod's call and one that means the same for a judge.
Template = str | tuple[str, str]


@dataclasses.dataclass(frozen=True)
class Query:
    """`postgres` and `duckdb` are the texts for the judges. None means that a judge must not be asked."""

    text: str
    postgres: str | None = SAME
    duckdb: str | None = SAME
    # The values of $1, $2, ... A text is sent without a type.
    parameters: tuple[str | int, ...] = ()
    # Whether the order of the rows is part of the answer.
    is_ordered: bool = False

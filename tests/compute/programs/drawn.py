"""A query that a generator has drawn, and how to judge it."""

import dataclasses

# SQL that Synod and PostgreSQL share, or SQL that PostgreSQL lacks and SQL that means the same for the judge.
Template = str | tuple[str, str]


@dataclasses.dataclass(frozen=True)
class Query:
    text: str
    # The text for the judge, if PostgreSQL lacks a function or the syntax of `text`.
    equivalent: str | None = None
    is_for_duckdb: bool = False
    # The values of $1, $2, ... A text is sent without a type.
    parameters: tuple[str | int, ...] = ()
    # Whether the order of the rows is part of the answer.
    is_ordered: bool = False


def texts_of(template: Template) -> tuple[str, str]:
    """For Synod, and for the judge."""
    return (template, template) if isinstance(template, str) else template

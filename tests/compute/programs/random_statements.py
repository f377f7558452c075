"""Draws whole statements from templates. `random_functions.py` explains the notation."""

import dataclasses
import random
import re
from collections.abc import Sequence

from tests.compute.programs import clause_templates, json_templates, struct_templates
from tests.compute.programs.drawn import Query, Template, texts_of
from tests.compute.programs.random_functions import CALL, expand
from tests.compute.programs.random_queries import has_order

# Arguments over the columns that every table has.
OF_ALL_TABLES = {
    "k": ["0", "1", "2", "3", "10"], "sense": ["", "DESC", "NULLS FIRST", "DESC NULLS LAST"],
    "test": ["a.g <order> <k>", "a.id % 2 = 0", "a.n IS NULL", "a.word < 'b'", "a.n > a.g"],
}


def about_json(chance: random.Random) -> Query:
    return drawn(chance, json_templates.STATEMENTS, json_templates.ARGUMENTS)


def about_structs(chance: random.Random) -> Query:
    """Half of the queries name a field as `s['name']`, which PostgreSQL lacks."""
    query = drawn(chance, struct_templates.STATEMENTS, struct_templates.ARGUMENTS)
    if chance.random() < 0.5:
        return query
    subscripted = re.sub(r"\)\.(\w+)", r")['\1']", query.text)
    return dataclasses.replace(query, text=subscripted, equivalent=query.equivalent or query.text)


def about_clauses(chance: random.Random) -> Query:
    """A union has one type for all branches. PostgreSQL unites two at a time, and may round to REAL on the way."""
    query = drawn(chance, clause_templates.STATEMENTS, clause_templates.ARGUMENTS)
    if "SELECT a.f " not in query.text or re.search("INTERSECT|EXCEPT", query.text):
        return query
    return dataclasses.replace(query, equivalent=query.text.replace("SELECT a.r ", "SELECT a.r::float8 "))


def drawn(chance: random.Random, statements: Sequence[Template], arguments: dict[str, list[str]]) -> Query:
    templates = texts_of(chance.choice(statements))
    text, judged = expand(chance, templates, OF_ALL_TABLES | arguments)
    return Query(text, equivalent=None if judged == text else judged, is_ordered=has_order(templates[0]))


def judged_functions() -> set[str]:
    """The names that can stand before a parenthesis in Synod's queries. No answer shows a value of `random`."""
    texts = []
    for module in (clause_templates, json_templates, struct_templates):
        texts += [texts_of(template)[0] for template in module.STATEMENTS]
        texts += [text for choices in module.ARGUMENTS.values() for text in choices]
    return {name for text in texts for name in CALL.findall(text)} - {"random"}

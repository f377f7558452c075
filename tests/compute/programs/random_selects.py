"""Draws queries from PostgreSQL's grammar for SELECT, over all random tables and views.

The methods of `Grammar` are named after its rules. Values are small integers and short texts, so that what goes wrong
is the handling of rows. Every query has one right answer: whatever depends on an order gets an order over all columns.
"""

import dataclasses
import random
import re
from collections.abc import Callable
from typing import TypeVar

from tests.compute.programs.drawn import Query
from tests.compute.programs.table_names import of_seed

T = TypeVar("T")

INT, TEXT = "int", "text"
# Each table with its share of the draws. Joins of large ones would take long.
TABLES = {"t": 4, "u": 4, "many": 1, "single": 1, "vacant": 1, "sheet": 4, "messages": 2, "entries": 2, "things": 2}
# The columns of each table and view.
COLUMNS = {"id": INT, "g": INT, "n": INT, "word": TEXT}
VIEWS = ("view_a", "view_b", "view_c")
CONSTANTS = {INT: ["0", "1", "2", "3", "9", "10", "12", "90"], TEXT: ["a", "b", "A", "z"]}
COMPARISONS = ["=", "=", "=", "<>", "<", "<=", ">", ">="]
JOINS = ["JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"]
SET_OPERATIONS = ["UNION", "UNION ALL", "UNION ALL", "INTERSECT", "INTERSECT ALL", "EXCEPT", "EXCEPT ALL"]
DIRECTIONS = ["", "", " DESC", " NULLS FIRST", " DESC NULLS LAST"]


@dataclasses.dataclass(frozen=True)
class Value:
    text: str
    kind: str


@dataclasses.dataclass(frozen=True)
class Scope:
    """What an expression can name."""

    own: tuple[Value, ...] = ()
    # The columns of the enclosing queries.
    outer: tuple[Value, ...] = ()
    # The aliases of the tables in FROM, which stand for whole rows.
    tables: tuple[str, ...] = ()

    def inner(self) -> "Scope":
        return Scope(outer=self.own + self.outer)

    def joined(self, other: "Scope") -> "Scope":
        return Scope(self.own + other.own, self.outer, self.tables + other.tables)


@dataclasses.dataclass(frozen=True)
class Source:
    """An item of FROM."""

    text: str
    scope: Scope


@dataclasses.dataclass(frozen=True)
class Select:
    text: str
    is_ordered: bool = False


def query(chance: random.Random) -> Query:
    grammar = Grammar(chance, budget=chance.choice([1, 2, 2, 3, 3, 4]))
    select = grammar.select_statement(Scope(), grammar.columns())
    text, parameters = renumbered(select.text, grammar.parameters)
    return Query(text, parameters=parameters, is_ordered=select.is_ordered)


def renumbered(text: str, drawn: list[str | int]) -> tuple[str, tuple[str | int, ...]]:
    """Leaves out the parameters of expressions that were drawn, but not used."""
    used = list(dict.fromkeys(re.findall(r"\$\d+", text)))
    text = re.sub(r"\$\d+", lambda found: f"${used.index(found[0]) + 1}", text)
    return text, tuple(drawn[int(name[1:]) - 1] for name in used)


def target_list(values: list[str], columns: dict[str, str]) -> str:
    return ", ".join(f"{value} AS {name}" for value, name in zip(values, columns, strict=True))


def views(seed: int) -> dict[str, str]:
    """The text of each view. They are simple enough for every release, so that they can be compared."""
    chance = random.Random(f"{seed} views")
    table, other = chance.sample(["t", "u", "sheet", "messages", "things"], k=2)
    texts = [
        f"SELECT min(id) AS id, g, max(n) AS n, min(word) AS word FROM {table} GROUP BY g",
        f"SELECT id, g, n, word FROM {other} ORDER BY n{chance.choice(DIRECTIONS)}, id",
        f"SELECT l.id, r.g, r.n, l.word FROM {table} l {chance.choice(JOINS)} entries r ON l.g = r.id",
    ]
    return {f"{name}_{seed}": of_seed(text, seed) for name, text in zip(VIEWS, texts, strict=True)}


class Grammar:
    """Draws one statement. `budget` is the number of joins and subqueries that it may still have."""

    def __init__(self, chance: random.Random, budget: int) -> None:
        self.chance = chance
        self.budget = budget
        self.parameters: list[str | int] = []
        self.aliases = 0
        self.common_tables: list[tuple[str, dict[str, str]]] = []

    def happens(self, probability: float) -> bool:
        return self.chance.random() < probability

    def spends(self, probability: float) -> bool:
        """Decides on one more join or subquery."""
        if self.budget == 0 or not self.happens(probability):
            return False
        self.budget -= 1
        return True

    def one_of(self, *choices: Callable[[], T]) -> T:
        return self.chance.choice(choices)()

    def alias(self) -> str:
        self.aliases += 1
        return f"r{self.aliases}"

    def kind(self) -> str:
        return self.chance.choice([INT, INT, INT, TEXT])

    def columns(self) -> dict[str, str]:
        """Names and kinds for a select list. The names are those of the tables, so that they can be confused."""
        names = self.chance.sample([*COLUMNS, "v", "w"], k=self.chance.choice([1, 2, 2, 3]))
        return {name: self.kind() if position else INT for position, name in enumerate(names)}

    # --- Statements ---

    def select_statement(self, scope: Scope, columns: dict[str, str]) -> Select:
        """[WITH] select_clause [ORDER BY] [LIMIT]"""
        known = len(self.common_tables)
        with_clause = self.with_clause(scope) if self.spends(0.1) else ""
        if self.spends(0.15):
            body = self.sorted_subquery(scope, columns)
        elif self.happens(0.08):
            body = self.sorted_by_inputs(scope, columns)
        elif self.spends(0.08):
            body = self.ordered(self.regrouped(scope, columns), columns)
        elif self.spends(0.15):
            body = self.ordered(self.set_operation(scope, columns), columns)
        else:
            body = self.ordered(self.simple_select(scope, columns), columns)
        del self.common_tables[known:]
        return Select(with_clause + body.text, body.is_ordered)

    def with_clause(self, scope: Scope) -> str:
        name, columns = f"with_{self.alias()}", self.columns()
        select = self.select_statement(Scope(outer=scope.outer), columns)
        self.common_tables.append((name, columns))
        return f"WITH {name} AS ({select.text}) "

    def set_operation(self, scope: Scope, columns: dict[str, str]) -> str:
        left = self.simple_select(scope, columns)
        if self.happens(0.15):
            return f"{left} UNION ALL SELECT {', '.join(self.constant(kind) for kind in columns.values())}"
        right = self.select_statement(scope, columns).text
        return f"{left} {self.chance.choice(SET_OPERATIONS)} ({right})"

    def ordered(self, text: str, columns: dict[str, str]) -> Select:
        if not self.happens(0.3):
            return Select(text)
        limit = self.limit_clause() if self.happens(0.7) else ""
        return Select(f"{text} {self.sort_clause(len(columns))}{limit}", is_ordered=True)

    def sort_clause(self, width: int) -> str:
        positions = self.chance.sample(range(1, width + 1), k=width)
        return "ORDER BY " + ", ".join(f"{position}{self.chance.choice(DIRECTIONS)}" for position in positions)

    def limit_clause(self) -> str:
        count = self.chance.choice([0, 1, 1, 2, 3, 7])
        return self.one_of(
            lambda: f" LIMIT {count}",
            lambda: f" LIMIT {count} OFFSET {self.chance.choice([1, 2, 5])}",
            lambda: f" OFFSET {count}",
            lambda: f" FETCH FIRST {count} ROWS ONLY",
            lambda: f" LIMIT {self.parameter(str(count))}",
        )

    def sorted_subquery(self, scope: Scope, columns: dict[str, str]) -> Select:
        """The rows of a sorted subquery keep their order under a select list, a condition and a limit."""
        alias, inner_columns = self.alias(), self.columns()
        inner = f"{self.simple_select(scope, inner_columns)} {self.sort_clause(len(inner_columns))}"
        if self.happens(0.2):
            inner += self.limit_clause()
        rows = self.scope_of(alias, inner_columns, scope)
        rest = f"FROM ({inner}) {alias}{self.where_on(rows)}"
        if self.happens(0.15):
            calls = {INT: "count(*)", TEXT: f"string_agg({self.column(rows, TEXT)}, '-')"}
            return Select(f"SELECT {target_list([calls[kind] for kind in columns.values()], columns)} {rest}")
        values = [self.simple_value(rows, kind) for kind in columns.values()]
        if self.happens(0.2) and next(iter(columns.values())) == INT:
            values[0] = self.chance.choice(["row_number()", f"lag({self.column(rows, INT)})"]) + " OVER ()"
        limit = self.limit_clause() if self.happens(0.8) else ""
        return Select(f"SELECT {target_list(values, columns)} {rest}{limit}", is_ordered=True)

    def sorted_by_inputs(self, scope: Scope, columns: dict[str, str]) -> Select:
        """ORDER BY with expressions over columns, whose names the select list gives to other values."""
        source = self.from_list(scope)
        rows = source.scope
        values = [self.simple_value(rows, kind) for kind in columns.values()]
        key = self.scalar_subquery(rows, INT) if self.spends(0.4) else f"{self.column(rows, INT)} + 0"
        if len(rows.tables) == 1 and "SELECT" not in key:
            key = key.replace(f"{rows.tables[0]}.", "")
        order = f"ORDER BY {key}{self.chance.choice(DIRECTIONS)}, {self.total_order(rows)}"
        limit = self.limit_clause() if self.happens(0.7) else ""
        text = f"SELECT {target_list(values, columns)} FROM {source.text}{self.where_clause(rows)} {order}{limit}"
        return Select(text, is_ordered=True)

    def regrouped(self, scope: Scope, columns: dict[str, str]) -> str:
        """Groups rows again by `g`, which was unique before a step that repeats or adds values."""
        source = self.chance.choice([self.unnested, self.unnested, self.joined_groups])(self.alias(), scope)
        key, *others = source.scope.own
        keys = [key, *self.chance.sample(others, k=self.chance.choice([0, 1]))]
        groups = Scope((*keys, Value("count(*)", INT)) if self.happens(0.5) else (key,), scope.outer)
        values = [self.column(groups, kind) for kind in columns.values()]
        rest = f"{target_list(values, columns)} FROM {source.text}"
        if len(groups.own) == 1 and self.happens(0.5):
            return f"SELECT DISTINCT {rest}"
        return f"SELECT {rest} GROUP BY {', '.join(value.text for value in keys)}"

    def simple_select(self, scope: Scope, columns: dict[str, str]) -> str:
        """SELECT [DISTINCT] target_list FROM from_list [WHERE] [GROUP BY] [HAVING]"""
        source = self.from_list(scope)
        rows = source.scope
        rest = f"FROM {source.text}{self.where_clause(rows)}"
        form = self.chance.choices(["plain", "distinct", "grouped", "total", "window", "distinct on"],
                                   [8, 2, 5, 2, 2, 1])[0]
        if form in ("grouped", "total"):
            return self.grouped_select(rows, columns, rest, has_keys=form == "grouped")
        values = [self.value(rows, kind) for kind in columns.values()]
        if form == "window" and next(iter(columns.values())) == INT:
            values[0], window_clause = self.window_call(rows)
            rest += window_clause
        targets = target_list(values, columns)
        if form == "distinct on":
            key = self.column(rows, self.kind())
            first_rows = f"SELECT DISTINCT ON ({key}) {targets} {rest} ORDER BY {key}, {self.total_order(rows)}"
            return f"SELECT * FROM ({first_rows}) {self.alias()}"
        return f"SELECT {'DISTINCT ' if form == 'distinct' else ''}{targets} {rest}"

    def where_clause(self, rows: Scope) -> str:
        conditions = []
        if rows.outer and self.happens(0.8):
            conditions.append(self.correlation(rows))
        if self.happens(0.5):
            conditions.append(self.condition(rows))
        if len(rows.tables) > 1 and self.happens(0.15):
            conditions.append(f"{self.column(rows, INT)} = {self.column(rows, INT)}")
        return " WHERE " + self.chance.choice([" AND "] * 5 + [" OR "]).join(conditions) if conditions else ""

    def grouped_select(self, rows: Scope, columns: dict[str, str], rest: str, has_keys: bool) -> str:
        key_count = min(len(rows.own), self.chance.choice([1, 1, 2, 3])) if has_keys else 0
        keys = self.chance.sample(rows.own, k=key_count)
        aggregates = [Value(self.aggregate(rows, kind), kind) for kind in (INT, INT, TEXT)]
        groups = Scope((*keys, *aggregates), rows.outer)
        # A subquery may name the keys, but not the aggregates.
        keyed = Scope(tuple(keys), rows.outer)
        targets = []
        for name, kind in columns.items():
            value = self.scalar_subquery(keyed, kind) if self.spends(0.1) else self.simple_value(groups, kind)
            targets.append(f"{value} AS {name}")
        is_grouped = has_keys or any(aggregate.text in targets[0] for aggregate in aggregates)
        having = ""
        if not is_grouped or self.happens(0.25):
            having = f" HAVING {self.subquery_condition(keyed) if self.spends(0.2) else self.comparison(groups)}"
        return f"SELECT {', '.join(targets)} {rest}{self.group_clause(keys)}{having}"

    def group_clause(self, keys: list[Value]) -> str:
        if not keys:
            return ""
        listed = ", ".join(key.text for key in keys)
        special = [f"ROLLUP ({listed})", f"CUBE ({listed})", f"GROUPING SETS (({listed}), ({keys[0].text}), ())"]
        return f" GROUP BY {self.chance.choice(special) if self.happens(0.15) else listed}"

    # --- FROM ---

    def scope_of(self, alias: str, columns: dict[str, str], scope: Scope) -> Scope:
        return Scope(tuple(Value(f"{alias}.{name}", kind) for name, kind in columns.items()), scope.outer, (alias,))

    def from_list(self, scope: Scope) -> Source:
        source = self.table_reference(scope)
        while self.spends(0.3):
            join = self.chance.choices([self.qualified_join, self.cross_join, self.lateral_join, self.unnest_join],
                                       [6, 1, 3, 1])[0]
            source = join(source, scope)
        return source

    def table_reference(self, scope: Scope) -> Source:
        alias = self.alias()
        if self.common_tables and self.happens(0.6):
            name, columns = self.chance.choice(self.common_tables)
            return Source(f"{name} {alias}", self.scope_of(alias, columns, scope))
        if self.spends(0.2):
            columns = self.columns()
            select = self.select_statement(Scope(outer=scope.outer), columns)
            return Source(f"({select.text}) {alias}", self.scope_of(alias, columns, scope))
        if self.spends(0.07):
            return self.unnested(alias, scope)
        if self.spends(0.05):
            return self.using_join(alias, scope)
        if self.happens(0.05):
            return self.values_list(alias, scope)
        if self.happens(0.04):
            # The planner must assume that these rows differ from run to run.
            text = f"(SELECT * FROM {self.table()} WHERE random() < 2) {alias}"
            return Source(text, self.scope_of(alias, COLUMNS, scope))
        name = self.chance.choice(VIEWS) if self.happens(0.1) else self.table()
        return Source(f"{name} {alias}", self.scope_of(alias, COLUMNS, scope))

    def table(self) -> str:
        return self.chance.choices(list(TABLES), list(TABLES.values()))[0]

    def values_list(self, alias: str, scope: Scope) -> Source:
        later = [f"({self.constant(INT)}, {self.constant(TEXT)})" for _ in range(self.chance.randrange(4))]
        rows = ", ".join(["(2, 'a')", *later])
        return Source(f"(VALUES {rows}) {alias} (g, word)", self.scope_of(alias, {"g": INT, "word": TEXT}, scope))

    def unnested(self, alias: str, scope: Scope) -> Source:
        """Lists are collected, and unnested in a select list."""
        lists = self.alias()
        source = self.table_reference(Scope(outer=scope.outer))
        key, value = self.column(source.scope, INT), self.column(source.scope, INT)
        collected = f"SELECT {key} AS g, array_agg({value} ORDER BY {value}) AS ns FROM {source.text} GROUP BY 1"
        if self.happens(0.3):
            collected = f"SELECT DISTINCT {key} AS g, ARRAY[{value}, {key}, 1] AS ns FROM {source.text}"
        second = self.chance.choice(["1", "unnest(ns)", "unnest(ARRAY[1, 2])"])
        text = f"(SELECT g, unnest(ns) AS n, {second} AS v FROM ({collected}) {lists}) {alias}"
        return Source(text, self.scope_of(alias, {"g": INT, "n": INT, "v": INT}, scope))

    def joined_groups(self, alias: str, scope: Scope) -> Source:
        groups, rows = self.alias(), self.alias()
        sides = f"(SELECT g, max(n) AS n FROM {self.table()} GROUP BY g) {groups} {{}} {self.table()} {rows}"
        joined = f"{sides.format(self.chance.choice(JOINS))} ON {groups}.g = {rows}.g"
        text = f"(SELECT {groups}.g, {groups}.n, {rows}.n AS v FROM {joined}) {alias}"
        return Source(text, self.scope_of(alias, {"g": INT, "n": INT, "v": INT}, scope))

    def using_join(self, alias: str, scope: Scope) -> Source:
        left, right = self.alias(), self.alias()
        join = self.chance.choice(JOINS)
        sides = f"(SELECT g, n FROM {self.table()}) {left} {{}} (SELECT g, id FROM {self.table()}) {right}"
        joined = sides.format(join) + " USING (g)" if self.happens(0.7) else sides.format(f"NATURAL {join}")
        rows = self.scope_of(alias, {"g": INT, "n": INT, "id": INT}, scope)
        unqualified = Scope(tuple(Value(name, INT) for name in ("g", "g", "n", "id")), scope.outer)
        select_list = self.chance.choice(["g, n, id", "*"])
        return Source(f"(SELECT {select_list} FROM {joined}{self.where_on(unqualified)}) {alias}", rows)

    def where_on(self, rows: Scope) -> str:
        return f" WHERE {self.comparison(rows)}" if self.happens(0.4) else ""

    def qualified_join(self, left: Source, scope: Scope) -> Source:
        right = self.table_reference(scope)
        if self.spends(0.1):
            nested = self.qualified_join(right, scope)
            right = Source(f"({nested.text})", nested.scope)
        rows = left.scope.joined(right.scope)
        operator = self.chance.choice(["="] * 8 + ["<", "IS NOT DISTINCT FROM"])
        key = self.column(left.scope, INT)
        if self.happens(0.1):
            key += f" + {self.column(left.scope, INT)}"
        condition = f"({key} {operator} {self.column(right.scope, INT)})"
        if self.happens(0.15):
            kind = self.kind()
            condition += f" AND {self.column(left.scope, kind)} = {self.column(right.scope, kind)}"
        if self.happens(0.4):
            named = self.chance.choice([rows, left.scope, right.scope])
            condition += f" {self.chance.choice(['AND'] * 5 + ['OR'])} {self.condition(named)}"
        return Source(f"{left.text} {self.chance.choice(JOINS)} {right.text} ON {condition}", rows)

    def cross_join(self, left: Source, scope: Scope) -> Source:
        alias = self.alias()
        right = self.scope_of(alias, COLUMNS, scope)
        table = self.chance.choice(["entries", "single", "vacant"])
        return Source(f"{left.text} CROSS JOIN {table} {alias}", left.scope.joined(right))

    def lateral_join(self, left: Source, scope: Scope) -> Source:
        alias, columns = self.alias(), self.columns()
        select = self.select_statement(left.scope.inner(), columns)
        rows = left.scope.joined(self.scope_of(alias, columns, scope))
        join = self.chance.choice(["CROSS JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN"])
        condition = "" if join == "CROSS JOIN" else f" ON {'true' if self.happens(0.7) else self.comparison(rows)}"
        return Source(f"{left.text} {join} LATERAL ({select.text}) {alias}{condition}", rows)

    def unnest_join(self, left: Source, scope: Scope) -> Source:
        alias = self.alias()
        first, second = self.column(left.scope, INT), self.column(left.scope, INT)
        elements = self.chance.choice(["ARRAY[1, 2, NULL]", f"ARRAY[{first}, {second}]",
                                       f"CASE WHEN {first} > 1 THEN ARRAY[{second}] END"])
        join = self.chance.choice(["CROSS JOIN {}", "CROSS JOIN LATERAL {}", "LEFT JOIN {} ON true"])
        text = join.format(f"unnest({elements}) {alias} (v)")
        return Source(f"{left.text} {text}", left.scope.joined(self.scope_of(alias, {"v": INT}, scope)))

    # --- Expressions ---

    def parameter(self, value: str | int) -> str:
        self.parameters.append(value)
        return f"${len(self.parameters)}"

    def literal(self, kind: str) -> str:
        text = self.chance.choice(CONSTANTS[kind])
        return text if kind == INT else f"'{text}'"

    def constant(self, kind: str) -> str:
        """A literal or a parameter, with or without a type. Something beside it must have the type."""
        text = self.chance.choice(CONSTANTS[kind])
        form = self.chance.choices(["literal", "untyped", "null", "cast", "parameter", "typed parameter"],
                                   [10, 3, 1, 1, 2, 1])[0]
        if form == "parameter":
            return self.parameter(text)
        if form == "typed parameter":
            return self.parameter(int(text)) if kind == INT else f"CAST({self.parameter(text)} AS text)"
        texts = {"untyped": f"'{text}'", "null": "NULL", "cast": f"CAST('{text}' AS {kind})"}
        return texts.get(form) or self.literal(kind)

    def column(self, rows: Scope, kind: str) -> str:
        """A column of the query's own rows, or else an expression that has the type."""
        own = [value.text for value in rows.own if value.kind == kind]
        if own:
            return self.chance.choice(own)
        if rows.own and kind == TEXT:
            return f"CAST({self.chance.choice(rows.own).text} AS text)"
        return f"CAST({self.literal(kind)} AS {kind})"

    def visible(self, rows: Scope, kind: str) -> str:
        """A column of the query, or of an enclosing one."""
        if any(value.kind == kind for value in rows.outer) and self.happens(0.15):
            return self.column(Scope(rows.outer), kind)
        return self.column(rows, kind)

    def simple_value(self, rows: Scope, kind: str) -> str:
        """An expression without a subquery."""
        first = self.visible(rows, kind)
        if self.happens(0.6):
            return first
        return self.one_of(
            lambda: f"coalesce({first}, {self.constant(kind)})",
            lambda: f"nullif({first}, {self.constant(kind)})",
            lambda: f"greatest({first}, {self.constant(kind)})",
            lambda: f"CASE WHEN {self.comparison(rows)} THEN {first} ELSE {self.constant(kind)} END",
            lambda: f"CASE WHEN {first} IS NULL THEN {self.constant(kind)} ELSE {self.visible(rows, kind)} END",
            lambda: f"({first} {'+' if kind == INT else '||'} {self.visible(rows, kind)})",
            lambda: f"({first} {'-' if kind == INT else '||'} {self.literal(kind)})",
            lambda: f"CAST({self.literal(kind)} AS {kind})",
            lambda: f"({first} % 3)" if kind == INT else f"upper({first})",
        )

    def value(self, rows: Scope, kind: str) -> str:
        if self.spends(0.15):
            return self.scalar_subquery(rows, kind)
        if self.spends(0.08):
            test = self.subquery_condition(rows)
            return f"CASE {test} WHEN true THEN {self.column(rows, kind)} WHEN false THEN {self.literal(kind)} END"
        return self.simple_value(rows, kind)

    def aggregate(self, rows: Scope, kind: str) -> str:
        own = Scope(rows.own, tables=rows.tables)
        argument = self.column(own, kind) if self.happens(0.6) else self.value(own, kind)
        distinct = "DISTINCT " if self.happens(0.2) else ""
        calls = [f"min({argument})", f"max({distinct}{argument})"]
        if kind == INT:
            calls += [f"count({distinct}{argument})", f"sum({distinct}{argument})"]
            calls += ["count(*)", "count(*)"]
        if kind == INT and own.tables and self.happens(0.3):
            calls.append(f"count({distinct}{own.tables[-1]}{self.chance.choice(['', '.*', '.*', '.*'])})")
        call = self.chance.choice(calls)
        return f"{call} FILTER (WHERE {self.comparison(own)})" if self.happens(0.15) else call

    def total_order(self, rows: Scope) -> str:
        keys = [value.text for value in rows.own]
        return ", ".join(key + self.chance.choice(DIRECTIONS) for key in self.chance.sample(keys, k=len(keys)))

    def window_call(self, rows: Scope) -> tuple[str, str]:
        """The call, and the WINDOW clause that it needs."""
        partition = f"PARTITION BY {self.value(rows, self.kind())} " if self.happens(0.6) else ""
        window_clause = ""
        if self.happens(0.3):
            window_clause = f" WINDOW base AS ({partition})"
            partition = "base "
        argument = self.column(rows, INT)
        call = self.one_of(
            lambda: f"row_number() OVER ({partition}ORDER BY {self.total_order(rows)})",
            lambda: f"lag({argument}) OVER ({partition}ORDER BY {self.total_order(rows)})",
            lambda: f"rank() OVER ({partition}ORDER BY {argument}{self.chance.choice(DIRECTIONS)})",
            lambda: f"sum({self.value(rows, INT)}) OVER ({partition}ORDER BY {argument})",
            lambda: f"max({argument}) OVER ({partition}ORDER BY {self.column(rows, INT)})",
            lambda: f"count(*) OVER ({partition})",
        )
        return call, window_clause

    def comparison(self, rows: Scope) -> str:
        kind = self.kind()
        left = self.visible(rows, kind)
        negation = self.chance.choice(["", "NOT "])
        return self.one_of(
            lambda: f"{left} {self.chance.choice(COMPARISONS)} {self.constant(kind)}",
            lambda: f"{left} {self.chance.choice(COMPARISONS[3:])} {self.visible(rows, kind)}",
            lambda: f"coalesce({left}, {self.constant(kind)}) {self.chance.choice(COMPARISONS)} {self.constant(kind)}",
            lambda: f"{self.constant(kind)} {self.chance.choice(COMPARISONS)} {left}",
            lambda: f"{left} = {self.literal(kind)}",
            lambda: f"{left} IS {negation}NULL",
            lambda: f"{left} {negation}IN ({self.constant(kind)}, {self.constant(kind)})",
            lambda: f"({left} IS {negation}DISTINCT FROM {self.visible(rows, kind)})",
        )

    def correlation(self, rows: Scope) -> str:
        operator = self.chance.choice(["="] * 6 + ["<", ">=", "<>", "IS NOT DISTINCT FROM"])
        outer = self.column(Scope(rows.outer), INT)
        return self.one_of(
            *[lambda: f"({self.column(rows, INT)} {operator} {outer})"] * 6,
            lambda: f"({self.column(rows, INT)} + 1 {operator} coalesce({outer}, 1))",
            lambda: f"({outer} {operator} {self.literal(INT)})",
        )

    def condition(self, rows: Scope) -> str:
        test = self.subquery_condition(rows) if self.spends(0.5) else self.comparison(rows)
        if self.happens(0.25):
            test = f"({test} {self.chance.choice(['AND', 'OR'])} {self.condition(rows)})"
        if self.happens(0.15):
            test = self.chance.choice([f"NOT ({test})", f"(({test}) IS NOT TRUE)", f"(({test}) IS NULL)"])
        return test

    def subquery_condition(self, rows: Scope) -> str:
        kind = self.kind()
        left = self.simple_value(rows, kind)
        negation = self.chance.choice(["", "NOT "])
        operator = self.chance.choice(COMPARISONS)

        def subquery() -> str:
            scope = rows.inner() if self.happens(0.75) else Scope()
            return f"({self.select_statement(scope, {self.chance.choice(list(COLUMNS)): kind}).text})"

        return self.one_of(
            lambda: f"({negation}EXISTS {subquery()})",
            lambda: f"({left} {negation}IN {subquery()})",
            lambda: f"({left} {operator} {self.chance.choice(['ANY', 'ALL'])} {subquery()})",
            lambda: f"({left} {operator} {self.scalar_subquery(rows, kind)})",
        )

    def scalar_subquery(self, rows: Scope, kind: str) -> str:
        """It has at most one row."""
        scope = rows.inner() if self.happens(0.8) else Scope()
        columns = {self.chance.choice(list(COLUMNS)): kind}
        form = self.chance.choice(["total", "total", "first", "by key"])
        if form == "by key" and scope.outer:
            alias = self.alias()
            found = self.scope_of(alias, COLUMNS, scope)
            key = self.column(Scope(scope.outer), INT)
            return f"(SELECT {self.simple_value(found, kind)} FROM {self.table()} {alias} WHERE {alias}.id = {key})"
        if form == "first":
            return f"({self.simple_select(scope, columns)} {self.sort_clause(1)} LIMIT 1)"
        source = self.from_list(scope)
        rest = f"FROM {source.text}{self.where_clause(source.scope)}"
        return f"({self.grouped_select(source.scope, columns, rest, has_keys=False)})"

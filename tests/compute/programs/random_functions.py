"""Draws queries that call the functions of the engine.

A template is a call, which Synod and PostgreSQL get alike. Only if PostgreSQL lacks the function is it a pair of
Synod's call and one that means the same for the judge. `<k>` is one of `ARGUMENTS["k"]`, or what `random_queries.py`
makes of that name. Within a template, it is the same wherever it stands, and `<k2>` is another one.
"""

import random
import re

from tests.compute.programs import aggregate_templates, scalar_templates
from tests.compute.programs.drawn import Query, texts_of
from tests.compute.programs.random_queries import filled

DOCUMENTS = ("""'{"a": 1, "b": "x", "c": [1, "y", null, 2.5], "d": {"e": true}}'""", """'{"b": "é\\n", "a": -4}'""",
             """'{"a": "7", "c": [], "d": {"e": false}}'""", "'{}'")
ARGUMENTS = {
    "k": ["a.g", "(a.g - 2)", "(a.id % 7 - 3)", "(a.n % 4)", "2", "0", "(-1)"],
    "natural": ["a.g", "(a.id % 4)", "0", "2"], "count": ["(a.g + 1)", "(a.id % 3 + 1)", "1", "2", "3"],
    "exact": ["<int>", "<dec>"], "number": ["<exact>", "<float>"], "literal": ["0.29", "1.005", "2.5", "(-8.345)"],
    "mild": ["<k>", "a.n", "(a.n * 0.25)", "CAST(a.n AS REAL)", "CAST(a.n AS DECIMAL(9, 2))"],
    "finite": ["<mild>", "a.price", "a.i"], "share": ["(a.g % 3 - 1) * 0.75", "CAST(a.n % 4 * 0.25 AS REAL)", "0"],
    "positive": ["<count>", "(abs(<dec>) + 2)", "(abs(<float>) + 1)", "CAST(<count> AS REAL)"],
    "sample": ["<mild>", "<mild>", "(a.n + CAST(1700000000 AS FLOAT8))"],
    "fraction": ["0", "0.25", "0.3333333", "0.5", "0.9", "1"], "offset": ["0", "1", "2", "-1", "40", "NULL"],
    "ascii": ["CASE a.g WHEN 0 THEN 'a,b,,c' WHEN 1 THEN 'abcABC ab' WHEN 2 THEN 'x_y-1a%' WHEN 3 THEN 'a\\b' END",
              "a.tag", "'ab 12'"],
    "prose": ["'élan ÉCOLE-straße o''neil'", "('a' || chr(10) || 'b ab')", "(a.word || '1x ǆ')"],
    "string": ["<text>", "<text>", "<text>", "<ascii>", "<ascii>", "<prose>"],
    "part": ["'a'", "'ab'", "','", "''", "' '", "'é'", "a.word", "a.tag"],
    "bytes": ["CAST(a.s AS BYTEA)", "decode('00ff', 'hex')"],
    "like": ["'%'", "'_'", "'a%'", "'%b%'", "'%\\%'", "'%\\\\%'", "'%\\_%'", "a.word || '%'"],
    "escaped": ["'%#%'", "'%#_%'", "'a\\b'", "'%' || a.word || '#%'"],
    "solid": ["'a'", "'[ab]+'", "'\\d+'", "'\\\\'", "'(a)(b)?'", "'(x)|(a)'", "'_'", "'%'", "a.word"],
    "regex": ["<solid>", "<solid>", "''", "'.*'", "'^a$'", "'^(a|12)$'", "'^(.)(.*)$'", "'b|^$'", "('.' || '*')",
              "'a|ab'", "'a.b'", "'\\yab\\y'", "'\\bab'", "'a*'", "'\\w+'", "'[[:alpha:]]+'", "'a+?'"],
    "flags": ["'i'", "CASE WHEN a.b THEN 'i' END"],
    "replacement": ["'x'", "''", "'<\\&>'", "'\\\\'", "'\\1'", "'$1'", "'$$'", "a.word"],
    "picture": ["'999'", "'990.99'", "'FM999990.00'", "'9,999,999.99'", "'FM9G999G990D00'", "'0000'", "'S9990.9'",
                "'FM990.0%'", "'FM$999,990.00'", "'9999.99MI'", "'FM999.999'", "'999PR'"],
    "moment": ["<ts>", "<tz>"], "month": ["(a.id % 12 + 1)", "2"],
    "calendar": ["year", "quarter", "month", "week", "day", "dow", "isodow", "doy", "isoyear"],
    "clock": ["hour", "minute", "second", "milliseconds", "microseconds"], "field": ["<calendar>", "<clock>", "epoch"],
    "clockspan": ["(INTERVAL '50.25 seconds' * <k>)", "(INTERVAL '5 hours' * <k>)"],
    "span": ["<clockspan>", "(a.ns - TIMESTAMP '2025-01-01 00:00:00.25')", "(INTERVAL '1 month -1.5 seconds' * <k>)"],
    "element": ["a.g", "a.n", "CAST(2 AS INT)", "CAST(NULL AS INT)"], "start": ["(a.id % 6)", "1", "3"],
    "array": ["(ARRAY[<element>, <element2>, <element3>])",
              "(CASE WHEN a.b THEN ARRAY[a.g, <element>, a.g] WHEN NOT a.b THEN CAST(ARRAY[] AS INT[]) END)",
              "(CASE WHEN a.g > 1 THEN ARRAY[<element>] ELSE ARRAY[a.n, a.g] END)"],
    "index": ["<natural>", "<k>"],
    "vector": ["ARRAY[a.id + 0.5, 2.0]", "ARRAY[1.0, a.id * 0.25]"], "map": ["map(ARRAY['x', 'y'], ARRAY[a.g, a.n])"],
    "json": [f"(CASE a.g {' '.join(f'WHEN {g} THEN {text}' for g, text in enumerate(DOCUMENTS))} END)"],
    "key": ["'a'", "'b'", "'c'", "'z'", "a.word"], "position": ["0", "1", "2", "9"],
    "column": ["n", "f", "price", "s", "tag", "d", "tz", "b"], "textual": ["s", "tag"], "sense": ["ASC", "DESC"],
    "filter": ["", "", "FILTER (WHERE a.b)", "FILTER (WHERE a.n > <k>)"],
}
# What the clauses of an aggregate are without OVER, and with it.
IN_AGGREGATE = {"clauses": ["<filter>"], "strict": ["<filter>"],
                "sorted": ["ORDER BY a.id <sense>", "ORDER BY a.<column> <direction>, a.id"]}
IN_WINDOW = {
    "clauses": ["<filter> <peers>", "<filter> <ordered>"], "strict": ["<filter> <ordered>"], "sorted": [""],
    "distinct": [""], "partition": ["", "PARTITION BY a.g", "PARTITION BY a.b, a.id % 3"],
    "peers": ["OVER (<partition>)", "OVER (<partition> ORDER BY <sortable> <direction>)",
              "OVER (<partition> ORDER BY <sortable> <direction> GROUPS <bounds>)",
              "OVER (<partition> ORDER BY <finite> <direction> RANGE <bounds>)"],
    "ordered": ["OVER (<partition> ORDER BY a.id <sense>)", "OVER (<partition> ORDER BY a.id <sense> RANGE <bounds>)",
                *["OVER (<partition> ORDER BY <sortable> <direction>, a.id ROWS <bounds>)"] * 2],
    "sortable": ["a.<column>", "a.<column>", "a.g", "CAST(a.ts AS TIME)", "a.ns - TIMESTAMP '2025-01-01 00:00:00'"],
    "bounds": ["<n> PRECEDING", "CURRENT ROW", "BETWEEN <before> AND <after>", "BETWEEN <before> AND <after>",
               "BETWEEN UNBOUNDED PRECEDING AND <n> PRECEDING", "BETWEEN 7 PRECEDING AND <n> PRECEDING",
               "BETWEEN <n> FOLLOWING AND 7 FOLLOWING", "BETWEEN <n> FOLLOWING AND UNBOUNDED FOLLOWING"],
    "before": ["UNBOUNDED PRECEDING", "<n> PRECEDING", "CURRENT ROW"],
    "after": ["UNBOUNDED FOLLOWING", "<n> FOLLOWING", "CURRENT ROW"],
}
# `{0}` and `{1}` are two calls.
OF_ROWS = [*["SELECT id, {0} AS v, {1} AS w FROM {table} a"] * 4,
           "SELECT id, v, w FROM (SELECT id, {0} AS v, {1} AS w FROM {table} a) b WHERE v IS NOT NULL"]
OF_GROUPS = [
    "SELECT {0} AS v, {1} AS w FROM {table} a", "SELECT {0} AS v, {1} AS w FROM {table} a WHERE a.id + 1 = 0",
    *["SELECT a.g, {0} AS v, {1} AS w FROM {table} a GROUP BY a.g"] * 2,
    "SELECT a.b, {0} AS v FROM {table} a GROUP BY 1",
    "SELECT a.id % 12 AS k, {0} AS v, {1} AS w FROM {table} a GROUP BY 1",
    "SELECT grouping(a.word, a.n) AS k, a.word, a.n, {0} AS v FROM {table} a GROUP BY ROLLUP (a.word, a.n)",
]
# How often a kind of query is drawn, its judge, its calls, its forms, and its further arguments.
KINDS = [
    (50, "postgres", scalar_templates.FOR_POSTGRES, OF_ROWS, {}),
    (6, "duckdb", scalar_templates.FOR_DUCKDB, OF_ROWS, {}),
    (20, "postgres", aggregate_templates.AGGREGATES, OF_GROUPS, IN_AGGREGATE),
    (1, "duckdb", aggregate_templates.AGGREGATES_FOR_DUCKDB, OF_GROUPS, IN_AGGREGATE),
    (19, "postgres", aggregate_templates.WINDOWS, OF_ROWS, IN_WINDOW),
    (4, "duckdb", aggregate_templates.WINDOWS_FOR_DUCKDB, OF_ROWS, IN_WINDOW),
]
# The other names of the functions in the templates. Most of those of arrays also begin with `list_`.
ALIASES = {
    "array_append": ["array_push_back", "list_push_back"], "array_prepend": ["array_push_front", "list_push_front"],
    "array_element": ["array_extract", "list_extract"], "array_has": ["array_contains", "list_contains"],
    "array_has_any": ["arrays_overlap"], "array_position": ["array_indexof", "list_indexof"],
    "array_to_string": ["array_join", "list_join"], "arrays_zip": ["list_zip"], "avg": ["mean"], "btrim": ["trim"],
    "character_length": ["char_length", "length"], "covar_samp": ["covar"], "date_part": ["datepart"],
    "date_trunc": ["datetrunc"], "empty": ["array_empty", "list_empty"], "inner_product": ["dot_product"],
    "json_length": ["json_len"],
    "make_array": ["make_list"], "map_extract": ["element_at"], "nvl": ["ifnull"], "power": ["pow"],
    "stddev": ["stddev_samp"], "string_to_array": ["string_to_list"], "strpos": ["instr"], "struct": ["row"],
    "substr_index": ["substring_index"], "to_char": ["date_format"], "var_pop": ["var_population"],
    "var_samp": ["var", "var_sample"],
}
RENAMED_SHARE = 0.3
CALL = re.compile(r"\b(\w+)\(")


def names_of(function: str) -> list[str]:
    has_twin = function.startswith("array_") and function not in ("array_agg", "array_min")
    twins = [function.replace("array_", "list_")] if has_twin else []
    return [function, *twins, *ALIASES.get(function, [])]


def judged_functions() -> set[str]:
    """The names that can stand before a parenthesis in Synod's queries."""
    texts = [texts_of(template)[0] for _, _, templates, _, _ in KINDS for template in templates]
    texts += OF_GROUPS + [text for choices in ARGUMENTS.values() for text in choices]
    return {name for text in texts for function in CALL.findall(text) for name in names_of(function)}


def expand(chance: random.Random, texts: tuple[str, ...], arguments: dict[str, list[str]]) -> list[str]:
    """Fills the same arguments into all texts."""
    drawn: dict[str, str] = {}

    def argument(place: re.Match[str]) -> str:
        name = place[1]
        if place[0] in drawn:
            return drawn[place[0]]
        if name in arguments:
            (drawn[place[0]],) = expand(chance, (chance.choice(arguments[name]),), arguments)
        else:
            drawn[place[0]] = filled(chance, f"<{name}>", "a", 0)
        return drawn[place[0]]

    return [re.sub(r"<([a-z]+)\d?>", argument, text) for text in texts]


def query(chance: random.Random) -> Query:
    ((_, judge, templates, forms, arguments),) = chance.choices(KINDS, [kind[0] for kind in KINDS])
    own_calls, judged_calls = [], []
    for template in chance.choices(templates, k=2):
        own, judged = texts_of(template)
        if chance.random() < RENAMED_SHARE:
            own = CALL.sub(lambda call: chance.choice(names_of(call[1])) + "(", own)
        own, judged = expand(chance, (own, judged), ARGUMENTS | arguments)
        own_calls.append(own)
        judged_calls.append(judged)
    form, table = chance.choice(forms), chance.choice("tu")
    text, judged = (form.format(*calls, table=table) for calls in (own_calls, judged_calls))
    return Query(text, equivalent=None if judged == text else judged, is_for_duckdb=judge == "duckdb")

"""Draws expressions with awkward values, in fixed forms of queries over the tables `t` and `u`.

In a template, `<int>` is a random expression of that type, and `<op>` one of `WORDS`. Some subexpressions have no
parentheses, so the precedence of the operators decides what they mean.
"""

import random
import re

from tests.compute.programs.drawn import Query

ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata", "Australia/Lord_Howe", "America/Sao_Paulo"]
# The columns whose products overflow are rare.
COLUMNS = {"int": [*["id", "g", "n"] * 2, "small", "i", "big"], "dec": [*["price", "rate"] * 5, "huge"],
           "float": ["f", "r"], "text": ["s", "tag"], "bool": ["b"], "date": ["d"], "ts": ["ts", "ms", "ns"],
           "tz": ["tz"]}
# What `<value>` is.
KINDS = [*COLUMNS, "int", "dec", "dec", "dec", "text"]
BARE_SHARE = 0.15
TIMES = ["0001-01-03 00:00:00", "1582-10-10 12:00:00", "1899-12-31 23:59:59.999999", "1969-12-31 23:59:59.5",
         "1970-01-01 00:00:00", "2018-11-04 00:30:00", "2024-02-29 23:00:00", "2024-12-30 00:00:00.000001",
         "2025-01-31 00:00:00", "2025-03-29 01:30:00", "2025-03-30 02:30:00", "2025-05-31 22:30:00",
         "2025-10-26 00:30:00", "2025-10-26 02:30:00", "2025-11-02 01:30:00", "2262-07-01 12:00:00",
         "9999-07-01 22:30:00", "9999-12-31 00:00:00"]
WORDS = {
    "op": ["=", "<>", "<", "<=", ">", ">=", "IS DISTINCT FROM", "IS NOT DISTINCT FROM"],
    "order": ["=", "<>", "<", ">="], "not": ["", "NOT"], "sign": ["+", "-"], "math": ["+", "-", "*"],
    "n": ["1", "2", "3", "7"], "and": ["AND", "OR"], "any": ["ANY", "ALL"], "min": ["min", "max"],
    "distinct": ["", "", "DISTINCT"], "zone": [*ZONES, "CET", "EST"], "time": TIMES,
    "day": [time[:10] for time in TIMES], "places": ["0", "1", "2", "2", "4", "-1"],
    "decimal": ["NUMERIC", "NUMERIC", "DECIMAL", "NUMERIC(38, 1)", "NUMERIC(30, 2)", "DECIMAL(24, 4)", "NUMERIC(25)"],
    "double": ["FLOAT", "FLOAT8", "DOUBLE PRECISION", "REAL", "FLOAT(24)", "FLOAT(53)"],
    "integer": ["BIGINT", "BIGINT", "INT"], "whole": ["round", "floor", "ceil", "trunc", "abs", "sign"],
    "unit": ["second", "minute", "hour", "day", "week", "month", "quarter", "year"],
    "part": ["year", "quarter", "month", "week", "day", "dow", "isodow", "doy", "isoyear", "hour", "minute"],
    "span": [f"INTERVAL '{it}'" for it in ("1 day", "24 hours", "1 month", "90 minutes", "1 year 2 days", "400 years")],
    "direction": ["ASC NULLS LAST", "DESC NULLS FIRST", "ASC NULLS FIRST", "DESC NULLS LAST"],
    "join": ["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"], "table": ["t", "u"],
    "set": ["UNION", "UNION ALL", "INTERSECT", "INTERSECT ALL", "EXCEPT", "EXCEPT ALL"],
    "frame": ["", "ROWS BETWEEN 2 PRECEDING AND CURRENT ROW", "ROWS BETWEEN 1 FOLLOWING AND 3 FOLLOWING",
              "ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING"],
}
LITERALS = {
    "int": ["0", "1", "2", "(-1)", "-2", "100", "12", "20000", "2147483647"],
    "dec": ["0.15", "1.1", "0.1", "12.50", "100.0", "1.005", "(-8.345)", "-2.5", ".5", "3.", "1e3", "1.5e-3", "0.0",
            "0.30000000000000004", "12345678901234567890", "CAST('-0.001' AS DECIMAL(6, 3))", "'1.25'::numeric"],
    "float": [f"CAST('{it}' AS FLOAT8)" for it in ("0", "12.5", "-1e-20", "NaN", "Infinity", "1e18")],
    "text": ["''", "'a'", "'A'", "'é'", "'12'", "'a%'", "'%'"], "bool": ["true", "false"], "date": ["DATE '<day>'"],
    "ts": ["TIMESTAMP '<time>'"], "tz": ["TIMESTAMPTZ '<time>'", "TIMESTAMPTZ '<time>+05:30'"],
}
# Types whose values can be compared. In one template, `<x>` and `<y>` are of one family.
FAMILIES = [["int"], ["int", "dec"], ["dec"], ["float"], ["float", "int", "dec"], ["text"], ["date", "ts", "tz"],
            ["ts", "tz"]]
OF_ANY_TYPE = ["coalesce(<same>, <same>)", "nullif(<same>, <same>)", "CASE WHEN <bool> THEN <same> ELSE <same> END",
               "CASE <x> WHEN <y> THEN <same> END", "greatest(<same>, <same>)", "least(<same>, <same>)"]
EXPRESSIONS = {
    "int": ["<int> <math> <int>", "<int> <sign> <int> * <n>", "- <int>", "abs(<int>)", "<int> % <n>", "<int> / <n>",
            "<int> / nullif(<int>, 0)", "<int> / <int>", "mod(<int>, <n>)", "length(<text>)", "<date> - <date>",
            "CAST(extract(<part> FROM <ts>) AS INT)", "CAST(<dec> AS <integer>)", "CAST(<float> AS BIGINT)",
            "strpos(<text>, <text>)", "CAST(extract(day FROM <ts> - <ts>) AS INT)", "<int> & <int> <sign> <n>",
            "<int> | <int> & <n>", "<int> # <n> * <n>", "CAST(<bool> AS INT)"],
    "dec": [*["<dec> <math> <dec>", "<dec> <math> <int>", "round(<dec>, <places>)", "<dec> / nullif(<dec>, 0)"] * 2,
            "<int> <math> <dec>", "<dec> <sign> <dec> * <dec>", "- <dec>", "<whole>(<dec>)", "trunc(<dec>, <places>)",
            "CAST(<dec> AS <decimal>)", "CAST(<int> AS <decimal>)", "<dec>::<decimal>", "CAST(<float> AS <decimal>)",
            "<dec> % <n>", "mod(<dec>, 0.75)", "<dec> / <n>", "<int> / <n>.0", "<dec> / <dec>", "<dec> ^ 2",
            "100.0 * <int> / nullif(<int>, 0)", "<int>::numeric / <n>", "round(<dec> / <n>, <places>)",
            "sqrt(abs(<dec>))", "round(<int>, <places>)", "extract(<part> FROM <ts>)", "extract(<part> FROM <tz>)",
            "extract(epoch FROM <ts> - <ts>)", "coalesce(<dec>, <int>)", "CASE WHEN <bool> THEN <int> ELSE <dec> END",
            "CASE WHEN <g> <> 0 THEN <dec> / <g> END", "CAST(CAST(<dec> AS TEXT) AS <decimal>)"],
    "float": ["<float> <math> <float>", "<float> * <int>", "<float> <math> <dec>", "<float> / <n>", "- <float>",
              "<float> / nullif(<float>, 0)", "<float> / <float>", "<whole>(<float>)", "CAST(<int> AS <double>)",
              "CAST(<dec> AS <double>)", "<float>::<double>", "sqrt(abs(<float>))", "<int> ^ <n>", "- <g> ^ 2",
              "<n> * <g> ^ <n> ^ 2", "-2 ^ <g>", "<float> ^ 2", "coalesce(<dec>, <float>)", "date_part('epoch', <tz>)",
              "date_part('epoch', <ts> - <ts>)"],
    "text": ["<text> || <text>", "concat(<text>, <value>)", "substr(<text>, <n> - 2, <n>)", "trim(<text>)",
             "replace(<text>, <text>, 'x')", "left(<text>, <n> - 3)", "right(<text>, <n> - 3)", "reverse(<text>)",
             "split_part(<text>, ' ', <n>)", "lpad(<text>, <n>, 'é')", "upper(<text>)", "lower(<text>)",
             *["CAST(<value> AS TEXT)"] * 4, "<text> || <value>", "<text> || <int> <math> <n>",
             "CAST(<ts> - <ts> AS TEXT)", "CAST(<span> * <g> AS TEXT)", "CAST(age(<ts>, <ts>) AS TEXT)",
             "CAST(<text> AS VARCHAR(<n>))", "CAST(<text> AS CHAR(<n>))"],
    "bool": [*["<x> <op> <y>"] * 6, "<bool> <and> <bool>", "<bool> <and> <bool>", "NOT <bool>", "<x> IS <not> NULL",
             "<x> <not> BETWEEN <y> AND <y>", "<x> <not> IN (<y>, <y>)", "<x> <not> IN (<c>, <c>, <c>, <c>)",
             "<x> <not> IN (<c>, NULL)", "<text> <not> LIKE <text>", "<text> ILIKE '%a_'", "<bool> IS <not> TRUE",
             "<ts> - <ts> <op> <span>", "<ts> <op> '<time>'", "<tz> <op> '<time>'", "<dec> <op> 12.5", "<x> <op> <c>",
             "<x> <order> <y> IS <not> TRUE", "<bool> = <bool> IS <not> NULL", "<text> || <text> <not> LIKE <text>",
             "<text> || <text> ~ 'a$'", "<int> <math> <n> <not> IN (<int>, <dec>)", "<dec> * 1.1 <op> <dec>",
             "<x> <not> BETWEEN <y> AND <y> AND <bool>", "<x> <order> <y> IS <not> NULL",
             "<bool> <and> <not> <x> <op> <y> <and> <bool>", "(<x>, <int>) <order> (<y>, <int>)",
             "(<x>, <int>) <not> IN ((<y>, <n>), (<c>, <int>))", "<g> <op> <n> <and> <g> <op> <n>",
             "<g> <not> IN (<n>, <n>, <n>, <int>) <and> <g> <not> IN (<n>, <n>, 0, 12)"],
    "date": ["CAST(<ts> AS DATE)", "CAST(<tz> AS DATE)", "<date> <sign> <n>"],
    "ts": ["<ts> <sign> <span>", "<date> <sign> <span>", "date_trunc('<unit>', <ts>)",
           "CAST(<tz> AS TIMESTAMP)", "<tz> AT TIME ZONE '<zone>'", "coalesce(<date>, <ts>)", "<ts> + <span> * <n>",
           "<date> + CAST(<ts> AS TIME)", "CAST(<ts> AS TIMESTAMP(0))", "CAST(<ts> AS TIMESTAMP(3))",
           "<tz> AT TIME ZONE '<zone>' + <span>"],
    "tz": ["<tz> <sign> <span>", "date_trunc('<unit>', <tz>)", "CAST(<ts> AS TIMESTAMPTZ)", "coalesce(<ts>, <tz>)",
           "CAST(<date> AS TIMESTAMPTZ)", "<ts> AT TIME ZONE '<zone>'", "to_timestamp(<int> % 100000000000)",
           "date_trunc('<unit>', <date>)"],
}
# With negative floats, the order of the rows would decide how much of a sum cancels.
AGGREGATES = ["count(*)", "count(<distinct> <x>)", "<min>(<x>)", "<min>(<x>)", "sum(<distinct> <int>)", "sum(<dec>)",
              "sum(abs(<float>))", "avg(<int>)", "avg(<dec>)", "bool_and(<bool>)", "count(*) FILTER (WHERE <bool>)",
              "sum(<int>) FILTER (WHERE <bool>)"]
RATIOS = ["sum(<int>) / nullif(sum(<int>), 0)", "sum(<dec>) / nullif(sum(<int>), 0)", "sum(<int>) / count(*)",
          "round(100.0 * count(*) FILTER (WHERE <bool>) / count(*), <places>)", "round(avg(<dec>), <places>)",
          "count(*) / sum(count(*)) OVER ()", "sum(<dec>) / nullif(sum(sum(<dec>)) OVER (), 0)", "avg(<int>) * 1.19",
          "sum(CASE WHEN <bool> THEN <int> ELSE 0 END) / count(*)", "sum(<int>)::<decimal> / count(*)",
          "CAST(sum(<dec>) AS TEXT)", "CAST(avg(<int>) AS <integer>)", "sum(<int>)::<double> / count(*)"]
# `[b ...]` has the columns of the table b, and `[ab ...]` those of both. Elsewhere they are those of a.
QUERIES = [
    *["SELECT id, <value> AS v, <value> AS w FROM <table> a", "SELECT id FROM <table> a WHERE <bool>"] * 4,
    *["SELECT id, <dec> AS v FROM <table> a", "SELECT g, <ratio> AS v, <ratio> AS w FROM <table> a GROUP BY g"] * 3,
    "SELECT id, <int> <math> <int> AS v FROM <table> a WHERE <bool>",
    "SELECT <ratio> AS v FROM <table> a",
    *["SELECT <x> AS v FROM <table> a <set> SELECT <y> FROM <table> a <set> SELECT <z> FROM <table> a"] * 2,
    "SELECT <c> AS v <set> SELECT <x> FROM <table> a <set> SELECT <z> FROM <table> a",
    "SELECT <x> AS v FROM <table> a UNION ALL SELECT NULL UNION ALL SELECT <c> UNION ALL SELECT <z> FROM <table> a",
    "SELECT <aggregate> AS v, <aggregate> AS w FROM <table> a WHERE <bool>",
    "SELECT <aggregate> AS v FROM <table> a",
    "SELECT <value> AS k, <aggregate> AS v, <aggregate> AS w FROM <table> a GROUP BY 1",
    "SELECT g, b, <aggregate> AS v FROM <table> a GROUP BY ROLLUP (g, b) HAVING count(*) > <n>",
    "SELECT DISTINCT <value> AS v FROM <table> a",
    "SELECT id, <value> AS v FROM <table> a WHERE <bool> ORDER BY v <direction>, id LIMIT <n> OFFSET <n>",
    "SELECT id, <aggregate> OVER (PARTITION BY <value> ORDER BY id <frame>) AS v FROM <table> a",
    "SELECT id, rank() OVER (ORDER BY <x> <direction>) AS v, lag(<y>) OVER (ORDER BY id) AS w FROM <table> a",
    "SELECT id, array_agg(id) OVER (ORDER BY <x>, id) AS v, "
    "rank() OVER (ORDER BY <x> DESC, id DESC) AS w FROM <table> a",
    "SELECT id, rank() OVER (ORDER BY id DESC) AS v, lead(<x>) OVER (ORDER BY id) AS w FROM <table> a",
    "SELECT id, rank() OVER (ORDER BY id DESC) AS v, <aggregate> OVER (ORDER BY id <frame>) AS w FROM <table> a",
    "SELECT string_agg(s, '-' ORDER BY <bool>, id) AS v FROM <table> a",
    "SELECT id FROM <table> a ORDER BY <bool> <direction>, <value> <direction>, id LIMIT <n>",
    "SELECT id, rank() OVER (PARTITION BY <bool> ORDER BY <bool> <direction>) AS v FROM <table> a",
    "SELECT DISTINCT ON (g) g, id FROM <table> a ORDER BY g, <bool> <direction>, id",
    "SELECT a.id, b.id AS other FROM <table> a <join> <table> b ON <x> = [b <y>]",
    "SELECT a.id, b.id AS other FROM t a <join> u b ON a.g = b.g AND [ab <bool>] WHERE [ab <bool>]",
    "SELECT i, count(a.i) AS v, count(c.id) AS w FROM t a <join> u b USING (i) <join> t c USING (i) GROUP BY i",
    "SELECT * FROM (SELECT <x> AS k, id FROM t a) z <join> (SELECT g, <y> AS k FROM u a) y USING (k)",
    "SELECT id, count(*) OVER (ORDER BY <int> <direction> RANGE BETWEEN <n> PRECEDING AND <n> FOLLOWING) AS v FROM t a",
    "SELECT id, count(*) OVER (ORDER BY <ts> <direction> RANGE <span> PRECEDING) AS v FROM u a",
    "SELECT count(*) FROM t a JOIN u b ON <x> <op> [b <y>]",
    "SELECT <x> AS v FROM <table> a <set> SELECT <x> FROM <table> a WHERE <bool>",
    "SELECT <x> AS v FROM <table> a <set> SELECT <y> FROM <table> a WHERE <bool>",
    "SELECT a.id, b.id AS other FROM t a <join> u b ON a.g = b.g AND <bool> WHERE coalesce([ab <g>], <n>) <op> <n>",
    "SELECT a.g, b.g AS k, [abc <aggregate>] AS v FROM t a <join> u b ON a.id = b.g <join> t c ON c.id = b.id "
    "WHERE [abc <bool>] GROUP BY a.g, b.g",
    "SELECT a.g, b.g AS k FROM t a <join> u b ON a.id = b.id ORDER BY b.g <direction>, a.g <direction> LIMIT <n>",
    "SELECT a.id, b.id AS other, rank() OVER (PARTITION BY b.g ORDER BY b.id) AS v FROM t a <join> u b ON a.g = b.g",
    "SELECT id FROM <table> a WHERE <x> <not> IN (SELECT [b <y> FROM <table> b WHERE <bool>])",
    "SELECT id FROM <table> a WHERE <x> <order> <any> (SELECT [b <y> FROM <table> b WHERE <bool>])",
    "SELECT id FROM t a WHERE <not> EXISTS (SELECT 1 FROM u b WHERE b.g = a.g AND [ab <bool>]) <and> <bool>",
    "SELECT id, (SELECT [b <aggregate>] FROM u b WHERE b.g = a.g) AS v FROM t a",
    "SELECT id, (SELECT [b <value>] FROM u b WHERE b.id = a.id + <n>) AS v FROM t a",
    "SELECT id FROM t a WHERE <x> <not> IN (SELECT <distinct> [b <y>] FROM u b WHERE b.g <order> a.g)",
    "SELECT id, <aggregate> OVER (PARTITION BY g, b ORDER BY <x> <direction>) AS v FROM t a WHERE g = <n>",
    "SELECT id FROM t a WHERE <not> EXISTS (SELECT 1 FROM u b WHERE b.g = a.g GROUP BY b.b HAVING count(*) > <n>)",
    "SELECT id, v FROM t a, LATERAL (SELECT [b <aggregate>] AS v FROM u b WHERE b.g = a.g) c",
    "SELECT id FROM <table> a WHERE <x> <op> (SELECT [b <min>(<y>)] FROM <table> b)",
]


def query(chance: random.Random) -> Query:
    template = chance.choice(QUERIES)
    return Query(filled(chance, template, "a", chance.choice([1, 1, 2, 2, 3])), is_ordered=has_order(template))


def has_order(template: str) -> bool:
    """Whether the statement ends with an ORDER BY of its own."""
    return re.search(r"ORDER BY [^()]*$", template) is not None


def filled(chance: random.Random, template: str, tables: str, depth: int) -> str:
    family = chance.choice(FAMILIES)
    related = {name: chance.choice(family) for name in "xyz"}

    def fill(text: str, tables: str) -> str:
        def replacement(place: re.Match[str]) -> str:
            return part(place[3], tables) if place[3] else fill(place[2], place[1])

        return re.sub(r"\[(\w+) (.*?)\]|<(\w+)>", replacement, text)

    def part(name: str, tables: str) -> str:
        if name in WORDS:
            return chance.choice(WORDS[name])
        if name == "g":
            return f"{chance.choice(tables)}.g"
        if lists := {"aggregate": AGGREGATES, "ratio": RATIOS, "c": LITERALS[related["y"]]}.get(name):
            return filled(chance, chance.choice(lists), tables, depth)
        kind = chance.choice(KINDS) if name == "value" else related.get(name, name)
        if depth > 0 and (kind == "bool" or chance.random() < 0.6):
            inner = chance.choice(OF_ANY_TYPE if chance.random() < 0.15 else EXPRESSIONS[kind])
            text = filled(chance, inner.replace("<same>", f"<{kind}>"), tables, depth - 1)
            return text if chance.random() < BARE_SHARE else f"({text})"
        if name not in ("x", "value") and chance.random() < 0.25:
            return fill(chance.choice(LITERALS[kind]), tables)
        return f"{chance.choice(tables)}.{chance.choice(COLUMNS[kind])}"

    return fill(template, tables)

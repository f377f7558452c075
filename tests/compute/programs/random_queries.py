"""Draws expressions with awkward values, in fixed forms of queries over the tables `t` and `u`. They avoid the
differences of dialect in docs/reference/sql.md.

In a template, `<int>` is a random expression of that type, and `<op>` one of `WORDS`. `wide(x)` is x for Synod, and a
decimal for the judges, which so know the result that Synod must return unless it reports an overflow.
"""

import random
import re

from tests.compute.programs.drawn import Query

ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata", "Australia/Lord_Howe", "America/Sao_Paulo"]
COLUMNS = {"int": ["id", "g", "small", "i", "big"], "dec": ["price", "huge"], "float": ["f", "r"], "text": ["s", "tag"],
           "bool": ["b"], "date": ["d"], "ts": ["ts", "ms", "ns"], "tz": ["tz"]}
TIMES = ["0001-01-03 00:00:00", "1582-10-10 12:00:00", "1899-12-31 23:59:59.999999", "1969-12-31 23:59:59.5",
         "1970-01-01 00:00:00", "2018-11-04 00:30:00", "2024-02-29 23:00:00", "2024-12-30 00:00:00.000001",
         "2025-01-31 00:00:00", "2025-03-29 01:30:00", "2025-03-30 02:30:00", "2025-05-31 22:30:00",
         "2025-10-26 00:30:00", "2025-10-26 02:30:00", "2025-11-02 01:30:00", "2262-07-01 12:00:00",
         "9999-07-01 22:30:00", "9999-12-31 00:00:00"]
WORDS = {
    "op": ["=", "<>", "<", "<=", ">", ">=", "IS DISTINCT FROM", "IS NOT DISTINCT FROM"],
    "order": ["=", "<>", "<", ">="], "not": ["", "NOT"], "sign": ["+", "-"], "math": ["+", "-", "*"],
    "n": ["1", "2", "3", "7"], "and": ["AND", "OR"], "any": ["ANY", "ALL"], "min": ["min", "max"],
    "distinct": ["", "", "DISTINCT"], "zone": ZONES, "time": TIMES, "day": [it[:10] for it in TIMES],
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
    "int": ["0", "1", "2", "(-1)", "12", "20000", "2147483647"],
    "dec": ["CAST('12.50' AS DECIMAL(9, 2))", "CAST('-0.001' AS DECIMAL(6, 3))"],
    "float": [f"CAST('{it}' AS FLOAT8)" for it in ("0", "12.5", "-1e-20", "NaN", "Infinity", "1e18")],
    "text": ["''", "'a'", "'A'", "'é'", "'12'", "'a%'", "'%'"], "bool": ["true", "false"], "date": ["DATE '<day>'"],
    "ts": ["TIMESTAMP '<time>'"], "tz": ["TIMESTAMPTZ '<time>'", "TIMESTAMPTZ '<time>+05:30'"],
}
# Types whose values can be compared. In one template, `<x>` and `<y>` are of one family.
FAMILIES = [["int"], ["int", "dec"], ["float"], ["float", "int", "dec"], ["text"], ["date", "ts", "tz"], ["ts", "tz"]]
OF_ANY_TYPE = ["coalesce(<same>, <same>)", "nullif(<same>, <same>)", "CASE WHEN <bool> THEN <same> ELSE <same> END",
               "CASE <x> WHEN <y> THEN <same> END", "greatest(<same>, <same>)", "least(<same>, <same>)"]
EXPRESSIONS = {
    "int": ["<int> <math> <int>", "- <int>", "abs(<int>)", "<int> % <n>", "<int> / <n>", "length(<text>)",
            "CAST(extract(<part> FROM <ts>) AS INT)", "CAST(extract(<part> FROM <tz>) AS INT)", "<date> - <date>",
            "CAST(trunc(<dec>) AS BIGINT)", "strpos(<text>, <text>)", "CAST(extract(day FROM <ts> - <ts>) AS INT)"],
    "dec": ["<dec> <math> <dec>", "<dec> <math> <int>", "- <dec>", "round(<dec>, 1)", "floor(<dec>)", "ceil(<dec>)",
            "abs(<dec>)", "CAST(<dec> AS DECIMAL(38, 1))", "CAST(<int> AS DECIMAL(22, 2))", "<dec> % <n>"],
    "float": ["<float> <math> <float>", "<float> * <int>", "<float> / <n>", "- <float>", "abs(<float>)",
              "floor(<float>)", "CAST(<int> AS FLOAT8)", "CAST(<dec> AS FLOAT8)", "sqrt(abs(CAST(<float> AS FLOAT8)))",
              "date_part('epoch', <tz>)", "date_part('epoch', <ts> - <ts>)"],
    "text": ["<text> || <text>", "concat(<text>, <int>)", "substr(<text>, <n> - 2, <n>)", "trim(<text>)",
             "replace(<text>, <text>, 'x')", "left(<text>, <n> - 3)", "right(<text>, <n> - 3)", "reverse(<text>)",
             "split_part(<text>, ' ', <n>)", "CAST(<int> AS TEXT)", "lpad(<text>, <n>, 'é')",
             "ltrim(CAST(<date> AS TEXT), '+')"],
    "bool": [*["<x> <op> <y>"] * 6, "<bool> <and> <bool>", "<bool> <and> <bool>", "NOT <bool>", "<x> IS <not> NULL",
             "<x> <not> BETWEEN <y> AND <y>", "<x> <not> IN (<y>, <y>)", "<x> <not> IN (<c>, <c>, <c>, <c>)",
             "<x> <not> IN (<c>, NULL)", "<text> <not> LIKE <text>", "<text> ILIKE '%a_'", "<bool> IS <not> TRUE",
             "<ts> - <ts> <op> <span>", "<ts> <op> '<time>'", "<tz> <op> '<time>'", "<dec> <op> 12.5", "<x> <op> <c>",
             "<bool> <and> <not> <x> <op> <y> <and> <bool>", "(<x>, <int>) <order> (<y>, <int>)",
             "(<x>, <int>) <not> IN ((<y>, <n>), (<c>, <int>))", "<g> <op> <n> <and> <g> <op> <n>",
             "<g> <not> IN (<n>, <n>, <n>, <int>) <and> <g> <not> IN (<n>, <n>, 0, 12)"],
    "date": ["CAST(<ts> AS DATE)", "CAST(<tz> AS DATE)", "<date> <sign> <n>"],
    "ts": ["<ts> <sign> <span>", "CAST(<date> <sign> <span> AS TIMESTAMP)", "date_trunc('<unit>', <ts>)",
           "CAST(<tz> AS TIMESTAMP)", "<tz> AT TIME ZONE '<zone>'", "coalesce(<date>, <ts>)", "<ts> + <span> * <n>",
           "<date> + CAST(<ts> AS TIME)"],
    "tz": ["<tz> <sign> <span>", "date_trunc('<unit>', <tz>)", "CAST(<ts> AS TIMESTAMPTZ)", "coalesce(<ts>, <tz>)",
           "CAST(<date> AS TIMESTAMPTZ)", "<ts> AT TIME ZONE '<zone>'", "to_timestamp(<int> % 100000000000)"],
}
AGGREGATES = ["count(*)", "count(<distinct> <x>)", "<min>(<x>)", "<min>(<x>)", "sum(<distinct> <int>)", "sum(<dec>)",
              "sum(abs(CAST(<float> AS FLOAT8)))", "avg(abs(<int>))", "bool_and(<bool>)",
              "count(*) FILTER (WHERE <bool>)", "sum(<int>) FILTER (WHERE <bool>)"]
# `[b ...]` has the columns of the table b, and `[ab ...]` those of both. Elsewhere they are those of a.
QUERIES = [
    *["SELECT id, <value> AS v, <value> AS w FROM <table> a", "SELECT id FROM <table> a WHERE <bool>"] * 4,
    "SELECT id, wide(<int>) <math> <int> AS v FROM <table> a WHERE <bool>",
    "SELECT <aggregate> AS v, <aggregate> AS w FROM <table> a WHERE <bool>",
    "SELECT <aggregate> AS v FROM <table> a",
    "SELECT <value> AS k, <aggregate> AS v, <aggregate> AS w FROM <table> a GROUP BY 1",
    "SELECT g, b, <aggregate> AS v FROM <table> a GROUP BY ROLLUP (g, b) HAVING count(*) > <n>",
    "SELECT DISTINCT <value> AS v FROM <table> a",
    "SELECT id, <value> AS v FROM <table> a WHERE <bool> ORDER BY v <direction>, id LIMIT <n> OFFSET <n>",
    "SELECT id, <aggregate> OVER (PARTITION BY <value> ORDER BY id <frame>) AS v FROM <table> a",
    "SELECT id, rank() OVER (ORDER BY <x> <direction>) AS v, lag(<y>) OVER (ORDER BY id) AS w FROM <table> a",
    "SELECT id, array_to_string(array_agg(id) OVER (ORDER BY <x>, id), '-') AS v, "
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
    "SELECT * FROM (SELECT <x> AS k, id FROM t a) z <join> (SELECT <x> AS k, g FROM u a) y USING (k)",
    "SELECT id, count(*) OVER (ORDER BY <int> <direction> RANGE BETWEEN <n> PRECEDING AND <n> FOLLOWING) AS v FROM t a",
    "SELECT id, count(*) OVER (ORDER BY <ts> <direction> RANGE <span> PRECEDING) AS v FROM u a",
    "SELECT count(*) FROM t a JOIN u b ON <x> <op> [b <y>]",
    "SELECT <x> AS v FROM <table> a <set> SELECT <x> FROM <table> a WHERE <bool>",
    "SELECT count(*) FROM (SELECT <x> AS v FROM <table> a <set> SELECT <y> FROM <table> a WHERE <bool>) c",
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
    return Query(filled(chance, chance.choice(QUERIES), "a", chance.choice([1, 1, 2, 2, 3])))


def filled(chance: random.Random, template: str, tables: str, depth: int) -> str:
    family = chance.choice(FAMILIES)
    x, y = chance.choice(family), chance.choice(family)

    def fill(text: str, tables: str) -> str:
        return re.sub(r"\[(\w+) (.*?)\]|<(\w+)>", lambda it: part(it[3], tables) if it[3] else fill(it[2], it[1]), text)

    def part(name: str, tables: str) -> str:
        if name in WORDS:
            return chance.choice(WORDS[name])
        if name == "g":
            return f"{chance.choice(tables)}.g"
        if name in ("aggregate", "c"):
            return filled(chance, chance.choice(LITERALS[y] if name == "c" else AGGREGATES), tables, depth)
        kind = {"x": x, "y": y, "value": chance.choice(list(COLUMNS))}.get(name, name)
        if depth > 0 and (kind == "bool" or chance.random() < 0.6):
            inner = chance.choice(OF_ANY_TYPE if chance.random() < 0.15 else EXPRESSIONS[kind])
            return f"({filled(chance, inner.replace('<same>', f'<{kind}>'), tables, depth - 1)})"
        if name not in ("x", "value") and chance.random() < 0.25:
            return fill(chance.choice(LITERALS[kind]), tables)
        return f"{chance.choice(tables)}.{chance.choice(COLUMNS[kind])}"

    return fill(template, tables)

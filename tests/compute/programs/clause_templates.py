"""Statements about USING, WITH, unions of mixed types, nested calls, intervals as keys, and times in text files."""

from tests.compute.programs.drawn import Template

ARGUMENTS = {
    "any": ["t", "u", "sheet", "messages", "things", "events"], "dated": ["events", "events", "diary"],
    "left": ["(SELECT id, g, n FROM <any>)", "(SELECT n, id, g FROM <any> a WHERE <test>)"],
    "right": ["(SELECT word, g FROM <any>)", "(SELECT max(word) AS word, g FROM <any> GROUP BY g)",
              "(SELECT word, g * 1.0 AS g FROM entries)"],
    "joined": [*["<left> a <join> <right> b USING (g)"] * 4, "<left> a NATURAL <join> <right> b",
               "<left> a <join> <right> b USING (g) <join2> (SELECT id AS other, g FROM entries) c USING (g)",
               "<left> a <join> (SELECT n, word, g FROM <any>) b USING (g, n)",
               "<left> a <join> <right> b USING (g) <join2> (SELECT id, n AS other FROM entries) c USING (id)"],
    "keyed": ["g <op> <k>", "g IS <not> NULL", "g + id > 5", "g <not> IN (1, 2)", "g = a.g", "g = 1 OR b.g IS NULL",
              "g <not> IN (SELECT id FROM single)",
              "EXISTS (SELECT 1 FROM (SELECT id AS e FROM entries) s WHERE e = g)"],
    "time": ["a.ts", "a.tz", "a.tz", "a.d"],
    "instant": ["'2025-03-29 12:00:00'", "'2025-03-30'", "'2025-03-29T01:30:00Z'", "'1970-01-01 00:00:00'",
                "TIMESTAMP '2025-03-30 02:30:00'", "DATE '2025-01-31'", "TIMESTAMPTZ '2024-02-29 23:00:00+00'"],
    "branch": ["SELECT <number> FROM <table> a WHERE <test>", "SELECT <number> FROM <table> a", "SELECT <literal>"],
    "number": ["a.n", "a.big", "a.price", "a.rate", "a.small", "a.f", "a.r", "a.n / 3.0"],
    "literal": ["7", "0.125", "'007'", "NULL", "1e3", "2.50"], "union": ["UNION ALL", "UNION ALL", "UNION"],
    "code": ["'007'", "'1.50'", "'1e3'"], "letter": ["'a'", "'é'", "'b'", "' '", "'A'", "'x'"],
    # Each step has a small chance to be the last one.
    "chain": ["a.s", *["replace(<chain>, <letter>, <letter2>)"] * 3, "coalesce(<chain>, a.word)", "lower(<chain>)",
              "btrim(<chain>, <letter>)", "nullif(<chain>, <letter>)", "(<chain> || <letter>)",
              "substr(<chain>, 1, 40)", "CASE WHEN <test> THEN a.tag ELSE <chain> END"],
    "sum": ["a.price", "round(<sum>, 3)", "abs(<sum>)", "(<sum> + a.rate)", "coalesce(<sum>, 0)", "(<sum> - 0.25)",
            "greatest(<sum>, a.n)", "least(<sum>, 99.5)", "nullif(<sum>, 1)", "CAST(<sum> AS NUMERIC(20, 4))"],
    "length": ["CASE a.g WHEN 0 THEN INTERVAL '1 day' WHEN 1 THEN INTERVAL '24 hours' WHEN 2 THEN INTERVAL '1 month' "
               "ELSE INTERVAL '30 days' END", "INTERVAL '12 hours' * a.g + INTERVAL '1 day' * (a.id % 3)"],
}
USING: list[Template] = [
    *["SELECT g, id, word FROM <joined> WHERE <keyed>", "SELECT * FROM <joined>"] * 2,
    "SELECT * FROM <joined> WHERE <keyed>",
    "SELECT b.*, g AS k FROM <joined>",
    "SELECT g, a.g AS v, b.g AS w FROM <joined>",
    "SELECT g, count(*) AS v, sum(g) AS w FROM <joined> GROUP BY g HAVING g <op> <k>",
    "SELECT g + 1 AS k, count(*) FILTER (WHERE <keyed>) AS v FROM <joined> GROUP BY g + 1",
    "SELECT id, word FROM <joined> ORDER BY g <sense>, id, word LIMIT 9",
    "SELECT id, count(*) OVER (PARTITION BY g) AS v, rank() OVER (ORDER BY g <sense>) AS w FROM <joined>",
    "SELECT DISTINCT ON (g) g, id FROM <joined> ORDER BY g <sense>, id",
    "SELECT a.id, e FROM <joined> JOIN (SELECT id AS e FROM entries) s ON e = g",
]
WITH: list[Template] = [
    "WITH s AS (SELECT id, random() AS x FROM <any>) SELECT count(*) FROM s l JOIN s r ON l.x = r.x AND l.id = r.id",
    "WITH s AS (SELECT id FROM <any> WHERE random() < 0.5) SELECT id FROM s EXCEPT SELECT id FROM s",
    *["WITH s AS (SELECT g, sum(n) AS total FROM <any> a WHERE <test> GROUP BY g) "
      "SELECT g, total / (SELECT nullif(sum(total), 0) FROM s) AS v FROM s",
      "WITH s AS (SELECT g, avg(n) AS mean FROM <any> GROUP BY g) "
      "SELECT l.g, l.mean - r.mean AS v FROM s l <join> s r ON l.g = r.g + 1",
      "WITH s AS (SELECT id, g FROM <any> a ORDER BY a.n <sense>, id LIMIT 6), z AS (SELECT g FROM s <set> "
      "SELECT id FROM s) SELECT g FROM z WHERE g <not> IN (SELECT id FROM s)"] * 2,
]
UNIONS: list[Template] = [
    *["SELECT <number> AS v FROM <table> a <union> <branch> <union2> <branch2>"] * 3,
    *["<branch> <set> <branch2> <set2> <branch3>"] * 2,
    "<branch> <union> (<branch2> <set> <branch3>)",
    "SELECT sum(v) / 7 AS w FROM (SELECT a.n AS v FROM t a UNION ALL SELECT <literal> "
    "UNION ALL SELECT a.price FROM u a) s",
    "SELECT v / 2 AS w FROM (VALUES (<literal>), (<literal2>), (3)) s (v)",
    "SELECT <time> AS v FROM <table> a <union> SELECT <instant> <union2> SELECT <time2> FROM <dated> a",
    # PostgreSQL does not unite numbers with text.
    ("SELECT a.n AS v FROM <any> a UNION ALL SELECT <code> UNION ALL SELECT a.word FROM <any2> a",
     "SELECT a.n::text AS v FROM <any> a UNION ALL SELECT <code> UNION ALL SELECT a.word FROM <any2> a"),
]
TIMES: list[Template] = [
    *["SELECT id FROM <dated> a WHERE <time> <op> <instant>"] * 3,
    "SELECT id, <time> AS v FROM <dated> a",
    "SELECT id FROM <dated> a ORDER BY <time> <sense>, id",
    "SELECT date_trunc('<unit>', <time>) AS k, count(*) FROM <dated> a GROUP BY 1",
    "SELECT min(<time>) AS v, max(<time>) - min(<time>) AS w FROM <dated> a WHERE <test>",
    "SELECT id, CAST(<time> AS DATE) AS v, extract(<part> FROM <time2>) AS w FROM <dated> a",
    "SELECT a.id, b.id AS other FROM <dated> a JOIN t b ON <time> = b.tz",
]
OTHERS: list[Template] = [
    *["SELECT id, <chain> AS v FROM <table> a", "SELECT id, <sum> AS v FROM <table> a"] * 2,
    "SELECT count(*) AS v FROM <table> a GROUP BY <length>",
    "SELECT count(DISTINCT <length>) AS v FROM <table> a",
    "SELECT id, rank() OVER (ORDER BY <length>) AS v FROM <table> a",
]
STATEMENTS = [*USING, *WITH, *UNIONS, *TIMES, *OTHERS]

"""Statements about the struct `person` in Parquet and in JSON lines. For PostgreSQL, it has a composite type."""

from tests.compute.programs.drawn import Template

ARGUMENTS = {
    "source": ["t", "u", "events"],
    "person": [*["a.person"] * 3, *["CASE WHEN <test> THEN <person> END"] * 3, "coalesce(<person>, <person2>)",
               "CASE WHEN <test> THEN NULL ELSE a.person END",
               "CASE a.g WHEN 1 THEN <person> WHEN 2 THEN a.person END"],
    "address": ["(<person>).address", "(<person>).address", "CASE WHEN <test> THEN (<person>).address END"],
    "field": ["(<person>).name", "(<person>).age", "(<address>).city", "(<address>).zip"],
    "struct": ["<person>", "<address>"],
    "condition": ["<field> IS <not> NULL", "(<person>).age <op> 30", "(<address>).city <op> 'Oslo'",
                  "(<field>, <field2>) IS <not> NULL", "<person> <op> <person2>"],
    "scalar": ["(p).name", "(p).age", "((p).address).city"], "of": [*["<scalar>"] * 3, "(p).address"],
    "masked": ["(SELECT id, g, <person> AS p FROM <source> a)"],
}
STATEMENTS: list[Template] = [
    *["SELECT id, <field> AS v, <field2> AS w FROM <source> a", "SELECT id FROM <source> a WHERE <condition>"] * 3,
    *["SELECT id, <of> AS v FROM <masked> s"] * 2,
    "SELECT id, <struct> AS v FROM <source> a",
    "SELECT id, to_jsonb(<struct>) AS v FROM <source> a",
    "SELECT id FROM <masked> s WHERE <scalar> IS <not> NULL",
    "SELECT <field> AS k, count(<struct>) AS v, avg((<person>).age) AS w FROM <source> a GROUP BY 1",
    "SELECT <struct> AS k, count(*) FROM <source> a GROUP BY 1",
    "SELECT id FROM <source> a ORDER BY <struct> <sense>, id",
    "SELECT id FROM <source> a ORDER BY <field> <sense>, id LIMIT 7",
    *["SELECT a.id, s.id AS other, (a.person).age AS w, <of> AS v FROM <source> a <join> <masked> s ON a.n = s.id"] * 3,
    "SELECT a.id, s.id AS other FROM <source> a <join> <masked> s ON (a.person).age = (p).age AND a.g = s.g",
    "SELECT id, <of> AS v FROM (SELECT id, lag(<person>) OVER (ORDER BY id) AS p FROM <source> a) s",
    "SELECT id, <of> AS v FROM (SELECT id, (SELECT b.person FROM <source> b WHERE b.id = a.n) AS p FROM t a) s",
    "SELECT <of> AS v FROM (SELECT <person> AS p FROM <source> a <set> SELECT <person2> FROM <source> a) s",
    "SELECT <of> AS v FROM (SELECT <person> AS p FROM <source> a UNION ALL SELECT NULL) s",
    "SELECT id, <of> AS v FROM (SELECT id, unnest(ARRAY[<person>, <person2>]) AS p FROM <source> a) s",
    ("SELECT id, s.p.age AS v FROM <masked> s WHERE s.p.address.city IS <not> NULL",
     "SELECT id, (p).age AS v FROM <masked> s WHERE ((p).address).city IS <not> NULL"),
    # A struct stands for a JSON object, which is not NULL for having NULL fields. A row of PostgreSQL is.
    *[(f"SELECT id FROM <source> a WHERE <struct> IS {test} NULL",
       f"SELECT id FROM <source> a WHERE <struct> IS {opposite} DISTINCT FROM NULL")
      for test, opposite in (("", "NOT"), ("NOT", ""))],
    ("SELECT id, unnest(p) FROM <masked> s", "SELECT id, (p).* FROM <masked> s"),
]

"""The types, operators and functions of JSON, beside PostgreSQL."""

import json
from typing import Any

import pytest

from tests.compute.tools import IN_STAGES, expect_refusal, postgres_judge, postgres_url, sql, store
from tests.harness.cluster import BUCKET
from tests.harness.run import Run
from tests.sagas.tools import psycopg

pytestmark = pytest.mark.engine

DOCUMENTS = [
    '{"n": 100, "s": "a", "list": [1, 2.50, "x", null], "o": {"bb": 1, "c": {"d": true}}}',
    ' { "n" : 1e2 , "s" : "\\u00e9\\n\\"\\/", "list":[[1],{"k":null}], "o":{}, "n":1.00E+2}',
    '{"n": -75.5, "s": "a", "list": [], "o": {"c": null, "\\u0061": 1, "a": 2}}',
    '{"n": 12345678901234567890.123456789, "s": null, "list": ["s", "n"], "1": "one"}',
    '{"n": null, "s": "\\ud83d\\ude00"}', '{"n": -0.0, "s": ""}', '{"n": 9}', '{"n": "9"}', '{"n": true}',
    '[3, "n", {"n": 1}]', "[]", "{}", '"n"', "-1.5e-3", "false", "null", None,
]
VALUES = ["null", "[]", '""', '"a"', '"B"', '"ab"', "-10", "-9.5", "-9", "0", "0.001", "9", "10", "1e2", "false",
          "true", "[null]", "[[]]", "[9]", "[10]", "[1, 2]", "{}", '{"b": 1}', '{"aa": 1}', '{"b": 1, "aa": 0}',
          '{"c": 0, "aa": 0}', None]


def table(name: str, texts: list[str | None], cast: str) -> str:
    rows = ", ".join(f"({n}, " + (f"'{text}')" if text else "NULL)") for n, text in enumerate(texts))
    return f"{name} AS (SELECT id, v{cast} AS v FROM (VALUES {rows}) given(id, v))"


def with_tables(query: str, cast: str = "::jsonb") -> str:
    """`docs` has the documents as text, or with the cast. `sorted` has different values, and `twins` equal ones."""
    twins: list[str | None] = ["1", "1.0", "2", '{"a": [1]}', '{"a": [1.00]}', "null", None, None, "10"]
    tables = [("docs", DOCUMENTS, cast), ("sorted", VALUES, "::jsonb"), ("twins", twins, "::jsonb")]
    used = [table(*arguments) for arguments in tables if arguments[0] in query]
    return f"WITH {', '.join(used)} {query}" if used else query


# For text, `json` and `jsonb`.
PATHS = [f"SELECT id, {values} FROM docs ORDER BY id" for values in [
    "v -> 'n', v ->> 'n', v -> 's', v ->> 's', v -> 'o', v ->> 'o', v ->> 'list', v -> 'missing' IS NULL",
    "v -> 0, v ->> 0, v -> -1, v ->> 1, v ->> '1', v -> 'list' -> -2, v -> 'list' ->> 3, v -> 'list' -> -9",
    "v -> 'o' -> 'c' ->> 'd', v -> 'o' ->> 'a', v -> 'n' -> 0, v -> 'list' -> 1 ->> 'k', v -> NULL::text",
    "v #> '{list,1}', v #>> '{o,c}', v #>> '{}', v #> ARRAY['2', 'n'], v #>> '{list,-1}', v #> '{o,NULL}'",
    "v ->> (v -> 'list' ->> 0), v -> 'list' -> (id % 3)::int, v #>> ARRAY['list', id::text]",
    "(v -> 'n')::text, v ->> 's' || '!', v ->> 's' = 'a', (v ->> 'n') IS NULL, (v -> 'n') IS NULL",
]]
# For text and `jsonb`. With `json_` for `jsonb_`, also for `json`.
FUNCTIONS = [
    "SELECT id, jsonb_typeof(v), jsonb_typeof(v -> 'n'), jsonb_strip_nulls(v) FROM docs ORDER BY id",
    "SELECT id, jsonb_array_length(v -> 'list'), jsonb_extract_path(v, 'list', '0'), "
    "jsonb_extract_path_text(v, 'o', 'c') FROM docs ORDER BY id",
    "SELECT id, e, e.value, e ->> 'k' FROM docs, jsonb_array_elements(v -> 'list') e ORDER BY id, e::text",
    "SELECT id, e.* FROM docs, jsonb_array_elements_text(v -> 'list') WITH ORDINALITY e ORDER BY id, ordinality",
    "SELECT id, x, n FROM docs LEFT JOIN LATERAL jsonb_array_elements(v -> 'list') WITH ORDINALITY AS e(x, n) "
    "ON true ORDER BY id, n",
    "SELECT id, value FROM docs LEFT JOIN jsonb_array_elements_text(v -> 'list') ON value > '1' ORDER BY 1, 2",
    "SELECT id, key, value FROM docs CROSS JOIN LATERAL jsonb_each(v -> 'o') ORDER BY id, key, value::text",
    "SELECT id, m.* FROM docs LEFT JOIN jsonb_each_text(v -> 'o') WITH ORDINALITY m(k) ON true ORDER BY 1, 4",
    "SELECT k, count(*) FROM (SELECT * FROM docs WHERE id < 9) d, jsonb_object_keys(v) k GROUP BY k ORDER BY k",
    "SELECT id, jsonb_array_elements_text(v -> 'list') FROM docs ORDER BY 1, 2",
    "SELECT id, jsonb_object_keys(v -> 'o') AS k, jsonb_array_elements(v -> 'list') ->> 'k' FROM docs ORDER BY 1, 2, 3",
    "SELECT id, (SELECT count(*) FROM jsonb_array_elements(v -> 'list') e WHERE jsonb_typeof(e) = 'string'), "
    "EXISTS (SELECT FROM jsonb_array_elements_text(v -> 'list') t WHERE t = 'x') FROM docs ORDER BY id",
    "SELECT id, i.value FROM docs, jsonb_array_elements(v -> 'list') o, "
    "jsonb_array_elements(CASE WHEN jsonb_typeof(o) = 'array' THEN o ELSE '[0]' END) i ORDER BY id, i::text",
    "SELECT jsonb_agg(v -> 'n' ORDER BY id DESC), jsonb_agg(id ORDER BY id) FILTER (WHERE id > 99), "
    "jsonb_agg(DISTINCT id % 3), jsonb_object_agg(id % 5, v ->> 's' ORDER BY id) FROM docs",
    "SELECT id, jsonb_agg(v -> 's') OVER (ORDER BY id ROWS 1 PRECEDING) FROM docs ORDER BY id",
    "SELECT jsonb_agg(t) FROM (SELECT id, v -> 'o' AS o, ARRAY[id] AS ids FROM docs ORDER BY id DESC) t",
    "SELECT jsonb_build_object('id', id, id, v -> 'o', 's', v ->> 's'), jsonb_build_array(v -> 'n', NULL, id > 1), "
    "jsonb_build_object(), jsonb_build_array(), to_jsonb(v ->> 's'), to_jsonb(ARRAY[v -> 'n']) FROM docs ORDER BY id",
    "SELECT to_jsonb(1.50::decimal(3, 2)), to_jsonb(1e20::float8), to_jsonb('NaN'::float8), to_jsonb(NULL::int), "
    "to_jsonb(DATE '2025-01-02'), to_jsonb(TIMESTAMP '2025-01-02 03:04:05.6'), to_jsonb(INTERVAL '1 day 2 hours'), "
    "to_jsonb(TIMESTAMPTZ '2025-01-02 03:04:05+02'), to_jsonb(ARRAY[[1, 2], [3, NULL]])",
    "SELECT * FROM jsonb_each('{\"b\": 1e1, \"a\": {\"c\" :1}}') a, jsonb_array_elements_text('[1]') b ORDER BY 1",
    "SELECT id, jsonb_typeof(v) = 'array' AND jsonb_array_length(v) > 0 FROM docs ORDER BY id",
    "SELECT id FROM docs WHERE jsonb_typeof(v -> 'n') <> 'number' OR (v ->> 'n')::float8 > 9 ORDER BY id",
    "SELECT id, CASE WHEN jsonb_typeof(v) = 'array' THEN jsonb_array_length(v) > 0 END FROM docs ORDER BY id",
    "SELECT id, to_jsonb(ROW(id, (v -> 'n', 1))) FROM docs ORDER BY id",
    "SELECT count(*) FROM docs, jsonb_array_elements(v) e WHERE jsonb_typeof(v) = 'array'",
    "SELECT jsonb_array_length(v) FROM docs",
    "SELECT count(e) FROM docs, jsonb_array_elements(v) e",
    "SELECT jsonb_build_object(v ->> 's', 1) FROM docs",
    "SELECT jsonb_build_object('a')",
]
# For text and `jsonb`.
OPERATORS = [f"SELECT id, {values} FROM docs{condition} ORDER BY id" for values, condition in [
    ("v ? 'n', v -> 'list' ? 's', v ?| ARRAY['o', 'x'], v ?& '{n,s}', v ?& '{}', v -> 'o' ? (v ->> 's')", ""),
    ("""v @> '{"n": 100}', v @> '{"list": [2.5, 1]}', v @> '3', v @> '{}', '{"o": {"c": {}}}' <@ v, v @> v""", ""),
    ("""v -> 'list' @> '[[1]]', v @> '{"list": 1}', v -> 'n' <@ '[9, 100]', v -> 'o' @> (v -> 'missing')""", ""),
    ("""v -> 'o' || '{"c": 0, "a": []}', v -> 'list' || (v -> 'n'), '1' || (v -> 'o'), v -> 'n' || 'x'::text""", ""),
    ("v - 'n', v - ARRAY['n', 'list'], (v -> 'list') - 0, (v -> 'list') - -1, v #- '{o,c,d}'", " WHERE id < 9"),
    ("v #- '{list,-1}', jsonb_set(v, '{o,c}', '[1.0]'), jsonb_set(v, '{list,9}', v -> 's'), jsonb_pretty(v), "
     "jsonb_set(v, '{x}', '1', false), jsonb_insert(v, '{list,0}', '0', true)", " WHERE id < 9"),
    ("v['n'], v['list'][1], v['o']['c']['d'], v[1], v['0'], v[v ->> 's']", ""),
    ("v -> 'n' = '100', v -> 'n' > '9', v -> 'n' IN ('9', 'true', '\"9\"'), v -> 'n' BETWEEN '0' AND '100.0', "
     "v -> 'n' IS DISTINCT FROM '100' AND id > 0, v -> 'n' <> v -> 's', v -> 'n' = ANY (ARRAY['9'::jsonb, '0'])", ""),
    ("coalesce(v -> 'o', '{}'), nullif(v -> 'n', 'null'), CASE v -> 'n' WHEN '100' THEN '0' ELSE v -> 's' END, "
     "greatest(v -> 'n', '10'), least(v -> 'n', v -> 'o'), concat('n=', v -> 'n'), ARRAY[v -> 's', v -> 'o']", ""),
    ("(v -> 'n')::int, (v -> 'n')::float8, (v -> 'n')::decimal(9, 2), (v ->> 'n')::decimal(9, 2)", " WHERE id < 3"),
    ("(v -> 'n')::numeric * 2 = (v ->> 'n')::numeric + (v ->> 'n')::numeric, to_jsonb(1.10)", " WHERE id < 4"),
    ("(v -> 'n')::decimal(38, 9), (v -> 'o' -> 'c' -> 'e')::boolean, (v -> 'o')::json", " WHERE id < 4"),
    ("(v -> 'n')::int", " WHERE id = 7"), ("(v ->> 'n')::int", " WHERE id = 2"), ("(v -> 'n')::int", " WHERE id = 3"),
    ("v - 'n'", ""), ("v -> 's' = 'a'", ""), ("v #- '{list,x}'", " WHERE id = 0"),
]]
COMPARISONS = [
    "SELECT v FROM sorted ORDER BY v",
    "SELECT id FROM sorted ORDER BY v DESC NULLS LAST LIMIT 9",
    "SELECT a.id, count(b.id) FROM sorted a LEFT JOIN sorted b ON a.v < b.v GROUP BY 1 ORDER BY 1",
    "SELECT jsonb_agg(id ORDER BY v), array_agg(DISTINCT v), jsonb_agg(DISTINCT v ORDER BY v DESC) FROM sorted",
    "SELECT v, count(*) FROM sorted GROUP BY ROLLUP (v) ORDER BY grouping(v), v",
    "SELECT v -> 'b' -> 0, count(*) FROM sorted GROUP BY v -> 'b' ORDER BY 1",
    "SELECT v::json ->> 0, v ->> 0, count(v || v - 0), count((v || v) - 0) FROM sorted WHERE id IN (18, 19) "
    "GROUP BY 1, 2 ORDER BY 1",
    "SELECT DISTINCT v -> 'aa' FROM sorted ORDER BY 1",
    "SELECT min(id), count(*) FROM twins GROUP BY v HAVING v <> '2' ORDER BY v",
    "SELECT count(DISTINCT v), jsonb_array_length(jsonb_agg(DISTINCT v)) FROM twins",
    "SELECT count(*) FROM (SELECT DISTINCT ARRAY[v] FROM twins) t",
    "SELECT DISTINCT ON (v) id, v FROM twins ORDER BY v, id DESC",
    "SELECT id, rank() OVER (ORDER BY v), count(*) OVER (PARTITION BY v), sum(id) OVER (ORDER BY v)::int, "
    "lag(v, 1, '[]') OVER (ORDER BY id), first_value(v) OVER (ORDER BY id DESC) FROM twins ORDER BY id",
    "SELECT a.id, b.id, b.v FROM twins a FULL JOIN twins b ON a.v = b.v ORDER BY 1, 2",
    "SELECT a.id, b.id, v FROM twins a JOIN twins b USING (v) ORDER BY 1, 2",
    "SELECT id, v IN (SELECT v FROM twins WHERE id IN (1, 4)), v > ALL (SELECT v FROM twins WHERE id < 2) "
    "FROM twins ORDER BY id",
    "SELECT id FROM twins WHERE v NOT IN (SELECT v FROM twins WHERE id IN (1, 4)) ORDER BY id",
    "SELECT id, (SELECT a.v::text || max(b.id) FROM twins b WHERE b.v <= a.v) FROM twins a ORDER BY id",
    "SELECT count(*) FROM (SELECT v FROM twins UNION SELECT '2.0' UNION SELECT NULL) t",
    "SELECT v = '1' FROM (SELECT v FROM twins WHERE id IN (0, 2, 6) INTERSECT "
    "SELECT v FROM twins WHERE id IN (1, 7)) t ORDER BY 1",
    "SELECT id, (SELECT jsonb_agg(e) FROM jsonb_array_elements(jsonb_build_array(v, 0)) e) FROM twins ORDER BY id",
    "SELECT v" + " -> 0" * 60 + " FROM sorted ORDER BY id",
    "SELECT count(*) FROM (SELECT v FROM twins EXCEPT ALL SELECT '1.000') t",
    "SELECT count(*) FROM (SELECT v FROM twins EXCEPT SELECT '1.000') t",
    "SELECT '[ 1 ]' UNION ALL SELECT v FROM twins WHERE id = 2 ORDER BY 1",
    "SELECT * FROM (VALUES ('{\"a\":1}'::jsonb), ('[ ]'), (NULL)) t(v) ORDER BY v",
    "SELECT ' [1 ]'::json, ' [1 ]'::json::jsonb, JSONB '1.50e1', '{\"1\",\"[ 2]\"}'::jsonb[], NULL::jsonb, "
    "ARRAY['[1, 2]'::jsonb]::text, row_to_json(t) FROM (SELECT 1 AS a, 'x' AS \"B\") t",
    *(f"SELECT '{text}'::{kind} -> 0" for kind in ("json", "jsonb")
      for text in ("", "[1,]", "01", "1.", "{a: 1}", '{"a": 1} x', "[1", '"\\x"', "NaN", '["\t"]')),
    "SELECT '\"\\u0000\"'::jsonb", "SELECT '\"\\ud83d\"'::jsonb", "SELECT '\"\\ud83d\"'::json",
    "SELECT ('[1, ' || v::text)::jsonb ->> 0 FROM twins",
]


def pairs() -> list[tuple[str, str]]:
    """Each query for Synod, with that for PostgreSQL."""
    for_jsonb = PATHS + FUNCTIONS + OPERATORS
    for_json = PATHS + [query.replace("jsonb", "json") for query in FUNCTIONS]
    same = [with_tables(query) for query in for_jsonb + COMPARISONS] + [with_tables(it, "::json") for it in for_json]
    return [(query, query) for query in same] + [(with_tables(query, ""), with_tables(query)) for query in for_jsonb]


def answer(connection: Any, query: str) -> object:
    """The text of the values, and which of the columns are `json` or `jsonb`. None for an error."""
    result = connection.pgconn.exec_(query.encode())
    if result.error_message:
        return None
    columns = range(result.nfields)
    kinds = [result.ftype(column) if result.ftype(column) in (114, 3802) else 0 for column in columns]
    return kinds, [[result.get_value(row, column) for column in columns] for row in range(result.ntuples)]


@pytest.mark.parametrize("partitions", [1, 3])
def test_results_are_those_of_postgresql(run: Run, partitions: int) -> None:
    with run.cluster(size=1, ports=("postgres",)) as cluster, postgres_judge(cluster.directory) as url, \
            psycopg().connect(url, autocommit=True) as judge, \
            psycopg().connect(postgres_url(cluster), autocommit=True) as synod:
        synod.execute(f"SET datafusion.execution.target_partitions = {partitions}")
        for own, judged in pairs():
            # A table makes executors run the query.
            staged = own.replace("given(id, v))", "given(id, v), generate_series(1, 1))") if partitions > 1 else own
            assert answer(synod, staged) == answer(judge, judged), own


@pytest.mark.smoke
def test_orders_in_keys(run: Run) -> None:
    """Numbers compare by value however they are spelled, other text is skipped, and JSON leaves as JSON."""
    with run.cluster(size=1) as cluster:
        for key, value in (("1", '{"n":100,"l":[{"q":2},{"q":3}]}'), ("2", '{"n":75.5}'), ("3", '{"n":1e2}'),
                           ("4", '{"n":null}'), ("5", "no JSON"), ("6", '{"n":12')):
            cluster.run("put", key, value)
        sql(cluster, "CREATE VIEW orders AS SELECT key, value, value -> 'n' AS n FROM keys('')")
        assert sql(cluster, "SELECT key FROM orders WHERE n > 80 OR n < 0.5 ORDER BY n, key") == [["1"], ["3"]]
        assert sql(cluster, IN_STAGES + "SELECT n, count(*) FROM orders GROUP BY n ORDER BY n") == [
            ["null", "1"], ["75.5", "1"], ["100", "2"], ["", "2"]]
        assert sql(cluster, "SELECT min(n), max(n), sum(json_get_int(value, 'n')), sum(json_get_float(value, 'n')) "
                            "FROM orders WHERE n <> 'null'") == [["75.5", "100", "200", "275.5"]]
        assert sql(cluster, "SELECT sum((e -> 'q')::int) FROM orders, jsonb_array_elements(value -> 'l') e") == [["5"]]
        printed = cluster.run("--output=json", "sql", "SELECT value -> 'l', [n] AS a FROM orders WHERE key = '1'")
        assert json.loads(printed) == [{"value -> 'l'": [{"q": 2}, {"q": 3}], "a": [100]}]
        assert sql(cluster, "DESCRIBE orders")[2] == ["n", "jsonb", "YES"]
        expect_refusal(cluster, ["sql", "SELECT value::jsonb ->> 'n' FROM orders"], "invalid input syntax")


def test_additions_and_refusals(run: Run) -> None:
    with run.cluster(size=1) as cluster:
        document = """'{"a": [1.0, "7", {"b": true}], "c": "x"}'"""
        for call, result in (("json_get_int(?, 'a', 0)", "1"), ("json_get_int(?, 'a', 1)", "7"),
                             ("json_get_int(?, 'c')", ""), ("json_get_str(?, 'a', 0)", ""),
                             ("json_get_bool(?, 'a', 2, 'b')", "true"), ("json_contains(?, 'a', 3)", "false"),
                             ("json_contains(?, CAST(NULL AS TEXT))", ""), ("json_contains(?, NULL)", ""),
                             ("json_length(?, 'a')", "3"), ("json_get_array(?, 'a')[2]", '"7"'),
                             ("json_keys(?)[2]", "c"), ("json_object_keys(?, 'a', 2)[1]", "b"),
                             ("TRY_CAST(left(?, 9) AS JSONB)", ""), ("TRY_CAST(? -> 'c' AS INT)", ""),
                             ("? -> 'a' -> 2 -> 'b' = true", "true"), ("? -> 'a' -> 0 IN (1, 2)", "true"),
                             ("to_jsonb(named_struct('d', ? -> 'c'))", '{"d": "x"}')):
            assert sql(cluster, f"SELECT {call.replace('?', document)}") == [[result]], call
        for refused in ("jsonb_path_query('1', '$')", "'1'::jsonb @? '$'", "jsonb_each('{}')", "'1'::jsonb + 1",
                        "'1'::jsonb::date", "* FROM json_to_record('{}') t", "'1e9999'::jsonb",
                        "(repeat('[', 100000) || repeat(']', 100000))::jsonb"):
            expect_refusal(cluster, ["sql", f"SELECT {refused}"], "is not supported")


def test_files_and_parameters(run: Run) -> None:
    """COPY writes JSON to JSON, and its text to other formats. Drivers send and receive both types."""
    with run.cluster(size=1, ports=("s3", "postgres")) as cluster:
        store(cluster, f"s3://{BUCKET}/in.csv", b'id,v\n1,"{""a"":\n[1]}"\n2,\n')
        query = f"SELECT v::json AS j, v -> 'a' AS b FROM 's3://{BUCKET}/in.csv' ORDER BY id"
        for name in ("out.json", "out.csv", "out.parquet"):
            sql(cluster, f"COPY ({query}) TO 's3://{BUCKET}/{name}'")
        assert cluster.run("files", "get", f"s3://{BUCKET}/out.json", "-").splitlines() == [
            '{"j":{"a":[1]},"b":[1]}', '{"j":null,"b":null}']
        for name in ("out.csv", "out.parquet"):
            assert sql(cluster, f"SELECT j, b || '!' FROM 's3://{BUCKET}/{name}' WHERE b > ''") == [
                ['{"a":\n[1]}', "[1]!"]]
        in_berlin = "SET timezone = 'Europe/Berlin'; SELECT to_json(to_timestamp(value)) FROM generate_series(0, 0)"
        assert sql(cluster, IN_STAGES + in_berlin) == [['"1970-01-01T01:00:00+01:00"']]
        with psycopg().connect(postgres_url(cluster), autocommit=True) as connection:
            given = psycopg().types.json.Jsonb({"a": [1, {"b": 2}]})
            for mark, is_binary in (("%t", False), ("%b", True)):
                rows = connection.execute(f"SELECT {mark} -> 'a', ARRAY[{mark}], {mark} #>> %s, '[1]'::jsonb @> %s",
                                          [given, given, given, ["a", "1", "b"], "1"], binary=is_binary)
                assert rows.fetchall() == [([1, {"b": 2}], [given.obj], "2", True)]

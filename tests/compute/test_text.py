"""Times, texts, regular expressions and arrays have PostgreSQL's values, or are refused."""

import contextlib
import itertools
import random
from collections.abc import Iterator
from typing import Any

import pytest

from tests.compute.tools import IN_STAGES, postgres_judge, postgres_url, sql
from tests.harness.checks import expect
from tests.harness.cluster import BUCKET
from tests.harness.run import Run
from tests.sagas.tools import psycopg

pytestmark = pytest.mark.engine

# The types that differ only because of literals.
SAME_TYPES = {"int4": "int8", "varchar": "text"}

ROWS = r"""WITH t(id, word, day, at, span, ratio, small, list) AS (VALUES
    (1, 'Straße 12', DATE '2024-01-31', TIMESTAMP '2025-03-30 01:59:59.9996', INTERVAL '1 day', 2.5::float8,
     (-1)::int, ARRAY[1, NULL]),
    (2, E'a\nb $1', DATE '1999-12-31', TIMESTAMP '1999-12-31 23:59:58.5', INTERVAL '24 hours', 1e15::float8,
     3::int, ARRAY[1, 2, 3]),
    (3, 'ΟΔΟΣ İz', DATE '2025-07-01', TIMESTAMP '2025-07-01 12:00:00.125', INTERVAL '-1 mon 25:00:01.5',
     '-0'::float8, 0::int, ARRAY[]::int[]),
    (4, NULL, NULL, NULL, NULL, NULL, NULL, NULL)) """

# Each is computed for all rows.
EXPRESSIONS = [
    "at::timestamp(0), at::timestamp(1), at::timestamptz(3), at::timestamp(5), at::time(0), at::text::timestamp(2)",
    "day + INTERVAL '1 month', day - span, day + 1, date_trunc('month', day), (day + INTERVAL '1 day') - day",
    "at + '1 day', at - '2020-01-01', day - '2020-01-01', span = '24 hours', span + '1 hour', date(at)",
    "date_trunc('hour', span), date_trunc('minute', at::time), date_trunc('day', at::timestamptz, 'Asia/Tokyo')",
    "age(at, day), age(day, at), age(at::timestamptz, '2000-02-29'), age(day) = age(current_date, day)",
    "age(TIMESTAMP '2025-03-30 02:30', at::timestamptz)",
    "quote_ident('A' || id), quote_ident('é'), quote_ident('a' || id), quote_ident('select'), quote_ident('')",
    "make_interval(days => id, secs => 1.5), make_interval(1, id), make_interval(), make_date(-44, id, 15)",
    "make_timestamp(2025, id, 2, 3, 4, 5.5), make_timestamptz(2025, 7, id, 0, 0, 0, 'CET'), make_time(id, 2, 3.25)",
    "justify_days(span * 40), justify_hours(span), justify_interval(span), span::time, at::time::interval",
    "greatest(span, INTERVAL '23 hours'), least(span, INTERVAL '25 hours'), nullif(span, INTERVAL '1 day')",
    "(at - day) + (at - day), span::text::interval, to_char(span, 'MM DD HH24:MI:SS.MS'), to_char(day, 'YYYY TZ')",
    "at AT TIME ZONE 'CET', at::timestamptz AT TIME ZONE 'pdt', at AT TIME ZONE INTERVAL '-90 minutes'",
    "(day || ' 9:05 PM EST')::timestamptz, (day || ' BC')::date, (day || ' 23:59:60')::timestamp",
    "to_date(at::text, 'YYYY-MM-DD'), (day + 3000000)::text, (id || ':30')::time, (id || '.5 weeks ago')::interval",
    "extract(year FROM day - 738000)::int, date_part('isoyear', day - 738000)::int, extract(year FROM span)::int",
    "at::text, at::timestamptz::text, span::text, (at - day)::text, ratio::text, ratio::real::text, list::text",
    "'<' || at || span || ratio || (id > 1), concat(at, span, ratio, id > 1, list), concat_ws('/', day, id > 1, word)",
    "format('%s %L %I', id > 1, id > 1, coalesce(word, '')), array_to_string(ARRAY[id > 1, NULL], ',', '-')",
    "ARRAY[word, '', 'null']::text, array_to_string(ARRAY[at], ''), ARRAY[ratio]::text[], ROW(id, word)::text",
    "array_to_string(ARRAY[to_jsonb(word)], ',', '-')",
    "word::bytea::text, word::bytea::text::bytea, word || word::bytea, convert_from(convert_to(word, 'UTF8'), 'UTF8')",
    "encode(repeat(word, 19)::bytea, 'base64'), decode(encode(repeat(word, 19)::bytea, 'base64'), 'base64')",
    "upper(word), lower(word), initcap(word), word ILIKE '%STRASSE%', word ILIKE 'οδοσ i_', word::varchar(5)",
    r"word ~ 'a.b', word ~ '\y12\M', word ~* '^[[:alpha:]]+ ', word !~ '\b', word SIMILAR TO '%(e|Σ) %'",
    r"regexp_replace(word, '\s*', '$1', 'g'), regexp_replace(word, '(\w)(\w)', '\2\1\&', 2, 2)",
    r"regexp_match(word, '(.*?) (.*)'), substring(word FROM 'S|St|Str'), regexp_substr(word, '\w+', 1, 2)",
    r"regexp_count(word, '(?<=a).'), regexp_instr(word, ' ', 1, 1, 1), regexp_split_to_array(word, '\s*')",
    "word LIKE 'a%$$1' ESCAPE '$', word ^@ 'St', to_hex(small), small << 31, small >> 33, small::smallint << 15",
    "round(ratio), (ratio / 1e6)::int, (id + 0.5::float8)::int, sign(ratio * 'NaN'::float8)",
    "list[small], list[-1], list[small:2], list[2:], list[:small], array_length(list, 1), array_ndims(list)",
    "array_dims(list), array_upper(list, 1), array_lower(list, 1), list || NULL, list || '{7}', list && '{2}'",
    "list < ARRAY[1, 2], greatest(list, ARRAY[1, 5]), least(list, ARRAY[1, 5]), list::text::bigint[]",
    "ARRAY[ratio] = ARRAY[0::float8], array_position(ARRAY[ratio], 0::float8), array_remove(ARRAY[ratio], 0::float8)",
]

QUERIES = [
    "SELECT count(*), extract(epoch FROM span)::float8 FROM t GROUP BY span ORDER BY span",
    "SELECT count(*), grouping(span) FROM t GROUP BY ROLLUP (span) ORDER BY 1, 2",
    "SELECT count(*) FROM (SELECT DISTINCT span FROM t) s",
    "SELECT count(*) FROM (SELECT span FROM t UNION SELECT INTERVAL '1440 minutes') s",
    "SELECT count(*) FROM (SELECT span FROM t EXCEPT SELECT INTERVAL '1 day') s",
    "SELECT count(*) FROM (SELECT span FROM t INTERSECT ALL SELECT INTERVAL '2 days -24 hours') s",
    "SELECT count(*) FROM t JOIN t u USING (span)",
    "SELECT id FROM t WHERE span IN (SELECT INTERVAL '1 day') ORDER BY id",
    "SELECT id, (SELECT count(*) FROM t u WHERE u.span::text < t.span::text) FROM t ORDER BY id",
    "SELECT min(span), max(span * id), avg(span), sum(at - day), avg(at - day) FROM t",
    "SELECT id, min(span * id) OVER w, avg(span) OVER w FROM t WINDOW w AS (ORDER BY id ROWS 1 PRECEDING) ORDER BY id",
    "SELECT id, rank() OVER (ORDER BY list DESC) FROM t ORDER BY list",
    "SELECT count(*) FROM (SELECT DISTINCT ARRAY[ratio * 0] FROM t) s",
    "SELECT (array_agg(id ORDER BY id))[-1], string_agg(ratio::text, ',' ORDER BY id) FROM t",
    "SELECT id, generate_series(1, id) * 2 AS n FROM t ORDER BY id, n",
    "SELECT generate_series(day, day + 1, INTERVAL '12 hours') AS n FROM t ORDER BY n",
    "SELECT n FROM generate_series(DATE '2025-03-29', '2025-04-01', '1 day') s(n) ORDER BY n",
    "SELECT id, regexp_split_to_table(word, ' ') AS part FROM t ORDER BY id, part",
    "SELECT ROW(id, small) = ROW(4, 1), ROW(id, small) IS NOT NULL FROM t ORDER BY id",
    "SELECT INTERVAL '1.55 years', INTERVAL '1.5' HOUR, INTERVAL '-1 2:03:04', INTERVAL '1:30.5', INTERVAL '1-2'",
    "SELECT INTERVAL 'P1Y2M3DT4H5M6.5S', INTERVAL '@ 3 hrs, 2 mins ago', TIMESTAMP '2025-01-02 10:00:00.1234567'",
]

REFUSED = ["word::char(12)", "word::char", r"word ~ '(a)\1'", "'infinity'::date", "ARRAY[at]::timestamp(0)[]",
           "sum(DISTINCT span)", "left(at, 4)"]

Answer = tuple[list[str], list[list[bytes | None]]] | str


def ask(connection: Any, query: str) -> Answer:
    """The types and the texts of the result, or the error."""
    result = connection.pgconn.exec_(query.encode())
    if result.error_message:
        return str(result.error_message.decode())
    columns = range(result.nfields)
    types = [psycopg().postgres.types[result.ftype(column)].name for column in columns]
    rows = [[result.get_value(row, column) for column in columns] for row in range(result.ntuples)]
    return [SAME_TYPES.get(name, name) for name in types], rows


@contextlib.contextmanager
def both(run: Run) -> Iterator[tuple[Any, Any]]:
    """Connections to Synod and to PostgreSQL."""
    with (run.cluster(size=1, ports=("postgres",)) as cluster, postgres_judge(run.directory) as url,
          psycopg().connect(postgres_url(cluster), autocommit=True) as synod,
          psycopg().connect(url, autocommit=True) as judge):
        yield synod, judge


def differences(synod: Any, judge: Any, queries: list[str]) -> list[str]:
    answers = ((query, ask(synod, query), ask(judge, query)) for query in queries)
    return [f"{query.removeprefix(ROWS)}\n  {found}\n  {expected}" for query, found, expected in answers
            if found != expected]


@pytest.mark.smoke
def test_main_points(run: Run) -> None:
    """`synod sql` computes PostgreSQL's values, and prints them in its own format."""
    with run.cluster(size=1) as cluster:
        rows = sql(cluster, r"""SELECT DATE '2025-01-31' + INTERVAL '1 month',
            TIMESTAMP '2025-06-14 09:29:59.5'::timestamp(0)::text, concat(true, 1e0::float8, ARRAY[1, 2]),
            age(DATE '2025-03-01', DATE '2000-01-15')::text, make_interval(days => 2)::text,
            regexp_replace('ab', 'a|ab', '$1'), (ARRAY[1, 2])[-1] IS NULL, upper('ß')""")
        assert rows == [["2025-02-28T00:00:00", "2025-06-14 09:30:00", "t1{1,2}", "25 years 1 mon 17 days", "2 days",
                         "$1", "true", "ß"]]
        assert sql(cluster, IN_STAGES + "SELECT unnest(generate_series(1, 2)) AS n ORDER BY n") == [["1"], ["2"]]
        mean = "SELECT avg(TIMESTAMP '2025-01-02 12:00' - TIMESTAMP '2025-01-01') AS mean"
        sql(cluster, f"COPY ({mean}) TO 's3://{BUCKET}/mean.parquet'")
        assert sql(cluster, f"SELECT mean::text FROM 's3://{BUCKET}/mean.parquet'") == [["1 day 12:00:00"]]


def test_values(run: Run) -> None:
    """Texts and types equal PostgreSQL's: in UTC as one task, and in another zone in stages."""
    queries = [f"{ROWS}SELECT id, {expressions} FROM t ORDER BY 1" for expressions in EXPRESSIONS]
    queries += [ROWS + query for query in QUERIES]
    with both(run) as (synod, judge):
        wrong = []
        for zone, partitions in (("UTC", None), ("Europe/Berlin", 3)):
            for connection in (synod, judge):
                connection.execute(f"SET timezone = '{zone}'")
            if partitions:
                synod.execute(f"SET datafusion.execution.target_partitions = {partitions}")
            wrong += differences(synod, judge, queries)
        expect(not wrong, "\n".join(wrong))
        for expression in REFUSED:
            assert "is not supported" in ask(synod, f"{ROWS}SELECT {expression} FROM t"), expression


def random_pattern(chance: random.Random, depth: int) -> str:
    def atom() -> str:
        if depth and chance.random() < 0.4:
            return f"({chance.choice(['', '', '?:'])}{random_pattern(chance, depth - 1)})"
        return chance.choice(["a", "a", "b", "b", ".", "[ab]", "[^a]", r"\s", r"\w"])

    def item() -> str:
        if chance.random() < 0.1:
            return chance.choice(["^", "$", r"\y", r"\m", r"\M", "(?=a)", "(?<!b)"])
        return atom() + chance.choice(["", "", "", "*", "+", "?", "*?", "+?", "??", "{2}", "{1,2}", "{0,2}?"])

    branches = ("".join(item() for _ in range(chance.randint(1, 3))) for _ in range(chance.choice([1, 1, 2])))
    return "|".join(branches)


def test_regular_expressions(run: Run) -> None:
    """Random patterns find the same matches and groups as in PostgreSQL."""
    texts = ["".join(run.chance.choices("aabb \né", k=length)) for length in range(9)]
    calls = ["regexp_match(text, pattern, flags)", r"regexp_replace(text, pattern, '<\&>', flags || 'g')",
             "regexp_split_to_array(text, pattern, flags)", "regexp_like(text, pattern, flags)"]
    with both(run) as (synod, judge):
        wrong = []
        for flags in ("", "", "", "n"):
            cases = itertools.product((random_pattern(run.chance, 2) for _ in range(100)), texts)
            rows = ", ".join(f"({number}, '{pattern}', '{text}', '{flags}')"
                             for number, (pattern, text) in enumerate(cases))
            query = (f"SELECT pattern, text, {', '.join(calls)} FROM (VALUES {rows}) t(id, pattern, text, flags) "
                     "ORDER BY id")
            found, expected = ask(synod, query), ask(judge, query)
            assert not isinstance(found, str) and not isinstance(expected, str), (found, expected)
            wrong += [f"{flags} {own}\n  {right}" for own, right in zip(found[1], expected[1], strict=True)
                      if own != right]
        expect(not wrong, "\n".join(wrong[:20]))

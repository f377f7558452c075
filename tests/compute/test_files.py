"""The values of files in SQL: NULL structs, times and numbers in text, and outputs that `COPY` replaces."""

import json
import threading
from collections.abc import Callable, Sequence

import pytest

from tests.compute.test_jobs import client, job_leader, running_job, slow_count, store_inputs
from tests.compute.test_results import URL, names, refused, same
from tests.compute.tools import IN_STAGES, Rows, add_user, run_program, sql, store
from tests.files.buckets import Bucket, statement
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, in_parallel
from tests.harness.cluster import BUCKET, CLIENT_PORT, Cluster
from tests.harness.run import Run
from tests.swarming.libraries import grpc

pytestmark = pytest.mark.engine

SECRET = "hidden-address"
PEOPLE = [
    {"id": 1, "consent": True, "person": {"email": "shown", "home": {"city": "Rome"}, "tags": ["a"]}},
    {"id": 2, "consent": False, "person": {"email": f"{SECRET}-2", "home": {"city": SECRET}, "tags": [SECRET]}},
    {"id": 3, "consent": None, "person": {"email": f"{SECRET}-3", "home": {"city": SECRET}, "tags": [SECRET]}},
]
# More rows than a sample has.
MANY = 150_000


def store_json(cluster: Cluster, name: str, rows: Sequence[object]) -> str:
    """A row is an object, or its text. Returns the table."""
    lines = [row if isinstance(row, str) else json.dumps(row) for row in rows]
    store(cluster, f"{URL}/{name}.jsonl", "\n".join(lines).encode())
    return f"'{URL}/{name}.jsonl'"


def gives(cluster: Cluster, query: str, *rows: str) -> None:
    """Each row has `|` between its values."""
    same(["|".join(row) for row in sql(cluster, query)], list(rows), query)


def raw_replies(cluster: Cluster, text: str, job: str) -> bytes:
    """Sends a `SqlRequest` that is not durable, and returns the encoded replies."""
    def field(number: int, value: str) -> bytes:
        high, low = divmod(len(value), 128)
        return bytes([number << 3 | 2, 128 | low, high]) + value.encode()

    with grpc().insecure_channel(f"{cluster.host('n1')}:{CLIENT_PORT}") as channel:
        call = channel.unary_stream("/synod.compute.v1.Compute/Sql")
        return b"".join(call(field(1, text) + field(2, job), timeout=TIMEOUT_SECONDS))


def create_masking_view(cluster: Cluster) -> str:
    people = store_json(cluster, "people", PEOPLE)
    sql(cluster, f"CREATE VIEW shared AS SELECT id, CASE WHEN consent THEN person END AS person FROM {people}")
    return people


@pytest.mark.smoke
def test_main_points(run: Run) -> None:
    with run.cluster(size=1) as cluster:
        create_masking_view(cluster)
        gives(cluster, "SELECT person['email'] FROM shared ORDER BY id", "shown", "", "")
        events = store_json(cluster, "events", [{"id": 1, "at": "2025-03-29T13:00:00+02:00"},
                                                {"id": 2, "at": "2025-03-29T12:30:00Z"}])
        gives(cluster, f"SELECT id FROM {events} WHERE \"at\" >= '2025-03-29 12:00:00'", "2")
        for day, total in ((1, 10), (2, 20), (1, 11)):
            sql(cluster, f"COPY (SELECT {day} AS day, {total} AS total) TO '{URL}/report' PARTITIONED BY (day) "
                         "OPTIONS (overwrite partitions)")
        gives(cluster, f"SELECT day, total FROM '{URL}/report' ORDER BY day", "1|11", "2|20")


def test_null_structs(run: Run) -> None:
    """Nothing shows what lies beneath a NULL struct or list, however it has become NULL."""
    with run.cluster(size=1) as cluster:
        people = create_masking_view(cluster)
        run_program("arrow_files", cluster.directory, SECRET)
        for name in ("masked.arrow", "required.parquet"):
            store(cluster, f"{URL}/{name}", cluster.directory / name)
        sources = [
            "shared", f"'{URL}/masked.arrow'", f"'{URL}/required.parquet'",
            f"(SELECT id, nullif(person, other) AS person FROM (SELECT *, CASE WHEN id > 1 THEN person END AS other "
            f"FROM {people}))",
            f"(SELECT a.id, b.person FROM {people} a LEFT JOIN {people} b ON a.id = b.id AND b.consent)",
            f"(SELECT 4 - id AS id, lag(person, 2) OVER (ORDER BY id) AS person FROM {people})",
            f"(SELECT id, (CASE WHEN consent THEN list END)[1] AS person FROM (SELECT *, make_array(person) AS list "
            f"FROM {people}))",
        ]
        for source in sources:
            for settings in ("", IN_STAGES):
                check_masked(cluster, settings, source)
        check_exports(cluster)
        check_comparisons(cluster)


def check_masked(cluster: Cluster, settings: str, source: str) -> None:
    fields = ("person['email'], t.person.email AS dotted, (person).home.city, person['tags'][1], "
              "array_to_string(person['tags'], ','), cardinality(person['tags']), person['email'] IS NULL")
    gives(cluster, f"{settings}SELECT {fields} FROM {source} t ORDER BY id",
          "shown|shown|Rome|a|a|1|false", "||||||true", "||||||true")
    gives(cluster, f"{settings}SELECT count(person['email']), count(DISTINCT person), count(*) FILTER (WHERE "
                   f"person['email'] <> 'shown') FROM {source} t", "1|1|0")
    same(sorted(row[0] for row in sql(cluster, f"{settings}SELECT unnest(person) FROM {source} t")),
         ["", "", "shown"], f"unnest of {source}")


def check_exports(cluster: Cluster) -> None:
    query = ("SELECT person, person['home'] AS home, CASE WHEN id = 1 THEN email END AS email FROM shared "
             f"JOIN (SELECT id, person['email'] AS email FROM '{URL}/people.jsonl') USING (id)")
    for name, options in (("out.jsonl", ""), ("out.parquet", "OPTIONS (compression uncompressed)")):
        sql(cluster, f"COPY ({query}) TO '{URL}/{name}' {options}")
        content = Bucket(cluster.gateway("n1"), BUCKET).get(name)
        expect(b"shown" in content and SECRET.encode() not in content, f"{name} has {content!r}")
    sql(cluster, f"COPY (SELECT id, person['email'] AS email FROM '{URL}/people.jsonl') TO '{URL}/all.parquet'")
    for text in (query, f"SELECT email FROM '{URL}/all.parquet' WHERE id + 0 = 1"):
        stream = raw_replies(cluster, text, "")
        expect(b"shown" in stream and SECRET.encode() not in stream, f"the Arrow stream has {stream!r}")


def check_comparisons(cluster: Cluster) -> None:
    pairs = "(SELECT named_struct('a', a, 'b', b) AS s FROM (VALUES (1, 2), (1, NULL), (0, NULL)) t(a, b)) t"
    other = "named_struct('a', 1, 'b', 5)"
    gives(cluster, f"SELECT s['a'], s['b'], s < {other}, s BETWEEN {other} AND s, s IS NULL FROM {pairs} ORDER BY s",
          "0||true|false|false", "1|2|true|false|false", "1||false|true|false")
    gives(cluster, f"SELECT s['a'], s['b'] FROM {pairs} ORDER BY s NULLS FIRST", "0|", "1|2", "1|")
    gives(cluster, "SELECT ARRAY[1, NULL] > ARRAY[1, 2], (greatest(ARRAY[1, NULL], ARRAY[1, 2]))[2]", "true|")
    gives(cluster, f"SELECT s['a'] FROM (SELECT {other} AS s UNION ALL SELECT named_struct('b', 7, 'a', 3)) ORDER BY 1",
          "1", "3")
    for query in (f"SELECT {other} UNION ALL SELECT named_struct('a', 1, 'c', 5)",
                  f"SELECT CASE WHEN s['a'] = 1 THEN s ELSE named_struct('b', 1, 'c', 5) END FROM {pairs}"):
        refused(cluster, query, "is not supported", "would be lost")


def test_times_and_numbers(run: Run) -> None:
    """JSON and CSV with the same values give the same rows, and no digit is lost."""
    with run.cluster(size=1) as cluster:
        for number, (values, kind) in enumerate((
                (["2025-03-29", ""], "Date32"),
                (["2025-03-29", "2025-03-29T09:30:00", "2025-03-29 09:30"], "Timestamp(µs)"),
                (["2025-03-29T09:00:00Z", "2025-03-29T09:00:00+02:00", "2025-03-29 08:00:00"], "Timestamp(µs, "),
                (["2025-03-29T09:00:00.123456789Z"], "Timestamp(ns, "),
                (["2025-03-29", "unknown"], "Utf8"),
                (["2025-02-30"], "Utf8"))):
            table = store_json(cluster, f"times-{number}", [{"id": at, "v": it} for at, it in enumerate(values)])
            lines = "".join(f"{at},{it}\n" for at, it in enumerate(values))
            store(cluster, f"{URL}/times-{number}.csv", f"id,v\n{lines}".encode())
            query = "SELECT id, v, arrow_typeof(v) FROM {} ORDER BY v, id"
            rows = sql(cluster, query.format(table))
            same(rows, sql(cluster, query.format(f"'{URL}/times-{number}.csv'")), f"{values}")
            expect(rows[0][2].startswith(kind), f"{values} have the type {rows[0][2]}")
        check_nested_times(cluster)
        check_times_as_text(cluster)
        check_numbers(cluster)


def check_nested_times(cluster: Cluster) -> None:
    nested = store_json(cluster, "nested", [r'{"a": {"t": "2025-03-29T13:00:00\u002B02:00"}, "l": ["2025-03-29"]}'])
    gives(cluster, f"SELECT a['t'] < '2025-03-29 12:00:00', l[1] - DATE '2025-03-01' FROM {nested}", "true|28")
    gives(cluster, f"SELECT a ->> 't', l FROM read_json({nested}, types => 'a JSONB, l JSON')",
          '2025-03-29T13:00:00+02:00|["2025-03-29"]')
    store_json(cluster, "parts/1", [{"t": "2025-03-29"}])
    store_json(cluster, "parts/2", [{"t": "2025-03-29T01:00:00+02:00"}])
    gives(cluster, f"SELECT count(*) FROM '{URL}/parts/' WHERE t < '2025-03-29'", "1")
    partly = store_json(cluster, "partly", [{"a": {"t": "2025-03-29"}}, {"a": {"t": "never"}}])
    expect("has text in ['t']" in cluster.attempt("sql", f"SELECT * FROM {partly}").stderr, "no notice names the field")
    late = store_json(cluster, "late", [{"day": "2025-03-29"}] * MANY + [{"day": "2025-03-29T09:00:00Z"}])
    refused(cluster, f"SELECT max(day) FROM {late}", f"line {MANY + 1}", "sample_size")
    gives(cluster, f"SELECT count(DISTINCT day) FROM read_json({late}, sample_size => -1)", "2")


def check_times_as_text(cluster: Cluster) -> None:
    """A function of text gets the file's text, or names the option that gives it that."""
    table = store_json(cluster, "texts", [{"t": "2025-03-29T01:00:00+02:00"}])
    for call, result in (("t LIKE '2025-03-29%'", "true"), ("substr(t, 1, 10)", "2025-03-29"), ("t ~ 'T01'", "true"),
                         ("left(t, 10)", "2025-03-29"), ("length(t)", "25"), ("split_part(t, '+', 2)", "02:00")):
        refused(cluster, f"SELECT {call} FROM {table}", "types => ")
        gives(cluster, f"SELECT {call} FROM read_json({table}, types => 't VARCHAR')", result)


def check_numbers(cluster: Cluster) -> None:
    for number, (values, kind) in enumerate((
            (["19.99", "0.30000000000000004", "3"], "Float64"),
            (["9007199254740993", "1"], "Int64"),
            (["9007199254740993", "0.5"], "Decimal256"),
            (["18446744073709551617", "0.5"], "Decimal256"),
            (["1234567890123456.78", "-0.01"], "Decimal256"))):
        table = store_json(cluster, f"numbers-{number}", [f'{{"v": {it}}}' for it in values])
        store(cluster, f"{URL}/numbers-{number}.csv", "\n".join(["v", *values]).encode())
        for source in (table, f"'{URL}/numbers-{number}.csv'"):
            rows = sql(cluster, f"SELECT v, arrow_typeof(v) FROM {source}")
            same([row[0].removesuffix(".0") for row in rows], values, source)
            expect(rows[0][1].startswith(kind), f"{values} have the type {rows[0][1]}")
    prices = store_json(cluster, "prices", [f'{{"v": {it}}}' for it in ("0.1", '"0.2"', "1.5E+2", "-25e-2")])
    for declared, total in (("DECIMAL(10, 2)", "150.05"), ("NUMERIC", "150.0500000000")):
        gives(cluster, f"SELECT sum(v) FROM read_json({prices}, types => 'v {declared}')", total)
    tiny = store_json(cluster, "tiny", ['{"v": 1e-11}'])
    refused(cluster, f"SELECT v FROM read_json({tiny}, types => 'v NUMERIC')", "1e-11", "another scale")
    late = store_json(cluster, "late-digits", ['{"price": 1234.125}'] * MANY + ['{"price": 9007199254740993}'])
    refused(cluster, f"SELECT max(price) FROM {late}", f"line {MANY + 1}", "sample_size")


def days(version: int, *numbers: int) -> str:
    """A query with one row for each day."""
    listed = ", ".join(map(str, [-1, *numbers]))
    return f"SELECT value AS day, {version} AS version FROM range(9) WHERE value IN ({listed})"


def test_overwrite(run: Run) -> None:
    """A request that comes again has no effect, even after another one. A mistake deletes nothing."""
    with run.cluster(size=1) as cluster:
        for name in ("one.csv", "flat"):
            output = f"TO '{URL}/{name}' OPTIONS (overwrite true)"
            for rows in (3, 2, 0, 1):
                gives(cluster, f"COPY (SELECT * FROM range({rows})) {output}", f"{rows}")
                gives(cluster, f"SELECT count(value) FROM '{URL}/{name}'", f"{rows}")
            for job, step in (("first", 2), ("second", 3), ("first", 2)):
                raw_replies(cluster, f"COPY (SELECT value + {step} AS value FROM '{URL}/{name}') {output}", job)
            gives(cluster, f"SELECT value FROM '{URL}/{name}'", "5")
        same(len(names(cluster)), 3, f"the number of {names(cluster)}")
        check_partitions(cluster)
        check_mistakes(cluster)
        check_guards(cluster)
        cluster.expect_clean()


def check_partitions(cluster: Cluster) -> None:
    table = f"{URL}/visits"

    def expect_after(copy: str, *rows: str) -> None:
        sql(cluster, copy)
        gives(cluster, f"SELECT day, version FROM '{table}' ORDER BY day", *rows)

    by_day = f"TO '{table}' PARTITIONED BY (day) OPTIONS (overwrite"
    expect_after(f"COPY ({days(0)}) {by_day} partitions)")
    expect_after(f"COPY ({days(1, 1, 2)}) {by_day} partitions)", "1|1", "2|1")
    expect_after(f"COPY ({days(2, 2, 3)}) {by_day} partitions)", "1|1", "2|2", "3|2")
    expect_after(f"COPY ({days(3)}) {by_day} partitions)", "1|1", "2|2", "3|2")
    expect_after(f"COPY (SELECT 4 AS version) TO '{table}/day=1' OPTIONS (overwrite true)", "1|4", "2|2", "3|2")
    expect_after(f"COPY (SELECT 5 AS version WHERE false) TO '{table}/day=2/' OPTIONS (overwrite true)", "1|4", "3|2")
    expect_after(f"COPY ({days(6, 1, 4)}) {by_day} all)", "1|6", "4|6")
    same(len(names(cluster, "visits/")), 3, f"the number of {names(cluster, 'visits/')}")


def check_mistakes(cluster: Cluster) -> None:
    for name in ("mine/notes.txt", "parts/part-00000.parquet", "flat/README"):
        store(cluster, f"{URL}/{name}", b"precious")
    sql(cluster, f"COPY (SELECT 1 AS version) TO '{URL}/reports/monday'")
    before, one = names(cluster), "(SELECT 1 AS version)"
    for copy, reason in (
            (f"{one} TO '{URL}/' OPTIONS (overwrite true)", "whole bucket"),
            *((f"{one} TO '{URL}/{name}' OPTIONS (overwrite all)", "no COPY has written")
              for name in ("mine", "parts", "flat", "reports")),
            (f"({days(1, 1)}) TO '{URL}/mine' PARTITIONED BY (day) OPTIONS (overwrite partitions)", "notes.txt"),
            (f"{one} TO '{URL}/visits' OPTIONS (overwrite true)", "partitioned by day"),
            (f"({days(1, 1)}) TO '{URL}/visits' PARTITIONED BY (day) OPTIONS (overwrite true)", "say what is replaced"),
            (f"({days(1, 1)}) TO '{URL}/visits' PARTITIONED BY (version) OPTIONS (overwrite partitions)", "alike"),
            (f"{one} TO '{URL}/visits/day=1' STORED AS CSV OPTIONS (overwrite true)", "alike"),
            (f"({days(1, 1)}) TO '{URL}/visits/day=1' OPTIONS (overwrite true)", "leave that column out"),
            (f"{one} TO '{URL}/one.csv/' OPTIONS (overwrite true)", "this is a file"),
            (f"{one} TO '{URL}/visits' OPTIONS (overwrite true, single_file_output true)", "this is a directory"),
            (f"{one} TO '{URL}/one.csv' OPTIONS (overwrite yes)", "true, false"),
            (f"(SELECT 1 / (value - 5) FROM '{URL}/one.csv') TO '{URL}/one.csv' OPTIONS (overwrite true)", "zero")):
        refused(cluster, f"COPY {copy}", reason)
    eventually(lambda: same(names(cluster), before, "the files after refusals"))


def check_guards(cluster: Cluster) -> None:
    bucket = Bucket(cluster.gateway("n1"), "kept").create(has_lock=True)
    bucket.set("object-lock", "<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                              "<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>")
    copy = "COPY (SELECT {} AS version) TO 's3://kept/ann/out' STORED AS CSV OPTIONS (overwrite true)"
    for version in (1, 2):
        sql(cluster, copy.format(version))
    parts = [bucket.get(it.key, versionId=it.id) for it in bucket.versions("ann/out/part") if it.etag]
    same(sorted(parts), [b"version\n1\n", b"version\n2\n"], "the versions")
    cluster.enable_authentication()
    ann = add_user(cluster, "ann", ["write", "--files=kept/ann/"])
    sql(cluster, copy.format(3), user=ann)
    refused(cluster, "COPY (SELECT 1) TO 's3://kept/out.csv' OPTIONS (overwrite true)", "permission denied", user=ann)
    bucket = Bucket(cluster.gateway("n1"), "kept")
    bucket.try_policy(statement("Deny", "ann", "s3:DeleteObject", "kept/*")).expect(204, "a policy")
    refused(cluster, copy.format(4), "policy", user=ann)
    audit = "".join(path.read_text() for path in cluster.directory.glob("n*/audit*") if path.is_file())
    expect("kept/ann/out" in audit, "the audit log lacks the refusal")
    cluster.run("files", "bucket", "kept", "--quota", "1KiB")
    refused(cluster, "COPY (SELECT * FROM range(9000)) TO 's3://kept/ann/out' OPTIONS (overwrite true)", "quota")
    gives(cluster, "SELECT version FROM 's3://kept/ann/out'", "3")


def test_overwrite_limit(run: Run) -> None:
    with run.cluster(size=1) as cluster:
        copy = (f"COPY (SELECT value AS day, {{0}} AS days FROM range({{0}})) TO '{URL}/t' STORED AS CSV "
                "PARTITIONED BY (day) OPTIONS (overwrite all)")
        sql(cluster, copy.format(998))
        sql(cluster, copy.format(999))
        refused(cluster, copy.format(1000), "at most 1000 files")
        gives(cluster, f"SELECT count(*), min(days), max(days) FROM '{URL}/t'", "999|999|999")


def while_running(writers: list[Callable[[], None]], readers: list[Callable[[], None]]) -> None:
    """Repeats each reader until all writers have ended."""
    is_over = threading.Event()

    def write() -> None:
        try:
            in_parallel(lambda work: work(), writers, len(writers))
        finally:
            is_over.set()

    def repeat(read: Callable[[], None] | None) -> None:
        if read is None:
            return write()
        while not is_over.is_set():
            read()

    in_parallel(repeat, [None, *readers], len(readers) + 1)


def test_overwrite_under_readers(run: Run) -> None:
    """While jobs replace a table, each reader has all rows of one job. Jobs that read their output lose no update."""
    rounds = run.scaled(30, 4)
    with run.cluster(size=1) as cluster:
        table = f"'{URL}/t'"

        def replace(version: int) -> None:
            sql(cluster, f"COPY (SELECT value % 5 AS day, value, {version} AS version FROM range(5000)) TO {table} "
                         "PARTITIONED BY (day) OPTIONS (overwrite all)")

        def replace_often(first: int) -> None:
            for version in range(first, first + rounds):
                replace(version)

        def query() -> None:
            gives(cluster, f"{IN_STAGES}SELECT count(*), count(DISTINCT version) FROM (SELECT * FROM {table} "
                           f"UNION ALL SELECT * FROM read_parquet('{URL}/t/'))", "10000|1")

        def query_partitions() -> None:
            partitions = " UNION ALL ".join(f"SELECT version FROM '{URL}/t/day={day}'" for day in range(5))
            gives(cluster, f"SELECT count(*), count(DISTINCT version) FROM ({partitions})", "5000|1")

        def list_files() -> None:
            parts = [name.rpartition("/")[2] for name in names(cluster, "t/day=")]
            expect(len(parts) == 5 and len(set(parts)) == 1, f"the listing has {parts}")

        replace(0)
        while_running([lambda: replace_often(100), lambda: replace_often(200)], [query, query_partitions, list_files])

        def count_up() -> None:
            for _ in range(4):
                sql(cluster, f"COPY (SELECT n + 1 AS n FROM '{URL}/n.csv') TO '{URL}/n.csv' OPTIONS (overwrite true)")

        store(cluster, f"{URL}/n.csv", b"n\n0\n")
        while_running([count_up, count_up, count_up], [])
        gives(cluster, f"SELECT n FROM '{URL}/n.csv'", "12")
        eventually(lambda: same(len(names(cluster)), 7, f"the number of {names(cluster)}"))


def test_overwrite_without_leader(run: Run) -> None:
    """A job that loses its leader replaces its output once. Queries ignore what it has staged in their table."""
    with run.cluster() as cluster:
        store_inputs(cluster)
        rows, counts = slow_count(cluster)
        partition = f"'{URL}/t/day=1'"
        sql(cluster, f"COPY (SELECT 1 AS total) TO {partition} OPTIONS (overwrite true)")
        copy = (f"COPY (SELECT (total + c)::BIGINT AS total FROM {partition}, (SELECT sum(c) AS c FROM ({counts}))) "
                f"TO {partition} OPTIONS (overwrite true)")
        with client(cluster, "sql", copy):
            job, leader = running_job(cluster), job_leader(cluster)
        cluster.kill(leader)
        totals: Rows = eventually(lambda: sql(cluster, f"SELECT total FROM '{URL}/t'"))
        expect(totals in ([["1"]], [[str(rows + 1)]]), f"the table has {totals}")
        same(cluster.run("job", "wait", job), "1\n", "the rows of the job")
        gives(cluster, f"SELECT day, total FROM '{URL}/t'", f"1|{rows + 1}")
        eventually(lambda: same(len(names(cluster, "t/")), 2, f"the number of {names(cluster, 't/')}"))

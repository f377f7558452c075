"""Results that stay: COPY, stored tables and views, keys as a table, and the shell."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import pty
import select
import subprocess
import threading
import time
from collections.abc import Iterator

import pytest

from tests.compute.tools import add_user, duckdb, expect_refusal, rows_of, sql, store
from tests.files.test_backups import lose_all_disks, restore_words
from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect
from tests.harness.cluster import BUCKET, ROOT_USER, Cluster, User
from tests.harness.run import Run
from tests.transactions.api import DEFAULT, Commit, Connection, Key, Outcome, encoded
from tests.transactions.nodes import PORTS, await_key_spaces, commit_cluster, connect

pytestmark = pytest.mark.engine

URL = f"s3://{BUCKET}"
TEAM = next(name for name in PORTS if name != DEFAULT)
ACCOUNTS, BALANCE = 40, 1000


def same(found: object, expected: object, what: str) -> None:
    expect(found == expected, f"{what}: {str(found)[:600]} instead of {str(expected)[:600]}")


def refused(cluster: Cluster, text: str, *parts: str, user: User = ROOT_USER) -> None:
    expect_refusal(cluster, ["sql", text], *parts, user=user)


def names(cluster: Cluster, prefix: str = "") -> list[str]:
    return sorted(name for name in cluster.gateway(cluster.running()[0]).names(BUCKET) if name.startswith(prefix))


def test_copy(run: Run) -> None:
    """DuckDB reads from S3 what COPY has written in each format. A COPY that fails leaves nothing."""
    count = run.scaled(200_000, least=20_000)
    rows = ("SELECT value AS id, 'ü, \"' || chr(10) || (value % 100) AS text, nullif(value % 3, 0) AS third "
            f"FROM generate_series(1, {count}) GROUP BY value")
    summary = "SELECT count(*), sum(id), count(DISTINCT text), min(text), count(third) FROM"
    expected = [[count, count * (count + 1) // 2, 100, 'ü, "\n0', count - count // 3]]
    with run.cluster() as cluster:
        for name, clauses, pattern in (
                ("one.parquet", "OPTIONS (compression zstd, max_row_group_size 5000)", ""), ("one.csv", "", ""),
                ("one.tsv.gz", "", ""), ("one.jsonl.zst", "", ""), ("parquet", "", "/*.parquet"),
                ("csv/", "STORED AS CSV OPTIONS (compression gzip, delimiter ';')", "*.csv.gz"),
                ("json", "STORED AS JSON", "/*.json"), ("hive", "PARTITIONED BY (text)", "/*/*.parquet")):
            same(sql(cluster, f"COPY ({rows}) TO '{URL}/{name}' {clauses}"), [[str(count)]], name)
            same(duckdb(f"{summary} '{URL}/{name}{pattern}'", cluster), expected, f"DuckDB on {name}")
            same(sql(cluster, f"{summary} '{URL}/{name}'"), [[str(it) for it in expected[0]]], f"Synod on {name}")
        expect(len(names(cluster, "parquet/part-")) > 1 and "parquet/_SUCCESS" in names(cluster), "no parts")
        same(len(names(cluster, "hive/")), 101, "the files of 100 values")
        for name in ("one.csv.bz2", "one.json.xz"):
            sql(cluster, f"COPY '{URL}/one.parquet' TO '{URL}/{name}'")
            same(sql(cluster, f"SELECT count(*) FROM '{URL}/{name}'"), [[str(count)]], name)
        check_order_and_emptiness(cluster, rows, count)
        check_partition_values(cluster)
        check_failures(cluster, rows)


def check_order_and_emptiness(cluster: Cluster, rows: str, count: int) -> None:
    sql(cluster, f"COPY ({rows} ORDER BY id DESC) TO '{URL}/sorted.parquet'")
    same(duckdb(f"SELECT id FROM '{URL}/sorted.parquet'", cluster), [[it] for it in range(count, 0, -1)], "the order")
    sql(cluster, f"COPY ({rows} ORDER BY id DESC) TO '{URL}/thirds' PARTITIONED BY (third)")
    same(duckdb(f"SELECT id FROM '{URL}/thirds/third=__HIVE_DEFAULT_PARTITION__/part-00000.parquet'", cluster),
         [[it] for it in range(count // 3 * 3, 0, -3)], "the order within a partition")
    for name, pattern in (("none.csv", ""), ("none", "/*.parquet")):
        same(sql(cluster, f"COPY (SELECT 1 AS id WHERE false) TO '{URL}/{name}'"), [["0"]], name)
        same(duckdb(f"SELECT count(id) FROM '{URL}/{name}{pattern}'", cluster), [[0]], name)


def check_partition_values(cluster: Cluster) -> None:
    values = ["", "..", "a/b=c", "100% + *", "__HIVE_DEFAULT_PARTITION__", "値", None]
    rows = ", ".join(f"({'NULL' if it is None else repr(it)}, {at})" for at, it in enumerate(values))
    sql(cluster, f"COPY (SELECT * FROM (VALUES {rows}) t(name, id)) TO '{URL}/odd' PARTITIONED BY (name)")
    same(duckdb(f"SELECT name FROM '{URL}/odd/*/*.parquet' ORDER BY id", cluster), [[it] for it in values], "DuckDB")
    same(cluster.read("sql", f"SELECT name FROM '{URL}/odd' ORDER BY id"), [{"name": it} for it in values], "Synod")


def check_failures(cluster: Cluster, rows: str) -> None:
    before = names(cluster)
    for text, reason in (
            (f"COPY ({rows}) TO '{URL}/one.csv'", "exists already"),
            (f"COPY ({rows}) TO '{URL}/parquet'", "exists already"),
            (f"COPY (SELECT 1 / (id - 19999) FROM ({rows})) TO '{URL}/new'", "ivide"),
            (f"COPY (SELECT [1] AS list) TO '{URL}/new.csv'", "cannot write these rows"),
            (f"COPY (SELECT 1 AS id) TO '{URL}/new' PARTITIONED BY (id)", "no column"),
            (f"EXPLAIN ANALYZE COPY ({rows}) TO '{URL}/new.csv'", "not supported"),
            (f"COPY ({rows}) TO '{cluster.directory}/new.csv'", "only stored files")):
        refused(cluster, text, reason)
    eventually(lambda: same(names(cluster), before, "the files after failures"))


def test_definitions(run: Run) -> None:
    """Tables and views are on every node, after a restart, and in a restored backup, also without any bucket."""
    table = f"CREATE EXTERNAL TABLE t STORED AS CSV LOCATION '{URL}/%s.csv'"
    with run.nodes() as cluster:
        cluster.start(*cluster.members)
        eventually(lambda: sql(cluster, "CREATE VIEW one AS SELECT 1 AS n"))
        without_bucket = cluster.read("backup", "create", "backups")["backup"]
        cluster.await_files()
        store(cluster, f"{URL}/a.csv", b"n\n1\n2\n")
        store(cluster, f"{URL}/b.csv", b"n\n10\n")
        same(cluster.run("sql", f"{table % 'a'}; CREATE VIEW v AS SELECT sum(n) FROM t", at="n2"), "", "the output")

        def is_everywhere() -> None:
            for node in cluster.running():
                same(sql(cluster, "SELECT * FROM v", at=node), [["3"]], f"the view at {node}")
                same([row[:2] for row in sql(cluster, "SHOW TABLES", at=node)],
                     [["one", "view"], ["t", "table"], ["v", "view"]], f"the tables at {node}")

        is_everywhere()
        same(sql(cluster, "SHOW CREATE TABLE t"), [["t", table % "a"]], "the text")
        same(sql(cluster, "DESCRIBE t")[0][0], "n", "the column")
        check_scripts(cluster, table)
        check_changes(cluster)
        cluster.kill(*cluster.members)
        cluster.start(*cluster.members)
        eventually(is_everywhere)
        whole = cluster.read("backup", "create", "backups")["backup"]
        for backup, check in ((whole, is_everywhere),
                              (without_bucket, lambda: same(sql(cluster, "SELECT * FROM one"), [["1"]], "the view"))):
            lose_all_disks(cluster)
            cluster.run(*restore_words(cluster, backup))
            cluster.start("n1")
            eventually(check)


def check_scripts(cluster: Cluster, table: str) -> None:
    """Scripts from before definitions were stored read what they define."""
    again = cluster.attempt("--output=csv", "sql", f"{table.replace(' ', '  ') % 'a'}; SELECT sum(n) FROM t")
    expect(rows_of(again.stdout) == [["3"]] and "session" not in again.stderr, f"the same definition: {again}")
    for other in (table % "b", table.replace("TABLE", "TABLE IF NOT EXISTS") % "b"):
        ended = cluster.attempt("--output=csv", "sql", f"{other}; SELECT n FROM t; SELECT n + 1 AS m FROM t")
        expect(ended.stdout == "n\n10\nm\n11\n" and "session only" in ended.stderr, f"another definition: {ended}")
    same(cluster.run("--output=csv", "sql", f"{table % 'b'}; COPY t TO '{URL}/c.csv'; SELECT n FROM t"),
         "count\n1\nn\n10\n", "a definition across a COPY")
    refused(cluster, table % "b", "exists already")


def check_changes(cluster: Cluster) -> None:
    sql(cluster, "CREATE VIEW w AS SELECT * FROM one; CREATE OR REPLACE VIEW w AS SELECT n + 1 AS n FROM one")
    same(sql(cluster, "CREATE TEMPORARY VIEW w AS SELECT 7; SELECT * FROM w"), [["7"]], "the temporary view")
    sql(cluster, "CREATE VIEW IF NOT EXISTS w AS SELECT 8")
    same(sql(cluster, "SELECT * FROM w"), [["2"]], "the replaced view")
    for text, reason in (("CREATE OR REPLACE VIEW one AS SELECT * FROM w", "itself"),
                         ("CREATE TEMPORARY VIEW x AS SELECT 1; CREATE VIEW y AS SELECT * FROM x", "temporary"),
                         (f'CREATE VIEW "{URL}/later.csv" AS SELECT 1', "taken for a file"),
                         ("DROP TABLE w", "DROP VIEW"), ("DROP VIEW w; DROP VIEW w", "have taken effect"),
                         ("SELECT * FROM w", "not found")):
        refused(cluster, text, reason)
    sql(cluster, "DROP VIEW IF EXISTS w")


def put_all(connection: Connection, values: dict[str, str]) -> None:
    puts = [{"request_put": {"key": encoded(key), "value": encoded(value)}} for key, value in values.items()]
    for start in range(0, len(puts), 128):
        connection.post("/v3/kv/txn", {"success": puts[start:start + 128]})


def elect_one_of(cluster: Cluster, wanted: list[str]) -> None:
    """Restarts the node that schedules jobs until another one does, which is wanted."""
    while True:
        eventually(lambda: sql(cluster, "SELECT 1"))
        # Lines begin with their time.
        _, leader = max((line, name) for name in cluster.members
                        for line in (cluster.directory / f"{name}.log").read_text().splitlines()
                        if "schedules jobs now" in line)
        if leader in wanted:
            return await_key_spaces(cluster)
        cluster.kill(leader)
        eventually(lambda: sql(cluster, "SELECT 1"))
        cluster.start(leader)


@pytest.mark.scale(0.02)
def test_keys(run: Run) -> None:
    """A sum over keys is constant while clients transfer between them, in a key space that the leader does not host."""
    with commit_cluster(run, [TEAM], empty=["n1", "n2"]) as cluster:
        elect_one_of(cluster, ["n1", "n2"])
        count = run.scaled(1_000_000, least=10_000)
        # The accounts are at both ends, so that the pages of one scan are read at different times.
        accounts = [f"bank/{'az'[it % 2]}/{it}" for it in range(ACCOUNTS)]
        for key_space in (DEFAULT, TEAM):
            put_all(connect(cluster, "n2", key_space), {name: str(BALANCE) for name in accounts}
                    | {f"bank/m/{it}": "0" for it in range(count if key_space == TEAM else 10_000)})
        for key_space in (DEFAULT, TEAM):
            halves = " UNION ALL ".join(f"SELECT value FROM keys('bank/{it}/', '{key_space}')" for it in "az")
            with transfers(cluster, key_space, accounts):
                for turn in range(run.scaled(20, least=6)):
                    source = f"({halves})" if turn % 2 else f"keys('bank/', '{key_space}')"
                    same(sql(cluster, f"SELECT sum(value::int) FROM {source}", at=cluster.members[turn % 5]),
                         [[str(ACCOUNTS * BALANCE)]], f"the sum in {source}")
        same(sql(cluster, f"SELECT count(*) FROM keys('', '{TEAM}')"), [[str(count + ACCOUNTS)]], "the number of keys")
        check_values(cluster)


@contextlib.contextmanager
def transfers(cluster: Cluster, key_space: str, accounts: list[str]) -> Iterator[None]:
    """Each transfer also writes a key of the default key space, so that those of a team have intents."""
    stopping = threading.Event()

    def transfer(client: int) -> int:
        connection, done = connect(cluster, cluster.members[client]), 0
        pair = [Key(key_space, name) for name in accounts[2 * client:2 * client + 2]]
        while not stopping.is_set():
            old = connection.read(pair)
            new = {key: str(int(old[key]) + change) for key, change in zip(pair, (-1, 1), strict=True)}
            done += connection.commit(Commit(new | {Key(DEFAULT, f"last/{client}"): "1"}, old)) == Outcome.COMMITTED
        return done

    with concurrent.futures.ThreadPoolExecutor() as pool:
        clients = [pool.submit(transfer, client) for client in range(2)]
        try:
            yield
        finally:
            stopping.set()
    expect(all(it.result() > 0 for it in clients), "a client has made no transfer")


def check_values(cluster: Cluster) -> None:
    orders = {f"orders/{it}": json.dumps({"customer": it % 2, "total": it}) for it in range(1, 5)}
    put_all(connect(cluster, "n1"), orders | {"orders0": "beyond the prefix"})
    store(cluster, f"{URL}/customers.csv", b"id,name\n0,ann\n1,bob\n")
    sql(cluster, "CREATE VIEW orders AS SELECT json_get_int(value, 'customer') AS id, "
                 "(value ->> 'total')::int AS total FROM keys('orders/')")
    join = f"SELECT name, sum(total) FROM orders JOIN '{URL}/customers.csv' USING (id) GROUP BY 1 ORDER BY 1"
    same(sql(cluster, join), [["ann", "6"], ["bob", "4"]], "the join")
    revision = str(connect(cluster, "n1").revision("orders/1"))
    same(sql(cluster, "SELECT * FROM keys('orders/1')"),
         [["orders/1", orders["orders/1"], revision, revision, "1", "0"]], "the columns")
    cluster.run("put", "--hex", b"raw/1".hex(), "ff00")
    refused(cluster, "SELECT value FROM keys('raw/')", "raw/1", "binary => true")
    same(sql(cluster, "SELECT value FROM keys('raw/', binary => true)"), [["ff00"]], "the bytes")
    refused(cluster, "SELECT * FROM keys('', 'nowhere')", "nowhere")


def test_sql_rights(run: Run) -> None:
    """Views, keys, settings and outputs go by the rights of whoever sends the statement."""
    with run.cluster() as cluster:
        store(cluster, f"{URL}/secret/a.csv", b"n\n1\n")
        cluster.run("put", "secret/1", "1")
        cluster.run("put", "ann/1", "2")
        cluster.enable_authentication()
        ann = add_user(cluster, "ann", ["readwrite", f"--files={BUCKET}/ann/"], ["read", "--prefix", "ann/"])
        bob = add_user(cluster, "bob")
        sql(cluster, f"CREATE EXTERNAL TABLE secret STORED AS CSV LOCATION '{URL}/secret/'")
        sql(cluster, "CREATE VIEW own AS SELECT value FROM keys('ann/')", user=ann)
        same(sql(cluster, f"SET timezone = '+01:00'; COPY own TO '{URL}/ann/out'", user=ann), [["1"]], "the COPY")
        for user, text in ((ann, "SELECT * FROM secret"), (ann, "SELECT * FROM keys('')"), (bob, "SELECT * FROM own"),
                           (ann, f"COPY own TO '{URL}/secret/out'"), (ann, f"COPY secret TO '{URL}/ann/copy'"),
                           (bob, "DROP VIEW own"), (bob, "CREATE OR REPLACE VIEW own AS SELECT 1; SELECT 1"),
                           (ann, "SET datafusion.runtime.memory_limit = '9G'; SELECT 1"),
                           (ann, "SET datafusion.execution.batch_size = 100000000; SELECT 1")):
            refused(cluster, text, "permission denied", user=user)
        sql(cluster, f"CREATE EXTERNAL TABLE out STORED AS PARQUET LOCATION '{URL}/ann/out/'", user=ann)
        for text in ("INSERT INTO out VALUES ('1')", "EXPLAIN ANALYZE INSERT INTO out VALUES ('1')",
                     "CREATE TABLE t AS SELECT 1", "SELECT 1 INTO t", "PREPARE p AS SELECT 1"):
            refused(cluster, text, "not supported", user=ann)
        refused(cluster, "SELECT 1" + " + 1" * 20_000, "operators", user=bob)
        same(sql(cluster, "SELECT 1" + " + 1" * 1000 + " AS n", user=bob), [["1001"]], "a long chain")
        for refusal in ("view own", "memory_limit", 'keys \\"ann/'):
            eventually(lambda: expect(any(refusal in log.read_text() for log in cluster.directory.glob("*/audit.log")),
                                      f"no audit log has {refusal}"))
        sql(cluster, "CREATE OR REPLACE VIEW own AS SELECT 1")
        sql(cluster, "DROP VIEW own", user=ann)
        check_team(cluster, ann)


def check_team(cluster: Cluster, user: User) -> None:
    """A team's key space has its own users, and the cluster's administrator is none of them."""
    cluster.run("keyspace", "create", TEAM, f"--port={PORTS[TEAM]}", "--no-auth")
    eventually(lambda: cluster.run("put", "eva/1", "3", port=PORTS[TEAM], user=None))
    for words in ("user add root --new-password-file=root-password", "user grant-role root root",
                  "user add eva --new-password-file=root-password", "role add eva",
                  "role grant-permission eva read --prefix eva/", "user grant-role eva eva", "auth enable"):
        cluster.run(*words.split(), port=PORTS[TEAM], user=None)
    query, login = f"SELECT value FROM keys('%s', '{TEAM}')", f"--keyspace-user={TEAM}=eva:{ROOT_USER[1]}"
    refused(cluster, query % "eva/", "--keyspace-user")
    same(rows_of(cluster.run("--output=csv", "sql", login, query % "eva/", user=user)), [["3"]], "the team's key")
    expect_refusal(cluster, ["sql", login, query % ""], "permission denied")


class Shell:
    """`synod sql` on a terminal."""

    def __init__(self, terminal: int) -> None:
        self.terminal, self.unread = terminal, ""

    def until(self, text: str) -> str:
        """Returns what was printed before `text`."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while text not in self.unread:
            if not select.select([self.terminal], [], [], max(0, deadline - time.monotonic()))[0]:
                raise Failed(f"the shell does not print {text!r}, but {self.unread!r}")
            self.unread += os.read(self.terminal, 4096).decode(errors="replace")
        before, self.unread = self.unread.split(text, 1)
        return before

    def type(self, keys: str, shows: str = "") -> None:
        """Waits for `shows`, and then for the next prompt."""
        os.write(self.terminal, keys.encode())
        self.until(shows or "\n")
        self.until("synod> ")


@contextlib.contextmanager
def open_shell(cluster: Cluster, state: pathlib.Path) -> Iterator[Shell]:
    terminal, own = pty.openpty()
    # With a controlling terminal, Ctrl-C is a signal.
    process = subprocess.Popen(["setsid", "--ctty", *cluster.command("sql")], stdin=own, stdout=own, stderr=own,
                               env=os.environ | {"XDG_STATE_HOME": str(state), "TERM": "xterm"})
    try:
        opened = Shell(terminal)
        opened.until("synod> ")
        yield opened
        os.write(terminal, b"\x04")
        same(process.wait(TIMEOUT_SECONDS), 0, "the exit code after Ctrl-D")
    finally:
        process.kill()
        process.wait()
        os.close(terminal)
        os.close(own)


def test_shell(run: Run) -> None:
    """The shell keeps its settings, outlives errors, Ctrl-C and its login, and has a history."""
    with run.cluster("--auth-token-ttl=2") as cluster:
        cluster.enable_authentication()
        with open_shell(cluster, run.directory) as first:
            first.type("CREATE TEMPORARY VIEW v AS SELECT 6 * 7 AS n;\r")
            first.type("SET timezone = '+05:30';\r")
            first.type("SELEC 1;\r", "synod: ")
            os.write(first.terminal, b"SELECT ';'\r")
            first.until("-> ")
            first.type("|| n FROM v;\r", ";42")
            # The progress bar shows that the query runs.
            os.write(first.terminal, b"SELECT sum(value % 7) FROM range(1000000000000);\r")
            first.until("stage")
            first.type("\x03", "cancelled")
            # The login expires meanwhile.
            time.sleep(3)
            first.type("SHOW timezone;\r", "+05:30")
            first.type(f"COPY v TO '{URL}/v.csv';\r", "(1 row)")
            first.type("\\d\r", "view")
            first.type("SELECT 111 * 111;\r", "12321")
        with open_shell(cluster, run.directory) as second:
            second.type("\x1b[A\r", "12321")
            second.type("SELECT * FROM v;\r", "not found")
        piped = subprocess.run(cluster.command("--output=csv", "sql"), input="SELECT 1 AS a;\nSELECT x;\nSELECT 3",
                               capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
        same((piped.returncode, piped.stdout), (5, "a\n1\n"), "a script on standard input")

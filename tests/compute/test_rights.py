"""A user queries what the rights to files allow, and nothing else."""

import subprocess

import pytest

from tests.compute.test_limits import COUNT
from tests.compute.tools import add_user, expect_refusal, sql, store
from tests.files.buckets import BY_DEFAULT, Bucket, conditional, statement
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import BUCKET, REFUSED, Cluster, User
from tests.harness.run import Run

pytestmark = pytest.mark.engine

OWN, SECRET = f"s3://{BUCKET}/ann/", "classified"


def forbidden_queries(name: str) -> list[str]:
    """Every way in which a statement can name a file."""
    return [
        f"SELECT * FROM '{name}'",
        f"SELECT * FROM '{OWN}numbers.csv' WHERE n = (SELECT count(*) FROM '{name}')",
        f"SELECT * FROM read_csv('{name}')",
        f"EXPLAIN SELECT * FROM '{name}'",
        f"DESCRIBE '{name}'",
        f"CREATE EXTERNAL TABLE t (word VARCHAR) STORED AS CSV LOCATION '{name}'; SELECT * FROM t",
        f"CREATE UNBOUNDED EXTERNAL TABLE u (word VARCHAR) STORED AS CSV LOCATION '{name}'; SELECT * FROM u LIMIT 1",
        f"CREATE VIEW v AS SELECT * FROM '{name}'; SELECT * FROM v",
        f"COPY (SELECT * FROM '{name}') TO '{OWN}stolen.csv'",
    ]


def check_reads(cluster: Cluster, ann: User) -> None:
    local = cluster.directory / "secret.csv"
    local.write_text(f"word\n{SECRET}\n")
    for key in ("secret.csv", "ann.csv", "anna/secret.csv"):
        store(cluster, f"s3://{BUCKET}/{key}", local)
    for node in cluster.members:
        for name in (f"{OWN}numbers.csv", OWN, OWN.rstrip("/"), f"{OWN}*.csv"):
            expect(sql(cluster, f"SELECT count(*) FROM '{name}'", at=node, user=ann) == [[str(COUNT)]], name)
        for name in (f"s3://{BUCKET}/secret.csv", str(local)):
            expect(sql(cluster, f"SELECT * FROM '{name}'", at=node) == [[SECRET]], f"the administrator reads {name}")
            expect_refusal(cluster, ["sql", f"SELECT * FROM '{name}'"], name, "permission denied", at=node, user=ann)
    keys = ("secret.csv", "absent.csv", "", "ann*", "ann.csv", "{ann,anna}/*", "ann/../secret.csv", "ann/../*")
    names = [*(f"s3://{BUCKET}/{key}" for key in keys), str(local), f"file://{local}", "secret.csv",
             f"{cluster.directory}/*.csv", f"synod://files/16-0-0/{str(local).replace('/', '%2F')}"]
    for number, query in enumerate(query for name in names for query in forbidden_queries(name)):
        node = cluster.members[number % len(cluster.members)]
        line = expect_refusal(cluster, ["sql", query], at=node, user=ann)
        expect(SECRET not in line, f"a refusal shows the file: {line}")
    audit = "".join(path.read_text() for path in cluster.directory.glob("n*/audit*") if path.is_file())
    expect(any("ann" in line and f"{BUCKET}/secret.csv" in line for line in audit.splitlines()),
           "the audit log has no refusal of a file")


def check_writes(cluster: Cluster, ann: User) -> None:
    for target in (f"s3://{BUCKET}/copy.csv", "s3://another/copy.csv", str(cluster.directory / "copy.csv")):
        expect_refusal(cluster, ["sql", f"COPY (SELECT 1) TO '{target}'"], user=ann)
    expect(not (cluster.directory / "copy.csv").exists(), "a user has written to a node's disk")
    expect_refusal(cluster, ["mapreduce", f"--input={OWN}", f"--output={OWN}out", "--map=cat"], user=ann)
    expect_refusal(cluster, ["sql", "SELECT 1"], user=None)


def check_withdrawal(cluster: Cluster, ann: User) -> None:
    table = f"'{OWN}numbers.csv'"
    endless = f"SELECT max(a.n * b.n % (c.n + 1) + d.n) FROM {table} a, {table} b, {table} c, {table} d"
    with subprocess.Popen(cluster.command("sql", endless, user=ann), cwd=cluster.directory, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True) as query:
        try:
            eventually(lambda: expect("running" in cluster.run("job", "list"), "the query does not run"))
            cluster.run("user", "revoke-role", "ann", "ann")
            _, errors = query.communicate(timeout=TIMEOUT_SECONDS)
            expect(query.returncode == REFUSED, f"a query without its right ends with {query.returncode}, {errors}")
        finally:
            query.kill()


def test_rights(run: Run) -> None:
    """A user with the right to one prefix can query that and nothing else, neither other files nor a node's disk."""
    with run.cluster(has_tls=True) as cluster:
        cluster.enable_authentication()
        ann = add_user(cluster, "ann", ["readwrite", f"--files={BUCKET}/ann/"])
        store(cluster, f"{OWN}numbers.csv", "\n".join(["n", *map(str, range(COUNT))]).encode())
        check_reads(cluster, ann)
        check_writes(cluster, ann)
        check_withdrawal(cluster, ann)


def test_settings(run: Run) -> None:
    """Queries read and write a bucket with versions and encryption, and its policy denies them."""
    with run.cluster(has_master_key=True) as cluster:
        bucket = Bucket(cluster.gateway("n1"), BUCKET)
        bucket.set_versioning()
        bucket.set("encryption", BY_DEFAULT)
        cluster.run("sql", f"COPY (SELECT * FROM generate_series(1, 100000)) TO '{OWN}table/' STORED AS PARQUET")
        total = f"SELECT sum(value) AS total FROM '{OWN}table/'"
        expect(cluster.read("sql", total) == [{"total": 5_000_050_000}], "the table has other rows")
        file = next(it for it in bucket.gateway.names(BUCKET) if it.endswith(".parquet"))
        expect("x-amz-server-side-encryption" in bucket.request("HEAD", file).headers, "the result is not encrypted")
        bucket.try_policy(statement("Deny", "*", "s3:*Object", f"{BUCKET}/ann/*")).expect(204, "a policy")
        for denied in (total, f"COPY (SELECT 1 AS one) TO '{OWN}other/' STORED AS CSV"):
            ended = cluster.attempt("sql", denied)
            expect(ended.returncode == REFUSED and "policy" in ended.stderr, f"{denied}: {ended}")


def test_policy_conditions(run: Run) -> None:
    """A query has the address and the TLS of its client, whichever node runs it."""
    with run.cluster(has_tls=True) as cluster:
        bucket, select = Bucket(cluster.gateway("n1"), BUCKET), f"SELECT * FROM '{OWN}words/'"
        denial = statement("Deny", "*", "s3:*", f"{BUCKET}/*")
        here = {"aws:SourceIp": "127.0.0.0/8"}
        bucket.try_policy(conditional(denial, {"Bool": {"aws:SecureTransport": "false"}}),
                          conditional(denial, {"NotIpAddress": here})).expect(204, "a policy")
        cluster.run("sql", f"COPY (SELECT 'text' AS word) TO '{OWN}words/' STORED AS PARQUET")
        for member in cluster.members:
            expect(cluster.read("sql", select, at=member) == [{"word": "text"}], "the table has other rows")
        bucket.try_policy(conditional(denial, {"IpAddress": here})).expect(204, "a policy")
        ended = cluster.attempt("sql", select)
        expect(ended.returncode == REFUSED and "policy" in ended.stderr, f"{select}: {ended}")


def test_policy_denies_listing(run: Run) -> None:
    """A file that is named exactly needs no right to list its bucket."""
    with run.cluster(size=1) as cluster:
        file = f"'{OWN}words/a.parquet'"
        cluster.run("sql", f"COPY (SELECT 'text' AS word) TO {file}")
        bucket = Bucket(cluster.gateway("n1"), BUCKET)
        bucket.try_policy(statement("Deny", "*", "s3:ListBucket", BUCKET)).expect(204, "a policy")
        assert sql(cluster, f"SELECT * FROM {file}") == [["text"]]
        expect_refusal(cluster, ["sql", f"SELECT * FROM '{OWN}words/'"], "policy")


def test_policy_denies_a_tag(run: Run) -> None:
    """A query reads no file that has a denied tag, and all others."""
    with run.cluster(size=1) as cluster:
        bucket, select = Bucket(cluster.gateway("n1"), BUCKET), f"SELECT * FROM '{OWN}words/'"
        cluster.run("sql", f"COPY (SELECT 'text' AS word) TO '{OWN}words/a.parquet'")
        secret = {"StringEquals": {"s3:ExistingObjectTag/class": "secret"}}
        denial = statement("Deny", "*", "s3:GetObject", f"{BUCKET}/*")
        bucket.try_policy(conditional(denial, secret)).expect(204, "a policy")
        assert cluster.read("sql", select) == [{"word": "text"}]
        tags = "<TagSet><Tag><Key>class</Key><Value>secret</Value></Tag></TagSet>"
        bucket.set("tagging", tags, "ann/words/a.parquet")
        ended = cluster.attempt("sql", select)
        expect(ended.returncode == REFUSED and "policy" in ended.stderr, f"{select}: {ended}")


@pytest.mark.smoke
def test_policy_denies_one_file(run: Run) -> None:
    """No directory, pattern, table or view leads to a file that a policy denies, even if the leader has it cached."""
    with run.cluster(size=1) as cluster:
        for key, word in (("a.parquet", "public"), ("hr/z.parquet", SECRET)):
            cluster.run("sql", f"COPY (SELECT '{word}' AS word) TO '{OWN}words/{key}'")
        bucket = Bucket(cluster.gateway("n1"), BUCKET)
        denial = statement("Deny", "ann", "s3:GetObject", f"{BUCKET}/ann/words/hr/*")
        bucket.try_policy(denial).expect(204, "a policy")
        cluster.enable_authentication()
        ann = add_user(cluster, "ann", ["readwrite", f"--files={BUCKET}/ann/"])
        for name in (f"{OWN}words/", f"{OWN}words/hr/", f"{OWN}words/*/*.parquet"):
            select = f"SELECT * FROM '{name}'"
            assert [SECRET] in sql(cluster, select)
            table = f"CREATE TEMPORARY EXTERNAL TABLE t STORED AS PARQUET LOCATION '{name}'; SELECT * FROM t"
            view = f"CREATE TEMPORARY VIEW v AS {select}; SELECT * FROM v"
            for query in (select, table, view, f"DESCRIBE '{name}'", f"COPY ({select}) TO '{OWN}stolen.csv'"):
                expect_refusal(cluster, ["sql", query], "policy", "hr/z.parquet", user=ann)
        assert sql(cluster, f"SELECT * FROM '{OWN}words/a*'", user=ann) == [["public"]]

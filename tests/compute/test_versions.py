"""The engine in a cluster that a release has founded, before its version is raised."""

import pytest

from tests.compute.test_jobs import job_leader
from tests.compute.test_lost_work import MAPS, REDUCES, LoggedJob, check_result, store_words
from tests.compute.tools import IN_STAGES, add_user, expect_refusal, sql
from tests.harness.cargo import FOURTH_RELEASE, SECOND_RELEASE, includes_engine, release
from tests.harness.checks import eventually, expect, wait_for
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run

pytestmark = pytest.mark.engine


def exchange(cluster: Cluster, binary: str) -> None:
    for name in cluster.members:
        cluster.stop(name)
        cluster.launch(name, binary)
        cluster.await_ready(name)
        eventually(lambda: cluster.run("put", "exchanged", name, at=name))


def check_released_features(cluster: Cluster, output: str) -> None:
    numbers, directory = cluster.directory / "numbers.csv", cluster.directory / output
    table = f"CREATE EXTERNAL TABLE numbers STORED AS CSV LOCATION '{numbers}';"
    for node in cluster.members:
        for query in (f"SELECT sum(n) FROM '{numbers}'", f"{table} SELECT sum(n) FROM numbers"):
            expect(sql(cluster, query, at=node) == [["6"]], f"{query} has a wrong sum on {node}")
    cluster.run("mapreduce", f"--input={numbers}", f"--output={directory}", "--map=cat", "--reduce=wc -l",
                "--reduces=1")
    expect((directory / "part-00000").read_text().split() == ["4"], "a job has a wrong output")


def check_refusals(cluster: Cluster) -> list[str]:
    numbers, output = cluster.directory / "numbers.csv", cluster.directory / "refused"
    job = ["mapreduce", f"--input={numbers}", f"--output={output}", "--map=cat"]
    lines = [expect_refusal(cluster, words, "version", "upgrade") for words in (
        ["sql", "SELECT * FROM 's3://files/numbers.csv'"],
        ["sql", "COPY (SELECT 1) TO 's3://files/one.csv'"],
        ["sql", "CREATE VIEW one AS SELECT 1"],
        ["sql", "SELECT * FROM keys('')"],
        ["sql", "DROP VIEW one"],
        [*job, "--detach"],
        [*job, "--sorted"],
        [*job, f"--file={numbers}"],
    )]
    lines.append(expect_refusal(cluster, ["sql", "SELECT 1"], "version 3", user=add_user(cluster, "ann")))
    expect(not output.exists(), "a job that is refused has an output")
    expect_refusal(cluster, ["sql", "SELECT * FROM numbers"], "not found")
    expect(cluster.read("job", "list") == [], "a job is recorded")
    return lines


def test_old_cluster(run: Run) -> None:
    """At cluster version 2, paths on the nodes work, the rest is refused, and the release opens the data again."""
    released = release(SECOND_RELEASE)
    with run.secure_nodes() as cluster:
        (cluster.directory / "numbers.csv").write_text("n\n1\n2\n3\n")
        for name in cluster.members:
            cluster.launch(name, released)
        cluster.await_ready(*cluster.members)
        eventually(lambda: cluster.run("put", "founded", "by the release"))
        exchange(cluster, run.synod)
        check_released_features(cluster, "before")
        for line in check_refusals(cluster):
            run.say(line)
        exchange(cluster, released)
        expect(cluster.run("get", "founded").strip() == "by the release", "the release has lost a key")
        exchange(cluster, run.synod)
        eventually(lambda: cluster.run("cluster", "upgrade"))
        eventually(lambda: cluster.run("sql", "CREATE OR REPLACE VIEW one AS SELECT 1"))
        check_released_features(cluster, "after")


def check_job_and_query(cluster: Cluster, name: str) -> None:
    words = eventually(lambda: store_words(cluster))
    job = LoggedJob(cluster, name)
    counters = job.finish()["result"]["counters"]
    check_result(job.lines(), counters, words)
    query = f"{IN_STAGES} SELECT count(DISTINCT word) FROM read_csv('s3://{BUCKET}/words', header => false) AS t(word)"
    expect(sql(cluster, query) == [[str(len(set(words)))]], "a query has a wrong count")


def test_version_4(run: Run) -> None:
    """At cluster version 4, a job outlives its leader without records, and the release opens the data again.

    If the release has the engine, jobs also run while the nodes are exchanged one by one.
    """
    released = release(FOURTH_RELEASE)
    with run.nodes() as cluster:
        for name in cluster.members:
            # As a plain path, the release gets the flags of a current node.
            cluster.launch(name, str(released))
        cluster.await_ready(*cluster.members)
        cluster.await_files()
        for name in cluster.members:
            cluster.stop(name)
            cluster.start(name)
            if includes_engine(released) or name == cluster.members[-1]:
                check_job_and_query(cluster, f"with-{name}")

        words, job = store_words(cluster), LoggedJob(cluster, "interrupted")
        wait_for("a reducer has begun", lambda: any(start.kind == "reduce" for start in job.starts()))
        leader = job_leader(cluster)
        cluster.kill(leader)
        cluster.start(leader)
        job.await_tasks_done(MAPS + REDUCES - 1)
        staged = cluster.gateway(leader).names(BUCKET, "_interrupted")
        expect(bool(staged) and not any(name.endswith(".record") for name in staged), f"the job has staged {staged}")
        counters = job.finish()["result"]["counters"]
        check_result(job.lines(), counters, words)

        exchange(cluster, str(released))
        check_result(job.lines(), counters, words)

"""Produces the troubles of buckets, sagas and jobs on real nodes, and expects each as the first finding."""

import contextlib

import pytest

from tests.compute.test_jobs import ENDLESS, HeldJob, client, job_leader, running_job, store_inputs
from tests.files.buckets import ABORT_UPLOADS, Bucket, expiry, rule
from tests.harness.checks import eventually, expect, in_parallel, wait_for
from tests.harness.cluster import BUCKET, DAY_SECONDS, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB
from tests.lab.findings import diagnose, expect_first, expect_none, step
from tests.sagas.api import Coordinator, saga
from tests.sagas.tools import Service, base_url

pytestmark = pytest.mark.consensus("raft")

JOB_SLOTS = 32


def near_quota(run: Run, cluster: Cluster) -> None:
    bucket = Bucket(cluster.gateway("n2"), "photos").create()
    cluster.run("files", "bucket", "photos", "--quota=1MiB")
    bucket.put("large", bytes(950 * KIB))
    expect_first(run, cluster, "bucket-nearly-full", "bucket photos")
    cluster.run("files", "bucket", "photos", "--quota=10MiB")
    expect_none(cluster)


def abandoned_upload(run: Run, cluster: Cluster) -> None:
    bucket = Bucket(cluster.gateway("n2"), "videos").create()
    upload = bucket.gateway.create_upload("videos/raw/film").expect(200, "an upload").texts("UploadId")[0]
    bucket.gateway.put_part("videos/raw/film", upload, 1, bytes(200 * KIB)).expect(200, "a part")
    bucket.set("lifecycle", rule("<Prefix>tmp/</Prefix>", ABORT_UPLOADS))
    step(cluster, DAY_SECONDS)
    expect_first(run, cluster, "uploads-abandoned", "bucket videos", is_advice=True)
    bucket.set("lifecycle", rule("<Prefix>raw/</Prefix>", ABORT_UPLOADS))
    expect_none(cluster)


def old_versions(run: Run, cluster: Cluster) -> None:
    bucket = Bucket(cluster.gateway("n2"), "settings").create()
    bucket.set_versioning()
    in_parallel(lambda number: bucket.put(f"file-{number % 20}", b"x"), range(1020), threads=8)
    expect_first(run, cluster, "versions-piling-up", "bucket settings", is_advice=True)
    bucket.set("lifecycle", rule("", expiry(30)))
    expect_none(cluster)


def timeouts(run: Run, cluster: Cluster, coordinator: Coordinator, service: Service) -> None:
    """First a client never decides. Then the second of two services is too slow."""
    for number in range(5):
        coordinator.expect(200, "prepare", {"gid": f"cart-{number}", "trans_type": "tcc", "timeout_to_fail": 1})
        coordinator.await_status(f"cart-{number}", "failed")
    # The finding names any one of them.
    subject = eventually(lambda: named(cluster, "sagas-timing-out"))[0]
    expect(subject.startswith("transaction cart-"), f"the finding is about {subject}")
    expect_first(run, cluster, "sagas-timing-out", subject)
    step(cluster, 600)
    expect_none(cluster)
    with Service().running() as first:
        for number in range(5):
            order = saga(f"order-{number}", service.url, "ok", "busy", timeout_to_fail=60)
            order["steps"][0] = {"action": f"{first.url}/ok", "compensate": f"{first.url}/undo"}
            coordinator.expect(200, "submit", order)
            wait_for("the second step begins", lambda: order["gid"] in service.calls)
        step(cluster, 60)
        expect_first(run, cluster, "sagas-timing-out", f"service {service.url}")
    step(cluster, 600)


def named(cluster: Cluster, kind: str) -> list[str]:
    """The objects of the findings of a kind, of which there must be one."""
    findings = diagnose(cluster)
    expect(any(it["kind"] == kind for it in findings), f"{kind} is not found: {findings}")
    return [it["object"] for it in findings if it["kind"] == kind]


def not_yet(run: Run, cluster: Cluster, coordinator: Coordinator, service: Service) -> None:
    for number in range(10):
        coordinator.expect(200, "submit", saga(f"loan-{number}", service.url, "busy"))
    expect_none(cluster)
    step(cluster, 600)
    expect_first(run, cluster, "sagas-accumulating", f"service {service.url}")
    service.repaired.set()
    expect_none(cluster)


@pytest.mark.parametrize("trouble", ["refusal", "compensation", "confirm", "unreachable"])
def test_stuck_sagas(run: Run, trouble: str) -> None:
    """A service refuses with status 500, fails a compensation, refuses the second phase of a TCC, or does not run."""
    with (run.cluster("--test-cluster", size=1, ports=(), has_sagas=True, user=None) as cluster,
          Service().running() as service):
        coordinator = Coordinator(base_url(cluster, "n1"))
        url = "http://127.0.0.1:1" if trouble == "unreachable" else service.url
        order = saga("order", url, "fail")
        if trouble == "compensation":
            order["steps"] = [{"action": f"{url}/refuse", "compensate": f"{url}/fail"}]
        elif trouble == "confirm":
            order = {"gid": "order", "trans_type": "tcc"}
            coordinator.expect(200, "prepare", order)
            coordinator.expect(200, "registerBranch",
                               order | {"branch_id": "1", "confirm": f"{url}/refuse", "cancel": f"{url}/undo"})
        coordinator.expect(200, "submit", order)
        wait_for("a call fails", lambda: any(it["error"] for it in cluster.read("saga", "show", "order")["waits"]))
        assert "sagas-stuck" not in [it["kind"] for it in diagnose(cluster)]
        step(cluster, 60)

        def is_first() -> None:
            findings = diagnose(cluster)
            expect(any(it["kind"] == "sagas-stuck" and url in it["text"] for it in findings[:1]), f"{findings}")

        eventually(is_first)


def test_buckets_and_sagas(run: Run) -> None:
    """Quotas, abandoned uploads and old versions; transactions that time out, or wait for ever."""
    with run.cluster("--test-cluster", has_sagas=True, user=None) as cluster, Service().running() as service:
        for of_buckets in (near_quota, abandoned_upload, old_versions):
            of_buckets(run, cluster)
        for of_sagas in (timeouts, not_yet):
            of_sagas(run, cluster, Coordinator(base_url(cluster, "n2")), service)


def long_query(run: Run, cluster: Cluster) -> None:
    with client(cluster, "sql", ENDLESS):
        job = running_job(cluster)
        expect_none(cluster)
        step(cluster, 600)
        for name in cluster.members:
            expect_first(run, cluster, "query-long-running", f"job {job}", at=name)
    expect_none(cluster)


def unread_result(run: Run, cluster: Cluster) -> None:
    """Nobody reads the pipe of a client, whose result of 160 MB exceeds all buffers."""
    with client(cluster, "--output=csv", "sql", "SELECT value, value + 1 AS next FROM range(10000000)"):
        job = running_job(cluster)
        step(cluster, 60)
        expect_first(run, cluster, "results-unread", f"job {job}")
    expect_none(cluster)


def no_slots(run: Run, cluster: Cluster) -> None:
    held = [HeldJob(cluster, f"held-{number}") for number in range(JOB_SLOTS)]
    with contextlib.ExitStack() as releases:
        for it in held:
            releases.callback(it.release)
        jobs = [cluster.run(*it.words, "--detach").strip() for it in held]
        expect(expect_first(run, cluster, "job-slots-nearly-full", f"job {jobs[0]}").get("is_critical"), "a warning")
    for job in jobs:
        cluster.run("job", "wait", job)
    expect_none(cluster)


def restarts(run: Run, cluster: Cluster) -> None:
    held = HeldJob(cluster, "restarted")
    job = held.detach()
    for attempt in (2, 3):
        leader = job_leader(cluster)
        cluster.kill(leader)
        cluster.start(leader)
        wait_for("the next attempt", lambda: len(held.mappers()) >= attempt)
    expect_first(run, cluster, "job-restarting", f"job {job}")
    held.release()
    cluster.run("job", "wait", job)


def failures(run: Run, cluster: Cluster) -> None:
    for number in range(3):
        # A job that fails at once would fail the command that submits it.
        job = cluster.run("mapreduce", f"--input=s3://{BUCKET}/words.txt", f"--output=s3://{BUCKET}/failed-{number}",
                          "--map=sh -c 'sleep 1; exit 1'", "--reduce=uniq", "--detach").strip()
        expect(cluster.attempt("job", "wait", job).returncode != 0, "the job succeeds")
    expect_first(run, cluster, "jobs-failing", f"job {job}")


@pytest.mark.engine
def test_jobs(run: Run) -> None:
    """Long queries, unread results, a lack of slots, and jobs that restart or fail."""
    with run.cluster("--test-cluster", user=None) as cluster:
        store_inputs(cluster)
        for trouble in (long_query, unread_result, no_slots, restarts, failures):
            trouble(run, cluster)

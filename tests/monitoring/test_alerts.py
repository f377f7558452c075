"""Causes the fault of each alert on real nodes.

A fault is a generator that yields three times: when the cluster is well, when the fault is there, and when it is
repaired. Its alerts must be silent, fire, and be silent again.
"""

import contextlib
import functools
import itertools
import os
import pathlib
import select
import shlex
import shutil
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Generator

from tests.backups.stores import proxied, status
from tests.files.test_repair import damage
from tests.harness.checks import eventually, expect, need
from tests.harness.cluster import BUCKET, CLIENT_PORT, DISK_BYTES, PEER_PORT, RESERVE_BYTES, SAGAS_ON_LOOPBACK, Cluster
from tests.harness.processes import started
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content
from tests.lab.findings import step
from tests.lab.test_doctor_streams import consume, member, produce, read, sample_after
from tests.monitoring.load import TEAM, TEAM_PORT, create_team, proxy, puts, registered, repeating, web_server
from tests.monitoring.prometheus import Prometheus, nodes, running, watching
from tests.sagas.api import Coordinator, saga
from tests.sagas.tools import Service, base_url
from tests.streams.transactional import Transactional

Steps = Generator[tuple[Cluster, Prometheus], None, None]
CAUSED: set[str] = set()
# The exit code of a command line that `synod` does not understand.
USAGE = 2
# Keeps the leader while disks or links are slow.
SLOW_ELECTIONS = "--election-timeout=4000"


def await_silence(prometheus: Prometheus, names: tuple[str, ...]) -> None:
    def are_silent() -> None:
        expect(not prometheus.query("up == 0"), "Prometheus cannot scrape a target")
        active = [it for it in prometheus.alerts() if it["labels"]["alertname"] in names]
        expect(not active, f"active without their fault: {active}")

    eventually(are_silent)


def await_firing(run: Run, cluster: Cluster, prometheus: Prometheus, names: tuple[str, ...]) -> None:
    """Also runs the commands that the alerts suggest."""
    fired: dict[str, dict[str, str]] = {}

    def have_fired() -> None:
        fired.update((it["labels"]["alertname"], it["annotations"]) for it in prometheus.alerts()
                     if it["state"] == "firing")
        expect(fired.keys() >= set(names), f"these do not fire: {sorted(set(names) - fired.keys())}")

    eventually(have_fired)
    for name in names:
        summary = fired[name]["summary"]
        run.say(f"{name}: {summary}")
        expect(summary == " ".join(summary.split()) and " ." not in summary and "<" not in summary,
               f"the summary of {name} lacks a value")
    for command in {fired[name]["command"] for name in names}:
        program, *words = shlex.split(command)
        ended = cluster.attempt(*words, user=None)
        expect(program == "synod" and ended.returncode != USAGE, f"`{command}` is no command: {ended.stderr}")


def causes(*names: str) -> Callable[[Callable[[Run], Steps]], Callable[[Run], None]]:
    """Turns a fault into a test of these alerts."""
    def test_of(fault: Callable[[Run], Steps]) -> Callable[[Run], None]:
        @functools.wraps(fault)
        def test(run: Run) -> None:
            with contextlib.closing(fault(run)) as steps:
                await_silence(next(steps)[1], names)
                await_firing(run, *next(steps), names)
                await_silence(next(steps)[1], names)
                expect(next(steps, None) is None, "the fault has a fourth step")

        return test

    CAUSED.update(names)
    return test_of


@causes("SynodScrapeFails", "SynodMemberDown", "SynodKeySpaceDegraded")
def test_member(run: Run) -> Steps:
    """A node is killed."""
    with running(run) as cluster:
        create_team(cluster)
        with watching(cluster) as prometheus:
            yield cluster, prometheus
            cluster.kill("n3")
            yield cluster, prometheus
            cluster.start("n3")
            yield cluster, prometheus


@causes("SynodNoLeader", "SynodKeySpaceDown", "SynodRequestsFail")
def test_quorum(run: Run) -> Steps:
    """Two of three nodes are killed."""
    with running(run) as cluster:
        create_team(cluster)
        with puts(cluster), watching(cluster) as prometheus:
            yield cluster, prometheus
            cluster.kill("n2", "n3")
            yield cluster, prometheus
            cluster.start("n2", "n3")
            yield cluster, prometheus


@causes("SynodClusterDown")
def test_outage(run: Run) -> Steps:
    """All nodes are killed."""
    with running(run) as cluster, watching(cluster) as prometheus:
        yield cluster, prometheus
        cluster.kill(*cluster.members)
        yield cluster, prometheus
        cluster.start(*cluster.members)
        yield cluster, prometheus


@causes("SynodLeaderUnstable")
def test_elections(run: Run) -> Steps:
    """The leadership moves from member to member."""
    with running(run) as cluster, watching(cluster) as prometheus:
        yield cluster, prometheus
        leaders = itertools.cycle(cluster.members)
        with repeating(lambda: cluster.attempt("member", "lead", next(leaders))):
            yield cluster, prometheus
        yield cluster, prometheus


@causes("SynodDiskSlow", "SynodRequestsSlow")
def test_slow_disks(run: Run) -> Steps:
    """strace delays every sync by 600 ms. A scrape that waited for one would time out."""
    need("strace")
    with running(run, SLOW_ELECTIONS) as cluster, puts(cluster), watching(cluster) as prometheus:
        yield cluster, prometheus
        attach = [f"--attach={process.pid}" for process in cluster.processes.values()]
        delay = ["strace", "--follow-forks", "--trace=fdatasync,fsync", "--inject=fdatasync,fsync:delay_exit=600ms"]
        with started([*delay, *attach], cluster.directory / "strace.log"):
            yield cluster, prometheus
        yield cluster, prometheus


class Link(socketserver.ThreadingTCPServer):
    """Forwards the peer port of a node to another port, each block after a delay."""

    daemon_threads = allow_reuse_address = True
    delay_seconds = 0.0

    def __init__(self, host: str) -> None:
        super().__init__((host, PEER_PORT), LinkConnection)
        self.target = (host, PEER_PORT + 100)


class LinkConnection(socketserver.BaseRequestHandler):
    server: Link

    def handle(self) -> None:
        with contextlib.suppress(OSError), socket.create_connection(self.server.target) as node:
            while True:
                for source in select.select([self.request, node], [], [])[0]:
                    time.sleep(self.server.delay_seconds)
                    if not (data := source.recv(MIB)):
                        return
                    (node if source is self.request else self.request).sendall(data)


@causes("SynodNetworkSlow")
def test_slow_network(run: Run) -> Steps:
    """A relay delays the traffic to one node's peer port by 200 ms in each direction."""
    with nodes(run, SLOW_ELECTIONS) as cluster, Link(cluster.host("n3")) as link:
        threading.Thread(target=link.serve_forever, daemon=True).start()
        cluster.launch("n3", run.synod, "--listen-peer-urls=http://{}:{}".format(*link.target),
                       f"--initial-advertise-peer-urls={cluster.peer_url('n3')}")
        cluster.start("n1", "n2")
        with watching(cluster) as prometheus:
            yield cluster, prometheus
            link.delay_seconds = 0.2
            yield cluster, prometheus
            link.delay_seconds = 0
            yield cluster, prometheus
        link.shutdown()


@causes("SynodDiskNearlyFull", "SynodFilesRefused", "SynodFilesDegraded")
def test_full_disk(run: Run) -> Steps:
    """Another program fills the disk of a node, which then misses a file."""
    with nodes(run) as cluster:
        cluster.start_on_small_disks()
        with watching(cluster) as prometheus:
            yield cluster, prometheus
            disk = pathlib.Path(f"/proc/{cluster.processes['n3'].pid}/cwd/n3")
            free_bytes = shutil.disk_usage(disk).free
            with open(disk / "filler", "wb") as filler:
                # Below the reserve for files, but above the last one.
                os.posix_fallocate(filler.fileno(), 0, free_bytes - RESERVE_BYTES * 3 // 4)
                eventually(lambda: expect(cluster.stores()["n3"]["condition"] == "full", "n3 is not full"))
                cluster.gateway("n1").store(f"{BUCKET}/missed", Content("missed", 200 * KIB))
                os.posix_fallocate(filler.fileno(), 0, free_bytes - DISK_BYTES * 9 // 100)
            yield cluster, prometheus
            (disk / "filler").unlink()
            yield cluster, prometheus


def fill(cluster: Cluster, port: int) -> None:
    """Puts until the quota refuses it."""
    numbers = itertools.count()

    def is_refused() -> None:
        ended = cluster.attempt("put", f"filler/{next(numbers)}", os.urandom(60 * KIB).hex(), port=port)
        expect("space exceeded" in ended.stderr, f"a put beyond the quota: {ended.stderr}")

    eventually(is_refused)


@causes("SynodQuotaNearlyUsed", "SynodAlarmRaised")
def test_quota(run: Run) -> Steps:
    """The default key space exceeds its quota."""
    with running(run, f"--quota-backend-bytes={2 * MIB}") as cluster, watching(cluster) as prometheus:
        yield cluster, prometheus
        fill(cluster, CLIENT_PORT)
        yield cluster, prometheus
        cluster.flags = [f"--quota-backend-bytes={100 * MIB}"]
        for name in cluster.members:
            cluster.stop(name)
            cluster.start(name)
        yield cluster, prometheus


@causes("SynodKeySpaceQuotaNearlyUsed", "SynodKeySpaceAlarmRaised")
def test_team_quota(run: Run) -> Steps:
    """A team's key space exceeds its quota."""
    with running(run) as cluster:
        create_team(cluster, quota="1MiB")
        with watching(cluster) as prometheus:
            yield cluster, prometheus
            fill(cluster, TEAM_PORT)
            yield cluster, prometheus
            cluster.run("keyspace", "update", TEAM, "--quota=100MiB")
            yield cluster, prometheus


@causes("SynodKeySpacePortClosed")
def test_taken_port(run: Run) -> Steps:
    """Another program takes the port of a key space while a node restarts."""
    with running(run) as cluster:
        create_team(cluster)
        with watching(cluster) as prometheus:
            yield cluster, prometheus
            cluster.stop("n3")
            with socket.create_server((cluster.host("n3"), TEAM_PORT)):
                cluster.start("n3")
                yield cluster, prometheus
            yield cluster, prometheus


@causes("SynodConnectionsNearLimit")
def test_connections(run: Run) -> Steps:
    """A client opens 450 connections to a node that may open 1,000 files."""
    with nodes(run) as cluster:
        cluster.launch("n3", run.synod, wrapper=["prlimit", "--nofile=1000"])
        cluster.start("n1", "n2")
        with watching(cluster) as prometheus:
            yield cluster, prometheus
            with contextlib.ExitStack() as leaked:
                for _ in range(450):
                    connection = leaked.enter_context(socket.create_connection((cluster.host("n3"), CLIENT_PORT)))
                    connection.sendall(b"GET /version HTTP/1.1\r\nHost: synod\r\n\r\n")
                yield cluster, prometheus
            yield cluster, prometheus


def rotting(run: Run, damaged: list[str]) -> Steps:
    content = Content("rotting", 200 * KIB)
    with running(run) as cluster:
        cluster.gateway("n1").store(f"{BUCKET}/rotting", content)
        cluster.await_copies()
        with watching(cluster) as prometheus:
            yield cluster, prometheus
            damage(cluster, content, damaged, content.size - 1)
            cluster.report("check", "--verify")
            yield cluster, prometheus
            cluster.gateway("n1").delete(f"{BUCKET}/rotting")
            cluster.report("check")
            yield cluster, prometheus


@causes("SynodFilesDiskFailed")
def test_missing_disk(run: Run) -> Steps:
    """A disk for files vanishes."""
    with running(run) as cluster, watching(cluster) as prometheus:
        disk, away = cluster.directory / "disk", cluster.directory / "away"
        disk.mkdir()
        cluster.run("disk", "add", "n1", str(disk), "--shared")
        yield cluster, prometheus
        disk.rename(away)
        yield cluster, prometheus
        away.rename(disk)
        yield cluster, prometheus


@causes("SynodDiskCorruptsData")
def test_bit_rot(run: Run) -> Steps:
    """A bit flips in one replica of a file."""
    return rotting(run, ["n2"])


@causes("SynodFilesLost")
def test_lost_file(run: Run) -> Steps:
    """A bit flips in every replica of a file."""
    return rotting(run, ["n1", "n2", "n3"])


@causes("SynodBackupOld")
def test_old_backup(run: Run) -> Steps:
    """Regular backups stop."""
    with running(run) as cluster, watching(cluster) as prometheus:
        def backups() -> contextlib.AbstractContextManager[None]:
            cluster.run("backup", "create", "backups")
            return repeating(lambda: cluster.run("backup", "create", "backups"), pause_seconds=3)

        with backups():
            yield cluster, prometheus
        yield cluster, prometheus
        with backups():
            yield cluster, prometheus


@causes("SynodBackupLate", "SynodBackupDamaged")
def test_bad_store(run: Run) -> Steps:
    """The store of the backups finds none of its chunks, and then refuses everything."""
    with proxied(run.synod, run.directory) as way, running(run) as cluster, watching(cluster) as prometheus:
        way.store.schedule(cluster, "--every=1s", "--warn-after=10s", "--verify-every=1s")
        yield cluster, prometheus
        way.before = lambda method, target: 404 if method == "GET" and "/chunks/" in target else None
        eventually(lambda: expect(status(cluster)["damaged_objects"] > 0, "the damage is not found"))
        way.before = lambda *_: 403
        yield cluster, prometheus
        way.before = None
        yield cluster, prometheus


@causes("SynodBackupMissing")
def test_no_backup(run: Run) -> Steps:
    """A cluster with backups is replaced by one without. The alert's own command repairs that."""
    with running(run) as cluster:
        cluster.run("backup", "create", "backups")
        with watching(cluster) as prometheus:
            yield cluster, prometheus
            cluster.kill(*cluster.members)
            cluster.wipe(*cluster.members)
            cluster.start(*cluster.members)
            cluster.await_files()
            yield cluster, prometheus
            yield cluster, prometheus


@causes("SynodSagasStuck")
def test_stuck_saga(run: Run) -> Steps:
    """The service of a saga fails for more than a minute."""
    with running(run, SAGAS_ON_LOOPBACK) as cluster, watching(cluster) as prometheus, Service().running() as service:
        yield cluster, prometheus
        Coordinator(base_url(cluster, "n1")).expect(200, "submit", saga("order", service.url, "fail"))
        eventually(lambda: expect("sagas-stuck" in cluster.attempt("-o=json", "cluster", "health").stdout, "well"), 120)
        yield cluster, prometheus
        service.repaired.set()
        cluster.attempt("saga", "retry", "order")
        yield cluster, prometheus


@causes("SynodFeedStalled")
def test_stopped_feed(run: Run) -> Steps:
    """A user stops a change feed."""
    with running(run) as cluster, watching(cluster) as prometheus:
        cluster.run("topic", "create", "changes", "--follow=k")
        yield cluster, prometheus
        cluster.run("topic", "stop", "changes")
        yield cluster, prometheus
        cluster.run("topic", "resume", "changes")
        yield cluster, prometheus


@causes("SynodMessagesDeletedUnread", "SynodMessagesExpireUnread", "SynodConsumerStalled", "SynodTransactionOpen")
def test_consumers(run: Run) -> Steps:
    """A group stops reading two topics with a short retention, a consumer hangs, and a transaction stays open."""
    with run.cluster("--test-cluster", ports=("kafka", "metrics")) as cluster, watching(cluster) as prometheus:
        retentions_ms = {"deleted": 300_000, "expiring": 700_000, "kept": -1}
        for topic, retention_ms in retentions_ms.items():
            cluster.run("topic", "create", topic, f"--config=retention.ms={retention_ms}")
            produce(cluster, topic, 20)
            consume(cluster, topic, "stopped", 1)
        yield cluster, prometheus
        with member(cluster, "kept", "hung") as consumer:
            read(consumer, 1)
            transaction = Transactional(cluster.brokers(), "open", timeout_ms=900_000)
            expect(transaction.write("kept") == 0, "the transaction does not begin")
            sample_after(cluster, "hung", 1)
            step(cluster, 560)
            yield cluster, prometheus
        expect(transaction.end(commits=True) == 0, "the transaction does not end")
        for topic in retentions_ms:
            cluster.run("topic", "delete", topic)
        yield cluster, prometheus


@causes("SynodBucketQuotaNearlyUsed")
def test_bucket_quota(run: Run) -> Steps:
    """A bucket uses 90% of its quota."""
    with running(run) as cluster, watching(cluster) as prometheus:
        cluster.run("files", "bucket", BUCKET, "--quota=1MiB")
        yield cluster, prometheus
        cluster.gateway("n1").store(f"{BUCKET}/large", Content("large", 920 * KIB))
        yield cluster, prometheus
        cluster.run("files", "bucket", BUCKET, "--quota=10MiB")
        yield cluster, prometheus


@causes("SynodClockOffset", "SynodTimeUnconfirmed")
def test_clocks(run: Run) -> Steps:
    """No two of the three clocks agree."""
    with run.cluster(ports=("metrics",), has_own_clocks=True) as cluster, watching(cluster) as prometheus:
        yield cluster, prometheus
        cluster.shift(1, "n2")
        cluster.shift(-1, "n3")
        yield cluster, prometheus
        cluster.shift(0, "n2", "n3")
        yield cluster, prometheus


@causes("SynodCertificateExpires")
def test_certificate(run: Run) -> Steps:
    """A node gets a certificate for 13 days."""
    with running(run, has_tls=True) as cluster, watching(cluster) as prometheus:
        yield cluster, prometheus
        cluster.issue_for_node("n2", days=13)
        yield cluster, prometheus
        cluster.issue_for_node("n2", days=15)
        yield cluster, prometheus


@causes("SynodProxyRequestsFail")
def test_dead_server(run: Run) -> Steps:
    """The only server behind a proxy ends, and stays registered."""
    with running(run) as cluster, registered(cluster), proxy(cluster), watching(cluster, has_proxy=True) as prometheus:
        with web_server(cluster):
            yield cluster, prometheus
        yield cluster, prometheus
        with web_server(cluster):
            yield cluster, prometheus


@causes("SynodProxyHasNoServers")
def test_no_servers(run: Run) -> Steps:
    """The registration of the only server behind a proxy expires."""
    with running(run) as cluster, web_server(cluster), proxy(cluster), watching(cluster, has_proxy=True) as prometheus:
        with registered(cluster):
            yield cluster, prometheus
        yield cluster, prometheus
        with registered(cluster):
            yield cluster, prometheus

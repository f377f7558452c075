"""One member fails in part or whole, and the clients of every protocol go on with the others."""

import contextlib
import signal
import subprocess
import time
from collections.abc import Callable, Iterator

import pytest

from tests.backups.stores import second_synod
from tests.cluster.default_clients import Writer, writing
from tests.files.buckets import Bucket, post
from tests.harness.checks import eventually, expect, expect_in_time, need, wait_for
from tests.harness.cluster import BUCKET, DAY_SECONDS, DISK_BYTES, Cluster
from tests.harness.network import Network, ip
from tests.harness.paths import TESTS
from tests.harness.run import Run
from tests.tables.client import Refused, dynamo

PORTS = ("s3", "kafka", "zookeeper", "dynamodb")
# A client has gone on once it has made so many writes during the fault.
WRITES_DURING_FAULT = 20

Fault = Callable[[Cluster, str], contextlib.AbstractContextManager[None]]


@contextlib.contextmanager
def killed(cluster: Cluster, name: str) -> Iterator[None]:
    cluster.kill(name)
    yield
    cluster.start(name)


@contextlib.contextmanager
def vanished(cluster: Cluster, name: str) -> Iterator[None]:
    port = f"port{name.removeprefix('n')}"
    ip(f"link set {port} down")
    yield
    ip(f"link set {port} up")


@contextlib.contextmanager
def paused(cluster: Cluster, name: str) -> Iterator[None]:
    cluster.processes[name].send_signal(signal.SIGSTOP)
    yield
    cluster.processes[name].send_signal(signal.SIGCONT)


@contextlib.contextmanager
def isolated(cluster: Cluster, name: str) -> Iterator[None]:
    cluster.set_links(name, cluster.members, works=False)
    yield
    cluster.set_links(name, cluster.members, works=True)


@contextlib.contextmanager
def link_cut(cluster: Cluster, name: str) -> Iterator[None]:
    other = next(member for member in cluster.members if member != name)
    cluster.set_links(name, [other], works=False)
    yield
    cluster.set_links(name, [other], works=True)


@contextlib.contextmanager
def disk_hung(cluster: Cluster, name: str) -> Iterator[None]:
    marker = cluster.directory / f"{name}.hangs"
    marker.touch()
    yield
    marker.unlink()


@contextlib.contextmanager
def disk_full(cluster: Cluster, name: str) -> Iterator[None]:
    # Below the floor, so that all its replicas are suspended at once.
    with cluster.ballast(name, free_bytes=DISK_BYTES // 20):
        yield


def start_on_disks_that_can_hang(cluster: Cluster) -> None:
    need("cc")
    library = cluster.directory / "hanging_disk.so"
    subprocess.run(["cc", "-Wall", "-Werror", "-shared", "-fPIC", "-o", library, TESTS / "harness" / "hanging_disk.c"],
                   check=True)
    for name in cluster.members:
        variables = [f"LD_PRELOAD={library}", f"DISK_HANGS_FILE={cluster.directory}/{name}.hangs"]
        cluster.launch(name, cluster.synod, wrapper=["env", *variables])
    cluster.await_ready(*cluster.members)
    cluster.await_files()


def is_reported_as_stalled(cluster: Cluster, name: str, at: str) -> bool:
    return any(f"Member {name}:" in text for text in cluster.findings("disk-stalled", at=at))


def await_writes(writers: dict[str, list[Writer]], count: int) -> None:
    began = time.monotonic()

    def have_written() -> None:
        waiting = [protocol for protocol, each in writers.items() if any(it.count_since(began) < count for it in each)]
        expect_in_time(not waiting, f"clients of {waiting} do not go on")

    eventually(have_written)


@pytest.mark.parametrize("fault", [killed, vanished, paused, isolated, link_cut, disk_hung, disk_full])
def test_clients_go_on(run: Run, fault: Fault) -> None:
    """The leader of files has the fault. Prints the longest pause of each protocol's clients."""
    with run.nodes(ports=PORTS, network=Network(), user=None) as cluster:
        if fault is disk_full:
            cluster.start_on_small_disks()
        else:
            start_on_disks_that_can_hang(cluster)
        with writing(cluster) as writers:
            await_writes(writers, 3)
            groups = eventually(lambda: cluster.read("cluster", "health"))["groups"]
            victim = next(group["leader"] for group in groups if "files" in group["name"])
            began = time.monotonic()
            with fault(cluster, victim):
                await_writes(writers, WRITES_DURING_FAULT)
                pauses = {protocol: max(it.longest_pause(began) for it in each) for protocol, each in writers.items()}
            run.say(f"{fault.__name__}: " + ", ".join(f"{name} {pause:.1f} s" for name, pause in pauses.items()))
            eventually(lambda: cluster.run("put", "back", victim, at=victim))
        eventually(lambda: cluster.run("cluster", "health"))
        cluster.expect_equal_replicas()


@pytest.mark.parametrize("days", [1, -1])
def test_a_member_with_a_wrong_clock_checks_signatures_like_the_others(run: Run, days: int) -> None:
    """It passes every check of a load balancer, so it would refuse its share of the clients for as long as it runs."""
    with run.cluster(ports=("s3", "dynamodb"), has_own_clocks=True) as cluster:
        cluster.enable_authentication()
        cluster.shift(days, "n3")
        wait_for("health names the clock", lambda: cluster.findings("clock-offset"))
        wait_for("the time is confirmed", lambda: cluster.read("cluster", "clock", at="n3")["state"] == "confirmed")
        cluster.gateway("n3").request("PUT", f"{BUCKET}/object").expect(200, "a put")
        bucket = Bucket(cluster.gateway("n3"), BUCKET)
        post(bucket, {}, b"form", days=0.5).expect(204, "a form")
        post(bucket, {}, b"form", days=-0.5).expect(403, "an expired form")
        tables = dynamo(cluster, "n3")
        tables.call("ListTables")
        with pytest.raises(Refused, match="Signature expired"):
            tables.send(tables.headers("ListTables", b"{}", skew_seconds=days * DAY_SECONDS), b"{}")


def test_backups_leave_a_hung_disk(run: Run) -> None:
    """Another member takes the scheduled backups over, health names the disk, and the member serves again later."""
    with second_synod(run.synod, run.directory) as store, run.nodes(user=None) as cluster:
        start_on_disks_that_can_hang(cluster)
        runner = store.schedule(cluster, "--every=2s")["member"]
        other = next(member for member in cluster.members if member != runner)
        with disk_hung(cluster, runner):
            eventually(lambda: cluster.run("put", "key", "value", at=other))
            wait_for("health names the disk", lambda: is_reported_as_stalled(cluster, runner, other))
            taken_over = eventually(lambda: cluster.read("backup", "run", at=other))
            assert taken_over["member"] != runner
            refused = cluster.gateway(runner).request("GET", "")
            expect(refused.status == 503, f"the member keeps its clients: {refused}")
        eventually(lambda: cluster.run("put", "back", runner, at=runner))
        eventually(lambda: cluster.run("cluster", "health"))

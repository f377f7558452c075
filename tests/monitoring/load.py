"""Light loads, so that rates and quantiles have values."""

import concurrent.futures
import contextlib
import sys
import threading
from collections.abc import Callable, Iterator

from tests.hadoop.webhdfs import webhdfs
from tests.harness.checks import Failed, eventually, expect
from tests.harness.cluster import BUCKET, CLIENT_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.processes import started
from tests.harness.s3 import KIB, Content
from tests.monitoring.prometheus import PROXY_METRICS_PORT, fetch

TEAM, TEAM_PORT, PROXY_PORT, SERVER_PORT = "orders", 22401, 22480, 22481
# Few keys: a benchmark first writes all of them at full speed, which is no light load.
WORKLOAD = """
description = "light"
keys = 50
value_bytes = 256
watchers = {watchers}
mix = {{ read = 1, update = 1 }}
"""


@contextlib.contextmanager
def repeating(request: Callable[[], object], may_fail: bool = False, pause_seconds: float = 0.2) -> Iterator[None]:
    stopping = threading.Event()

    def repeat() -> None:
        while not stopping.wait(pause_seconds):
            with contextlib.suppress(*([Failed] if may_fail else [])):
                request()

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        repeated = pool.submit(repeat)
        try:
            yield
        finally:
            stopping.set()
        repeated.result()


def puts(cluster: Cluster) -> contextlib.AbstractContextManager[None]:
    """Puts through n1, whatever becomes of them."""
    url = f"http://{cluster.host('n1')}:{CLIENT_PORT}/v3/kv/put"
    return repeating(lambda: fetch(url, b'{"key": "YQ==", "value": "Yg=="}'), may_fail=True)


def create_team(cluster: Cluster, quota: str = "1GiB") -> None:
    cluster.run("keyspace", "create", TEAM, f"--port={TEAM_PORT}", f"--quota={quota}")
    for name in cluster.members:
        eventually(lambda: cluster.run("put", "a", "b", at=name, port=TEAM_PORT))


@contextlib.contextmanager
def bench(cluster: Cluster, port: int, *flags: str, watchers: int = 0) -> Iterator[None]:
    (cluster.directory / f"{port}.toml").write_text(WORKLOAD.format(watchers=watchers))
    endpoints = ",".join(f"{cluster.host(name)}:{port}" for name in cluster.members)
    command = [cluster.synod, "bench", f"--endpoints={endpoints}", f"--workload={port}.toml", "--rate=20",
               "--seconds=3600", *flags]
    with started([*command], cluster.directory / f"bench-{port}.log", cwd=cluster.directory) as process:
        yield
        expect(process.poll() is None, f"the load on port {port} has ended")


@contextlib.contextmanager
def all_protocols(cluster: Cluster) -> Iterator[None]:
    """Requests that must succeed: etcd's in two key spaces, ZooKeeper's, S3's and WebHDFS's."""
    create_team(cluster)
    content = Content("load", 8 * KIB)

    def files() -> None:
        cluster.gateway("n2").store(f"{BUCKET}/load", content)
        webhdfs(cluster, "n3").expect_content(f"/{BUCKET}/load", content)

    with (bench(cluster, CLIENT_PORT, *cluster.client_flags(), watchers=3),
          bench(cluster, TEAM_PORT, *cluster.client_flags()),
          bench(cluster, ZOOKEEPER_PORT, "--protocol=zookeeper"), repeating(files)):
        yield


@contextlib.contextmanager
def web_server(cluster: Cluster) -> Iterator[None]:
    """A server of the service `web`."""
    host, site = cluster.host("n1"), cluster.directory / "site"
    site.mkdir(exist_ok=True)
    with started([sys.executable, "-m", "http.server", f"--bind={host}", str(SERVER_PORT)], site / "log", cwd=site):
        eventually(lambda: fetch(f"http://{host}:{SERVER_PORT}/"))
        yield


@contextlib.contextmanager
def proxy(cluster: Cluster) -> Iterator[None]:
    """`synod proxy web`, and requests to it."""
    host = cluster.host("n1")
    command = cluster.command("proxy", "web", f"--listen={host}:{PROXY_PORT}",
                              f"--listen-metrics={host}:{PROXY_METRICS_PORT}", user=None)
    with (started([*command], cluster.directory / "proxy.log", cwd=cluster.directory),
          repeating(lambda: fetch(f"http://{host}:{PROXY_PORT}/"), may_fail=True)):
        yield


@contextlib.contextmanager
def registered(cluster: Cluster) -> Iterator[None]:
    """Registers `web_server` once it runs. The registration outlives it."""
    command = cluster.command("service", "register", "web", f"{cluster.host('n1')}:{SERVER_PORT}", user=None)
    with started([*command], cluster.directory / "register.log", cwd=cluster.directory):
        yield

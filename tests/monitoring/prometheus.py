"""A real Prometheus with the rules of packaging/monitoring, and nodes that it scrapes."""

import contextlib
import json
import pathlib
import re
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from typing import Any

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect, need
from tests.harness.cluster import METRICS_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.paths import ROOT
from tests.harness.processes import free_ports, started
from tests.harness.run import Run

RULES, DASHBOARD = (ROOT / "packaging" / "monitoring" / name for name in ("alerts.yml", "dashboard.json"))
JOB, PROXY_JOB = "synod", "synod-proxy"
PROXY_METRICS_PORT = METRICS_PORT + 1
MONITORED_PORTS = ("zookeeper", "s3", "webhdfs", "metrics")
# What the rules become for faults, so that each takes seconds. Every other threshold stays.
HASTY = ((r"for: \w+", "for: 3s"), (r"\[\d+[mh]\]", "[20s]"), (r"> 48 \* 3600", "> 20"))
# More than the shortened `for`, at a scrape per second.
FIRST_SCRAPES = 5


def fetch(url: str, body: bytes | None = None) -> bytes:
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, body, TIMEOUT_SECONDS) as response:
            return bytes(response.read())
    except urllib.error.HTTPError as error:
        raise Failed(f"{url}: {error}, {error.read()!r}") from None
    except OSError as error:
        raise Failed(f"{url}: {error}") from None


class Prometheus:
    def __init__(self, address: str) -> None:
        self.address = address

    def get(self, path: str, **parameters: str) -> Any:
        return json.loads(fetch(f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"))["data"]

    def query(self, expression: str) -> list[tuple[dict[str, str], str]]:
        """The labels and the value of each series."""
        return [(it["metric"], it["value"][1]) for it in self.get("query", query=expression)["result"]]

    def alerts(self) -> list[Any]:
        """Those that are pending or firing."""
        return list(self.get("alerts")["alerts"])

    def expect_healthy_rules(self) -> None:
        for rule in (rule for group in self.get("rules")["groups"] for rule in group["rules"]):
            expect(rule["health"] == "ok", f"{rule['name']} is not evaluated: {rule.get('lastError')}")

    def await_scrapes(self, targets: int) -> None:
        scraped = f"sum_over_time(up[5m]) >= {FIRST_SCRAPES}"
        eventually(lambda: expect(len(self.query(scraped)) >= targets, "Prometheus does not scrape all nodes"))
        eventually(self.expect_healthy_rules)


def write_config(directory: pathlib.Path, jobs: dict[str, list[str]], is_hasty: bool) -> pathlib.Path:
    rules = RULES.read_text()
    for pattern, shorter in HASTY if is_hasty else ():
        rules, count = re.subn(pattern, shorter, rules)
        expect(count > 0, f"the rules have no {pattern}")
    (directory / "alerts.yml").write_text(rules)
    interval = "1s" if is_hasty else "5s"
    (directory / "prometheus.yml").write_text(json.dumps({
        "global": {"scrape_interval": interval, "evaluation_interval": interval},
        "rule_files": ["alerts.yml"],
        "scrape_configs": [{"job_name": job, "static_configs": [{"targets": it}]} for job, it in jobs.items()],
    }))
    return directory / "prometheus.yml"


@contextlib.contextmanager
def watching(cluster: Cluster, is_hasty: bool = True, has_proxy: bool = False) -> Iterator[Prometheus]:
    """Starts Prometheus for nodes that run."""
    need("prometheus")
    jobs = {JOB: [f"{cluster.host(name)}:{METRICS_PORT}" for name in cluster.members]}
    if has_proxy:
        jobs[PROXY_JOB] = [f"{cluster.host('n1')}:{PROXY_METRICS_PORT}"]
    prometheus = Prometheus(f"127.0.0.1:{free_ports(1)[0]}")
    command = [f"--config.file={write_config(cluster.directory, jobs, is_hasty)}",
               f"--storage.tsdb.path={cluster.directory}/prometheus", f"--web.listen-address={prometheus.address}"]
    with started(["prometheus", "--log.level=warn", *command], cluster.directory / "prometheus.log"):
        prometheus.await_scrapes(sum(map(len, jobs.values())))
        yield prometheus


def nodes(run: Run, *flags: str) -> contextlib.AbstractContextManager[Cluster]:
    """Three nodes that have yet to be started."""
    return run.nodes(*flags, ports=MONITORED_PORTS)


@contextlib.contextmanager
def running(run: Run, *flags: str, has_tls: bool = False) -> Iterator[Cluster]:
    """ZooKeeper's port has no TLS, because `synod bench` speaks none there."""
    with run.nodes(*flags, ports=MONITORED_PORTS, has_tls=has_tls) as cluster:
        for name in cluster.members:
            cluster.own_flags[name] = [f"--listen-zookeeper-urls=http://{cluster.host(name)}:{ZOOKEEPER_PORT}"]
        cluster.start(*cluster.members)
        cluster.await_files()
        yield cluster

"""Machines in network namespaces, each with a node, a master and a worker, as docs/guides/spark-cluster.md has them."""

import contextlib
import http.client
import json
import pathlib
import secrets
import shutil
from collections.abc import Iterator, Sequence
from typing import Any

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.network import NETWORK, Network
from tests.harness.processes import Command
from tests.harness.run import Run
from tests.harness.s3 import BROKEN
from tests.spark.jobs import Program, Spark, job, submit
from tests.spark.units import Service, assignments, packaged

# As in the packaged files.
ZOOKEEPER_PORT, MASTER_PAGE_PORT, WORKER_PAGE_PORT = 2181, 8080, 8081
# A standby master takes over when the leader's session has ended. By default, that takes 40 s.
SESSION_TIMEOUT_MS = 15_000


def add_user(nodes: Cluster, name: str, *rights: Sequence[str]) -> None:
    """The user has a role of the same name, and logs in with NAME.pem and NAME.key."""
    nodes.run("role", "add", name)
    for right in rights:
        nodes.run("role", "grant-permission", name, *right)
    nodes.run("user", "add", name, "--no-password")
    nodes.run("user", "grant-role", name, name)
    nodes.issue_for_client(name)


class Machines:
    """Spark's services beside the nodes, by the nodes' names, and the user ann, who submits jobs."""

    def __init__(self, nodes: Cluster, spark: Spark, size: int) -> None:
        self.nodes, self.spark, self.names = nodes, spark, nodes.members[:size]
        self.settings, self.secret = nodes.directory / "etc-spark", secrets.token_hex(32)
        add_user(nodes, "spark", ("readwrite", "zk:/spark"), ("readwrite", "--prefix", "zk:/spark/"),
                 ("read", "zk:/zookeeper/config"))
        add_user(nodes, "ann", ("readwrite", f"--files={BUCKET}/ann/"))
        self.key = nodes.create_key("ann")
        self.write_settings(self.settings, f"spark.authenticate.secret {self.secret}")
        shutil.copy(nodes.directory / "ca.pem", self.settings)
        parts = [(nodes.directory / f"spark.{kind}").read_text() for kind in ("key", "pem")]
        (self.settings / "master.pem").write_text("".join(parts))
        self.masters = {name: self.service("spark-master", name) for name in self.names}
        self.workers = {name: self.service("spark-worker", name) for name in self.names}

    def addresses(self) -> dict[str, str]:
        masters = ",".join(f"{self.nodes.host(name)}:7077" for name in self.names)
        return {r"spark://\S+": f"spark://{masters}", r"10\.0\.0\.": f"{NETWORK}.10"}

    def write_settings(self, directory: pathlib.Path, last_lines: str) -> None:
        directory.mkdir()
        (directory / "spark-defaults.conf").write_text(packaged("spark-defaults.conf", self.addresses()) + last_lines)

    def service(self, unit: str, name: str) -> Service:
        directory = self.nodes.directory / f"machine-{name}"
        directory.mkdir(exist_ok=True)
        edited = packaged("spark.default", {
            **self.addresses(), "SPARK_HOST=.*": f"SPARK_HOST={self.nodes.host(name)}", "CORES=.*": "CORES=1",
            "/etc/spark": str(self.settings), "/opt/spark/bin": str(self.spark.programs)})
        return Service(unit, self.nodes.machine(name), directory,
                       {**self.spark.environment(directory), **assignments(edited)})

    def services(self) -> list[Service]:
        return [*self.masters.values(), *self.workers.values()]

    def submit(self, title: str, arguments: Command, settings: pathlib.Path | None = None,
               ) -> contextlib.closing[Program]:
        """Runs a job of ann, on the clients' host."""
        command = submit(self.nodes, "--cacert=ca.pem", "--cert=ann.pem", "--key=ann.key", *arguments)
        environment = {**self.spark.environment(self.nodes.directory), "SPARK_CONF_DIR": str(settings or self.settings),
                       "AWS_ACCESS_KEY_ID": self.key.id, "AWS_SECRET_ACCESS_KEY": self.key.secret}
        return job(command, environment, self.nodes.directory / f"{title}.job")

    def page_of_master(self, name: str) -> dict[str, Any]:
        """Empty while the master is down."""
        with self.nodes.machine(name).entered(), contextlib.suppress(*BROKEN, ValueError):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", MASTER_PAGE_PORT, TIMEOUT_SECONDS)) as page:
                page.request("GET", "/json/")
                return dict(json.load(page.getresponse()))
        return {}

    def await_leader(self) -> str:
        """Waits until one master leads all workers that run, and the other masters that run stand by."""
        def leader() -> str:
            for service in self.services():
                service.restart_if_ended()
            pages = {name: self.page_of_master(name) for name, master in self.masters.items() if master.program}
            states = {name: page.get("status") for name, page in pages.items()}
            active = [name for name, state in states.items() if state != "STANDBY"]
            expect([states[name] for name in active] == ["ALIVE"], f"the masters are {states}")
            workers = sorted(it["host"] for it in pages[active[0]]["workers"] if it["state"] == "ALIVE")
            expect(workers == [self.nodes.host(name) for name, worker in self.workers.items() if worker.program],
                   f"the leading master has the workers {workers}")
            return active[0]

        return eventually(leader)


@contextlib.contextmanager
def machines(run: Run, spark: Spark, size: int) -> Iterator[Machines]:
    """Three nodes with users, and Spark on the first `size` machines. Clients need a certificate, except for files."""
    with run.nodes(f"--zookeeper-max-session-timeout={SESSION_TIMEOUT_MS}", "--without-client-certs=s3,webhdfs",
                   "--insecure", ports=("s3", "webhdfs"), has_tls=True,
                   has_client_certs=True, has_peer_tls=True, network=Network()) as nodes:
        for name in nodes.members:
            nodes.own_flags[name] = [f"--listen-zookeeper-urls=https://{nodes.host(name)}:{ZOOKEEPER_PORT}"]
        nodes.start(*nodes.members)
        nodes.await_files()
        nodes.enable_authentication()
        started = Machines(nodes, spark, size)
        try:
            for service in started.services():
                service.start()
            yield started
        except Exception:
            print(*(it.program.describe() for it in started.services() if it.program), sep="\n")
            raise
        finally:
            for service in started.services():
                service.kill()

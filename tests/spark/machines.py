"""Machines in network namespaces, each with a node, a master and a worker, as docs/guides/spark-cluster.md has them."""

import contextlib
import http.client
import json
import pathlib
import secrets
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from typing import Any

from cluster import TIMEOUT_SECONDS
from files_cluster import BUCKET, FilesCluster, Run, create_key
from files_http import BROKEN
from installs import Command
from network import NETWORK, Network
from secure_cluster import PEER_PORT, eventually, expect
from spark_jobs import Program, Spark, job, submit
from spark_network import entered, private_network
from spark_units import Service, assignments, packaged

# As in the packaged files.
ZOOKEEPER_PORT, MASTER_PAGE_PORT, WORKER_PAGE_PORT = 2181, 8080, 8081
# A standby master takes over when the leader's session has ended. By default, that takes 40 s.
SESSION_TIMEOUT_MS = 15_000


class Nodes(FilesCluster):
    """Three nodes with TLS on all ports. Clients need a certificate, except for files."""

    def __init__(self, run: Run, network: Network) -> None:
        self.network = network
        super().__init__(run.directory, run.synod, run.consensus, size=3, has_tls=True, flags=(), has_webhdfs=True)

    def host(self, name: str) -> str:
        return f"{NETWORK}.{100 + int(name.removeprefix('n'))}"

    def namespace(self, name: str) -> str:
        return self.network.name(int(name.removeprefix("n")))

    def peer_url(self, name: str) -> str:
        return f"https://{self.host(name)}:{PEER_PORT}"

    def node_flags(self, name: str, binary: str) -> list[str]:
        return [
            *super().node_flags(name, binary), f"--listen-zookeeper-urls=https://{self.host(name)}:{ZOOKEEPER_PORT}",
            f"--zookeeper-max-session-timeout={SESSION_TIMEOUT_MS}", "--trusted-ca-file=ca.pem",
            "--s3-without-client-certs", "--webhdfs-without-client-certs", f"--peer-cert-file=peer-{name}.pem",
            f"--peer-key-file=peer-{name}.key", "--peer-trusted-ca-file=peer-ca.pem",
        ]

    def client_flags(self) -> list[str]:
        return ["--cacert=ca.pem", "--cert=me.pem", "--key=me.key"]

    def launch(self, name: str, binary: str, *more: str, wrapper: Sequence[str] = ()) -> None:
        with entered(self.namespace(name)):
            super().launch(name, binary, *more, wrapper=wrapper)

    def add_user(self, name: str, *rights: Sequence[str]) -> None:
        """The user has a role of the same name, and logs in with NAME.pem and NAME.key."""
        self.run("role", "add", name)
        for right in rights:
            self.run("role", "grant-permission", name, *right)
        self.run("user", "add", name, "--no-password")
        self.run("user", "grant-role", name, name)
        words = (f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -CA ca.pem "
                 f"-CAkey ca.key -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth -days 2 "
                 f"-keyout {name}.key -out {name}.pem")
        subprocess.run(["openssl", *words.split()], cwd=self.directory, check=True, capture_output=True)


class Machines:
    """Spark's services beside the nodes, by the nodes' names, and the user ann, who submits jobs."""

    def __init__(self, nodes: Nodes, spark: Spark, size: int) -> None:
        self.nodes, self.spark, self.names = nodes, spark, nodes.members[:size]
        self.settings, self.secret = nodes.directory / "etc-spark", secrets.token_hex(32)
        nodes.add_user("spark", ("readwrite", "zk:/spark"), ("readwrite", "--prefix", "zk:/spark/"),
                       ("read", "zk:/zookeeper/config"))
        nodes.add_user("ann", ("readwrite", f"--files={BUCKET}/ann/"))
        self.key = create_key(nodes, "ann")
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
        return Service(unit, self.nodes.namespace(name), directory,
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
        with entered(self.nodes.namespace(name)), contextlib.suppress(*BROKEN, ValueError):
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

        return eventually(leader, TIMEOUT_SECONDS)


@contextlib.contextmanager
def machines(run: Run, spark: Spark, size: int) -> Iterator[Machines]:
    """Three nodes with authentication, and Spark on the first `size` machines."""
    with private_network() as network:
        nodes = Nodes(run, network)
        with nodes.supervised():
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

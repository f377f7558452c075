"""A real HDFS on free ports of loopback, to compare with."""

import contextlib
import dataclasses
import json
import pathlib
import subprocess
from collections.abc import Iterator, Sequence

from tests.hadoop.java import java
from tests.hadoop.webhdfs import WebHdfs
from tests.harness.checks import TIMEOUT_SECONDS, Fatal, eventually, expect
from tests.harness.processes import LOG_LINES, clean_environment, free_ports
from tests.harness.s3 import Fields

HOST = "127.0.0.1"
# Also the owner that Synod reports for what has none, so both systems agree on implied directories.
SUPERUSER = "synod"
NAME_NODE, DATA_NODE = (f"org.apache.hadoop.hdfs.server.{it}" for it in ("namenode.NameNode", "datanode.DataNode"))
STATE = "/jmx?qry=Hadoop:service=NameNode,name=FSNamesystemState"


def superuser(home: pathlib.Path) -> dict[str, str]:
    """The environment of the servers, and of a client with all rights."""
    return {**clean_environment(home), "HADOOP_USER_NAME": SUPERUSER}


@dataclasses.dataclass
class Hdfs:
    directory: pathlib.Path
    jvm_flags: Sequence[str]
    # The `hdfs://` of the name node.
    url: str
    # As the superuser.
    web: WebHdfs
    processes: list[subprocess.Popen[bytes]] = dataclasses.field(default_factory=list)

    def spawn(self, name: str, program: str, settings: Fields, *words: str) -> subprocess.Popen[bytes]:
        settings = {"fs.defaultFS": self.url, "hadoop.tmp.dir": str(self.directory / name), **settings}
        command = java(*self.jvm_flags, program, *(f"-D{key}={value}" for key, value in settings.items()), *words)
        with open(self.directory / f"{name}.log", "ab") as log:
            self.processes.append(subprocess.Popen(command, cwd=self.directory, env=superuser(self.directory),
                                                   stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        return self.processes[-1]

    def fail_if(self, has_failed: bool) -> None:
        if has_failed:
            logs = (log.read_text(errors="replace").splitlines() for log in sorted(self.directory.glob("*.log")))
            raise Fatal("\n".join(["HDFS does not start:", *(line for log in logs for line in log[-LOG_LINES:])]))

    def start(self, data_nodes: int, ports: Iterator[int]) -> None:
        # The jars lack the web pages, but a server needs their directories.
        for name in ("hdfs", "datanode"):
            (self.directory / "webapps" / name).mkdir(parents=True)
        self.fail_if(self.spawn("name-node", NAME_NODE, {}, "-format", "-nonInteractive").wait(TIMEOUT_SECONDS) != 0)
        self.processes.clear()
        shared = {"dfs.replication": str(data_nodes), "dfs.datanode.hostname": HOST}
        self.spawn("name-node", NAME_NODE, {**shared, "dfs.namenode.http-address": f"{HOST}:{self.web.port}",
                                            "dfs.namenode.datanode.registration.ip-hostname-check": "false"})
        for number in range(data_nodes):
            addresses = {f"dfs.datanode.{it}address": f"{HOST}:{next(ports)}" for it in ("", "http.", "ipc.")}
            self.spawn(f"data-node-{number}", DATA_NODE, {**shared, **addresses})
        eventually(lambda: self.expect_ready(data_nodes))

    def expect_ready(self, data_nodes: int) -> None:
        self.fail_if(any(it.poll() is not None for it in self.processes))
        response = self.web.begin("GET", self.web.http_url() + STATE).response().expect(200, "the state of HDFS")
        states = [(it["FSState"], it["NumLiveDataNodes"], it["CapacityTotal"] > 0)
                  for it in json.loads(response.body)["beans"]]
        expect(states == [("Operational", data_nodes, True)], f"HDFS is not ready: {states}")


@contextlib.contextmanager
def real_hdfs(directory: pathlib.Path, data_nodes: int, jvm_flags: Sequence[str] = ()) -> Iterator[Hdfs]:
    """Each data node has a replica of every block. Creates `directory`."""
    directory.mkdir()
    ports = iter(free_ports(2 + 3 * data_nodes))
    hdfs = Hdfs(directory, jvm_flags, f"hdfs://{HOST}:{next(ports)}",
                WebHdfs(HOST, next(ports), login={"user.name": SUPERUSER}))
    try:
        hdfs.start(data_nodes, ports)
        yield hdfs
    finally:
        for process in hdfs.processes:
            process.kill()
            process.wait()

"""A real Kafka, and its command line tools."""

import base64
import contextlib
import pathlib
import subprocess
import threading
from collections.abc import Iterator, Mapping, Sequence

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.processes import clean_environment, free_ports
from tests.streams.installs import JAVA_OPTIONS, java

TOOLS = {
    "topics": "org.apache.kafka.tools.TopicCommand",
    "configs": "org.apache.kafka.tools.ConfigCommand",
    "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
    "consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
    "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "cluster": "org.apache.kafka.tools.ClusterTool",
    "groups": "org.apache.kafka.tools.GroupsCommand",
    "acls": "org.apache.kafka.tools.AclCommand",
    "leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
    "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "transactions": "org.apache.kafka.tools.TransactionsCommand",
    "producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
}
# Any 16 bytes in Base64.
CLUSTER_ID = "c3lub2QgY29tcGFyaXNvbg"


def properties(path: pathlib.Path, settings: Mapping[str, object]) -> pathlib.Path:
    path.write_text("".join(f"{name}={value}\n" for name, value in settings.items()), encoding="latin-1")
    return path


class Kafka:
    """Nodes `n1` and so on, each broker and controller, on free ports."""

    def __init__(self, directory: pathlib.Path, size: int, settings: Mapping[str, object],
                 options: Sequence[str]) -> None:
        self.directory, self.options = directory, options
        self.members = [f"n{number + 1}" for number in range(size)]
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        addresses = [f"127.0.0.1:{port}" for port in free_ports(2 * size)]
        self.addresses, controllers = dict(zip(self.members, addresses[:size], strict=True)), addresses[size:]
        common = {
            "process.roles": "broker,controller", "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{at + 1}@{it}" for at, it in enumerate(controllers)),
            "default.replication.factor": size, "offsets.topic.replication.factor": size,
            "offsets.topic.num.partitions": 1, "group.initial.rebalance.delay.ms": 0,
            "transaction.state.log.replication.factor": size, "transaction.state.log.min.isr": size // 2 + 1,
            "transaction.state.log.num.partitions": size,
            **({"min.insync.replicas": size // 2 + 1} if size > 1 else {}), **settings,
        }
        for at, name in enumerate(self.members):
            own = {"node.id": at + 1, "log.dirs": directory / f"kafka-{name}",
                   "listeners": f"PLAINTEXT://{self.broker(name)},CONTROLLER://{controllers[at]}"}
            properties(self.file(name, "properties"), common | own)
            subprocess.run(java("kafka.tools.StorageTool", "format", "--cluster-id", CLUSTER_ID, "--config",
                                self.file(name, "properties")), check=True, stdout=subprocess.DEVNULL)

    def file(self, name: str, suffix: str) -> pathlib.Path:
        return self.directory / f"kafka-{name}.{suffix}"

    def broker(self, name: str) -> str:
        return self.addresses[name]

    def brokers(self) -> str:
        return ",".join(self.addresses.values())

    def name_of(self, broker: str) -> str:
        return next(name for name in self.members if self.broker(name) == broker)

    def start(self, *names: str) -> None:
        for name in names:
            command = java("-Dlevel=INFO", "kafka.Kafka", self.file(name, "properties"), options=self.options)
            with open(self.file(name, "log"), "wb") as log:
                self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log)
        for path in (self.file(name, "log") for name in names):
            eventually(lambda: expect("Kafka Server started" in path.read_text(), path.read_text()[-2000:]))

    def kill(self, *names: str) -> None:
        for name in names:
            process = self.processes.pop(name)
            process.kill()
            process.wait()


@contextlib.contextmanager
def kafka_cluster(directory: pathlib.Path, size: int = 1, settings: Mapping[str, object] | None = None,
                  options: Sequence[str] = JAVA_OPTIONS) -> Iterator[Kafka]:
    """`options` are those of the JVMs. A benchmark needs others than the default."""
    kafka = Kafka(directory, size, settings or {}, options)
    try:
        kafka.start(*kafka.members)
        yield kafka
    finally:
        kafka.kill(*kafka.processes)


@contextlib.contextmanager
def real_kafka(directory: pathlib.Path) -> Iterator[str]:
    """Yields the address of a single node."""
    with kafka_cluster(directory) as kafka:
        yield kafka.brokers()


class Tools:
    """A running `Tools.java`."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def attempt(self, tool: str, brokers: str, *words: str) -> tuple[int, str]:
        """Runs `kafka-TOOL.sh`. Returns its exit code, and what it prints on both outputs."""
        assert self.process.stdin and self.process.stdout, "it was started with pipes"
        watchdog = threading.Timer(TIMEOUT_SECONDS, self.process.kill)
        watchdog.start()
        try:
            # Only this one wants its subcommand first.
            first = words[:1] if tool == "cluster" else ()
            print(TOOLS[tool], *first, "--bootstrap-server", brokers, *words[len(first):], sep="\t",
                  file=self.process.stdin, flush=True)
            line = self.process.stdout.readline()
        finally:
            watchdog.cancel()
        expect(bool(line), f"the JVM ends or hangs in kafka-{tool} {' '.join(words)}")
        code, printed = line.split(" ")
        return int(code), base64.b64decode(printed).decode()

    def run(self, tool: str, brokers: str, *words: str) -> str:
        code, printed = self.attempt(tool, brokers, *words)
        expect(code == 0, f"kafka-{tool} {' '.join(words)}: {code}, {printed[:2000]}")
        return printed


@contextlib.contextmanager
def kafka_tools(directory: pathlib.Path) -> Iterator[Tools]:
    with open(directory / "tools.log", "ab") as log:
        process = subprocess.Popen(java("Tools"), env=clean_environment(directory), stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, stderr=log, text=True)
    with process:
        try:
            yield Tools(process)
        finally:
            process.kill()

"""A real Kafka, and its command line tools."""

import base64
import contextlib
import pathlib
import subprocess
import threading
from collections.abc import Iterator

from cluster import TIMEOUT_SECONDS, free_ports
from files_tools import clean_environment
from secure_cluster import eventually, expect
from streams_installs import java
from users.programs import started

TOOLS = {
    "topics": "org.apache.kafka.tools.TopicCommand",
    "configs": "org.apache.kafka.tools.ConfigCommand",
    "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
    "consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
    "producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
}
# Any 16 bytes in Base64.
CLUSTER_ID = "c3lub2QgY29tcGFyaXNvbg"


@contextlib.contextmanager
def real_kafka(directory: pathlib.Path) -> Iterator[str]:
    """One node that is broker and controller. Yields its address."""
    address, controller = (f"127.0.0.1:{port}" for port in free_ports(2))
    settings = {
        "node.id": 1, "process.roles": "broker,controller", "log.dirs": directory / "kafka",
        "listeners": f"PLAINTEXT://{address},CONTROLLER://{controller}", "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"1@{controller}", "offsets.topic.replication.factor": 1,
        "offsets.topic.num.partitions": 1, "group.initial.rebalance.delay.ms": 0,
    }
    file, log = directory / "kafka.properties", directory / "kafka.log"
    file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    subprocess.run(java("kafka.tools.StorageTool", "format", "--cluster-id", CLUSTER_ID, "--config", file),
                   check=True, stdout=subprocess.DEVNULL)
    with started(java("-Dlevel=INFO", "kafka.Kafka", file), log):
        eventually(lambda: expect("Kafka Server started" in log.read_text(), f"no Kafka: {log.read_text()[-2000:]}"))
        yield address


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
            print(TOOLS[tool], "--bootstrap-server", brokers, *words, sep="\t", file=self.process.stdin, flush=True)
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

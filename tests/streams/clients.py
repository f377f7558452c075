"""Real clients of Kafka behind one interface. The programs in `programs/` have one command line:

    PROGRAM produce BROKERS TOPIC CODEC    sends each line `KEY:VALUE`, and prints its key once it is acknowledged
    PROGRAM consume BROKERS TOPIC GROUP    joins the group, and prints `PARTITION OFFSET KEY:VALUE` for each message
    PROGRAM copy BROKERS TOPIC ID          with ID as its group and its transactional id, copies each committed message
                                           to `TOPIC-copy`: in a transaction that it aborts, and in one that it commits
    PROGRAM report BROKERS TOPIC MODE      sends each line with the library's settings, and prints `KEY stored OFFSET`
                                           or `KEY failed ERROR`. MODE is `default`, or `idempotent` to switch that on

They end with their input. Producers are idempotent if the library can be, and exit with 1 if a message fails.
Consumers begin at the start, commit their offsets, and have sessions of `SESSION_SECONDS`.
"""

import contextlib
import dataclasses
import itertools
import pathlib
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator

from tests.harness.checks import TIMEOUT_SECONDS, Failed
from tests.harness.processes import LOG_LINES, Command, clean_environment
from tests.streams import installs as installed

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
SESSION_SECONDS = 6
LOG_NUMBERS = itertools.count()


@dataclasses.dataclass(frozen=True)
class Target:
    """Where clients connect, and as who."""

    brokers: str
    # Gets the clients' logs.
    directory: pathlib.Path
    # Enables TLS.
    ca: pathlib.Path | None = None
    # `PLAIN` or `SCRAM-SHA-256`; enables SASL.
    mechanism: str = ""
    user: str = ""
    password: str = ""
    # How long Java's clients wait before they connect to a node again; 0 for their default.
    backoff_ms: int = 0

    def environment(self) -> dict[str, str]:
        given = {"CA": self.ca, "MECHANISM": self.mechanism, "USER": self.user, "PASSWORD": self.password,
                 "BACKOFF_MS": self.backoff_ms}
        return clean_environment(self.directory) | {f"KAFKA_{name}": str(it) for name, it in given.items() if it}

    def librdkafka(self) -> dict[str, str]:
        """The settings for kcat and confluent-kafka."""
        protocol = ("sasl_" if self.mechanism else "") + ("ssl" if self.ca else "plaintext")
        given = {"bootstrap.servers": self.brokers, "security.protocol": protocol, "ssl.ca.location": self.ca,
                 "sasl.mechanism": self.mechanism, "sasl.username": self.user, "sasl.password": self.password}
        return {name: str(value) for name, value in given.items() if value}

    def java(self) -> dict[str, str]:
        """The settings for Kafka's own clients."""
        found = {name: self.librdkafka()[name] for name in ("bootstrap.servers", "security.protocol")}
        if self.ca:
            found |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(self.ca)}
        if self.mechanism:
            module = "plain.PlainLoginModule" if self.mechanism == "PLAIN" else "scram.ScramLoginModule"
            found |= {"sasl.mechanism": self.mechanism,
                      "sasl.jaas.config": f"org.apache.kafka.common.security.{module} required "
                                          f'username="{self.user}" password="{self.password}";'}
        return found

    def kcat(self, *words: str) -> Command:
        return [installed.kcat(), *(f"-X{name}={value}" for name, value in self.librdkafka().items()), *words]


@dataclasses.dataclass(frozen=True)
class Client:
    # Installs it. None for kcat, which has a command line of its own, and prints no acknowledgements.
    program: Callable[[], Command] | None
    codecs: tuple[str, ...] = CODECS
    is_idempotent: bool = True
    # Whether its consumers stay in their generation when they lose the connection to the coordinator.
    keeps_generation: bool = True
    has_transactions: bool = True


def in_python(name: str) -> Callable[[], Command]:
    return lambda: [installed.python(), installed.SOURCES / "work.py", name]


CLIENTS = {
    "kcat": Client(None, has_transactions=False),
    "confluent-kafka": Client(in_python("confluent-kafka")),
    "kafka-python": Client(in_python("kafka-python")),
    "aiokafka": Client(in_python("aiokafka")),
    "kafkajs": Client(lambda: [*installed.javascript(), "kafkajs"], codecs=("none", "gzip"), keeps_generation=False),
    "platformatic": Client(lambda: [*installed.javascript(), "platformatic"]),
    "java": Client(lambda: installed.java("Work")),
    "rdkafka": Client(lambda: [installed.rust()]),
    "franz-go": Client(lambda: [installed.go(), "franz-go"]),
    "sarama": Client(lambda: [installed.go(), "sarama"], keeps_generation=False),
    "kafka-go": Client(lambda: [installed.go(), "kafka-go"], is_idempotent=False, keeps_generation=False,
                       has_transactions=False),
}


@dataclasses.dataclass(frozen=True)
class Message:
    partition: int
    offset: int
    key: str
    value: str


class Program:
    """A running client."""

    def __init__(self, name: str, command: Command, target: Target, ends_with_input: bool = True) -> None:
        self.name, self.ends_with_input = name, ends_with_input
        self.log = target.directory / f"{name}-{next(LOG_NUMBERS)}.err"
        # Each with the `time.monotonic()` of its arrival.
        self.lines: list[tuple[float, str]] = []
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(command, env=target.environment(), stdin=subprocess.PIPE,
                                            stdout=subprocess.PIPE, stderr=log, text=True)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self) -> None:
        assert self.process.stdout, "it was started with pipes"
        for line in self.process.stdout:
            # A killed program may leave half a line.
            if line.endswith("\n"):
                self.lines.append((time.monotonic(), line[:-1]))

    def failure(self, what: str) -> Failed:
        logged = self.log.read_text(errors="replace").splitlines()[-LOG_LINES:]
        return Failed("\n    ".join([f"{self.name} {what}", *(line[:400] for line in logged)]))

    def send(self, lines: Iterable[str]) -> None:
        assert self.process.stdin, "it was started with pipes"
        try:
            self.process.stdin.write("".join(f"{line}\n" for line in lines))
            self.process.stdin.flush()
        except BrokenPipeError:
            raise self.failure(f"has ended with {self.process.wait()}") from None

    def until(self, what: str, holds: Callable[[], bool], seconds: float = TIMEOUT_SECONDS / 3) -> None:
        deadline = time.monotonic() + seconds
        while not holds():
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise self.failure(f"fails to {what}: {len(self.lines)} lines, exit code {self.process.poll()}")
            time.sleep(0.2)

    def messages(self) -> list[Message]:
        """What a consumer has printed so far."""
        rows = (line.split(" ", 2) for _, line in self.lines[:])
        return [Message(int(partition), int(offset), *rest.split(":", 1)) for partition, offset, rest in rows]

    def end_input(self) -> None:
        assert self.process.stdin, "it was started with pipes"
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()

    def finish(self) -> None:
        """A producer waits for its acknowledgements; a consumer commits and leaves its group."""
        self.end_input()
        if not self.ends_with_input:
            self.process.terminate()
        try:
            code = self.process.wait(TIMEOUT_SECONDS / 3)
        except subprocess.TimeoutExpired:
            raise self.failure("does not end") from None
        self.reader.join()
        if code != 0:
            raise self.failure(f"ends with {code}")

    def close(self) -> None:
        """`kill -9`."""
        self.process.kill()
        self.process.wait()
        self.end_input()
        self.reader.join()


@contextlib.contextmanager
def producer(name: str, target: Target, topic: str, codec: str = "none") -> Iterator[Program]:
    program = CLIENTS[name].program
    command = ([*program(), "produce", target.brokers, topic, codec] if program
               else target.kcat("-P", "-E", "-t", topic, "-K:", "-z", codec, "-Xenable.idempotence=true"))
    with contextlib.closing(Program(name, command, target)) as running:
        yield running


@contextlib.contextmanager
def reporter(name: str, target: Target, topic: str, mode: str) -> Iterator[Program]:
    program = CLIENTS[name].program
    assert program, "kcat reports nothing"
    with contextlib.closing(Program(name, [*program(), "report", target.brokers, topic, mode], target)) as running:
        yield running


@contextlib.contextmanager
def consumer(name: str, target: Target, topic: str, group: str) -> Iterator[Program]:
    program = CLIENTS[name].program
    command = ([*program(), "consume", target.brokers, topic, group] if program
               else target.kcat("-u", "-E", "-f", "%p %o %k:%s\\n", "-Xauto.offset.reset=earliest",
                                f"-Xsession.timeout.ms={SESSION_SECONDS * 1000}", "-Xheartbeat.interval.ms=1000",
                                "-G", group, topic))
    with contextlib.closing(Program(name, command, target, ends_with_input=program is not None)) as running:
        yield running


def produce(name: str, target: Target, topic: str, lines: Iterable[str], codec: str = "none") -> None:
    """Raises `Failed` with the client's log unless all lines are acknowledged."""
    with producer(name, target, topic, codec) as running:
        running.send(lines)
        running.finish()


def consume(name: str, target: Target, topic: str, group: str, count: int,
            seconds: float = TIMEOUT_SECONDS / 3) -> list[Message]:
    """Raises `Failed` with the client's log unless it reads at least `count` messages."""
    with consumer(name, target, topic, group) as running:
        running.until(f"read {count} messages", lambda: len(running.lines) >= count, seconds)
        running.finish()
        return running.messages()

#!/usr/bin/env python3
"""Measures streams on three nodes of Synod, of Kafka, and of Kafka with an fsync for each append.

    bench/streams.py --directory DIRECTORY [PART ...]

throughput  64 batches of 64 KiB in flight; then a consumer reads them all
small       the same with batches of 15 KiB, the size that Java's producer fills by default
latency     one message at a time; a waiting consumer's requests, and its latency
consumers   the CPU time that 4 consumers of new messages add
transactions  1 and 16 of Java's producers commit a message to each of three partitions, again and again
beside      Synod only: etcd's puts alone, beside a producer, and beside a consumer of old messages
values      Synod only: the CPU time and the bytes written for puts of 64 KiB, to compare messages with
partitions  Synod only: 10,000 partitions with a message each, idle and at a restart
failover    the pause of a producer whose leader is killed

Messages have 1 KiB, and producers are idempotent with acks=all. Each system gets a new cluster in each round. CPU time
and memory are those of all three nodes. Bytes written are `write_bytes` of /proc/PID/io, per node and byte of a value.
Synod's engine writes new data late, so a run of less than about 500 MB understates them.
Prints every run, then the median, the lowest and the highest. Needs Java, and a few GiB of disk.
As root, `beside` sends its puts at real-time priority; otherwise the nodes delay their generator, and runs are invalid.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

sys.path[0] = str(pathlib.Path(__file__).resolve().parents[1])

from bench.isolation import WARM_UP_SECONDS
from bench.s3 import load
from tests.harness.cluster import CLIENT_PORT, Cluster
from tests.harness.paths import TARGET
from tests.harness.run import Run
from tests.streams.clients import Program, Target
from tests.streams.installs import java, library
from tests.streams.kafka import Kafka, kafka_cluster
from tests.streams.nodes import streams_cluster
from tests.streams.wire import create_topic, leaders

SYSTEMS = {"synod": "Synod", "kafka": "Kafka", "synced": "Kafka, synced"}
# What Kafka's own start script sets.
JVM = ("-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
       "-XX:+ExplicitGCInvokesConcurrent", "-Djava.net.preferIPv4Stack=true")
NODES = 3
PARTITIONS = 6
MESSAGE_BYTES = 1024
BATCH_MESSAGES, SMALL_BATCH_MESSAGES = 64, 15
BATCH_MB = BATCH_MESSAGES * MESSAGE_BYTES / 1e6
BATCHES = (f"--message-size={MESSAGE_BYTES}", f"--batch-messages={BATCH_MESSAGES}")
SINGLES = (f"--message-size={MESSAGE_BYTES}", "--batch-messages=1")
CONSUMERS = 4
# Longer than Kafka's failover.
TIMEOUT_SECONDS = 60
# A node that writes less in a second has finished its background work.
SETTLED_BYTES = 1 << 20


@dataclasses.dataclass(frozen=True)
class Usage:
    """Of all nodes together."""

    cpu_seconds: float
    written_bytes: int
    memory_mib: float

    def since(self, before: "Usage") -> "Usage":
        return Usage(self.cpu_seconds - before.cpu_seconds, self.written_bytes - before.written_bytes, self.memory_mib)

    def cost(self, megabytes: float) -> dict[str, float]:
        return {"CPU ms per MB": self.cpu_seconds * 1e3 / megabytes,
                "bytes written per byte": self.written_bytes / NODES / (megabytes * 1e6)}


@dataclasses.dataclass
class System:
    """A running cluster."""

    name: str
    nodes: Cluster | Kafka
    options: argparse.Namespace
    figures: load.Figures

    def add(self, title: str, row: dict[str, float], *results: Any) -> None:
        self.figures.add(self.name, title, row, [doubt for it in results for doubt in it["doubts"]])

    def pids(self) -> list[int]:
        return [process.pid for process in self.nodes.processes.values()]

    def usage(self) -> Usage:
        def total(file: str, field: str) -> int:
            texts = (pathlib.Path(f"/proc/{pid}/{file}").read_text() for pid in self.pids())
            return sum(int(re.findall(rf"^{field}:\s*(\d+)", text, re.MULTILINE)[0]) for text in texts)

        stats = (pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in self.pids())
        ticks = sum(int(fields[11]) + int(fields[12]) for fields in stats)
        return Usage(ticks / os.sysconf("SC_CLK_TCK"), total("io", "write_bytes"), total("status", "VmRSS") / 1024)

    def settled_usage(self) -> Usage:
        """Waits for what the nodes write in the background, so that it counts."""
        now = self.usage()
        for _ in range(TIMEOUT_SECONDS):
            time.sleep(1)
            before, now = now, self.usage()
            if now.since(before).written_bytes < NODES * SETTLED_BYTES:
                break
        return now

    def bench(self, endpoints: str, *flags: str, seconds: float | None = None, wrapper: Sequence[str] = ()) -> Any:
        """Returns the result of `synod bench`, with its failures among the `doubts`."""
        command = (*wrapper, self.options.synod, "bench", "--output=json", f"--endpoints={endpoints}",
                   f"--timeout={TIMEOUT_SECONDS}", f"--seconds={seconds or self.options.seconds}",
                   f"--pids={','.join(map(str, self.pids()))}", *flags)
        ended = subprocess.run(command, capture_output=True, text=True)
        # Exit code 1 means an invalid run, which the report says.
        if ended.returncode not in (0, 1):
            raise SystemExit(f"synod bench failed on {self.name}: {ended.stderr}")
        report = json.loads(ended.stdout)
        failures = [f"{count} failed: {text}" for text, count in report["result"]["failures"].items()]
        return report["result"] | {"doubts": failures + [f"INVALID: {reason}" for reason in report["doubts"]]}

    def produce(self, topic: str, *flags: str, consumers: int = 0, seconds: float | None = None) -> Any:
        return self.bench(self.nodes.brokers(), "--protocol=kafka", f"--topic={topic}", f"--consumers={consumers}",
                          *flags, seconds=seconds)

    def puts(self, *flags: str, wrapper: Sequence[str] = ()) -> Any:
        assert isinstance(self.nodes, Cluster), "only Synod has etcd's API"
        endpoints = ",".join(f"{self.nodes.host(it)}:{CLIENT_PORT}" for it in self.nodes.members)
        return self.bench(endpoints, *flags, wrapper=wrapper)

    def read_all(self, topic: str) -> None:
        command = (self.options.synod, "consume", topic, "--to-end", f"--bootstrap-server={self.nodes.brokers()}",
                   f"--timeout={TIMEOUT_SECONDS}")
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)

    def client(self, kind: str, settings: dict[str, object]) -> Any:
        """A client of librdkafka."""
        module = library("confluent_kafka.admin" if kind == "AdminClient" else "confluent_kafka")
        return getattr(module, kind)({"bootstrap.servers": self.nodes.brokers(), "log_level": 0, **settings})

    def megabytes(self, topic: str) -> float:
        """Of all values in a topic, including those of a warm-up."""
        with contextlib.closing(self.client("Consumer", {"group.id": "bench"})) as consumer:
            partitions = (library("confluent_kafka").TopicPartition(topic, it) for it in range(PARTITIONS))
            ends = [int(consumer.get_watermark_offsets(it, TIMEOUT_SECONDS)[1]) for it in partitions]
        return sum(ends) * MESSAGE_BYTES / 1e6

    @contextlib.contextmanager
    def topic(self, partitions: int = PARTITIONS) -> Iterator[str]:
        name = f"bench-{time.monotonic_ns()}"
        create_topic(self.nodes.brokers(), name, partitions)
        yield name
        admin = self.client("AdminClient", {})
        admin.delete_topics([name])[name].result(TIMEOUT_SECONDS)


def percentiles(times: Any, what: str = "") -> dict[str, float]:
    return {f"{what}{name}, ms": times[name] / 1e3 for name in ("p50", "p99")}


def throughput(system: System) -> None:
    with system.topic() as topic:
        before = system.settled_usage()
        result = system.produce(topic, *BATCHES, "--clients=64")
        memory_mib = system.usage().memory_mib
        written, megabytes = system.settled_usage(), system.megabytes(topic)
        row = {"MB/s": result["per_second"] * BATCH_MB, **written.since(before).cost(megabytes)}
        system.add("producing at full speed", row | {"memory, MiB": memory_mib}, result)
        began, before = time.monotonic(), system.usage()
        system.read_all(topic)
        seconds, used = time.monotonic() - began, system.usage().since(before)
        row = {"MB/s": megabytes / seconds, "CPU ms per MB": used.cpu_seconds * 1e3 / megabytes}
        system.add("reading all of it", row)


def small(system: System) -> None:
    with system.topic() as topic:
        before = system.settled_usage()
        result = system.produce(topic, f"--message-size={MESSAGE_BYTES}", f"--batch-messages={SMALL_BATCH_MESSAGES}",
                                "--clients=64")
        cost = system.settled_usage().since(before).cost(system.megabytes(topic))
        rate = result["per_second"] * SMALL_BATCH_MESSAGES * MESSAGE_BYTES / 1e6
        system.add("producing small batches", {"MB/s": rate, **cost}, result)


def idle_fetches_per_second(system: System, topic: str) -> float:
    """Of librdkafka with its defaults, by its own statistics."""
    counts: list[tuple[float, int]] = []

    def count(text: str) -> None:
        statistics = json.loads(text)
        fetches = sum(broker["req"].get("Fetch", 0) for broker in statistics["brokers"].values())
        if fetches:
            counts.append((statistics["ts"] / 1e6, fetches))

    consumer = system.client("Consumer", {"group.id": "idle", "statistics.interval.ms": 100, "stats_cb": count})
    with contextlib.closing(consumer):
        consumer.assign([library("confluent_kafka").TopicPartition(topic, 0, 0)])
        deadline = time.monotonic() + WARM_UP_SECONDS + max(system.options.seconds, 5)
        while time.monotonic() < deadline:
            consumer.poll(0.1)
    # From the first sight of one fetch to that of another: the ends of the run would distort so few.
    seen = {fetches: at for at, fetches in reversed(counts)}
    # A broker may respond to the first ones at once.
    first, last = sorted(seen)[2], max(seen)
    return (last - first) / (seen[last] - seen[first])


def latency(system: System) -> None:
    with system.topic(1) as topic:
        system.add("an idle consumer", {"fetches per second": idle_fetches_per_second(system, topic)})
        result = system.produce(topic, *SINGLES, "--rate=100", consumers=1)
        system.add("100 messages per second", percentiles(result["end_to_end_micros"], "end to end "), result)
        result = system.produce(topic, *SINGLES, "--clients=1")
        row = {"messages per second": result["per_second"], **percentiles(result["from_sending_micros"])}
        system.add("one message at a time", row, result)


def consumers(system: System) -> None:
    with system.topic() as topic:
        alone, read = (system.produce(topic, *BATCHES, "--rate=200", consumers=it) for it in (0, CONSUMERS))
    added_ms = (read["cpu_micros_per_operation"] - alone["cpu_micros_per_operation"]) / 1e3
    row = {"CPU ms per MB read": added_ms / (CONSUMERS * BATCH_MB),
           **percentiles(read["end_to_end_micros"], "end to end ")}
    system.add(f"200 batches per second, {CONSUMERS} consumers", row, alone, read)


def transactions(system: System) -> None:
    def commits() -> tuple[float, int]:
        asked = len(program.lines)
        program.send([""])
        program.until("count", lambda: len(program.lines) > asked)
        return program.lines[-1][0], int(program.lines[-1][1])

    target = Target(system.nodes.brokers(), system.nodes.directory)
    for producers in (16, 1):
        with system.topic() as topic:
            command = java("Work", "transact", target.brokers, topic, str(producers), options=JVM)
            with contextlib.closing(Program("java", command, target)) as program:
                commits()
                # The JVMs compile this path only now.
                time.sleep(min(system.options.warm_up, 4 * system.options.seconds))
                began, before = commits()
                time.sleep(system.options.seconds)
                ended, after = commits()
        system.add(f"{producers} transactional producers", {"commits per second": (after - before) / (ended - began)})


def real_time() -> Sequence[str]:
    """The wrapper that runs a program before all others, if this user may do that."""
    wrapper = ("chrt", "--fifo", "1")
    return wrapper if subprocess.run((*wrapper, "true"), capture_output=True).returncode == 0 else ()


def beside(system: System) -> None:
    def puts() -> Any:
        return system.puts("--workload=inserts", "--reuse-keys", "--keep-keys", "--rate=1000", wrapper=real_time())

    def add(title: str, result: Any) -> None:
        times = result["from_intended_time_micros"]
        ratio = times["p99"] / alone["from_intended_time_micros"]["p99"]
        system.add(f"1,000 puts per second, {title}", percentiles(times) | {"p99 / p99 alone": ratio}, result)

    with system.topic() as topic, concurrent.futures.ThreadPoolExecutor() as pool:
        alone = puts()
        add("alone", alone)
        half = system.produce(topic, *BATCHES, "--clients=64")["per_second"] / 2
        system.settled_usage()
        producing = pool.submit(system.produce, topic, *BATCHES, f"--rate={half}", seconds=system.options.seconds + 1)
        add("beside half the maximum of messages", puts())
        produced = producing.result()
        row = {"MB/s asked for": half * BATCH_MB, "MB/s": produced["per_second"] * BATCH_MB}
        system.add("the producer beside the puts", row | percentiles(produced["from_intended_time_micros"]), produced)
        system.settled_usage()
        putting = pool.submit(puts)
        while not putting.done():
            system.read_all(topic)
        add("beside a consumer of old messages", putting.result())


def values(system: System) -> None:
    workload = system.nodes.directory / "values.toml"
    workload.write_text(f"keys = 10\nvalue_bytes = {BATCH_MESSAGES * MESSAGE_BYTES}\n[mix]\ninsert = 1\n")
    before = system.settled_usage()
    result = system.puts(f"--workload={workload}", "--reuse-keys", "--keep-keys", "--clients=64")
    # The result leaves out the puts of the warm-up, so this assumes the same rate for them.
    megabytes = (result["answered"] + result["per_second"] * WARM_UP_SECONDS) * BATCH_MB
    row = {"MB/s": result["per_second"] * BATCH_MB, **system.settled_usage().since(before).cost(megabytes)}
    system.add("puts of 64 KiB", row, result)


def write_to_all(system: System, topics: list[str], each: int) -> None:
    producer, errors = system.client("Producer", {"enable.idempotence": True}), []
    for topic in topics:
        for partition in range(each):
            producer.produce(topic, b"x", partition=partition, on_delivery=lambda error, _: errors.append(error))
    waiting = len(producer)
    while 0 < (left := producer.flush(TIMEOUT_SECONDS)) < waiting:
        waiting = left
    if left or any(errors):
        raise SystemExit(f"cannot write to every partition: {next(filter(None, errors), 'no response')}")


def partitions(system: System) -> None:
    def idle_percent() -> float:
        before, began = system.settled_usage(), time.monotonic()
        time.sleep(system.options.seconds)
        return 100 * system.usage().since(before).cpu_seconds / (time.monotonic() - began) / NODES

    each, without = 1000, idle_percent()
    with contextlib.ExitStack() as stack:
        topics = [stack.enter_context(system.topic(each)) for _ in range(10)]
        write_to_all(system, topics, each)
        row = {"idle, % of a core per node": idle_percent(), "the same without them": without}
        system.nodes.kill(*system.nodes.members)
        began = time.monotonic()
        system.nodes.start(*system.nodes.members)
        system.read_all(topics[-1])
        system.add("10,000 partitions", row | {"from a start to reading 1,000, s": time.monotonic() - began})


def failover(system: System) -> None:
    with system.topic(1) as topic, concurrent.futures.ThreadPoolExecutor() as pool:
        producing = pool.submit(system.produce, topic, *SINGLES, "--clients=1", seconds=4)
        time.sleep(WARM_UP_SECONDS + 1.5)
        leader = system.nodes.name_of(leaders(system.nodes.brokers(), topic)[0])
        system.nodes.kill(leader)
        result = producing.result()
        system.add("the leader is killed", {"pause, s": result["from_sending_micros"]["max"] / 1e6}, result)


# `failover` is last, because its node stays down.
PARTS: list[Callable[[System], None]] = [throughput, small, latency, consumers, transactions, beside, values,
                                         partitions, failover]
ONLY_SYNOD = (beside, values, partitions)


@contextlib.contextmanager
def running(system: str, options: argparse.Namespace) -> Iterator[Cluster | Kafka]:
    with tempfile.TemporaryDirectory(prefix="streams.", dir=options.directory) as name:
        directory = pathlib.Path(name).resolve()
        if system == "synod":
            with streams_cluster(Run(options.synod, options.consensus, directory)) as cluster:
                yield cluster
        else:
            synced = {"log.flush.interval.messages": 1} if system == "synced" else {}
            with kafka_cluster(directory, NODES, {"log.segment.delete.delay.ms": 0, **synced}, JVM) as kafka:
                yield kafka


def warm_up(system: System) -> None:
    """Until three runs in a row are no cheaper. JVMs that still compile need many times the CPU time for a request."""
    costs: list[float] = []
    deadline = time.monotonic() + system.options.warm_up
    with system.topic() as topic:
        while time.monotonic() < deadline:
            # Small messages spare the disk.
            result = system.produce(topic, "--message-size=64", "--clients=4", consumers=1, seconds=4)
            costs.append(result["cpu_micros_per_operation"])
            if len(costs) > 3 and min(costs[-3:]) > 0.9 * min(costs[:-3]):
                break
        else:
            print(f"{system.name} may still be cold, which lowers its figures: raise --warm-up")
    print(f"{system.name}, warm-up: CPU µs per batch", *map(load.number, costs), flush=True)


def measure(name: str, options: argparse.Namespace, figures: load.Figures) -> None:
    asked = [it for it in PARTS if it.__name__ in options.parts or not options.parts]
    parts = [it for it in asked if name == "synod" or it not in ONLY_SYNOD]
    if not parts:
        return
    with running(name, options) as nodes:
        system = System(SYSTEMS[name], nodes, options, figures)
        warm_up(system)
        for part in parts:
            part(system)


def main() -> None:
    # Ends the servers, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help="default: all")
    add("--systems", default=",".join(SYSTEMS), help="default: %(default)s")
    add("--rounds", type=int, default=3, help="default: %(default)s")
    add("--seconds", type=int, default=5, help="of each run; default: %(default)s")
    add("--warm-up", type=int, default=300, help="the most seconds of load before the first part; default: %(default)s")
    add("--consensus", choices=("raft", "paxos"), default="raft", help="default: %(default)s")
    add("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the data; it must be on a real disk")
    add("--synod", type=os.path.abspath, default=str(TARGET / "release" / "synod"), metavar="PROGRAM",
        help="default: %(default)s")
    options, figures = parser.parse_args(), load.Figures()
    systems = options.systems.split(",")
    if unknown := (set(options.parts) - {it.__name__ for it in PARTS}) | (set(systems) - set(SYSTEMS)):
        parser.error(f"no such part or system: {', '.join(sorted(unknown))}")
    for number in range(options.rounds):
        for name in systems[::-1 if number % 2 else 1]:
            measure(name, options, figures)
    print(f"\n{figures.table([SYSTEMS[it] for it in systems])}")


if __name__ == "__main__":
    main()

"""Programs that keep their state in compacted topics, with TLS and SASL, while nodes are killed."""

import collections
import concurrent.futures
import contextlib
import json
import pathlib
import shutil
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, wait_for
from tests.harness.cluster import Cluster
from tests.harness.processes import Command, clean_environment, started
from tests.harness.run import Run
from tests.sagas.api import send
from tests.sagas.tools import postgresql, psycopg
from tests.streams.clients import Target, produce, producer
from tests.streams.installs import java_application, library, python_application
from tests.streams.kafka import properties
from tests.streams.nodes import streams_cluster
from tests.streams.test_backups import restore
from tests.streams.test_rights import add_user, target
from tests.streams.test_topics import only_result

pytestmark = pytest.mark.never_repeated

USER = ("application", "its password")
# The topics of Kafka's word count.
INPUT, OUTPUT = "streams-plaintext-input", "streams-wordcount-output"
# Faust's tables have so many, and need as many in their input.
PARTITIONS = 8
WORDS = [f"word{number}" for number in range(50)]
CONNECT = "http://127.0.0.1:8083"


@contextlib.contextmanager
def secure_cluster(run: Run) -> Iterator[tuple[Cluster, Target]]:
    with streams_cluster(run, has_tls=True) as cluster:
        add_user(cluster, USER, "manage --topic=*", "readwrite --consumer-group=*", "readwrite --transactional-id=*")
        cluster.enable_authentication()
        yield cluster, target(cluster, USER, "SCRAM-SHA-256")


def prefixed(prefix: str, settings: Mapping[str, str]) -> dict[str, str]:
    return {f"{prefix}.{name}": value for name, value in settings.items()}


def admin(client: Target) -> Any:
    return library("confluent_kafka.admin").AdminClient(client.librdkafka() | {"log_level": 0})


def own_settings(client: Target, topic: str) -> dict[str, str]:
    connected, resource = admin(client), library("confluent_kafka.admin").ConfigResource("topic", topic)
    return {it.name: it.value for it in only_result(connected.describe_configs([resource])).values() if it.source == 1}


@contextlib.contextmanager
def following(client: Target, topic: str) -> Iterator[Callable[[], list[Any]]]:
    """Yields a function that returns all messages so far."""
    settings = {"group.id": "follower", "auto.offset.reset": "earliest", "enable.auto.commit": False, "log_level": 0,
                "topic.metadata.refresh.interval.ms": 1000}
    found: list[Any] = []

    def so_far() -> list[Any]:
        found.extend(it for it in consumer.consume(10_000, 0.1) if not it.error())
        return found

    with contextlib.closing(library("confluent_kafka").Consumer(client.librdkafka() | settings)) as consumer:
        consumer.subscribe([topic])
        yield so_far


def kill_each(cluster: Cluster, work: Callable[[], None], check: Callable[[], None]) -> None:
    """Kills each node in turn, right after some work. The program must finish more work without that node."""
    for name in cluster.members:
        work()
        cluster.kill(name)
        work()
        eventually(check)
        cluster.start(name)


def kafka_streams(client: Target, home: pathlib.Path, guarantee: str = "at_least_once") -> Command:
    # An instance that stops keeps its partitions for its session, which is 45 s by default.
    own = {"state.dir": home, "session.timeout.ms": 6000, "heartbeat.interval.ms": 1000,
           "processing.guarantee": guarantee}
    return java_application("org.apache.kafka.streams.examples.wordcount.WordCountDemo",
                            properties(home.with_suffix(".properties"), {**client.java(), **own}))


def in_python(name: str) -> Callable[[Target, pathlib.Path], Command]:
    return lambda client, _: [*python_application(name), json.dumps(client.librdkafka()), INPUT, OUTPUT]


COUNTERS = {"kafka-streams": kafka_streams, "quix": in_python("count_quix.py"), "faust": in_python("count_faust.py")}


@pytest.mark.parametrize("name", COUNTERS)
def test_word_count(run: Run, name: str) -> None:
    """No word is missed, and an instance without its local state continues from its changelog."""
    home, sent = run.directory / "state", collections.Counter[bytes]()

    def write() -> None:
        produce("confluent-kafka", client, INPUT, [f"{it}:{it}" for it in WORDS])
        sent.update(it.encode() for it in WORDS)

    def is_counted() -> None:
        counts = collections.Counter({it.key(): int.from_bytes(it.value()) for it in output()})
        # These programs process a message at least once.
        expect(counts >= sent, f"{name} has not counted {sent - counts}")

    @contextlib.contextmanager
    def instance() -> Iterator[None]:
        home.mkdir()
        with started(COUNTERS[name](client, home), run.directory / f"{name}.log", cwd=home,
                     env=clean_environment(home)) as process:
            yield
            process.terminate()
            process.wait(TIMEOUT_SECONDS)
        shutil.rmtree(home)

    with secure_cluster(run) as (cluster, client), following(client, OUTPUT) as output:
        for topic in (INPUT, OUTPUT):
            cluster.run("topic", "create", topic, f"--partitions={PARTITIONS}")
        with instance():
            write()
            eventually(is_counted)
            kill_each(cluster, write, is_counted)
        with instance():
            before = len(output())
            write()
            eventually(is_counted)
        expect(len(output()) - before < sent.total() // 2, "it has counted the input again")
        [changelog] = [it for it in admin(client).list_topics(timeout=TIMEOUT_SECONDS).topics if "changelog" in it]
        assert "compact" in own_settings(client, changelog)["cleanup.policy"]


@pytest.mark.timeout(1800)
def test_exactly_once(run: Run) -> None:
    """Kafka Streams counts exactly while its two instances and the nodes are killed 20 times, and after a restore."""
    instances: dict[str, subprocess.Popen[bytes]] = {}

    def start(name: str) -> None:
        command = kafka_streams(client, run.directory / name, "exactly_once_v2")
        instances[name] = stack.enter_context(started(command, run.directory / f"{name}.log"))

    def write(stopped: threading.Event) -> None:
        with producer("confluent-kafka", client, INPUT) as program:
            while not stopped.wait(0.1):
                program.send(f"{it}:{it}" for it in run.chance.sample(WORDS, 10))
            program.finish()

    def await_progress() -> None:
        before = len(output())
        wait_for("more words are counted", lambda: len(output()) > before + 100)

    def await_exact_counts(output: Callable[[], list[Any]]) -> None:
        sent = collections.Counter(cluster.run("consume", INPUT, "--to-end").encode().split())
        wait_for("all words are counted", lambda: len(output()) >= sent.total())
        counts = collections.defaultdict(list)
        for it in output():
            counts[it.key()].append(int.from_bytes(it.value()))
        wrong = {word: counts[word] for word, count in sent.items() if counts[word] != list(range(1, count + 1))}
        expect(not wrong, f"{len(wrong)} words have wrong counts, such as {list(wrong.items())[:1]}")
        run.say(f"{sent.total()} words are counted exactly")

    with secure_cluster(run) as (cluster, client), contextlib.ExitStack() as stack:
        for topic in (INPUT, OUTPUT):
            cluster.run("topic", "create", topic, "--partitions=4")
        output, stopped = stack.enter_context(following(client, OUTPUT)), threading.Event()
        writing = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1)).submit(write, stopped)
        stack.callback(stopped.set)
        start("one")
        start("two")
        for victim in ["one", "n1", "n2", "two", "n3"] * run.scaled(4):
            await_progress()
            if victim in instances:
                instances[victim].kill()
                instances[victim].wait()
                start(victim)
            else:
                cluster.kill(victim)
                await_progress()
                cluster.start(victim)
        await_progress()
        eventually(lambda: cluster.run("backup", "create", "backups"))
        stopped.set()
        writing.result()
        await_exact_counts(output)
        stack.close()
        restore(cluster, "backups")
        produce("confluent-kafka", client, INPUT, [f"{it}:{it}" for it in WORDS])
        start("without-state")
        await_exact_counts(stack.enter_context(following(client, OUTPUT)))


def test_debezium(run: Run) -> None:
    """Distributed Connect copies every row of PostgreSQL, and its next worker finds the connector and its position."""
    rows: set[int] = set()

    def insert() -> None:
        added = connection.execute("INSERT INTO orders SELECT FROM generate_series(1, 200) RETURNING id")
        rows.update(it for it, in added)

    def are_copied() -> None:
        missing = rows - {json.loads(it.key())["payload"]["id"] for it in changes()}
        expect(not missing, f"{len(missing)} of {len(rows)} rows are missing")

    def add_connector() -> None:
        # A request that has timed out may have added it, and the next one is then refused.
        body = {"name": "shop", "config": connector}
        added = send(f"{CONNECT}/connectors", body, {"Content-Type": "application/json"})
        expect(send(f"{CONNECT}/connectors/shop")[0] == 200, f"Connect lacks the connector: {added}")

    with (secure_cluster(run) as (cluster, client), postgresql(run.directory, "--wal-level=logical") as url,
          psycopg().connect(url, autocommit=True) as connection, following(client, "shop.public.orders") as changes):
        connection.execute("CREATE TABLE orders (id serial PRIMARY KEY)")
        settings = {**client.java(), **prefixed("producer", client.java()), "group.id": "connect", "listeners": CONNECT,
                    **{f"{it}.converter": "org.apache.kafka.connect.json.JsonConverter" for it in ("key", "value")},
                    **{f"{it}.storage.topic": f"connect-{it}" for it in ("config", "offset", "status")},
                    # Saves a scan of all classes.
                    "plugin.discovery": "service_load"}
        worker = java_application("org.apache.kafka.connect.cli.ConnectDistributed",
                                  properties(run.directory / "connect.properties", settings))
        connector = {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": "shop",
                     "plugin.name": "pgoutput", "database.hostname": "127.0.0.1", "database.port": connection.info.port,
                     "database.user": "postgres", "database.dbname": "postgres"}
        with started(worker, run.directory / "connect.log"):
            insert()
            eventually(add_connector)
            eventually(are_copied)
            kill_each(cluster, insert, are_copied)
            insert()
        with started(worker, run.directory / "connect.log"):
            insert()
            eventually(are_copied)

"""Real producers meet a quota, the limit of their user and a full disk. They go on, and what they are told is true."""

import contextlib
import dataclasses
import secrets
import time
from collections.abc import Callable, Iterator

import pytest

from tests.harness.checks import wait_for
from tests.harness.cluster import KAFKA_PORT, RESERVE_BYTES, Cluster
from tests.harness.run import Run
from tests.harness.s3 import MIB
from tests.streams.clients import Program, Target, consume, reporter
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster, streams_nodes
from tests.streams.relay import Relay
from tests.streams.test_cluster import findings
from tests.streams.test_rights import add_user
from tests.streams.test_topics import admin, only_result
from tests.streams.wire import batch, connect, create_topic

pytestmark = pytest.mark.never_repeated

NODE, APP = "n1", ("app", "app")
RELAY = f"127.0.2.1:{KAFKA_PORT + 100}"
IDEMPOTENT_BY_DEFAULT = ("java", "franz-go", "kafka-python")
IDEMPOTENT_ON_REQUEST = ("confluent-kafka", "sarama", "kafkajs", "aiokafka")
# They give up within seconds.
IMPATIENT = ("sarama", "kafkajs")
# Java's and kafka-python's producers fail a message after two minutes.
BEYOND_DELIVERY_TIMEOUT_SECONDS = 135
MESSAGE_TOO_LARGE, KAFKA_STORAGE_ERROR = 10, 56


@dataclasses.dataclass
class Producer:
    """It has a topic with one partition for itself. Its messages are named, and their keys have both names."""

    topic: str
    is_idempotent: bool
    program: Program
    sent: list[str] = dataclasses.field(default_factory=list)

    def key(self, name: str) -> str:
        return f"<{name}.{self.topic}>"

    def send(self, name: str) -> None:
        self.sent.append(self.key(name))
        self.program.send([f"{self.key(name)}:{secrets.token_hex(500)}"])

    def outcomes(self) -> dict[str, str]:
        """`stored OFFSET` or `failed ERROR`, by key."""
        return dict(line.split(" ", 1) for _, line in self.program.lines[:])

    def await_outcomes(self) -> None:
        self.program.until("report all messages", lambda: len(self.outcomes()) == len(self.sent))

    def expect_stored(self, name: str) -> None:
        self.await_outcomes()
        if not self.outcomes()[self.key(name)].startswith("stored"):
            raise self.program.failure(f"reports {self.outcomes()}")

    def check_outcomes(self, target: Target, count: int) -> None:
        messages = consume("kcat", target, self.topic, self.topic, count)
        keys = [message.key for message in messages]
        for key, outcome in self.outcomes().items():
            if outcome.startswith("stored"):
                assert keys[int(outcome.split()[1])] == key, (self.outcomes(), keys)
            # Only a sequence number lets a broker recognize a retry.
            elif self.is_idempotent or key != self.key("lost"):
                assert key not in keys, (self.outcomes(), keys)
        if self.is_idempotent:
            assert keys == [key for key in self.sent if key in keys]


@dataclasses.dataclass
class Scene:
    cluster: Cluster
    relay: Relay
    target: Target
    producers: list[Producer]

    def send(self, name: str) -> None:
        for producer in self.producers:
            producer.send(name)

    def expect_stored(self, name: str) -> None:
        for producer in self.producers:
            producer.expect_stored(name)

    def await_refusals(self) -> None:
        """Until each producer has repeated its oldest open message twice."""
        def is_refused(producer: Producer) -> bool:
            keys = (producer.key("lost"), producer.key("during-0"))
            return any(self.relay.attempts[key] >= 3 for key in keys)

        for producer in self.producers:
            producer.program.until("meet a refusal", lambda: is_refused(producer))  # noqa: B023

    def check_outcomes(self) -> None:
        for producer in self.producers:
            count = self.cluster.read("topic", "describe", producer.topic)["messages"]
            producer.check_outcomes(self.target, count)


@contextlib.contextmanager
def scene_of(run: Run) -> Iterator[Scene]:
    """Each library's default producer, and its idempotent one, has stored a message."""
    modes = [(name, "default") for name in (*IDEMPOTENT_BY_DEFAULT, *IDEMPOTENT_ON_REQUEST)]
    modes += [(name, "idempotent") for name in IDEMPOTENT_ON_REQUEST]
    with (streams_nodes(run, f"--advertise-kafka-urls=http://{RELAY}", size=1) as cluster,
          contextlib.ExitStack() as stack):
        cluster.start_on_small_disks()
        cluster.enable_authentication()
        add_user(cluster, APP)
        cluster.run("user", "grant-role", APP[0], "root")
        relay = stack.enter_context(contextlib.closing(Relay(RELAY, cluster.broker(NODE))))
        scene = Scene(cluster, relay, Target(RELAY, cluster.directory, None, "PLAIN", *APP), [])
        for name, mode in modes:
            topic = f"{name}-{mode}"
            cluster.run("topic", "create", topic, "--partitions=1")
            program = stack.enter_context(reporter(name, scene.target, topic, mode))
            scene.producers.append(Producer(topic, mode == "idempotent" or name in IDEMPOTENT_BY_DEFAULT, program))
            scene.producers[-1].send("before")
            scene.producers[-1].expect_stored("before")
        yield scene


@contextlib.contextmanager
def quota(scene: Scene) -> Iterator[None]:
    for producer in scene.producers:
        scene.cluster.run("topic", "quota", producer.topic, "1")
    yield
    for producer in scene.producers:
        scene.cluster.run("topic", "quota", producer.topic, "0")


@contextlib.contextmanager
def full_disk(scene: Scene) -> Iterator[None]:
    with scene.cluster.ballast(NODE, free_bytes=RESERVE_BYTES - 64 * MIB):
        wait_for("the node refuses messages", lambda: "messages-refused" in findings(scene.cluster))
        yield


@contextlib.contextmanager
def limit_of_user(scene: Scene) -> Iterator[None]:
    scene.cluster.run("user", "limit", APP[0], "--requests=10", "--bytes=4KiB")
    yield
    metrics = scene.cluster.metrics(NODE)
    assert metrics['synod_throttled_requests_total{action="delayed",protocol="kafka"}'] > 0
    scene.cluster.run("user", "limit", APP[0], "--remove")


Obstacle = Callable[[Scene], contextlib.AbstractContextManager[None]]


@pytest.mark.parametrize("response", ["arrives", "is_lost"])
@pytest.mark.parametrize("obstacle", [quota, full_disk, limit_of_user])
def test_producers_go_on(run: Run, obstacle: Obstacle, response: str) -> None:
    """The obstacle appears right after a message was stored. The retry of that message is acknowledged at once."""
    with scene_of(run) as scene:
        if response == "is_lost":
            scene.relay.doomed = {producer.key("lost") for producer in scene.producers}
            scene.send("lost")
            wait_for("the responses", lambda: scene.relay.withheld == scene.relay.doomed)
        idempotent = [producer for producer in scene.producers if producer.is_idempotent]
        with obstacle(scene):
            scene.relay.cut.set()
            for producer in idempotent if response == "is_lost" else ():
                producer.expect_stored("lost")
            for number in range(3):
                scene.send(f"during-{number}")
                # Separate batches, of which several are in flight.
                time.sleep(0.1)
            if obstacle is limit_of_user:
                scene.expect_stored("during-2")
            else:
                scene.await_refusals()
        for producer in (producer for producer in idempotent if not producer.topic.startswith(IMPATIENT)):
            for number in range(3):
                producer.expect_stored(f"during-{number}")
        for producer in scene.producers:
            producer.await_outcomes()
        scene.send("after")
        scene.expect_stored("after")
        scene.check_outcomes()


def test_producers_go_on_after_they_gave_up(run: Run) -> None:
    """A quota outlasts the time for which most libraries retry."""
    with scene_of(run) as scene:
        with quota(scene):
            scene.send("during-0")
            scene.await_refusals()
            time.sleep(BEYOND_DELIVERY_TIMEOUT_SECONDS)
        for name in ("next", "after"):
            scene.send(name)
            for producer in scene.producers:
                producer.await_outcomes()
        scene.expect_stored("after")
        scene.check_outcomes()
        for producer in scene.producers:
            run.say(f"{producer.topic}: {producer.outcomes()}")


@pytest.mark.smoke
def test_a_retry_is_recognized_before_a_limit(run: Run) -> None:
    """So is it after a lower `max.message.bytes`. A batch that was in flight behind a refused one is refused alike."""
    with streams_cluster(run, size=1, user=None) as cluster:
        create_topic(cluster.brokers(), "t")
        with connect(cluster.brokers()) as connection:
            producer = connection.producer_id()

            def produce(sequence: int) -> tuple[int, int]:
                return connection.produce("t", batch([bytes(2000)], producer=(producer, 0, sequence)))

            assert [produce(0), produce(1)] == [(0, 0), (0, 1)]
            cluster.run("topic", "quota", "t", "1")
            assert [produce(1), produce(0), produce(2)] == [(0, 1), (0, 0), (KAFKA_STORAGE_ERROR, -1)]
            cluster.run("topic", "quota", "t", "0")
            assert [produce(3), produce(2), produce(3)] == [(KAFKA_STORAGE_ERROR, -1), (0, 2), (0, 3)]
            api, client = library("confluent_kafka.admin"), admin(cluster.brokers())
            lower = api.ConfigEntry("max.message.bytes", "1000", incremental_operation=api.AlterConfigOpType.SET)
            resource = api.ConfigResource("topic", "t", incremental_configs=[lower])
            only_result(client.incremental_alter_configs([resource]))
            assert [produce(3), produce(4)] == [(0, 3), (MESSAGE_TOO_LARGE, -1)]

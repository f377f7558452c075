"""kafka-python: the integration tests in its source package, and its first join."""

import contextlib
import pathlib
import re
import subprocess
import tarfile
import time

import pytest

from tests.harness.checks import expect
from tests.harness.installs import built, run_outside
from tests.harness.processes import clean_environment
from tests.harness.run import Run
from tests.streams.installs import BUILD, SOURCES, library, python
from tests.streams.nodes import streams_cluster

pytestmark = pytest.mark.never_repeated

# Only grows.
PASSING = SOURCES / "kafka-python-passing.txt"
# The release whose calls Synod offers.
KAFKA_VERSION = "3.2.0"
TIMEOUT_SECONDS = 30
# The package lacks the module that starts brokers. The tests need only its names.
SERVICES = """
class ExternalService:
    def __init__(self, host, port): pass
    def open(self): pass
    def close(self): pass

SpawnedService = None
"""


def unpack(place: pathlib.Path) -> None:
    run_outside([python(), "-m", "pip", "download", "--quiet", "--disable-pip-version-check", "--no-deps",
             "--no-binary=kafka-python", f"--dest={place}", f"kafka-python=={library('kafka').__version__}"])
    with tarfile.open(next(place.glob("*.tar.gz"))) as archive:
        archive.extractall(place, filter="data")
    source = next(place.glob("*/")).rename(place / "source")
    (source / "servers" / KAFKA_VERSION / "kafka-bin").mkdir(parents=True)
    (source / "test" / "__init__.py").touch()
    (source / "test" / "service.py").write_text(SERVICES)


def test_kafka_python(run: Run) -> None:
    """The integration tests of kafka-python that `programs/kafka-python-passing.txt` lists still pass."""
    source = built(BUILD / "kafka-python", [SOURCES / "requirements.txt"], unpack) / "source"
    # They expect one broker, whose topics have four partitions.
    with streams_cluster(run, "--kafka-num-partitions=4", size=1) as cluster:
        variables = {"KAFKA_URI": f"kafka://{cluster.brokers()}", "KAFKA_VERSION": KAFKA_VERSION}
        ended = subprocess.run([python(), "-m", "pytest", "test/integration", "-k", "not sasl and not ssl", "-rpfE",
                                "--tb=line", "--timeout=60", "--timeout-method=signal", "--log-level=WARNING",
                                "-p", "no:cacheprovider"], cwd=source,
                               env=clean_environment(run.directory) | variables | {"COLUMNS": "300"},
                               capture_output=True, text=True)
    passed, listed = set(re.findall(r"^PASSED \S+::(.*)", ended.stdout, re.M)), set(PASSING.read_text().splitlines())
    for line in re.findall(r"^(?:FAILED|ERROR) \S+::(.*)", ended.stdout, re.M):
        run.say(f"fails: {line}")
    run.say(f"{len(passed)} pass")
    expect(listed <= passed, f"these no longer pass: {sorted(listed - passed)}\n{ended.stdout[-3000:]}{ended.stderr}")
    expect(passed <= listed, "\n".join([f"add these to {PASSING.name}:", *sorted(passed - listed)]))


def test_short_polls_get_their_assignment(run: Run) -> None:
    """A consumer that knows no topic yet, and polls for 10 ms at a time, gets its partitions."""
    kafka = library("kafka")
    with streams_cluster(run, size=1) as cluster:
        with contextlib.closing(kafka.KafkaProducer(bootstrap_servers=cluster.brokers())) as producer:
            producer.send("t", b"first").get(TIMEOUT_SECONDS)
        for group in ("a", "b", "c"):
            settings = {"bootstrap_servers": cluster.brokers(), "group_id": group, "auto_offset_reset": "earliest"}
            with contextlib.closing(kafka.KafkaConsumer("t", **settings)) as consumer:
                deadline = time.monotonic() + TIMEOUT_SECONDS
                while not consumer.poll(10):
                    expect(time.monotonic() < deadline, f"the consumer of the group {group} reads nothing")

"""Spark's Structured Streaming, from a topic to files."""

import collections
import pathlib

import pytest

from tests.harness.checks import expect
from tests.harness.cluster import BUCKET
from tests.harness.installs import maven_libraries
from tests.harness.run import Run
from tests.spark.jobs import SMALL_JOBS, installed, job, submit
from tests.streams.audit import numbered
from tests.streams.clients import Target, producer
from tests.streams.installs import BUILD, SOURCES
from tests.streams.wire import create_topic

pytestmark = pytest.mark.never_repeated

# Of `programs/spark/pom.xml`.
SPARK_VERSION = "4.3"


def test_spark(run: Run) -> None:
    """Structured Streaming counts a topic's messages into files while each node in turn is killed: exactly."""
    project, step = SOURCES / "spark" / "pom.xml", run.scaled(10_001)
    jars = pathlib.Path(maven_libraries(BUILD / "spark", project)).parent
    environment = installed(SPARK_VERSION).environment(run.directory)
    with run.cluster(ports=("kafka", "s3", "webhdfs")) as cluster:
        create_topic(cluster.brokers(), "t", 6)
        total = step * (2 * len(cluster.members) + 1)
        command = submit(cluster, "--master", "local[2,4]", "--jars", ",".join(map(str, jars.glob("*.jar"))),
                         *SMALL_JOBS,
                         SOURCES / "spark" / "count.py", cluster.brokers(), "t", f"/{BUCKET}/out", str(total))
        with (job(command, environment, run.directory / "spark.log") as program,
              producer("franz-go", Target(cluster.brokers(), run.directory), "t") as source):
            firsts = iter(range(0, total, step))

            def send() -> str:
                first = next(firsts)
                source.send(numbered(first, step))
                return str(first + step)

            sent = send()
            program.until("the first count", lambda: sent in program.said("counted"))
            for node in cluster.members:
                send()
                cluster.kill(node)
                sent = send()
                program.until(f"a count of {sent} without {node}", lambda: sent in program.said("counted"))
                cluster.start(node)
            program.finish()
        gateway = cluster.gateway("n1")
        [part] = gateway.names(BUCKET, "out/counts/part-")
        rows = gateway.request("GET", f"{BUCKET}/{part}").expect(200, "a get of the counts").body.decode().split()
        wanted = collections.Counter(number % 10 for number in range(total))
        expect(sorted(rows) == [f"{digit},{count}" for digit, count in sorted(wanted.items())], f"counts: {rows}")
        run.say("; ".join([f"{total} messages", *program.said("note")]))

"""Spark's Structured Streaming, from a topic to files."""

import collections

from files_cluster import BUCKET, Run
from installs import maven_libraries
from secure_cluster import expect
from spark_jobs import SMALL_JOBS, installed, job, submit
from spark_network import private_network
from streams_audit import numbered
from streams_clients import Target, producer
from streams_installs import SOURCES, built, go
from streams_nodes import streams_cluster
from streams_wire import create_topic

# Of `streams/spark/pom.xml`.
SPARK_VERSION = "4.3"


def spark(run: Run) -> None:
    """Structured Streaming counts a topic's messages into files while each node in turn is killed: exactly."""
    project, step = SOURCES / "spark" / "pom.xml", run.scaled(10_001)
    jars = built("spark", [project], lambda place: maven_libraries(place, project))
    environment = installed(SPARK_VERSION).environment(run.directory)
    # The private network reaches no registry.
    go()
    with private_network(), streams_cluster(run, has_webhdfs=True) as cluster:
        cluster.await_files()
        create_topic(cluster.brokers(), "t", 6)
        total = step * (2 * len(cluster.members) + 1)
        command = submit(cluster, "--master", "local[2,4]", "--jars", ",".join(map(str, jars.iterdir())), *SMALL_JOBS,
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

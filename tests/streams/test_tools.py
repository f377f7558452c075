"""Kafka's command line tools against Synod and against Kafka."""

import difflib
import json
import re
import shlex
import subprocess

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, expect
from tests.harness.paths import ROOT
from tests.harness.run import Run
from tests.streams.clients import Target, consumer
from tests.streams.installs import java
from tests.streams.kafka import TOOLS, Tools, kafka_tools, real_kafka
from tests.streams.nodes import streams_cluster
from tests.streams.test_basics import for_each
from tests.streams.test_kills import stable
from tests.streams.transactional import Transactional
from tests.streams.wire import batch, leader, now_ms

pytestmark = pytest.mark.never_repeated

# `fill`, `join` and `leave` are done by a producer and by a consumer of the group `g`.
SCRIPT = """
topics --create --topic orders --partitions 3 --config retention.ms=-1
topics --create --topic plain
topics --create --topic orders
topics --create --topic orders --if-not-exists
topics --create --topic 'a b'
topics --create --topic bad --config nonsense=1
topics --create --topic bad --config retention.ms=soon
topics --create --topic bad --replication-factor 5
topics --list
topics --describe --topic orders
topics --describe --topic missing
topics --describe --under-replicated-partitions
topics --describe --unavailable-partitions
topics --describe --under-min-isr-partitions
topics --describe --topics-with-overrides
topics --alter --topic plain --partitions 2
topics --alter --topic plain --partitions 1
topics --describe --topic plain
configs --describe --topic orders
configs --alter --topic plain --add-config retention.bytes=1000000,max.message.bytes=2000
configs --describe --topic plain
configs --alter --topic plain --delete-config retention.bytes
configs --alter --topic plain --add-config nonsense=1
configs --alter --topic missing --add-config retention.ms=1
configs --describe --entity-type topics
configs --describe --topic plain --all
configs --describe --entity-type brokers
fill
get-offsets --topic orders
get-offsets --topic orders --time earliest
get-offsets --topic orders --time max-timestamp
get-offsets --topic orders --time MIDDLE
get-offsets --topic-partitions orders:1,plain:0
get-offsets --topic missing
consumer-groups --list
join
consumer-groups --list
consumer-groups --list --state
consumer-groups --list --state empty
consumer-groups --describe --group g --state
consumer-groups --describe --group g --members
consumer-groups --describe --group g --members --verbose
consumer-groups --delete --group g
consumer-groups --reset-offsets --group g --topic orders --to-earliest --execute
consumer-groups --delete-offsets --group g --topic orders:0
leave
consumer-groups --describe --group g
consumer-groups --describe --group g --state
consumer-groups --describe --group missing
consumer-groups --reset-offsets --group g --topic orders --shift-by -3 --execute
consumer-groups --reset-offsets --group g --topic orders:1 --to-earliest --execute
consumer-groups --reset-offsets --group new --topic orders --to-offset 4 --execute
consumer-groups --delete-offsets --group g --topic orders:0
consumer-groups --describe --all-groups
consumer-groups --delete --group g
consumer-groups --delete --group g
delete-records --offset-json-file RECORDS
get-offsets --topic orders --time earliest
topics --delete --topic plain
topics --delete --topic plain
topics --list
"""
# What differs between any two runs, stack traces, and topics for Kafka's own use.
NOISE = {
    r"TopicId: \S+": "TopicId: ID", r"\S*rdkafka-\S+": "MEMBER", r"127\.[\d.]+(:\d+)?": "ADDRESS",
    r"(?m)^(.*__consumer_offsets.*|\t(at |\.\.\. ).*)\n": "", r"[ \t]+": " ",
}
# Each command with other output, and words of its line in docs/guides/streams.md.
DIFFERENCES = {
    "topics --create --topic 'a b'": "Refusals have other texts",
    "topics --create --topic bad --replication-factor 5": "Refusals have other texts",
    "topics --alter --topic plain --partitions 1": "Refusals have other texts",
    "configs --alter --topic plain --add-config nonsense=1": "Refusals have other texts",
    "consumer-groups --describe --group missing": "Refusals have other texts",
    "topics --describe --topic orders": "`Elr: N/A`",
    "topics --describe --topic plain": "`Elr: N/A`",
    "topics --describe --topics-with-overrides": "`min.insync.replicas` only if it was set",
    "configs --describe --topic plain --all": "other sources for `min.insync.replicas`",
    "configs --describe --entity-type brokers": "fewer settings of brokers",
}
UNSUPPORTED = "does not support"
# Each command, and a pattern in its output.
OTHERS = {
    "console-consumer --topic t --from-beginning --max-messages 1 --group g": "first",
    "console-consumer --topic t --from-beginning --max-messages 1 --command-property group.protocol=consumer": "first",
    "producer-perf-test --topic t --num-records 1000 --record-size 100 --throughput -1": "1000 records sent",
    "broker-api-versions": r"Produce\(0\): 0 to 9",
    "cluster cluster-id": r"Cluster ID: \w+",
    "groups --list": r"\ng ",
    "configs --describe --entity-type users": UNSUPPORTED,
    "acls --list": "roles in place of ACLs",
    "leader-election --election-type preferred --all-topic-partitions": UNSUPPORTED,
    "log-dirs --describe": r'(?s)("partition":"t-0","size":[1-9].*){3}',
    "metadata-quorum describe --status": UNSUPPORTED,
    "reassign-partitions --list": "No partition reassignments found",
    "transactions list": r"\nopen-id\s.*Ongoing",
    "transactions describe --transactional-id open-id": r"Ongoing.*t-0",
    "transactions forceTerminateTransaction --transactionalId open-id": r"\A\s*\Z",
    "transactions find-hanging --topic t": r"\ATopic\s.*\s*\Z",
}
DOCUMENT = ROOT / "docs" / "guides" / "streams.md"


def transcript(tools: Tools, target: Target) -> list[tuple[str, list[str]]]:
    """Each command with its lines, sorted because some tools print hash tables."""
    records, base, printed = target.directory / "records.json", now_ms() - 60_000, []
    records.write_text(json.dumps({"version": 1, "partitions": [{"topic": "orders", "partition": 2, "offset": 7}]}))

    def run_all(script: str) -> None:
        for line in script.strip().splitlines():
            tool, *words = shlex.split(line.replace("MIDDLE", str(base + 5)).replace("RECORDS", str(records)))
            code, text = tools.attempt(tool, target.brokers, *words)
            for pattern, replacement in NOISE.items():
                text = re.sub(pattern, replacement, text)
            printed.append((line, [f"exit code {code}", *sorted(filter(None, map(str.strip, text.splitlines())))]))

    empty, filled, joined, left = re.split(r"\n(?:fill|join|leave)\n", SCRIPT)
    run_all(empty)
    for partition in range(3):
        with leader(target.brokers, "orders", partition) as connection:
            connection.produce("orders", batch([b"x"] * 10, range(base, base + 10)), partition)
    run_all(filled)
    with consumer("kcat", target, "orders", "g") as member:
        member.until("read", lambda: len(member.lines) == 30)
        stable(target.brokers, "g", 1)
        run_all(joined)
        member.finish()
    run_all(left)
    return printed


def test_tools(run: Run) -> None:
    """Kafka's tools print for Synod what they print for Kafka, or docs/guides/streams.md has the difference."""
    with kafka_tools(run.directory) as running:
        with streams_cluster(run, size=1) as cluster:
            ours = transcript(running, Target(cluster.brokers(), run.directory))
        with real_kafka(run.directory) as address:
            theirs = transcript(running, Target(address, run.directory))
    differing = {command: "\n    ".join(it[:300] for it in difflib.ndiff(wanted, found) if it[0] in "+-")
                 for (command, found), (_, wanted) in zip(ours, theirs, strict=True) if found != wanted}
    run.say(f"{len(ours) - len(differing)} of {len(ours)} commands print the same")
    unknown = [f"{command}\n    {lines}" for command, lines in differing.items() if command not in DIFFERENCES]
    expect(not unknown, "\n  ".join(["Kafka (-) and Synod (+) differ:", *unknown]))
    codes = [(command, lines[0]) for command, lines in ours]
    expect(codes == [(command, lines[0]) for command, lines in theirs], f"other exit codes than Kafka's: {codes}")
    expect(set(DIFFERENCES) <= set(differing), f"no longer different: {set(DIFFERENCES) - set(differing)}")
    missing = [words for words in DIFFERENCES.values() if words not in DOCUMENT.read_text()]
    expect(not missing, f"{DOCUMENT.name} lacks {missing}")


def test_other_tools(run: Run) -> None:
    """The rest of Kafka's tools work, or fail at once because Synod lacks their call."""
    with streams_cluster(run) as cluster, kafka_tools(run.directory) as running:
        brokers, document = cluster.brokers(), DOCUMENT.read_text()
        subprocess.run(java(TOOLS["console-producer"], "--bootstrap-server", brokers, "--topic", "t"), input=b"first\n",
                       check=True, timeout=TIMEOUT_SECONDS)
        Transactional(brokers, "open-id").add("t")

        def check(line: str) -> None:
            tool, *words = line.split()
            printed = running.attempt(tool, brokers, *words)[1]
            expect(re.search(OTHERS[line], printed) is not None, f"it prints {printed[:1000]}")
            expect(f"`kafka-{tool}" in document, f"{DOCUMENT.name} does not mention it")

        for_each(OTHERS, check)

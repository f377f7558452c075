"""The step of `test_lifecycle.py` in which the members' wall clocks are wrong."""

import datetime
import json
import time
from typing import TYPE_CHECKING

from tests.harness.checks import eventually, expect
from tests.harness.cluster import DAY_SECONDS, Cluster

if TYPE_CHECKING:
    from tests.cluster.lifecycle_data import Topics

# Its messages expire after more than one round of the members' samples.
CANARY, CANARY_RETENTION = "app-canary", "retention.ms=6000"


def await_finding(cluster: Cluster, kind: str, text: str) -> None:
    def is_found() -> None:
        findings = json.loads(cluster.attempt("--output=json", "cluster", "health").stdout or "{}").get("findings", [])
        expect(any(it["kind"] == kind and text in it["text"] for it in findings), f"no {kind} for {text}: {findings}")

    eventually(is_found)


def await_state(cluster: Cluster, state: str) -> None:
    for name in cluster.members:
        eventually(lambda: expect((found := cluster.read("cluster", "clock", at=name))["state"] == state,
                                  f"the time of {name} is not {state}: {found}"))


def send_canaries(topics: "Topics") -> None:
    """One for each partition, so for each data group."""
    producer = topics.kafka.Producer(topics.settings("n1"))
    for partition in range(topics.partitions):
        producer.produce(CANARY, b"tweet", partition=partition)
    expect(producer.flush(60) == 0, "the canaries are not written")


def canaries(cluster: Cluster) -> int:
    partitions = cluster.read("topic", "describe", CANARY)["partitions"]
    expect(all(it["end_offset"] is not None for it in partitions), f"not all partitions respond: {partitions}")
    return sum(it["end_offset"] - it["start_offset"] for it in partitions)


def set_each_clock_wrong(cluster: Cluster, topics: "Topics") -> None:
    """Retention must go on by the right time. The caller checks afterwards that no other data has expired."""
    cluster.run("topic", "create", CANARY, f"--partitions={topics.partitions}", f"--config={CANARY_RETENTION}")
    for name in cluster.members:
        for days in (30, -30):
            cluster.shift(days, name)
            await_finding(cluster, "clock-offset", f"clock of {name}")
            send_canaries(topics)
            eventually(lambda: expect(canaries(cluster) == 0, f"retention has stopped with {name} {days} days off"))
            told = datetime.datetime.fromisoformat(cluster.read("cluster", "clock", at=name)["time"])
            expect(abs(told.timestamp() - time.time()) < DAY_SECONDS, f"{name} has the cluster time {told}")
            cluster.shift(0, name)


def set_all_clocks_wrong(cluster: Cluster, topics: "Topics") -> None:
    """Expiry must pause, and resume when the clocks are right again."""
    for shifts, state, cause in (((30,) * 5, "jumped", "ahead"), ((30, 20, 10, -10, -20), "disagreement", "agrees")):
        for name, days in zip(cluster.members, shifts, strict=True):
            cluster.shift(days, name)
        await_state(cluster, state)
        await_finding(cluster, "time-unconfirmed", cause)
        send_canaries(topics)
    cluster.shift(0, *cluster.members)
    await_state(cluster, "confirmed")
    # The canaries of the jump arrived a month in the future. Their retention begins a minute after it is undone.
    eventually(lambda: expect(canaries(cluster) == 0, "retention does not resume"), 200)
    cluster.run("topic", "delete", CANARY)

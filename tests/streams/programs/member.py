"""Reports the partitions and messages of a group's member. `../owners.py` describes the command line."""

import os
import sys
import threading
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer

_, BROKERS, TOPIC, GROUP = sys.argv[1:]


def report(event: str, topic: str, partition: int, key: str = "-") -> None:
    os.write(1, f"{os.environ['KAFKA_MEMBER']} {event} {topic} {partition} {key}\n".encode())


def reporting(event: str) -> Callable[[Any, list[Any]], None]:
    def report_all(_: Any, partitions: list[Any]) -> None:
        for it in partitions:
            report(event, it.topic, it.partition)

    return report_all


def main() -> None:
    protocol = os.environ["KAFKA_GROUP_PROTOCOL"]
    settings = {"bootstrap.servers": BROKERS, "group.id": GROUP, "group.protocol": protocol,
                "auto.offset.reset": "earliest"}
    if protocol == "classic":
        settings["partition.assignment.strategy"] = "range"
    for word in os.environ["KAFKA_SETTINGS"].split():
        name, value = word.split("=")
        settings[name] = value
    consumer = Consumer(settings)
    consumer.subscribe([TOPIC], on_assign=reporting("assigned"), on_revoke=reporting("revoked"),
                       on_lost=reporting("lost"))
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    while reader.is_alive():
        if (it := consumer.poll(0.1)) is None:
            continue
        if it.error():
            print(it.error(), file=sys.stderr, flush=True)
        else:
            report("read", it.topic(), it.partition(), it.key().decode())
    consumer.close()


main()

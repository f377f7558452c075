"""Counts each order exactly once, however many copies of this program run, and whenever they are killed."""

import sys
import time

import confluent_kafka as kafka

import synod

cluster = synod.Client()
consumer = kafka.Consumer({"bootstrap.servers": sys.argv[1], "group.id": "counter", "enable.auto.commit": False,
                           "auto.offset.reset": "earliest", "session.timeout.ms": 6000})
# The committed offset of each partition, as far as this program knows.
committed: dict[int, int] = {}


def count(txn: synod.Transaction, item: str, partition: int, offset: int) -> None:
    txn.put(f"sold/{item}", str(int(txn.get(f"sold/{item}") or 0) + 1))
    txn.advance("counter", "orders", partition, committed[partition], offset + 1)


consumer.subscribe(["orders"])
while True:
    if not (message := consumer.poll(1)) or message.error():
        continue
    partition, offset = message.partition(), message.offset()
    while True:
        try:
            if committed.get(partition) != offset:
                committed[partition] = max(0, consumer.committed([kafka.TopicPartition("orders", partition)])[0].offset)
            if committed[partition] <= offset:
                cluster.run(lambda txn: count(txn, message.value().decode(), partition, offset))
                committed[partition] = offset + 1
            break
        except (synod.ConditionFailed, synod.Unknown, synod.Unavailable, kafka.KafkaException) as error:
            print("retrying:", error, file=sys.stderr)
            committed.pop(partition, None)
            time.sleep(0.1)

"""Fills the 12 partitions of `orders` at the brokers of the argument, and leaves a transaction open.

Each gets 1,000 messages, one a second from 2025 on, and then those of a committed, an aborted and the open transaction.
"""

import os
import sys

from confluent_kafka import Producer

START_MS = 1_735_689_600_000

for partition in range(12):
    codec = ["none", "gzip", "snappy", "lz4", "zstd"][partition % 5]
    producer = Producer({"bootstrap.servers": sys.argv[1], "compression.type": codec, "batch.num.messages": 70})
    for number in range(1000):
        producer.produce("orders", f'{{"n": {number}}}'.ljust(2000), str(number), partition,
                         timestamp=START_MS + 1000 * number, headers={"trace": f"t{number}", "none": None})
    assert producer.flush(60) == 0
producer = Producer({"bootstrap.servers": sys.argv[1], "transactional.id": "one", "transaction.timeout.ms": 600_000})
producer.init_transactions()
for key, end in (("committed", producer.commit_transaction), ("aborted", producer.abort_transaction), ("open", None)):
    producer.begin_transaction()
    for partition in range(12):
        # Earlier than the messages before it.
        producer.produce("orders", None, key, partition, timestamp=START_MS - 1000)
    assert producer.flush(60) == 0
    if end:
        end()
os._exit(0)

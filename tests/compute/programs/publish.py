"""Sends the rows of a JSON file to a topic, as one message each: publish BROKERS TOPIC FILE"""

import json
import pathlib
import sys

from confluent_kafka import Producer

brokers, topic, path = sys.argv[1:]
producer = Producer({"bootstrap.servers": brokers})
for row in json.loads(pathlib.Path(path).read_text()):
    producer.produce(topic, json.dumps(row), str(row["id"]))
assert producer.flush(60) == 0

"""count_quix.py SETTINGS INPUT OUTPUT: counts the messages of each key with Quix Streams. SETTINGS is JSON."""

import json
import sys
from typing import Any

from quixstreams import Application
from quixstreams.kafka.configuration import ConnectionConfig


def count(_: bytes, state: Any) -> bytes:
    total: int = state.get("total", 0) + 1
    state.set("total", total)
    return total.to_bytes(8)


settings, source, target = sys.argv[1:]
application = Application(ConnectionConfig.from_librdkafka_dict(json.loads(settings)), consumer_group="count",
                          auto_offset_reset="earliest")
counts = application.dataframe(application.topic(source, value_deserializer="bytes")).apply(count, stateful=True)
counts.to_topic(application.topic(target, value_serializer="bytes"))
application.run()

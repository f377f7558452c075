"""count_faust.py SETTINGS INPUT OUTPUT: counts the messages of each key in a table of Faust. SETTINGS is JSON."""

import json
import ssl
import sys
from typing import Any

import faust

settings = json.loads(sys.argv[1])
login = faust.SASLCredentials(username=settings["sasl.username"], password=settings["sasl.password"],
                              mechanism=settings["sasl.mechanism"],
                              ssl_context=ssl.create_default_context(cafile=settings["ssl.ca.location"]))
application = faust.App("count", broker=[f"kafka://{it}" for it in settings["bootstrap.servers"].split(",")],
                        broker_credentials=login, web_enabled=False)
source, target = (application.topic(it, key_type=str, value_serializer="raw") for it in sys.argv[2:])
totals = application.Table("totals", default=int)


async def count(stream: Any) -> None:
    async for word, _ in stream.items():
        totals[word] += 1
        await target.send(key=word, value=totals[word].to_bytes(8))


application.agent(source)(count)
faust.Worker(application, loglevel="info").execute_from_commandline()

#!/usr/bin/env python3
"""Checks Kafka's protocol on real nodes, with real clients, Kafka's tools and Spark. See README.md.

    clients/streams.py [SCENARIO ...] [--client NAME] [--consensus raft|paxos] [--scale 0.1] [--resume]
"""

from scenarios import main
from streams_basics import addresses, clients, dev, first_use, idle, transactions
from streams_clients import CLIENTS
from streams_commands import commands
from streams_kills import groups, kills, lost_coordinator
from streams_members import cooperative, static_members
from streams_parity import known_results, unknown_producers
from streams_quirks import quirks
from streams_refusals import arbitrary_bytes, bad_input, no_room
from streams_spark import spark
from streams_suite import kafka_python
from streams_tools import other_tools, tools
from streams_topics import add_partitions, delete_records, recreate, retention, seek, topic_settings

if __name__ == "__main__":
    main(__doc__, "streams", (
        first_use, clients, kills, groups, lost_coordinator, dev, addresses, idle, static_members, cooperative,
        retention, topic_settings, delete_records, recreate, add_partitions, seek, transactions, bad_input,
        arbitrary_bytes, no_room, quirks, unknown_producers, known_results, kafka_python, tools, other_tools,
        commands, spark,
    ), list(CLIENTS))

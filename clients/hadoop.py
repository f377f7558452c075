#!/usr/bin/env python3
"""Checks WebHDFS on real nodes with Hadoop's own clients, and beside a real HDFS. See README.md.

    clients/hadoop.py [SCENARIO ...] [--consensus raft|paxos] [--scale 0.1]
"""

from hadoop_clients import dev, python, shell
from hadoop_differential import differential
from hadoop_jobs import jobs
from hadoop_renames import limit, renames, repeats
from hadoop_rights import certificates, tokens
from hadoop_streams import broken, large
from scenarios import main

SCENARIOS = (dev, shell, python, differential, tokens, certificates, jobs, repeats, renames, limit, broken, large)

if __name__ == "__main__":
    main(__doc__, "hadoop", SCENARIOS)

#!/usr/bin/env python3
"""Checks files on real nodes with real S3 clients. See README.md.

    clients/files.py [SCENARIO ...] [--consensus raft|paxos] [--scale 0.1]
"""

from files_backup import backups, backups_fail
from files_clients import clients, dev
from files_kills import kills, members, recovery
from files_memory import memory
from files_races import completions, conditions
from files_repair import catch_up, full, paused, rot, slow
from files_rights import links, rights
from files_tools import TOOLS
from scenarios import main

SCENARIOS = (dev, clients, rights, links, conditions, completions, kills, members, recovery, slow, paused, catch_up,
             full, rot, backups, backups_fail, memory)

if __name__ == "__main__":
    main(__doc__, "s3", SCENARIOS, [*TOOLS, "restic"])

#!/usr/bin/env python3
"""Checks topics through the life of a cluster: restarts, moves, full disks, backups and recovery. See README.md.

    clients/streams_cluster.py [SCENARIO ...] [--consensus raft|paxos] [--scale 0.1] [--resume]
"""

from scenarios import main
from streams_cluster_backups import backup, golden, lost_majority, lost_replicas
from streams_cluster_nodes import catch_up, full_disk, moves, restart, retention_under_load

if __name__ == "__main__":
    main(__doc__, "streams", (restart, catch_up, moves, retention_under_load, full_disk, backup, golden,
                              lost_majority, lost_replicas))

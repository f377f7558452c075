#!/usr/bin/env python3
"""Checks the real Spark on Synod's files and ZooKeeper port. Needs root. See README.md.

    clients/spark.py [SCENARIO ...] [--consensus raft|paxos] [--scale 0.1]

Raft gets Spark 4.3, and Multi-Paxos Spark 3.5. SYNOD_SPARK=3.5 chooses one version for both.
"""

from scenarios import main
from spark_cluster import cluster, service, users
from spark_local import jobs, names, s3a

if __name__ == "__main__":
    main(__doc__, "spark", (names, jobs, s3a, users, cluster, service))

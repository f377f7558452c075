"""Runs each query of a JSON list on standard input in DataFusion alone. Prints the CPU and wall time of each."""

import json
import sys
import time

import datafusion

times = []
for query in json.load(sys.stdin):
    cpu, wall = time.process_time(), time.monotonic()
    datafusion.SessionContext().enable_url_table().sql(query).collect()
    times.append((time.process_time() - cpu, time.monotonic() - wall))
json.dump(times, sys.stdout)

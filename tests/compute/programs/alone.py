"""Runs each query of a JSON list on standard input in the engine of the argument. Prints its CPU and wall time."""

import json
import sys
import time

import datafusion
import duckdb

duck, times = duckdb.connect(), []
duck.execute("SET enable_progress_bar = false")
for query in json.load(sys.stdin):
    cpu, wall = time.process_time(), time.monotonic()
    if sys.argv[1] == "DuckDB":
        duck.execute(query).fetchall()
    else:
        datafusion.SessionContext().enable_url_table().sql(query).collect()
    times.append((time.process_time() - cpu, time.monotonic() - wall))
json.dump(times, sys.stdout)

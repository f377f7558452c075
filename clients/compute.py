#!/usr/bin/env python3
"""Checks SQL and MapReduce on real nodes, which must have the engine. See README.md.

    clients/compute.py [SCENARIO ...] [--consensus raft|paxos] [--scale 0.1]
"""

from compute_answers import answers
from compute_jobs import job_cancels, job_progress, job_races, job_recovery, job_rights, job_survival
from compute_limits import engines, limits
from compute_mapreduce import bad_jobs, job_kills, shipping, sorted_parts, streaming, words
from compute_queries import dev, kills, tpch
from compute_results import copy, definitions, keys, shell, sql_rights
from compute_rights import rights
from compute_tables import bad_files, formats, replaced, saved_forms
from compute_versions import old_cluster
from scenarios import main

SCENARIOS = (
    dev,
    tpch,
    kills,
    answers,
    formats,
    saved_forms,
    bad_files,
    replaced,
    rights,
    limits,
    engines,
    old_cluster,
    copy,
    definitions,
    keys,
    sql_rights,
    shell,
    words,
    streaming,
    sorted_parts,
    shipping,
    bad_jobs,
    job_kills,
    job_survival,
    job_recovery,
    job_cancels,
    job_races,
    job_rights,
    job_progress,
)

if __name__ == "__main__":
    main(__doc__, "compute", SCENARIOS)

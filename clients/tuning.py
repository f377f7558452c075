#!/usr/bin/env python3
"""Checks `synod doctor`, `synod bench --max-p99`, `synod tune` and `synod chaos` on real nodes. See README.md.

    clients/tuning.py [SCENARIO ...] [--consensus raft|paxos] [--resume]
"""

import tuning_capacity
import tuning_chaos
import tuning_doctor
import tuning_tune
from files_cluster import Run
from scenarios import Scenario, main

PARTS = {"doctor": tuning_doctor.SCENARIOS, "capacity": tuning_capacity.SCENARIOS, "tune": tuning_tune.SCENARIOS,
         "chaos": tuning_chaos.SCENARIOS}


def prefixed(part: str, scenario: Scenario) -> Scenario:
    """Parts may have scenarios of the same name."""
    def renamed(run: Run) -> None:
        scenario(run)

    renamed.__name__, renamed.__doc__ = f"{part}_{scenario.__name__}", scenario.__doc__
    return renamed


if __name__ == "__main__":
    main(__doc__, "tuning", [prefixed(part, it) for part, scenarios in PARTS.items() for it in scenarios])

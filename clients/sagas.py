#!/usr/bin/env python3
"""Checks sagas, TCC, two-phase messages and XA on real nodes, with dtm's clients and server. See README.md.

    clients/sagas.py [SCENARIO ...] [--consensus raft|paxos] [--scale 0.1] [--resume]
"""

from sagas_barriers import barriers
from sagas_clients import clients
from sagas_operations import bad_input, broken_services, limits, rights
from sagas_transfers import faults, transfers
from scenarios import main

if __name__ == "__main__":
    main(__doc__, "sagas", (bad_input, broken_services, limits, rights, clients, barriers, faults, transfers))

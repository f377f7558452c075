"""Patroni, which elects PostgreSQL's primary through etcd: a switchover, a failover, and the loss of a node of Synod.

Each instance runs in process and user namespaces of its own, like a machine: killing `unshare` kills everything on it.
As root, the instances see themselves as the user `postgres`, because PostgreSQL refuses to run as root.
"""

import contextlib
import getpass
import json
import os
import pathlib
import subprocess
import time
from typing import Any

import pytest

from tests.etcd.installs import users
from tests.harness.checks import Fatal, need, wait_for
from tests.harness.cluster import Cluster
from tests.harness.processes import free_ports, output, started

pytestmark = pytest.mark.never_repeated

# The shortest that Patroni accepts. Without a renewal for so long, the primary loses its role.
TTL_SECONDS = 20
USER = "postgres"


def configuration(name: str, port: int, cluster: Cluster, directory: pathlib.Path) -> dict[str, Any]:
    api = f"127.0.0.1:{free_ports(1)[0]}"
    postgresql = f"127.0.0.1:{port}"
    return {
        "scope": "accounts",
        "name": name,
        "restapi": {"listen": api, "connect_address": api},
        "etcd3": {"hosts": cluster.addresses()},
        "watchdog": {"mode": "off"},
        "bootstrap": {
            "dcs": {
                "ttl": TTL_SECONDS, "loop_wait": 2, "retry_timeout": 5,
                # So a failover loses nothing.
                "synchronous_mode": True,
                "postgresql": {"use_pg_rewind": True},
            },
            "initdb": [{"encoding": "UTF8"}, {"locale": "C"}],
        },
        "postgresql": {
            "listen": postgresql,
            "connect_address": postgresql,
            "data_dir": str(directory / name),
            "bin_dir": subprocess.check_output(["pg_config", "--bindir"], text=True).strip(),
            "pgpass": str(directory / f"{name}.pgpass"),
            "authentication": {role: {"username": USER, "password": USER}
                               for role in ("superuser", "replication", "rewind")},
            "parameters": {"unix_socket_directories": "", "shared_buffers": "16MB"},
            "pg_hba": ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
        },
    }


class Instance:
    """Patroni with its PostgreSQL."""

    def __init__(self, name: str, cluster: Cluster, directory: pathlib.Path, programs: pathlib.Path) -> None:
        self.name, self.programs = name, programs
        self.port, = free_ports(1)
        self.log = directory / f"{name}.log"
        self.configuration = directory / f"{name}.yml"
        # JSON is YAML, too.
        self.configuration.write_text(json.dumps(configuration(name, self.port, cluster, directory)))

    def running(self) -> contextlib.AbstractContextManager[subprocess.Popen[bytes]]:
        user = USER if os.geteuid() == 0 else getpass.getuser()
        return started(["unshare", "--user", f"--map-user={user}", "--pid", "--fork", "--kill-child", "--mount-proc",
                        self.programs / "patroni", self.configuration], self.log)

    def control(self, *arguments: str) -> str:
        """Runs an operator's command."""
        return output([self.programs / "patronictl", "--config-file", self.configuration, *arguments])

    def roles(self) -> dict[str, str]:
        """Returns the role of each instance that is ready."""
        members = json.loads(self.control("list", "--format", "json") or "[]")
        return {it["Member"]: it["Role"] for it in members if it["State"] in ("running", "streaming")}

    def sql(self, statement: str) -> list[str]:
        """Returns the lines of the result, or nothing if the statement failed."""
        return output([
            "psql", "--no-psqlrc", "--tuples-only", "--no-align", "--command", statement,
            f"host=127.0.0.1 port={self.port} user={USER} dbname=postgres connect_timeout=5",
        ]).splitlines()


def wait_for_roles(primary: Instance, standby: Instance) -> None:
    wanted = {primary.name: "Leader", standby.name: "Sync Standby"}
    wait_for(f"Patroni reports the roles {wanted}", lambda: primary.roles() == wanted)


def insert(primary: Instance, event: str) -> None:
    statement = f"INSERT INTO events VALUES ('{event}') RETURNING event"
    wait_for(f"{primary.name} accepts writes", lambda: primary.sql(statement))


def test_patroni(cluster: Cluster, directory: pathlib.Path) -> None:
    """The primary keeps its role when the leader is killed. A switchover and a failover lose no data."""
    need("pg_config", "psql")
    programs = users()
    first, second = (Instance(name, cluster, directory, programs) for name in ("first", "second"))
    with contextlib.ExitStack() as machines:
        machines.enter_context(first.running())
        wait_for("Patroni has made the first instance primary", lambda: first.roles() == {"first": "Leader"})
        machine = machines.enter_context(second.running())
        wait_for_roles(primary=first, standby=second)
        wait_for("a table was created", lambda: first.sql("CREATE TABLE IF NOT EXISTS events (event text); SELECT 1"))
        insert(first, "start")

        killed = cluster.kill_leader()
        time.sleep(TTL_SECONDS)
        wait_for_roles(primary=first, standby=second)
        insert(first, "node lost")
        timelines = first.sql("SELECT timeline_id FROM pg_control_checkpoint()")
        if timelines != ["1"]:
            raise Fatal(f"the loss of a node of Synod changed the primary: timeline {timelines}")
        cluster.start(killed)

        wait_for("the switchover was accepted", lambda: first.control(
            "switchover", "accounts", "--leader", "first", "--candidate", "second", "--force"))
        wait_for_roles(primary=second, standby=first)
        insert(second, "switchover")

        machine.kill()
        wait_for("the first instance replaces the lost one", lambda: first.roles().get("first") == "Leader")
        insert(first, "failover")
        machines.enter_context(second.running())
        wait_for_roles(primary=first, standby=second)

        # A statement that was repeated may have left two rows.
        events = {"start", "node lost", "switchover", "failover"}
        for instance in (first, second):
            wait_for(f"{instance.name} has the rows {events}", lambda: set(instance.sql("TABLE events")) == events)

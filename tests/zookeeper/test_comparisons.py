"""Synod beside a real ZooKeeper 3.9.6."""

import json
import subprocess
import sys
import time

import pytest

from tests.harness.cargo import Budget
from tests.harness.checks import TIMEOUT_SECONDS, expect
from tests.harness.cluster import ZOOKEEPER_PORT
from tests.harness.processes import free_ports, output_of
from tests.harness.run import Run
from tests.zookeeper.installs import SOURCES, in_python
from tests.zookeeper.monitors import Comparison, Server
from tests.zookeeper.servers import Servers, mode_of, real_servers, servers_of, zookeeper_cluster

pytestmark = pytest.mark.never_repeated

# How often each system loses its leader, and for how long clients are watched afterwards.
PAUSES, PAUSE_SECONDS = 3, 10
# Idle sessions, whose clients only send pings.
SESSIONS = 10_000


@pytest.mark.smoke
@pytest.mark.timeout(1800)
def test_differential(budget: Budget) -> None:
    """The tests of the protocol, and random requests, get the same responses from both."""
    with real_servers(1) as servers:
        budget.suite("zookeeper-server", "slow", "facts::", "differential::", SYNOD_ZOOKEEPER=next(iter(servers)),
                     SYNOD_ROUNDS=budget.of(400))


def test_imports(run: Run) -> None:
    """`synod import zookeeper` copies a tree while it changes, with its last changes once nobody uses it any more."""
    def tree(*words: str) -> None:
        output_of(in_python("tree.py", *words))

    with real_servers(1) as real, zookeeper_cluster(run) as cluster:
        source, target, login = next(iter(real)), min(servers_of(cluster)), run.directory / "login"
        tree("fill", source)
        login.write_text("ann:secret\n")
        words = ["import", "zookeeper", source, f"--digest-file={login}"]
        # It belongs to the cluster, not to the ensemble.
        tree("fill", target)
        with subprocess.Popen(cluster.command(*words), stdin=subprocess.PIPE, text=True) as importing:
            time.sleep(2)
            tree("change", source)
            importing.communicate("\n", timeout=TIMEOUT_SECONDS)
        expect(importing.returncode == 0, "the import fails")
        cluster.run(*words, "--switch-over", "--delete-others")
        tree("compare", source, target)


@pytest.mark.parametrize(("state", "real_members", "members", "running"), [
    pytest.param("not currently serving", 3, 3, 1, id="leaderless"),
    pytest.param("Mode: standalone", 0, 1, 1, id="standalone"),
    pytest.param("Mode: leader", 1, 3, 3, id="leader"),
])
def test_monitors(run: Run, state: str, real_members: int, members: int, running: int) -> None:
    """Every four-letter word and admin command. Only the first real server runs; without members it is standalone."""
    admin, *others = free_ports(1 + 2 * real_members)
    settings = ["admin.serverAddress=127.0.0.1", f"admin.serverPort={admin}",
                f"standaloneEnabled={str(real_members == 0).lower()}",
                *(f"server.{at}=127.0.0.1:{others[2 * at]}:{others[2 * at + 1]}" for at in range(real_members))]
    with (real_servers(1, settings, serves=False) as real,
          run.nodes(size=members, ports=("zookeeper",), user=None) as cluster):
        for name in cluster.members[:running]:
            cluster.launch(name, run.synod)
        theirs = Server(int(next(iter(real)).split(":")[1]), admin)
        ours = Server(ZOOKEEPER_PORT, ZOOKEEPER_PORT, cluster.host(cluster.leader() if running > 1 else "n1"))
        for server in (theirs, ours):
            server.wait_for(b"srvr", state)
        comparison = Comparison(theirs, ours, is_ensemble="leader" in state)
        if state.startswith("Mode"):
            comparison.with_clients()
        else:
            comparison.everything("at the start")
    expect(not comparison.differences, "\n".join(comparison.differences))


def pause(servers: Servers) -> list[dict[str, dict[str, int]]]:
    """Kills the leader. Returns what clients of the other servers noticed."""
    leader = next(server for server in servers if mode_of(server) == "leader")
    clients = [subprocess.Popen(in_python("pauses.py", server), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                text=True)
               for server in servers if server != leader]
    for client in clients:
        assert client.stdout is not None, "it was started with a pipe"
        client.stdout.readline()
    servers[leader].kill()
    time.sleep(PAUSE_SECONDS)
    return [json.loads(client.communicate()[0]) for client in clients]


@pytest.mark.alone
@pytest.mark.release
def test_pauses(run: Run) -> None:
    """Prints how long clients notice that a leader was killed. None of Synod's loses its connection."""
    for _ in range(run.scaled(PAUSES)):
        with zookeeper_cluster(run) as cluster:
            found = pause(servers_of(cluster))
            cluster.kill(*cluster.running())
        run.say(f"Synod:     {found}")
        expect(not any(one["disconnections"] for client in found for one in client.values()),
               "a client of a node that lives lost its connection")
        with real_servers(3) as real:
            run.say(f"ZooKeeper: {pause(real)}")


@pytest.mark.alone
@pytest.mark.release
def test_sessions(run: Run) -> None:
    """Prints how busy 10,000 idle sessions keep all members, in percent of one core."""
    count, seconds = run.scaled(SESSIONS), run.scaled(20, least=5)

    def busy(servers: Servers) -> str:
        return output_of([sys.executable, SOURCES / "sessions.py", ",".join(servers), str(count), str(seconds),
                          *(str(it.pid) for it in servers.values())]).strip()

    with zookeeper_cluster(run) as cluster:
        run.say(f"{count} idle sessions, Synod:     {busy(servers_of(cluster))}%")
    with real_servers(3) as real:
        run.say(f"{count} idle sessions, ZooKeeper: {busy(real)}%")

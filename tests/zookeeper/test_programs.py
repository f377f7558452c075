"""Programs that use ZooKeeper run against Synod."""

import json
import os
import pathlib
import subprocess

import pytest

from tests.harness.cargo import Budget
from tests.harness.checks import TIMEOUT_SECONDS, Fatal, expect
from tests.harness.cluster import CLIENT_PORT, NEW_KEY, ZOOKEEPER_PORT
from tests.harness.installs import python_packages
from tests.harness.processes import output_of
from tests.harness.run import Run
from tests.zookeeper.installs import BUILD, SOURCES, in_python, java
from tests.zookeeper.servers import servers_of, zookeeper_cluster

pytestmark = pytest.mark.never_repeated

# Rounds of the recipes between two kills.
ROUNDS_BETWEEN = 20
# Ephemeral znodes of one session: deleting them takes seconds.
EPHEMERALS = 200_000
TEAM_PORT = 24001

# Parts of kazoo's suite that test what Synod does not have, each with its reason.
LEFT_OUT = {
    "sasl": "SASL is refused",
    "Reconfig": "operators change members, not clients",
    "read_only": "a node without the others does not serve reads for long",
    "ssl": "the suite's certificates have X.509 version 1, which TLS libraries refuse",
}


def test_shell(run: Run) -> None:
    """ZooKeeper's own shell."""
    with zookeeper_cluster(run) as cluster:
        servers = ",".join(servers_of(cluster))

        def ask(*words: str, typed: str = "") -> str:
            command = java("org.apache.zookeeper.ZooKeeperMain", "-server", servers, *words)
            answer = subprocess.run(command, input=typed, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
            return answer.stdout + answer.stderr

        # It ends with the session, which only `quit` closes.
        if "Created /short" not in (answer := ask(typed="create -e /short\nquit\n")):
            raise Fatal(answer)

        for words, expected in [
            (("create", "/a", "hello"), "Created /a"),
            (("create", "-s", "/a/n-", "x"), "Created /a/n-0000000000"),
            (("set", "-v", "0", "/a", "more"), ""),
            (("set", "-v", "0", "/a", "late"), "version No is not valid"),
            (("get", "-s", "/a"), "dataVersion = 1"),
            (("ls", "-R", "/a"), "/a/n-0000000000"),
            (("ls", "/"), "[a, zookeeper]"),
            (("deleteall", "/a"), ""),
            (("get", "/a"), "Node does not exist: /a"),
        ]:
            answer = ask(*words)
            if expected not in answer:
                raise Fatal(f"{' '.join(words)}: expected {expected!r}, got:\n{answer}")


def test_curator(run: Run) -> None:
    """A lock, a leader latch, a cache and a counter of Curator, while three leaders are killed."""
    with zookeeper_cluster(run) as cluster:
        program = subprocess.Popen(
            java(SOURCES / "Recipes.java", ",".join(servers_of(cluster))),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert program.stdin is not None and program.stdout is not None, "it was started with pipes"

        def rounds() -> None:
            assert program.stdout is not None
            for _ in range(ROUNDS_BETWEEN):
                if not program.stdout.readline():
                    raise Fatal("Curator's recipes ended early")

        try:
            rounds()
            for _ in range(3):
                killed = cluster.kill_leader()
                rounds()
                cluster.start(killed)
                rounds()
            program.stdin.close()
            last = json.loads(program.stdout.readlines()[-1])
            # A count whose answer was lost may have been made again.
            if program.wait() != 0 or last["faults"] or last["counted"] < last["rounds"]:
                raise Fatal(f"Curator's recipes found faults: {last}")
        finally:
            program.kill()


@pytest.mark.timeout(1800)
def test_kazoo(synod: str, directory: pathlib.Path) -> None:
    """kazoo's own test suite, which starts its servers through `programs/java`."""
    programs = python_packages(BUILD / "suite", SOURCES / "requirements.txt")
    (directory / "java").symlink_to(SOURCES / "java")
    environment = {**os.environ, "PATH": f"{directory}:{programs}:{os.environ['PATH']}", "SYNOD": synod,
                   "TMPDIR": str(directory), "ZOOKEEPER_VERSION": "3.9.6", "ZOOKEEPER_CLASSPATH": "none"}
    without = " and ".join(f"not {name}" for name in LEFT_OUT)
    subprocess.run([programs / "python", "-m", "pytest", "--pyargs", "kazoo.tests", "-q", "-rfE", "--tb=short",
                    "-W", "ignore", "-p", "no:cacheprovider", "-k", without],
                   env=environment, cwd=directory, check=True)


@pytest.mark.smoke
def test_certificates(run: Run) -> None:
    """ACLs name the subjects of clients' certificates, and admin commands work over TLS."""
    with zookeeper_cluster(run, "--client-cert-auth", size=1, has_tls=True, has_client_certs=True) as cluster:
        for name in ("ann", "bob"):
            cluster.openssl(f"req -x509 {NEW_KEY} -days 2 -subj /O=Synod/CN={name} -CA ca.pem -CAkey ca.key "
                            f"-addext basicConstraints=critical,CA:FALSE -out {name}.pem -keyout {name}.key")
        [server] = servers_of(cluster)
        output_of(in_python("certificates.py", server, cluster.directory))
        # curl speaks HTTP/2 if the handshake offers it.
        output_of(["curl", "--fail", "--silent", "--show-error", "--cacert", "ca.pem", "--cert", "ann.pem",
                   "--key", "ann.key", f"https://{server}/commands/ruok"], cwd=cluster.directory)


@pytest.mark.alone
@pytest.mark.release
# In the dev profile, the entry then takes about two timeouts.
@pytest.mark.scale(0.5)
def test_long_entry(run: Run) -> None:
    """While a session with 200,000 znodes is closed, sessions and leases of 2 s stay, and a key space takes writes."""
    with zookeeper_cluster(run, "--zookeeper-min-session-timeout=2000") as cluster:
        cluster.run("keyspace", "create", "other", f"--port={TEAM_PORT}")
        addresses = (",".join(cluster.addresses(port)) for port in (ZOOKEEPER_PORT, CLIENT_PORT, TEAM_PORT))
        found = json.loads(output_of(in_python("long_entry.py", *addresses, str(run.scaled(EPHEMERALS)))))
    run.say(str(found))
    expect(not (found["disconnected_readers"] or found["lost_sessions"] or found["lost_leases"]),
           "a client lost its connection, its session or its lease")


@pytest.mark.alone
@pytest.mark.timeout(1800)
def test_large_trees(budget: Budget) -> None:
    """The tests in Rust of real nodes, with more znodes than CI gives them."""
    budget.suite("synod", "slow", "zookeeper::", SYNOD_ZNODES=budget.of(10_000, least=2400),
                 SYNOD_MOVES=budget.of(1000), SYNOD_EPHEMERALS=budget.of(50_000, least=10_000),
                 SYNOD_QUEUE=budget.of(1_000_000))

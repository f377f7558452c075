#!/usr/bin/env python3
"""Runs programs that use ZooKeeper against Synod: its own shell, Curator's recipes while leaders are killed, and the
test suite of kazoo. Sends random requests and all commands of monitors to Synod and to a real ZooKeeper, and compares
the answers. See README.md."""

import argparse
import contextlib
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Iterable, Iterator

from cluster import TIMEOUT_SECONDS, Cluster, free_ports
from installs import python_packages, run
from zookeeper_monitors import Comparison, Server

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
BUILD = TARGET / "clients" / "zookeeper"
SYNOD = pathlib.Path(os.environ.get("SYNOD", TARGET / "release" / "synod")).resolve()
# Rounds of the recipes between two kills.
ROUNDS_BETWEEN = 20
# How often each system loses its leader, and for how long clients are watched afterwards.
PAUSES, PAUSE_SECONDS = 3, 10
# Idle sessions, whose clients only send pings.
SESSIONS = 10_000
# Ephemeral znodes of one session: deleting them takes seconds.
EPHEMERALS = 200_000

# Parts of kazoo's suite that test what Synod does not have, each with its reason.
LEFT_OUT = {
    "sasl": "SASL is refused",
    "Reconfig": "operators change members, not clients",
    "read_only": "a node without the others does not serve reads for long",
    "ssl": "the suite's certificates have X.509 version 1, which TLS libraries refuse",
}


def java(*arguments: str | pathlib.Path) -> list[str]:
    """A command with ZooKeeper's and Curator's classes."""
    project = HERE / "zookeeper" / "pom.xml"
    libraries = BUILD / f"java-{zlib.crc32(project.read_bytes()):08x}"
    if not libraries.exists():
        run(["mvn", "--quiet", "--batch-mode", "--file", project,
             "dependency:copy-dependencies", f"-DoutputDirectory={libraries}"])
    return ["java", "--class-path", f"{libraries}/*", *map(str, arguments)]


@contextlib.contextmanager
def cluster(more: Callable[[int], list[str]] = lambda _: []) -> Iterator[tuple[Cluster, str]]:
    """Three nodes, and the addresses for ZooKeeper's clients. `more` returns further arguments of a node."""
    with tempfile.TemporaryDirectory() as directory:
        ports = free_ports(3)
        nodes = Cluster(str(SYNOD), directory, "raft", lambda place: [
            f"--listen-zookeeper-urls=http://127.0.0.1:{ports[place]}", *more(place)])
        try:
            nodes.leader()
            yield nodes, ",".join(f"127.0.0.1:{port}" for port in ports)
        except SystemExit:
            nodes.describe()
            raise
        finally:
            nodes.stop()


def shell() -> None:
    """ZooKeeper's own shell."""
    with cluster() as (_, servers):
        def ask(*words: str, typed: str = "") -> str:
            command = java("org.apache.zookeeper.ZooKeeperMain", "-server", servers, *words)
            answer = subprocess.run(command, input=typed, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
            return answer.stdout + answer.stderr

        # It ends with the session, which only `quit` closes.
        if "Created /short" not in (answer := ask(typed="create -e /short\nquit\n")):
            raise SystemExit(answer)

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
                raise SystemExit(f"{' '.join(words)}: expected {expected!r}, got:\n{answer}")
    print("the shell works")


def curator() -> None:
    """Curator's recipes, while leaders are killed."""
    with cluster() as (nodes, servers):
        program = subprocess.Popen(
            java(HERE / "zookeeper" / "Recipes.java", servers),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert program.stdin is not None and program.stdout is not None, "it was started with pipes"

        def rounds() -> None:
            assert program.stdout is not None
            for _ in range(ROUNDS_BETWEEN):
                if not program.stdout.readline():
                    raise SystemExit("Curator's recipes ended early")

        try:
            rounds()
            for _ in range(3):
                place = nodes.kill_leader()
                rounds()
                nodes.restart(place)
                rounds()
            program.stdin.close()
            last = json.loads(program.stdout.readlines()[-1])
            # A count whose answer was lost may have been made again.
            if program.wait() != 0 or last["faults"] or last["counted"] < last["rounds"]:
                raise SystemExit(f"Curator's recipes found faults: {last}")
        finally:
            program.kill()
    print(f"Curator's recipes work: {last}")


def kazoo() -> None:
    """kazoo's own test suite, which starts its servers itself."""
    programs = python_packages(BUILD / "kazoo", HERE / "zookeeper" / "requirements.txt")
    with tempfile.TemporaryDirectory() as directory:
        (pathlib.Path(directory) / "java").symlink_to(HERE / "zookeeper" / "java")
        environment = {
            **os.environ, "PATH": f"{directory}:{programs}:{os.environ['PATH']}", "SYNOD": str(SYNOD),
            "TMPDIR": directory, "ZOOKEEPER_VERSION": "3.9.6", "ZOOKEEPER_CLASSPATH": "none",
        }
        without = " and ".join(f"not {name}" for name in LEFT_OUT)
        run([programs / "python", "-m", "pytest", "--pyargs", "kazoo.tests", "-q", "-rfE", "--tb=short", "-W", "ignore",
             "-p", "no:cacheprovider", "-k", without], env=environment, cwd=directory)
    print("kazoo's tests pass")


def certificates() -> None:
    """ACLs with the subjects of certificates, and admin commands over TLS."""
    python = python_packages(BUILD / "kazoo", HERE / "zookeeper" / "requirements.txt") / "python"
    with tempfile.TemporaryDirectory() as directory:
        authority = f"{directory}/ca.pem", f"{directory}/ca.key"
        for name in ("ca", "server", "ann", "bob"):
            signed = [] if name == "ca" else [
                "-CA", authority[0], "-CAkey", authority[1], "-addext", "subjectAltName=IP:127.0.0.1",
                "-addext", "basicConstraints=critical,CA:FALSE"]
            run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                 "-days", "2", "-subj", f"/O=Synod/CN={name}", "-out", f"{directory}/{name}.pem",
                 "-keyout", f"{directory}/{name}.key", *signed], stderr=subprocess.DEVNULL)
        client, peer, port = free_ports(3)
        node = subprocess.Popen([
            SYNOD, "start", "--name=n1", f"--data-dir={directory}/data", f"--initial-cluster=n1=http://127.0.0.1:{peer}",
            f"--listen-client-urls=https://127.0.0.1:{client}", f"--listen-peer-urls=http://127.0.0.1:{peer}",
            f"--listen-zookeeper-urls=https://127.0.0.1:{port}", f"--cert-file={directory}/server.pem",
            f"--key-file={directory}/server.key", f"--trusted-ca-file={directory}/ca.pem", "--client-cert-auth",
        ], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            run([python, HERE / "zookeeper" / "certificates.py", f"127.0.0.1:{port}", directory])
            # curl speaks HTTP/2 if the handshake offers it.
            run(["curl", "--fail", "--silent", "--show-error", "--cacert", authority[0],
                 "--cert", f"{directory}/ann.pem", "--key", f"{directory}/ann.key",
                 f"https://127.0.0.1:{port}/commands/ruok"], stdout=subprocess.DEVNULL)
        finally:
            node.kill()
            node.wait()
    print("certificates are in access lists")


@contextlib.contextmanager
def real_servers(
    count: int, settings: Iterable[str] = ("admin.enableServer=false",), serves: bool = True,
) -> Iterator[dict[str, subprocess.Popen[bytes]]]:
    """Real ZooKeepers that know each other, by their addresses."""
    with tempfile.TemporaryDirectory() as directory:
        ports, others = free_ports(count), free_ports(2 * count)
        members = [f"server.{place}=127.0.0.1:{others[2 * place]}:{others[2 * place + 1]}" for place in range(count)]
        processes = {}
        for place, port in enumerate(ports):
            data = pathlib.Path(directory) / str(place)
            data.mkdir()
            (data / "myid").write_text(str(place))
            configuration = data / "zoo.cfg"
            configuration.write_text("\n".join([
                "tickTime=2000", "initLimit=10", "syncLimit=5", f"dataDir={data}", f"clientPort={port}",
                "clientPortAddress=127.0.0.1", *settings, "maxClientCnxns=0",
                "4lw.commands.whitelist=*", *(members if count > 1 else [])]) + "\n")
            processes[f"127.0.0.1:{port}"] = subprocess.Popen(
                java("-Xmx512m", "-Dzookeeper.extendedTypesEnabled=true",
                     "org.apache.zookeeper.server.quorum.QuorumPeerMain", configuration),
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            for server in processes if serves else []:
                wait_for(server)
            yield processes
        finally:
            for process in processes.values():
                process.kill()
                process.wait()


def imports() -> None:
    """A tree is copied, with its last changes once nobody uses it any more."""
    python = python_packages(BUILD / "kazoo", HERE / "zookeeper" / "requirements.txt") / "python"

    def tree(*words: str) -> None:
        run([python, HERE / "zookeeper" / "tree.py", *words], stderr=subprocess.DEVNULL)

    with (real_servers(1) as real, cluster() as (nodes, servers), tempfile.NamedTemporaryFile("w") as login):
        source, target = next(iter(real)), servers.split(",")[0]
        tree("fill", source)
        print("ann:secret", file=login, flush=True)
        command = [str(SYNOD), "import", "zookeeper", source, "--endpoints", ",".join(nodes.clients),
                   "--digest-file", login.name]
        # It belongs to the cluster, not to the ensemble.
        tree("fill", target)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as importing:
            time.sleep(2)
            tree("change", source)
            print("copied:", importing.communicate("\n", timeout=TIMEOUT_SECONDS)[0].strip())
        if importing.returncode != 0:
            raise SystemExit("the import failed")
        run([*command, "--switch-over", "--delete-others"])
        tree("compare", source, target)
    print("a tree is copied")


def differential() -> None:
    """The same requests to Synod and to a real ZooKeeper."""
    with real_servers(1) as servers:
        run(["cargo", "test", "--locked", "--release", "--package", "synod-zookeeper-server", "--test", "suite"],
            cwd=ROOT, env={**os.environ, "SYNOD_ZOOKEEPER": next(iter(servers)), "SYNOD_ROUNDS": "400"})
    print("a real ZooKeeper answers the same")


def monitors() -> None:
    """Every four-letter word and admin command, to Synod and to one real ZooKeeper at a time."""
    differences: list[str] = []

    @contextlib.contextmanager
    def real(members: int) -> Iterator[Server]:
        """The first of so many members; a standalone server if there are none."""
        admin, *others = free_ports(1 + 2 * members)
        settings = ["admin.serverAddress=127.0.0.1", f"admin.serverPort={admin}",
                    f"standaloneEnabled={str(members == 0).lower()}",
                    *(f"server.{at}=127.0.0.1:{others[2 * at]}:{others[2 * at + 1]}" for at in range(members))]
        with real_servers(1, settings, serves=False) as servers:
            yield Server(int(next(iter(servers)).split(":")[1]), admin)

    @contextlib.contextmanager
    def first_node(members: int) -> Iterator[Server]:
        port, client, *peers = free_ports(2 + members)
        listed = ",".join(f"n{at}=http://127.0.0.1:{peer}" for at, peer in enumerate(peers))
        with tempfile.TemporaryDirectory() as directory, subprocess.Popen([
            SYNOD, "start", "--name=n0", f"--data-dir={directory}", f"--initial-cluster={listed}",
            f"--listen-client-urls=http://127.0.0.1:{client}", f"--listen-peer-urls=http://127.0.0.1:{peers[0]}",
            f"--listen-zookeeper-urls=http://127.0.0.1:{port}",
        ], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as node:
            try:
                yield Server(port, port)
            finally:
                node.kill()

    def compare(theirs: Server, ours: Server, state: str) -> None:
        for server in (theirs, ours):
            server.wait_for(b"srvr", state)
        comparison = Comparison(theirs, ours, is_ensemble="leader" in state)
        if state.startswith("Mode"):
            comparison.with_clients()
        else:
            comparison.everything("at the start")
        differences.extend(f"{state}, {difference}" for difference in comparison.differences)

    with real(3) as theirs, first_node(3) as ours:
        compare(theirs, ours, "not currently serving")
    with real(0) as theirs, first_node(1) as ours:
        compare(theirs, ours, "Mode: standalone")
    with real(1) as theirs, cluster() as (nodes, servers):
        port = int(servers.split(",")[nodes.leader()].split(":")[1])
        compare(theirs, Server(port, port), "Mode: leader")
    if differences:
        raise SystemExit("\n".join(differences))
    print("monitors get the same from a real ZooKeeper")


def pauses() -> None:
    """How long clients of the other servers notice that a leader was killed. None of Synod's loses its connection."""
    for _ in range(PAUSES):
        with cluster() as (nodes, servers):
            found = pause(dict(zip(servers.split(","), nodes.processes, strict=True)))
            print("Synod:    ", found, flush=True)
            if any(one["disconnections"] for client in found for one in client.values()):
                raise SystemExit("a client of a node that lives lost its connection")
        with real_servers(3) as processes:
            print("ZooKeeper:", pause(processes), flush=True)


def pause(servers: dict[str, subprocess.Popen[bytes]]) -> list[dict[str, dict[str, int]]]:
    """Kills the leader. Returns what clients of the other servers noticed."""
    leader = next(server for server in servers if wait_for(server) == "leader")
    python = python_packages(BUILD / "kazoo", HERE / "zookeeper" / "requirements.txt") / "python"
    clients = [subprocess.Popen([python, HERE / "zookeeper" / "pauses.py", server],
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
               for server in servers if server != leader]
    for client in clients:
        assert client.stdout is not None, "it was started with a pipe"
        client.stdout.readline()
    servers[leader].kill()
    time.sleep(PAUSE_SECONDS)
    return [json.loads(client.communicate()[0]) for client in clients]


def sessions() -> None:
    """How busy idle sessions keep all members, in percent of one core."""
    def busy(servers: str, processes: Iterable[subprocess.Popen[bytes]]) -> str:
        program = [sys.executable, str(HERE / "zookeeper" / "sessions.py"), servers, str(SESSIONS), "20"]
        program += [str(process.pid) for process in processes]
        return subprocess.check_output(program, text=True).strip()

    with cluster() as (nodes, servers):
        print(f"{SESSIONS} idle sessions, Synod:     {busy(servers, nodes.processes)}%", flush=True)
    with real_servers(3) as real:
        print(f"{SESSIONS} idle sessions, ZooKeeper: {busy(','.join(real), real.values())}%", flush=True)


def long_entry() -> None:
    """While a session with many ephemeral znodes is closed, other sessions and leases with short timeouts stay."""
    python = python_packages(BUILD / "kazoo", HERE / "zookeeper" / "requirements.txt") / "python"
    hosts, port = [f"127.0.0.{place + 1}" for place in range(3)], free_ports(1)[0]

    def more(place: int) -> list[str]:
        return ["--zookeeper-min-session-timeout=2000", f"--keyspace-host={hosts[place]}"]

    with cluster(more) as (nodes, servers):
        default, other = ",".join(nodes.clients), ",".join(f"{host}:{port}" for host in hosts)
        run([SYNOD, "keyspace", "create", "other", "--port", str(port), "--endpoints", default, "--timeout", "20"])
        program = [str(python), str(HERE / "zookeeper" / "long_entry.py"), servers, default, other, str(EPHEMERALS)]
        found = json.loads(subprocess.check_output(program, timeout=TIMEOUT_SECONDS))
    print(f"a session with {EPHEMERALS} znodes ends:", found)
    if found["disconnected_readers"] or found["lost_sessions"] or found["lost_leases"]:
        raise SystemExit("a client lost its connection, its session or its lease")


def wait_for(server: str) -> str:
    """Waits until a server serves, and returns what it is among the others."""
    host, port = server.split(":")
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError), socket.create_connection((host, int(port)), timeout=5) as asked:
            asked.sendall(b"srvr")
            answer = b"".join(iter(lambda: asked.recv(4096), b"")).decode()
            for line in answer.splitlines():
                if line.startswith("Mode: "):
                    return line.removeprefix("Mode: ")
        time.sleep(0.1)
    raise SystemExit(f"{server} does not serve")


PARTS: dict[str, Callable[[], None]] = {
    "shell": shell, "curator": curator, "kazoo": kazoo, "certificates": certificates, "imports": imports,
    "monitors": monitors, "pauses": pauses, "sessions": sessions, "long-entry": long_entry,
    "differential": differential,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"what to run ({', '.join(PARTS)}); default: all")
    options = parser.parse_args()
    unknown = set(options.parts) - set(PARTS)
    if unknown:
        parser.error(f"unknown: {', '.join(sorted(unknown))}")
    if not SYNOD.exists():
        raise SystemExit(f"{SYNOD} does not exist: run `cargo build --release` first")
    if shutil.which("java") is None:
        sys.exit("Java 17 or later is needed")
    for name in options.parts or PARTS:
        PARTS[name]()


main()

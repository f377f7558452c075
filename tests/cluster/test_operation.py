"""The days after the set-up: settings, rolling restarts, alerts, probes, and a diagnosis without a majority."""

import contextlib
import http.server
import json
import pathlib
import ssl
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from typing import Any

import pytest

from tests.cluster.default_clients import writing
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, need, wait_for
from tests.harness.cluster import REFUSED, UNAVAILABLE, Cluster
from tests.harness.installs import python_packages
from tests.harness.machines import CLIENT_PORT, Machine, machines, served_certificate
from tests.harness.paths import TARGET, TESTS
from tests.harness.run import Run

# The longest time until three probes in a row have failed, and much to spare.
PROBE_SECONDS = 120


def form(first: Machine, *others: Machine, flags: str = "") -> None:
    token = first.read(f"init {flags}")["token"]
    for other in others:
        other.run(f"synod join {token}")
    await_findings(first)


def findings(machine: Machine) -> list[Any]:
    """Those of health, but for the host's disk."""
    health = json.loads(machine.run("synod cluster health -o json || test $? = 1"))
    return [it for it in health["findings"] if it["kind"] not in ("disk-nearly-full", "files-nearly-full")]


def await_findings(machine: Machine, *kinds: str, seconds: float = TIMEOUT_SECONDS) -> list[Any]:
    def are_found() -> list[Any]:
        found = findings(machine)
        expect({it["kind"] for it in found} == set(kinds), f"health has {found}")
        return found

    return eventually(are_found, seconds)


def setting(machine: Machine, name: str) -> Any:
    return next(it for it in machine.read("config list") if it["setting"] == name)


def test_settings(synod: str, directory: pathlib.Path) -> None:
    """A setting reaches all members and a later one, an own flag wins, and bad input changes nothing."""
    first, second, third, fourth = machines(synod, directory, 4)
    form(first, second, third, flags="--set-all max-txn-ops=7")
    assert setting(first, "max-txn-ops")["value"] == "7"
    assert "max-txn-ops" not in (third.directory / "synod.toml").read_text()
    before = first.read("config list")
    for words, advice in (("max-txn-op 9", "`max-txn-ops`"), ("max-txn-ops many", "whole number"),
                          ("data-dir x", "flag of each node"), ("election-timeout 1", "in milliseconds"),
                          ("service-name example.org", "may not sign"), ("alert-webhook hunter2", "https://"),
                          ("cors $'a\\nb'", "one line")):
        first.ends(REFUSED, f"synod config set {words}", advice)
    assert first.read("config list") == before
    first.run("synod config set service-name synod.internal; synod config set max-request-bytes 2000")
    for machine in (first, second, third):
        eventually(lambda: served_certificate(machine.address, 9000, first.ca_file.read_text(), "synod.internal"))
    await_findings(first)
    first.run("synod config set election-timeout 600")
    assert len(await_findings(first, "restart-needed")) >= 1
    second.run("echo 'max-request-bytes = 4000' >> synod.toml")
    first.run("synod cluster restart --pause 0")
    fourth.run(f"synod join {first.read('member invite')['token']}")
    await_findings(first)
    assert setting(first, "max-request-bytes")["own_flags"] == {"n2": "4000"}
    for machine in (first, second, third, fourth):
        name = "synod.internal"
        eventually(lambda: served_certificate(machine.address, 9000, first.ca_file.read_text(), name))
        put = (f"synod --endpoints {machine.address}:{CLIENT_PORT} --cacert public/ca.pem "
               f"--user root:$(cat root-password) put key {'v' * 3000}")
        first.ends(0 if machine is second else REFUSED, put)
    assert first.read("user add-app shop")["AWS_ENDPOINT_URL"] == "https://synod.internal:9000"
    first.ends(0, "synod config unset max-request-bytes", "n2=4000")
    await_findings(first, "settings-differ")
    audit = "".join(file.read_text() for machine in (first, second, third) for file in machine.data.glob("audit*"))
    assert "name=max-request-bytes value=2000" in audit
    assert "hunter2" not in audit

    first.run("synod backup create backup --no-encryption")
    first.kill()
    first.run("synod backup restore backup --data-dir restored")
    assert "service-name=synod.internal\n" in (first.directory / "restored" / "settings").read_text()


@pytest.mark.smoke
def test_a_restart_takes_the_installed_binary(run: Run) -> None:
    """It stops before a binary that would not start, and restarts no member while another one is down."""
    with run.nodes(ports=(), user=None) as cluster:
        installed = cluster.directory / "installed"
        installed.symlink_to(cluster.synod)
        for name in cluster.members:
            cluster.launch(name, str(installed))
        cluster.await_ready(*cluster.members)
        eventually(lambda: cluster.run("config", "set", "election-timeout", "600"))

        def install(script: str) -> None:
            installed.unlink()
            installed.write_text(f"#!/bin/sh\n{script}\n")
            installed.chmod(0o755)

        install("echo 'error: it is broken' >&2; exit 2")
        eventually(lambda: expect("it is broken" in cluster.attempt("cluster", "restart").stderr, "it is not refused"))
        install(f'exec {cluster.synod} "$@" --files-key-file=lost')
        assert "--files-key-file lost" in cluster.attempt("cluster", "restart").stderr
        install(f'echo "$2" >> starts; exec {cluster.synod} "$@"')
        restarted = cluster.read("cluster", "restart", "--pause=0")
        assert sorted(it["name"] for it in restarted) == cluster.members
        # Once for the check, and once to run.
        starts = (cluster.directory / "starts").read_text().split()
        assert starts == [f"--name={it['name']}" for it in restarted for _ in range(2)]
        assert not cluster.findings("restart-needed")
        cluster.expect_alive()
        cluster.kill("n3")
        refused = cluster.attempt("cluster", "restart", "n1")
        assert (refused.returncode, "no member was restarted" in refused.stderr) == (REFUSED, True), refused.stderr


def test_a_rolling_restart_under_load(run: Run) -> None:
    """Clients with their default settings see no error, but for those that ZooKeeper leaves to the application."""
    with run.cluster(ports=("zookeeper", "s3", "kafka", "dynamodb"), user=None) as cluster, writing(cluster) as writers:
        def await_writes() -> None:
            now = time.monotonic()
            wait_for("all write", lambda: all(it.count_since(now) for each in writers.values() for it in each))

        await_writes()
        for each in writers.values():
            for writer in each:
                writer.errors.clear()
        for _ in range(run.scaled(5)):
            cluster.run("cluster", "restart")
        await_writes()
        errors = [(protocol, error) for protocol, each in writers.items() for it in each for error in it.errors]
        run.say(f"errors: {errors}")
        assert [it for it in errors if type(it[1]).__name__ != "ConnectionLoss"] == []


class Receiver(http.server.ThreadingHTTPServer):
    """A webhook, and a service that expects heartbeats."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}/hunter2"
        self.texts: list[str] = []
        self.heartbeats = 0
        self.is_down = False

    def await_text(self, *parts: str) -> None:
        wait_for(f"the webhook gets {parts}", lambda: any(all(it in text for it in parts) for text in self.texts))


class Handler(http.server.BaseHTTPRequestHandler):
    server: Receiver

    def do_GET(self) -> None:
        self.server.heartbeats += 1
        self.respond(200)

    def do_POST(self) -> None:
        text = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"]
        is_down = self.server.is_down
        self.server.texts += [] if is_down else [text]
        self.respond(503 if is_down else 200)

    def respond(self, status: int) -> None:
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_: Any, **__: Any) -> None:
        pass


@contextlib.contextmanager
def receiving() -> Iterator[Receiver]:
    with Receiver() as receiver:
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        try:
            yield receiver
        finally:
            receiver.shutdown()


def ended_findings(cluster: Cluster) -> set[str]:
    return {it["kind"] for it in cluster.read("cluster", "history")["findings"] if it["ended"]}


def test_alerts(run: Run) -> None:
    """The webhook hears of a lost majority from each possible survivor, and of its end. The history survives."""
    with run.etcd_cluster() as cluster, receiving() as receiver:
        receiver.is_down = True
        for name, value in (("alert-after-seconds", "2"), ("alert-webhook", receiver.url),
                            ("heartbeat-url", receiver.url)):
            eventually(lambda: cluster.run("config", "set", name, value))
        wait_for("health warns", lambda: cluster.findings("webhook-failing"))
        cluster.run("put", "key", "value")
        receiver.is_down = False
        receiver.await_text("arrive here")
        wait_for("a heartbeat", lambda: receiver.heartbeats)
        for survivor in cluster.members:
            others = [it for it in cluster.members if it != survivor]
            wait_for("all is well", lambda: not cluster.findings("member-down"))
            receiver.texts.clear()
            cluster.kill(*others)
            receiver.await_text("CRITICAL: no-majority", f"seen by {survivor}")
            cluster.start(*others)
            receiver.await_text("RESOLVED: no-majority", f"seen by {survivor}")
        cluster.kill(*cluster.members)
        cluster.start(*cluster.members)
        wait_for("the history has it", lambda: "no-majority" in ended_findings(cluster))
        assert "This is over" in cluster.attempt("doctor", "--since=7d", "--seconds=2").stdout
        shown = [cluster.run("config", "list", "--output=json"), *receiver.texts]
        shown += [it.read_text() for pattern in ("*.log", "*/audit*") for it in cluster.directory.glob(pattern)]
        assert not [it for it in shown if "hunter2" in it]


def post(machine: Machine, path: str, body: bytes, headers: dict[str, str]) -> tuple[int, str, Any]:
    """Follows no redirect."""
    opener = urllib.request.OpenerDirector()
    opener.add_handler(urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=machine.ca_file)))
    request = urllib.request.Request(f"https://{machine.address}:{CLIENT_PORT}{path}", body or None, headers)
    with opener.open(request, timeout=TIMEOUT_SECONDS) as response:
        return response.status, response.read().decode(), response.headers


def test_a_survivor_explains_and_shows_no_data(synod: str, directory: pathlib.Path) -> None:
    """Also after its own restart. Its login opens nothing else, not even once the majority is back."""
    first, second, third = machines(synod, directory, 3)
    form(first, second, third)
    first.run("synod put key planted")
    for machine in (second, third, first):
        machine.kill()
    first.start()
    for command in ("cluster health", "doctor --seconds 2"):
        printed = eventually(lambda: first.ends(1, f"synod {command}"))
        assert all(it in printed for it in ("majority", "n2", "n3")), printed
    assert "raft" in first.ends(UNAVAILABLE, "synod status")
    first.ends(REFUSED, "synod cluster health --user root:wrong", "password")
    first.ends(UNAVAILABLE, "synod get key")

    form_data = urllib.parse.urlencode({"name": "root", "password": first.run("cat root-password").strip()})
    _, _, headers = post(first, "/console/", form_data.encode(), {"Origin": f"https://{first.address}:{CLIENT_PORT}"})
    cookie = {"Cookie": headers["Set-Cookie"].split(";")[0]}
    token = {"Authorization": cookie["Cookie"].split("=")[1]}
    assert "majority" in post(first, "/console/", b"", cookie)[1]

    def expect_no_data() -> None:
        assert post(first, "/console/keys", b"", cookie)[0] == 401
        status, text, _ = post(first, "/v3/kv/range", b'{"key": "a2V5", "serializable": true}', token)
        assert status != 200, text

    expect_no_data()
    second.start()
    eventually(lambda: first.run("synod get key"))
    expect_no_data()


def test_probes(synod: str, directory: pathlib.Path) -> None:
    """Health names a port behind a firewall, and a machine whose large packets are lost."""
    need("nft")
    first, second, third = machines(synod, directory, 3)
    form(first, second, third)
    third.run("nft 'add table ip wall; add chain ip wall in { type filter hook input priority 0; }'")
    third.run("nft add rule ip wall in tcp dport 9092 drop")
    found, = await_findings(first, "port-unreachable", seconds=PROBE_SECONDS)
    assert f"kafka port of n3, https://{third.address}:9092" in found["text"]
    first.run("synod config set probe-ports false")
    await_findings(first, seconds=PROBE_SECONDS)

    def is_named() -> None:
        worst = findings(first)[:1]
        expect([it["kind"] for it in worst] == ["large-packets-lost"] and "between n3" in worst[0]["text"], f"{worst}")

    third.run("nft flush chain ip wall in; nft add rule ip wall in meta length gt 1400 drop")
    eventually(is_named, PROBE_SECONDS)
    third.run("nft flush chain ip wall in")
    await_findings(first, seconds=PROBE_SECONDS)


def test_grpc_of_python_accepts_the_ca(synod: str, directory: pathlib.Path) -> None:
    """Its TLS library knows no constraints on addresses."""
    environment = TARGET / "tests" / "grpcio"
    python_packages(environment, TESTS / "etcd" / "programs" / "python" / "requirements.txt")
    first, = machines(synod, directory, 1)
    first.read("init --nodes 1")
    program = ("import grpc; trust = grpc.ssl_channel_credentials(open('public/ca.pem', 'rb').read()); "
               f"channel = grpc.secure_channel('{first.address}:{CLIENT_PORT}', trust); "
               "channel.unary_unary('/grpc.health.v1.Health/Check')(b'', timeout=30)")
    first.run(f'{environment}/bin/python -c "{program}"')

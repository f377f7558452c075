"""Checks `synod chaos`, and with it Synod: see docs/guides/chaos.md."""

import contextlib
import json
import os
import pathlib
import queue
import re
import shutil
import signal
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect, in_parallel
from tests.harness.cluster import BUCKET
from tests.harness.paths import INSTALLS
from tests.harness.processes import clean_environment
from tests.harness.run import Run
from tests.harness.s3 import ANY_KEY, MIB, Content, Gateway
from tests.lab.proxy import DroppedWrite, Honest, OldResponse, OldValues, proxy
from tests.transactions.api import Connection, encoded

HOST = "127.0.0.1"
ROUND_TRIP_MS = 30
ZONES = ("--nodes=5", "--zones=3", f"--zone-delay={ROUND_TRIP_MS}ms")
KINDS = {"kill", "kill-all", "pause", "partition", "cut-incoming", "cut-outgoing", "cut-link", "delay", "kill-zone",
         "partition-zone"}
# A command that tells its addresses, and ends when `release` lets it.
HOLD = ("--", "sh", "-c", 'mkfifo release && echo "ports $SYNOD_ENDPOINTS $SYNOD_S3_URLS" && exec cat release')
# Clusters that run at once.
PARALLEL = 3


def ports_in(text: str) -> list[int]:
    return [int(port) for port in re.findall(rf"{HOST}:(\d+)", text)]


def processes_of(directory: pathlib.Path) -> dict[int, str]:
    """The state of each process whose command line names the directory, such as T for a paused one."""
    found = {}
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if f"{directory}/".encode() in (process / "cmdline").read_bytes():
                found[int(process.name)] = (process / "stat").read_text().rpartition(") ")[2][0]
    return found


class Chaos:
    """A running `synod chaos` in a directory of its own."""

    def __init__(self, run: Run, flags: tuple[str, ...]) -> None:
        self.home = pathlib.Path(tempfile.mkdtemp(dir=run.directory))
        self.scratch, self.evidence = self.home / "scratch", self.home / "evidence"
        # This check may run under `nohup`.
        self.command = ["env", "--default-signal=HUP", run.synod, "chaos", "--output=json",
                        f"--consensus={run.consensus}", f"--dir={self.scratch}", f"--evidence={self.evidence}", *flags]
        with open(self.home / "report", "w") as report:
            self.process = subprocess.Popen(self.command, stdout=report, stderr=subprocess.PIPE, text=True,
                                            cwd=self.home, env=clean_environment(self.home), start_new_session=True)
        self.lines: queue.Queue[str] = queue.Queue()
        self.told: list[str] = []
        threading.Thread(target=self.read_lines, daemon=True).start()

    def read_lines(self) -> None:
        for line in self.process.stderr or ():
            self.told.append(line)
            self.lines.put(line)
        self.lines.put("")

    def await_line(self, pattern: str) -> str:
        while line := self.lines.get(timeout=TIMEOUT_SECONDS):
            if re.search(pattern, line):
                return line
        raise Failed(f"no line has `{pattern}`: {''.join(self.told)}")

    def expect_nothing_left(self) -> None:
        expect(not processes_of(self.home), f"processes are left: {processes_of(self.home)}")
        expect(not self.scratch.exists(), "scratch data is left")

    def report(self, exit_code: int = 0) -> Any:
        """Waits for the end. Keeps the evidence if the exit code is another."""
        ended = self.process.wait(TIMEOUT_SECONDS)
        printed = (self.home / "report").read_text()
        if ended != exit_code:
            kept = shutil.copytree(self.home, INSTALLS / "logs" / f"chaos-{self.home.name}")
            raise Failed(f"`{' '.join(self.command)}`: exit code {ended}, see {kept}: {printed}{''.join(self.told)}")
        self.expect_nothing_left()
        return json.loads(printed)


@contextlib.contextmanager
def chaos(run: Run, *flags: str) -> Iterator[Chaos]:
    started = Chaos(run, flags)
    try:
        yield started
    finally:
        started.process.terminate()
        started.process.wait()


@contextlib.contextmanager
def held_open(run: Run, *flags: str) -> Iterator[tuple[Chaos, list[Connection], list[Gateway]]]:
    """A run that lasts until `release`, and clients of its nodes."""
    with chaos(run, *flags, *HOLD) as running:
        _, endpoints, urls = running.await_line("^ports ").split()
        yield (running, [Connection(HOST, port) for port in ports_in(endpoints)],
               [Gateway(HOST, port, ANY_KEY) for port in ports_in(urls)])


def release(running: Chaos, exit_code: int = 0) -> Any:
    (running.home / "release").write_text("")
    return running.report(exit_code)


def rules_in(report: Any) -> list[str]:
    return [violation["rule"] for violation in report["violations"]]


def survives(run: Run, *flags: str) -> Any:
    with chaos(run, *flags) as running:
        report = running.report()
    expect(report["violation_count"] == 0 and report["requests"]["succeeded"] > 200 and report["watch_events"] > 200,
           f"{flags} shows too little: {report}")
    return report


def test_seeds(run: Run) -> None:
    """20 seeds violate nothing; together they have every kind of fault."""
    first = run.chance.randrange(1_000_000)

    def run_seed(seed: int) -> Any:
        shape = ZONES if seed % 4 == 0 else ("--nodes=5",) if seed % 4 == 1 else ()
        return survives(run, f"--seed={seed}", "--seconds=12", "--fault-duration=1200ms", *shape)

    reports = in_parallel(run_seed, range(first, first + run.scaled(20)), PARALLEL)
    faults = [fault for report in reports for fault in report["faults"]]
    expect(all(len(report["faults"]) >= 3 for report in reports), "a seed has fewer than three faults")
    run.say(f"{len(faults)} faults, {sum(it['requests']['succeeded'] for it in reports)} requests succeeded, "
            f"{sum(it['requests']['unknown'] for it in reports)} unknown")
    expect(run.scale < 1 or {it["kind"] for it in faults} == KINDS, "a kind of fault has not occurred")
    at_leader = [it for it in faults if it["leader"] in it["nodes"]]
    for kind in sorted({it["kind"] for it in at_leader}):
        outages = [it["outage_ms"] for it in at_leader if it["kind"] == kind]
        run.say(f"{kind} of the leader, {len(outages)} times: median outage {statistics.median(outages):.0f} ms, "
                f"longest {max(outages):.0f} ms")
        # A leader that keeps a majority need not cause an outage.
        expect(kind in ("cut-link", "delay") or max(outages) > 300, f"{kind} has never caused an outage")


def test_long_faults(run: Run) -> None:
    """Faults that outlast the timeouts of connections and requests violate nothing."""
    def run_kind(kind: str) -> None:
        report = survives(run, f"--faults={kind}", "--seed=8", "--seconds=14", "--fault-duration=7s")
        fault, = report["faults"]
        expect(fault["lasted_ms"] > 7000 and fault["leader"] in fault["nodes"] and fault["failed_requests"] > 0,
               f"{kind} shows too little: {fault}")

    in_parallel(run_kind, ["partition", "cut-incoming", "cut-outgoing", "pause"], 4)


def test_falsified(run: Run) -> None:
    """One stale read or dropped write, injected between clients and a node, fails the run. An honest proxy does not."""
    cases = [(Honest(), []), (DroppedWrite(), ["lost-write"]), (OldResponse(), ["stale-read"]),
             (OldValues(), ["wrong-read"])]
    for falsifier, rules in cases:
        with proxy(falsifier) as first, proxy(Honest()) as second, proxy(Honest()) as third:
            proxies = (first, second, third)
            through = ",".join(it.address() for it in proxies)
            with chaos(run, "--faults=none", f"--through={through}", *HOLD) as running:
                for server, port in zip(proxies, ports_in(running.await_line("endpoints")), strict=True):
                    server.connect_to(port)
                running.await_line("^ports ")
                expect(falsifier.has_acted.wait(TIMEOUT_SECONDS), "too few requests match")
                report = release(running, exit_code=1 if rules else 0)
        expect(rules_in(report) == rules, f"{type(falsifier).__name__} causes {report['violations']}")
        for violation in report["violations"]:
            run.say(f"{violation['rule']}: {violation['evidence']}")


def is_leader(node: Connection) -> bool:
    status = node.post("/v3/maintenance/status", {})
    return bool(status.get("leader") == status["header"]["member_id"])


def put(node: Connection, key: str) -> float:
    """Returns the latency in milliseconds."""
    began = time.monotonic()
    node.post("/v3/kv/put", {"key": encoded(key), "value": encoded(key)})
    return (time.monotonic() - began) * 1000


@pytest.mark.alone
def test_zone_latency(run: Run) -> None:
    """With five nodes in three zones, a put through the leader takes 1 to 1.3 round trips."""
    with held_open(run, *ZONES, "--faults=none", "--rate=0") as (running, nodes, _):
        leader = next(filter(is_leader, nodes))
        latencies = [put(leader, f"key/{number}") for number in range(100)]
        release(running)
    median = statistics.median(latencies)
    run.say(f"median {median:.1f} ms, {median / ROUND_TRIP_MS:.2f} round trips; fastest {min(latencies):.1f} ms")
    expect(min(latencies) >= ROUND_TRIP_MS, "a put was faster than the round trip")
    expect(median <= 1.3 * ROUND_TRIP_MS, "puts take more than 1.3 round trips")


def test_lost_zone(run: Run) -> None:
    """While a zone is killed or cut off, the others have every key and file, and take writes within 2 s."""
    flags = (*ZONES, "--faults=kill-zone,partition-zone", "--seed=4", "--fault-duration=6s")
    files: dict[str, Content] = {}
    verified: set[str] = set()
    with held_open(run, *flags) as (running, nodes, gateways):
        def store(node: int) -> None:
            name = f"{BUCKET}/{len(files)}"
            content = Content(name, MIB // 2)
            eventually(lambda: gateways[node].store(name, content))
            eventually(lambda: put(nodes[node], name))
            files[name] = content

        def verify(node: int) -> None:
            expect(nodes[node].range(f"{BUCKET}/") == {name: name for name in files}, f"n{node + 1} has other keys")
            in_parallel(lambda name: gateways[node].expect_content(name, files[name]), files, len(files))

        eventually(lambda: gateways[0].request("PUT", BUCKET).expect(200, "creating a bucket"))
        for _ in range(2):
            in_order = run.chance.sample(range(len(nodes)), len(nodes))
            for node in in_order:
                store(node)
            fault = running.await_line("-zone")
            survivor = next(node for node in in_order if f"n{node + 1}" not in fault)
            eventually(lambda: verify(survivor))
            if running.lines.empty():
                verified.add(fault.split()[2])
            store(survivor)
            running.await_line("healed")
        for node in range(len(nodes)):
            eventually(lambda: verify(node))
        faults = release(running)["faults"]
    expect(len(verified) == 2, f"the files were read before the zone returned only during {verified}")
    expect({it["kind"] for it in faults if it["leader"] in it["nodes"]} == verified, "the leader's zone was spared")
    run.say("outages: " + ", ".join(f"{it['kind']} {it['outage_ms']:.0f} ms" for it in faults))
    expect(all(it["outage_ms"] <= 2000 for it in faults), "writes did not resume within 2 s")


def test_command(run: Run) -> None:
    """Clients find the cluster by the environment alone, and the command's exit code is reported and returned."""
    script = f"""set -e
        {run.synod} put greeting hello
        test "$(etcdctl get --print-value-only greeting)" = hello
        first=${{ZOOKEEPER_HOSTS%%,*}}
        exec 3<>/dev/tcp/{HOST}/${{first#*:}}; printf srvr >&3; grep -q Mode: <&3
        curl --silent --fail --request PUT --aws-sigv4 "aws:amz:$AWS_REGION:s3" \\
            --header "x-amz-content-sha256: UNSIGNED-PAYLOAD" \\
            --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "$AWS_ENDPOINT_URL/bucket"
        mkfifo never; cat "$PWD/never" &
        exit 42"""
    for words, code in ((("bash", "-c", script), 42), (("./absent",), 127)):
        with chaos(run, "--faults=none", "--", *words) as running:
            expect(running.report(code)["command_exit_code"] == code, "the report has another exit code")
    # A compaction by the command ends watches that lag, which is no violation.
    compact = "while sleep 0.3; do etcdctl compact $(etcdctl get x -w fields | sed -n 's/\"Revision\" : //p'); done"
    with chaos(run, "--fault-duration=1s", "--seed=1", "--", "timeout", "8", "sh", "-c", compact) as running:
        running.await_line("compacted revision")
        running.report(124)
    delete = "until etcdctl del --prefix '' | grep -v ^0; do :; done"
    with chaos(run, "--faults=none", "--", "sh", "-c", delete) as running:
        running.await_line("--rate 0")
        expect("foreign-change" in rules_in(running.report(1)), "a deletion has another rule")


def test_ended_node(run: Run) -> None:
    """A node that ends without a fault fails the run."""
    with held_open(run, "--faults=none", "--rate=0") as (running, _, _):
        os.kill(min(processes_of(running.scratch)), signal.SIGKILL)
        running.await_line("has ended")
        expect(rules_in(release(running, exit_code=1)) == ["node-ended"], "its end has another rule")


def test_interrupted(run: Run) -> None:
    """Ctrl-C leaves nothing: at the start, with a paused node, or a command that ignores it. SIGKILL leaves no node."""
    stubborn = ("--", "sh", "-c", 'trap "" INT TERM; mkfifo never; cat "$PWD/never"')
    pause = ("--faults=pause", "--seed=2", "--fault-duration=4s")

    def await_state(running: Chaos, state: str) -> None:
        eventually(lambda: expect(state in processes_of(running.scratch).values(), f"no node has the state {state}"))

    for number, flags, state in ((signal.SIGINT, (), "S"), (signal.SIGINT, (*pause, *stubborn), "T"),
                                 (signal.SIGTERM, pause, "T"), (signal.SIGHUP, (), "S")):
        with chaos(run, *flags) as running:
            await_state(running, state)
            # As a terminal does.
            os.killpg(running.process.pid, number)
            expect(running.process.wait(TIMEOUT_SECONDS) == 128 + number, f"exit code {running.process.returncode}")
            running.expect_nothing_left()
    with chaos(run, *pause) as running:
        await_state(running, "T")
        running.process.kill()
        eventually(lambda: expect(not processes_of(running.home), "a node outlasts SIGKILL"))


def test_hang_up(run: Run) -> None:
    """Under `nohup`, a run outlasts SIGHUP."""
    ended = subprocess.run(["nohup", run.synod, "chaos", "--nodes=1", "--faults=none", "--", "sh", "-c",
                            "kill -HUP $PPID"], capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    expect(ended.returncode == 0 and "No violation" in ended.stdout, f"{ended}")


def test_too_short(run: Run) -> None:
    """A command that ends before the first fault gets a warning."""
    ended = subprocess.run([run.synod, "chaos", "--nodes=1", "--", "true"], capture_output=True, text=True)
    expect(ended.returncode == 0 and "before its first fault" in ended.stderr, f"no warning: {ended}")


def test_bad_input(run: Run) -> None:
    """Wrong flags and a directory that is not empty are refused with a reason, and change nothing."""
    (used := run.directory / "used").mkdir()
    (used / "mine").write_text("kept")
    cases = [
        ("--dir=used", 2, "not empty"), ("--dir=used/mine", 2, "--dir"), ("--dir=absent/new", 2, "--dir"),
        ("--evidence=used", 2, "not empty"), ("--html=absent/page.html", 2, "--html"), ("--html=used", 2, "--html"),
        ("--zones=4", 2, "--nodes"), ("--zone-delay=30ms", 2, "--zones"), ("--zones=3 --zone-delay=30", 2, "unit"),
        ("--zones=3 --zone-delay=1h", 2, "at most"), ("--nodes=0", 2, "--nodes"), ("--seconds=0", 2, "--seconds"),
        ("--seconds=100000", 2, "--rate"), ("--rate=0", 2, "checks nothing"), ("--fault-duration=0", 2, "between"),
        ("--faults=flood", 2, "partition"), ("--faults=kill-zone", 2, "--zones"), ("--faults=none,kill", 2, "none"),
        ("--nodes=1 --faults=partition", 2, "--nodes"), ("pytest", 2, "unexpected"),
        ("--dir=new --node-flag=--absent", 6, "--absent"),
    ]
    for flags, code, reason in cases:
        ended = subprocess.run([run.synod, "chaos", *flags.split()], cwd=run.directory, capture_output=True, text=True,
                               env={"TMPDIR": str(run.directory)}, timeout=TIMEOUT_SECONDS)
        expect(ended.returncode == code and reason in ended.stderr, f"{flags}: {ended}")
        expect(sorted(run.directory.rglob("*")) == [used, used / "mine"], f"{flags} has changed files")
        expect(not processes_of(run.directory), f"{flags} leaves processes")

"""Checks the verdicts of `synod tune` on real nodes, and what it leaves behind.

The consensus protocol is that of the starting settings. Verdicts need a machine without other load.
"""

import collections
import contextlib
import json
import os
import pathlib
import pty
import signal
import statistics
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.harness.checks import eventually, expect
from tests.harness.cluster import CLIENT_PORT
from tests.harness.run import Run

pytestmark = [pytest.mark.alone, pytest.mark.release]

# One write for each proposal, and a flush for every few writes.
BAD_SETTINGS = {"--batch-bytes": "1", "--flush-bytes": "65536", "--cache-bytes": "65536"}
# With fewer clients, too few writes could share a batch, and the bad settings would lose too little.
LOAD = ("--workload=puts", "--clients=256")
# A cache of 64 MiB, and one that is larger by one or two bytes.
NO_CHANGE = f"--vary=cache-bytes={2 ** 26 + 1},{2 ** 26 + 2}"
# A new cluster waits for its first election. This saves the time that a search of 30 s needs for its 13 runs.
QUICK_START = ("--", "--heartbeat-interval=40", "--election-timeout=200")
# The time for ending the last cluster and deleting its data.
OVERRUN_SECONDS = 3


def scratch(run: Run) -> pathlib.Path:
    return run.directory / "scratch"


def command(run: Run, *words: str) -> list[str]:
    """`words` may end with `--` and starting settings."""
    start = [] if "--" in words else ["--"]
    return [run.synod, "tune", f"--dir={scratch(run)}", *words, *start, f"--consensus={run.consensus}"]


def nodes(run: Run) -> list[int]:
    """The processes whose data is in the scratch directory."""
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if f"--data-dir={scratch(run)}".encode() in path.read_bytes():
                found.append(int(path.parent.name))
    return found


def expect_nothing_left(run: Run) -> None:
    expect(not nodes(run), f"nodes are left: {nodes(run)}")
    expect(not scratch(run).exists(), f"data is left: {list(scratch(run).rglob('*'))}")


def tune(run: Run, budget: int, *words: str, environment: dict[str, str] | None = None) -> Any:
    """Returns the JSON, after checking what holds for every verdict."""
    began = time.monotonic()
    ended = subprocess.run(command(run, "--output=json", f"--budget={budget}s", *words), capture_output=True,
                           text=True, timeout=budget + 120, env=os.environ | (environment or {}))
    seconds = time.monotonic() - began
    expect(ended.returncode in (0, 1), f"exit code {ended.returncode}: {ended.stderr}")
    said = json.loads(ended.stdout)
    expect(ended.returncode == (said["verdict"] == "inconclusive"), f"exit code {ended.returncode} with {said}")
    expect(bool(said["flags"]) == (said["verdict"] == "gain"), f"only a gain has flags: {said}")
    expect(seconds <= budget + OVERRUN_SECONDS, f"a budget of {budget} s has taken {seconds:.1f} s")
    expect_nothing_left(run)
    return said


def small_workload(run: Run) -> str:
    """Its keys are written quickly, so that short budgets have enough runs."""
    path = run.directory / "small.toml"
    path.write_text("keys = 500\nmix = { read = 1, update = 1 }\n")
    return f"--workload={path}"


def bench(run: Run, settings: dict[str, str]) -> Any:
    """Measures settings without `synod tune`."""
    with run.nodes(*(f"{flag}={value}" for flag, value in settings.items() if flag != "--consensus")) as cluster:
        cluster.consensus = settings.get("--consensus", run.consensus)
        cluster.start(*cluster.members)
        ended = cluster.attempt("--output=json", "bench", *LOAD, "--seconds=2", user=None)
        expect(ended.returncode in (0, 1), f"`synod bench`: {ended.stderr}")
        return json.loads(ended.stdout)["result"]


def test_regain(run: Run) -> None:
    """From bad settings, the printed flags regain 90% of the loss against the defaults, as `synod bench` sees it."""
    start = [f"{flag}={value}" for flag, value in BAD_SETTINGS.items()]
    said = tune(run, run.scaled(300, least=180), *LOAD, "--", *start)
    expect(said["verdict"] == "gain", f"no gain: {said}")
    run.say(f"{' '.join(said['flags'])}: {said['reason']}")
    expect(said["effects"][0]["start"] in BAD_SETTINGS.values(), f"a bad setting matters most: {said['effects']}")
    expect(any(it["setting"] == "consensus" for it in said["effects"]), "the protocols are not compared")

    tuned = BAD_SETTINGS | dict(flag.split("=") for flag in said["flags"])
    sides, results = {"default": {}, "tuned": tuned, "bad": BAD_SETTINGS}, collections.defaultdict(list)
    for number in range(run.scaled(8, least=4)):
        for side in sorted(sides, reverse=number % 2 == 1):
            results[side].append(bench(run, sides[side]))
    shares = {}
    for goal, field in (("throughput", "per_second"), ("cpu", "cpu_micros_per_operation")):
        default, found, bad = (statistics.median(it[field] for it in results[side]) for side in sides)
        expect(not 0.7 < bad / default < 1 / 0.7, f"the bad settings lose too little {goal}: {bad}, {default}")
        shares[goal] = (found - bad) / (default - bad)
        run.say(f"{field}: bad {bad:.0f}, tuned {found:.0f}, default {default:.0f}; {shares[goal]:.0%} regained")
    expect(shares[said["judged_by"]] >= 0.9, f"too little is regained: {shares}")


@pytest.mark.consensus("raft")
def test_no_change(run: Run) -> None:
    """With candidates that change nothing, at most 1 of 20 runs of 30 s claims a gain."""
    runs = [tune(run, 30, small_workload(run), NO_CHANGE, f"--seed={run.chance.randrange(2 ** 32)}", *QUICK_START,
                 f"--cache-bytes={2 ** 26}") for _ in range(run.scaled(20, least=2))]
    verdicts = collections.Counter(it["verdict"] + (f" ({it['cause']})" if it["cause"] else "") for it in runs)
    run.say(", ".join(f"{count} times {verdict}" for verdict, count in verdicts.most_common()))
    expect(verdicts["gain"] <= 1, f"false gains: {[it for it in runs if it['verdict'] == 'gain']}")
    # A run that ends before its confirmation could not have claimed a gain.
    confirmed = sum(it["gain"] is not None for it in runs)
    expect(confirmed >= 0.75 * len(runs), f"only {confirmed} of {len(runs)} runs have a confirmation")


def test_zones(run: Run) -> None:
    """Compares the protocols at a fixed rate across three zones, through ZooKeeper's protocol."""
    said = tune(run, 60, small_workload(run), "--vary=consensus", "--protocol=zookeeper", "--rate=200", "--zones=3",
                "--zone-delay=30ms")
    expect(said["goal"] == "p99" and said["gain"] is not None, f"no comparison of latencies: {said}")
    p99 = said["figures"]["p99"]
    expect(min(p99["start"], p99["candidate"]) >= 30, f"writes take less than a round trip: {p99}")
    run.say(f"{said['candidate']}: {said['verdict']}: {said['reason']}")


def test_small_budget(run: Run) -> None:
    """Too small a budget is inconclusive and kept, also during the first run; a running cluster sees nothing."""
    large = run.directory / "large.toml"
    large.write_text("keys = 1000000000\nvalue_bytes = 8\nmix = { read = 1 }\n")
    with run.nodes(size=1) as cluster:
        cluster.start("n1")
        environment = {"SYNOD_ENDPOINTS": f"{cluster.host('n1')}:{CLIENT_PORT}", "SYNOD_USER": "nobody:wrong"}
        for budget, workload in ((15, small_workload(run)), (3, f"--workload={large}")):
            said = tune(run, budget, workload, environment=environment)
            expect(said["cause"] == "budget" and "--budget" in said["reason"], f"another verdict: {said}")
        revision = cluster.read("put", "first", "write", user=None)["revision"]
        expect(revision == 2, f"the running cluster was written to: revision {revision}")


def test_bad_input(run: Run) -> None:
    """Wrong flags, workloads and directories are refused with their reason."""
    (run.directory / "wrong.toml").write_text("keys = 10\nmix = { dance = 1 }\n")
    for words, code, reason in (
        (["--workload=missing.toml"], 2, "neither a workload"),
        ([f"--workload={run.directory}/wrong.toml"], 2, "dance"),
        (["--budget=10"], 2, "not a duration"),
        (["--budget=0"], 2, "above 0"),
        (["--budget=9999999999h"], 2, "at most"),
        (["--seconds=1e18"], 2, "exceeds --budget"),
        (["--rate=100", "--goal=throughput"], 2, "fixes the throughput"),
        (["--zones=4"], 2, "--nodes"),
        (["--zone-delay=30ms"], 2, "--zones"),
        (["--endpoints=127.0.0.1:1"], 2, "never touches a running one"),
        (["--vary=election-timeout=600"], 2, "choose from"),
        (["--vary=cache-bytes=64"], 2, "--cache-bytes"),
        ([f"--vary=consensus={run.consensus}"], 2, "nothing to compare"),
        (["--", f"--data-dir={run.directory}/real"], 2, "not a starting setting"),
        (["--", "--max-txn-ops=1"], 3, "with the starting settings"),
    ):
        ended = subprocess.run(command(run, *words), capture_output=True, text=True, timeout=60)
        expect(ended.returncode == code and reason in ended.stderr, f"{words}: {ended.returncode}, {ended.stderr}")
        expect_nothing_left(run)
    scratch(run).mkdir()
    (scratch(run) / "mine").write_text("data")
    ended = subprocess.run(command(run), capture_output=True, text=True, timeout=60)
    expect(ended.returncode == 2 and "not empty" in ended.stderr, f"a directory with data: {ended.stderr}")
    expect([it.name for it in scratch(run).iterdir()] == ["mine"], "the directory has changed")


@contextlib.contextmanager
def on_terminal(run: Run) -> Iterator[tuple[subprocess.Popen[bytes], int]]:
    """Starts a search in a process group of its own. Yields it, and the terminal of its standard error."""
    terminal, errors = pty.openpty()
    with subprocess.Popen(command(run), stdout=subprocess.DEVNULL, stderr=errors, start_new_session=True) as process:
        try:
            yield process, terminal
        finally:
            process.kill()
            os.close(terminal)
            os.close(errors)


def test_interrupt(run: Run) -> None:
    """A terminal shows a progress bar. Ctrl-C and SIGTERM at any moment leave no process and no data."""
    for number in range(run.scaled(8, least=2)):
        with on_terminal(run) as (process, terminal):
            eventually(lambda: expect(bool(nodes(run)), "no node has started"))
            shown = os.read(terminal, 4096)
            expect(b"] 0:00 of 10:00, search, run 1" in shown, f"no progress bar: {shown!r}")
            time.sleep(run.chance.uniform(0, 6) if number else 0)
            sent = signal.SIGTERM if number % 2 else signal.SIGINT
            # A terminal sends Ctrl-C to the whole group.
            (os.kill if number % 2 else os.killpg)(process.pid, sent)
            expect(process.wait(30) == 128 + sent, f"exit code {process.returncode} after {sent.name}")
        expect_nothing_left(run)

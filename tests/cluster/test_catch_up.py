"""A replaced member catches up while clients write more than the log usually keeps."""

import json
import subprocess

from tests.harness.checks import eventually, expect_in_time, need
from tests.harness.cluster import EXISTING
from tests.harness.processes import started
from tests.harness.run import Run

# 200 MB take 40 s over the member's link. Meanwhile the writer adds 80 MB, of which the log usually keeps 32 MiB.
KEYS, VALUE_BYTES, WRITES_PER_SECOND = 4000, 50_000, 40
LINK = "rate 40mbit burst 256kb cburst 256kb quantum 60000"
WRITER_SECONDS = 600


def limit_link_to(host: str) -> None:
    need("tc")
    for words in ("qdisc add dev lo root handle 1: htb", f"class add dev lo parent 1: classid 1:1 htb {LINK}",
                  f"filter add dev lo parent 1: protocol ip u32 match ip dst {host} flowid 1:1"):
        subprocess.run(["tc", *words.split()], check=True)


def test_one_snapshot_suffices(run: Run) -> None:
    """Health shows the progress meanwhile."""
    workload = run.directory / "workload.toml"
    workload.write_text(f"keys = {KEYS}\nvalue_bytes = {VALUE_BYTES}\n[mix]\nupdate = 1\n")
    bench = ("bench", f"--workload={workload}", "--keep-keys")
    progress = set[str]()

    def is_healthy() -> None:
        findings = json.loads(cluster.attempt("--output=json", "cluster", "health", at="n1").stdout)["findings"]
        progress.update(it["text"] for it in findings if it["kind"] == "replica-catching-up")
        expect_in_time(not findings, f"health finds {findings}")

    # So long that a busy machine causes no election: each leader may send a snapshot of its own.
    with run.cluster("--election-timeout=3000", ports=(), user=None) as cluster:
        cluster.kill("n3")
        cluster.wipe("n3")
        eventually(lambda: cluster.run("put", "has", "leader"))
        cluster.run(*bench, "--rate=1", "--seconds=1")
        limit_link_to(cluster.host("n3"))
        eventually(lambda: cluster.run("member", "replace", "n3"))
        writer = cluster.command(*bench, "--reuse-keys", f"--rate={WRITES_PER_SECOND}", f"--seconds={WRITER_SECONDS}")
        with started([*writer], run.directory / "writer.log") as writing:
            cluster.launch("n3", cluster.synod, EXISTING)
            eventually(is_healthy)
            assert writing.poll() is None, "the writer has ended"
        lines = (cluster.directory / "n3.log").read_text().splitlines()
        assert sum("receiving a snapshot" in line and " group=1 " in line for line in lines) == 1
        assert any("It has sent n3" in text and "more." in text for text in progress), progress
        run.say(max(progress))

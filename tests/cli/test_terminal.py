"""A terminal gets headings and an overview. Scripts get neither."""

import re
import subprocess

import pytest

from tests.cli.terminal import on_terminal
from tests.harness.checks import eventually, expect, need
from tests.harness.cluster import BUCKET, CLIENT_PORT, PEER_PORT
from tests.harness.processes import started
from tests.harness.run import Run

# Commands that can be repeated, with their first heading and with what a script reads.
LABELLED = {
    "get key --count": ("COUNT", r"1\n"),
    "del absent": ("DELETED", r"0\n"),
    "lease grant 600": ("LEASE", r"[0-9a-f]+\n"),
    "lease ttl 4d": ("LEASE", r"\d+\n"),
    "lease keep-alive --once 4d": ("LEASE", r"600\n"),
    "member list": ("MEMBER", r"[0-9a-f]+\tn1\t.*\n"),
    "member check n1": ("QUESTION", r"complete\t.*\n.*\n.*\n"),
    "cluster status": ("MEMBER", r"[0-9a-f]+\tn1\t\d+\t\d+\tdone\n"),
    "cluster upgrade": ("VERSION", r"\d+\n"),
    "cluster copies": ("COPIES", r"3\t\d\t.*\n"),
    "cluster verify": ("GROUP", r"(\d+\t.+\t\d+\tequal\n)+"),
    "cluster nodes": ("NAME", r"n1\talive\t.*\n"),
    "topic list": ("TOPIC", r"orders\t\d+\t0\t\d+\n"),
    f"files ls {BUCKET}": ("MODIFIED", rf"\S+\t\d+\t{BUCKET}/object\n"),
    "backup list backups": ("BACKUP", r"\S+\t\d+\t.*\n"),
    "backup remove backups --keep 1": ("REMOVED", r"0\t0\n"),
}


def has(text: str, *patterns: str) -> None:
    for pattern in patterns:
        expect(re.search(pattern, text, re.MULTILINE) is not None, f"{pattern!r} is not in:\n{text}")


@pytest.mark.smoke
def test_numbers_have_labels(run: Run) -> None:
    """Only on a terminal, only without `--output`, and never for the value of a key."""
    with run.cluster(size=1, ports=("s3", "kafka"), user=None) as cluster:
        for line in ("put key 1", "lease grant 600 --id 4d", "topic create orders",
                     f"files put root-password {BUCKET}/object", "backup create backups"):
            cluster.run(*line.split())
        for line, (heading, plain) in LABELLED.items():
            words = line.split()
            piped = cluster.attempt(*words)
            code, shown = on_terminal(cluster, *words)
            expect(shown.startswith(heading) and "\t" not in shown, f"`{line}` shows {shown!r}")
            expect(code == piped.returncode, f"`{line}` ends with {code}, but with {piped.returncode} in a pipe")
            for text in (piped.stdout, on_terminal(cluster, *words, "--output=plain")[1]):
                expect(re.fullmatch(plain, text) is not None, f"`{line}` gives a script {text!r}")
        for line, wanted in {"get key": "1\n", "get key --prefix": "key\t1\n", "put other 2": "",
                             "lease revoke 4d": ""}.items():
            expect(on_terminal(cluster, *line.split()) == (0, wanted), f"`{line}` has changed")


@pytest.mark.smoke
def test_status_is_the_way_in(run: Run) -> None:
    """It shows verdict, findings and members while members fail. Its exit code depends only on the endpoints."""
    with run.etcd_cluster() as cluster:
        def shows(code: int, *patterns: str) -> None:
            ended, shown = on_terminal(cluster, "status", seconds=5)
            expect(ended == code, f"`status` ends with {ended}:\n{shown}")
            has(shown, *patterns, r"^  synod doctor ")

        eventually(lambda: shows(0, r"\AThe cluster is healthy", r"^n3 +up "))
        for text in (cluster.run("status"), on_terminal(cluster, "status", "-o", "plain")[1]):
            has(text, r"\A(\S+\tok(\t\S+){8}\n){3}\Z")
        cluster.kill("n3")
        eventually(lambda: shows(0, r"\AThe cluster needs attention", r"^WARNING: .*n3", r"^n3 +silent"))
        code, shown = on_terminal(cluster, "status", at="n3")
        expect(code == 3, f"`status` of a stopped member ends with {code}")
        has(shown, r"\AThe endpoint is not healthy:\n.*cannot be reached", "--endpoints")
        cluster.kill("n2")
        eventually(lambda: shows(3, r"\AThe cluster has a critical problem", r"^CRITICAL: ", r"^n1 +up ",
                                 r"^The endpoint is not healthy"))


def test_status_without_the_role_root(run: Run) -> None:
    """A user without any rights sees the overview."""
    with run.cluster(size=1, ports=()) as cluster:
        cluster.enable_authentication()
        (cluster.directory / "password").write_text("secret\n")
        cluster.run("user", "add", "ann", "--new-password-file=password")
        code, shown = on_terminal(cluster, "status", user=("ann", "secret"))
        expect(code == 0, f"`status` ends with {code}:\n{shown}")
        has(shown, r"^n1 +up +leader")


def test_status_of_etcd(run: Run) -> None:
    """A server that cannot report on its cluster, like etcd, is shown by its endpoints."""
    need("etcd")
    with run.nodes(size=1, user=None) as cluster:
        client, peer = (f"http://{cluster.host('n1')}:{port}" for port in (CLIENT_PORT, PEER_PORT))
        etcd = ["etcd", f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                f"--listen-peer-urls={peer}"]
        with started([*etcd], cluster.directory / "etcd.log", cwd=cluster.directory, stdin=subprocess.DEVNULL):
            eventually(lambda: has(on_terminal(cluster, "status")[1], r"\AEvery endpoint is healthy",
                                   r"^ENDPOINT +HEALTH", r" ok .* leader ", r"^  synod member list"))

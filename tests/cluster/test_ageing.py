"""Steps a cluster of three nodes, which `synod init` has set up, through a year, and checks that it does not grow.

Each day, clients with new names write every kind of data and delete it, while a few clients stay connected. Records of
each kind, files, descriptors, memory, metric series and the work of a restart are measured in the week before the
middle of the run, and in its last week. The nodes renew their certificates every 60 days.
"""

import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import time
from collections.abc import Sequence

import pytest

from tests.backups.stores import PORT as STORE_PORT
from tests.cluster.ageing_days import HOME, KINDS, WEEK, Day, Files, Keys, Kind, Sagas
from tests.cluster.lifecycle_data import add_user
from tests.harness.checks import eventually, expect
from tests.harness.cluster import CLIENT_PORT, KAFKA_PORT, ROOT_USER, Cluster
from tests.harness.machines import served_certificate
from tests.harness.run import Run
from tests.sagas.api import send

NODES = ("n1", "n2", "n3")
# It alone is restarted, so the others show what a year of uptime leaves in memory.
RESTARTED = "n3"
# With these, a day fills buffers as a busy day would.
FLAGS = ("--test-cluster", "--flush-bytes=65536", "--cache-bytes=1048576")
# The first weeks fill the cluster.
DAYS, DAYS_MIN = 365, 60
RENEWAL_DAYS = 60
TEN_YEARS = "87600h"
# A node samples the revision of each group at each step of the clock, and keeps the history of 11 samples. It may miss
# a step that follows another closely.
STEPS_THROUGH_HISTORY = 15
# The flag that switches each expiry off, a figure that must then grow, and the clients that make it grow.
EXPIRIES = {
    "sagas": (f"--saga-keep-finished={TEN_YEARS}", "records of sagas", Sagas),
    "deleted-files": (f"--files-keep-deleted={TEN_YEARS}", "records of metadata of files", Files),
    "history": ("--auto-compaction-retention=0", "records of keys", Keys),
}
# Growth that is noise, as a factor and a sum. Other figures must fall to their earlier peak in the last week. Some
# records and threads last for seconds of real time, so their number depends on the machine's speed. Some bounded
# buffers, and the allocator's free lists, still fill slowly.
NOISE = {"records": (1.0, 5.0), "threads": (1.0, 5.0), "resident MiB": (1.1, 3.0), "restart CPU seconds": (1.25, 0.1),
         "restart MiB read": (1.25, 1.0),
         # One begins every second day, and quiet groups keep old ones for weeks, so there are 20 to 37.
         "segments of the log": (1.0, 20.0),
         # A pool keeps as many as the last backups have used at once, which depends on timing.
         "connections to the backup store": (1.0, 16.0),
         # A node's writer ends after five idle seconds, so a slow machine has a new one each day, and a fast one hardly
         # any. Writers that stayed would also show as leases.
         "records of metadata of files, kind 0x20 w": (1.0, 30.0)}
# The kinds of calls and outcomes are a fixed set, but each gets its series only when a node first sees it.
CLOSED_LABELS = re.compile(r'\b(grpc_\w+|request|outcome)="[^"]*"')
# These series have no labels, and move with the leader of the catalog of tables.
OF_LEADER = ("synod_tables ", "synod_tables_busy ", "synod_table_items ", "synod_table_bytes ")
# The state of a socket in /proc.
ESTABLISHED = "01"

# The values of each figure within a week.
Figures = dict[str, list[float]]


class Ageing:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        # The serial numbers of the certificates that each node has presented to clients.
        self.serials: dict[str, set[str]] = collections.defaultdict(set)

    def is_healthy(self) -> None:
        self.cluster.run("cluster", "health")

    def begin_day(self, number: int) -> Day:
        name, run = f"day-{number}", self.cluster.run
        add_user(self.cluster, (name, "password"))
        run("role", "add", name)
        run("role", "grant-permission", name, "readwrite", "--prefix", f"{name}/")
        for role in (name, "root"):
            run("user", "grant-role", name, role)
        return Day(number, NODES[number % len(NODES)], name, (name, "password"), self.cluster.create_key(name))

    def end_day(self, day: Day) -> None:
        self.cluster.run("user", "delete", day.name)
        self.cluster.run("role", "delete", day.name)
        self.cluster.run("cluster", "clock", "step", "24h")

    def shorten_history(self) -> None:
        """Makes the end of this day compact all history.

        Nodes also take samples in real time, so they would keep the history of more days when days pass quickly.
        """
        for _ in range(STEPS_THROUGH_HISTORY):
            self.cluster.run("cluster", "clock", "step", "1s")

    def await_certificates(self, count: int) -> None:
        """Waits until each node presents its certificate of this number. Clients keep their CA file."""
        def has_renewed(node: str) -> None:
            if node != RESTARTED:
                # One is for clients, and one for peers.
                expect(f"synod_certificate_renewals_total {2 * count}\n" in self.get(node, "metrics"),
                       f"{node} has not signed {2 * count} certificates")
            served = served_certificate(self.cluster.host(node), CLIENT_PORT, authority)
            self.serials[node].add(served["serialNumber"])
            expect(len(self.serials[node]) == count, f"{node} has presented {self.serials[node]}, and not {count}")

        authority = (self.cluster.directory / "ca.pem").read_text()
        for node in NODES:
            eventually(lambda: has_renewed(node))

    def get(self, node: str, path: str, body: object = None, token: str = "") -> str:
        url = f"https://{self.cluster.host(node)}:{CLIENT_PORT}/{path}"
        status, text = send(url, body, {"Authorization": token} if token else {}, self.cluster.tls)
        expect(status == 200, f"{url}: {status} {text}")
        return text

    def process_file(self, node: str, name: str) -> pathlib.Path:
        return pathlib.Path(f"/proc/{self.cluster.processes[node].pid}/{name}")

    def files(self, node: str) -> dict[str, int]:
        home = self.cluster.directory / node
        paths = (os.path.join(folder, name) for folder, _, files in os.walk(home) for name in ("", *files))
        kinds = collections.Counter(without_numbers(it.removeprefix(str(home))) for it in paths)
        # If their number grows, this tells which.
        print(f"  files of {node}: {sorted(kinds.items())}")
        segments = kinds.pop("/log/N.log")
        return {"files and directories": kinds.total(), "segments of the log": segments}

    def descriptors(self, node: str) -> dict[str, int]:
        """Without one for each table and blob file that exists: those count as files, and are opened as merges go.

        Without the established connections of Kafka's clients, too: those that last open one to each new leader.
        """
        rows = [line.split() for line in self.process_file(node, "net/tcp").read_text().splitlines()[1:]]
        sockets = {f"socket:[{it[9]}]": f"{port(it[1])} to {port(it[2])}, state {it[3]}" for it in rows}
        targets = []
        for link in self.process_file(node, "fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                targets.append(os.readlink(link).removeprefix(str(self.cluster.directory)))
        left_out = {it for it in targets if sockets.get(it) == f"{KAFKA_PORT} to any, state {ESTABLISHED}"
                    or re.search(r"/(tables|blobs)/\d+$", it)}
        counted = collections.Counter(targets) - collections.Counter(left_out)
        kinds = collections.Counter(sockets.get(it) or without_numbers(it) for it in counted.elements())
        # If their number grows, this tells which.
        print(f"  descriptors of {node}: {sorted(kinds.items())}")
        pooled = kinds.pop(f"any to {STORE_PORT}, state {ESTABLISHED}", 0)
        return {"descriptors": kinds.total(), "connections to the backup store": pooled}

    def measure(self, node: str) -> dict[str, float]:
        login = self.get(node, "v3/auth/authenticate", {"name": ROOT_USER[0], "password": ROOT_USER[1]})
        counts = json.loads(self.get(node, "v3/synod/clock/countrecords", {}, json.loads(login)["token"]))["counts"]
        records: collections.Counter[str] = collections.Counter()
        for it in counts:
            # A hash decides on the group of an item, so only their sum is steady.
            group = "items" if it["group"].startswith("items ") else it["group"]
            records[f"records of {group}, kind {it['kind']}"] += int(it["count"])
        metrics = [line for line in self.get(node, "metrics").splitlines() if not line.startswith(("#", *OF_LEADER))]
        # Without the pages of the binary, which the kernel drops and loads as it likes.
        resident_pages, file_pages = map(int, self.process_file(node, "statm").read_text().split()[1:3])
        return {
            **records,
            **self.files(node),
            **self.descriptors(node),
            "threads": len(os.listdir(self.process_file(node, "task"))),
            "resident MiB": (resident_pages - file_pages) * os.sysconf("SC_PAGE_SIZE") / (1 << 20),
            "bytes in pools": sum(float(it.split()[1]) for it in metrics if it.startswith("synod_memory_pool_used")),
            "metric series": len({CLOSED_LABELS.sub("", line.rsplit(" ", 1)[0]) for line in metrics}),
        }

    def measure_restart(self) -> dict[str, float]:
        """The work until the node is ready. The time on the wall depends on the machine's other load."""
        self.cluster.stop(RESTARTED)
        self.cluster.start(RESTARTED)
        ticks = self.process_file(RESTARTED, "stat").read_text().rsplit(")", 1)[1].split()[11:13]
        read_bytes = int(self.process_file(RESTARTED, "io").read_text().split()[1])
        eventually(self.is_healthy)
        return {"restart CPU seconds": sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK"),
                "restart MiB read": read_bytes / (1 << 20)}

    def live(self, classes: Sequence[type[Kind]], middle: int, days: int) -> tuple[Figures, Figures]:
        """Returns the figures of the weeks that end on these days."""
        ends = (middle, days)
        weeks: tuple[Figures, Figures] = (collections.defaultdict(list), collections.defaultdict(list))
        began = time.monotonic()
        self.cluster.set_up()
        self.await_certificates(1)
        with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(len(classes)) as pool:
            kinds = [kind(self.cluster, stack) for kind in classes]
            for number in range(1, days + 1):
                day = self.begin_day(number)
                for work in [pool.submit(kind.live, day) for kind in kinds]:
                    work.result()
                # Each day, because the first requests of each kind take memory, which would look like growth.
                figures = {node: self.measure(node) for node in NODES if node != RESTARTED}
                for end, week in zip(ends, weeks, strict=True):
                    if end - WEEK < number <= end:
                        for node, of_node in figures.items():
                            note(week, node, of_node)
                    if end - WEEK <= number < end:
                        self.shorten_history()
                self.end_day(day)
                if number % RENEWAL_DAYS == 0:
                    self.await_certificates(1 + number // RENEWAL_DAYS)
                if number in ends:
                    for _ in range(3):
                        note(weeks[ends.index(number)], RESTARTED, self.measure_restart())
                if number % 30 == 0 or number in ends:
                    print(f"  {time.monotonic() - began:4.0f} s  day {number}", flush=True)
            for kind in kinds:
                kind.check_old_clients(days)
            self.cluster.expect_equal_replicas()
        return weeks


def port(address: str) -> str:
    """Of an address in /proc. Outgoing connections have any port."""
    number = int(address.split(":")[1], 16)
    return str(number) if 0 < number < 32768 else "any"


def without_numbers(path: str) -> str:
    return re.sub(r"[\da-f]*\d[\da-f]*", "N", path)


def note(week: Figures, node: str, figures: dict[str, float]) -> None:
    for name, value in figures.items():
        week[f"{node}: {name}"].append(value)


def growth(middle: Figures, end: Figures) -> list[str]:
    """Figures rise and fall within a week, so one has grown if its last low is above its earlier peak."""
    grown = []
    for name, values in sorted(end.items()):
        # A kind of record that is missing on some days was at zero.
        low = 0 if "records" in name and len(values) < WEEK else min(values)
        peak = max(middle.get(name, [0]))
        figure = name.split(": ")[1]
        factor, addend = NOISE.get(figure) or NOISE.get(figure.split(" of ")[0], (1, 0))
        line = f"{name}: at most {peak:.4g} in the middle, at least {low:.4g} at the end"
        if low > peak * factor + addend:
            grown.append(line)
        elif "records" not in name and name.startswith((HOME, RESTARTED)):
            print(f"  {line}")
    return grown


def grown_with_age(run: Run, kinds: Sequence[type[Kind]], days: int, *flags: str) -> list[str]:
    middle = min(180, days // 2)
    with run.secure_nodes(*FLAGS, *flags, size=len(NODES), has_builtin_ca=True) as cluster:
        return growth(*Ageing(cluster).live(kinds, middle, days))


@pytest.mark.consensus("raft")
@pytest.mark.timeout(3600)
def test_nothing_grows(run: Run) -> None:
    """No figure grows beyond `NOISE` from day 180 to day 365. Caches fill for months, so every tier takes a year."""
    grown = grown_with_age(run, KINDS, DAYS)
    expect(not grown, "\n".join(["the cluster grows with its age:", *grown]))


@pytest.mark.consensus("paxos")
@pytest.mark.parametrize("expiry", [pytest.param(it, marks=[pytest.mark.huge] * (it != "sagas")) for it in EXPIRIES])
@pytest.mark.timeout(1800)
def test_notices_missing_expiry(run: Run, expiry: str) -> None:
    """With one expiry switched off, its records are found to grow. Only the full size has the other clients, too."""
    flag, figure, kind = EXPIRIES[expiry]
    grown = grown_with_age(run, KINDS if run.scale >= 1 else [kind], DAYS_MIN, flag)
    expect(any(figure in line for line in grown), f"the {figure} are not among {grown}")

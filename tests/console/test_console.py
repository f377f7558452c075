"""Uses the web console of real nodes in Chromium. With `--scale 1`, the tests also write screenshots."""

import contextlib
import json
import re
import signal
import subprocess
import time
from collections.abc import Iterator

import pytest

from tests.console.browser import PICTURES, Tab, browser, library
from tests.files.clients import settings
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import (
    BUCKET,
    CLIENT_PORT,
    DYNAMODB_PORT,
    ROOT_USER,
    S3_PORT,
    SAGAS_ON_LOOPBACK,
    ZOOKEEPER_PORT,
    Cluster,
)
from tests.harness.run import Run
from tests.harness.s3 import MIB, Content
from tests.monitoring.prometheus import fetch
from tests.sagas.api import Coordinator, saga
from tests.sagas.tools import Service, base_url
from tests.streams.nodes import streams_nodes
from tests.streams.test_operations import fill as fill_streams
from tests.tables.client import dynamo, item

TEAM_PORT = CLIENT_PORT + 10
# May read `app/`.
APP = ("app", "p&ss w=rd+é")
# The time in which the overview must report a killed leader, in seconds.
NOTICED_WITHIN = 3
NAMES = (
    b"<script>", b"<script>alert(1)</script>",
    b"<img src=x onerror=alert(1)>", b"javascript:alert(1)", b"a&amp;b \"c\" 'd'",
    b"$(touch pwned); `touch pwned` \\' *", b"--all", b"line\ntouch pwned", "right\u202eto left".encode(),
    b"binary\x00\xff", b"%2e%2e?a=b#c+d", b"long" + b"k" * 9_995 + b"1", b"long" + b"k" * 9_995 + b"2",
)


@contextlib.contextmanager
def programs() -> Iterator[list[subprocess.Popen[bytes]]]:
    """Ends the programs that are added to the list."""
    started: list[subprocess.Popen[bytes]] = []
    try:
        yield started
    finally:
        for process in started:
            process.terminate()
        for process in started:
            process.wait()


def background(cluster: Cluster, *words: str) -> subprocess.Popen[bytes]:
    return subprocess.Popen(cluster.command(*words, user=None), cwd=cluster.directory, stdin=subprocess.DEVNULL,
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def fill(cluster: Cluster, started: list[subprocess.Popen[bytes]]) -> None:
    """Gives every page something to show."""
    def run(*words: str) -> str:
        return cluster.run(*words, user=None)

    etcd, s3 = (",".join(f"{cluster.host(it)}:{port}" for it in cluster.members) for port in (CLIENT_PORT, S3_PORT))
    for load in (f"{etcd} --workload=puts --rate=20", f"{s3} --protocol=s3 --workload=inserts --rate=2 --objects=1"):
        started.append(subprocess.Popen([cluster.synod, "bench", "--seconds=900", "--endpoints", *load.split()],
                                        env=settings(cluster, "n1"), stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL))
    for replicas in range(1, 4):
        run("put", "config/web", f'{{\n  "replicas": {replicas}\n}}')
    run("put", "config/database/url", "postgres://10.0.0.7/orders")
    for _ in range(3):
        started.append(background(cluster, "lock", "nightly-report"))
    for port in (9001, 9002):
        started.append(background(cluster, "service", "register", "--at-once", "web", f"{cluster.host('n1')}:{port}"))
    started.append(background(cluster, "proxy", "web", f"--listen={cluster.host('n1')}:9000"))
    (cluster.directory / "notes.txt").write_text("The first line.\nThe second line.\n")
    run("files", "put", "notes.txt", f"{BUCKET}/documents/notes.txt")
    run("keyspace", "create", "orders", f"--port={TEAM_PORT}", "--quota=1GiB")
    run("user", "add", APP[0], "--new-password-file=root-password")
    run("role", "add", "app")
    run("role", "grant-permission", "app", "read", "--prefix", "app/")
    run("user", "grant-role", APP[0], "app")
    run("backup", "create", "backups")
    cluster.attempt("sql", "COPY (SELECT 1 AS one) TO 's3://files/one/' STORED AS CSV", user=None)
    zookeeper = library("kazoo.client").KazooClient(hosts=f"{cluster.host('n1')}:{ZOOKEEPER_PORT}")
    zookeeper.start()
    zookeeper.create("/brokers/first", b"10.0.0.8:9092", makepath=True)
    zookeeper.stop()
    zookeeper.close()


@pytest.mark.timeout(1500)
def test_pages(run: Run) -> None:
    """Every page shows what the cluster has, passes axe-core, fits a phone, and has commands that run.

    All pages are also opened with a member down, and without a majority.
    """
    with (streams_nodes(run, SAGAS_ON_LOOPBACK) as cluster, programs() as started,
          browser(cluster, run.scale) as tab, Service().running() as service):
        for name in cluster.members:
            cluster.launch(name, cluster.synod, f"--listen-zookeeper-urls=http://{cluster.host(name)}:{ZOOKEEPER_PORT}",
                           f"--listen-dynamodb-urls=http://{cluster.host(name)}:{DYNAMODB_PORT}")
        cluster.await_ready(*cluster.members)
        cluster.await_files()
        fill(cluster, started)
        fill_streams(cluster)
        addresses: dict[str, str] = {}

        def visit(name: str, path: str, links: tuple[str, ...], *texts: str, status: int = 200) -> None:
            def is_shown() -> None:
                tab.open(path, status=status)
                for link in links:
                    tab.follow(link)
                tab.shows(*texts)

            eventually(is_shown)
            addresses[name] = tab.page.url
            tab.check(PICTURES / name)
            expect(status != 200 or tab.commands() != [], f"{name} has no command")
            tab.check_commands()

        visit("keys", "/console/keys", ("config/",), "database/", '"replicas": 3')
        visit("key", "/console/keys", ("config/", "web"), '"replicas": 3', '"replicas": 1')
        visit("znodes", "/console/znodes", ("brokers/",), "10.0.0.8:9092")
        visit("znode", "/console/znodes", ("brokers",), "persistent", "Children")
        visit("leases", "/console/leases", (), "nightly-report/", "web/")
        visit("lease", "/console/leases", (tab.column("leases")[0],), "Time left")
        visit("locks", "/console/locks", (), "nightly-report\texclusive\t1\t2")
        printed = tab.run(tab.commands()[0]).stdout.decode()
        visit("lock", "/console/locks", ("nightly-report",), "holds", "waits")
        expect([line.split("\t")[-1] for line in printed.splitlines()] == tab.column("lock", 5), f"claims: {printed}")
        visit("services", "/console/services", (), ":9001", ":9002", ":9000")
        expect(tab.run(tab.commands()[0]).stdout.count(b"web\t") == 2, "the command lists other servers")
        cluster.gateway("n1").request("PUT", "empty").expect(200, "creating a bucket")
        visit("buckets", "/console/files", (), BUCKET, "empty", "accepts")
        expect(tab.column("buckets")[-1] == "empty", f"the smallest bucket is not the last: {tab.column('buckets')}")
        visit("disks", "/console/files", (), "chunks\tin use")
        visit("files", "/console/files", (BUCKET, "documents/"), "notes.txt")
        visit("file", "/console/files", (BUCKET, "documents/", "notes.txt"), "The second line.")
        visit("topics", "/console/topics", (), "orders\t10\t55")
        visit("topic", "/console/topics", ("orders",), "retention.ms\t123456789", "produced per second")
        visit("messages", "/console/topics", ("orders", "9"), "0 to 9", "value\t5 bytes")
        visit("message", "/console/topics", ("orders", "9", "3"), "Text, 5 bytes.", "It has no headers.")
        visit("consumer-groups", "/console/consumer-groups", (), "billing\tEmpty\t0\t45\torders")
        visit("consumer-group", "/console/consumer-groups", ("billing",), "Lag in messages", "--dry-run")
        expect(tab.column("positions", 5) == [str(it) for it in range(1, 10)], "the page shows other lags")
        expect(tab.run(tab.commands()[0]).stdout.startswith(b"Empty, lag 45\n"), "the command shows another group")
        dynamo(cluster).create("carts", "id:S", indexes={"by-owner": ("<b>owner:S",)})
        dynamo(cluster).put_all("carts", [item(id=str(it)) for it in range(40)])
        cluster.run("table", "split", "carts", user=None)
        visit("tables", "/console/tables", (), "carts\tid (S)\t40")
        visit("table", "/console/tables", ("carts",), "50.0%", "by-owner\tglobal\t<b>owner (S)")
        api, gid = Coordinator(base_url(cluster, "n1")), "--order <i>$(44)"
        api.expect(200, "submit", saga(gid, service.url, "ok", "fail"))
        api.expect(409, "submit", saga("order-45", service.url, "ok", "refuse", wait_result=True))
        visit("sagas", "/console/sagas", (), gid, "action 02", "HTTP 500 <b>")
        visit("saga", "/console/sagas", (gid,), "HTTP 500 <b>", "compensate")
        expect(tab.run(tab.commands()[0]).stdout.startswith(b"submitted\n"), "the command shows another saga")
        visit("sagas-finished", "/console/sagas", ("The finished ones",), "step 02 was refused")
        cluster.run("saga", "stop", "--", gid, user=None)
        has_engine = cluster.attempt("job", "list", user=None).returncode == 0
        visit("jobs", "/console/jobs", (), "copy\tsucceeded" if has_engine else "synod-compute")
        visit("key-spaces", "/console/key-spaces", (), "orders\tok", "of 1.0 GiB")
        visit("users", "/console/users", (), "read the keys that begin with “app/”")
        visit("backups", "/console/backups", (), str(cluster.directory))
        visit("doctor", "/console/doctor", (), "Observed members")
        visit("doctor-hour", "/console/doctor", ("The last hour",), "Observed members", "doctor --since=1h")
        visit("clients", "/console/clients", ("The last minute",), "top --by=object --since=1m")
        expect({"etcd", "s3"} <= set(tab.column("clients", 3)) & set(tab.column("connected", 2)), "a load is missing")
        expect("bucket" in tab.column("objects", 2), f"no bucket is among the objects: {tab.text('#objects')}")
        visit("slow", "/console/slow", (), "etcd ")
        visit("not-found", "/no/such/page", (), "Go to the overview", status=404)
        # The disk is the host's.
        is_nearly_full = cluster.findings("disk-nearly-full", user=None)
        visit("history", "/console/history", (), "Findings that lasted")
        visit("overview", "/", (), "leader", "orders", "Latency, p99", "etcd", "s3")
        await_verdict(tab, "% full, with" if is_nearly_full else IS_WELL)
        expect_resources(tab)

        for name, trouble in (("n3", "member-down"), ("n2", "no-majority")):
            cluster.kill(name)
            tab.page.goto(addresses["overview"])
            await_verdict(tab, name)
            expect(re.search(r"group \d", tab.text("#events tbody")) is None, f"an id in {tab.text('#events')}")
            for page, address in addresses.items():
                tab.page.goto(address)
                if page.startswith("doctor"):
                    tab.page.locator("#doctor tbody tr", has_text=name).first.wait_for(timeout=TIMEOUT_SECONDS * 1000)
                    tab.check()
                tab.photograph(PICTURES / trouble / page)
    run.say(f"`--scale 1` writes screenshots to {PICTURES}")


def expect_resources(tab: Tab) -> None:
    """The overview and its command show the CPU time of each member, and its disk by service."""
    eventually(lambda: expect([it[-5:] for it in tab.column("machines", 2)] == ["cores"] * 3, tab.text("#machines")))
    services = ["files", "key spaces", "keys", "log", "sagas", "streams", "tables"]
    assert tab.page.locator("#disks th").all_inner_texts() == ["Member", "Total", *map(str.capitalize, services)]
    for member in json.loads(tab.run(tab.commands("#disks")[0]).stdout)["members"]:
        assert sorted(member["report"]["disk_bytes_by_service"]) == services
        metrics = fetch(f"{tab.origin(member['name'])}/metrics").decode()
        later_ms = 1000 * float(re.findall(r"^process_cpu_seconds_total (.*)", metrics, re.MULTILINE)[0])
        assert later_ms / 2 < member["report"]["cpu_milliseconds"] < later_ms + 100


def test_names(run: Run) -> None:
    """Names with markup, quotes, control characters or 10,000 characters stay text, also in copied commands."""
    with run.cluster() as cluster, browser(cluster, run.scale) as tab:
        for number, name in enumerate(NAMES):
            for key in (name, b"below/" + name + b"/key"):
                cluster.run("--hex", "put", key.hex(), f"<b>value {number}</b>".encode().hex())
        tab.open("/console/keys")
        tab.shows("<script>\t", "<img src=x onerror=alert(1)>", "… (10,000 bytes)",
                  r"right\u{202e}to left", r"binary\u{0}\xff")
        tab.check(PICTURES / "names")
        values = set()
        links = "#keys tbody td:first-child a"
        waiting = tab.page.locator(links).evaluate_all("links => links.map(it => it.getAttribute('href'))")
        while waiting:
            path = waiting.pop()
            expect(path.startswith("/console/key"), f"a link leads to {path}")
            tab.open(path)
            expect(tab.page.locator("main :is(script, img, b)").count() == 0, f"markup on {path[:200]}")
            if tab.page.locator("#value").count() == 0:
                waiting += tab.page.locator(links).evaluate_all("links => links.map(it => it.getAttribute('href'))")
                continue
            tab.page.locator("#value").get_by_role("button", name="Copy").click()
            tab.page.get_by_role("button", name="Copied").wait_for()
            # Without TLS, only a page on 127.0.0.0/8 may read the clipboard.
            ended = tab.run(tab.page.evaluate("navigator.clipboard.readText()"))
            expect(ended.stdout.decode().strip() == tab.text("pre").strip(), f"the command of {path[:200]}: {ended}")
            expect(not any((cluster.directory / "empty").iterdir()), f"the command of {path[:200]} ran a name")
            values.add((path.count("below/"), tab.text("pre")))
            if len(tab.text("#key dd")) == 10_000:
                tab.check(PICTURES / "long-key")
        expect(len(values) == 2 * len(NAMES), f"only these keys were reached: {values}")
        expect(not tab.faults, f"{tab.faults}")

        (cluster.directory / "large").write_bytes(Content("large", run.scaled(100) * MIB).whole())
        cluster.run("files", "put", "large", f"{BUCKET}/<i>$(large)")
        tab.open("/console/files")
        tab.follow(BUCKET)
        tab.follow("<i>$(large)")
        tab.shows(f"Binary data, {run.scaled(100)}.0 MiB. These are the first 256 bytes")
        tab.check(PICTURES / "large-file")
        tab.run(tab.commands("#content")[0]).check_returncode()
        fetched = (cluster.directory / "empty" / "download").read_bytes()
        expect(fetched == (cluster.directory / "large").read_bytes(), "the command fetches something else")


def test_keyboard(run: Run) -> None:
    """Tables are searched, sorted and paged by keyboard, and an update keeps the user's place."""
    with run.cluster() as cluster, browser(cluster, run.scale) as tab:
        for first in (0, 100):
            cluster.run("txn", *(f"--then=put k/{it:03} {'v' * (it % 7 * 500 + 1)}" for it in range(first, first + 75)))

        def press_on(label: str, key: str) -> None:
            focused = "(it => it.ariaLabel ?? it.labels?.[0]?.innerText ?? it.innerText)(document.activeElement)"
            for _ in range(400):
                if tab.page.evaluate(focused).startswith(label):
                    tab.page.keyboard.press(key)
                    return
                tab.page.keyboard.press("Tab")
            expect(False, f"the keyboard does not reach {label}")

        tab.open("/console/keys")
        press_on("Keys that begin with", "k")
        with tab.page.expect_navigation():
            tab.page.keyboard.type("/\n")
        first_page = tab.column("keys")
        press_on("Size", "Enter")
        tab.page.keyboard.press("Enter")
        sizes = list(dict.fromkeys(tab.column("keys", 3)))
        expect(sizes[0] == "2.9 KiB" and sizes[-2:] == ["501 bytes", "1 byte"], f"sorted by size: {sizes}")
        press_on("Filter", "7")
        expect(sorted(tab.column("keys")) == [it for it in first_page if "7" in it], f"filtered: {tab.column('keys')}")
        with tab.page.expect_navigation():
            press_on("Next page", "Enter")
        expect(first_page + tab.column("keys") == [f"{it:03}" for it in range(175) if it % 100 < 75], "pages differ")

        tab.open("/")
        press_on("Filter the rows of Members", "n")
        tab.page.keyboard.type("2")
        before = tab.text("#members tbody")
        eventually(lambda: expect(tab.text("#members tbody") != before, "the overview is not updated"))
        tab.page.keyboard.type("x")
        expect(tab.page.get_by_label("Filter the rows of Members").input_value() == "n2x", "an update took the focus")
        press_on("Pause updates", "Enter")
        tab.check()


def leader(tab: Tab) -> str:
    return tab.column("members")[tab.column("members", 4).index("leader")]


# On a busy host, doctor rightly warns of starved processes and slow disks.
IS_WELL = "is well|All members work"


def await_verdict(tab: Tab, pattern: str) -> None:
    tab.page.locator("#verdict", has_text=re.compile(pattern)).wait_for()


@pytest.mark.alone
def test_failures(run: Run) -> None:
    """An open overview reports a killed leader within 3 s, a paused member, a lost majority, and its member's end."""
    with run.cluster() as cluster, browser(cluster, run.scale) as tab:
        cluster.run("put", "key", "value")
        times = []
        for _ in range(run.scaled(5)):
            tab.open("/")
            await_verdict(tab, IS_WELL)
            killed = leader(tab)
            watching, third = (it for it in cluster.members if it != killed)
            tab.open("/", watching)
            await_verdict(tab, IS_WELL)
            began = time.monotonic()
            cluster.kill(killed)
            await_verdict(tab, killed)
            times.append(time.monotonic() - began)
            await_verdict(tab, f"{killed}.* Since 20")
            tab.page.locator("#members tr", has_text=re.compile(f"{killed}.*last known state")).wait_for()
            expect(killed in tab.column("machines"), "the last known disk and memory are missing")
            expect(tab.commands("#verdict") != [], "the first line has no command")
            if len(times) == 1:
                tab.check(PICTURES / "member-down")
            cluster.start(killed)
        run.say(f"a killed leader was shown after {', '.join(f'{it:.1f}' for it in times)} s")
        expect(max(times) <= NOTICED_WITHIN, "that is too late")

        await_verdict(tab, IS_WELL)
        cluster.processes[third].send_signal(signal.SIGSTOP)
        await_verdict(tab, third)
        cluster.kill(third, killed)
        await_verdict(tab, "majority")
        tab.open("/console/keys", watching)
        tab.shows("may be outdated", "value")
        tab.open("/", watching)
        tab.shows("majority", "What the cluster has noticed")
        tab.check(PICTURES / "no-majority")
        cluster.kill(watching)
        tab.page.get_by_text("This member has not answered since").wait_for()
        cluster.start(*cluster.members)
        await_verdict(tab, IS_WELL)
        expect("has not answered" not in tab.text("#silent"), "the page does not notice that its member is back")


def test_logins(run: Run) -> None:
    """With TLS and five nodes, a user sees what it may, and an expired login leads back to the same page."""
    with run.cluster(size=5, has_tls=True) as cluster, browser(cluster, run.scale) as tab:
        for key in ("app/colour", "secret/plan"):
            cluster.run("put", key, f"value of {key}")
        cluster.run("keyspace", "create", "orders", f"--port={TEAM_PORT}")
        eventually(lambda: cluster.run("put", "order", "of the team", port=TEAM_PORT))
        (cluster.directory / "password").write_text(APP[1])
        cluster.run("user", "add", APP[0], "--new-password-file=password")
        cluster.run("role", "add", "app")
        cluster.run("role", "grant-permission", "app", "read", "--prefix", "app/")
        cluster.run("role", "grant-permission", "app", "read", f"--files={BUCKET}/app/")
        cluster.run("files", "put", "password", f"{BUCKET}/app/file")
        cluster.run("user", "grant-role", APP[0], "app")
        cluster.enable_authentication()

        eventually(lambda: tab.open("/console/keys?prefix=app/", "n4", 401))
        tab.check(PICTURES / "login")
        tab.log_in((APP[0], "wrong"))
        tab.shows("The name or the password is wrong.")
        tab.log_in(APP)
        tab.shows("value of app/colour")
        tab.check_commands(APP[1])
        menu = tab.page.locator("header nav a").evaluate_all("links => links.map(it => it.pathname)")
        for path in menu:
            tab.open(path, "n4", 403 if path.endswith(("doctor", "history", "slow", "backups")) else 200)
            expect("secret" not in tab.text() and "root" not in tab.text(), f"{path} shows {tab.text()}")
            tab.check_commands(APP[1])
        tab.open("/console/files", "n4")
        for link in (BUCKET, "app/", "file"):
            tab.follow(link)
        tab.open("/console/key?key=secret/plan", "n4", 403)
        audit = cluster.directory / "n4" / "audit.log"
        eventually(lambda: expect("console/Key" in audit.read_text(), "the refusal is not in the audit log"))

        tab.open("/console/key?key=app/colour", "n4")
        cluster.run("user", "passwd", APP[0], "--new-password-file=password")
        eventually(lambda: tab.open("/console/key?key=app/colour", "n4", 401))
        tab.shows("Your login has expired.")
        tab.log_in(APP)
        tab.shows("value of app/colour")
        tab.open("/", "n4")
        cluster.run("user", "delete", APP[0])
        tab.page.get_by_text("Your login has expired.").wait_for()
        tab.log_in(ROOT_USER)
        for path in menu:
            tab.open(path, "n4")
            tab.check_commands(ROOT_USER[1])
        tab.check(PICTURES / "logged-in")

        tab.open("/", "n4", port=TEAM_PORT)
        tab.shows("of the team")
        tab.open("/", "n4")
        with tab.page.expect_navigation():
            tab.page.get_by_role("button", name="Log out").click()
        tab.open("/", "n4", 401)

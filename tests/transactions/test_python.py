"""The Python package: its installation, the guide's order service, retries, logins and failover."""

import concurrent.futures
import contextlib
import http.server
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator

import pytest

from synod import (
    AlreadyCommitted,
    Client,
    Commit,
    ConditionFailed,
    Message,
    Refused,
    Transaction,
    Unavailable,
    Unknown,
    consume,
)
from tests.files.buckets import Bucket
from tests.harness.checks import in_parallel, wait_for
from tests.harness.cluster import ROOT_USER, Cluster
from tests.harness.installs import run_outside
from tests.harness.paths import ROOT
from tests.harness.processes import Command, started
from tests.harness.run import Run
from tests.sagas.api import send
from tests.streams.installs import library, python
from tests.transactions.topics import ALL_PORTS, add_user, client, expect_refusal


def increment(txn: Transaction) -> int:
    txn.put("n", str(int(txn.get("n") or 0) + 1))
    return int(txn.get("n") or 0)


@contextlib.contextmanager
def lossy(cluster: Cluster, losses: list[str], after_each: Callable[[], object] = lambda: None) -> Iterator[Client]:
    """A client whose next commits lose their `request` or their `response`. `after_each` runs before each response."""
    class Relay(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            loss = losses.pop(0) if losses and self.path.endswith("commit") else None
            if loss != "request":
                status, text = send(f"http://{cluster.addresses()[0]}{self.path}", body, {}, None)
            after_each()
            if not loss:
                self.wfile.write(f"HTTP/1.0 {status} -\r\n\r\n{text}".encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Relay) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield Client(f"127.0.0.1:{server.server_port}")
        server.shutdown()


@pytest.mark.smoke
def test_the_order_service_of_the_guide(run: Run) -> None:
    guide, examples = (ROOT / "docs/guides/python.md").read_text(), ROOT / "docs/examples/orders"
    assert all((examples / name).read_text() in guide for name in ("service.py", "count.py"))
    assert len((examples / "service.py").read_text().splitlines()) <= 30
    package = shutil.copytree(ROOT / "sdk/python", run.directory / "package")
    run_outside([sys.executable, "-m", "pip", "install", "--quiet", "--target", run.directory / "site", package])
    assert (run.directory / "site/synod/py.typed").exists()
    with run.cluster(ports=ALL_PORTS, size=1, has_tls=True) as cluster:
        cluster.enable_authentication()
        cluster.run("topic", "create", "orders")
        cluster.run("put", "stock/bolt", "1")
        shop = Bucket(cluster.gateway("n1"), "shop").create()
        for order in (0, 42, 43):
            shop.put(f"new/{order}.pdf", b"invoice")
        variables = {"PYTHONPATH": str(run.directory / "site"), "SYNOD_ENDPOINTS": cluster.addresses()[0],
                     "SYNOD_USER": ":".join(ROOT_USER), "SYNOD_CACERT": str(cluster.directory / "ca.pem")}
        with subprocess.Popen([sys.executable, examples / "service.py"], env=os.environ | variables) as service:
            try:
                wait_for("the service listens", lambda: send("http://127.0.0.1:8000/0/nut", {}, {}, None)[0] == 409)
                paths = ("41/bolt", "42/bolt", "42/bolt", "42/nut", "43/bolt")
                statuses = [send(f"http://127.0.0.1:8000/{path}", {}, {}, None)[0] for path in paths]
            finally:
                service.kill()
        assert statuses == [400, 201, 200, 400, 409]
        assert cluster.run("consume", "orders", "--to-end") == "bolt\n"
        assert cluster.run("txn", "--outcome=order-42") == "committed\n"


@pytest.mark.smoke
def test_unknown_outcomes(run: Run) -> None:
    losses: list[str] = []
    with run.etcd_cluster(size=1) as cluster, lossy(cluster, losses) as synod:
        losses += ["request", "response"]
        assert synod.run(increment, id="a") == 1 and synod.outcome("a")
        with pytest.raises(AlreadyCommitted):
            synod.run(increment, id="a")
        losses += ["request", "response"]
        assert synod.commit(Commit().if_value("n", "1").put("n", "2"), id="b").is_repeated
        losses += ["response"]
        with pytest.raises(Unknown):
            synod.run(increment)
        assert not synod.outcome("c")
        with pytest.raises(ConditionFailed, match="aborted"):
            synod.run(increment, id="c")
        with pytest.raises(ConditionFailed, match="'n'"):
            synod.run(lambda txn: txn.if_absent("n").put("n", txn.get("other") or ""))
        with pytest.raises(ZeroDivisionError):
            synod.run(lambda txn: increment(txn) / 0)
        with pytest.raises(Refused, match="another commit"):
            synod.commit(Commit().put("n", "9"), id="b")
        assert synod.get("n") == b"3"


def test_an_id_belongs_to_one_fingerprint(run: Run) -> None:
    losses = ["response"]
    with run.etcd_cluster(size=1) as cluster, lossy(cluster, losses) as synod:
        assert synod.run(increment, id="a", fingerprint="1 bolt") == 1 and synod.outcome("a")
        for fingerprint in (b"1 bolt", None):
            with pytest.raises(AlreadyCommitted):
                synod.run(increment, id="a", fingerprint=fingerprint)
        for fingerprint in (b"2 bolts", b""):
            with pytest.raises(Refused, match="another fingerprint"):
                synod.run(increment, id="a", fingerprint=fingerprint)
        with pytest.raises(ValueError, match="belongs to an id"):
            synod.run(increment, fingerprint="1 bolt")
        assert synod.get("n") == b"1"


def test_the_pages_of_a_prefix_show_one_moment(run: Run) -> None:
    keys = [f"p/{number:04}".encode() for number in range(1100)]
    compacts_once = threading.Event()
    with run.etcd_cluster(size=1) as cluster, client(cluster) as synod:
        for first in range(0, len(keys), 100):
            synod.run(lambda txn: [txn.put(key, "0") for key in keys[first:first + 100]])
        synod.commit(Commit().put("p0", "").put(b"p\xff\xff", "").put("q", ""))
        assert list(synod.read_prefix(b"p\xff")) == [b"p\xff\xff"] and synod.read_prefix("none") == {}

        def change_both_ends() -> None:
            revision = synod.commit(Commit().increment(keys[0]).increment(keys[-1])).revision
            if compacts_once.is_set():
                compacts_once.clear()
                send(f"http://{cluster.addresses()[0]}/v3/kv/compaction", {"revision": revision}, {}, None)

        with lossy(cluster, [], change_both_ends) as disturbed:
            found = disturbed.read_prefix("p/")
            assert list(found) == keys and found[keys[0]].value == found[keys[-1]].value == b"0"
            # The read begins again, after four requests in all.
            compacts_once.set()
            found = disturbed.read_prefix("p/")
            assert list(found) == keys and found[keys[0]].value == found[keys[-1]].value == b"4"


def test_a_consumer_processes_each_message_once(run: Run) -> None:
    library("confluent_kafka")
    losses, stop = ["response", "request", "", "response"], threading.Event()

    def take(txn: Transaction, message: Message) -> None:
        txn.increment("stock", -1, minimum=0)
        txn.put("taken", (txn.get("taken") or b"") + (message.value or b""))
        if message.headers == [("last", b"yes")]:
            stop.set()

    with run.cluster(ports=("kafka",), size=1) as cluster, lossy(cluster, losses) as synod:
        cluster.run("topic", "create", "orders", "--partitions=1")
        orders = Commit().increment("stock", 4)
        for value in "abcdef":
            orders.produce("orders", value, headers={"last": "yes"} if value == "f" else None)
        client(cluster).commit(orders)
        settings = {"bootstrap.servers": cluster.brokers(), "group.id": "takers"}

        with pytest.raises(ConditionFailed, match="'stock'"):
            consume(synod, "orders", take, settings, stop=stop)
        assert synod.get("taken") == b"abcd" and not losses
        synod.commit(Commit().increment("stock", 2))
        consume(synod, ["orders"], take, settings, stop=stop)
        assert (synod.get("taken"), synod.get("stock")) == (b"abcdef", b"0")
        with pytest.raises(ValueError, match="enable.auto.commit"):
            consume(synod, "orders", take, {**settings, "enable.auto.commit": "true"})

        cluster.enable_authentication()
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "root"}
        with pytest.raises(Refused, match="cannot log in.*wrong user or password"):
            consume(synod, "orders", take, {**settings, **login, "sasl.password": "wrong"})


@pytest.mark.parametrize(("subscription", "protocol"), [("orders", "classic"), ("^ord.*", "consumer")])
def test_a_consumer_reads_all_of_a_recreated_topic(run: Run, subscription: str, protocol: str) -> None:
    """Once while it is busy with an old message, and once while it is idle and the new topic has the same length."""
    library("confluent_kafka")
    is_busy, may_finish, stop = threading.Event(), threading.Event(), threading.Event()

    def count(txn: Transaction, message: Message) -> None:
        if message.value == b"first/2":
            is_busy.set()
            may_finish.wait()
        txn.increment(message.value or b"")

    def recreate(name: str) -> None:
        cluster.attempt("topic", "delete", "orders")
        cluster.run("topic", "create", "orders", "--partitions=1")
        cluster.run("produce", "orders", *(f"{name}/{number}" for number in range(5)))

    def counts(name: str) -> list[bytes]:
        return [found.value for found in synod.read_prefix(name).values()]

    with (run.cluster(ports=("kafka",), size=1) as cluster, client(cluster) as synod,
          concurrent.futures.ThreadPoolExecutor() as pool):
        settings = {"bootstrap.servers": cluster.brokers(), "group.id": "counter", "group.protocol": protocol}
        recreate("first")
        consuming = pool.submit(consume, synod, subscription, count, settings, stop=stop)
        try:
            wait_for("the consumer is busy", lambda: is_busy.is_set() or consuming.done())
            for name in ("second", "third"):
                recreate(name)
                may_finish.set()
                wait_for("the last message is counted", lambda: bool(synod.get(f"{name}/4")) or consuming.done())
                assert counts(name) == [b"1"] * 5, consuming.done() and consuming.exception()
        finally:
            stop.set()
            may_finish.set()
        consuming.result()
        assert counts("first") == [b"1"] * 2


def test_an_offset_belongs_to_one_topic_of_its_name(run: Run) -> None:
    with run.cluster(ports=("kafka",), size=1) as cluster, client(cluster) as synod:
        def advance(offset: int, printed_id: str) -> list[str]:
            return ["txn", "--then", f"advance g orders 0 {offset} {offset + 1} --topic-id {printed_id}"]

        cluster.run("topic", "create", "orders")
        old, printed = synod.topic_id("orders"), cluster.read("topic", "describe", "orders")["id"]
        first = Commit().advance("g", "orders", 0, 0, 1, topic_id=old)
        synod.commit(first, id="first")
        cluster.run(*advance(1, printed))
        cluster.run("topic", "delete", "orders")
        cluster.run("topic", "create", "orders")

        with pytest.raises(Refused, match="created again"):
            synod.commit(first)
        assert synod.commit(first, id="first").is_repeated
        expect_refusal(cluster, "created again", *advance(0, printed))
        with pytest.raises(Refused, match="16 bytes"):
            synod.commit(Commit().advance("g", "orders", 0, 0, 1, topic_id=b"short"))
        synod.commit(Commit().advance("g", "orders", 0, 0, 1, topic_id=synod.topic_id("orders")))


def test_a_repeated_commit_is_recognized_before_a_quota_or_limit(run: Run) -> None:
    with run.cluster(ports=("kafka",), size=1) as cluster, client(cluster) as synod:
        cluster.run("topic", "create", "orders")
        order = Commit().produce("orders", "x" * 1000).put("a", "").put("b", "").put("c", "")
        synod.commit(order, id="order")
        cluster.run("topic", "quota", "orders", "100")

        def is_full() -> bool:
            try:
                synod.commit(order)
            except Refused as error:
                return "quota" in str(error)
            return False

        wait_for("the topic is full", is_full)
        assert synod.commit(order, id="order").is_repeated
        cluster.kill("n1")
        cluster.flags.append("--max-txn-ops=2")
        cluster.start("n1")
        with pytest.raises(Refused, match="operations"):
            synod.commit(order, id="another")
        assert synod.commit(order, id="order").is_repeated


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_the_counter_names_a_missing_topic_and_waits_for_it(run: Run, protocol: str) -> None:
    with run.cluster(ports=("kafka",), size=1) as cluster:
        cluster.run("topic", "create", "order")
        log = run.directory / "count.log"
        example = ROOT / "docs/examples/orders/count.py"
        settings = [f"group.protocol={protocol}", "topic.metadata.refresh.interval.ms=500"]
        variables = {"PYTHONPATH": str(ROOT / "sdk/python/src"), "SYNOD_ENDPOINTS": cluster.addresses()[0]}
        command: Command = [python(), "-B", example, cluster.brokers(), *settings]
        with started(command, log, env=os.environ | variables) as counter:
            wait_for("the counter warns", lambda: "did you mean" in log.read_text() or counter.poll() is not None)
            assert re.search("waiting for the topic 'orders'.*did you mean 'order'", log.read_text()), log.read_text()
            cluster.run("topic", "create", "orders")
            client(cluster).commit(Commit().produce("orders", "tea"))
            wait_for("the order is counted", lambda: client(cluster).get("sold/tea") == b"1")


@pytest.mark.smoke
def test_conflicts_logins_and_failover(run: Run) -> None:
    with run.cluster(ports=(), has_tls=True) as cluster:
        synod = client(cluster, user=add_user(cluster, "ann", "readwrite n", "readwrite --prefix synod/commits/"))
        assert sorted(in_parallel(lambda it: synod.run(increment, id=str(it)), range(40), 8)) == list(range(1, 41))
        cluster.enable_authentication()
        with pytest.raises(Refused, match="may not read"):
            synod.get("secret")
        with pytest.raises(Refused, match="authentication failed"):
            client(cluster, user=("ann", "wrong")).get("n")
        with pytest.raises(Refused, match="needs a login"):
            client(cluster, user=None).get("n")
        with pytest.raises(Refused, match="the cluster's CA"):
            client(cluster, tls=ssl.create_default_context()).get("n")
        # Ends her tokens.
        cluster.run("user", "passwd", "ann", "--new-password-file=new-password")
        for count, name in enumerate(cluster.members, 41):
            cluster.kill(name)
            assert synod.run(increment, id=name) == count
            cluster.start(name)
        cluster.kill(*cluster.members)
        with pytest.raises(Unavailable, match="cannot connect"):
            client(cluster, timeout=0.2).commit(Commit().put("n", "0"))

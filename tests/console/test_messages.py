"""The messages of topics in the console, on real nodes in Chromium."""

import datetime
import json

from tests.console.browser import PICTURES, Tab, browser
from tests.harness.checks import eventually, expect
from tests.harness.run import Run
from tests.streams import wire
from tests.streams.clients import Target, produce
from tests.streams.installs import library
from tests.streams.nodes import streams_cluster
from tests.streams.test_compaction import AT_ONCE
from tests.streams.test_rights import add_user
from tests.streams.transactional import Transactional

PAGE = 50
CODECS = ("gzip", "snappy", "lz4", "zstd")
MARKUP = b"<img src=x onerror=alert(1)>"
# Keys and values, and how the list shows them.
HOSTILE = (
    (MARKUP, MARKUP.decode()), (b"</td></tr><script>alert(1)</script>", "</td></tr><script>alert(1)</script>"),
    (b"\x1b[2J\r\n\x00", r"\u{1b}[2J\r\n\u{0}"), (b"\xff\xfe", r"\xff\xfe"), ("a\u202eb".encode(), r"a\u{202e}b"),
    (b"w" * 400_000, "w" * 120 + "… (400,000 bytes)"),
)


def offsets(tab: Tab, query: str, node: str = "n1") -> list[int]:
    eventually(lambda: tab.open(f"/console/messages?topic={query}", node))
    return shown(tab)


def shown(tab: Tab) -> list[int]:
    return [int(it) for it in tab.column("messages")]


def expect_same_in_terminal(tab: Tab) -> None:
    ended = tab.run(tab.commands("#messages")[0])
    printed = [int(line.split()[1]) for line in ended.stdout.splitlines()]
    expect(ended.returncode == 0 and printed == shown(tab), f"the page has {shown(tab)}, and its command {ended}")


def test_search(run: Run) -> None:
    """Each of five members finds messages by offset and time, and shows what a `read_committed` consumer gets."""
    with streams_cluster(run, size=5) as cluster, browser(cluster, run.scale) as tab:
        brokers, began = cluster.brokers(), wire.now_ms() // 1000 * 1000 - 3_600_000
        wire.create_topic(brokers, "orders", 2)
        with wire.leader(brokers, "orders", 1) as leader:
            for first in range(0, 120, 40):
                numbers = range(first, first + 40)
                records = wire.batch([b"order %d" % it for it in numbers], [began + 1000 * it for it in numbers])
                assert leader.produce("orders", records, 1) == (0, first)
        # Only three of them have a replica.
        for node in cluster.members:
            assert offsets(tab, "orders&partition=1", node) == list(range(120 - PAGE, 120))
            assert tab.column("messages", 4)[-1] == "order 119"
        expect_same_in_terminal(tab)
        for link, first in (("Earlier", 20), ("Earlier", 0), ("Later", 50), ("Later", 100), ("Oldest", 0)):
            tab.follow(link)
            assert shown(tab) == list(range(first, min(first + PAGE, 120)))
        time = datetime.datetime.fromtimestamp(began / 1000 + 45, datetime.UTC).strftime("%Y-%m-%d %H:%M:%S")
        for typed, found in (("77", [77]), (time, [45]), ("2h", [0]), ("1m", []), ("999", []), ("<b>soon", [])):
            tab.page.get_by_label("From an offset or a time").fill(typed)
            with tab.page.expect_navigation():
                tab.page.keyboard.press("Enter")
            assert shown(tab)[:1] == found, typed
        tab.shows("neither an offset nor a time")
        assert offsets(tab, "orders") == []
        for path in ("messages?topic=none", "messages?topic=orders&partition=2", "message?topic=orders&offset=0"):
            tab.open(f"/console/{path}", status=404)

        wire.create_topic(brokers, "packed")
        for codec in CODECS:
            produce("kcat", Target(brokers, cluster.directory), "packed", [f"{codec}:{'ab' * 50}"] * 10, codec)
        assert offsets(tab, "packed") == list(range(40))
        assert tab.column("messages", 3)[::10] == list(CODECS) and set(tab.column("messages", 4)) == {"ab" * 50}

        wire.create_topic(brokers, "ledger")
        one, other = Transactional(brokers, "one"), Transactional(brokers, "other")
        # Offsets 0 and 2 are aborted, 3 and 4 are the markers, and 5 stays open.
        steps = [one.write("ledger"), other.write("ledger"), one.write("ledger"), one.end(False), other.end(True)]
        assert [*steps, one.write("ledger")] == [0] * 6
        for query in ("ledger", "ledger&from=0"):
            eventually(lambda: expect(offsets(tab, query) == [1], f"{query} shows {shown(tab)}"))
        expect_same_in_terminal(tab)
        tab.follow("Later")
        tab.shows("An open transaction holds back")
        assert one.end(True) == 0
        eventually(lambda: expect(len(offsets(tab, "ledger")) == 2, f"the commit is not shown: {shown(tab)}"))

        wire.create_topic(brokers, "latest", settings=AT_ONCE)
        lines = ["first:kept", *(f"often:{it}" for it in range(300))]
        produce("kcat", Target(brokers, cluster.directory), "latest", lines)
        eventually(lambda: expect(offsets(tab, "latest") == [0, 300], f"after compaction: {shown(tab)}"))
        expect_same_in_terminal(tab)
        assert offsets(tab, "latest&from=1") == [300]
        tab.open("/console/message?topic=latest&offset=1", status=404)


def test_contents(run: Run) -> None:
    """Keys, values, headers and names of groups stay text, and only a user who may read a topic sees its messages."""
    with streams_cluster(run, size=1) as cluster, browser(cluster, run.scale) as tab:
        for topic in ("odd", "secret"):
            wire.create_topic(cluster.brokers(), topic)
        producer = library("confluent_kafka").Producer({"bootstrap.servers": cluster.brokers()})
        for content, _ in HOSTILE:
            producer.produce("odd", content, content, headers=[(MARKUP.decode(), content[:1000])])
        producer.produce("odd", None, b"tombstone")
        producer.produce("secret", b"the plan")
        assert producer.flush(60) == 0
        group = f"--{MARKUP.decode()} $(touch pwned) '" + "g" * 1500
        with wire.coordinator(cluster.brokers(), group) as coordinator:
            assert coordinator.commit(group, "odd", 2) == 0

        def expect_text() -> None:
            expect(tab.page.locator("main :is(script, img)").count() == 0, f"markup on {tab.page.url[:200]}")

        offsets(tab, "odd")
        texts = [text for _, text in HOSTILE]
        assert (tab.column("messages", 3), tab.column("messages", 4)) == ([*texts, "tombstone"], [*texts, "none"])
        expect_text()
        tab.check(PICTURES / "odd-messages")
        for offset, (content, _) in enumerate(HOSTILE):
            tab.open(f"/console/message?topic=odd&offset={offset}")
            expect_text()
            assert tab.column("headers") == [MARKUP.decode()]
            assert tab.run(tab.commands("#value")[0]).stdout == content + b"\n"
        tab.shows("Text, 390.6 KiB. These are the first 16.0 KiB")
        tab.check(PICTURES / "odd-message")
        tab.open("/console/consumer-groups")
        with tab.page.expect_navigation():
            tab.page.locator("#consumer-groups tbody a").click()
        expect_text()
        tab.check(PICTURES / "odd-consumer-group")
        ended = tab.run(tab.commands("#reset")[0].replace("--dry-run", "--output=json"))
        assert json.loads(ended.stdout) == [{"topic": "odd", "partition": 0, "old_offset": 2, "new_offset": 0}]
        expect(not any((cluster.directory / "empty").iterdir()), "the command ran a name")

        user = ("app", "password")
        add_user(cluster, user, "read --topic=odd", "write --topic=secret")
        cluster.enable_authentication()
        eventually(lambda: tab.open("/console/messages?topic=odd", status=401))
        tab.log_in(user)
        tab.shows("tombstone")
        for path in ("messages?topic=secret", "message?topic=secret&offset=0", "messages?topic=none"):
            tab.open(f"/console/{path}", status=403)
        tab.open("/console/topic?name=secret")
        assert "Show the messages" not in tab.text()

"""Compares every four-letter word and every admin command of Synod with a real ZooKeeper's, in form and values. What
differs between two real servers, such as times and ids, only has to have the same form."""

import contextlib
import dataclasses
import http.client
import json
import re
import socket
import struct
import time
from collections.abc import Iterator
from typing import Any

from tests.harness.checks import Fatal

WORDS = "ruok isro srvr stat mntr conf envi cons dump wchs wchc wchp dirs hash gtmk what".split()
# Each is followed by the words that show what it has reset.
RESETS = "crst cons srvr srst srvr".split()
# They need ZooKeeper's own login. Synod has `synod backup`.
OTHER_COMMANDS = {"snapshot", "restore"}
# Synod has no Java and a different log. Only names that it has are compared, and the gauges below.
PARTIAL = {"mntr", "monitor", "envi", "environment", "system_properties"}
GAUGES = """version server_state peer_state avg_latency max_latency min_latency packets_received packets_sent
    num_alive_connections outstanding_requests znode_count watch_count ephemerals_count approximate_data_size
    open_file_descriptor_count max_file_descriptor_count global_sessions local_sessions uptime quorum_size learners
    synced_followers synced_observers pending_syncs leader_uptime last_proposal_size last_client_response_size
    auth_failed_count""".split()
# Fields whose values are not compared. ZooKeeper counts each piece of a long text as a packet that it has sent.
VARYING = re.compile(
    r"latency|packets_sent|uptime|descriptor|dir|port$|zxid|time(stamp)?$|established|session_id$|address|host\.name"
    r"|zab_")
# The same for an ensemble, since the real one has a single member, and a znode that lists it.
VARYING_IN_ENSEMBLE = re.compile(r"learners|followers|quorum_size|proposal|data_size|_id$|myid|_ip$")
# Parts of texts that vary, and what stands for them.
PLACEHOLDERS = [
    (r"3\.9\.6-[0-9a-z]+,", "3.9.6-BUILD,"),
    (r"/127\.0\.0\.1:\d+", "/ADDRESS"),
    (r"0x[0-9a-f]{9,15}\b|0x[0-7][0-9a-f]{15}\b|(?<=zxid=)0x[0-9a-f]{1,8}\b|(?<=Zxid: )0x[0-9a-f]+", "ID"),
    (r"(?<=Latency min/avg/max: )\d+/\d+\.\d{1,4}/\d+$|(?<=last/min/max: )-?\d+/-?\d+/-?\d+$", "N/N/N"),
    (r"(Sent: |est=|lresp=|lat=|Port=|Size=|_size: |serverId=)\d+", r"\1N"),
    (r"Dir=/.*", "Dir=PATH"),
    (r"Sets \(\d+\)", "Sets (N)"),
    (r"^\d+ expire at \w{3} \w{3} \d\d \d\d:\d\d:\d\d \w+ \d{4}:$", "N expire at DATE:"),
    (r"^server\.\d+=127[\d.]+:\d+:\d+:participant$", "SERVER"),
]


@dataclasses.dataclass
class Server:
    """The ports of a server on loopback."""

    port: int
    admin_port: int
    host: str = "127.0.0.1"

    def word(self, letters: bytes, closes: bool = False) -> str:
        with socket.create_connection((self.host, self.port), timeout=30) as line:
            line.sendall(letters)
            if closes:
                line.shutdown(socket.SHUT_WR)
            return b"".join(iter(lambda: line.recv(65536), b"")).decode()

    def get(self, path: str) -> tuple[int, str]:
        with contextlib.closing(http.client.HTTPConnection(self.host, self.admin_port, timeout=30)) as line:
            line.request("GET", path)
            response = line.getresponse()
            return response.status, response.read().decode()

    def wait_for(self, letters: bytes, text: str) -> None:
        deadline = time.monotonic() + 300
        while time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                if text in self.word(letters) and self.get("/commands")[0] == 200:
                    return
            time.sleep(0.1)
        raise Fatal(f"{letters.decode()} on port {self.port} never has {text!r}")


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


@contextlib.contextmanager
def client(server: Server, watches: int) -> Iterator[None]:
    """A session with a znode and a watch of each kind, and so many more watches."""
    with socket.create_connection((server.host, server.port), timeout=30) as line, line.makefile("rb") as responses:
        def ask(frame: bytes) -> None:
            line.sendall(sized(frame))
            responses.read(int.from_bytes(responses.read(4)))

        ask(struct.pack(">iqiq", 0, 0, 40_000, 0) + sized(bytes(16)) + b"\0")
        anyone = struct.pack(">ii", 1, 31) + sized(b"world") + sized(b"anyone")
        requests = [
            (1, b"/a", sized(b"hello") + anyone + struct.pack(">i", 0)),
            (1, b"/e", sized(b"hello") + anyone + struct.pack(">i", 1)),
            (4, b"/a", b"\1"), (8, b"/", b"\1"), (106, b"/p", struct.pack(">i", 0)), (106, b"/r", struct.pack(">i", 1)),
            *((3, b"/%0200d" % number, b"\1") for number in range(watches)),
        ]
        for xid, (operation, path, rest) in enumerate(requests, 1):
            ask(struct.pack(">ii", xid, operation) + sized(path) + rest)
        ask(struct.pack(">ii", -2, 11))
        yield
        ask(struct.pack(">ii", len(requests) + 1, -11))
    server.wait_for(b"srvr", "Connections: 1\n")


def form(text: str) -> list[str]:
    """The lines of a text without what varies. Lists of clients and watches have no order."""
    for pattern, placeholder in PLACEHOLDERS:
        text = re.sub(pattern, placeholder, text, flags=re.MULTILINE)
    lines = text.split("\n")
    listed = {line for line in lines if line.startswith((" /", "\t", "/", "ID", "N expire", "SERVER"))}
    return [line for line in lines if line not in listed] + sorted(listed)


class Comparison:
    """Collects the differences between two servers."""

    def __init__(self, real: Server, ours: Server, is_ensemble: bool = False) -> None:
        self.servers, self.is_ensemble = (real, ours), is_ensemble
        self.differences: list[str] = []

    def expect(self, what: str, real: object, ours: object) -> None:
        if real != ours:
            self.differences.append(f"{what}:\n  ZooKeeper: {real!s:.1500}\n  Synod:     {ours!s:.1500}")

    def shape(self, value: Any, name: str = "") -> Any:
        """A JSON value without what varies."""
        if name == "initial_configuration":
            # The text of a file, or null in an ensemble.
            return None
        if VARYING.search(name) or self.is_ensemble and VARYING_IN_ENSEMBLE.search(name):
            return sorted(value) if isinstance(value, dict) else type(value).__name__
        if name == "current_config":
            return [self.shape(server) for server in value.values() if server["client_address"]]
        if name == "expiry_time_to_session_ids":
            return sum(len(ids) for tick, ids in value.items() if tick.isdigit())
        if isinstance(value, dict):
            return {"ID" if key.isdigit() else key: self.shape(field, key) for key, field in value.items()}
        if isinstance(value, list):
            return sorted((self.shape(item) for item in value), key=str)
        if isinstance(value, str):
            return form(value)
        # Only ids of sessions are so large.
        return "ID" if isinstance(value, int) and value >= 1 << 24 else value

    def fields(self, what: str, name: str, real: dict[str, Any], ours: dict[str, Any]) -> None:
        if name in PARTIAL:
            ours = {key: value for key, value in ours.items() if not key.startswith("synod_")}
            if name == "system_properties":
                # ZooKeeper has these in its environment only.
                ours = {key: value for key, value in ours.items() if key not in ("zookeeper.version", "host.name")}
            real = {key: value for key, value in real.items() if key in ours or key in GAUGES}
        real, ours = self.shape(real), self.shape(ours)
        for key in sorted({*real, *ours}):
            self.expect(f"{what}, {key}", real.get(key, "missing"), ours.get(key, "missing"))

    def word(self, stage: str, word: str) -> None:
        real, ours = (server.word(word.encode()) for server in self.servers)
        if word in PARTIAL and "not currently serving" not in real:
            self.fields(f"{stage}, {word}", word, named_values(real), named_values(ours))
        else:
            self.expect(f"{stage}, {word}", form(real), form(ours))

    def command(self, stage: str, name: str) -> None:
        (status, real), (our_status, ours) = (server.get(f"/commands/{name}") for server in self.servers)
        # Without a leader, ZooKeeper's `monitor` fails with an exception.
        if name not in OTHER_COMMANDS and status != 500:
            self.expect(f"{stage}, status of {name}", status, our_status)
            self.fields(f"{stage}, /commands/{name}", name, json.loads(real), json.loads(ours))

    def everything(self, stage: str) -> None:
        for word in WORDS:
            self.word(stage, word)
        real, ours = (server.get("/commands") for server in self.servers)
        self.expect(f"{stage}, /commands", real, ours)
        # The resets come last.
        names = sorted(re.findall(r">(\w+)</a>", real[1]), key=lambda name: "reset" in name)
        for name in ["conf", "srvr", "stat", "wchs", "what", "set_trace_mask?traceMask=306", *names]:
            self.command(stage, name)
        for word in RESETS:
            self.word(stage, word)
        self.expect(f"{stage}, stmk", *(server.word(b"stmk" + struct.pack(">q", 306)) for server in self.servers))
        colons = [server.get("/commands/is_read_only")[1].count(" : ") for server in self.servers]
        self.expect(f"{stage}, layout", *colons)

    def as_scripts_ask(self) -> None:
        """With a line end, and with or without closing. The real server may reset such a connection."""
        real, ours = self.servers
        for word in ("ruok", "wchc", "wchp"):
            expected = form(real.word(word.encode()))
            for end, closes in ((b"\n", False), (b"\n", True), (b"\r\n", True)):
                self.expect(f"{word} with {end!r}", expected, form(ours.word(word.encode() + end, closes)))

    def with_clients(self) -> None:
        """From a server that has had no client, to one whose clients have left."""
        real, ours = self.servers
        for stage, watches in (("before the first client", None), ("with a client", 0), ("with long output", 1000)):
            with contextlib.ExitStack() as clients:
                for server in self.servers:
                    server.word(b"srst")
                    if watches is not None:
                        clients.enter_context(client(server, watches))
                self.everything(stage)
                self.as_scripts_ask()
        real.word(b"srst")
        ours.word(b"srst")
        self.everything("after the clients have left")


def named_values(text: str) -> dict[str, Any]:
    """The lines of `mntr` or `envi`. Numbers are numbers."""
    values: dict[str, Any] = {}
    for name, value in re.findall(r"^(?:zk_)?([^\t=\n]+)[\t=](.*)$", text, flags=re.MULTILINE):
        values[name] = json.loads(value) if re.fullmatch(r"-?\d+(\.\d+)?", value) else value
    return values

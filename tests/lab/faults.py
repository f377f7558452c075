"""Faults of machines and networks, and clients that misbehave, for `test_doctor.py`."""

import base64
import contextlib
import json
import os
import queue
import random
import signal
import socket
import socketserver
import struct
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

from tests.harness.checks import expect
from tests.harness.cluster import CLIENT_PORT, PEER_PORT, ZOOKEEPER_PORT, Cluster
from tests.harness.processes import started
from tests.harness.s3 import MIB
from tests.monitoring.load import repeating
from tests.monitoring.prometheus import fetch

# Linux's shortest wait before it retransmits.
RETRANSMISSION_SECONDS = 0.2
CREATE, SET_DATA, GET_CHILDREN, ADD_WATCH = 1, 5, 8, 106
EPHEMERAL_SEQUENTIAL, PERSISTENT_RECURSIVE = 3, 1


class Relay(socketserver.ThreadingTCPServer):
    """Stands before the peer port of a node, so it carries the connections that others dial to it."""

    daemon_threads = allow_reuse_address = True
    request_queue_size = 64
    # In each direction.
    delay_seconds = 0.0
    # The share of the blocks that arrive only with a retransmission, as do those behind them.
    loss = 0.0
    is_closed = False

    def __init__(self, host: str) -> None:
        super().__init__((host, PEER_PORT), RelayedConnection)
        self.target = (host, PEER_PORT + 100)


class RelayedConnection(socketserver.BaseRequestHandler):
    server: Relay

    def handle(self) -> None:
        with contextlib.suppress(OSError), socket.create_connection(self.server.target) as node:
            threading.Thread(target=self.forward, args=(node, self.request), daemon=True).start()
            self.forward(self.request, node)

    def forward(self, source: socket.socket, target: socket.socket) -> None:
        blocks: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()
        sender = threading.Thread(target=self.deliver, args=(blocks, target), daemon=True)
        sender.start()
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (data := source.recv(MIB)) and not self.server.is_closed:
                lost = RETRANSMISSION_SECONDS if random.random() < self.server.loss else 0
                blocks.put((time.monotonic() + self.server.delay_seconds + lost, data))
        blocks.put((0, b""))
        sender.join()

    @staticmethod
    def deliver(blocks: queue.SimpleQueue[tuple[float, bytes]], target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while (block := blocks.get())[1]:
                time.sleep(max(0.0, block[0] - time.monotonic()))
                target.sendall(block[1])
            target.shutdown(socket.SHUT_WR)


@contextlib.contextmanager
def behind_relay(cluster: Cluster, name: str, *flags: str) -> Iterator[Relay]:
    """Launches a node."""
    with Relay(cluster.host(name)) as relay:
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        cluster.launch(name, cluster.synod, "--listen-peer-urls=http://{}:{}".format(*relay.target),
                       f"--initial-advertise-peer-urls={cluster.peer_url(name)}", *flags)
        try:
            yield relay
        finally:
            relay.shutdown()


def pausing(cluster: Cluster, name: str) -> contextlib.AbstractContextManager[None]:
    """Stops a node for longer than an election timeout, again and again."""
    def pause() -> None:
        cluster.processes[name].send_signal(signal.SIGSTOP)
        time.sleep(1.2)
        cluster.processes[name].send_signal(signal.SIGCONT)

    return repeating(pause, pause_seconds=0.8)


@contextlib.contextmanager
def starving(cluster: Cluster, name: str) -> Iterator[None]:
    """Leaves a node one CPU, on which a program with a higher priority never rests."""
    cpu = {max(os.sched_getaffinity(0))}
    with started([sys.executable, "-c", "while True: pass"], cluster.directory / "busy.log") as busy:
        os.sched_setaffinity(busy.pid, cpu)
        for thread in map(int, os.listdir(f"/proc/{cluster.processes[name].pid}/task")):
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(thread, cpu)
                os.setpriority(os.PRIO_PROCESS, thread, 19)
        yield


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def call(cluster: Cluster, name: str, method: str, request: Any, port: int = CLIENT_PORT) -> Any:
    """A call of etcd's KV service, through the JSON gateway."""
    return json.loads(fetch(f"http://{cluster.host(name)}:{port}/v3/kv/{method}", json.dumps(request).encode()))


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


class ZooKeeper:
    """A session that sends no pings, and lasts for 40 s after its last request."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.socket = socket.socket()
        # So that a client that reads nothing is soon behind.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.socket.connect((cluster.host(name), ZOOKEEPER_PORT))
        self.input = self.socket.makefile("rb")
        self.exchange(struct.pack(">iqiq", 0, 0, 40_000, 0) + sized(bytes(16)) + b"\0")

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def exchange(self, *frames: bytes) -> list[bytes]:
        self.socket.sendall(b"".join(map(sized, frames)))
        return [self.input.read(struct.unpack(">i", self.input.read(4))[0]) for _ in frames]

    def ask(self, operation: int, paths: list[str], rest: bytes) -> list[int]:
        """Sends one request for each path. Returns their error numbers."""
        frames = [struct.pack(">ii", 1, operation) + sized(path.encode()) + rest for path in paths]
        return [struct.unpack(">iqi", response[:16])[2] for response in self.exchange(*frames)]

    def create(self, *paths: str, flags: int = 0) -> None:
        anyone = struct.pack(">ii", 1, 31) + sized(b"world") + sized(b"anyone")
        errors = self.ask(CREATE, list(paths), sized(b"") + anyone + struct.pack(">i", flags))
        expect(not any(errors), f"creating {paths[0]}: {errors}")

    def set_data(self, paths: list[str], version: int = -1) -> None:
        self.ask(SET_DATA, paths, sized(b"data") + struct.pack(">i", version))

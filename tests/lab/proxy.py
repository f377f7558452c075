"""A proxy between the clients of `synod chaos` and a node, which falsifies one message of gRPC."""

import contextlib
import socket
import socketserver
import struct
import threading
from collections.abc import Callable, Iterator

PREFACE_BYTES = 24
FRAME_HEADER_BYTES = 9
DATA_FRAME = 0
MESSAGE_HEADER_BYTES = 5
# The start of a `PutRequest` or `RangeRequest` for one key: field 1, its length, and its bytes.
KEY = b"\x0a\x0dsynod-chaos/0"
RANGE = b"\x0a\x0csynod-chaos/\x12\x0csynod-chaos0"
# Matching requests that pass unchanged first, so that there is a past to return.
HONEST_REQUESTS = 10


class Falsifier:
    """Sees the messages of one node, and may change one."""

    def __init__(self) -> None:
        self.matches, self.has_acted = 0, threading.Event()

    def is_due(self) -> bool:
        self.matches += 1
        if self.matches != HONEST_REQUESTS + 1:
            return False
        self.has_acted.set()
        return True

    def request(self, stream: int, message: bytes) -> bytes:
        return message

    def response(self, stream: int, message: bytes) -> bytes:
        return message


class Honest(Falsifier):
    """Changes nothing, for as long as the others wait."""

    def request(self, stream: int, message: bytes) -> bytes:
        if message == RANGE:
            self.is_due()
        return message


class DroppedWrite(Falsifier):
    """A put goes to another key, so that the node acknowledges it with a real revision."""

    def request(self, stream: int, message: bytes) -> bytes:
        is_put = message.startswith(KEY[:-1]) and message[len(KEY):].startswith(b"\x12")
        return message.replace(b"chaos", b"other") if is_put and self.is_due() else message


class OldResponse(Falsifier):
    """A read of all keys gets the response to an earlier one, as from a deposed leader."""

    def __init__(self) -> None:
        super().__init__()
        self.streams: set[int] = set()
        self.first = b""

    def request(self, stream: int, message: bytes) -> bytes:
        if message == RANGE:
            self.streams.add(stream)
        return message

    def response(self, stream: int, message: bytes) -> bytes:
        if stream not in self.streams:
            return message
        self.first = self.first or message
        return self.first if self.is_due() else message


class OldValues(Falsifier):
    """A read of all keys gets those of revision 2 with the current revision, as from an outdated cache."""

    def request(self, stream: int, message: bytes) -> bytes:
        return message + b"\x20\x02" if message == RANGE and self.is_due() else message


def copy_frames(source: socket.socket, target: socket.socket, preface_bytes: int,
                change: Callable[[int, bytes], bytes]) -> None:
    """Copies frames of HTTP/2, and passes those that are one whole message through `change`."""
    with contextlib.suppress(OSError), source.makefile("rb") as frames:
        target.sendall(frames.read(preface_bytes))
        while len(header := frames.read(FRAME_HEADER_BYTES)) == FRAME_HEADER_BYTES:
            body = frames.read(int.from_bytes(header[:3]))
            if header[3] == DATA_FRAME and int.from_bytes(body[1:5]) == len(body) - MESSAGE_HEADER_BYTES:
                message = change(int.from_bytes(header[5:]), body[MESSAGE_HEADER_BYTES:])
                body = struct.pack(">BI", 0, len(message)) + message
            target.sendall(len(body).to_bytes(3) + header[3:] + body)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


class Proxy(socketserver.ThreadingTCPServer):
    """Holds its clients until `connect_to` names the node."""

    daemon_threads = True

    def __init__(self, falsifier: Falsifier) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.falsifier, self.node_port, self.has_node = falsifier, 0, threading.Event()

    def address(self) -> str:
        return f"127.0.0.1:{self.server_address[1]}"

    def connect_to(self, port: int) -> None:
        self.node_port = port
        self.has_node.set()


class Connection(socketserver.BaseRequestHandler):
    server: Proxy

    def handle(self) -> None:
        self.server.has_node.wait()
        falsifier = self.server.falsifier
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.node_port)) as node:
            for end in (node, self.request):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=copy_frames, args=(node, self.request, 0, falsifier.response), daemon=True).start()
            copy_frames(self.request, node, PREFACE_BYTES, falsifier.request)


@contextlib.contextmanager
def proxy(falsifier: Falsifier) -> Iterator[Proxy]:
    with Proxy(falsifier) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()

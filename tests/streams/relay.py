"""A relay in front of a node's Kafka port, which counts the attempts of messages and can lose their responses."""

import collections
import contextlib
import re
import socket
import threading
from collections.abc import Iterator

from tests.streams.wire import PRODUCE, pack

# A key by which the relay finds a message, also in a batch that snappy has compressed.
KEY = re.compile(rb"<[a-z0-9.-]+>")


def frames(link: socket.socket) -> Iterator[bytes]:
    with contextlib.suppress(OSError), link.makefile("rb") as stream:
        while len(length := stream.read(4)) == 4:
            yield length + stream.read(int.from_bytes(length))


def address_of(text: str) -> tuple[str, int]:
    host, port = text.split(":")
    return host, int(port)


class Relay:
    """Without TLS. The node must advertise the relay's address."""

    def __init__(self, address: str, node: str) -> None:
        self.node, self.listener = address_of(node), socket.create_server(address_of(address))
        self.attempts: collections.Counter[str] = collections.Counter()
        # The keys whose first response is withheld until `cut` is set. Then their connection breaks.
        self.doomed: set[str] = set()
        self.withheld: set[str] = set()
        self.cut = threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.cut.set()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        doomed_by_correlation: dict[bytes, set[str]] = {}
        with contextlib.suppress(OSError), client, socket.create_connection(self.node) as node:
            threading.Thread(target=self.pass_requests, args=(client, node, doomed_by_correlation), daemon=True).start()
            for response in frames(node):
                if keys := doomed_by_correlation.get(response[4:8]):
                    self.withheld.update(keys)
                    self.cut.wait()
                    break
                client.sendall(response)
            client.shutdown(socket.SHUT_RDWR)

    def pass_requests(self, client: socket.socket, node: socket.socket, doomed: dict[bytes, set[str]]) -> None:
        with contextlib.suppress(OSError):
            for request in frames(client):
                if request[4:6] == pack("h", PRODUCE):
                    keys = {key.decode() for key in KEY.findall(request)}
                    self.attempts.update(keys)
                    doomed[request[8:12]] = {key for key in keys & self.doomed if self.attempts[key] == 1}
                node.sendall(request)
            node.shutdown(socket.SHUT_RDWR)

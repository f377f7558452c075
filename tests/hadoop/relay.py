"""Kills a node at the worst moment: it has carried out a request, and the client has no response."""

import contextlib
import re
import select
import socket
import socketserver
import threading
from collections.abc import Iterator

from tests.harness.checks import expect
from tests.harness.cluster import WEBHDFS_PORT, Cluster
from tests.harness.s3 import BLOCK_BYTES


class Relay(socketserver.ThreadingTCPServer):
    """Forwards connections to a node. Redirects lead back here, because they follow the `Host` header."""

    daemon_threads = True

    def __init__(self, cluster: Cluster, node: str, pattern: str, skipped: int) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.cluster, self.node, self.pattern = cluster, node, re.compile(pattern.encode())
        self.skipped, self.lock, self.has_killed = skipped, threading.Lock(), False

    def is_fatal(self, request: bytes) -> bool:
        if not self.pattern.match(request):
            return False
        with self.lock:
            self.skipped -= 1
            return self.skipped == -1

    def kill(self) -> None:
        self.cluster.kill(self.node)
        self.has_killed = True
        self.shutdown()
        self.socket.close()


class Connection(socketserver.BaseRequestHandler):
    server: Relay

    def handle(self) -> None:
        address = (self.server.cluster.host(self.server.node), WEBHDFS_PORT)
        with contextlib.suppress(OSError), socket.create_connection(address) as node:
            is_fatal = False
            while True:
                source = select.select([self.request, node], [], [])[0][0]
                data = source.recv(BLOCK_BYTES)
                if not data:
                    return
                if source is not node:
                    is_fatal = is_fatal or self.server.is_fatal(data)
                    node.sendall(data)
                elif is_fatal:
                    return self.server.kill()
                else:
                    self.request.sendall(data)


@contextlib.contextmanager
def killing(cluster: Cluster, node: str, pattern: str, skipped: int = 0) -> Iterator[list[str]]:
    """Yields the addresses of all members; the first leads to `node`, which is started again afterwards.

    It is killed when it responds to a request whose first line matches `pattern`, after `skipped` such requests.
    """
    with Relay(cluster, node, pattern, skipped) as relay:
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        try:
            yield [f"127.0.0.1:{relay.server_address[1]}",
                   *(cluster.webhdfs_address(it) for it in cluster.members if it != node)]
        finally:
            relay.shutdown()
    expect(relay.has_killed, f"too few requests match {pattern}, so this shows nothing")
    cluster.start(node)
    cluster.await_files()

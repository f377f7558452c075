"""Traefik, which reads its routes from etcd and follows their changes."""

import http.client
import http.server
import pathlib
import threading

import pytest

from tests.etcd.installs import users
from tests.harness.checks import eventually, wait_for
from tests.harness.cluster import Cluster
from tests.harness.processes import Command, free_ports, started

pytestmark = pytest.mark.never_repeated


class Service(http.server.BaseHTTPRequestHandler):
    """Answers every request with its path."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.path.encode())

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        pass


def test_traefik(cluster: Cluster, directory: pathlib.Path) -> None:
    """A route appears, changes while the leader is killed, and disappears."""
    program = users() / "traefik"
    port, = free_ports(1)
    # By default, Traefik asks its vendor for new versions.
    command: Command = [program, f"--entrypoints.web.address=127.0.0.1:{port}", "--providers.etcd=true",
                        f"--providers.etcd.endpoints={','.join(cluster.addresses())}",
                        "--global.checknewversion=false", "--global.sendanonymoususage=false"]

    def put(key: str, value: str) -> None:
        eventually(lambda: cluster.run("put", f"traefik/http/{key}", value))

    def expect(path: str, answer: str | int) -> None:
        def answered() -> bool:
            connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
            try:
                connection.request("GET", path)
                response = connection.getresponse()
                return answer in (response.status, response.read().decode())
            except OSError:
                return False
            finally:
                connection.close()

        wait_for(f"{path} is answered with {answer}", answered)

    service = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Service)
    threading.Thread(target=service.serve_forever, daemon=True).start()
    with service, started(command, directory / "traefik.log"):
        expect("/shop", 404)
        put("services/shop/loadbalancer/servers/0/url", f"http://127.0.0.1:{service.server_port}")
        put("routers/shop/service", "shop")
        put("routers/shop/rule", "PathPrefix(`/shop`)")
        expect("/shop/1", "/shop/1")

        killed = cluster.kill_leader()
        put("routers/shop/rule", "PathPrefix(`/store`)")
        expect("/store/1", "/store/1")
        expect("/shop/1", 404)
        cluster.start(killed)

        eventually(lambda: cluster.run("del", "traefik/http/routers/shop/", "--prefix"))
        expect("/store/1", 404)
        service.shutdown()

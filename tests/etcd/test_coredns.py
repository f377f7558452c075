"""CoreDNS, which answers DNS queries from records in etcd."""

import json
import pathlib

import pytest

from tests.etcd.installs import BUILD, SOURCES, users
from tests.harness.checks import eventually, wait_for
from tests.harness.cluster import Cluster
from tests.harness.installs import go_program
from tests.harness.processes import Command, free_ports, output, started

pytestmark = pytest.mark.never_repeated

# The zone `synod.test` below the default prefix. The last part of a key only tells records apart.
ZONE = "/skydns/test/synod"


def test_coredns(cluster: Cluster, directory: pathlib.Path) -> None:
    """DNS queries for A, AAAA, SRV and TXT records are answered, also after changes and without the leader."""
    server = go_program(SOURCES / "coredns", BUILD / "coredns")
    python = users() / "python"
    port, = free_ports(1)
    configuration = directory / "Corefile"
    endpoints = " ".join(f"http://{client}" for client in cluster.addresses())
    configuration.write_text(f"""synod.test:{port} {{
        bind 127.0.0.1
        errors
        etcd {{
            endpoint {endpoints}
        }}
    }}""")

    def put(key: str, **record: str | int) -> None:
        eventually(lambda: cluster.run("put", f"{ZONE}/{key}", json.dumps(record)))

    def expect(name: str, kind: str, *answers: str) -> None:
        query: Command = [python, SOURCES / "users" / "resolve.py", str(port), f"{name}.synod.test", kind]
        wait_for(f"{name} has the {kind} records {answers}", lambda: output(query).splitlines() == list(answers))

    put("web/1", host="192.0.2.1")
    put("web/2", host="192.0.2.2")
    put("web6/1", host="2001:db8::1")
    put("sql/1", host="192.0.2.3", port=5432, priority=10)
    put("note/1", text="a text")
    with started([server, "-conf", configuration], directory / "coredns.log"):
        expect("web", "A", "192.0.2.1", "192.0.2.2")
        expect("1.web", "A", "192.0.2.1")
        expect("web6", "AAAA", "2001:db8::1")
        expect("sql", "SRV", "10 100 5432 1.sql.synod.test.")
        expect("note", "TXT", '"a text"')
        expect("missing", "A", "NXDOMAIN")

        killed = cluster.kill_leader()
        put("web/2", host="192.0.2.4")
        expect("web", "A", "192.0.2.1", "192.0.2.4")
        cluster.start(killed)

        eventually(lambda: cluster.run("del", f"{ZONE}/web/1"))
        expect("web", "A", "192.0.2.4")

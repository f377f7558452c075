"""Several listeners: clients in different networks each get addresses that they can reach."""

import contextlib
import pathlib
from collections.abc import Iterator

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, need
from tests.harness.cluster import KAFKA_PORT, Cluster
from tests.harness.network import CLIENTS_ADDRESS, Host, Network, ip
from tests.harness.processes import Command, clean_environment, output, started
from tests.harness.run import Run
from tests.streams.audit import expect_exactly, numbered
from tests.streams.clients import Target, consume, produce
from tests.streams.nodes import streams_nodes
from tests.streams.test_quirks import same
from tests.streams.wire import Connection, create_topic

# A private network beside that of the nodes. No route joins the two.
GATEWAY, OUTSIDER = "10.213.8.1", "10.213.8.2"
SECOND_PORT, FIRST_PUBLISHED_PORT = 22094, 19092


def publish_ports(cluster: Cluster, outsider: Host) -> dict[str, str]:
    """Moves a host to the other network, and translates a port of the gateway to the second listener of each node, as
    Docker does. Returns those published addresses."""
    ip(f"link set {outsider.port} nomaster")
    ip(f"address add {GATEWAY}/24 dev {outsider.port}")
    with outsider.entered():
        ip("address flush dev eth0")
        ip(f"address add {OUTSIDER}/24 dev eth0")
    pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    ports = dict(zip(cluster.members, range(FIRST_PUBLISHED_PORT, FIRST_PUBLISHED_PORT + cluster.size), strict=True))
    rules = ["add table ip published",
             "add chain ip published in { type nat hook prerouting priority -100; }",
             "add chain ip published out { type nat hook postrouting priority 100; }",
             f"add rule ip published out ip saddr {OUTSIDER} snat to {CLIENTS_ADDRESS}"]
    rules += [f"add rule ip published in ip daddr {GATEWAY} tcp dport {port} dnat to {cluster.host(name)}:{SECOND_PORT}"
              for name, port in ports.items()]
    output(["nft", "; ".join(rules)])
    return {name: f"{GATEWAY}:{port}" for name, port in ports.items()}


def expect_brokers(bootstrap: str, addresses: list[str]) -> None:
    def check() -> None:
        with Connection(bootstrap) as connection:
            same(sorted(connection.brokers()), sorted(addresses))
            for is_of_transactions in (False, True):
                found = connection.coordinator("any", is_of_transactions)
                expect(found in addresses, f"a client of {bootstrap} is sent to the coordinator {found}")

    eventually(check)


def test_two_networks(run: Run) -> None:
    """Clients beside three nodes and behind translated ports read each other's messages, also after a kill."""
    need("nft")
    network = Network()
    neighbour, outsider = network.hosts[4], network.hosts[5]
    with streams_nodes(run, network=network) as cluster:
        published = publish_ports(cluster, outsider)
        for name in cluster.members:
            cluster.own_flags[name] = [
                f"--listen-kafka-urls=http://0.0.0.0:{KAFKA_PORT},http://0.0.0.0:{SECOND_PORT}",
                f"--advertise-kafka-urls=http://{cluster.broker(name)},http://{published[name]}"]
        cluster.start(*cluster.members)
        create_topic(cluster.brokers(), "t", 6)
        sides = {neighbour: cluster.addresses(KAFKA_PORT), outsider: list(published.values())}

        def exchange(first: int) -> None:
            for number, (host, addresses) in enumerate(sides.items()):
                with host.entered():
                    lines = numbered(first + 100 * number, 100)
                    produce("kcat", Target(",".join(addresses), run.directory), "t", lines)
            for number, (host, addresses) in enumerate(sides.items()):
                with host.entered():
                    target = Target(",".join(addresses), run.directory)
                    expect_exactly(consume("kcat", target, "t", f"g-{first}-{number}", first + 200), first + 200)

        for host, addresses in sides.items():
            with host.entered():
                for bootstrap in addresses:
                    expect_brokers(bootstrap, addresses)
        exchange(0)
        same(len(cluster.run("consume", "t", "--to-end").splitlines()), 200)
        cluster.kill("n1")
        exchange(200)


@contextlib.contextmanager
def development_cluster(run: Run, *flags: str) -> Iterator[pathlib.Path]:
    """Yields the file with what `synod dev` prints."""
    log = run.directory / "dev.log"
    command: Command = [run.synod, "dev", f"--consensus={run.consensus}", *flags]
    with started(command, log, cwd=run.directory, env=clean_environment(run.directory)) as process:
        yield log
        process.terminate()
        process.wait(TIMEOUT_SECONDS)


def test_dev(run: Run) -> None:
    """The flags of `synod dev` describe its first node, and the next one has the next ports."""
    with development_cluster(run, "--nodes=2", "--insecure",
                             "--listen-kafka-urls=http://127.0.0.1:9092,http://0.0.0.0:29092",
                             "--advertise-kafka-urls=http://localhost:9092,http://127.0.0.2:29092") as log:
        for addresses in (["localhost:9092", "localhost:9094"], ["127.0.0.2:29092", "127.0.0.2:29094"]):
            line = f"Kafka's clients connect to {','.join(addresses)}\n"
            eventually(lambda: expect(line in log.read_text(), log.read_text()))
            expect_brokers(addresses[1], addresses)

"""The example application's own tests, on Synod and on the separate servers. Only addresses differ."""

import asyncio
import contextlib
import functools
import json
import pathlib
import socket
import threading
from collections.abc import Iterator

from tests.apply import servers
from tests.harness.checks import eventually, expect, wait_for
from tests.harness.installs import python_packages
from tests.harness.network import Network
from tests.harness.paths import INSTALLS, ROOT
from tests.harness.processes import clean_environment, free_ports, output_of, started
from tests.harness.s3 import GIB, AccessKey, Gateway
from tests.lab.link import Link, relay
from tests.packages.examples import EXAMPLES, compose_program
from tests.streams.installs import library
from tests.streams.kafka import real_kafka
from tests.tables.client import Dynamo

GALLERY = ROOT / "docs" / "examples" / "gallery"
KEY = AccessKey("gallery", "gallery-secret")


def run_its_tests(directory: pathlib.Path, variables: dict[str, str]) -> None:
    programs = python_packages(INSTALLS / "apply" / "gallery", GALLERY / "requirements.txt")
    environment = clean_environment(directory) | {"PYTHONDONTWRITEBYTECODE": "1"} | variables
    printed = output_of([programs / "pytest", "-p", "no:cacheprovider", f"--basetemp={directory}/pytest"], environment,
                        cwd=GALLERY)
    expect("2 passed" in printed, printed)


def addresses(s3: str, dynamodb: str, kafka: str) -> dict[str, str]:
    return {"AWS_ENDPOINT_URL_S3": f"http://{s3}", "AWS_ENDPOINT_URL_DYNAMODB": f"http://{dynamodb}",
            "KAFKA_BOOTSTRAP_SERVERS": kafka}


def accepts(port: int) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", port)) == 0


def test_fixture(synod: str, directory: pathlib.Path) -> None:
    """The application's fixture starts a node with the declared resources."""
    run_its_tests(directory, {"SYNOD": synod})


def test_separate_servers(directory: pathlib.Path) -> None:
    """MinIO, dynalite and Kafka, whose resources their own APIs create."""
    with real_kafka(directory) as brokers:
        s3_port, dynamodb_port = free_ports(2)
        with servers.minio(directory, s3_port, KEY), servers.dynalite(directory, dynamodb_port):
            eventually(lambda: Gateway("127.0.0.1", s3_port, KEY).request("PUT", "photos").expect(200, "a new bucket"))
            wait_for("dynalite listens", lambda: accepts(dynamodb_port))
            Dynamo("127.0.0.1", dynamodb_port, KEY).create("photos", "owner:S", "name:S")
            admin = library("confluent_kafka.admin")
            client = admin.AdminClient({"bootstrap.servers": brokers})
            client.create_topics([admin.NewTopic("uploads", 3)])["uploads"].result()
            run_its_tests(directory, addresses(f"127.0.0.1:{s3_port}", f"127.0.0.1:{dynamodb_port}", brokers))


@contextlib.contextmanager
def published(host: str, targets: dict[int, int]) -> Iterator[None]:
    """Relays each port of loopback to its target at the host, as a container engine does."""
    stopping = asyncio.Event()
    with asyncio.Runner() as runner:
        for port, target in targets.items():
            runner.run(asyncio.start_server(functools.partial(relay, Link(GIB), host, target), "127.0.0.1", port))
        loop = runner.get_loop()
        thread = threading.Thread(target=lambda: loop.run_until_complete(stopping.wait()))
        thread.start()
        try:
            yield
        finally:
            loop.call_soon_threadsafe(stopping.set)
            thread.join()


def test_compose(synod: str, directory: pathlib.Path) -> None:
    """The node of the Compose example serves another container, and the host through translated ports."""
    printed = output_of([compose_program(), "--file", EXAMPLES / "compose.yaml", "config", "--format=json"],
                        clean_environment(directory) | {"KAFKA_PORT": "19092"})
    [service] = json.loads(printed)["services"].values()
    network = Network()
    node, neighbour = network.hosts[1], network.hosts[2]
    places = {"=/data/": f"={directory}/", "=/app/": f"={GALLERY}/", "//synod:": f"//{node.address}:"}
    words = service["command"]
    for old, new in places.items():
        words = [word.replace(old, new) for word in words]
    with contextlib.ExitStack() as stack:
        with node.entered():
            stack.enter_context(started([synod, *words], directory / "node.log"))
            eventually(lambda: output_of([synod, *service["healthcheck"]["test"][2:]], clean_environment(directory)))
        with neighbour.entered():
            run_its_tests(directory, addresses(*(f"{node.address}:{port}" for port in (9000, 8800, 29092))))
        # Without the internal listener, the host's clients fail if they are sent there.
        with node.entered():
            output_of(["ip", "rule", "add", "prohibit", "ipproto", "tcp", "sport", "29092"])
        targets = {int(port["published"]): port["target"] for port in service["ports"]}
        stack.enter_context(published(node.address, targets))
        run_its_tests(directory, addresses("127.0.0.1:9000", "127.0.0.1:8800", "127.0.0.1:19092"))

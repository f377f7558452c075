"""Starts Synod for the tests, unless the environment has the addresses of other servers."""

import contextlib
import os
import pathlib
import socket
import subprocess
from collections.abc import Iterator

import pytest

RESOURCES = pathlib.Path(__file__).with_name("resources.toml")
CREDENTIALS = {"AWS_ACCESS_KEY_ID": "gallery", "AWS_SECRET_ACCESS_KEY": "gallery-secret",
               "AWS_DEFAULT_REGION": "us-east-1"}


def free_addresses(count: int) -> list[str]:
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]


@contextlib.contextmanager
def synod(directory: pathlib.Path) -> Iterator[dict[str, str]]:
    """Runs one node with the declared resources. Yields the variables with its addresses."""
    s3, dynamodb, kafka = free_addresses(3)
    command = [os.environ.get("SYNOD", "synod"), "start", f"--data-dir={directory}", f"--apply={RESOURCES}",
               "--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0",
               f"--listen-s3-urls=http://{s3}", f"--listen-dynamodb-urls=http://{dynamodb}",
               f"--listen-kafka-urls=http://{kafka}", "--log-level=warn"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as node:
        try:
            assert any(line.startswith("ready ") for line in node.stdout or ()), "Synod did not start"
            yield {"AWS_ENDPOINT_URL_S3": f"http://{s3}", "AWS_ENDPOINT_URL_DYNAMODB": f"http://{dynamodb}",
                   "KAFKA_BOOTSTRAP_SERVERS": kafka}
        finally:
            node.terminate()


@pytest.fixture(scope="session", autouse=True)
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        variables = dict(CREDENTIALS)
        if "KAFKA_BOOTSTRAP_SERVERS" not in os.environ:
            variables |= stack.enter_context(synod(tmp_path_factory.mktemp("synod")))
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        for name, value in variables.items():
            patch.setenv(name, value)
        yield

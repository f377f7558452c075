"""The three clients that commit transfers: Python's HTTP client, `curl` and `synod-client`."""

import abc
import json
import subprocess
from collections.abc import Mapping
from typing import Any

from tests.harness.checks import expect
from tests.harness.cluster import BUCKET, CLIENT_PORT, Cluster
from tests.transactions.api import (
    COMMIT_PATH,
    OUTCOME_HEADER,
    RESPONSE_SECONDS,
    Commit,
    Key,
    NoResult,
    Outcome,
    outcome_of,
    result_of,
)
from tests.transactions.nodes import connect

CURL_CANNOT_CONNECT = 7


class Client(abc.ABC):
    name = ""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.connections = {node: connect(cluster, node) for node in cluster.members}

    @abc.abstractmethod
    def commit(self, node: str, commit: Commit) -> Outcome:
        """Raises `NoResult` unless the commit has committed or failed."""


class Python(Client):
    name = "Python"

    def commit(self, node: str, commit: Commit) -> Outcome:
        return self.connections[node].commit(commit)


class Curl(Client):
    name = "curl"

    def commit(self, node: str, commit: Commit) -> Outcome:
        ended = subprocess.run(
            ["curl", "--silent", "--show-error", "--noproxy", "*", "--max-time", str(RESPONSE_SECONDS),
             "--write-out", f"\n%{{http_code}} %header{{{OUTCOME_HEADER}}}", "--data", json.dumps(commit.body()),
             f"http://{self.cluster.host(node)}:{CLIENT_PORT}{COMMIT_PATH}"], capture_output=True)
        if ended.returncode != 0:
            outcome = Outcome.REFUSED if ended.returncode == CURL_CANNOT_CONNECT else Outcome.UNKNOWN
            raise NoResult(outcome, 0, ended.stderr.decode())
        body, written_out = ended.stdout.rsplit(b"\n", 1)
        status, outcome_header = written_out.decode().split(" ")
        return outcome_of(result_of(int(status), outcome_header, body))


def json_of(key: Key) -> dict[str, str]:
    return {"key_space": key.key_space, "key": key.name}


def json_of_values(values: Mapping[Key, str]) -> list[dict[str, str]]:
    return [{**json_of(key), "value": value} for key, value in values.items()]


class Rust(Client):
    """The example `transfers` of `synod-client`. It chooses the node itself, and begins with `first`."""

    name = "synod-client"

    def __init__(self, cluster: Cluster, program: str, first: str) -> None:
        super().__init__(cluster)
        nodes = sorted(cluster.members, key=lambda node: node != first)
        endpoints = ",".join(f"{cluster.host(node)}:{CLIENT_PORT}" for node in nodes)
        self.process = subprocess.Popen([program, endpoints], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def ask(self, request: Mapping[str, Any]) -> Outcome:
        assert self.process.stdin is not None and self.process.stdout is not None, "it was started with pipes"
        print(json.dumps(request), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        expect(line != "", f"the Rust client has ended at {request}")
        response = json.loads(line)
        outcome = Outcome(response["outcome"])
        if outcome in (Outcome.REFUSED, Outcome.UNKNOWN):
            raise NoResult(outcome, 0, response["message"])
        return outcome

    def commit(self, node: str, commit: Commit) -> Outcome:
        renames = [{"bucket": BUCKET, "source": source, "target": target} for source, target in commit.renames.items()]
        return self.ask({"commit": {"id": commit.id, "three_phase": commit.is_three_phase, "renames": renames,
                                    "conditions": json_of_values(commit.conditions),
                                    "puts": json_of_values(commit.puts)}})

    def transfer(self, source: Key, target: Key, amount: int, puts: Mapping[Key, str]) -> Outcome:
        """Runs a closure that reads and writes both accounts, which the library retries after a conflict."""
        return self.ask({"transfer": {"from": json_of(source), "to": json_of(target), "amount": amount,
                                      "puts": json_of_values(puts)}})

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

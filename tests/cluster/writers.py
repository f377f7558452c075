"""Clients that keep writing while nodes fail, and then check that no acknowledged write is lost."""

import base64
import http.client
import itertools
import json
import subprocess
import threading
import time
from typing import Self

from tests.checkers.logs import check_once
from tests.harness.checks import TIMEOUT_SECONDS, Fatal, eventually, expect, wait_for
from tests.harness.cluster import Cluster

PREFIX = "written/"
# A write is tried elsewhere after so long, so that a pause is that of the cluster.
ATTEMPT_SECONDS = 1


class Background(threading.Thread):
    """Repeats `step` during a `with` block."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.stops = threading.Event()

    def step(self) -> None:
        raise NotImplementedError

    def run(self) -> None:
        while not self.stops.is_set():
            self.step()

    def stop(self) -> None:
        self.stops.set()
        self.join(TIMEOUT_SECONDS)

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stops.set()


class Writer(Background):
    """Writes one new key after the other with `synod put`, and notes which were acknowledged."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self.cluster, self.numbers = cluster, itertools.count()
        self.acknowledged: list[str] = []
        self.last, self.longest_pause = time.monotonic(), 0.0

    def step(self) -> None:
        key = f"{PREFIX}{next(self.numbers):07}"
        if self.cluster.attempt("put", key, f"value of {key}", seconds=ATTEMPT_SECONDS).returncode == 0:
            self.acknowledged.append(key)
            self.last, self.longest_pause = time.monotonic(), max(self.longest_pause, time.monotonic() - self.last)

    def await_writes(self, more: int) -> None:
        wanted = len(self.acknowledged) + more
        wait_for("writes succeed", lambda: len(self.acknowledged) >= wanted)

    def take_longest_pause(self) -> float:
        longest, self.longest_pause = self.longest_pause, 0.0
        return longest

    def check(self) -> None:
        """Every member has every acknowledged write, with its value."""
        acknowledged = list(self.acknowledged)
        for name in self.cluster.members:
            stored = dict(it.split("\t") for it in self.cluster.run("get", "--prefix", PREFIX, at=name).splitlines())
            lost = [key for key in acknowledged if stored.get(key) != f"value of {key}"]
            expect(not lost, f"{name} lacks {len(lost)} acknowledged writes: {lost[:5]}")


class Watcher(Background):
    """Notes the events of a `Writer`. When its connection ends, it continues after the last revision seen."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self.cluster, self.revision = cluster, 0
        self.seen: list[str] = []
        self.process: subprocess.Popen[str] | None = None

    def step(self) -> None:
        command = self.cluster.command("--output=json", "watch", "--prefix", PREFIX, f"--from={self.revision + 1}")
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as self.process:
            for line in self.process.stdout or ():
                if line.endswith("\n"):
                    found = json.loads(line)["key_value"]
                    self.seen.append(found["key"])
                    self.revision = found["mod_revision"]

    def reconnect(self) -> None:
        """Continues at the current members. Those of the first connection may all be gone."""
        if self.process is not None:
            self.process.kill()

    def check(self, writer: Writer) -> None:
        """It has seen each acknowledged write once."""
        acknowledged = set(writer.acknowledged)
        eventually(lambda: expect(not (missed := acknowledged - set(self.seen)),
                                  f"the watcher missed {len(missed)} events: {sorted(missed)[:5]}"))
        check_once(list(self.seen))


class Client:
    """Writes and reads one key space over HTTP, through whichever node answers."""

    def __init__(self, cluster: Cluster, port: int) -> None:
        self.cluster, self.port, self.place = cluster, port, 0
        self.connection: http.client.HTTPConnection | None = None

    def ask(self, call: str, body: dict[str, str]) -> dict[str, object]:
        """Sends a request once. An error means that its outcome may be unknown."""
        try:
            if self.connection is None:
                names = self.cluster.members
                host = self.cluster.host(names[self.place % len(names)])
                self.connection = http.client.HTTPConnection(host, self.port, timeout=ATTEMPT_SECONDS)
            self.connection.request("POST", f"/v3/kv/{call}", json.dumps(body))
            response = self.connection.getresponse()
            answer: dict[str, object] = json.loads(response.read())
            if response.status == http.HTTPStatus.OK:
                return answer
            raise ConnectionError(str(answer))
        except (OSError, http.client.HTTPException, json.JSONDecodeError) as error:
            if self.connection is not None:
                self.connection.close()
            self.connection, self.place = None, self.place + 1
            raise ConnectionError(str(error)) from error

    def until_done(self, call: str, body: dict[str, str]) -> dict[str, object]:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                return self.ask(call, body)
            except ConnectionError as error:
                if time.monotonic() > deadline:
                    raise Fatal(f"port {self.port} does not answer: {error}") from error
                time.sleep(0.01)

    def put(self, key: str, value: str) -> None:
        self.until_done("put", {"key": encoded(key), "value": encoded(value)})

    def get(self, key: str) -> str | None:
        found = self.until_done("range", {"key": encoded(key)}).get("kvs")
        return base64.b64decode(found[0]["value"]).decode() if isinstance(found, list) and found else None


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Counter(Background):
    """Counts up in one key of a key space. The last number that was acknowledged must stay."""

    def __init__(self, cluster: Cluster, port: int) -> None:
        super().__init__()
        self.client, self.acknowledged = Client(cluster, port), 0

    def step(self) -> None:
        self.client.put("count", str(self.acknowledged + 1))
        self.acknowledged += 1

    def check(self) -> None:
        self.stop()
        found = self.client.get("count")
        expect(found == str(self.acknowledged),
               f"port {self.client.port}: {self.acknowledged} was acknowledged, {found} is stored")

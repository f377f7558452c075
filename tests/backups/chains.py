"""Clients that write to one service after another, each write only after the one before was acknowledged."""

import base64
import concurrent.futures
import contextlib
import dataclasses
import http.client
import itertools
import json
import threading
import urllib.request
from collections.abc import Callable, Iterator

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect
from tests.harness.cluster import BUCKET, CLIENT_PORT, Cluster
from tests.sagas.api import Coordinator
from tests.sagas.tools import base_url
from tests.streams.wire import batch, coordinator, create_topic, leader
from tests.tables.client import dynamo, item

PORTS = ("s3", "kafka", "zookeeper", "dynamodb")
TEAM_PORT = 24001
# A restore lowers offsets beyond the end of their partition.
OFFSETS_MAX = 50_000


@dataclasses.dataclass(frozen=True)
class Link:
    """One kind of data. `write` and `has` take the name of a chain, and the number of a round."""

    name: str
    write: Callable[[str, int], object]
    has: Callable[[str, int], object]


class Services:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.turns = itertools.count()

    def prepare(self, chains: list[str]) -> None:
        self.cluster.run("keyspace", "create", "team", f"--port={TEAM_PORT}")
        eventually(lambda: dynamo(self.cluster).create("chains", "name:S"))
        for topic in (*chains, "consumed"):
            create_topic(self.cluster.brokers(), topic)
        with leader(self.cluster.brokers(), "consumed") as connection:
            assert connection.produce("consumed", batch([b""] * OFFSETS_MAX))[0] == 0

    def node(self) -> str:
        running = self.cluster.running()
        return running[next(self.turns) % len(running)]

    def call(self, port: int, call: str, key: str) -> dict[str, object]:
        url = f"http://{self.cluster.host(self.node())}:{port}/v3/kv/{call}"
        body = json.dumps({"key": base64.b64encode(key.encode()).decode()}).encode()
        try:
            with urllib.request.urlopen(url, body, TIMEOUT_SECONDS) as response:
                return dict(json.load(response))
        except (OSError, http.client.HTTPException) as error:
            raise Failed(f"{call} {key}: {error}") from error

    def keys(self, name: str, port: int) -> Link:
        return Link(name, lambda chain, number: self.call(port, "put", f"{chain}/{number}"),
                    lambda chain, number: self.call(port, "range", f"{chain}/{number}").get("kvs"))

    def put_item(self, chain: str, number: int) -> None:
        try:
            dynamo(self.cluster, self.node()).put("chains", item(name=f"{chain}{number}"))
        except (OSError, http.client.HTTPException) as error:
            raise Failed(f"putting an item: {error}") from error

    def produce(self, chain: str, number: int) -> None:
        with leader(self.cluster.brokers(), chain) as connection:
            expect(connection.produce(chain, batch([b"<%d>" % number]))[0] == 0, "a message is refused")

    def commit(self, chain: str, number: int) -> None:
        with coordinator(self.cluster.brokers(), chain) as connection:
            expect(connection.commit(chain, "consumed", number % OFFSETS_MAX) == 0, "an offset is refused")

    def has_offset(self, chain: str, number: int) -> bool:
        with coordinator(self.cluster.brokers(), chain) as connection:
            error, offset, _ = connection.committed(chain, "consumed")
        expect(error == 0, "an offset cannot be read")
        return offset >= number

    def has_file(self, chain: str, number: int) -> bool:
        response = self.cluster.gateway(self.node()).request("GET", f"{BUCKET}/{chain}/{number}")
        expect(response.status in (200, 404), f"reading a file: {response}")
        return response.status == 200

    def sagas(self) -> Coordinator:
        return Coordinator(base_url(self.cluster, self.node()))

    def links(self) -> list[Link]:
        cluster = self.cluster
        return [
            self.keys("key", CLIENT_PORT),
            Link("file", lambda chain, number: cluster.gateway(self.node())
                 .request("PUT", f"{BUCKET}/{chain}/{number}", b"bytes").expect(200, "a put"), self.has_file),
            Link("item", self.put_item,
                 lambda chain, number: dynamo(cluster).get("chains", item(name=f"{chain}{number}"))),
            Link("message", self.produce,
                 lambda chain, number: f"<{number}>" in cluster.run("consume", chain, "--to-end")),
            self.keys("key space", TEAM_PORT),
            Link("offset", self.commit, self.has_offset),
            Link("saga", lambda chain, number: self.sagas().expect(
                200, "prepare", {"gid": f"{chain}{number}", "trans_type": "tcc", "timeout_to_fail": 3600}),
                lambda chain, number: self.sagas().status(f"{chain}{number}")),
            Link("znode", lambda chain, number: cluster.run("txn", f"--then=put zk:/{chain}{number} x", seconds=5),
                 lambda chain, number: self.call(CLIENT_PORT, "range", f"zk:/{chain}{number}").get("kvs")),
        ]

    def chains(self) -> dict[str, list[Link]]:
        """Each begins its rounds with a key. Over two rounds, every kind comes before every other one."""
        first, *others = self.links()
        return {"forward": [first, *others], "backward": [first, *reversed(others)]}

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        """Begins the block once each chain has two rounds. A busy consumer group runs beside them."""
        def write(chain: str, links: list[Link]) -> None:
            for number in itertools.count(1):
                for link in links:
                    if stopping.is_set():
                        return
                    eventually(lambda: link.write(chain, number))
                rounds[chain] = number

        stopping = threading.Event()
        rounds: dict[str, int] = {}
        chains = self.chains() | {"busy": [Link("offset", self.commit, self.has_offset)]}
        self.prepare(list(self.chains()))
        with concurrent.futures.ThreadPoolExecutor(len(chains)) as pool:
            writers = pool.map(write, chains, chains.values())
            try:
                eventually(lambda: expect(all(rounds.get(chain, 0) > 1 for chain in chains), f"only {rounds}"))
                yield
            finally:
                stopping.set()
            list(writers)

    def gaps(self) -> list[str]:
        """Names the writes that the cluster has without the one before."""
        found = []
        for chain, links in self.chains().items():
            keys = eventually(lambda: self.cluster.read("get", "--prefix", f"{chain}/")["keys"])
            last = max(int(key["key"].partition("/")[2]) for key in keys)
            writes = [(link, number) for number in (last - 1, last, last + 1) for link in links]
            present = [bool(eventually(lambda: link.has(chain, number))) for link, number in writes]
            if not present[0]:
                found.append(f"{chain}: key {last} without the one before")
            for (earlier, has_earlier), (later, has_later) in itertools.pairwise(zip(writes, present, strict=True)):
                if has_later and not has_earlier:
                    found.append(f"{chain}: {later[0].name} {later[1]} without {earlier[0].name} {earlier[1]}")
        return found

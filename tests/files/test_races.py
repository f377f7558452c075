"""Requests that compete for one key."""

import concurrent.futures
import dataclasses
import itertools
import random
import threading
import time
from collections.abc import Callable, Sequence
from typing import TypeVar

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect, in_parallel
from tests.harness.cluster import BUCKET, FREE_SOON, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, Content, Fields, Gateway, Outcome, Response

CLIENTS = 100
# The node dies at most so long after the clients are let go, in seconds: while their entries are on their way.
KILL_DELAY_MAX = 0.03

T = TypeVar("T")


class Race:
    """100 clients of one key, and a node that is killed as they start."""

    def __init__(self, run: Run, cluster: Cluster, victim: str, name: str) -> None:
        self.run, self.cluster, self.victim, self.name = run, cluster, victim, name
        self.start = threading.Barrier(CLIENTS + 1, timeout=TIMEOUT_SECONDS)
        self.survivors = [cluster.gateway(it) for it in cluster.members if it != victim]

    def between(self, client: Callable[[int], T], delay: float = KILL_DELAY_MAX) -> list[T]:
        with concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
            results = pool.map(client, range(CLIENTS))
            self.start.wait()
            time.sleep(self.run.chance.uniform(0, delay))
            self.cluster.kill(self.victim)
            finished = list(results)
        self.cluster.start(self.victim)
        return finished

    def body(self, client: int) -> bytes:
        """Half of the bodies are inline, and half have a chunk."""
        return Content(f"{self.name} {client}", (4 + client % 2) * KIB).whole()

    def put_at_start(self, gateway: Gateway, client: int, headers: Fields) -> Response:
        """Holds the last byte back, so that no put can be refused before the others have begun."""
        body = self.body(client)
        exchange = gateway.begin("PUT", self.name, len(body), headers=headers).send([body[:-1]])
        self.start.wait()
        return exchange.send([body[-1:]]).response()

    def stored(self) -> bytes:
        found = {eventually(lambda: it.request("GET", self.name).expect(200, "a get")).body
                 for it in self.cluster.gateways()}
        expect(len(found) == 1, f"the nodes differ in {self.name}")
        return found.pop()

    def create(self) -> None:
        condition = {"if-none-match": "*"}

        def client(number: int) -> list[Response]:
            responses = [self.put_at_start(self.cluster.gateways()[number % 3], number, condition)]

            def retry() -> None:
                if responses[-1].is_unavailable():
                    responses.append(self.survivors[number % 2].request("PUT", self.name, self.body(number),
                                                                        headers=condition))
                expect(not responses[-1].is_unavailable(), f"a conditional put gets {responses[-1]}")

            eventually(retry)
            expect(responses[-1].status in (200, 412), f"a conditional put gets {responses[-1]}")
            return responses

        results, stored = self.between(client), self.stored()
        done, unknown = ([number for number, got in enumerate(results) if any(it.outcome == outcome for it in got)]
                         for outcome in (Outcome.DONE, Outcome.UNKNOWN))
        expect(len(done) <= 1, f"the clients {done} have all created {self.name}")
        # A winner that missed its response gets 412 when it retries.
        expect(stored in map(self.body, done or unknown), f"{self.name} is not of the winner: {done}, {unknown}")

    def append(self) -> None:
        self.survivors[0].request("PUT", self.name).expect(200, "a put")

        def client(number: int) -> None:
            line, chance, may_be_there = f"{number:080}\n".encode(), random.Random(number), False
            self.start.wait()
            deadline = time.monotonic() + TIMEOUT_SECONDS
            for attempt in itertools.count(1):
                gateway = chance.choice(self.cluster.gateways())
                response = gateway.request("GET", self.name)
                if response.status == 200:
                    if may_be_there and line in response.body:
                        return
                    condition = {"if-match": response.headers["etag"]}
                    response = gateway.request("PUT", self.name, response.body + line, headers=condition)
                    if response.status == 200:
                        return
                    may_be_there |= response.outcome == Outcome.UNKNOWN
                expect(response.status == 412 or response.is_unavailable(), f"client {number} gets {response}")
                expect(time.monotonic() < deadline, f"client {number} cannot add its line: {response}")
                time.sleep(chance.uniform(0, min(3, 0.1 * attempt)))

        self.between(client, delay=1)
        lines = sorted(map(int, self.stored().splitlines()))
        expect(lines == list(range(CLIENTS)), f"{self.name} has the lines {lines}")

    def overwrite(self) -> None:
        for response in self.between(lambda number: self.put_at_start(self.survivors[number // 2 % 2], number, {})):
            response.expect(200, "one of many puts to a key, through a node that stays")
        expect(self.stored() in map(self.body, range(CLIENTS)), f"{self.name} has bytes that no client wrote")


def test_conditions(run: Run) -> None:
    """100 clients create, append to and overwrite one key, while the leader is killed.

    One creates it with `If-None-Match`, each adds its line once with `If-Match`, and all plain puts succeed.
    """
    with run.cluster() as cluster:
        for race, rounds in ((Race.create, 5), (Race.append, 2), (Race.overwrite, 5)):
            # Whichever node leads the group of files, its turn comes.
            for number, victim in enumerate(cluster.members * run.scaled(rounds)):
                race(Race(run, cluster, victim, f"{BUCKET}/{race.__name__}-{number}"))
                cluster.await_copies()
            run.say(f"{race.__name__}: ok")
        cluster.expect_clean()


REQUESTS = ("complete", "complete", "part", "abort", "overwrite", "delete")
# The status of each of the requests, and what the object is afterwards.
Result = tuple[list[tuple[str, int]], str | None]


@dataclasses.dataclass
class Model:
    """A reference model of an upload with one part, over an object that exists."""

    # The number that the request `part` uploads: 1 replaces the part, and 2 is not listed by the completion.
    part: int
    is_open: bool = True
    has_listed_part: bool = True
    content: str | None = "old"

    def status_of(self, request: str) -> int:
        if request in ("overwrite", "delete"):
            self.content = "new" if request == "overwrite" else None
            return 200 if self.content else 204
        if not self.is_open:
            return 200 if request == "complete" and self.content == "uploaded" else 404
        if request == "part":
            self.has_listed_part = self.part != 1
            return 200
        if request == "abort":
            self.is_open = False
            return 204
        if not self.has_listed_part:
            return 400
        self.is_open, self.content = False, "uploaded"
        return 200

    def result_of(self, order: Sequence[str]) -> Result:
        return [(request, self.status_of(request)) for request in order], self.content


class Upload:
    """The same in a cluster."""

    def __init__(self, cluster: Cluster, name: str, part: int) -> None:
        self.gateways, self.name, self.part = cluster.gateways(), name, part
        first = self.gateways[0]
        first.request("PUT", name, self.body("old")).expect(200, "a put")
        self.id = first.create_upload(name).expect(200, "the creation of an upload").texts("UploadId")[0]
        self.etag = first.put_part(name, self.id, 1, self.body("uploaded")).expect(200, "a part").headers["etag"]

    def body(self, content: str) -> bytes:
        return Content(f"{self.name} {content}", 5 * KIB).whole()

    def status_of(self, numbered: tuple[int, str]) -> tuple[str, int]:
        gateway, request = self.gateways[numbered[0] % 3], numbered[1]
        send: dict[str, Callable[[], Response]] = {
            "complete": lambda: gateway.complete(self.name, self.id, [self.etag]),
            "part": lambda: gateway.put_part(self.name, self.id, self.part, self.body("another part")),
            "abort": lambda: gateway.request("DELETE", self.name, query={"uploadId": self.id}),
            "overwrite": lambda: gateway.request("PUT", self.name, self.body("new")),
            "delete": lambda: gateway.request("DELETE", self.name),
        }
        return request, send[request]().status

    def result_of(self, order: Sequence[str], threads: int) -> Result:
        statuses = in_parallel(self.status_of, enumerate(order), threads)
        found = self.gateways[0].request("GET", self.name)
        contents = {self.body(it): it for it in ("old", "new", "uploaded")}
        return statuses, None if found.status == 404 else contents.get(found.body, str(found))


def without_order(result: Result) -> Result:
    return sorted(result[0]), result[1]


def test_completions(run: Run) -> None:
    """A completion meets a part, an abort, an overwrite, a delete and its repetition: in every order, and at once.

    A reference model judges the results. No chunk is left afterwards.
    """
    orders = sorted(set(itertools.permutations(REQUESTS)))
    cases = list(itertools.product(orders, (1, 2)))
    possible = [(part, without_order(Model(part).result_of(order))) for order, part in cases]
    with run.cluster(FREE_SOON) as cluster:
        def check(case: tuple[Sequence[str], int]) -> None:
            order, part = case
            name = f"{BUCKET}/{part}-{'-'.join(order)}"
            found, wanted = Upload(cluster, name, part).result_of(order, 1), Model(part).result_of(order)
            expect(found == wanted, f"{name}: {found} instead of {wanted}")
            found = Upload(cluster, f"{name}-at-once", part).result_of(order, len(order))
            expect((part, without_order(found)) in possible, f"{name}, all at once: no order explains {found}")

        chosen = run.chance.sample(cases, min(len(cases), run.scaled(len(cases))))
        in_parallel(check, chosen, 4)
        cluster.expect_clean()
        gateway = cluster.gateway("n1")
        in_parallel(lambda key: gateway.delete(f"{BUCKET}/{key}"), gateway.names(BUCKET), 4)
        cluster.await_no_chunks()
        cluster.expect_clean()
        run.say(f"{len(chosen)} orders, and no chunk is left")

"""Clients that keep changing files, and know at all times which contents a correct cluster may have."""

import abc
import collections
import contextlib
import dataclasses
import functools
import random
import threading
import time
from collections.abc import Iterator, Sequence

from tests.files.clients import Tool
from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.s3 import KIB, MIB, PART_BYTES_MIN, Content, Gateway, Outcome, Response, hash_of

# The hash of each key, or None if it is absent.
State = dict[str, str | None]
# The largest inline object, the smallest one with a chunk, and one of many blocks.
SMALL_SIZES = (4 * KIB, 4 * KIB + 1, MIB)
# The keys that a writer changes again and again.
BUSY_KEYS = 6


@dataclasses.dataclass
class Ledger:
    """What one client has done to its bucket."""

    certain: State = dataclasses.field(default_factory=dict)
    # The states before and after each change with an unknown outcome. It may still happen, so its keys are left alone.
    unknown: list[tuple[State, State]] = dataclasses.field(default_factory=list)

    def note(self, change: State, outcome: Outcome) -> None:
        before = {key: self.certain.pop(key, None) for key in change}
        if outcome == Outcome.UNKNOWN:
            self.unknown.append((before, change))
        else:
            self.certain.update(change if outcome == Outcome.DONE else before)

    def unknown_keys(self) -> set[str]:
        return {key for _, change in self.unknown for key in change}

    def check_names(self, names: list[str], who: str) -> None:
        expect(len(names) == len(set(names)), f"{who} lists a key twice: {names}")
        listed, present = set(names) - self.unknown_keys(), {key for key, found in self.certain.items() if found}
        expect(listed == present, f"{who} lacks {sorted(present - listed)}, and has {sorted(listed - present)}, "
                                  "which were deleted or never written")

    def check(self, found: State, who: str) -> None:
        self.check_names([key for key, hashed in found.items() if hashed], who)
        differing = [key for key, hashed in self.certain.items() if found.get(key) != hashed]
        expect(not differing, f"{who} has other bytes for {differing}")
        for before, after in self.unknown:
            now = {key: found.get(key) for key in after}
            expect(now in (before, after), f"{who} has {now}, which is neither {before} nor {after}")


def hash_in(response: Response, what: str) -> str | None:
    if response.status == 404:
        response.expect(404, what, "NoSuchKey")
        return None
    return hash_of([response.expect(200, what).body])


def read_all(gateway: Gateway, bucket: str, more: Sequence[str] = ()) -> State:
    """Reads the keys that a node lists, and `more`, which it must list unless they are absent."""
    listed = set(gateway.names(bucket))
    found = {key: hash_in(gateway.request("GET", f"{bucket}/{key}"), f"a get of {bucket}/{key} at {gateway.host}")
             for key in sorted({*listed, *more})}
    differing = listed ^ {key for key, hashed in found.items() if hashed}
    expect(not differing, f"listing and gets of {bucket} at {gateway.host} differ in {differing}")
    return found


class Writer(threading.Thread, abc.ABC):
    """Changes a bucket of its own, each time through a random node."""

    def __init__(self, cluster: Cluster, bucket: str, seed: float) -> None:
        super().__init__(daemon=True)
        self.cluster, self.bucket, self.chance = cluster, bucket, random.Random(seed)
        self.outcomes: collections.Counter[Outcome] = collections.Counter()
        self.steps, self.is_stopping = 0, False
        self.may_go_on = threading.Event()
        self.may_go_on.set()
        self.failure: BaseException | None = None
        cluster.gateways()[0].request("PUT", bucket).expect(200, "creating a bucket")

    @abc.abstractmethod
    def step(self) -> None: ...

    @abc.abstractmethod
    def check_all(self) -> None: ...

    def run(self) -> None:
        try:
            while not self.is_stopping:
                self.may_go_on.wait()
                self.steps += 1
                self.step()
        except BaseException as failure:
            self.failure = failure

    def gateway(self) -> Gateway:
        return self.chance.choice(self.cluster.gateways())

    def raise_failure(self) -> None:
        if self.failure is not None:
            raise self.failure

    def summary(self) -> str:
        counts = (f"{self.outcomes[it]} {it.name.lower().replace('_', ' ')}" for it in Outcome)
        return f"{self.bucket}: {', '.join(counts)}"


class ObjectWriter(Writer):
    """Uploads, overwrites, lists and deletes objects."""

    def __init__(self, cluster: Cluster, bucket: str, seed: float, large_bytes: int) -> None:
        super().__init__(cluster, bucket, seed)
        self.large_bytes, self.ledger = large_bytes, Ledger()

    @abc.abstractmethod
    def put(self, key: str, content: Content) -> Outcome: ...

    @abc.abstractmethod
    def delete(self, key: str) -> Outcome: ...

    @abc.abstractmethod
    def names(self) -> list[str]:
        """Raises `Failed` if the node is unavailable."""

    def step(self) -> None:
        key, turn = self.busy_key(f"busy-{self.chance.randrange(BUSY_KEYS)}"), self.steps % 8
        if turn == 1:
            self.upload(self.busy_key("large"), self.large_bytes)
        elif turn == 2:
            self.upload(f"kept-{self.steps}", self.chance.choice(SMALL_SIZES[:2]))
        elif turn == 3:
            self.ledger.check_names(eventually(self.names), f"a listing of {self.bucket}")
        elif self.ledger.certain.get(key) and self.chance.random() < 0.5:
            self.remove(key)
        else:
            self.upload(key, self.chance.choice(SMALL_SIZES))

    def busy_key(self, stem: str) -> str:
        unknown = self.ledger.unknown_keys()
        return next(key for number in range(len(unknown) + 1) if (key := f"{stem}.{number}") not in unknown)

    def upload(self, key: str, size: int) -> None:
        content = Content(f"{self.bucket} {self.steps}", size)
        self.note({key: content.hash()}, self.put(key, content))

    def remove(self, key: str) -> None:
        self.note({key: None}, self.delete(key))

    def note(self, change: State, outcome: Outcome) -> None:
        """Also reads the keys back, since the next change would hide a lost one."""
        self.ledger.note(change, outcome)
        for key in change.keys() & self.ledger.certain.keys():
            found = hash_in(eventually(functools.partial(self.read, key)), f"a get of {self.bucket}/{key}")
            expect(found == self.ledger.certain[key],
                   f"{self.bucket}/{key} is {found}, though its change to {change[key]} was {outcome.name}")
        self.outcomes[outcome] += 1

    def read(self, key: str) -> Response:
        response = self.gateway().request("GET", f"{self.bucket}/{key}")
        expect(not response.is_unavailable(), f"{self.bucket}/{key} is unavailable: {response}")
        return response

    def check_all(self) -> None:
        """Reads every file through every node. They must also agree on the changes with an unknown outcome."""
        keys = [*self.ledger.certain, *self.ledger.unknown_keys()]
        states = [read_all(gateway, self.bucket, keys) for gateway in self.cluster.gateways()]
        for name, state in zip(self.cluster.members, states, strict=True):
            self.ledger.check(state, f"{self.bucket} at {name}")
            expect(state == states[0], f"the nodes differ in {self.bucket}: {state.items() ^ states[0].items()}")


class DirectWriter(ObjectWriter):
    """Never retries, so it also knows which writes were refused. It renames with `synod files mv`."""

    def outcome_of(self, response: Response) -> Outcome:
        expect(response.outcome == Outcome.DONE or response.is_unavailable(), f"a write gets {response}")
        return response.outcome

    def put(self, key: str, content: Content) -> Outcome:
        gateway = self.gateway()
        is_in_parts = content.size > PART_BYTES_MIN or self.chance.random() < 0.3
        return self.outcome_of((gateway.put_in_parts if is_in_parts else gateway.put)(f"{self.bucket}/{key}", content))

    def delete(self, key: str) -> Outcome:
        return self.outcome_of(self.gateway().request("DELETE", f"{self.bucket}/{key}"))

    def names(self) -> list[str]:
        return self.gateway().names(self.bucket)

    def remove(self, key: str) -> None:
        target = self.busy_key(f"busy-{self.chance.randrange(BUSY_KEYS)}")
        if target == key or self.chance.random() < 0.5:
            return super().remove(key)
        node, names = self.chance.choice(self.cluster.members), (f"{self.bucket}/{it}" for it in (key, target))
        code = self.cluster.attempt("files", "mv", *names, at=node).returncode
        expect(code in (0, 3, 4), f"`synod files mv` of {self.bucket}/{key} ends with {code}")
        outcome = {0: Outcome.DONE, 3: Outcome.NOT_DONE, 4: Outcome.UNKNOWN}[code]
        self.note({key: None, target: self.ledger.certain[key]}, outcome)


class ToolWriter(ObjectWriter):
    """Uses a real client. It retries by itself, so a failure that it reports has an unknown outcome."""

    def __init__(self, tools: list[Tool], bucket: str, seed: float, large_bytes: int) -> None:
        super().__init__(tools[0].cluster, bucket, seed, large_bytes)
        self.tools = tools

    def put(self, key: str, content: Content) -> Outcome:
        path = self.cluster.directory / f"upload-{self.bucket}"
        path.write_bytes(content.whole())
        with contextlib.suppress(Failed):
            self.chance.choice(self.tools).put(f"{self.bucket}/{key}", path)
            return Outcome.DONE
        return Outcome.UNKNOWN

    def delete(self, key: str) -> Outcome:
        with contextlib.suppress(Failed):
            self.chance.choice(self.tools).delete(f"{self.bucket}/{key}")
            return Outcome.DONE
        return Outcome.UNKNOWN

    def names(self) -> list[str]:
        return self.chance.choice(self.tools).names(self.bucket)


def await_progress(writers: Sequence[Writer], changes: int = 1) -> None:
    """Waits until so many more changes of each writer have succeeded."""
    wanted = [it.outcomes[Outcome.DONE] + changes for it in writers]
    deadline = time.monotonic() + TIMEOUT_SECONDS
    for writer, count in zip(writers, wanted, strict=True):
        while writer.outcomes[Outcome.DONE] < count:
            writer.raise_failure()
            writer.cluster.expect_alive()
            expect(time.monotonic() < deadline, f"writes no longer succeed; {writer.summary()}")
            time.sleep(0.05)


@contextlib.contextmanager
def pausing(writers: Sequence[Writer]) -> Iterator[None]:
    """The writers begin no further step meanwhile."""
    for writer in writers:
        writer.may_go_on.clear()
    try:
        yield
    finally:
        for writer in writers:
            writer.may_go_on.set()


@contextlib.contextmanager
def writing(writers: Sequence[Writer]) -> Iterator[None]:
    for writer in writers:
        writer.start()
    try:
        await_progress(writers)
        yield
    finally:
        for writer in writers:
            writer.is_stopping = True
    for writer in writers:
        writer.join()
        writer.raise_failure()

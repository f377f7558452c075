"""Reads, commits, and functions that run as transactions."""

import base64
import dataclasses
import hashlib
import inspect
import itertools
import os
import re
import secrets
import ssl
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NoReturn, Self, TypeVar

from synod._commit import Commit, Data, EncodedItem, Json, Key, encoded, key_json, split, to_bytes
from synod._endpoint import Endpoint
from synod._environment import user_of_environment
from synod._errors import AlreadyCommitted, ConditionFailed, Refused, Unavailable, Unknown
from synod._gateway import COMMIT, OUTCOME, RANGE, READ, TOPIC_ID, Gateway, attempts
from synod._items import Attributes, Item, dumps, loads

T = TypeVar("T")
# The keys that record the outcomes of ids.
IDS = "synod/commits/"
# What the server adds to the value of an id that expires.
PERIOD = re.compile(rb" \d+\.\.\d+")
# The keys of a prefix that one request reads: few requests, and with usual values a response below a megabyte.
PAGE_KEYS_MAX = 1000
# gRPC's codes.
FAILED_PRECONDITION, OUT_OF_RANGE = 9, 11


@dataclasses.dataclass(frozen=True)
class KeyValue:
    """A key that exists."""

    value: bytes
    mod_revision: int
    """The revision of its last write."""


@dataclasses.dataclass(frozen=True)
class Committed:
    """A commit that has taken effect."""

    revision: int
    """Its revision in the default key space, if it wrote there or has an id."""
    is_repeated: bool
    """Whether an earlier request with its id had committed it."""


class Client:
    """A cluster. Threads and forked processes may share it."""

    def __init__(self, endpoints: str | Iterable[str] | None = None, *, user: tuple[str, str] | None = None,
                 tls: ssl.SSLContext | None = None, key_space_users: Mapping[str, tuple[str, str]] | None = None,
                 znode_digests: Sequence[str] = (), timeout: float = 30) -> None:
        """A user is a name and a password. `timeout` is for a call with its retries, in seconds.

        Without `endpoints`, the variables SYNOD_ENDPOINTS, SYNOD_USER (NAME:PASSWORD, or NAME with
        SYNOD_PASSWORD_FILE) and SYNOD_CACERT apply.
        """
        if endpoints is None:
            endpoints = os.environ.get("SYNOD_ENDPOINTS") or "127.0.0.1:2379"
            user = user or user_of_environment()
            if not tls and (authority := os.environ.get("SYNOD_CACERT")):
                tls = ssl.create_default_context(cafile=authority)
        urls = [it.strip() for it in (endpoints.split(",") if isinstance(endpoints, str) else endpoints) if it.strip()]
        if not urls or timeout <= 0:
            raise ValueError("a client needs an endpoint, and a timeout above 0")
        logins = {**(key_space_users or {}), **({"": user} if user else {})}
        if any(isinstance(it, str) or len(it) != 2 for it in logins.values()):
            raise TypeError("a user is a pair of a name and a password")
        if tls is not None and not isinstance(tls, ssl.SSLContext):
            raise TypeError("tls is an SSLContext, such as ssl.create_default_context(cafile=FILE)")
        self._gateway = Gateway([Endpoint(url, tls) for url in urls], logins, timeout)
        self._digests, self._timeout = list(znode_digests), timeout

    def get(self, key: Key) -> bytes | None:
        """Returns the value of a key or znode; None if it does not exist."""
        found = self.read(key)[0]
        return found.value if found else None

    def read(self, *keys: Key) -> list[KeyValue | None]:
        """Reads keys of any key spaces as of one moment."""
        return self.read_with_items(keys, ())[0]

    def read_prefix(self, prefix: Data) -> dict[bytes, KeyValue]:
        """Reads all keys of the default key space that begin with a prefix, as of one moment and in their order."""
        if isinstance(prefix, tuple):
            raise TypeError("only the default key space has prefixes here: read a team's on its port, with etcd's API")
        _, start = split(prefix)
        deadline = self._deadline()
        for _ in attempts(deadline):
            try:
                return self._read_range(start or b"\0", _end_of_prefix(start), deadline)
            except Refused as error:
                # Otherwise a compaction has removed the revision of the first page.
                if error.code != OUT_OF_RANGE:
                    raise
        raise Unavailable("compactions kept removing the revision at which the prefix was being read")

    def get_item(self, table: str, key: Attributes) -> Item | None:
        """Returns the item with this key; None if it does not exist."""
        return self.read_with_items((), [(table, key)])[1][0]

    def read_with_items(self, keys: Iterable[Key],
                        items: Iterable[tuple[str, Attributes]]) -> tuple[list[KeyValue | None], list[Item | None]]:
        """Reads keys and items as of one moment. A pair of a table and a key names each item."""
        if isinstance(keys, str | bytes):
            raise TypeError("keys is a list of keys, not one key")
        wanted = [EncodedItem(table, dumps(key)) for table, key in items]
        values, results = self._read(list(keys), wanted, self._deadline())
        return values, [loads(it.get("item")) for it in results]

    def topic_id(self, topic: str) -> bytes:
        """Returns the id that tells a topic from earlier and later ones of its name, for `Commit.advance`.

        It is empty, and requires nothing, below cluster version 6. A topic that does not exist raises `Refused`.
        """
        return self._topic_id(topic, self._deadline())

    def commit(self, commit: Commit, *, id: str | None = None, id_lifetime_seconds: int = 0) -> Committed:
        """Applies all operations, or raises `ConditionFailed`.

        With an id, it also retries after an unknown outcome, and every repetition gets the same result. The id stays
        for its lifetime; by default, for the cluster's `commit-id-lifetime`, a week.
        """
        self._check_lifetime(id_lifetime_seconds)
        return self._commit(commit, self._deadline(), "" if id is None else _checked(id), id_lifetime_seconds,
                            is_patient=id is None)

    def outcome(self, id: str) -> bool:
        """Returns whether the commit with this id has taken effect. Aborts it unless it has, so the result is final.

        A commit whose id has expired counts as aborted.
        """
        answer = self._gateway.call(OUTCOME, {"id": _checked(id)}, (), self._deadline(), repeats=True)
        return bool(answer.get("committed"))

    def run(self, function: Callable[["Transaction"], T], *, id: str | None = None,
            fingerprint: Data | None = None, id_lifetime_seconds: int = 0) -> T:
        """Runs a function as one transaction, and returns its result. Its exceptions abort the transaction.

        The function runs again if anything it has read has changed, so it should have no other effects. With an id,
        it also runs again after an unknown outcome, and commits at most once: a later call raises `AlreadyCommitted`.
        The first run may take any time: the timeout begins anew with each of its requests.

        A `fingerprint`, such as the body of a request, says what the id is used for. If the id has committed with
        another fingerprint, the call raises `Refused` instead. The id stays as long as that of `commit`.
        """
        if id is None and (fingerprint is not None or id_lifetime_seconds):
            raise ValueError("a fingerprint or a lifetime belongs to an id: give one")
        self._check_lifetime(id_lifetime_seconds)
        run_id = None if id is None else _RunId.of(id, fingerprint, id_lifetime_seconds)
        # The result of each run that may have committed, by what it writes to the key of the id.
        in_doubt: dict[bytes, T] = {}
        try:
            for transaction in self._runs():
                if run_id and (recorded := transaction.get(run_id.key)) is not None:
                    # No other run can commit any more.
                    results, in_doubt = in_doubt, {}
                    recorded = PERIOD.sub(b"", recorded, count=1)
                    return results[recorded] if recorded in results else run_id.refuse(recorded)
                for result in transaction._run(function, run_id, in_doubt):
                    return result
            raise Unavailable("other commits kept changing the keys of the transaction, or the cluster is down")
        except Exception as error:
            if in_doubt:
                raise Unknown(f"one run may still commit, so call it again with its id. Afterwards: {error}") from error
            raise

    def close(self) -> None:
        """Closes the idle connections."""
        for endpoint in self._gateway.endpoints:
            endpoint.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _check_lifetime(self, seconds: int) -> None:
        if seconds and seconds <= 2 * self._timeout:
            raise ValueError("the lifetime of an id must be more than twice the timeout, or a retry could commit again")

    def _deadline(self) -> float:
        return time.monotonic() + self._timeout

    def _runs(self) -> Iterator["Transaction"]:
        """Later runs end within one timeout after the first commit was sent, which the lifetime of an id outlasts."""
        first = Transaction(self, self._deadline(), is_first=True)
        yield first
        for _ in itertools.islice(attempts(first._deadline), 1, None):
            yield Transaction(self, first._deadline)

    def _topic_id(self, topic: str, deadline: float) -> bytes:
        try:
            answer = self._gateway.call(TOPIC_ID, {"topic": topic}, (), deadline, repeats=True)
        except Refused as error:
            # A member of release 0.5 does not know the path.
            if not error.code and "responds with 404" in str(error):
                return b""
            raise
        return base64.b64decode(answer.get("id", ""))

    def _read(self, keys: Sequence[Key], items: Sequence[EncodedItem],
              deadline: float) -> tuple[list[KeyValue | None], list[Json]]:
        if not (keys or items):
            return [], []
        wanted = [*map(key_json, keys), *({"item": it._asdict()} for it in items)]
        body = {"keys": wanted, "znode_digests": self._digests}
        results = self._gateway.call(READ, body, {split(key)[0] for key in keys}, deadline, repeats=True)["results"]
        values = [_key_value(it["kv"]) if it else None for it in results[:len(keys)]]
        return values, results[len(keys):]

    def _read_range(self, start: bytes, end: bytes, deadline: float) -> dict[bytes, KeyValue]:
        found: dict[bytes, KeyValue] = {}
        revision = 0
        while True:
            body = {**encoded(key=start, range_end=end), "limit": PAGE_KEYS_MAX, "revision": str(revision)}
            page = self._gateway.call(RANGE, body, (), deadline, repeats=True)
            found.update((base64.b64decode(stored["key"]), _key_value(stored)) for stored in page.get("kvs", ()))
            if not page.get("more"):
                return found
            revision = revision or int(page["header"]["revision"])
            start = next(reversed(found)) + b"\0"

    def _commit(self, commit: Commit, deadline: float, id: str = "", lifetime: int = 0, *,
                is_patient: bool) -> Committed:
        body = {**commit._json(), "id": id, "id_lifetime_seconds": lifetime, "znode_digests": self._digests}
        answer = self._gateway.call(COMMIT, body, commit._key_spaces(), deadline, repeats=bool(id),
                                    is_patient=is_patient)
        if not answer.get("committed"):
            number = answer.get("failed_condition", 0)
            raise ConditionFailed(commit._why_failed(number), number)
        return Committed(int(answer["header"].get("revision", 0)), answer.get("is_repeated", False))


def _key_value(stored: Json) -> KeyValue:
    return KeyValue(base64.b64decode(stored.get("value", "")), int(stored["mod_revision"]))


def _end_of_prefix(prefix: bytes) -> bytes:
    """The first key behind all that have the prefix. In etcd's API, a zero byte stands for no end."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else b"\0"


def _checked(id: str) -> str:
    """The API would take an empty id for none."""
    if not (0 < len(id.encode()) <= 256 and id.isprintable()):
        raise ValueError("an id has 1 to 256 bytes, and no control characters")
    return id


@dataclasses.dataclass(frozen=True)
class _RunId:
    """The id of a call of `Client.run`. docs/format/command.md has the values of its key."""

    id: str
    digest: str
    """Of the fingerprint; empty without one."""
    lifetime_seconds: int

    @classmethod
    def of(cls, id: str, fingerprint: Data | None, lifetime_seconds: int) -> Self:
        digest = "" if fingerprint is None else hashlib.sha256(to_bytes(fingerprint)).hexdigest()
        return cls(_checked(id), digest, lifetime_seconds)

    @property
    def key(self) -> str:
        return IDS + self.id

    def new_record(self) -> bytes:
        """A value that no other run writes. The server knows it by its beginning, and adds the period of the id."""
        return f"committed run-{secrets.token_hex(16)}{':' if self.digest else ''}{self.digest}".encode()

    def refuse(self, recorded: bytes) -> NoReturn:
        """Raises the error for an id whose key another call has written."""
        if not recorded.startswith(b"committed"):
            raise ConditionFailed(f"the id {self.id} is aborted: another try needs another one")
        _, _, digest = recorded.partition(b":")
        if digest and self.digest and digest != self.digest.encode():
            raise Refused(f"{self.id} belongs to a request with another fingerprint: use a new id", FAILED_PRECONDITION)
        raise AlreadyCommitted(f"the transaction {self.id} has committed before")


class Transaction(Commit):
    """One run of the function of `Client.run`. It keeps writes until the function returns, and `get` sees them."""

    def __init__(self, client: Client, deadline: float, *, is_first: bool = False) -> None:
        super().__init__()
        self._client, self._deadline, self._is_first = client, deadline, is_first
        self._seen: dict[Key, KeyValue | None] = {}
        self._seen_items: dict[EncodedItem, Json] = {}

    def get(self, key: Key) -> bytes | None:
        """Returns the value of a key or znode; None if it does not exist."""
        return self.get_many(key)[0]

    def get_many(self, *keys: Key) -> list[bytes | None]:
        """Returns the values of several keys, with at most one request."""
        wanted = [split(key) for key in keys]
        missing = list({key for key in wanted if key not in self._writes and key not in self._seen})
        self._seen.update(zip(missing, self._client._read(missing, (), self._next_deadline())[0], strict=True))
        return [self._value_of(key) for key in wanted]

    def get_item(self, table: str, key: Attributes) -> Item | None:
        """Returns an item; None if it does not exist. Unlike `get`, it does not see the transaction's own writes."""
        wanted = EncodedItem(table, dumps(key))
        if wanted not in self._seen_items:
            self._seen_items[wanted] = self._client._read((), [wanted], self._next_deadline())[1][0]
        return loads(self._seen_items[wanted].get("item"))

    def _next_deadline(self) -> float:
        """The deadline of a request that begins now. In the first run, the function's own time does not count."""
        if self._is_first:
            self._deadline = self._client._deadline()
        return self._deadline

    def _value_of(self, key: tuple[str, bytes]) -> bytes | None:
        """The value of a key that the transaction has read or written, after its own writes."""
        if key in self._writes:
            return self._writes[key]
        found = self._seen[key]
        if key in self._increments:
            return str((int(found.value) if found else 0) + self._increments[key].by).encode()
        return found.value if found else None

    def _run(self, function: Callable[["Transaction"], T], run_id: _RunId | None, in_doubt: dict[bytes, T]) -> list[T]:
        """Returns the result, or nothing if the function must run again."""
        try:
            result = function(self)
            if inspect.isawaitable(result) or inspect.isgenerator(result):
                raise TypeError("a transaction is an ordinary function; with asyncio, call run in asyncio.to_thread")
            return [result] if self._finish(result, run_id, in_doubt) else []
        except (Unknown, Unavailable):
            raise
        except Exception:
            # Reads of different moments, or an earlier run that has committed, may have caused it.
            if self._is_current():
                raise
            return []

    def _finish(self, result: T, run_id: _RunId | None, in_doubt: dict[bytes, T]) -> bool:
        # As an ordinary key, the id outlives a conflict. The id of a request would be aborted by it.
        if run_id:
            record = run_id.new_record()
            self.put(run_id.key, record)
        if not (self._writes or self._increments or self._others or self._conditions):
            return self._is_current()
        own = len(self._conditions)
        for key, found in self._seen.items():
            self.if_modified_at(key, found.mod_revision if found else 0)
        for item, read in self._seen_items.items():
            # The empty version requires that the item is still absent.
            self._check(item, version=read.get("item_version", ""))
        try:
            # An id or an offset tells afterwards what a silent node has done, so another node can take over.
            self._client._commit(self, self._next_deadline(), lifetime=run_id.lifetime_seconds if run_id else 0,
                                 is_patient=not (run_id or self._advances()))
            return True
        except ConditionFailed as failure:
            if not own < failure.number <= len(self._conditions):
                raise
        except Unknown:
            if not run_id:
                raise
            in_doubt[record] = result
        return False

    def _is_current(self) -> bool:
        now = self._client._read(list(self._seen), list(self._seen_items), self._next_deadline())
        return now == (list(self._seen.values()), list(self._seen_items.values()))

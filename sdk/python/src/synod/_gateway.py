"""Sends requests to the JSON gateway: retries, logins, and failover between endpoints."""

import itertools
import random
import ssl
import time
from collections.abc import Iterable, Iterator, Mapping

from synod._commit import Json
from synod._endpoint import Endpoint, Throttled
from synod._errors import Error, Refused, Unavailable, Unknown

# A node gives up a commit after about 8 s. One that is silent for longer has stalled.
RESPONSE_SECONDS = 10.0
# From about the time of a commit to about that of an election.
BACKOFF_SECONDS_MIN, BACKOFF_SECONDS_MAX = 0.004, 0.5
# gRPC's code.
UNAUTHENTICATED = 16
# The paths below `/v3/`.
COMMIT, READ, OUTCOME, AUTHENTICATE = (
    f"synod/transactions/{name}" for name in ("commit", "read", "outcome", "authenticate"))
RANGE, TOPIC_ID = "kv/range", "synod/streams/gettopicid"


def attempts(deadline: float) -> Iterator[None]:
    """Yields at once, and then after growing random pauses until shortly before the deadline."""
    # A commit that begins at the last moment would only end with an unknown outcome.
    last_start = deadline - min(BACKOFF_SECONDS_MAX, (deadline - time.monotonic()) / 4)
    for number in itertools.count():
        yield
        pause = random.uniform(0, min(BACKOFF_SECONDS_MIN * 2 ** min(number, 16), BACKOFF_SECONDS_MAX))
        if time.monotonic() + pause >= min(last_start, deadline):
            return
        time.sleep(pause)


class Gateway:
    """Stays with one endpoint until it fails. `logins` are by key space; the default one has no name."""

    def __init__(self, endpoints: list[Endpoint], logins: Mapping[str, tuple[str, str]], timeout: float) -> None:
        self.endpoints, self.logins = endpoints, logins
        self.current = random.randrange(len(endpoints))
        self.tokens: dict[str, str] = {}
        # Leaves time for another endpoint.
        self.response_seconds = min(RESPONSE_SECONDS, timeout / min(2, len(endpoints)))

    def call(self, path: str, body: Json, key_spaces: Iterable[str], deadline: float, *, repeats: bool,
             is_patient: bool = False) -> Json:
        """Retries what was certainly not done, and if it `repeats` also what may have been.

        A call that `is_patient` waits for a silent node until the deadline, because nobody could retry it elsewhere.
        """
        doubt: Unknown | None = None
        last: Error = Unavailable("there was no time for an attempt")
        untrusted = set()
        # For each endpoint, the time before which its proxy wants no retry.
        retry_times = [0.0] * len(self.endpoints)
        for _ in attempts(deadline):
            at = self.choose(retry_times)
            if retry_times[at] >= deadline:
                break
            if (pause := retry_times[at] - time.monotonic()) > 0:
                time.sleep(pause)
            try:
                return self.attempt(self.endpoints[at], path, body, key_spaces, deadline, is_patient)
            except (Unavailable, Unknown) as error:
                self.current, last = (at + 1) % len(self.endpoints), error
                doubt = error if isinstance(error, Unknown) and path not in (READ, RANGE, TOPIC_ID) else doubt
                if doubt and not repeats:
                    raise
                if isinstance(error, Throttled):
                    retry_times[at] = time.monotonic() + error.retry_after_seconds
                if isinstance(error.__cause__, ssl.SSLCertVerificationError):
                    untrusted.add(at)
                if len(untrusted) == len(self.endpoints) and not doubt:
                    raise Refused(f"{error}; give the cluster's CA in `tls` or SYNOD_CACERT") from error
            except Refused as error:
                if doubt:
                    raise Unknown(
                        f"one attempt may still commit ({doubt}), and the next was refused: {error}"
                    ) from error
                raise
        raise doubt or Unavailable(str(last)) from last.__cause__

    def choose(self, retry_times: list[float]) -> int:
        """Returns the first endpoint from the current one on that may be used now, or else the one that is next."""
        now, first, count = time.monotonic(), self.current, len(self.endpoints)
        in_turn = [(first + step) % count for step in range(count)]
        return min(in_turn, key=lambda at: max(now, retry_times[at]))

    def attempt(self, endpoint: Endpoint, path: str, body: Json, key_spaces: Iterable[str], deadline: float,
                is_patient: bool) -> Json:
        def failover_time() -> float:
            return min(deadline, time.monotonic() + self.response_seconds)

        def token_of(key_space: str) -> str:
            if (token := self.tokens.get(key_space)) is None and key_space in self.logins:
                login = dict(zip(("name", "password"), self.logins[key_space], strict=True))
                try:
                    token = endpoint.post(AUTHENTICATE, {"key_space": key_space, **login}, "", failover_time())["token"]
                except Unknown as error:
                    raise Unavailable(str(error)) from error
                except Refused as error:
                    if "authentication is not enabled" not in str(error):
                        raise
                self.tokens[key_space] = token or ""
            return token or ""

        def send() -> Json:
            teams = [{"key_space": it, "token": token_of(it)} for it in key_spaces if it]
            content, token = body | ({"credentials": teams} if teams else {}), token_of("")
            return endpoint.post(path, content, token, deadline if is_patient else failover_time())

        known = dict(self.tokens)
        try:
            return send()
        except Refused as error:
            # A token has expired, or authentication was enabled since.
            if not (known and (error.code == UNAUTHENTICATED or "" in known.values())):
                raise
        self.tokens.clear()
        return send()

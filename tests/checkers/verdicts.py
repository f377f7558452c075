"""The ways in which a check fails."""

import enum

from tests.harness.checks import Fatal


class Promise(enum.Enum):
    """What docs/reference/promises.md promises."""

    HISTORY = "history"
    REPLICAS = "replicas"
    BACKUP = "backup"
    PROGRESS = "progress"
    HEALING = "healing"
    HEALTH = "health"
    NO_CRASH = "no crash"
    NO_LEAK = "no leak"

    def depends_on_speed(self) -> bool:
        """Whether a busy machine can break it, so that only a repetition on an idle one counts."""
        return self in (Promise.PROGRESS, Promise.HEALING, Promise.HEALTH, Promise.NO_LEAK)


class Violation(Fatal):
    def __init__(self, promise: Promise, text: str) -> None:
        super().__init__(text)
        self.promise = promise


class Abandoned(Fatal):
    """Ends a thread whose run is over, for example because another thread has found a fault."""


def require(condition: object, text: str, promise: Promise = Promise.HISTORY) -> None:
    if not condition:
        raise Violation(promise, text)

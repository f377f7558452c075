"""What the test knows of users, buckets and requests. Nothing here talks to a node."""

import dataclasses
from collections.abc import Mapping

BUCKETS = ("alpha", "beta")
FOLDERS = ("hr/", "public/", "trash/")
READS = ("GetObject", "ListBucket")
WRITES = ("PutObject", "DeleteObject", "PutObjectAcl", "PutObjectTagging", "PutObjectRetention")
MANAGES = ("DeleteObjectVersion", "BypassGovernanceRetention")
ACTIONS = {"read": READS, "readwrite": READS + WRITES, "manage": READS + WRITES + MANAGES}
# The rights of each user's role, by the beginning of `BUCKET/KEY`.
ROLES = {"ann": {"alpha/": "readwrite", "beta/": "readwrite"}, "max": {"alpha/": "manage", "beta/": "manage"},
         "bob": {"alpha/public/": "readwrite", "alpha/trash/": "readwrite", "beta/": "read"}}


def bucket_of(name: str) -> str:
    return name.partition("/")[0]


def key_of(name: str) -> str:
    return name.partition("/")[2]


@dataclasses.dataclass(frozen=True)
class Statement:
    effect: str
    user: str
    action: str
    folder: str


@dataclasses.dataclass(frozen=True)
class Settings:
    """A bucket's settings, as the node reports them."""

    versioning: str
    has_lock: bool
    default_mode: str
    encrypts: bool
    blocks_public: bool
    has_rules: bool
    policy: tuple[Statement, ...]

    def says(self, effect: str, user: str, action: str, name: str) -> bool:
        return any((it.effect, it.action) == (effect, action) and it.user in (user, "*")
                   and key_of(name).startswith(it.folder) for it in self.policy)


@dataclasses.dataclass(frozen=True)
class Stored:
    """A version or delete marker, as the node reports it."""

    name: str
    id: str
    # `None` for a delete marker.
    content: bytes | None = dataclasses.field(default=None, repr=False)
    is_encrypted: bool = False
    is_public: bool = False
    mode: str = ""
    retained_until: float = 0


@dataclasses.dataclass(frozen=True)
class State:
    """All buckets between two steps."""

    settings: Mapping[str, Settings]
    quotas: Mapping[str, int]
    # By name, the newest first.
    histories: Mapping[str, list[Stored]]

    def versions(self) -> list[Stored]:
        return [version for history in self.histories.values() for version in history]

    def current(self, name: str) -> Stored | None:
        return next((it for it in self.histories.get(name, [])[:1] if it.content is not None), None)

    def find(self, version: Stored) -> Stored | None:
        """The version with the same name, id and bytes."""
        return next((it for it in self.histories.get(version.name, [])
                     if (it.id, it.content) == (version.id, version.content)), None)

    def files(self, prefix: str = "") -> list[Stored]:
        found = (self.current(name) for name in sorted(self.histories) if name.startswith(prefix))
        return [it for it in found if it and not it.name.endswith("/")]

    def size(self, bucket: str) -> int:
        return sum(len(it.content or b"") for it in self.versions() if bucket_of(it.name) == bucket)

    def distinct_size(self, bucket: str) -> int:
        """The least that a quota counts: a version may share the bytes of one that begins like it."""
        contents = sorted({it.content or b"" for it in self.versions() if bucket_of(it.name) == bucket})
        followed = zip(contents, [*contents[1:], b""], strict=False)
        return sum(len(content) for content, later in followed if not later.startswith(content))

    def may(self, user: str, action: str, name: str) -> bool:
        settings = self.settings[bucket_of(name)]
        has_role = user == "root" or any(name.startswith(prefix) and action in ACTIONS[right]
                                         for prefix, right in ROLES[user].items())
        is_allowed = has_role or settings.says("Allow", user, action, name)
        return is_allowed and not settings.says("Deny", user, action, name)


@dataclasses.dataclass(frozen=True)
class Lifecycle:
    prefix: str
    days: int
    old_version_days: int
    old_versions_kept: int


@dataclasses.dataclass
class Request:
    """What a step has asked for, and how that has ended."""

    user: str
    # Empty if it has succeeded.
    refusal: str = ""
    # What it shows, copies or renames.
    reads: list[Stored] = dataclasses.field(default_factory=list)
    # The bytes that names have afterwards; `None` for none.
    results: dict[str, bytes | None] = dataclasses.field(default_factory=dict)
    # The source of each copy.
    sources: dict[str, Stored] = dataclasses.field(default_factory=dict)
    # The beginning of further names that it may write.
    output: str | None = None
    # The version that it deletes by its id, or whose properties it changes.
    erases: Stored | None = None
    changes: Stored | None = None
    bypasses: bool = False
    may_publish: bool = False
    mode: str = ""
    # It brings back versions under their own names, with their locks.
    recovers: bool = False
    undeletes: bool = False
    sets_settings: bool = False
    # The rules that have run during it, and the days that have passed.
    lifecycle: Lifecycle | None = None
    # Only a guard can refuse it.
    is_valid: bool = True
    # What the step itself has seen broken, by the name of the rule.
    faults: dict[str, str] = dataclasses.field(default_factory=dict)

"""A node with users and buckets, and what its administrator can see of them."""

import dataclasses
import datetime
import email.utils
import json
import random
import time
from xml.etree import ElementTree

from tests.files.buckets import Bucket
from tests.files.guarantees.model import BUCKETS, FOLDERS, ROLES, Settings, State, Statement, Stored, bucket_of, key_of
from tests.hadoop.webhdfs import WebHdfs, webhdfs
from tests.harness.checks import expect
from tests.harness.cluster import DAY_SECONDS, ROOT_USER, Cluster
from tests.harness.s3 import KIB, Response

# With the metadata, in a piece, and so large that an append does not copy it.
SIZES = (20, 20, 20, 5 * KIB, 5 * KIB, 5 * KIB, 5 * KIB, 260 * KIB)


def refusal_of(response: Response) -> str:
    expect(200 <= response.status < 500, f"the node fails: {response}")
    is_refused = response.status >= 300 or b"<Error>" in response.body or response.body == b'{"boolean":false}'
    return str(response) if is_refused else ""


class World:
    def __init__(self, cluster: Cluster, chance: random.Random) -> None:
        self.cluster = cluster
        self.chance = chance
        self.stepped_days = 0
        self.quotas: dict[str, int] = {}
        # The name of the last backup, and what it has.
        self.backup: tuple[str, State] | None = None
        # The name, id, and part of an upload that is open.
        self.upload: tuple[str, str, bytes] | None = None
        # When each name last had an object.
        self.last_seen: dict[str, float] = {}
        self.known: dict[tuple[str, ...], Stored] = {}
        self.known_settings: dict[str, Settings] = {}
        cluster.enable_authentication()
        self.keys = {"root": cluster.key}
        for user, rights in ROLES.items():
            cluster.run("user", "add", user, "--new-password-file=root-password")
            cluster.run("role", "add", f"{user}s")
            cluster.run("user", "grant-role", user, f"{user}s")
            for prefix, right in rights.items():
                cluster.run("role", "grant-permission", f"{user}s", right, f"--files={prefix}")
            self.keys[user] = cluster.create_key(user)
        for bucket in BUCKETS:
            self.bucket(bucket).create()
        self.state = self.observe()

    def now(self) -> float:
        return time.time() + self.stepped_days * DAY_SECONDS

    # Clients

    def bucket(self, name: str, user: str = "root") -> Bucket:
        return Bucket(self.cluster.gateway("n1", self.keys[user]), bucket_of(name))

    def s3(self, user: str, method: str, name: str, body: bytes = b"", headers: dict[str, str] | None = None,
           **query: str) -> Response:
        return self.bucket(name, user).request(method, key_of(name), body, headers, **query)

    def web(self, user: str) -> WebHdfs:
        return webhdfs(self.cluster, "n1").with_key(self.keys[user])

    def command(self, user: str, *words: str) -> str:
        """Returns why it has failed."""
        ended = self.cluster.attempt(*words, user=(user, ROOT_USER[1]), seconds=120)
        expect(ended.returncode not in (2, 3), f"{words}: {ended.stderr}")
        return f"{ended.returncode}: {ended.stderr}" if ended.returncode else ""

    # Choices

    def any_directory(self) -> str:
        return f"{self.chance.choice(BUCKETS)}/{self.chance.choice(FOLDERS)}{self.chance.choice('de')}/"

    def emptiest_directory(self) -> str:
        """Of some random ones."""
        return min((self.any_directory() for _ in range(6)), key=lambda it: len(self.state.files(it)))

    def any_name(self) -> str:
        return f"{self.any_directory()}{self.chance.choice('ab')}.csv"

    def any_file(self) -> Stored:
        return self.chance.choice(self.state.files())

    def any_content(self) -> bytes:
        line = b"x%08x\n" % self.chance.getrandbits(32)
        return b"word\n" + line * (self.chance.choice(SIZES) // len(line))

    # Observations

    def forget(self, name: str = "") -> None:
        """Lets the next observation read these versions again, although their listing is the same."""
        self.known = {key: it for key, it in self.known.items() if not it.name.startswith(name)}

    def observe(self) -> State:
        """Reads what is new in the listings. For the rest, it checks one version, and now and then the settings."""
        if self.known:
            del self.known[self.chance.choice(list(self.known))]
        if self.chance.randrange(20) == 0:
            self.known_settings.clear()
        listed = [key for bucket in BUCKETS for key in self.listing(bucket)]
        self.known = {key: self.known.get(key) or self.read(*key) for key in listed}
        histories: dict[str, list[Stored]] = {}
        for version in self.known.values():
            histories.setdefault(version.name, []).append(version)
        self.last_seen |= {name: self.now() for name, history in histories.items() if history[0].content}
        self.known_settings = {it: self.known_settings.get(it) or self.settings(it) for it in BUCKETS}
        return State(dict(self.known_settings), dict(self.quotas), histories)

    def listing(self, bucket: str) -> list[tuple[str, ...]]:
        page = ElementTree.fromstring(self.bucket(bucket).get("", versions=""))
        space = page.tag.removesuffix("ListVersionsResult")
        expect(page.findtext(f"{space}IsTruncated") == "false", "the versions do not fit on one page")
        rows = [[it.findtext(space + field, "") for field in ("Key", "VersionId", "ETag", "LastModified")]
                for it in page if it.tag.endswith(("}Version", "}DeleteMarker"))]
        return [(f"{bucket}/{key}", *rest) for key, *rest in rows]

    def read(self, name: str, version: str, etag: str, modified: str) -> Stored:
        if not etag:
            return Stored(name, version)
        found = self.s3("root", "GET", name, versionId=version).expect(200, f"reading {name} {version}")
        shown = found.headers["etag"], email.utils.parsedate_to_datetime(found.headers["last-modified"])
        expect(shown == (etag, datetime.datetime.fromisoformat(modified)), f"{name} is listed unlike {shown}")
        stored = Stored(name, version, found.body, "x-amz-server-side-encryption" in found.headers,
                        b"AllUsers" in self.s3("root", "GET", name, acl="", versionId=version).body)
        if mode := found.headers.get("x-amz-object-lock-mode"):
            until = datetime.datetime.fromisoformat(found.headers["x-amz-object-lock-retain-until-date"])
            return dataclasses.replace(stored, mode=mode, retained_until=until.timestamp())
        return stored

    def settings(self, bucket: str) -> Settings:
        def get(setting: str) -> Response:
            return self.s3("root", "GET", bucket, b"", None, **{setting: ""})

        lock, policy = get("object-lock"), get("policy")
        statements = json.loads(policy.body)["Statement"] if policy.status == 200 else []
        return Settings(
            versioning="".join(get("versioning").texts("Status")), has_lock=lock.status == 200,
            default_mode="".join(lock.texts("Rule/DefaultRetention/Mode")), encrypts=get("encryption").status == 200,
            blocks_public=get("publicAccessBlock").status == 200, has_rules=get("lifecycle").status == 200,
            policy=tuple(Statement(it["Effect"], it["Principal"]["AWS"], it["Action"].removeprefix("s3:"),
                                   key_of(it["Resource"]).removesuffix("*")) for it in statements))

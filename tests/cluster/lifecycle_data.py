"""The kinds of data of `test_lifecycle.py`. A feature that stores data or opens a port adds a class to `KINDS`."""

import abc
import base64
import contextlib
import dataclasses
import hashlib
import http.client
import json
import socket
import ssl
import threading
import time
import urllib.parse
from collections.abc import Iterator
from typing import Any

import pytest

from synod import AlreadyCommitted, Client
from synod import Refused as RefusedCommit
from tests.compute.tools import postgres_url, psql
from tests.files.buckets import BY_DEFAULT, BYPASS, Bucket, conditional, customer_key, expiry, locked, rule, statement
from tests.files.disk import INLINE_BYTES_MAX, copies, marks_of_parts
from tests.hadoop.webhdfs import Status, WebHdfs, expect_exception
from tests.harness.checks import Failed, eventually, expect
from tests.harness.cluster import (
    CLIENT_PORT,
    DAY_SECONDS,
    DYNAMODB_PORT,
    KAFKA_PORT,
    PEER_PORT,
    ROOT_USER,
    S3_PORT,
    WEBHDFS_PORT,
    ZOOKEEPER_PORT,
    Cluster,
    User,
)
from tests.harness.s3 import ANY_KEY, KIB, MIB, PART_BYTES_MIN, AccessKey, Content, Gateway
from tests.sagas.api import Coordinator, saga
from tests.sagas.tools import Service, base_url
from tests.streams.installs import library
from tests.swarming.topics import logs_in
from tests.tables.client import Dynamo, Item, Refused, item
from tests.tables.shards import by_id, describe, expect_same
from tests.tables.test_streams import Stream, create, enable, events
from tests.transactions.topics import await_count
from tests.zookeeper.installs import kazoo

# May read and write `app/`.
APP = ("app", "password of app")
# Can log in, and has no rights.
GUEST = ("guest", "password of guest")
TEAM_ROOT = ("root", "password of the team's root")
# Longer than the check, in seconds.
LEASE_TTL = "36000"
# Lets a restore keep the access keys.


class Kind(abc.ABC):
    """One kind of data, with what the cluster has acknowledged of it."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    @abc.abstractmethod
    def write(self, step: int) -> None:
        """Adds data and changes some; step 0 creates what is needed."""

    @abc.abstractmethod
    def compare(self, node: str) -> None:
        """Checks that a node serves all that was written, and nothing else."""

    @abc.abstractmethod
    def check_refusals(self, node: str) -> None:
        """Checks that a node refuses clients without the right."""


def add_user(cluster: Cluster, user: tuple[str, str], /, **options: Any) -> None:
    (cluster.directory / "new-password").write_text(user[1])
    cluster.run("user", "add", user[0], "--new-password-file=new-password", **options)


class Users(Kind):
    """The cluster's users and roles, and what only its administrator may do."""

    def write(self, step: int) -> None:
        if step == 0:
            self.names = {"root", APP[0], GUEST[0]}
            add_user(self.cluster, APP)
            add_user(self.cluster, GUEST)
            self.cluster.run("role", "add", "app")
            self.cluster.run("role", "grant-permission", "app", "readwrite", "--prefix", "app/")
            self.cluster.run("user", "grant-role", "app", "app")
        add_user(self.cluster, (f"user-{step}", "password"))
        self.names.add(f"user-{step}")

    def compare(self, node: str) -> None:
        names = {line.split("\t")[0] for line in self.cluster.run("user", "list", at=node).splitlines()}
        expect(names == self.names, f"{node} has the users {names}")

    def check_refusals(self, node: str) -> None:
        for words in ("user list", "backup create stolen", "keyspace delete orders", "member remove n1"):
            self.cluster.is_refused(*words.split(), at=node, user=APP, binary=self.cluster.binaries[node])


class Keys(Kind):
    """Keys with their versions and leases, on the cluster's port."""

    port = CLIENT_PORT
    user: User = APP
    strangers: tuple[User, ...] = (None, GUEST, TEAM_ROOT)

    def run(self, *words: str) -> str:
        return self.cluster.run(*words, port=self.port, user=self.user)

    def put(self, key: str, value: str, *flags: str) -> None:
        self.run("put", key, value, *flags)
        self.keys[key] = (value, self.keys.get(key, ("", 0))[1] + 1)

    def write(self, step: int) -> None:
        if step == 0:
            self.keys: dict[str, tuple[str, int]] = {}
            self.lease = eventually(lambda: self.run("lease", "grant", LEASE_TTL)).split()[0]
            self.put("app/leased", "lives", "--lease", self.lease)
            self.put("app/large", "0123456789" * 10_000)
        self.put("app/step", str(step))
        self.put(f"app/{step}/zürich", f"{self.port} <&\"'> 値")
        self.put(f"app/{step}/gone", "soon")
        self.run("del", f"app/{step}/gone")
        del self.keys[f"app/{step}/gone"]

    def compare(self, node: str) -> None:
        found = self.cluster.read("get", "--prefix", "app/", at=node, port=self.port, user=self.user)["keys"]
        keys = {it["key"]: (it["value"], it["version"]) for it in found}
        differing = [key for key in {*keys, *self.keys} if keys.get(key) != self.keys.get(key)]
        expect(not differing, f"{node}, port {self.port}: these keys differ: {differing}")
        lease = self.cluster.run("lease", "ttl", self.lease, "--keys", at=node, port=self.port, user=self.user)
        expect("app/leased" in lease, f"{node}, port {self.port}: the lease has lost its key: {lease}")

    def check_refusals(self, node: str) -> None:
        for user in self.strangers:
            self.cluster.is_refused("get", "app/step", at=node, port=self.port, user=user)
            self.cluster.is_refused("put", "app/step", "stolen", at=node, port=self.port, user=user)


class KeySpace(Keys):
    """The same in a team's key space, which has its own port, quota and users."""

    user = TEAM_ROOT
    strangers = (None, ROOT_USER, APP)
    name = ""
    quota = 1 << 30

    def write(self, step: int) -> None:
        if step == 0:
            self.cluster.run("keyspace", "create", self.name, f"--port={self.port}", f"--quota={self.quota}",
                             "--no-auth")
            add_user(self.cluster, TEAM_ROOT, port=self.port, user=None)
            for words in ("user grant-role root root", "auth enable"):
                self.cluster.run(*words.split(), port=self.port, user=None)
        super().write(step)
        # Replicas keep such values in blob files.
        self.put(f"app/large/{step % 3}", f"{step:10}" * 4000)

    def compare(self, node: str) -> None:
        super().compare(node)
        listed = [it for it in self.cluster.read("keyspace", "list", at=node) if it["name"] == self.name]
        expect([it["quota_bytes"] for it in listed] == [self.quota], f"{node} lists {self.name} as {listed}")


class Orders(KeySpace):
    name, port = "orders", 24001


class Billing(KeySpace):
    name, port, quota = "billing", 24002, 2 << 30


class Znodes(Kind):
    """ZooKeeper's tree with versions, ACLs and the counters of sequential znodes, through kazoo."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.kazoo = kazoo("client")
        self.errors = kazoo("exceptions")
        self.security = kazoo("security")

    @contextlib.contextmanager
    def session(self, node: str, user: User) -> Iterator[Any]:
        files = self.cluster.directory
        client = self.kazoo.KazooClient(
            hosts=f"{self.cluster.host(node)}:{ZOOKEEPER_PORT}", timeout=30, use_ssl=True, ca=files / "ca.pem",
            certfile=files / "me.pem", keyfile=files / "me.key", auth_data=[("digest", ":".join(user))] if user else [])
        try:
            client.start(timeout=60)
            yield client
        except self.errors.KazooException as error:
            raise Failed(f"ZooKeeper's port of {node}: {error!r}") from error
        finally:
            client.stop()
            client.close()

    def write(self, step: int) -> None:
        with self.session(self.cluster.running()[-1], ROOT_USER) as client:
            if step == 0:
                self.acl = [self.security.make_digest_acl(*ROOT_USER, all=True)]
                self.children: dict[str, bytes] = {}
                client.create("/jobs", acl=self.acl)
            self.data = bytes([0, 255, step])
            self.version = client.set("/jobs", self.data).version
            path = client.create("/jobs/job-", self.data, sequence=True)
            expect(path == f"/jobs/job-{len(self.children):010}", f"the next sequential znode is {path}")
            self.children[path] = self.data

    def compare(self, node: str) -> None:
        with self.session(node, ROOT_USER) as client:
            client.sync("/")
            data, stat = client.get("/jobs")
            children = {f"/jobs/{name}": client.get(f"/jobs/{name}")[0] for name in client.get_children("/jobs")}
            found = (data, stat.version, client.get_acls("/jobs")[0], children)
        expect(found == (self.data, self.version, self.acl, self.children), f"{node} has the znodes {found}")

    def check_refusals(self, node: str) -> None:
        for user in (None, GUEST):
            with self.session(node, user) as client, contextlib.suppress(self.errors.NoAuthError):
                client.get(min(self.children))
                raise Failed(f"{user} reads a znode at {node}")


class Members(Kind):
    """The member list, which the steps change, and the peer port, which takes no client's certificate."""

    def write(self, step: int) -> None:
        pass

    def compare(self, node: str) -> None:
        members = self.cluster.read("member", "list", at=node)["members"]
        found = {it["name"]: (it["peer_urls"], it["learner"]) for it in members}
        wanted = {name: ([self.cluster.peer_url(name)], False) for name in self.cluster.running()}
        expect(found == wanted and len(members) == len(wanted), f"{node} lists the members {members}")

    def check_refusals(self, node: str) -> None:
        files, host = self.cluster.directory, self.cluster.host(node)
        context = ssl.create_default_context(cafile=files / "peer-ca.pem")
        context.load_cert_chain(files / "me.pem", files / "me.key")
        with socket.create_connection((host, PEER_PORT), timeout=60) as plain:
            try:
                context.wrap_socket(plain, server_hostname=host).recv(1)
            except ssl.SSLError as error:
                expect("ALERT" in str(error), f"the peer port of {node}: {error}")
                return
        raise Failed(f"the peer port of {node} takes a client's certificate")


def client_tls(cluster: Cluster) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=cluster.directory / "ca.pem")
    context.load_cert_chain(cluster.directory / "me.pem", cluster.directory / "me.key")
    return context


class Files(Kind):
    """Objects with their headers, and the access keys and rights of users."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.contents: dict[str, Content] = {}
        self.headers: dict[str, list[str | None]] = {}
        # Those of which no member has a copy.
        self.lost: set[Content] = set()
        self.tls = client_tls(cluster)
        self.key = self.guest_key = ANY_KEY

    def gateway(self, node: str, key: AccessKey | None = None) -> Gateway:
        return Gateway(self.cluster.host(node), S3_PORT, key or self.key, self.tls)

    def headers_of(self, gateway: Gateway, name: str) -> list[str | None]:
        headers = gateway.request("HEAD", name).expect(200, f"the head of {name}").headers
        return [headers.get(it) for it in ("etag", "last-modified", "content-type", "x-amz-meta-step")]

    def begin(self, node: str) -> None:
        self.cluster.run("role", "grant-permission", "app", "readwrite", "--files=app")
        self.key, self.guest_key = self.cluster.create_key(APP[0]), self.cluster.create_key(GUEST[0])
        gateway = self.gateway(node)
        eventually(lambda: gateway.request("PUT", "app").expect(200, "creating a bucket"))
        self.contents["app/in parts"] = content = Content("in parts", PART_BYTES_MIN + MIB)
        eventually(lambda: gateway.put_in_parts("app/in parts", content).expect(200, "an upload in parts"))
        self.headers["app/in parts"] = self.headers_of(gateway, "app/in parts")

    def write(self, step: int) -> None:
        node = self.cluster.running()[-1]
        if not self.contents:
            self.begin(node)
        gateway = self.gateway(node)
        sizes = {"step": 100 * KIB, f"{step}/zürich <&> 値": 100, f"{step}/gone": 5 * KIB,
                 **{f"{step}/{number}": 5 * KIB for number in range(10)}}
        for key, size in sizes.items():
            name, headers = f"app/{key}", {"content-type": "text/plain", "x-amz-meta-step": str(step)}
            self.contents[name] = content = Content(f"{step} {key}", size)
            gateway.request("PUT", name, content.whole(), headers=headers).expect(200, f"a put of {name}")
            self.headers[name] = self.headers_of(gateway, name)
        self.delete([f"app/{step}/gone"])

    def add_bulk(self, count: int) -> list[str]:
        """Adds files of 1 MiB, and returns their names."""
        gateway, names = self.gateway(self.cluster.running()[-1]), [f"app/bulk/{it}" for it in range(count)]
        for name in names:
            self.contents[name] = content = Content(name, MIB)
            gateway.request("PUT", name, content.whole()).expect(200, f"a put of {name}")
            self.headers[name] = self.headers_of(gateway, name)
        return names

    def delete(self, names: list[str]) -> None:
        gateway = self.gateway(self.cluster.running()[-1])
        for name in names:
            gateway.delete(name)
            del self.contents[name]

    def compare(self, node: str) -> None:
        if not self.contents:
            return
        gateway = self.gateway(node)
        names = {f"app/{key}" for key in gateway.names("app")}
        expect(names == self.contents.keys(), f"{node} differs in the files {names ^ self.contents.keys()}")
        for name, content in self.contents.items():
            expect(self.headers_of(gateway, name) == self.headers[name], f"{node} has other headers for {name}")
            if content in self.lost:
                expect(gateway.request("GET", name).status in (0, 500), f"{node} does not report {name} as lost")
            else:
                gateway.expect_content(name, content)

    def check_refusals(self, node: str) -> None:
        for key in (self.guest_key, ANY_KEY, AccessKey(self.key.id, "guessed")) if self.contents else ():
            for method in ("GET", "PUT", "DELETE"):
                self.gateway(node, key).request(method, "app/step").expect(403, f"{method} with {key} at {node}")

    def lacking_at(self, *nodes: str) -> set[Content]:
        """The contents with a part that is on none of these nodes' disks."""
        held = {mark for node in nodes for mark in copies(self.cluster.directory / node)}
        return {it for it in self.contents.values() if it.size > INLINE_BYTES_MAX and not marks_of_parts(it) <= held}


class Versions(Kind):
    """A bucket with every setting, and its locked, tagged and encrypted versions."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.described: dict[object, object] = {}
        self.key, self.tls = ANY_KEY, client_tls(cluster)

    def at(self, node: str) -> Bucket:
        return Bucket(Gateway(self.cluster.host(node), S3_PORT, self.key, self.tls), "vault")

    def write(self, step: int) -> None:
        """Its objects have no chunks, so a recovery loses none."""
        node = self.cluster.running()[-1]
        if not self.described:
            self.cluster.run("role", "grant-permission", "app", "manage", "--files=vault")
            self.key = self.cluster.create_key(APP[0])
            bucket = eventually(lambda: self.at(node).create(has_lock=True))
            bucket.set("encryption", BY_DEFAULT)
            bucket.set("lifecycle", rule("<Prefix>step</Prefix>", expiry(3000)))
            bucket.publish("step")
            bucket.put("own", b"own", customer_key("own"))
            self.cluster.run("files", "bucket", "vault", "--quota=1GiB")
        self.at(node).request("DELETE", "step").expect(204, "a delete marker")
        headers = {"x-amz-tagging": f"step={step}", **locked("COMPLIANCE", 3000)}
        self.at(node).put("step", f"step {step}".encode(), headers)
        self.described = self.at(node).describe()

    def compare(self, node: str) -> None:
        if self.described:
            bucket, sizes = self.at(node), self.cluster.read("files", "bucket", "vault", at=node)[0]
            expect(bucket.describe() == self.described, f"{node} has {bucket.describe()}, not {self.described}")
            expect(bucket.get("own", customer_key("own")) == b"own", f"{node} has other encrypted bytes")
            bucket.get_anonymously("step").expect(200, "a public object")
            expect((sizes["old_versions"] + 2, sizes["quota_bytes"]) == (len(bucket.versions()), 1 << 30),
                   f"{node} has the sizes {sizes}")

    def check_refusals(self, node: str) -> None:
        if self.described:
            bucket = self.at(node)
            bucket.request("DELETE", "step", b"", BYPASS, versionId=bucket.versions("step")[0].id).expect(403, "a lock")
            bucket.get_anonymously("own").expect(403, "a private object")


class Policies(Kind):
    """A policy with a variable, and conditions on the prefix, the address and TLS."""

    name = "homes"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.steps: list[int] = []
        self.keys: dict[User, AccessKey] = {}
        self.tls = client_tls(cluster)

    def at(self, node: str, user: User = GUEST) -> Bucket:
        return Bucket(Gateway(self.cluster.host(node), S3_PORT, self.keys[user], self.tls), self.name)

    def statements(self, step: int) -> list[dict[str, object]]:
        def deny(key: str, condition: dict[str, object]) -> dict[str, object]:
            return conditional(statement("Deny", "*", "s3:*", f"{self.name}/{key}"), condition)

        home, here = "${aws:username}/*", {"aws:SourceIp": "127.0.0.0/8"}
        listing = statement("Allow", GUEST[0], "s3:ListBucket", self.name)
        return [statement("Allow", GUEST[0], "s3:*Object", f"{self.name}/{home}"),
                conditional(listing, {"StringLike": {"s3:prefix": home}}),
                deny("*", {"NotIpAddress": here}), deny("*", {"Bool": {"aws:SecureTransport": "false"}}),
                deny(f"*/not-from-here-{step}", {"IpAddress": here}),
                deny("*/not-with-tls", {"Bool": {"aws:SecureTransport": "true"}})]

    def write(self, step: int) -> None:
        node = self.cluster.running()[-1]
        if not self.keys:
            self.keys = {it: self.cluster.create_key(it[0]) for it in (ROOT_USER, GUEST)}
            eventually(self.at(node, ROOT_USER).create)
        self.at(node, ROOT_USER).try_policy(*self.statements(step)).expect(204, "a policy with conditions")
        self.at(node).put(f"guest/{step}", b"text")
        self.steps.append(step)

    def compare(self, node: str) -> None:
        if self.steps:
            names = self.at(node).gateway.names(self.name, "guest/")
            expect(names == sorted(f"guest/{it}" for it in self.steps), f"{node} has the files {names}")
            expect(self.at(node).get(names[0]) == b"text", f"{node} has other bytes in {names[0]}")

    def check_refusals(self, node: str) -> None:
        if self.steps:
            for key in ("app/file", "guest/not-with-tls", f"guest/not-from-here-{self.steps[-1]}"):
                self.at(node).request("PUT", key).expect(403, f"a put of {key} at {node}", "AccessDenied")
            self.at(node).request("GET", prefix="app/").expect(403, f"a listing at {node}", "AccessDenied")


class Uploads(Kind):
    """The storage class and the checksums of uploads in parts."""

    name, storage_class = "archive", "REDUCED_REDUNDANCY"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        # Of the only part of each object.
        self.digests: dict[str, bytes] = {}
        self.key, self.tls = ANY_KEY, client_tls(cluster)

    def at(self, node: str, key: AccessKey | None = None) -> Bucket:
        return Bucket(Gateway(self.cluster.host(node), S3_PORT, key or self.key, self.tls), self.name)

    def write(self, step: int) -> None:
        node = self.cluster.running()[-1]
        if not self.digests:
            self.key = self.cluster.create_key(ROOT_USER[0])
            eventually(self.at(node).create)
        bucket, key, body = self.at(node), f"step-{step}", f"step {step}".encode()
        settings = {"x-amz-storage-class": self.storage_class, "x-amz-checksum-algorithm": "SHA256"}
        upload = bucket.request("POST", key, b"", settings, uploads="").expect(200, "an upload").texts("UploadId")[0]
        digest = hashlib.sha256(body).digest()
        checksum = base64.b64encode(digest).decode()
        sent = bucket.request("PUT", key, body, {"x-amz-checksum-sha256": checksum}, uploadId=upload, partNumber="1")
        etag = sent.expect(200, "a part").headers["etag"]
        part = f"<PartNumber>1</PartNumber><ETag>{etag}</ETag><ChecksumSHA256>{checksum}</ChecksumSHA256>"
        completion = f"<CompleteMultipartUpload><Part>{part}</Part></CompleteMultipartUpload>"
        bucket.request("POST", key, completion.encode(), uploadId=upload).expect(200, "a completion")
        self.digests[key] = digest

    def compare(self, node: str) -> None:
        """Reads no content: `Files` follows chunks."""
        asked = {"x-amz-object-attributes": "StorageClass,Checksum,ObjectParts"}
        fields = ("StorageClass", "Checksum/ChecksumSHA256", "ObjectParts/Part/ChecksumSHA256")
        for key, digest in self.digests.items():
            response = self.at(node).request("GET", key, b"", asked, attributes="").expect(200, f"{key} at {node}")
            checksums = [base64.b64encode(it).decode() for it in (hashlib.sha256(digest).digest(), digest)]
            found = [text for field in fields for text in response.texts(field)]
            is_right = found == [self.storage_class, *checksums]
            expect(is_right, f"{key} has the attributes {found} at {node}")

    def check_refusals(self, node: str) -> None:
        if self.digests:
            self.at(node, ANY_KEY).request("GET", min(self.digests), attributes="").expect(403, "an unknown key")


class Directories(Kind):
    """What WebHDFS adds to files: empty and renamed directories, owners, permissions and times."""

    # S3 would not create this bucket.
    top = "/App_Data"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        # All are inline: `Files` follows chunks.
        self.contents: dict[str, Content] = {}
        self.tree: dict[str, Status] = {}
        self.tls = client_tls(cluster)
        self.key = self.guest_key = ANY_KEY

    def web(self, node: str, key: AccessKey | None = None) -> WebHdfs:
        return WebHdfs(self.cluster.host(node), WEBHDFS_PORT, self.tls).with_key(key or self.key)

    def tree_at(self, node: str) -> dict[str, Status]:
        kept = ("type", "length", "owner", "group", "permission", "modificationTime")
        return {path: {name: status[name] for name in kept} for path, status in self.web(node).tree(self.top).items()}

    def write(self, step: int) -> None:
        node = self.cluster.running()[-1]
        if not self.tree:
            self.cluster.run("role", "grant-permission", "app", "readwrite", f"--files={self.top[1:]}")
            self.key, self.guest_key = self.cluster.create_key(APP[0]), self.cluster.create_key(GUEST[0])
            eventually(lambda: self.web(node).change("MKDIRS", self.top))
        web, staged, done = self.web(node), f"{self.top}/staged", f"{self.top}/step={step}"
        self.contents[f"{done}/zürich a+b"] = content = Content(f"directories {step}", INLINE_BYTES_MAX)
        web.change("MKDIRS", f"{staged}/empty", permission="700")
        web.store(f"{staged}/zürich a+b", content, permission="640")
        web.call("SETOWNER", f"{staged}/zürich a+b", owner=f"user-{step}", group="staff")
        web.call("SETTIMES", f"{staged}/zürich a+b", modificationtime=str(1000 * step))
        web.change("RENAME", staged, destination=done)
        self.tree = self.tree_at(node)
        file, empty = self.tree[f"{done}/zürich a+b"], self.tree[f"{done}/empty"]
        found = (file["owner"], file["permission"], file["modificationTime"], empty["owner"], empty["permission"])
        expect(found == (f"user-{step}", "640", 1000 * step, APP[0], "700"), f"{node} stores {file} and {empty}")

    def compare(self, node: str) -> None:
        if not self.tree:
            return
        tree = self.tree_at(node)
        differing = {it: (self.tree.get(it), tree.get(it)) for it in {*tree, *self.tree}
                     if tree.get(it) != self.tree.get(it)}
        expect(not differing, f"{node} differs in {differing}")
        for path, content in self.contents.items():
            self.web(node).expect_content(path, content)

    def check_refusals(self, node: str) -> None:
        for op in ("OPEN", "LISTSTATUS", "CREATE", "DELETE") if self.tree else ():
            path, what = min(self.contents), f"{op} at {node}"
            expect_exception(self.web(node, self.guest_key).request(op, path), 403, "AccessControlException", what)
            named = dataclasses.replace(self.web(node), login={"user.name": APP[0]})
            for web in (named, self.web(node, AccessKey(self.key.id, "guessed"))):
                response = web.request(op, path)
                expect(response.status in (401, 403), f"{what} without a valid key: {response}")


class Commits(Kind):
    """Commits with ids over three key spaces, each with its own user."""

    places = ("", "in orders ", "in billing ")

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.steps: list[int] = []

    def logins(self, user: User) -> list[str]:
        return [f"--keyspace-user={name}={':'.join(user)}" for name in (Orders.name, Billing.name) if user]

    def commit(self, step: int, team_user: User = TEAM_ROOT) -> list[str]:
        """Moves each key space's counter from the last step before this one to this one."""
        earlier = [it for it in self.steps if it < step]
        condition = f"value(commits/step) = {earlier[-1]}" if earlier else "version(commits/step) = 0"
        return ["txn", f"--id=step-{step}", *self.logins(team_user), *(f"--if={it}{condition}" for it in self.places),
                *(f"--then={it}put commits/step {step}" for it in self.places)]

    def write(self, step: int) -> None:
        if not self.steps:
            for prefix in ("commits/", "synod/commits/"):
                self.cluster.run("role", "grant-permission", "app", "readwrite", "--prefix", prefix)
            self.expect_aborted(["txn", "--outcome=given-up"], self.cluster.running()[0])
        self.cluster.run(*self.commit(step), user=APP)
        self.steps.append(step)

    def expect_aborted(self, words: list[str], node: str) -> None:
        ended = self.cluster.attempt(*words, at=node, user=APP)
        expect(ended.returncode == 1, f"{words} at {node} is not aborted: {ended.returncode}, {ended.stderr}")

    def compare(self, node: str) -> None:
        if not self.steps:
            return
        self.cluster.run("txn", f"--outcome=step-{self.steps[-1]}", at=node, user=APP)
        repeated = self.cluster.read(*self.commit(self.steps[0]), at=node, user=APP)
        expect(repeated["repeated"], f"{node} does not recognize the first commit: {repeated}")
        self.expect_aborted(["txn", "--id=given-up", "--then=put commits/step 0"], node)
        keys = self.cluster.read("txn", *self.logins(TEAM_ROOT), *(f"--read={it}commits/step" for it in self.places),
                                 at=node, user=APP)["keys"]
        found = [(it["value"], it["version"]) for it in keys]
        expect(found == [(str(self.steps[-1]), len(self.steps))] * len(self.places), f"{node} has the steps {found}")

    def check_refusals(self, node: str) -> None:
        if self.steps:
            coming = self.steps[-1] + 1
            for user, team_user in ((GUEST, TEAM_ROOT), (ROOT_USER, None), (ROOT_USER, ROOT_USER)):
                self.cluster.is_refused(*self.commit(coming, team_user), at=node, user=user)
            self.cluster.is_refused("txn", f"--outcome=step-{coming}", at=node, user=GUEST)


class Fingerprints(Kind):
    """The Python package's runs with ids, fingerprints and increments."""

    counter = "commits/runs"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.steps: list[int] = []

    def client(self, node: str) -> Client:
        return Client(f"{self.cluster.host(node)}:{CLIENT_PORT}", user=APP, tls=client_tls(self.cluster), timeout=60)

    def run(self, node: str, step: int, fingerprint: str) -> None:
        with self.client(node) as client:
            client.run(lambda txn: txn.increment(self.counter), id=f"run-{step}", fingerprint=fingerprint)

    def write(self, step: int) -> None:
        self.run(self.cluster.running()[-1], step, f"request {step}")
        self.steps.append(step)

    def compare(self, node: str) -> None:
        if self.steps:
            count = self.cluster.read("get", self.counter, at=node, user=APP)["keys"][0]["value"]
            expect(count == str(len(self.steps)), f"{node} counts {count} of {len(self.steps)} runs")
            with pytest.raises(AlreadyCommitted):
                self.run(node, self.steps[0], f"request {self.steps[0]}")

    def check_refusals(self, node: str) -> None:
        for step in self.steps:
            with pytest.raises(RefusedCommit, match="another fingerprint"):
                self.run(node, step, "another request")


class Sagas(Kind):
    """Finished and open transactions, and their tokens. Each step ends the open ones."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.statuses: dict[str, str] = {}
        self.token = self.guest_token = ""
        self.service = Service()
        threading.Thread(target=self.service.serve_forever, daemon=True).start()

    def at(self, node: str, token: str) -> Coordinator:
        return Coordinator(base_url(self.cluster, node, "https"), client_tls(self.cluster), token)

    def write(self, step: int) -> None:
        if not self.token:
            self.cluster.run("role", "grant-permission", "app", "readwrite", "--prefix", "saga:app-")
            self.token, self.guest_token = (self.cluster.run("saga", "token", it[0]).strip() for it in (APP, GUEST))
        api, url = self.at(self.cluster.running()[-1], self.token), self.service.url
        for gid in [gid for gid, status in self.statuses.items() if status == "submitted"]:
            self.cluster.run("saga", "retry", gid)
            api.await_status(gid, "succeed")
            self.statuses[gid] = "succeed"
        for action, status in (("refuse", "failed"), ("fail-once", "submitted")):
            gid = f"app-{step}-{action}"
            eventually(lambda: api.expect(200, "submit", saga(gid, url, "ok", action, retry_interval=36000)))
            eventually(lambda: expect(" HTTP " in self.cluster.run("saga", "show", gid), f"{gid} has no response"))
            api.await_status(gid, status)
            self.statuses[gid] = status

    def compare(self, node: str) -> None:
        if self.token:
            found = {gid: self.at(node, self.token).status(gid) for gid in self.statuses}
            expect(found == self.statuses, f"{node} has the sagas {found}")
            waiting = [it["gid"] for it in self.cluster.read("saga", "list", at=node, user=APP)]
            expect(waiting == [gid for gid, it in found.items() if it == "submitted"], f"{node} lists {waiting}")

    def check_refusals(self, node: str) -> None:
        if self.token:
            self.at(node, "").expect(401, "submit", saga("app-new", self.service.url, "ok"))
            self.at(node, self.guest_token).expect(403, f"query?gid={min(self.statuses)}")
            self.cluster.is_refused("saga", "stop", min(self.statuses), at=node, user=APP)


class Topics(Kind):
    """Messages in every data group, a topic's settings and a consumer group's offsets."""

    topic, group, partitions, retention = "app-events", "app-readers", 5, "123456789"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.kafka, self.admin = library("confluent_kafka"), library("confluent_kafka.admin")
        # Each partition has one message of each, and the group has read all but the last.
        self.steps: list[int] = []

    def settings(self, node: str, user: tuple[str, str] = APP) -> dict[str, Any]:
        files = self.cluster.directory
        return {"bootstrap.servers": f"{self.cluster.host(node)}:{KAFKA_PORT}", "security.protocol": "sasl_ssl",
                "ssl.ca.location": str(files / "ca.pem"), "ssl.certificate.location": str(files / "me.pem"),
                "ssl.key.location": str(files / "me.key"), "sasl.mechanism": "PLAIN", "sasl.username": user[0],
                "sasl.password": user[1], "log_level": 0}

    @contextlib.contextmanager
    def consumer(self, node: str, user: tuple[str, str] = APP, more: dict[str, Any] | None = None) -> Iterator[Any]:
        settings = {"group.id": self.group, "enable.auto.commit": False, "fetch.wait.max.ms": 50, **(more or {})}
        with contextlib.closing(self.kafka.Consumer(self.settings(node, user) | settings)) as consumer:
            try:
                yield consumer
            except self.kafka.KafkaException as error:
                raise Failed(f"Kafka's port of {node}: {error}") from error

    def at(self, offset: int) -> list[Any]:
        return [self.kafka.TopicPartition(self.topic, partition, offset) for partition in range(self.partitions)]

    def produce(self, node: str, step: int, user: tuple[str, str] = APP) -> list[Any]:
        """Returns the error of each message, or None."""
        producer, errors = self.kafka.Producer(self.settings(node, user) | {"enable.idempotence": user == APP}), []
        for partition in range(self.partitions):
            producer.produce(self.topic, f"{partition} {step}" * 2000, partition=partition,
                             on_delivery=lambda error, _: errors.append(error))
        producer.flush(60)
        return errors

    def write(self, step: int) -> None:
        node = self.cluster.running()[-1]
        if not self.steps:
            for flag in ("--topic=app-*", "--consumer-group=app-*"):
                self.cluster.run("role", "grant-permission", "app", "readwrite", flag)
            admin = self.admin.AdminClient(self.settings(node, ROOT_USER))
            new = self.admin.NewTopic(self.topic, self.partitions, config={"retention.ms": self.retention})
            admin.create_topics([new])[self.topic].result(60)
        errors = self.produce(node, step)
        expect(errors == [None] * self.partitions, f"producing at {node} has the errors {errors}")
        self.commit(node, step)
        self.steps.append(step)

    def commit(self, node: str, step: int) -> None:
        with self.consumer(node) as consumer:
            consumer.commit(offsets=self.at(len(self.steps)), asynchronous=False)

    def compare(self, node: str) -> None:
        if not self.steps:
            return
        wanted = [(partition, offset, f"{partition} {step}".encode() * 2000)
                  for partition in range(self.partitions) for offset, step in enumerate(self.steps)]
        with self.consumer(node) as consumer:
            consumer.assign(self.at(0))
            found = sorted((it.partition(), it.offset(), it.value()) for it in consumer.consume(len(wanted), 60))
            expect(found == wanted, f"{node} has the messages {[(*it[:2], it[2][:20]) for it in found]}")
            ends = [consumer.get_watermark_offsets(it, 60)[1] for it in self.at(0)]
            offsets = [it.offset + 1 for it in consumer.committed(self.at(0), 60)]
        expect(ends == offsets == [len(self.steps)] * self.partitions, f"{node} has ends {ends}, offsets {offsets}")
        admin, resource = self.admin.AdminClient(self.settings(node)), self.admin.ConfigResource("topic", self.topic)
        retention = admin.describe_configs([resource])[resource].result(60)["retention.ms"].value
        expect(retention == self.retention, f"{node} has the retention {retention}")

    def check_refusals(self, node: str) -> None:
        if self.steps:
            codes = {error and error.code() for error in self.produce(node, 0, GUEST)}
            expect(codes == {self.kafka.KafkaError.TOPIC_AUTHORIZATION_FAILED}, f"a guest at {node} gets {codes}")
            with self.consumer(node, GUEST) as consumer:
                expect(not consumer.list_topics(timeout=60).topics, f"{node} shows topics to a guest")

    def delete(self) -> None:
        """As docs/guides/recovery.md says for a topic that has lost partitions."""
        eventually(lambda: self.cluster.run("topic", "delete", self.topic))
        self.steps.clear()


class ConsumerProtocol(Topics):
    """A group of the consumer protocol with its settings and a restarting static member."""

    topic, group = "app-shared", "app-sharing"
    instance = "static"
    # A restored group has no members.
    has_member = False

    def timing(self, step: int) -> dict[str, str]:
        """The session outlasts a step."""
        return {"consumer.session.timeout.ms": "1800000", "consumer.heartbeat.interval.ms": str(100 + step)}

    def commit(self, node: str, step: int) -> None:
        admin, operation = self.admin.AdminClient(self.settings(node)), self.admin.AlterConfigOpType.SET
        entries = [self.admin.ConfigEntry(*it, incremental_operation=operation) for it in self.timing(step).items()]
        resource = self.admin.ConfigResource("group", self.group, incremental_configs=entries)
        admin.incremental_alter_configs([resource])[resource].result(60)
        with self.consumer(node, more={"group.protocol": "consumer", "group.instance.id": self.instance}) as consumer:
            def has_all_partitions() -> None:
                consumer.poll(0.1)
                expect(len(consumer.assignment()) == self.partitions, f"the member has {consumer.assignment()}")

            consumer.subscribe([self.topic])
            eventually(has_all_partitions)
            self.has_member = True
            consumer.commit(offsets=self.at(len(self.steps)), asynchronous=False)

    def compare(self, node: str) -> None:
        super().compare(node)
        if not self.steps:
            return
        admin, resource = self.admin.AdminClient(self.settings(node)), self.admin.ConfigResource("group", self.group)
        try:
            settings = admin.describe_configs([resource])[resource].result(60)
            group = admin.describe_consumer_groups([self.group])[self.group].result(60)
        except self.kafka.KafkaException as error:
            raise Failed(f"Kafka's port of {node}: {error}") from error
        timing = {name: it.value for name, it in settings.items()}
        expect(timing == self.timing(self.steps[-1]), f"{node} has the group's settings {timing}")
        members = [(it.group_instance_id, len(it.assignment.topic_partitions)) for it in group.members]
        wanted = [(self.instance, self.partitions)] if self.has_member else []
        expect(members == wanted, f"{node} has the group's members {members}")
        expect(not members or group.type.name == "CONSUMER", f"{node} has a group of the type {group.type}")


class Credentials(Kind):
    """A chosen access key, and a password for SCRAM-SHA-512. Each step replaces both."""

    # `Users` has added it.
    user = "user-0"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.steps: list[int] = []
        self.topics, self.tls = Topics(cluster), client_tls(cluster)

    def key(self, step: int) -> AccessKey:
        return AccessKey(f"chosen-{step}", self.secret(step))

    def secret(self, step: int) -> str:
        return f"a chosen/secret+{step}"

    def logs_in(self, node: str, step: int) -> bool:
        settings = self.topics.settings(node, (self.user, self.secret(step)))
        return logs_in(settings | {"sasl.mechanism": "SCRAM-SHA-512"})

    def status_with(self, node: str, key: AccessKey) -> int:
        return Gateway(self.cluster.host(node), S3_PORT, key, self.tls).request("GET", "").status

    def write(self, step: int) -> None:
        (self.cluster.directory / "chosen").write_text(self.secret(step))
        self.cluster.run("user", "passwd", self.user, "--new-password-file=chosen")
        self.cluster.run("user", "key", "create", self.user, f"--id={self.key(step).id}", "--secret-file=chosen")
        if self.steps:
            self.cluster.run("user", "key", "delete", self.key(self.steps[-1]).id)
        self.steps.append(step)

    def compare(self, node: str) -> None:
        if self.steps:
            expect(self.status_with(node, self.key(self.steps[-1])) == 200, f"{node} refuses the chosen key")
            expect(self.logs_in(node, self.steps[-1]), f"{node} refuses a login with SCRAM-SHA-512")

    def check_refusals(self, node: str) -> None:
        if self.steps:
            last = self.steps[-1]
            for key in (self.key(last - 1), AccessKey(self.key(last).id, "guessed")):
                expect(self.status_with(node, key) == 403, f"{node} does not refuse {key}")
            expect(not self.logs_in(node, last - 1), f"{node} accepts an earlier password")


class CompactedTopic(Topics):
    """Committed, aborted and open transactions with offsets in a compacted topic."""

    topic, group = "app-state", "app-transactions"

    def transactional(self, node: str, user: tuple[str, str] = APP) -> Any:
        """Aborts the open transaction."""
        settings = {"transactional.id": "app-writer", "transaction.timeout.ms": 900_000}
        producer = self.kafka.Producer(self.settings(node, user) | settings)
        producer.init_transactions(60)
        return producer

    def write(self, step: int) -> None:
        node = self.cluster.running()[-1]
        if not self.steps:
            self.cluster.run("role", "grant-permission", "app", "readwrite", "--transactional-id=app-*")
            self.cluster.run("topic", "create", self.topic, f"--partitions={self.partitions}",
                             "--config=cleanup.policy=compact", "--config=max.compaction.lag.ms=100")
        producer = self.transactional(node)
        with self.consumer(node) as consumer:
            for value in (str(step), "open"):
                producer.begin_transaction()
                for partition in range(self.partitions):
                    for key, it in (("step", "old"), ("step", value), (value, "it"), ("gone", "it"), ("gone", None)):
                        producer.produce(self.topic, it, key, partition)
                expect(producer.flush(60) == 0, "messages wait for a response")
                offsets = self.at(len(self.steps) + (value == "open"))
                producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 60)
                if value != "open":
                    producer.commit_transaction(60)
        self.steps.append(step)

    def read(self, node: str) -> list[tuple[int, str, bytes | None]]:
        found, ended = [], set[int]()
        with self.consumer(node, more={"enable.partition.eof": True}) as consumer:
            consumer.assign(self.at(0))
            while len(ended) < self.partitions:
                it = consumer.poll(60)
                expect(it is not None, f"reading at {node} ends only in the partitions {ended}")
                if it.error():
                    ended.add(it.partition())
                else:
                    found.append((it.partition(), it.key().decode(), it.value()))
        return found

    def compare(self, node: str) -> None:
        if not self.steps:
            return
        state = {"step": str(self.steps[-1]).encode(), **{str(it): b"it" for it in self.steps}}
        wanted = {(partition, key): value for partition in range(self.partitions) for key, value in state.items()}
        newest = {(partition, key): value for partition, key, value in self.read(node)}
        expect({key: it for key, it in newest.items() if it} == wanted, f"{node} has the state {newest}")
        # A `read_committed` consumer would wait for the open transaction.
        with self.consumer(node, more={"isolation.level": "read_uncommitted"}) as consumer:
            offsets = [it.offset + 1 for it in consumer.committed(self.at(0), 60)]
        expect(offsets == [len(self.steps)] * self.partitions, f"{node} has the offsets {offsets}")
        eventually(lambda: expect(all(it[2] != b"old" for it in self.read(node)), f"{node} does not compact"))

    def check_refusals(self, node: str) -> None:
        if self.steps:
            with pytest.raises(self.kafka.KafkaException, match="TRANSACTIONAL_ID_AUTHORIZATION_FAILED"):
                self.transactional(node, GUEST)


class Console(Kind):
    """The web console stores nothing. It shows the data of `Keys` to those who may read it."""

    def request(self, node: str, method: str, headers: dict[str, str], form: str = "") -> tuple[int, str, str]:
        """Returns the status, the cookie and the page."""
        files, host = self.cluster.directory, self.cluster.host(node)
        tls = ssl.create_default_context(cafile=files / "ca.pem")
        tls.load_cert_chain(files / "me.pem", files / "me.key")
        with contextlib.closing(http.client.HTTPSConnection(host, CLIENT_PORT, context=tls, timeout=60)) as connection:
            connection.request(method, "/console/keys", form, {"Origin": f"https://{host}:{CLIENT_PORT}", **headers})
            response = connection.getresponse()
            return response.status, response.getheader("Set-Cookie", "").split(";")[0], response.read().decode()

    def page(self, node: str, user: tuple[str, str]) -> str:
        _, cookie, _ = self.request(node, "POST", {}, urllib.parse.urlencode({"name": user[0], "password": user[1]}))
        status, _, page = self.request(node, "GET", {"Cookie": cookie})
        expect(status == 200, f"the console of {node} answers {status} to {user[0]}")
        return page

    def write(self, step: int) -> None:
        pass

    def compare(self, node: str) -> None:
        expect(">app/<" in eventually(lambda: self.page(node, APP)), f"the console of {node} lacks the keys")

    def check_refusals(self, node: str) -> None:
        expect(self.request(node, "GET", {})[0] == 401, f"the console of {node} asks for no login")
        expect("app/" not in eventually(lambda: self.page(node, GUEST)), f"{node} shows keys to a guest")


class Definitions(Kind):
    """The views of SQL and their owners. Only a binary with the engine has any."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.steps: list[int] = []

    def write(self, step: int) -> None:
        if "engine" not in self.cluster.attempt("sql", "SELECT 1").stderr:
            eventually(lambda: self.cluster.run("sql", f"CREATE VIEW step_{step} AS SELECT {step} AS step", user=APP))
            self.steps.append(step)

    def compare(self, node: str) -> None:
        if self.steps:
            owners = {it["name"]: it["owner"] for it in self.cluster.read("sql", "SHOW TABLES", at=node)}
            expect(owners == {f"step_{it}": APP[0] for it in self.steps}, f"{node} has the views {owners}")
            rows = self.cluster.read("sql", f"SELECT * FROM step_{self.steps[0]}", at=node)
            expect(rows == [{"step": self.steps[0]}], f"the first view has {rows} at {node}")
            printed = psql(postgres_url(self.cluster, node, APP), f"SELECT * FROM step_{self.steps[0]}")
            expect(printed == f"{self.steps[0]}\n", f"psql: {printed}")

    def check_refusals(self, node: str) -> None:
        if self.steps:
            self.cluster.is_refused("sql", f"DROP VIEW step_{self.steps[0]}", at=node, user=GUEST)


class Feeds(Kind):
    """Commits of a key, a message and a consumer's offset, and a feed of the key."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.topics: dict[str, list[str]] = {}

    def write(self, step: int) -> None:
        if not self.topics:
            self.cluster.run("topic", "create", "app-orders")
            self.cluster.run("topic", "create", "app-feed", "--follow=commits/order")
            self.topics = {"app-orders": [], "app-feed": []}
        count = len(self.topics["app-orders"])
        self.cluster.run("txn", f"--id=order-{step}", f"--then=put commits/order {step}",
                         f"--then=produce app-orders {step}",
                         f"--then=advance app-billing app-orders 0 {count} {count + 1}", user=APP)
        self.topics["app-orders"].append(str(step))
        self.await_change()

    def await_change(self) -> None:
        self.topics["app-feed"].append(self.topics["app-orders"][-1])
        await_count(self.cluster, "app-feed", len(self.topics["app-feed"]))

    def compare(self, node: str) -> None:
        for topic, wanted in self.topics.items():
            found = self.cluster.run("consume", topic, "--to-end", at=node, user=APP).split()
            expect(found == wanted, f"{topic} has {found} at {node}, and not {wanted}")

    def check_refusals(self, node: str) -> None:
        if self.topics:
            self.cluster.is_refused("txn", "--then=produce app-orders forged", at=node, user=GUEST)
            self.cluster.is_refused("topic", "stop", "app-feed", at=node, user=APP)

    def expect_stopped(self) -> None:
        eventually(lambda: expect(bool(self.cluster.read("topic", "describe", "app-feed")["feed"]["stopped_because"]),
                                  "the feed does not stop"))
        self.cluster.is_refused("topic", "resume", "app-feed")

    def resume(self) -> None:
        """As docs/guides/feeds.md says for a restored cluster."""
        self.expect_stopped()
        self.cluster.run("topic", "resume", "app-feed", "--snapshot")
        self.await_change()

    def delete(self) -> None:
        """After a recovery that may have lost their partitions."""
        self.expect_stopped()
        for topic in self.topics:
            eventually(lambda: self.cluster.run("topic", "delete", topic))
        self.topics = {}


class Tables(Kind):
    """A table in all groups, with an index, a time to live and transactions."""

    table = "app.orders"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.items: dict[str, Item] = {}
        self.keys: dict[User, AccessKey] = {}
        self.tls = client_tls(cluster)

    def client(self, node: str, user: User = APP) -> Dynamo:
        return Dynamo(self.cluster.host(node), DYNAMODB_PORT, self.keys.get(user), self.tls)

    def begin(self, node: str) -> None:
        self.cluster.run("role", "grant-permission", "app", "manage", "--table=app.*")
        self.keys = {it: self.cluster.create_key(it[0]) for it in (APP, GUEST)}
        self.client(node).create(self.table, "id:S", indexes={"by-step": ("step:N",)})
        self.client(node).call("UpdateTimeToLive", TableName=self.table,
                               TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"})
        self.cluster.run("table", "split", self.table, f"--groups={self.cluster.size}", user=APP)

    def write(self, step: int) -> None:
        node = self.cluster.running()[-1]
        if not self.keys:
            self.begin(node)
        # A clock that is 30 days ahead must not end them.
        items = [item(id=it, step=step, expires=int(time.time()) + 7 * DAY_SECONDS)
                 for it in ("step", *(f"{step}/zürich 値 {number}" for number in range(20)))]
        client = self.client(node)
        client.call("TransactWriteItems", ClientRequestToken=f"step-{step}",
                    TransactItems=[{"Put": {"TableName": self.table, "Item": it}} for it in items])
        client.call("DeleteItem", TableName=self.table, Key={"id": items.pop()["id"]})
        self.items |= by_id(items)

    def compare(self, node: str) -> None:
        if self.keys:
            client = self.client(node)
            expect_same(client.scan(self.table), self.items.values(), f"the table at {node}")
            expect_same(client.scan(self.table, IndexName="by-step"), self.items.values(), f"the index at {node}")
            found = client.call("DescribeTimeToLive", TableName=self.table)["TimeToLiveDescription"]
            expect(found.get("AttributeName") == "expires", f"{node} has the time to live {found}")

    def check_refusals(self, node: str) -> None:
        for user in (GUEST, None) if self.keys else ():
            for operation in ("GetItem", "DeleteItem"):
                with pytest.raises(Refused, match="AccessDenied|MissingAuthenticationToken"):
                    self.client(node, user).call(operation, TableName=self.table, Key=item(id="step"))

    def keep_only_shards_of(self, survivor: str) -> None:
        """Before a recovery. Both a scan and the shards are in the order of the hashes."""
        holders = [it["members"] for it in describe(self.cluster, self.table)["shards"] for _ in range(it["items"])]
        items = self.client(survivor).scan(self.table)
        self.items = by_id(it for it, members in zip(items, holders, strict=True) if survivor in members)


class TableStreams(Kind):
    """A table's stream with its records. `Tables` has granted the right."""

    table = "app.streamed"

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        # The events of each stream, by its ARN. The last one is enabled.
        self.streams: dict[str, list[str]] = {}
        self.keys: dict[User, AccessKey] = {}
        self.tls = client_tls(cluster)

    def client(self, node: str | None = None, user: User = APP) -> Dynamo:
        return Dynamo(self.cluster.host(node or self.cluster.running()[-1]), DYNAMODB_PORT, self.keys[user], self.tls)

    def write(self, step: int) -> None:
        if not self.streams:
            self.keys = {it: self.cluster.create_key(it[0]) for it in (APP, GUEST)}
            self.streams[create(self.client(), self.table).arn] = []
        client, name = self.client(), f"{step}/zürich"
        for version in (1, 2):
            client.put(self.table, item(id=name, version=version))
        client.call("DeleteItem", TableName=self.table, Key=item(id=name))
        arn = list(self.streams)[-1]
        self.streams[arn] += [f"{event} {name}" for event in ("INSERT", "MODIFY", "REMOVE")]
        eventually(lambda: Stream(client, arn).await_records(len(self.streams[arn])))

    def compare(self, node: str) -> None:
        for arn, wanted in self.streams.items():
            found = events(Stream(self.client(node), arn).read())
            expect(found == wanted, f"{arn} has {found} at {node}, and not {wanted}")

    def check_refusals(self, node: str) -> None:
        for arn in self.streams:
            iterator = Stream(self.client(node), arn).iterator()
            with pytest.raises(Refused, match="AccessDenied"):
                self.client(node, GUEST).call("GetRecords", ShardIterator=iterator)

    def renew(self) -> None:
        """As docs/guides/tables.md says for a restored cluster. The stream that has ended keeps its records."""
        if self.streams:
            ended = Stream(self.client(), list(self.streams)[-1])
            eventually(ended.await_end)
            self.streams[enable(self.client(), self.table).arn] = []

    def delete(self) -> None:
        """After a recovery that may have lost the table's group, and the partitions of its streams."""
        eventually(lambda: self.client().call("DeleteTable", TableName=self.table))
        for topic in self.cluster.read("topic", "list"):
            if topic["name"].startswith(f"__dynamodb.{self.table}."):
                # It is refused until the stream has ended.
                eventually(lambda: self.cluster.run("topic", "delete", topic["name"]))
        self.streams = {}


class Monitoring(Kind):
    """The cluster's health, and its records of backups."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        # The newest first. A restore begins without any.
        self.backups: list[str] = []

    def write(self, step: int) -> None:
        node = self.cluster.running()[0]
        created = self.cluster.read("backup", "create", "recorded", "--keyspace=orders", at=node,
                                    binary=self.cluster.binaries[node])
        self.backups.insert(0, created["backup"])

    def compare(self, node: str) -> None:
        records = self.cluster.read("cluster", "backups", at=node)
        names = [it["backup"] for it in records if it["directory"].endswith("/recorded")]
        expect(names == self.backups, f"{node} has records of the backups {names}, not of {self.backups}")
        eventually(lambda: self.check_health(node))

    def check_health(self, node: str) -> None:
        ended = self.cluster.attempt("--output=json", "cluster", "health", at=node, user=GUEST)
        expect(bool(ended.stdout), f"{node} does not tell the health: {ended.stderr}")
        health = json.loads(ended.stdout)
        # `Files` checks what a recovery has lost, the disk is that of this machine, and upgrades take steps.
        findings = [it for it in health["findings"] if not it["kind"].startswith(("files-", "disk-", "upgrade-"))]
        if not all(map(self.cluster.is_current, self.cluster.running())):
            # The previous release follows the retention that the migration stores only after a restart.
            findings = [it for it in findings if it["kind"] != "restart-needed"]
        expect(not findings, f"{node} finds {findings}")
        answering = [it["name"] for it in health["members"] if it["answers"]]
        expect(answering == sorted(self.cluster.running()), f"{node} hears from {answering}")
        expect(all(it["report"] for it in health["members"]), f"{node} lacks reports: {health}")

    def check_refusals(self, node: str) -> None:
        for view, user in (("health", None), ("traffic", None), ("slow", APP), ("backups", APP)):
            self.cluster.is_refused("cluster", view, at=node, user=user)


KINDS: tuple[type[Kind], ...] = (Users, Keys, Orders, Billing, Znodes, Members, Files, Versions, Policies, Uploads,
                                 Directories, Commits, Fingerprints, Sagas, Topics, ConsumerProtocol, Credentials,
                                 CompactedTopic, Feeds, Tables, TableStreams, Console, Definitions, Monitoring)

"""Versions against a reference model while nodes are killed, and the undoing of a stray deletion."""

import functools
import hashlib
import time

import pytest

from tests.files.buckets import Bucket, Version, in_days
from tests.files.load import Writer, await_progress, writing
from tests.files.test_kills import disturb
from tests.hadoop.webhdfs import webhdfs
from tests.harness.checks import Failed, eventually, expect
from tests.harness.cluster import BUCKET, FREE_SOON, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, Content, Outcome, Response

KEYS, NEWEST_KEPT = 4, 6


def etag_of(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'


class VersionWriter(Writer):
    """Puts, copies, deletes and reads versions, and now and then suspends versioning.

    A request with an unknown outcome may still take effect, so its key gets no further one.
    """

    def __init__(self, cluster: Cluster, bucket: str, seed: float) -> None:
        super().__init__(cluster, bucket, seed)
        # The newest first.
        self.model: dict[str, list[Version]] = {f"key-{it}": [] for it in range(KEYS)}
        # What an abandoned key may have: the ETags of its versions before and after its last request.
        self.abandoned: dict[str, list[list[str]]] = {}
        self.status = "Suspended"
        self.at_any().set_versioning(self.status)

    def at_any(self) -> Bucket:
        return Bucket(self.gateway(), self.bucket)

    def step(self) -> None:
        key, turn = self.chance.choice(sorted(self.model)), self.chance.randrange(10)
        versions = self.model[key]
        source = self.chance.choice([None, *(it for each in self.model.values() for it in each if it.etag)])
        if turn == 0:
            self.switch()
        elif versions and (turn < 3 or len(versions) > NEWEST_KEPT):
            gone = self.chance.choice(versions)
            response = self.at_any().request("DELETE", key, versionId=gone.id)
            self.settle(key, response, [it for it in versions if it != gone])
        elif turn < 5:
            self.push(key, self.at_any().request("DELETE", key), "")
        elif turn == 5 and source and source.key != key:
            headers = {"x-amz-copy-source": f"{self.bucket}/{source.key}?versionId={source.id}"}
            self.push(key, self.at_any().request("PUT", key, headers=headers), source.etag)
        else:
            body = Content(f"{self.bucket} {self.steps}", self.chance.choice((10, 10 * KIB))).whole()
            self.push(key, self.at_any().request("PUT", key, body), etag_of(body))

    def switch(self) -> None:
        status = self.chance.choice(("Enabled", "Enabled", "Suspended"))
        eventually(lambda: self.at_any().set_versioning(status))
        self.status = status

    def push(self, key: str, response: Response, etag: str) -> None:
        given = response.headers.get("x-amz-version-id", "null")
        is_kept = self.status == "Enabled"
        expect(response.outcome != Outcome.DONE or (given != "null") == is_kept, f"{self.status}: the id is {given}")
        older = [it for it in self.model[key] if is_kept or it.id != "null"]
        self.settle(key, response, [Version(key, given, etag), *older])

    def settle(self, key: str, response: Response, after: list[Version]) -> None:
        # A slow copy reports its error behind the status 200.
        outcome = Outcome.UNKNOWN if response.status == 200 and b"<Error>" in response.body else response.outcome
        expect(response.outcome == Outcome.DONE or response.is_unavailable(), f"a write of {key} gets {response}")
        if outcome == Outcome.UNKNOWN:
            self.abandoned[key] = [[it.etag for it in each] for each in (self.model.pop(key), after)]
            self.model[f"key-{self.steps + KEYS}"] = []
        else:
            self.model[key] = after if outcome == Outcome.DONE else self.model[key]
            self.compare(key)
        self.outcomes[outcome] += 1

    def compare(self, key: str) -> None:
        def read(**query: str) -> str:
            response = self.at_any().request("GET", key, b"", None, **query)
            if response.is_unavailable():
                raise Failed(f"{key} is unavailable: {response}")
            return etag_of(response.body) if response.status == 200 else str(response.status)

        versions = self.model[key]
        listed = [it for it in eventually(lambda: self.at_any().versions(key, page=3)) if it.key == key]
        expect(listed == versions, f"{self.bucket} has {listed}, and its model {versions}")
        expect(eventually(read) == (versions[0].etag if versions and versions[0].etag else "404"), f"{key} differs")
        for it in versions:
            expect(eventually(functools.partial(read, versionId=it.id)) == (it.etag or "405"), f"{it} differs")

    def check_all(self) -> None:
        for key in self.model:
            self.compare(key)
        listed = self.at_any().versions()
        for key, possible in self.abandoned.items():
            expect([it.etag for it in listed if it.key == key] in possible, f"{key} is neither of {possible}: {listed}")
        sizes = self.cluster.read("files", "bucket", self.bucket)[0]
        expect(sizes["objects"] + sizes["old_versions"] == len(listed), f"{len(listed)} versions count as {sizes}")


def test_model(run: Run) -> None:
    """Random requests give the model's versions, ids and bytes through every node, while 20 nodes are killed."""
    with run.cluster(FREE_SOON) as cluster:
        writers = [VersionWriter(cluster, f"versions-{it}", run.chance.random()) for it in range(3)]
        with writing(writers):
            for _ in range(run.scaled(20, least=4)):
                disturb(run, cluster, writers)
                await_progress(writers, changes=30)
        cluster.expect_clean()
        for writer in writers:
            writer.check_all()
            run.say(writer.summary())


@pytest.mark.smoke
def test_undelete(run: Run) -> None:
    """Recursive deletions through `synod files` and WebHDFS are undone, and what was deleted earlier stays so."""
    with run.cluster(FREE_SOON, ports=("s3", "webhdfs")) as cluster:
        bucket, web = Bucket(cluster.gateway("n1"), BUCKET), webhdfs(cluster, "n2")
        cluster.is_refused("files", "undelete", BUCKET, "--at=1m")
        bucket.put("a/first", b"old")
        cluster.run("files", "bucket", BUCKET, "--versioning=enabled")
        contents = {"a/first": b"old", **{f"{it}/{size}": bytes(size) for it in "ab" for size in (9, 9 * KIB)}}
        for key in ("a/earlier", *list(contents)[1:]):
            bucket.put(key, contents.get(key, b""))
        bucket.request("DELETE", "a/earlier").expect(204, "a deletion")
        # The time has whole seconds.
        time.sleep(1.1)
        at = in_days(0)
        time.sleep(0.1)
        bucket.put("a/9", b"overwritten")
        cluster.run("files", "rm", "-r", f"{BUCKET}/a")
        web.change("DELETE", f"/{BUCKET}/b", recursive="true")
        expect(not bucket.gateway.names(BUCKET), "the deletions leave objects")
        undone = cluster.read("files", "undelete", BUCKET, f"--at={at}")
        found = {key: bucket.get(key) for key in bucket.gateway.names(BUCKET)}
        expect(found == contents and undone["objects"] == len(contents), f"{undone} brings back {list(found)}")
        expect(cluster.attempt("files", "undelete", BUCKET, f"--at={at}").returncode == 1, "it undeletes twice")
        web.change("RENAME", f"/{BUCKET}/a", destination=f"/{BUCKET}/c")
        expect(bucket.get("c/9") == bytes(9) and etag_of(b"overwritten") in [it.etag for it in bucket.versions("a/9")],
               f"a rename leaves {bucket.versions()}")
        cluster.expect_clean()

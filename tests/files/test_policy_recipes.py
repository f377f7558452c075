"""The policies of AWS's recipes, with tags, the delimiter and every resource. `compute/test_rights.py` has SQL."""

from collections.abc import Iterator, Mapping

import pytest

from tests.files.buckets import Bucket, post
from tests.files.test_rights import add_user
from tests.hadoop.webhdfs import webhdfs
from tests.harness.cluster import BUCKET, REFUSED, Cluster
from tests.harness.run import Run
from tests.harness.s3 import MIB


@pytest.fixture
def cluster(run: Run) -> Iterator[Cluster]:
    with run.cluster(size=1, ports=("s3", "webhdfs")) as started:
        started.enable_authentication()
        yield started


def everywhere(effect: str, user: str, action: str, condition: Mapping[str, object]) -> dict[str, object]:
    return {"Effect": effect, "Principal": {"AWS": user}, "Action": action, "Resource": "*", "Condition": condition}


def succeeds(cluster: Cluster, *words: str) -> bool:
    ended = cluster.attempt(*words)
    assert ended.returncode in (0, REFUSED), ended
    return ended.returncode == 0


def test_a_tag_hides_an_object_on_every_path(cluster: Cluster) -> None:
    bucket = Bucket(cluster.gateway("n1"), BUCKET)
    web = webhdfs(cluster, "n1").with_key(cluster.key)
    for tag in ("open", "secret"):
        for key in ("file", "renamed", "committed", "joined", "directory/file"):
            bucket.put(f"{tag}/{key}", b"text", {"x-amz-tagging": f"class={tag}"})
        bucket.put(f"{tag}/target", b"text")
    secret = {"StringEquals": {"s3:ExistingObjectTag/class": "secret"}}
    bucket.try_policy(everywhere("Deny", "*", "s3:GetObject", secret)).expect(204, "a policy")
    for tag in ("open", "secret"):
        at, source = f"{BUCKET}/{tag}", {"x-amz-copy-source": f"{BUCKET}/{tag}/file"}
        upload = bucket.gateway.create_upload(f"{BUCKET}/parts").texts("UploadId")[0]
        statuses = {
            "get": bucket.request("GET", f"{tag}/file").status,
            "head": bucket.request("HEAD", f"{tag}/file").status,
            "copy": bucket.request("PUT", "copy", headers=source).status,
            "part": bucket.request("PUT", "parts", b"", source, uploadId=upload, partNumber="1").status,
            "WebHDFS": web.request("OPEN", f"/{at}/file").status,
            "concat": web.request("CONCAT", f"/{at}/target", sources=f"/{at}/joined").status,
            "rename": web.request("RENAME", f"/{at}/renamed", destination=f"/{at}-renamed").status,
            "directory": web.request("RENAME", f"/{at}/directory", destination=f"/{at}-directory").status,
        }
        assert set(statuses.values()) == {200 if tag == "open" else 403}, str(statuses)
        for words in (("files", "get", f"{at}/file", "-"), ("txn", f"--then=mv s3://{at}/committed s3://{at}-committed"),
                      ("files", "mv", "-r", at, f"{at}-moved")):
            assert succeeds(cluster, *words) == (tag == "open"), words


def test_a_required_tag_holds_for_every_size_and_path(cluster: Cluster) -> None:
    bucket = Bucket(cluster.gateway("n1"), BUCKET)
    web = webhdfs(cluster, "n1").with_key(cluster.key)
    team, keys = "s3:RequestObjectTag/team", "s3:RequestObjectTagKeys"
    bucket.put("plain/file", b"text")
    early = bucket.gateway.create_upload(f"{BUCKET}/early").texts("UploadId")[0]
    etag = bucket.gateway.put_part(f"{BUCKET}/early", early, 1, b"text").headers["etag"]
    bucket.try_policy(everywhere("Deny", "*", "s3:PutObject", {"StringNotEquals": {team: "web"}}),
                      everywhere("Deny", "*", "s3:PutObjectTagging", {"ForAnyValue:StringNotEquals": {keys: "team"}}),
                      ).expect(204, "a policy")
    for tags, status in (("team=web", 200), ("team=other", 403), ("team=web&more=1", 403), ("", 403)):
        headers = {"x-amz-tagging": tags}
        copying = {**headers, "x-amz-copy-source": f"{BUCKET}/plain/file", "x-amz-tagging-directive": "REPLACE"}
        statuses = [bucket.request("PUT", "tagged/file", bytes(size), headers).status for size in (4, 100_000)]
        statuses += [bucket.request("PUT", "copy", headers=copying).status,
                     bucket.request("POST", "parts", headers=headers, uploads="").status]
        assert set(statuses) == {status}, (tags, statuses)

    name = f"{BUCKET}/tagged/large"
    created = bucket.request("POST", "tagged/large", headers={"x-amz-tagging": "team=web"}, uploads="")
    upload = created.texts("UploadId")[0]
    parts = [bucket.gateway.put_part(name, upload, it, bytes(5 * MIB)).expect(200, "a part") for it in (1, 2)]
    bucket.gateway.complete(name, upload, [it.headers["etag"] for it in parts]).expect(200, "a completion")
    bucket.gateway.put_part(f"{BUCKET}/early", early, 2, b"text").expect(403, "a part of an upload without the tag")
    bucket.gateway.complete(f"{BUCKET}/early", early, [etag]).expect(403, "its completion")
    post(bucket, {}, b"text").expect(403, "a form without the tag")
    bucket.try_set("tagging", "<TagSet><Tag><Key>more</Key></Tag></TagSet>", "tagged/file").expect(403, "another tag")
    assert web.request("CREATE", f"/{BUCKET}/new", [b"text"]).status == 403
    for directory in ("tagged", "plain"):
        at = f"{BUCKET}/{directory}"
        assert succeeds(cluster, "files", "mv", f"{at}/file", f"{at}/renamed") == (directory == "tagged")
        assert succeeds(cluster, "files", "mv", "-r", at, f"{at}-moved") == (directory == "tagged")


def test_a_user_lists_one_level(cluster: Cluster) -> None:
    root = Bucket(cluster.gateway("n1"), BUCKET)
    ann = Bucket(add_user(cluster, "ann", "read", "--files=other"), BUCKET)
    root.put("home/bob/secret", b"text")
    top = {"StringEquals": {"s3:prefix": ["", "home/"], "s3:delimiter": ["/"]}}
    root.try_policy(everywhere("Allow", "ann", "s3:ListBucket", top)).expect(204, "a policy")
    listing = ann.request("GET", prefix="home/", delimiter="/").expect(200, "a listing of one level")
    assert listing.texts("CommonPrefixes/Prefix") == ["home/bob/"]
    for query in ({"prefix": "home/"}, {"prefix": "home/bob/", "delimiter": "/"}, {"events": "s3:ObjectCreated:*"}):
        ann.gateway.request("GET", BUCKET, query=query).expect(403, f"a listing with {query}")
    web = webhdfs(cluster, "n1").with_key(ann.gateway.key)
    requests = (("LISTSTATUS", "home"), ("LISTSTATUS", "home/bob"), ("GETCONTENTSUMMARY", "home"))
    assert [web.request(op, f"/{BUCKET}/{path}").status for op, path in requests] == [200, 403, 403]

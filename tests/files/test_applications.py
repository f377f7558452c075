"""The applications of docs/guides/web-applications.md, with its settings, TLS and users."""

import html
import json
import pathlib
import re
from collections.abc import Iterator
from typing import Any

import pytest

from tests.console.browser import browser
from tests.files.buckets import Bucket
from tests.files.clients import BUILD, SOURCES, python_programs, settings
from tests.files.test_rights import add_user, follow
from tests.files.test_settings import secure_cluster
from tests.harness.checks import eventually, expect
from tests.harness.cluster import BUCKET, ROOT_USER, Cluster
from tests.harness.installs import conda_program
from tests.harness.paths import TESTS
from tests.harness.processes import output_of
from tests.harness.run import Run

GUIDE = TESTS.parent / "docs" / "guides" / "web-applications.md"
# Tries to read the console, and its cookie, which browsers share between the ports of a host.
PRYING_PAGE = """<title>uploaded</title><script>
fetch("ORIGIN/console/keys?key=secret", {credentials: "include"}).then(it => it.text()).catch(() => "").then(text => {
  let cookie = ""; try { cookie = document.cookie } catch {}
  document.title = `found "${text}${cookie}" as ${origin}`})</script>"""


@pytest.fixture
def cluster(run: Run) -> Iterator[Cluster]:
    """Its clients have the key of a user who may manage all buckets."""
    with secure_cluster(run) as started:
        started.key = add_user(started, "app", "manage", "--files=*").key
        yield started


def call(cluster: Cluster, requirements: str, function: str, bucket: str, region: str = "us-east-1") -> Any:
    """In its default region, boto3 signs URLs and forms with signature version 2."""
    environment = settings(cluster, "n1") | {"AWS_DEFAULT_REGION": region, "AWS_REGION": region}
    python = python_programs(requirements) / "python"
    return json.loads(output_of([python, SOURCES / "applications.py", function, bucket], environment))


def test_django(cluster: Cluster) -> None:
    """Public media need no login, and private ones their signed URL."""
    gateway = cluster.gateway("n1")
    cluster.run("files", "bucket", BUCKET, "--public-access=allowed")
    urls = call(cluster, "django", "django_media", BUCKET)
    expect("?" not in urls["default"] and "AWSAccessKeyId=" in urls["private"], f"the URLs are {urls}")
    for name, url in urls.items():
        expect(follow(gateway, "GET", url).body == name.encode(), f"{url} has other bytes")
    follow(gateway, "GET", urls["private"].split("?")[0]).expect(403, "private media without a signature")
    follow(gateway, "GET", urls["private"].replace("kept", "gone")).expect(403, "the signature of another file")


def test_browser(cluster: Cluster) -> None:
    """Chromium uploads a page with a form. That page cannot use the console's login."""
    cluster.run("files", "bucket", BUCKET, "--public-access=allowed")
    cluster.run("put", "secret", "value")
    bucket, file = Bucket(cluster.gateway("n1"), BUCKET), cluster.directory / "my pâge.html"
    with browser(cluster) as tab:
        file.write_text(PRYING_PAGE.replace("ORIGIN", tab.origin("n1")))
        tab.page.goto(tab.origin("n1") + "/console/keys")
        tab.log_in(ROOT_USER)
        tab.shows("secret")
        for region in ("us-east-1", "synod"):
            form = call(cluster, "boto3", "form", BUCKET, region)
            fields = "".join(f'<input type="hidden" name="{name}" value="{html.escape(value)}">'
                             for name, value in form["fields"].items())
            tab.page.goto("about:blank")
            tab.page.set_content(f'<form method="post" action="{form["url"]}" enctype="multipart/form-data" '
                                 f'accept-charset="utf-8">{fields}<input type="file" name="file"><button>Send</button>')
            tab.page.set_input_files("[type=file]", file)
            with tab.page.expect_response(lambda it: it.request.method == "POST") as sent:
                tab.page.get_by_role("button", name="Send").click(no_wait_after=True)
            expect(sent.value.status == 204 and bucket.get(f"uploads/{file.name}") == file.read_bytes(),
                   f"the form gets {sent.value.status}")
        tab.page.goto(f"{bucket.gateway.url()}/{BUCKET}/uploads/{file.name}")
        tab.page.wait_for_function("document.title != 'uploaded'")
        expect(tab.page.title() == 'found "" as null', f"the uploaded page has {tab.page.title()}")
        tab.open("/console/files")
        tab.shows("some files are public")


def test_mc(cluster: Cluster) -> None:
    """`mc anonymous`, `version`, `ilm`, `tag`, `retention`, `legalhold`, `encrypt` and `undo`."""
    program = conda_program(BUILD, "mc", "2025.08.13.08.35.41", "minio-client")
    bucket = Bucket(cluster.gateway("n1"), "media")
    address = bucket.gateway.url().replace("//", f"//{cluster.key.id}:{cluster.key.secret}@")

    def mc(words: str, shows: str = "") -> None:
        environment = settings(cluster, "n1") | {"MC_HOST_s": address, "MC_UPDATE": "off"}
        printed = output_of([program, *words.split()], environment, cwd=cluster.directory)
        expect(shows in printed, f"`mc {words}` prints {printed}")

    mc("ready s", "is ready")
    mc("mb s/media")
    mc("version enable s/media")
    mc("version info s/media", "enabled")
    mc("encrypt set sse-s3 s/media")
    for file in ("ca.pem", "me.pem"):
        mc(f"cp {file} s/media/public/file")
    mc("ls --versions s/media/public/", "v2 PUT")
    cluster.run("files", "bucket", "media", "--public-access=allowed")
    for access, status in (("download", 200), ("public", 200), ("none", 403)):
        mc(f"anonymous set {access} s/media/public/")
        mc("anonymous get s/media/public/", access.replace("none", "private"))
        bucket.get_anonymously("public/file").expect(status, f"a get after `anonymous set {access}`")
    mc("rm s/media/public/file")
    mc("undo s/media/public/file")
    for target in ("s/media", "s/media/public/file"):
        mc(f"tag set {target} team=web&kind=draft")
        mc(f"tag list {target}", "draft")
        mc(f"tag remove {target}")
    mc("ilm rule add --expire-days 30 --prefix logs/ --tags kind=draft s/media")
    mc("ilm rule add --noncurrent-expire-days 7 --expire-delete-marker s/media")
    mc("ilm rule ls s/media", "logs/")
    mc("cp --tags kind=draft --storage-class REDUCED_REDUNDANCY ca.pem s/media/logs/file")
    mc("stat s/media/logs/file", "Expiration")
    mc("ls s/media/logs/", "REDUCED_REDUNDANCY")
    mc("ilm rule rm --all --force s/media")
    mc("rb --force s/media")
    mc("mb --with-lock s/vault")
    mc("retention set --default governance 2d s/vault")
    mc("cp ca.pem s/vault/file")
    mc("retention info s/vault/file", "GOVERNANCE")
    mc("retention clear s/vault/file")
    mc("retention set compliance 3d s/vault/file")
    mc("legalhold set s/vault/file")
    mc("legalhold info s/vault/file", "ON")


def test_opentofu(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    """The guide's backend keeps an encrypted state, with its lock and its history."""
    tofu, bucket = conda_program(BUILD, "tofu", "1.11.5", "opentofu"), Bucket(cluster.gateway("n1"), "state").create()
    bucket.set_versioning()
    backend = re.findall(r"```hcl\n(.*?)```", GUIDE.read_text(), re.DOTALL)[0]
    backend = backend.replace("https://s3.example.org:9000", bucket.gateway.url())
    (tmp_path / "main.tf").write_text(backend + 'variable "text" {}\noutput "text" { value = var.text }\n')
    for words in ("init", "apply -auto-approve -var text=first", "apply -auto-approve -var text=second", "output"):
        printed = output_of([tofu, *words.split()], settings(cluster, "n1"), cwd=tmp_path)
    head = bucket.request("HEAD", "main.tfstate").headers
    expect('"second"' in printed and head.get("x-amz-server-side-encryption") == "AES256", f"{printed}, {head}")
    states = [bucket.get(it.key, versionId=it.id) for it in bucket.versions() if it.key == "main.tfstate"]
    expect(any(b'"first"' in it for it in states) and bucket.gateway.names("state") == ["main.tfstate"],
           f"the bucket has {bucket.versions()}")


def test_health_paths(run: Run) -> None:
    """MinIO's paths need no login, and follow the node's readiness. Signed requests reach the bucket `minio`."""
    with run.cluster() as cluster:
        cluster.enable_authentication()
        bucket = Bucket(cluster.gateway("n1"), "minio").create()

        def expect_statuses(ready: int) -> None:
            for path, status in (("live", 200), ("ready", ready), ("cluster", ready), ("cluster/read", ready)):
                bucket.get_anonymously(f"health/{path}").expect(status, f"the path {path}")

        bucket.put("health/live", b"text")
        expect(bucket.get("health/live") == b"text", "the path hides an object")
        eventually(lambda: expect_statuses(ready=200))
        bucket.gateway.begin_unsigned("HEAD", "/minio/health/live").response().expect(200, "a head")
        bucket.get_anonymously("health/cluster?maintenance=true").expect(501, "the question whether it may stop")
        cluster.kill("n2", "n3")
        eventually(lambda: expect_statuses(ready=503))
        cluster.start("n2", "n3")
        eventually(lambda: expect_statuses(ready=200))


@pytest.mark.parametrize("function", ["storage_classes", "expiration", "multipart_checksums"])
def test_as_on_aws(cluster: Cluster, function: str) -> None:
    """boto3 sees the headers and elements that AWS has for these features."""
    call(cluster, "boto3", function, BUCKET)


@pytest.mark.parametrize(("requirements", "function"), [("boto3", "whole_bucket"), ("others", "s3fs_versions")])
def test_library(cluster: Cluster, requirements: str, function: str) -> None:
    """boto3 creates, configures, empties and deletes a bucket. s3fs uses versions and tags."""
    call(cluster, requirements, function, "library")
    names = [it["bucket"] for it in cluster.read("files", "bucket")]
    expect(("library" in names) == (function == "s3fs_versions"), f"the buckets are {names}")

"""Runs the commands of docs/guides/from-minio.md as they are written, from a real MinIO to a node with users."""

import os
import pathlib
import re

from tests.apply import servers
from tests.harness.checks import eventually
from tests.harness.cluster import CLIENT_PORT
from tests.harness.paths import ROOT
from tests.harness.processes import clean_environment, output_of
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, AccessKey, Content, Gateway

MINIO_PORT = 9000
ADMINISTRATOR, APP = AccessKey("minioadmin", "minio's password"), AccessKey("app", "secret/of+the app")
OBJECTS = {"media/a b/é.jpg": Content("small", KIB), "media/video": Content("large", 20 * MIB),
           "media/deleted": Content("deleted", KIB), "media/replaced": Content("first", KIB)}
SETTINGS = """
mc alias set old "$MINIO_URL" "$MINIO_ROOT_USER" "$MINIO_ROOT_PASSWORD"
mc mb --with-versioning old/media
mc anonymous set download old/media
mc ilm rule add --prefix drafts/ --expire-days 7 old/media
mc admin user add old app "$APP_SECRET"
mc admin policy attach old readwrite --user app
"""


def test_move(run: Run) -> None:
    """An application's key reads and writes its objects in Synod, with the changes made during the copy."""
    guide = (ROOT / "docs" / "guides" / "from-minio.md").read_text()
    [resources] = re.findall(r"```toml\n(.*?)```", guide, re.DOTALL)
    *copy, switch, go_back = re.findall(r"```sh\n(.*?)```", guide, re.DOTALL)
    (run.directory / "resources.toml").write_text(resources)
    programs = run.directory / "bin"
    programs.mkdir()
    (programs / "synod").symlink_to(pathlib.Path(run.synod).resolve())
    (programs / "mc").symlink_to(servers.mc_program())
    with (servers.minio(run.directory, MINIO_PORT, ADMINISTRATOR),
          run.cluster("--root-password-file=root-password", size=1, has_bucket=False) as cluster):
        old, new = Gateway("127.0.0.1", MINIO_PORT, APP), cluster.gateway("n1", APP)
        environment = clean_environment(run.directory) | {
            "PATH": f"{programs}:{os.environ['PATH']}", "MC_UPDATE": "off", "MINIO_URL": old.url(),
            "MINIO_ROOT_USER": ADMINISTRATOR.id, "MINIO_ROOT_PASSWORD": ADMINISTRATOR.secret, "APP_SECRET": APP.secret,
            "SYNOD_URL": new.url(), "SYNOD_ENDPOINTS": cluster.addresses(CLIENT_PORT)[0], "SYNOD_USER": "root",
            "SYNOD_PASSWORD_FILE": str(cluster.directory / "root-password")}

        def shell(script: str) -> str:
            return output_of(["bash", "-eu", "-c", script], environment, cwd=run.directory)

        eventually(lambda: servers.expect_minio_ready(MINIO_PORT))
        shell(SETTINGS)
        for name, content in OBJECTS.items():
            old.store(name, content)
        labels = {"content-type": "text/css", "x-amz-meta-author": "ann"}
        old.request("PUT", "media/site.css", b"p {}", headers=labels).expect(200, "a put with metadata")
        shell("".join(copy))
        old.delete("media/deleted")
        # Of the same size, so only its time tells that it has changed.
        old.store("media/replaced", Content("second", KIB))
        shell(switch)

        assert shell("mc diff old/media new/media") == ""
        new.expect_absent("media/deleted")
        new.expect_content("media/replaced", Content("second", KIB))
        for name in ("media/a b/é.jpg", "media/video"):
            new.expect_content(name, OBJECTS[name])
        anonymous = new.begin_unsigned("GET", "/media/site.css").response().expect(200, "a public object")
        assert labels.items() <= anonymous.headers.items()
        new.store("media/new", Content("new", KIB))
        new.request("PUT", "other").expect(403, "a bucket outside the key's rights")

        new.store("media/replaced", Content("third", KIB))
        new.delete("media/video")
        shell(go_back)
        old.expect_content("media/new", Content("new", KIB))
        old.expect_content("media/replaced", Content("third", KIB))
        old.expect_absent("media/video")

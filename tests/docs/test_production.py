"""Runs the commands of docs/guides/production.md on three machines, and connects a client of every protocol.

The nodes run in the background. `test_service` in `tests/cluster/test_setup.py` covers systemd and the default paths.
"""

import contextlib
import pathlib
import re
import shlex
import shutil
import ssl
import urllib.parse
from collections.abc import Iterator

import pytest

from tests.backups.stores import second_synod
from tests.console.browser import FLAGS, library
from tests.hadoop.webhdfs import WebHdfs
from tests.harness.cargo import includes_engine
from tests.harness.checks import eventually, expect, need
from tests.harness.cluster import REFUSED
from tests.harness.machines import Machine, machines
from tests.harness.network import NETWORK
from tests.harness.paths import ROOT
from tests.harness.s3 import KIB, AccessKey, Content, Gateway
from tests.zookeeper.installs import kazoo

pytestmark = pytest.mark.never_repeated

AS_APP = "set -a; . ./billing.env; "
KCAT = ("kcat -b $KAFKA_BOOTSTRAP_SERVERS -X security.protocol=$KAFKA_SECURITY_PROTOCOL "
        "-X ssl.ca.location=$KAFKA_SSL_CA_LOCATION -X sasl.mechanism=$KAFKA_SASL_MECHANISM "
        "-X sasl.username=$KAFKA_SASL_USERNAME -X sasl.password=$KAFKA_SASL_PASSWORD")


def scripts(guide: str) -> list[str]:
    return re.findall(r"```sh\n(.*?)```", (ROOT / "docs" / "guides" / guide).read_text(), re.DOTALL)


# Three members and two spare machines, and what `init` has printed.
Site = tuple[list[Machine], dict[str, str]]


@pytest.fixture
def site(synod: str, directory: pathlib.Path) -> Iterator[Site]:
    need("etcdctl")
    init, join, backups, health, add_app, use = scripts("production.md")
    first, *others, offsite = machines(synod, directory, 6)
    with contextlib.ExitStack() as stack:
        with offsite.host.entered():
            store = stack.enter_context(second_synod(synod, directory, offsite.address))
        for machine in (first, *others):
            machine.variables |= store.variables()
        printed = dict(re.findall(r"^(\S.*?)  +(\S+)$", first.run(init), re.MULTILINE))
        for other in others[:2]:
            other.run(join.replace("TOKEN", printed["token"]))
        first.run(backups)
        first.await_healthy(3)
        first.run(health)
        first.run(add_app)
        expect(first.run(use).endswith("billing/currency\nEUR\n"), "etcdctl does not read the key")
        yield [first, *others], printed


def use_zookeeper(app: dict[str, str]) -> None:
    client = kazoo("client").KazooClient(hosts=app["ZOOKEEPER_HOSTS"], use_ssl=True, ca=app["ZOOKEEPER_CA_FILE"],
                                         auth_data=[("digest", app["ZOOKEEPER_DIGEST"])])
    client.start(timeout=60)
    try:
        client.create("/billing/leader", b"me", makepath=True)
        assert client.get("/billing/leader")[0] == b"me"
        with pytest.raises(kazoo("exceptions").NoAuthError):
            client.create("/billing-other")
    finally:
        client.stop()
        client.close()


def use_files(app: dict[str, str]) -> None:
    tls, content = ssl.create_default_context(cafile=app["AWS_CA_BUNDLE"]), Content("invoice", 100 * KIB)
    s3, web = (urllib.parse.urlsplit(app[it]) for it in ("AWS_ENDPOINT_URL", "WEBHDFS_URL"))
    assert s3.hostname and s3.port and web.hostname and web.port
    gateway = Gateway(s3.hostname, s3.port, AccessKey(app["AWS_ACCESS_KEY_ID"], app["AWS_SECRET_ACCESS_KEY"]), tls)
    eventually(lambda: gateway.request("PUT", "billing").expect(200, "creating the bucket"))
    gateway.request("PUT", "other").expect(403, "creating another bucket")
    gateway.store("billing/new", content)
    hadoop = WebHdfs(web.hostname, web.port, tls, {"delegation": app["HADOOP_TOKEN"]})
    hadoop.change("RENAME", "/billing/new", destination="/billing/paid")
    gateway.expect_content("billing/paid", content)


@pytest.mark.smoke
def test_production(synod: str, site: Site) -> None:
    """Every protocol works with the printed variables, and only on the application's data. That survives a node."""
    need("kcat", "curl")
    (first, *_), _ = site
    app = dict(it.split("=", 1) for it in shlex.split((first.directory / "billing.env").read_text(), comments=True))
    first.ends(REFUSED, AS_APP + "synod put billing-other 1", "permission denied")
    first.ends(REFUSED, AS_APP + "unset SYNOD_USER; synod get billing/currency", "needs a user")
    first.ends(REFUSED, "synod user add-app billing", "already")
    use_zookeeper(app)
    use_files(app)
    first.run(f"{AS_APP} echo paid | {KCAT} -P -t billing.events")
    first.ends(1, f"{AS_APP} echo paid | {KCAT} -P -t billing-other", "authorization failed")
    assert '"gid"' in first.run(AS_APP + "curl -sS --cacert $SYNOD_CACERT $DTM_URL/newGid")
    if includes_engine(synod):
        need("psql")
        assert first.run(AS_APP + "psql -Atc 'SELECT 6 * 7'") == "42\n"
    first.await_healthy(3)
    first.kill()
    assert eventually(lambda: first.run("synod get billing/currency")) == "EUR\n"
    assert eventually(lambda: first.run("synod files get billing/paid - | wc -c")) == f"{100 * KIB}\n"
    consume = f"{AS_APP} {KCAT} -G billing.readers -o beginning -c 1 billing.events"
    assert eventually(lambda: first.run(consume)) == "paid\n"


def test_restore(site: Site) -> None:
    """On new machines, as scheduled-backups.md says. The application changes nothing but the addresses."""
    (*old, new, second), printed = site
    variables = (old[0].directory / "billing.env").read_text().replace(old[0].address, new.address)
    before_rotation = old[0].read("backup run")["backup"]
    old[0].run("synod ca rotate")
    eventually(lambda: old[0].run("synod ca rotate --finish"))
    authority = eventually(lambda: old[0].run("synod backup run >&2 && synod ca export"))
    for machine in old:
        machine.kill()
        shutil.rmtree(machine.data)
    for name, text in (("key.txt", printed["recovery key"]), ("root-password", printed["root password"]),
                       ("billing.env", variables)):
        (new.directory / name).write_text(text)
    new.run(f"synod backup restore s3://offsite/synod --recovery-key-file key.txt --backup {before_rotation} "
            "--no-start --config-dir earlier --data-dir earlier/data")
    assert (new.directory / "earlier/public/ca.pem").read_text() == authority, "a retired CA does not return"
    [restore] = [script for script in scripts("scheduled-backups.md") if "sudo -E synod backup restore" in script]
    assert "recovery key:" not in new.run(restore.replace("sudo -E", "sudo"))
    second.run(f"synod join {new.read('member invite')['token']}")
    assert new.run(AS_APP + "synod get billing/currency") == "EUR\n"
    use_files(dict(it.split("=", 1) for it in shlex.split(variables, comments=True)))
    eventually(lambda: new.run("synod backup run"))
    new.run("synod backup verify s3://offsite/synod --recovery-key-file - <key.txt")


def test_browser(site: Site) -> None:
    """Chromium accepts the certificate once it has imported the CA, and logs in with root's password."""
    need("chromium", "certutil")
    (first, *_), printed = site
    first.run("mkdir -p .pki/nssdb; certutil -d sql:.pki/nssdb -N --empty-password; "
              f"certutil -d sql:.pki/nssdb -A -t C,, -n synod -i {printed['CA file']}")
    flags = [it.replace("127.*", f"{NETWORK}.*") for it in FLAGS]
    with (library("playwright.sync_api").sync_playwright() as playwright,
          playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags,
                                     env=first.variables) as chromium):
        page = chromium.new_page()
        page.goto(printed["console"])
        assert "n3" not in page.inner_text("body")
        page.get_by_label("Name").fill("root")
        page.get_by_label("Password").fill(printed["root password"])
        with page.expect_navigation():
            page.keyboard.press("Enter")
        assert "n3" in page.inner_text("body")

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

ENCRYPTED = {"x-amz-server-side-encryption": "AES256"}
AS_APP = "set -a; . ./billing.env; "
KCAT = ("kcat -b $KAFKA_BOOTSTRAP_SERVERS -X security.protocol=$KAFKA_SECURITY_PROTOCOL "
        "-X ssl.ca.location=$KAFKA_SSL_CA_LOCATION -X sasl.mechanism=$KAFKA_SASL_MECHANISM "
        "-X sasl.username=$KAFKA_SASL_USERNAME -X sasl.password=$KAFKA_SASL_PASSWORD")


def scripts(guide: str) -> list[str]:
    return re.findall(r"```sh\n(.*?)```", (ROOT / "docs" / "guides" / guide).read_text(), re.DOTALL)


def script_with(guide: str, words: str) -> str:
    """The first script of the guide that has these words."""
    return next(script for script in scripts(guide) if words in script)


def values_in(summary: str) -> dict[str, str]:
    return dict(re.findall(r"^(\S.*?)  +(\S+)$", summary, re.MULTILINE))


# Three members and three spare machines, and what `init` has printed.
Site = tuple[list[Machine], dict[str, str]]


@pytest.fixture
def site(synod: str, directory: pathlib.Path) -> Iterator[Site]:
    need("etcdctl")
    init, join, backups, health, add_app, use = scripts("production.md")
    first, *others, offsite = machines(synod, directory, 7)
    with contextlib.ExitStack() as stack:
        with offsite.host.entered():
            store = stack.enter_context(second_synod(synod, directory, offsite.address))
        for machine in (first, *others):
            machine.variables |= store.variables()
        printed = values_in(first.run(init))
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


def gateway_of(app: dict[str, str], machine: Machine) -> Gateway:
    key = AccessKey(app["AWS_ACCESS_KEY_ID"], app["AWS_SECRET_ACCESS_KEY"])
    return Gateway(machine.address, 9000, key, ssl.create_default_context(cafile=app["AWS_CA_BUNDLE"]))


def lose(old: list[Machine], new: Machine, printed: dict[str, str]) -> dict[str, str]:
    """Only the recovery key and the application's variables survive. Returns those, with the new address."""
    variables = (old[0].directory / "billing.env").read_text().replace(old[0].address, new.address)
    for machine in old:
        machine.kill()
        shutil.rmtree(machine.data)
    (new.directory / "key.txt").write_text(printed["recovery key"])
    (new.directory / "billing.env").write_text(variables)
    return dict(it.split("=", 1) for it in shlex.split(variables, comments=True))


def restore_on(new: list[Machine], restore: str, printed: dict[str, str]) -> None:
    """One command on each machine, none of which needs a password."""
    first, *others = new
    token = values_in(first.run(restore.replace("sudo -E", "sudo")))["token"]
    join = script_with("restore.md", "synod join")
    for other in others:
        other.run(join.replace("TOKEN", token))
    (first.directory / "root-password").write_text(printed["root password"])
    assert first.run(AS_APP + "synod get billing/currency") == "EUR\n"


def test_restore(site: Site) -> None:
    """On three new machines, as restore.md says. The application changes nothing but the addresses."""
    everyone, printed = site
    old, new = everyone[:3], everyone[3:]
    for machine in old:
        machine.run(f"echo {'c0ffee11' * 8} >files.key; echo \"files-key-file = '$PWD/files.key'\" >>synod.toml")
        machine.kill()
        machine.start()
    old[0].await_healthy(3)
    app = dict(it.split("=", 1) for it in shlex.split((old[0].directory / "billing.env").read_text(), comments=True))
    gateway = gateway_of(app, old[0])
    eventually(lambda: gateway.request("PUT", "billing").expect(200, "creating the bucket"))
    gateway.request("PUT", "billing/secret", b"encrypted", headers=ENCRYPTED).expect(200, "an encrypted object")
    before_rotation = eventually(lambda: old[0].read("backup run"))["backup"]
    old[0].run("synod ca rotate")
    eventually(lambda: old[0].run("synod ca rotate --finish"))
    authority = eventually(lambda: old[0].run("synod backup run >&2 && synod ca export"))
    pathlib.Path(app["AWS_CA_BUNDLE"]).write_text(authority)
    app = lose(old, new[0], printed)
    new[0].run(f"synod backup restore s3://offsite/synod --recovery-key-file key.txt --backup {before_rotation} "
               "--no-start --config-dir earlier --data-dir earlier/data")
    assert (new[0].directory / "earlier/public/ca.pem").read_text() == authority, "a retired CA does not return"

    restore = script_with("restore.md", "synod backup restore")
    restore_on(new, restore, printed)
    eventually(lambda: new[0].run("synod backup run"))
    new[0].await_healthy(3)
    for machine in new:
        assert gateway_of(app, machine).request("GET", "billing/secret").expect(200, "reading").body == b"encrypted"
    use_files(app)
    new[0].run("synod backup verify s3://offsite/synod --recovery-key-file - <key.txt")


def test_restore_from_a_directory(site: Site) -> None:
    """The backup is encrypted by default, and has the CAs and access keys."""
    everyone, printed = site
    old, new = everyone[:3], everyone[3:]
    backups = new[0].directory / "backups"
    old[0].ends(0, f"synod backup create {backups}", "needs the recovery key")
    old[0].run(f"synod backup verify {backups} && synod backup remove {backups} --keep 1")
    app = lose(old, new[0], printed)
    new[0].run("cd backups && sha256sum --check --quiet *.backup")
    new[0].ends(REFUSED, "sudo synod backup restore backups", "--recovery-key-file")
    restore = script_with("restore.md", "synod backup restore")
    restore_on(new, restore.replace("s3://offsite/synod", "backups"), printed)
    new[0].await_healthy(3)
    use_files(app)


def test_replace_a_machine(site: Site) -> None:
    """By another one, as members.md says."""
    (first, lost, _, new, *_), _ = site
    lost.kill()
    eventually(lambda: first.run("synod member replace n2"))
    invite, join = script_with("members.md", "synod join").strip().split(" | ssh 10.0.0.4 ")
    new.run(f"echo {first.run(invite).strip()} | {join} --name n2")
    first.await_healthy(3)
    assert first.run(f"{AS_APP} synod get billing/currency --endpoints {new.address}:2379") == "EUR\n"


def test_lose_the_majority(site: Site) -> None:
    """As recovery.md says. The new members are other machines."""
    (first, second, third, *spare), _ = site
    for machine in (first, second, third):
        machine.kill()
    assert "no other survivor" in first.run("synod recover --data-dir data")
    first.run("synod recover --data-dir data --confirm")
    first.start()
    token = eventually(lambda: first.read("member invite --uses 2"))["token"]
    for machine in spare[:2]:
        machine.run(f"sudo synod join {token}")
    eventually(lambda: first.run("synod backup run"))
    first.await_healthy(3)
    assert first.run(f"{AS_APP} synod get billing/currency --endpoints {spare[0].address}:2379") == "EUR\n"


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

"""Backups, restores, replacements and a recovery in the cluster of own-certificates.md, as the manual says."""

import contextlib
import pathlib
import re
import shutil
import ssl
from collections.abc import Iterator

import pytest

from tests.backups.stores import second_synod
from tests.docs.test_production import ENCRYPTED, script_with, values_in
from tests.harness.checks import eventually, need
from tests.harness.cluster import REFUSED, UNAVAILABLE
from tests.harness.machines import Machine, machines
from tests.harness.network import NETWORK
from tests.harness.s3 import AccessKey, Gateway

pytestmark = pytest.mark.never_repeated

GUIDE = "own-certificates.md"
USAGE = 2
# What stands before the number of a machine.
ADDRESSES = f"{NETWORK}.10"


class Site:
    """Three members, three spare machines, and the operator's workstation."""

    def __init__(self, everyone: list[Machine]) -> None:
        self.old, self.spare, self.workstation = everyone[:3], everyone[3:6], everyone[6]
        issue = script_with(GUIDE, "openssl req").replace("10.0.0.", ADDRESSES).replace("1 2 3", "1 2 3 4 5 6")
        self.workstation.run(f"scp() {{ cp $2/* ../$2; }}\n{issue}")
        for machine in self.spare:
            (machine.directory / "root-password").unlink()
        files = self.workstation.directory
        self.workstation.variables |= {"SYNOD_CACERT": f"{files}/ca.pem", "SYNOD_CERT": f"{files}/root.pem",
                                       "SYNOD_KEY": f"{files}/root.key"}
        self.key = AccessKey("", "")

    def start(self, machine: Machine) -> None:
        """With the flags of the guide, a port for S3, and a master key."""
        flags = re.findall(r'SYNOD_FLAGS="(.*?)"', script_with(GUIDE, "SYNOD_FLAGS"), re.DOTALL)[0]
        flags = " ".join(flags.replace("10.0.0.", ADDRESSES).replace("/etc/synod/", "").split())
        (machine.directory / "synod.toml").write_text('data-dir = "data"\nfiles-key-file = "files.key"\n')
        (machine.directory / "files.key").write_text("c0ffee11" * 8)
        machine.run(f"i={machine.name[1:]}; synod start --config $PWD/synod.toml {flags} "
                    f"--listen-s3-urls https://{machine.address}:9000 >>synod.log 2>&1 &")

    def use(self, members: list[Machine]) -> None:
        self.workstation.variables["SYNOD_ENDPOINTS"] = ",".join(f"{it.address}:2379" for it in members)

    def gateway(self, machine: Machine) -> Gateway:
        """A client without a certificate."""
        tls = ssl.create_default_context(cafile=self.workstation.directory / "ca.pem")
        return Gateway(machine.address, 9000, self.key, tls)

    def fill(self) -> None:
        operator = self.workstation
        operator.run("synod config set without-client-certs s3 && synod put currency EUR")
        operator.ends(REFUSED, "synod config set without-client-certs zookeeper", "none of")
        operator.ends(REFUSED, "synod auth disable", "without-client-certs")
        operator.run("synod cluster restart --pause 0")
        created = operator.read("user key create root")
        self.key = AccessKey(created["access_key_id"], created["secret_access_key"])
        gateway = self.gateway(self.old[0])
        eventually(lambda: gateway.request("PUT", "billing").expect(200, "creating the bucket"))
        gateway.request("PUT", "billing/secret", b"encrypted", headers=ENCRYPTED).expect(200, "an encrypted object")

    def join(self, machine: Machine, *flags: str) -> None:
        invite, join = script_with("members.md", "--certs").strip().split(" | ssh 10.0.0.4 ")
        token = eventually(lambda: self.workstation.run(invite)).strip()
        machine.run(" ".join([f"echo {token} |", join.replace("/etc/synod", "."), *flags]))

    def expect_whole(self, members: list[Machine]) -> None:
        """Each member has the keys and the master key, and only S3's port admits clients without a certificate."""
        self.use(members)
        self.workstation.await_healthy(3)
        for machine in members:
            get = f"synod get currency --endpoints {machine.address}:2379"
            assert self.workstation.run(get) == "EUR\n"
            response = self.gateway(machine).request("GET", "billing/secret")
            assert response.expect(200, "reading").body == b"encrypted"
            self.workstation.ends(UNAVAILABLE, f"unset SYNOD_CERT SYNOD_KEY; {get} --user root:$(cat root-password)")


@pytest.fixture
def site(synod: str, directory: pathlib.Path) -> Iterator[Site]:
    need("openssl")
    *everyone, offsite = machines(synod, directory, 8)
    with contextlib.ExitStack() as stack:
        with offsite.host.entered():
            store = stack.enter_context(second_synod(synod, directory, offsite.address))
        for machine in everyone:
            machine.variables |= store.variables()
        made = Site(everyone)
        for machine in made.old:
            made.start(machine)
        made.use(made.old)
        made.workstation.await_healthy(3)
        made.fill()
        yield made


@pytest.mark.parametrize("place", ["directory", "bucket"])
def test_restore(site: Site, place: str) -> None:
    """One command on each of three new machines."""
    first, *others = site.spare
    site.workstation.run(script_with(GUIDE, "synod backup create"))
    restore, join = script_with("restore.md", "--certs").replace("/etc/synod", ".").splitlines()
    if place == "bucket":
        site.workstation.run("synod backup schedule s3://offsite/synod --recovery-key-file recovery.key")
        eventually(lambda: site.workstation.run("synod backup run"))
    else:
        restore = restore.replace("s3://offsite/synod", f"{site.workstation.directory}/synod-backups")
    for machine in site.old:
        machine.kill()
        shutil.rmtree(machine.data)
    shutil.copy(site.workstation.directory / "recovery.key", first.directory / "key.txt")
    token = values_in(first.run(restore.replace("sudo -E", "sudo")))["token"]
    for other in others:
        other.run(join.replace("TOKEN", token))
    site.expect_whole(site.spare)


def test_replace_a_machine(site: Site) -> None:
    """By another one, which serves the same protocols. A mistake uses no token up."""
    (first, lost, third), new = site.old, site.spare[0]
    lost.kill()
    eventually(lambda: site.workstation.run("synod member replace n2"))
    token = site.workstation.run("synod member invite").strip()
    new.ends(USAGE, f"synod join {token}", "--certs")
    new.ends(USAGE, f"synod join {token} --certs . --set peer-key-file=server.key", "--peer-")
    new.ends(USAGE, f"synod join {token} --certs ../n5", "server.pem must be for")
    new.ends(USAGE, f"mkdir mixed; cp *.pem *.key mixed; cp ca.pem mixed/peer-ca.pem; synod join {token} --certs mixed",
             "peer.pem must be for")
    new.ends(REFUSED, f"synod join synod1-{'0' * 32}@{token.split('@')[1]} --certs .", "is wrong")
    site.join(new, "--name n2")
    site.expect_whole([first, new, third])
    assert 'listen-kafka-urls = ""' in (new.directory / "synod.toml").read_text()


def test_lose_the_majority(site: Site) -> None:
    """The new members are other machines."""
    survivor = site.old[0]
    for machine in site.old:
        machine.kill()
    survivor.run("synod recover --data-dir data --confirm")
    site.start(survivor)
    site.use([survivor])
    for machine in site.spare[:2]:
        site.join(machine)
    site.expect_whole([survivor, *site.spare[:2]])

"""Installs the packages that `packaging/build` has made into empty directories, and uses them there."""

import pathlib
import re
import shutil
import subprocess

import pytest

from tests.harness.cargo import cargo
from tests.harness.checks import Fatal, expect, need, need_root
from tests.harness.paths import TARGET, TESTS

# Each worker of pytest builds the packages anew, so no other test may use them meanwhile.
pytestmark = [pytest.mark.huge, pytest.mark.alone, pytest.mark.usefixtures("packages")]

SERVICE, PACKAGES = TESTS / "packages" / "service", TARGET / "packages"
BASE_PORT = 20000
# The libraries for other projects, with the crates that they depend on.
LIBRARIES = ("synod-api", "synod-balance", "synod-client", "synod-consensus", "synod-lock", "synod-placement",
             "synod-random")
# Only ends a script that hangs.
BOOT_SECONDS_MAX = 600
NAMES = ("synod", "synod-compute")
FLAGS = 'SYNOD_FLAGS="--name kept"\n'


def run(*command: object) -> str:
    """Runs a command that must succeed. Returns what it printed."""
    done = subprocess.run([str(part) for part in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    print(f"$ {' '.join(map(str, command))}\n{done.stdout}", flush=True)
    if done.returncode != 0:
        raise Fatal(f"{command[0]} ended with exit code {done.returncode}")
    return str(done.stdout)


def deb_of(package: str) -> pathlib.Path:
    [deb] = PACKAGES.glob(f"{package}_*.deb")
    return deb


@pytest.mark.parametrize("package", NAMES)
def test_tarball(directory: pathlib.Path, package: str) -> None:
    """The binary of the tarball needs nothing but itself. It has the engine, or names the package that has."""
    [tarball] = PACKAGES.glob(f"{package}-[0-9]*.tar.gz")
    run("tar", "--extract", "--file", tarball, "--directory", directory)
    [synod] = directory.glob("*/bin/synod")
    need("etcdctl")
    empty = directory / "empty"
    empty.mkdir()
    command = [str(synod), "dev", f"--base-port={BASE_PORT}"]
    dev = subprocess.Popen(command, cwd=empty, env={}, stdout=subprocess.PIPE, text=True)
    try:
        assert dev.stdout is not None
        expect(any(line.startswith("Synod runs: 3 nodes") for line in dev.stdout), "synod dev starts three nodes")
        etcdctl = ("env", "ETCDCTL_API=3", "etcdctl")
        run(*etcdctl, f"--endpoints=127.0.0.1:{BASE_PORT}", "put", "greeting", "hello")
        read = run(*etcdctl, f"--endpoints=127.0.0.1:{BASE_PORT + 2}", "get", "greeting")
        expect(read == "greeting\nhello\n", "another node returns the value")
        query = [str(synod), f"--endpoints=127.0.0.1:{BASE_PORT}", "--output=csv", "sql", "SELECT 6 * 7 AS answer"]
        ended = subprocess.run(query, env={}, capture_output=True, text=True)
        if package == "synod-compute":
            expect(ended.stdout == "answer\n42\n", f"a query is answered: {ended}")
        else:
            expect(ended.returncode == 2 and "synod-compute" in ended.stderr, f"a query names the package: {ended}")
    finally:
        dev.terminate()
        dev.wait()


def newer(deb: pathlib.Path, directory: pathlib.Path) -> pathlib.Path:
    """Returns the same package with a higher version."""
    tree = directory / "newer"
    run("dpkg-deb", "--raw-extract", deb, tree)
    control = tree / "DEBIAN" / "control"
    control.write_text(re.sub("^Version: .*$", "Version: 999", control.read_text(), flags=re.MULTILINE))
    run("dpkg-deb", "--build", "--root-owner-group", tree, directory / "newer.deb")
    return directory / "newer.deb"


def dpkg_for(root: pathlib.Path) -> list[str]:
    """Creates an empty system, and returns the command that changes its packages."""
    (root / "var/lib/dpkg/updates").mkdir(parents=True)
    (root / "var/lib/dpkg/info").mkdir()
    (root / "var/lib/dpkg/status").touch()
    # The package depends on systemd-sysusers, which this machine has.
    return ["dpkg", f"--root={root}", "--force-script-chrootless", "--force-depends", "--force-not-root"]


@pytest.mark.parametrize("package", NAMES)
def test_deb(directory: pathlib.Path, package: str) -> None:
    """Installation, upgrade and removal keep the flags and the data, and a purge keeps the data."""
    need("systemd-analyze")
    deb, root = deb_of(package), directory / "root"
    dpkg = dpkg_for(root)
    run(*dpkg, "--install", deb)
    flags, data, synod = root / "etc/default/synod", root / "var/lib/synod/IDENTITY", root / "usr/bin/synod"
    expect("synod" in (root / "etc/passwd").read_text(), "the service has a user")
    for page in ("man1/synod.1.gz", "man1/synod-start.1.gz"):
        expect((root / "usr/share/man" / page).exists(), f"{page} is installed")
    expect((root / "usr/share/doc/synod/spark/spark-master.service").exists(), "Spark's units are among the examples")
    expect((root / "usr/share/doc/synod/monitoring/alerts.yml").exists(), "the alert rules are among the examples")
    # Every service requires this unit.
    shutil.copy("/usr/lib/systemd/system/sysinit.target", root / "usr/lib/systemd/system")
    run("systemd-analyze", "verify", "--man=no", f"--root={root}", "synod.service")

    flags.write_text(FLAGS)
    data.parent.mkdir()
    data.touch()
    run(*dpkg, "--install", newer(deb, directory))
    expect(flags.read_text() == FLAGS and data.exists(), "an upgrade keeps the flags and the data")
    run(*dpkg, "--remove", package)
    expect(not synod.exists(), "the binary is removed")
    expect(flags.read_text() == FLAGS and data.exists(), "a removal keeps the flags and the data")
    said = run(*dpkg, "--purge", package)
    expect(not flags.exists() and data.exists(), "a purge removes the flags and keeps the data")
    expect("/var/lib/synod" in said, "a purge says where the data is")


@pytest.mark.parametrize("package", NAMES)
def test_replacement(directory: pathlib.Path, package: str) -> None:
    """The other package takes over the flags and the data, which then survive a purge of this one."""
    [other], root = set(NAMES) - {package}, directory / "root"
    dpkg = dpkg_for(root)
    run(*dpkg, "--install", deb_of(package))
    flags, data = root / "etc/default/synod", root / "var/lib/synod/IDENTITY"
    flags.write_text(FLAGS)
    data.parent.mkdir()
    data.touch()
    run(*dpkg, "--install", deb_of(other))
    said = run(*dpkg, "--purge", package)
    expect("/var/lib/synod" not in said, "a purge does not suggest to delete data that is in use")
    expect(flags.read_text() == FLAGS and data.exists(), "a replacement keeps the flags and the data")
    expect(run(*dpkg, "--search", "/usr/bin/synod").startswith(f"{other}: "), f"the binary is that of {other}")


def boot(directory: pathlib.Path, script: str) -> None:
    """Runs a script of `service/` under a systemd of its own."""
    need_root()
    for package in NAMES:
        shutil.copy(deb_of(package), directory / f"{package}.deb")
    shutil.copy(SERVICE / script, directory)
    run(SERVICE / "boot", directory, script, BOOT_SECONDS_MAX)


def test_service(directory: pathlib.Path) -> None:
    """The service starts, is restarted after a crash, and stops."""
    boot(directory, "use")


def test_replaced_service(directory: pathlib.Path) -> None:
    """The service outlives a change of the package, and runs MapReduce programs in its sandbox."""
    boot(directory, "replace")


def test_libraries() -> None:
    """Other projects can use the libraries: each builds from its own archive."""
    cargo("package", "--allow-dirty", *(f"--package={name}" for name in LIBRARIES))

#!/usr/bin/env python3
"""Installs the packages that `packaging/build` has made into empty directories, and uses them there. See README.md."""

import os
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent
SERVICE = ROOT / "clients" / "service"
PACKAGES = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "packages"
# `synod dev` uses two neighbouring ports for each node.
DEV_PORTS = 6
# Only ends a script that hangs.
BOOT_SECONDS_MAX = 600
NAMES = ("synod", "synod-compute")
FLAGS = 'SYNOD_FLAGS="--name kept"\n'


def run(*command: object) -> str:
    """Runs a command that must succeed. Returns what it printed."""
    done = subprocess.run([str(part) for part in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    print(f"$ {' '.join(map(str, command))}\n{done.stdout}", flush=True)
    if done.returncode != 0:
        raise SystemExit(f"{command[0]} ended with exit code {done.returncode}")
    return str(done.stdout)


def expect(holds: bool, what: str) -> None:
    if not holds:
        raise SystemExit(f"not so: {what}")


def is_free(port: int) -> bool:
    with socket.socket() as one:
        return one.connect_ex(("127.0.0.1", port)) != 0


def free_base_port() -> int:
    for base in range(20000, 30000, DEV_PORTS):
        if all(is_free(port) for port in range(base, base + DEV_PORTS)):
            return base
    raise SystemExit("no ports are free")


def deb_of(package: str) -> pathlib.Path:
    [deb] = PACKAGES.glob(f"{package}_*.deb")
    return deb


def check_tarball(directory: pathlib.Path, package: str) -> None:
    """The binary of the tarball needs nothing but itself. It has the engine, or names the package that has."""
    [tarball] = PACKAGES.glob(f"{package}-[0-9]*.tar.gz")
    run("tar", "--extract", "--file", tarball, "--directory", directory)
    [synod] = directory.glob("*/bin/synod")
    base = free_base_port()
    empty = directory / "empty"
    empty.mkdir()
    command = [str(synod), "dev", f"--base-port={base}"]
    dev = subprocess.Popen(command, cwd=empty, env={}, stdout=subprocess.PIPE, text=True)
    try:
        assert dev.stdout is not None
        expect(any(line.startswith("Synod runs: 3 nodes") for line in dev.stdout), "synod dev starts three nodes")
        etcdctl = ("env", "ETCDCTL_API=3", "etcdctl")
        run(*etcdctl, f"--endpoints=127.0.0.1:{base}", "put", "greeting", "hello")
        read = run(*etcdctl, f"--endpoints=127.0.0.1:{base + 2}", "get", "greeting")
        expect(read == "greeting\nhello\n", "another node returns the value")
        query = [str(synod), f"--endpoints=127.0.0.1:{base}", "--output=csv", "sql", "SELECT 6 * 7 AS answer"]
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


def check_deb(directory: pathlib.Path, package: str) -> None:
    """Installation, upgrade and removal keep the flags and the data, and a purge keeps the data."""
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


def check_replacement(directory: pathlib.Path, package: str) -> None:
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
    for package in NAMES:
        shutil.copy(deb_of(package), directory / f"{package}.deb")
    shutil.copy(SERVICE / script, directory)
    run(SERVICE / "boot", directory, script, BOOT_SECONDS_MAX)


def check_service(directory: pathlib.Path) -> None:
    """The service starts, is restarted after a crash, and stops."""
    boot(directory, "use")


def check_replaced_service(directory: pathlib.Path) -> None:
    """The service outlives a change of the package, and runs MapReduce programs in its sandbox."""
    boot(directory, "replace")


def main() -> None:
    for check in (check_tarball, check_deb, check_replacement):
        for package in NAMES:
            with tempfile.TemporaryDirectory(prefix="synod-packages-") as directory:
                check(pathlib.Path(directory), package)
    for check_booted in (check_service, check_replaced_service):
        with tempfile.TemporaryDirectory(prefix="synod-packages-") as directory:
            check_booted(pathlib.Path(directory))
    print("all packages work")


if __name__ == "__main__":
    main()

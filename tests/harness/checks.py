"""Five real nodes with TLS and users, set up and run by the commands of the documentation."""

import json
import os
import pathlib
import shutil
import subprocess
import time
import traceback
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from cluster import LOG_LINES, TIMEOUT_SECONDS

NAMES = ("n1", "n2", "n3", "n4", "n5")
# Each node has a loopback address of its own, so all use the same ports. Outgoing connections take higher ones.
CLIENT_PORT, PEER_PORT, ZOOKEEPER_PORT, S3_PORT, WEBHDFS_PORT = 22379, 22380, 22181, 29000, 29870
KAFKA_PORT = 22092
ROOT_USER = ("root", "password of the cluster's root")
# The exit code of a refused client command.
REFUSED = 5
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"

User = tuple[str, str] | None
T = TypeVar("T")


class Failed(Exception):
    """Something is not as the documentation says."""


def expect(condition: bool, what: str) -> None:
    if not condition:
        raise Failed(what)


def eventually(attempt: Callable[[], T], seconds: float = TIMEOUT_SECONDS / 3) -> T:
    """Repeats an attempt until it no longer fails."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except Failed:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def passes(title: str, scenario: Callable[[], None]) -> bool:
    """Runs a scenario, and prints how it has ended."""
    print(title, flush=True)
    began = time.monotonic()
    try:
        scenario()
    except (Failed, SystemExit) as failure:
        print(f"  FAILED: {failure}", flush=True)
        return False
    except Exception:
        print(f"  FAILED: {traceback.format_exc()}", flush=True)
        return False
    print(f"  passed in {time.monotonic() - began:.0f} s", flush=True)
    return True


class SecureCluster:
    """The nodes, their files, and the client commands."""

    def __init__(self, directory: pathlib.Path, synod: str, consensus: str) -> None:
        """`synod` runs the client commands."""
        self.directory, self.synod, self.consensus = directory, synod, consensus
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        (directory / "root-password").write_text(ROOT_USER[1] + "\n")
        self.create_certificates()

    def host(self, name: str) -> str:
        """Differs between checks that run at the same time."""
        return f"127.{32 + os.getpid() // 256 % 32}.{os.getpid() % 256}.{name.removeprefix('n')}"

    def peer_url(self, name: str) -> str:
        return f"https://{self.host(name)}:{PEER_PORT}"

    def openssl(self, words: str) -> None:
        subprocess.run(["openssl", *words.split()], cwd=self.directory, check=True, capture_output=True)

    def issue(self, file: str, name: str, authority: str, extensions: str, days: int = 365) -> None:
        (self.directory / "extensions").write_text(extensions)
        self.openssl(f"req {NEW_KEY} -subj /CN={name} -keyout {file}.key -out request")
        self.openssl(f"x509 -req -in request -CA {authority}.pem -CAkey {authority}.key -CAcreateserial -days {days} "
                     f"-extfile extensions -out {file}.pem")

    def issue_for_node(self, name: str, port: str = "", days: int = 365) -> None:
        """`port` is empty, or `peer-`."""
        self.issue(port + name, name, f"{port}ca",
                   f"subjectAltName=IP:{self.host(name)}\nextendedKeyUsage=serverAuth,clientAuth\n", days)

    def create_certificates(self) -> None:
        """As in docs/guides/tls.md: one CA for clients, and one for peers."""
        for port in ("", "peer-"):
            self.openssl(f"req -x509 {NEW_KEY} -days 3650 -subj /CN=synod-{port}ca -keyout {port}ca.key "
                         f"-out {port}ca.pem")
            for name in NAMES:
                self.issue_for_node(name, port)
        self.issue("me", "me", "ca", "extendedKeyUsage=clientAuth\n")

    def node_flags(self, name: str, binary: str) -> list[str]:
        host = self.host(name)
        # Released binaries have no ports for files and Kafka, and no sagas.
        ports = {"s3": S3_PORT, "webhdfs": WEBHDFS_PORT, "kafka": KAFKA_PORT} if binary == self.synod else {}
        files = [f"--listen-{protocol}-urls=https://{host}:{port}" for protocol, port in ports.items()]
        sagas = ["--saga-urls=http://127.0.0.1:*"] if binary == self.synod else []
        return [
            f"--listen-client-urls=https://{host}:{CLIENT_PORT}",
            f"--listen-zookeeper-urls=https://{host}:{ZOOKEEPER_PORT}", *files, *sagas,
            "--initial-cluster=" + ",".join(f"{it}={self.peer_url(it)}" for it in NAMES),
            f"--cert-file={name}.pem", f"--key-file={name}.key", "--trusted-ca-file=ca.pem",
            f"--peer-cert-file=peer-{name}.pem", f"--peer-key-file=peer-{name}.key",
            "--peer-trusted-ca-file=peer-ca.pem", "--root-password-file=root-password", "--bcrypt-cost=4",
        ]

    def client_flags(self) -> list[str]:
        return ["--cacert=ca.pem", "--cert=me.pem", "--key=me.key"]

    def launch(self, name: str, binary: str, *more: str, wrapper: Sequence[str] = ()) -> None:
        """Starts a node, through `wrapper` if there is one. Later flags replace earlier ones of the same name."""
        flags = [f"--name={name}", f"--data-dir={name}", f"--consensus={self.consensus}",
                 f"--listen-peer-urls={self.peer_url(name)}", *self.node_flags(name, binary), *more]
        flags = list({flag.split("=")[0]: flag for flag in flags}.values())
        with open(self.directory / f"{name}.out", "wb") as out, open(self.directory / f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen([*wrapper, binary, "start", *flags], cwd=self.directory,
                                                    stdout=out, stderr=log)

    def await_ready(self, *names: str) -> None:
        def is_ready(name: str) -> None:
            if self.processes[name].poll() is not None:
                raise SystemExit(f"{name} ended with {self.processes[name].returncode}")
            expect("ready " in (self.directory / f"{name}.out").read_text(), f"{name} is not ready")

        for name in names:
            eventually(lambda: is_ready(name))

    def kill(self, *names: str) -> None:
        for name in names:
            process = self.processes.pop(name)
            process.kill()
            process.wait()

    def stop(self, name: str) -> None:
        process = self.processes.pop(name)
        process.terminate()
        expect(process.wait(TIMEOUT_SECONDS) == 0, f"{name} stops with {process.returncode}")

    def wipe(self, *names: str) -> None:
        for name in names:
            shutil.rmtree(self.directory / name)

    def wipe_all_but_chunks(self, name: str) -> None:
        """As docs/guides/recovery.md says for a survivor that joins again."""
        subprocess.run(["find", name, *"-mindepth 1 -maxdepth 1 ! -name chunks -exec rm -r {} +".split()],
                       cwd=self.directory, check=True)

    def running(self) -> list[str]:
        return sorted(self.processes)

    def is_current(self, name: str) -> bool:
        """Whether a node runs the binary under test, and not a released one."""
        return os.path.samefile(f"/proc/{self.processes[name].pid}/exe", self.synod)

    def command(self, *words: str, at: str | None = None, port: int = CLIENT_PORT, user: User = ROOT_USER,
                binary: str | None = None) -> list[str]:
        """A client command for one node, or for all that run."""
        endpoints = ",".join(f"{self.host(name)}:{port}" for name in ([at] if at else self.running() or NAMES))
        login = ["--user", ":".join(user)] if user else []
        return [binary or self.synod, "--endpoints", endpoints, *self.client_flags(), "--timeout=30", *login, *words]

    def attempt(self, *words: str, **options: Any) -> subprocess.CompletedProcess[str]:
        """Runs a client command."""
        return subprocess.run(self.command(*words, **options), cwd=self.directory, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=TIMEOUT_SECONDS)

    def run(self, *words: str, **options: Any) -> str:
        """The same for a command that must succeed. Returns what it prints."""
        ended = self.attempt(*words, **options)
        expect(ended.returncode == 0, f"`synod {' '.join(words)[:200]}`: {ended.returncode}, {ended.stdout[:2000]}"
                                      f"{ended.stderr}")
        return ended.stdout

    def read(self, *words: str, **options: Any) -> Any:
        return json.loads(self.run("--output=json", *words, **options))

    def is_refused(self, *words: str, **options: Any) -> None:
        ended = self.attempt(*words, **options)
        expect(ended.returncode == REFUSED and not ended.stdout,
               f"`synod {' '.join(words)}` with {options} is not refused: {ended.returncode}, {ended.stderr}")

    def print_logs(self) -> None:
        for log in sorted(self.directory.glob("*.log")):
            print(f"{log.stem}:", *log.read_text(errors="replace").splitlines()[-LOG_LINES:], sep="\n  ")

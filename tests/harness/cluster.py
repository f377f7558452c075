"""Real nodes, set up and run by the commands of the documentation."""

import contextlib
import dataclasses
import json
import os
import pathlib
import secrets
import shutil
import ssl
import struct
import subprocess
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from types import EllipsisType
from typing import Any

from tests.checkers.nodes import check_verified
from tests.harness.checks import (
    TIMEOUT_SECONDS,
    Failed,
    Fatal,
    TimedOut,
    eventually,
    expect,
    expect_in_time,
    is_timeout,
    need,
    wait_for,
)
from tests.harness.network import HOSTS_MAX, Host, Network
from tests.harness.paths import TESTS
from tests.harness.s3 import ANY_KEY, MIB, AccessKey, Gateway

User = tuple[str, str] | None

# Each node has an address of its own, so all use the same ports. Outgoing connections take higher ones.
CLIENT_PORT, PEER_PORT, METRICS_PORT, ZOOKEEPER_PORT = 22379, 22380, 22381, 22181
S3_PORT, WEBHDFS_PORT, KAFKA_PORT, POSTGRES_PORT, DYNAMODB_PORT = 29000, 29870, 22092, 25432, 28000
PORTS = {"zookeeper": ZOOKEEPER_PORT, "s3": S3_PORT, "webhdfs": WEBHDFS_PORT, "kafka": KAFKA_PORT,
         "postgres": POSTGRES_PORT, "dynamodb": DYNAMODB_PORT, "metrics": METRICS_PORT}
ROOT_USER = ("root", "password of the cluster's root")
BUCKET = "files"
EXISTING = "--initial-cluster-state=existing"
SAGAS_ON_LOOPBACK = "--saga-urls=http://127.0.0.1:*"
# For tests that wait until deleted files are freed.
FREE_SOON = "--files-keep-deleted=2s"
# The exit code of a client command that no member has accepted.
UNAVAILABLE = 3
# The exit code of a refused client command.
REFUSED = 5
# Exit codes of a node; see docs/reference/node.md.
CANNOT_START, DISK_FAILED, DAMAGED, REFUSED_BY_CLUSTER = 6, 7, 8, 9
# Lets the tests run on disks with little free space.
RESERVE_BYTES = 256 * MIB
# The size of a disk that is meant to fill up.
DISK_BYTES = RESERVE_BYTES + 512 * MIB
# Runs a command that may mount such disks.
OWN_MOUNTS = ("unshare", "--map-root-user", "--mount")
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
MASTER_KEY_FILE = "files.key"
DAY_SECONDS = 24 * 3600


@dataclasses.dataclass(eq=False)
class Cluster:
    """The nodes n1, n2 and so on, their files, and the client commands. `Run` creates clusters."""

    directory: pathlib.Path
    # Runs the nodes, unless `launch` gets another binary, and the client commands.
    synod: str
    consensus: str
    # Of every node.
    flags: list[str]
    size: int = 3
    # Keys of `PORTS`. The client port is always open.
    ports: Sequence[str] = ("s3",)
    # On the ports for clients, which need no certificate: few S3 tools could present one.
    has_tls: bool = False
    # With `has_tls`: clients need a certificate, such as me.pem.
    has_client_certs: bool = False
    has_peer_tls: bool = False
    # With both kinds of TLS: the nodes sign their own certificates. `set_up` starts them for the first time.
    has_builtin_ca: bool = False
    # Each node has a wall clock that `shift` sets. The certificates are two months old, for clocks that are behind.
    has_own_clocks: bool = False
    # Sagas may call services on loopback.
    has_sagas: bool = False
    # The nodes can encrypt objects.
    has_master_key: bool = False
    # Gives each node a host, so that links can be cut. Otherwise each has an address of loopback.
    network: Network | None = None
    # The third byte of those addresses. Clusters that run at the same time need different ones.
    subnet: int = 2
    # Of the client commands. Nodes ignore a login while authentication is disabled.
    user: User = ROOT_USER

    def __post_init__(self) -> None:
        self.members = [f"n{number + 1}" for number in range(self.size)]
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.binaries: dict[str, str] = {}
        # Of single nodes, by name.
        self.own_flags: dict[str, list[str]] = {}
        self.peer_ports: dict[str, int] = {}
        self.key = ANY_KEY
        (self.directory / "root-password").write_text(ROOT_USER[1] + "\n")
        (self.directory / MASTER_KEY_FILE).write_text(secrets.token_hex(32) + "\n")
        if self.has_own_clocks:
            self.create_clocks()
        self.tls: ssl.SSLContext | None = None
        if self.has_tls and not self.has_builtin_ca:
            self.create_certificates()
            self.tls = ssl.create_default_context(cafile=self.directory / "ca.pem")

    # Addresses

    def host(self, name: str) -> str:
        return self.machine(name).address if self.network else f"127.0.{self.subnet}.{name.removeprefix('n')}"

    def machine(self, name: str) -> Host:
        assert self.network, "the nodes have no hosts of their own"
        return self.network.hosts[int(name.removeprefix("n"))]

    def on_machine(self, name: str) -> contextlib.AbstractContextManager[None]:
        """The processes that this thread starts meanwhile run on the host of a node, if it has one."""
        return self.machine(name).entered() if self.network else contextlib.nullcontext()

    def set_links(self, name: str, others: Sequence[str], works: bool) -> None:
        """Cuts or repairs both directions between a node and others. Clients reach all nodes."""
        for other in set(others) - {name}:
            self.machine(name).set_path_to(self.machine(other), works)
            self.machine(other).set_path_to(self.machine(name), works)

    def peer_url(self, name: str) -> str:
        return f"{'https' if self.has_peer_tls else 'http'}://{self.host(name)}:{self.peer_ports.get(name, PEER_PORT)}"

    def addresses(self, port: int = CLIENT_PORT) -> list[str]:
        """Those of all members, whether they run or not."""
        return [f"{self.host(name)}:{port}" for name in self.members]

    def name_of(self, address: str) -> str:
        return next(name for name in self.members if address.startswith(f"{self.host(name)}:"))

    def webhdfs_address(self, name: str) -> str:
        return f"{self.host(name)}:{WEBHDFS_PORT}"

    def broker(self, name: str) -> str:
        return f"{self.host(name)}:{KAFKA_PORT}"

    def brokers(self) -> str:
        return ",".join(self.addresses(KAFKA_PORT))

    def gateway(self, name: str, key: AccessKey | None = None) -> Gateway:
        return Gateway(self.host(name), S3_PORT, key or self.key, self.tls)

    def gateways(self) -> list[Gateway]:
        """Those of all members, whether they run or not."""
        return [self.gateway(name) for name in self.members]

    # Certificates and clocks

    def openssl(self, words: str) -> None:
        need("openssl")
        subprocess.run([*self.on_clock("openssl"), "openssl", *words.split()], cwd=self.directory, check=True,
                       capture_output=True)

    def issue(self, file: str, name: str, authority: str, extensions: str, days: int = 365) -> None:
        (self.directory / "extensions").write_text(extensions)
        self.openssl(f"req {NEW_KEY} -subj /CN={name} -keyout {file}.key -out request")
        self.openssl(f"x509 -req -in request -CA {authority}.pem -CAkey {authority}.key -CAcreateserial -days {days} "
                     f"-extfile extensions -out {file}.pem")

    def issue_for_node(self, name: str, port: str = "", days: int = 365) -> None:
        """`port` is empty, or `peer-`."""
        self.issue(port + name, name, f"{port}ca",
                   f"subjectAltName=IP:{self.host(name)}\nextendedKeyUsage=serverAuth,clientAuth\n", days)

    def issue_for_client(self, name: str) -> None:
        self.issue(name, name, "ca", "extendedKeyUsage=clientAuth\n")

    def create_certificates(self) -> None:
        """As in docs/guides/tls.md: one CA for clients, and one for peers."""
        for port in ("", "peer-"):
            self.openssl(f"req -x509 {NEW_KEY} -days 3650 -subj /CN=synod-{port}ca -keyout {port}ca.key "
                         f"-out {port}ca.pem")
            for name in self.members:
                self.issue_for_node(name, port)
        self.issue_for_client("me")

    def create_clocks(self) -> None:
        need("cc")
        subprocess.run(["cc", "-Wall", "-Werror", "-shared", "-fPIC", "-o", self.directory / "shift.so",
                        TESTS / "harness" / "shifted_clock.c", "-ldl"], check=True)
        for name in (*(f"n{number + 1}" for number in range(HOSTS_MAX)), "openssl"):
            (self.directory / f"{name}.shift").write_bytes(bytes(8))
        self.shift(-60, "openssl")

    def shift(self, days: float, *names: str) -> None:
        for name in names:
            with open(self.directory / f"{name}.shift", "r+b") as file:
                file.write(struct.pack("q", round(days * DAY_SECONDS)))

    def on_clock(self, name: str) -> list[str]:
        variables = [f"LD_PRELOAD={self.directory}/shift.so", f"CLOCK_SHIFT_FILE={self.directory}/{name}.shift"]
        return ["env", *variables] if self.has_own_clocks else []

    # Processes

    def node_flags(self, name: str) -> list[str]:
        flags = [f"--name={name}", f"--data-dir={name}", f"--consensus={self.consensus}",
                 f"--listen-peer-urls={self.peer_url(name)}"]
        for protocol, port in {"client": CLIENT_PORT, **{it: PORTS[it] for it in self.ports}}.items():
            scheme = "https" if self.has_tls and protocol != "metrics" else "http"
            flags.append(f"--listen-{protocol}-urls={scheme}://{self.host(name)}:{port}")
        flags += [f"--files-reserve-bytes={RESERVE_BYTES}", f"--streams-reserve-bytes={RESERVE_BYTES}"]
        flags += [SAGAS_ON_LOOPBACK] if self.has_sagas else []
        flags += [f"--files-key-file={MASTER_KEY_FILE}"] if self.has_master_key else []
        if self.user:
            flags.append("--bcrypt-cost=4")
        flags += [f"--config={name}-config/synod.toml"] if self.has_builtin_ca else self.manual_flags(name)
        return [*flags, *self.flags, *self.own_flags.get(name, [])]

    def manual_flags(self, name: str) -> list[str]:
        """The members and certificates of a cluster without `synod init`."""
        flags = ["--initial-cluster=" + ",".join(f"{it}={self.peer_url(it)}" for it in self.members)]
        if self.has_tls:
            flags += [f"--cert-file={name}.pem", f"--key-file={name}.key"]
        if self.has_client_certs:
            flags.append("--trusted-ca-file=ca.pem")
        if self.has_peer_tls:
            flags += [f"--peer-cert-file=peer-{name}.pem", f"--peer-key-file=peer-{name}.key",
                      "--peer-trusted-ca-file=peer-ca.pem"]
        if self.network:
            flags.append("--insecure")
        return flags

    def launch(self, name: str, binary: str, *more: str, wrapper: Sequence[str] = ()) -> None:
        """Starts a node, through `wrapper` if there is one. Later flags replace earlier ones of the same name."""
        flags = {flag.split("=")[0]: flag for flag in (*self.node_flags(name), *more)}.values()
        with (open(self.directory / f"{name}.out", "wb") as out, open(self.directory / f"{name}.log", "ab") as log,
              self.on_machine(name)):
            self.binaries[name] = binary
            self.processes[name] = subprocess.Popen([*wrapper, *self.on_clock(name), binary, "start", *flags],
                                                    cwd=self.directory, stdout=out, stderr=log)

    def await_ready(self, *names: str) -> None:
        def is_ready(name: str) -> None:
            if self.processes[name].poll() is not None:
                raise Fatal(f"{name} ended with {self.processes[name].returncode}")
            expect_in_time("ready " in (self.directory / f"{name}.out").read_text(), f"{name} is not ready")

        for name in names:
            eventually(lambda: is_ready(name))

    def start(self, *names: str) -> None:
        for name in names:
            self.launch(name, self.synod)
        self.await_ready(*names)

    def configure(self, name: str, *words: str) -> Any:
        """Runs a command that sets a machine up, such as `init`, without starting the node. Returns what it prints."""
        settings = [f"--set={it}" for it in self.node_flags(name) if "--listen-" in it]
        with self.on_machine(name):
            return self.read(*words, "--no-start", f"--name={name}", f"--address={self.host(name)}",
                             f"--data-dir={name}", f"--config-dir={name}-config", "--set=listen-metrics-urls=",
                             *settings)

    def set_up(self, *flags: str) -> None:
        """Forms the cluster with `synod init`, which gets the flags, and `synod join`."""
        first = self.configure(self.members[0], "init", *flags)
        self.start(self.members[0])
        self.tls = ssl.create_default_context(cafile=shutil.copy(first["ca_file"], self.directory))
        self.run("user", "passwd", "root", "--new-password-file=root-password", user=("root", first["root_password"]))
        for name in self.members[1:]:
            self.configure(name, "join", self.read("member", "invite")["token"])
            self.start(name)
        self.await_votes()
        wait_for("all nodes have the CAs", lambda: not self.read("ca", "status")["waiting_for"])

    def start_on_small_disks(self, size: int = DISK_BYTES) -> None:
        """Each disk is in memory, in a mount namespace that ends with its node. Keys may fill it."""
        if not any(flag.startswith("--quota-backend-bytes") for flag in self.flags):
            self.flags = [*self.flags, "--quota-backend-bytes=0"]
        for name in self.members:
            mount = f'mkdir {name} && mount -t tmpfs -o size={size},mode=700 tmpfs {name} && exec "$@"'
            self.launch(name, self.synod, wrapper=[*OWN_MOUNTS, "sh", "-c", mount, "sh"])
        self.await_ready(*self.members)
        self.await_files()

    @contextlib.contextmanager
    def ballast(self, name: str, free_bytes: int) -> Iterator[None]:
        """Another program takes all of a node's small disk except for so many bytes."""
        disk = pathlib.Path(f"/proc/{self.processes[name].pid}/cwd/{name}")
        path = disk / f"ballast-{free_bytes}"
        with open(path, "wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(disk).free - free_bytes)
        yield
        path.unlink()

    def relaunch(self, name: str) -> None:
        """Starts a node again with its last binary, and does not wait for it."""
        self.launch(name, self.binaries[name])

    def kill(self, *names: str) -> None:
        for name in names:
            process = self.processes.pop(name)
            process.kill()
            process.wait()

    def kill_leader(self) -> str:
        name = self.leader()
        self.kill(name)
        return name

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
        return self.binaries[name] == self.synod

    def expect_alive(self) -> None:
        for name, process in list(self.processes.items()):
            expect(process.poll() is None, f"{name} has ended with {process.returncode}")

    @contextlib.contextmanager
    def supervised(self) -> Iterator["Cluster"]:
        """Afterwards, checks that no node has ended by itself, and kills all."""
        try:
            yield self
        except BaseException as failure:
            # A node that has crashed is no reason to repeat the test.
            if is_timeout(failure):
                self.expect_alive()
            raise
        else:
            self.expect_alive()
        finally:
            self.kill(*self.running())

    # Client commands

    def client_flags(self) -> list[str]:
        return ["--cacert=ca.pem"] * self.has_tls + ["--cert=me.pem", "--key=me.key"] * self.has_client_certs

    def command(self, *words: str, at: str | list[str] | None = None, port: int = CLIENT_PORT,
                user: User | EllipsisType = ..., binary: str | None = None, seconds: int = 30) -> list[str]:
        """A client command for one node, for several in this order, or for all that run."""
        names = [at] if at and isinstance(at, str) else at
        endpoints = ",".join(f"{self.host(name)}:{port}" for name in names or self.running() or self.members)
        login = self.user if isinstance(user, EllipsisType) else user
        return [binary or self.synod, "--endpoints", endpoints, *self.client_flags(), f"--timeout={seconds}",
                *(["--user", ":".join(login)] if login else []), *words]

    def attempt(self, *words: str, **options: Any) -> subprocess.CompletedProcess[str]:
        """Runs a client command. The options are those of `command`."""
        return subprocess.run(self.command(*words, **options), cwd=self.directory, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=TIMEOUT_SECONDS)

    def run(self, *words: str, **options: Any) -> str:
        """Runs a client command that must succeed. Returns what it prints."""
        ended = self.attempt(*words, **options)
        if ended.returncode != 0:
            kind = TimedOut if "no answer in time" in ended.stderr and not ended.stdout else Failed
            raise kind(f"`synod {' '.join(words)[:200]}`: {ended.returncode}, {ended.stdout[:2000]}{ended.stderr}")
        return ended.stdout

    def read(self, *words: str, **options: Any) -> Any:
        return json.loads(self.run("--output=json", *words, **options))

    def is_refused(self, *words: str, **options: Any) -> None:
        ended = self.attempt(*words, **options)
        expect(ended.returncode == REFUSED and not ended.stdout,
               f"`synod {' '.join(words)}` with {options} is not refused: {ended.returncode}, {ended.stderr}")

    def repeat(self, *words: str, until: Callable[[], bool]) -> None:
        """Retries a command whose outcome may be unknown, until its effect is there."""
        def is_done() -> None:
            if not until():
                ended = self.attempt(*words)
                expect(until(), f"`synod {' '.join(words)}` has no effect: {ended.returncode}, {ended.stderr}")

        eventually(is_done)

    def create_key(self, user: str) -> AccessKey:
        created = self.read("user", "key", "create", user)
        return AccessKey(created["access_key_id"], created["secret_access_key"])

    def enable_authentication(self) -> None:
        """From now on, gateways sign with a key of the administrator."""
        self.run("user", "add", "root", "--new-password-file=root-password")
        self.run("user", "grant-role", "root", "root")
        self.key = self.create_key("root")
        self.run("auth", "enable")

    # Members

    def roles(self, port: int = CLIENT_PORT) -> dict[str, str]:
        """What the nodes that respond are in the group behind a port."""
        rows = json.loads(self.attempt("--output=json", "status", port=port, seconds=5).stdout or "[]")
        return {self.name_of(it["endpoint"]): it["role"] for it in rows if it.get("role")}

    def leader(self, port: int = CLIENT_PORT) -> str:
        """Waits until a node leads the group behind a port."""
        def find() -> str:
            roles = self.roles(port)
            expect_in_time("leader" in roles.values(), f"no node leads: {roles}")
            return next(name for name, role in roles.items() if role == "leader")

        return eventually(find)

    def await_votes(self, learners: Sequence[str] = ()) -> None:
        """Waits until every node that runs votes. The learners need only respond."""
        def have_joined() -> bool:
            joined = {name for name, role in self.roles().items() if role in ("leader", "follower") or name in learners}
            return joined == set(self.processes)

        wait_for("all nodes vote", have_joined)

    def listed(self) -> dict[str, str]:
        """The ids of the members by peer URL, as the cluster lists them."""
        members = eventually(lambda: self.read("member", "list"))["members"]
        return {url: it["member"] for it in members for url in it["peer_urls"]}

    def is_listed(self, name: str) -> bool:
        return self.peer_url(name) in self.listed()

    def enlist(self, name: str, *flags: str) -> None:
        """Adds a member without starting its node, even if a kill interrupts that."""
        self.repeat("member", "add", *flags, name, self.peer_url(name), until=lambda: self.is_listed(name))
        self.members = [*(it for it in self.members if it != name), name]

    def add(self, name: str) -> None:
        self.enlist(name)
        self.join(name)

    def join(self, name: str) -> None:
        """Starts the node of a new member, and waits until it votes."""
        self.launch(name, self.synod, EXISTING)
        self.await_ready(name)
        self.await_votes()

    def remove(self, name: str) -> None:
        """Removes a member, even if a kill interrupts that. Its node ends by itself."""
        self.repeat("member", "remove", name, until=lambda: not self.is_listed(name))
        self.members = [it for it in self.members if it != name]

    def findings(self, kind: str, **options: Any) -> list[str]:
        """The texts of the findings of one kind in the cluster's health."""
        ended = self.attempt("--output=json", "cluster", "health", **options)
        return [it["text"] for it in json.loads(ended.stdout or "{}").get("findings", []) if it["kind"] == kind]

    def metrics(self, name: str) -> dict[str, float]:
        """The samples of a node without TLS, each by its name with its labels."""
        with urllib.request.urlopen(f"http://{self.host(name)}:{CLIENT_PORT}/metrics", timeout=TIMEOUT_SECONDS) as page:
            lines = [line.rpartition(" ") for line in page.read().decode().splitlines() if not line.startswith("#")]
        return {sample: float(value) for sample, _, value in lines}

    def expect_equal_replicas(self) -> None:
        """Waits until all replicas can be compared. A difference fails at once."""
        def compare() -> None:
            ended = self.attempt("--output=json", "cluster", "verify")
            if ended.stdout:
                check_verified(json.loads(ended.stdout))
            expect(ended.returncode == 0, f"not all replicas were compared: {ended.stdout}{ended.stderr}")

        eventually(compare)

    # Files

    def report(self, *words: str, **options: Any) -> Any:
        """The JSON of a `synod files` command that exits with 1 if it finds a problem."""
        ended = self.attempt("--output=json", "files", *words, **options)
        expect(ended.returncode in (0, 1) and ended.stdout != "", f"`synod files {words[0]}`: {ended.stderr}")
        return json.loads(ended.stdout)

    def stores(self, **options: Any) -> dict[str, Any]:
        return {it["name"]: it for it in self.report("status", **options)["members"]}

    def await_files(self) -> None:
        """Creates the bucket, and waits until every member can store chunks."""
        for gateway in self.gateways():
            eventually(lambda: gateway.request("PUT", BUCKET).expect(200, "creating a bucket"))
        self.await_copies()

    def await_copies(self) -> None:
        """Waits until every chunk is on all its members, and on no other one."""
        def is_settled() -> None:
            status = self.report("status")
            is_in_place = all(it.get("misplaced") == 0 for it in status["members"])
            expect(status["healthy"] and status["settled"] and is_in_place, f"copies are not in order: {status}")

        eventually(is_settled)

    def expect_clean(self) -> None:
        self.await_copies()
        checked = self.report("check", "--verify")
        expect(checked["clean"], f"`synod files check` finds {checked}")

    def await_no_chunks(self) -> None:
        def is_empty() -> None:
            status = self.report("status")
            expect(status["deleted"] == 0 and all(it.get("chunks") == 0 for it in status["members"]),
                   f"deleted files are not freed: {status}")

        eventually(is_empty)

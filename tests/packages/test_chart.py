"""Installs the Helm chart at a real API server, and runs the pods that its controllers create."""

import base64
import contextlib
import dataclasses
import json
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
import tomllib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from tests.harness.cargo import PREVIOUS_RELEASE, extract_sources
from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect, need, need_root, wait_for
from tests.harness.cluster import BUCKET, EXISTING, RESERVE_BYTES
from tests.harness.network import HOSTS_MAX, Network
from tests.harness.paths import ROOT
from tests.harness.processes import output_of
from tests.harness.run import Run
from tests.harness.s3 import MIB, AccessKey, Content, Gateway
from tests.packages.examples import EXAMPLES, container_of, control_plane, helm, objects_by_kind
from tests.packages.runtime import Container, Image, Runtime

CHART = ROOT / "packaging" / "helm" / "synod"
# The release is not called `synod`, so that no template can rely on that.
RELEASE, SERVICE = "main", "main.synod.svc"
TEAM_PORT, FILES = 2400, 30


@dataclasses.dataclass
class Release:
    """Does what a kubelet, the DNS and the Service would do for one release."""

    runtime: Runtime
    variables: dict[str, str]
    network: Network

    def call(self, *words: str | pathlib.Path) -> str:
        return output_of([*words, "--namespace=synod"], self.variables)

    def upgrade(self, *values: str) -> None:
        self.call("helm", "upgrade", "--install", "--reuse-values", RELEASE, CHART, *(f"--set={it}" for it in values))

    @contextlib.contextmanager
    def upgrading(self, *values: str) -> Iterator[None]:
        """Helm waits for the Jobs, which the block must run."""
        with ThreadPoolExecutor() as threads:
            upgrade = threads.submit(self.upgrade, *values)
            yield
            upgrade.result()

    def get(self, kind: str) -> Any:
        return json.loads(self.call("kubectl", "get", kind, RELEASE, "--output=json"))

    def create(self, manifest: Any) -> None:
        file = self.runtime.directory / "manifest.json"
        file.write_text(json.dumps({"apiVersion": "v1", **manifest}))
        self.call("kubectl", "create", "--filename", file)

    def uninstall_with_volumes(self, members: int) -> None:
        self.call("helm", "uninstall", RELEASE)
        # The controllers that remove pods and release claims do not run.
        self.call("kubectl", "delete", "pods", "--all")
        for number in range(members):
            self.call("kubectl", "patch", "pvc", f"data-{RELEASE}-{number}", "--type=merge",
                      '--patch={"metadata": {"finalizers": null}}')
        deleted = self.call("kubectl", "delete", "pvc", f"--selector=app.kubernetes.io/instance={RELEASE}")
        assert f"data-{RELEASE}-0" in deleted

    def container(self, name: str) -> Container:
        """That of a member or a Job, with an empty volume."""
        def find() -> Container:
            objects = objects_by_kind(self.variables)
            for pod in objects.get("Pod", []):
                if pod["metadata"]["name"].startswith(f"{RELEASE}-{name}"):
                    place = pathlib.Path(tempfile.mkdtemp(dir=self.runtime.directory))
                    place.chmod(0o755)
                    return container_of(pod, objects, self.runtime.image, place)
            raise Failed(f"there is no pod for {name}")

        return eventually(find)

    def start(self, *numbers: int) -> list[Container]:
        members = [self.container(str(it)) for it in numbers]
        for member in members:
            self.runtime.start(member)
        for member in members:
            eventually(lambda: self.runtime.expect_ready(member))
            self.runtime.expect_live(member)
        self.runtime.hosts.setdefault(SERVICE, self.runtime.hosts[members[0].host])
        return members

    def run_job(self, name: str) -> None:
        job = self.container(name)
        self.runtime.start(job)
        assert self.runtime.processes[job.name].wait(TIMEOUT_SECONDS) == 0
        del self.runtime.hosts[job.host]
        self.report_success(job)

    def report_success(self, job: Container) -> None:
        self.call("kubectl", "patch", "pod", job.host, "--subresource=status", "--type=merge",
                  '--patch={"status": {"phase": "Succeeded"}}')


def image_with(synod: str, root: pathlib.Path) -> Image:
    """Stands in for the image, which needs a static build: the binary under test, with its libraries."""
    libraries = re.findall(r"(/\S+) \(", subprocess.run(["ldd", synod], capture_output=True, text=True).stdout)
    for source, target in [(synod, root / "usr/bin/synod"), *((it, root / it[1:]) for it in libraries)]:
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target)
    for name in ("data", "etc"):
        (root / name).mkdir()
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    return Image(f"localhost/synod:{version}", {"User": "10001:10001", "Entrypoint": ["synod"], "WorkingDir": "/data",
                                                "Env": ["PATH=/usr/bin", "TMPDIR=/data"]}, root)


@contextlib.contextmanager
def namespace(synod: str, directory: pathlib.Path) -> Iterator[Release]:
    need_root()
    need("bwrap")
    directory.chmod(0o755)
    image, network = image_with(synod, directory / "root"), Network()
    with control_plane(image, directory / "control-plane") as variables, Runtime(image, network, directory) as runtime:
        output_of(["kubectl", "create", "namespace", "synod"], variables)
        yield Release(runtime, variables, network)


@pytest.mark.parametrize("values", [
    "members=3",
    "extraEnv[0].name=SSL_CERT_FILE,extraEnv[0].value=/etc/synod/outside.pem",
    "members=5,copies=5,ports.postgres=5432,backup.url=s3://b/p,backup.secret=b,backup.caKey=ca.pem",
    "members=1,existingSecret=own,ports.kafka=0,onePerMachine=false,storage.className=fast,priorityClassName=high",
])
def test_lint(values: str) -> None:
    """Helm finds nothing wrong."""
    output_of([helm(), "lint", "--strict", CHART, f"--set={values}"])


@pytest.mark.parametrize(("values", "reason"), [
    ("copies=5", "need five members"), ("copies=4", "/copies"), ("replicas=5", "'replicas' not allowed"),
    ("backup.url=s3://b/p", "set `backup.secret`"), ("backup.url=/mnt", "/backup/url"), ("ports.kafak=1", "kafak"),
])
def test_wrong_values(values: str, reason: str) -> None:
    """They are refused with the reason."""
    ended = render(f"existingSecret=own,{values}")
    assert ended.returncode != 0 and reason in ended.stderr, ended


def render(values: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([helm(), "template", CHART, f"--set={values}"], capture_output=True, text=True)


def test_rendering_without_a_cluster_generates_no_secret() -> None:
    """It cannot know the Secret of the last rendering, so it would replace that."""
    refused = render("members=3")
    assert refused.returncode != 0 and "existingSecret" in refused.stderr and not refused.stdout, refused
    first, second = render("existingSecret=own"), render("existingSecret=own")
    assert first.returncode == 0 and first.stdout == second.stdout and "kind: Secret" not in first.stdout, first


def test_only_the_install_writes_the_secret(synod: str, directory: pathlib.Path) -> None:
    """An upgrade and a rollback keep a changed password. An upgrade is refused without the Secret."""
    with namespace(synod, directory) as release:
        release.upgrade("bootstrap=false")
        secret = {**release.get("secret")["data"], "root-password": base64.b64encode(b"changed").decode()}
        release.call("kubectl", "patch", "secret", RELEASE, f"--patch={json.dumps({'data': secret})}")
        release.upgrade("history=2h")
        assert release.get("secret")["data"] == secret
        release.call("helm", "rollback", RELEASE, "1")
        assert release.get("secret")["data"] == secret
        release.call("kubectl", "delete", "secret", RELEASE)
        with pytest.raises(Failed, match="restore it from your copy"):
            release.upgrade()


def test_a_release_creates_one_cluster(synod: str, directory: pathlib.Path) -> None:
    """Once it runs, no pod creates another one: not after a rollback, and not after the loss of all volumes."""
    with namespace(synod, directory) as release:
        with release.upgrading():
            job = release.container("bootstrap")
            assert EXISTING not in release.container("2").arguments
            release.report_success(job)
        assert EXISTING in release.container("0").arguments
        release.upgrade("history=2h")
        release.call("helm", "rollback", RELEASE, "1")
        assert EXISTING in release.container("0").arguments
        release.uninstall_with_volumes(3)
        with pytest.raises(Failed, match="its volumes are gone"):
            release.upgrade()


def test_a_node_has_its_zone_and_its_guards(synod: str, directory: pathlib.Path) -> None:
    """It gets the zone of its machine, and refuses to open its ports to everybody."""
    with namespace(synod, directory) as release:
        with release.upgrading("members=1"):
            release.container("0")
            labels = {"topology.kubernetes.io/zone": "west"}
            release.create({"kind": "Node", "metadata": {"name": "machine", "labels": labels}})
            release.create({"kind": "Binding", "metadata": {"name": f"{RELEASE}-0"}, "target": {"name": "machine"}})
            [member] = release.start(0)
            release.run_job("bootstrap")
        assert "west" in release.runtime.synod(member, "cluster", "status", "--output=json")
        with pytest.raises(Failed, match="--insecure"):
            release.runtime.synod(member, "auth", "disable", "--force")


def test_from_and_to_the_previous_chart(synod: str, directory: pathlib.Path) -> None:
    """The Secret, which that chart has in its revisions, stays as it is."""
    extract_sources(PREVIOUS_RELEASE, directory)
    previous = ("helm", "upgrade", "--install", RELEASE, directory / CHART.relative_to(ROOT), "--set=bootstrap=false")
    with namespace(synod, directory) as release:
        release.call(*previous)
        secret = release.get("secret")["data"]
        release.upgrade()
        assert release.get("secret")["data"] == secret
        release.call(*previous)
        assert release.get("secret")["data"] == secret


def test_cluster(synod: str, directory: pathlib.Path) -> None:
    """A release serves every port, waits for the data of a lost volume, and grows to five copies without a restart."""
    with namespace(synod, directory) as release:
        runtime = release.runtime
        reserve = f"extraArgs={{--files-reserve-bytes={RESERVE_BYTES}}}"
        with release.upgrading(f"keySpacePorts={{{TEAM_PORT}}}", reserve):
            first, _, lost = release.start(0, 1, 2)
            release.run_job("bootstrap")
        secret, template = release.get("secret")["data"], release.get("statefulset")["spec"]["template"]

        runtime.synod(first, "keyspace", "create", "team", f"--port={TEAM_PORT}", "--no-auth")
        ports = {it["name"]: it["port"] for it in release.get("service")["spec"]["ports"]}
        assert ports.keys() == {"client", "zookeeper", "s3", "webhdfs", "kafka", "dynamodb", f"keyspace-{TEAM_PORT}"}
        eventually(lambda: runtime.synod(first, "put", "key", "value", f"--endpoints={first.host}:{TEAM_PORT}"))
        tls = ssl.create_default_context(cafile=first.read_only_mounts["/etc/synod"] / "ca.pem")
        for port in ports.values():
            with socket.create_connection((runtime.address(SERVICE), port), TIMEOUT_SECONDS) as plain:
                tls.wrap_socket(plain, server_hostname=SERVICE).close()

        # This process cannot resolve the pods' names.
        tls.check_hostname = False
        key = json.loads(runtime.synod(first, "user", "key", "create", "root", "--output=json"))
        s3 = Gateway(runtime.address(SERVICE), ports["s3"], AccessKey(key["access_key_id"], key["secret_access_key"]),
                     tls)
        eventually(lambda: s3.request("PUT", BUCKET).expect(200, "creating a bucket"))
        for number in range(FILES):
            s3.store(f"{BUCKET}/{number}", Content(str(number), MIB))

        runtime.kill(lost)
        eventually(lambda: runtime.synod(first, "member", "replace", lost.name))
        [new] = release.start(2)
        assert sum(it.stat().st_blocks * 512 for it in new.data.glob("synod/chunks/segments/*")) >= FILES * MIB

        for number in (3, 4):
            url = f"https://{RELEASE}-{number}.{RELEASE}-members.synod.svc:2380"
            eventually(lambda: runtime.synod(first, "member", "add", f"{RELEASE}-{number}", url))
            release.upgrade(f"members={number + 1}")
            release.start(number)
        with release.upgrading("copies=5"):
            release.run_job("copies")
        assert runtime.synod(first, "cluster", "copies", "--wait") == "5\t5\tcomplete\n"
        assert (release.get("secret")["data"], release.get("statefulset")["spec"]["template"]) == (secret, template)

        def covers_only_members() -> None:
            budget = release.get("poddisruptionbudget")["status"]
            expect((budget["expectedPods"], budget["desiredHealthy"]) == (5, 4), f"the budget is {budget}")

        eventually(covers_only_members)
        release.call("helm", "uninstall", RELEASE)
        release.upgrade()
        assert release.get("secret")["data"] == secret


@pytest.mark.consensus("raft")
def test_backups(run: Run) -> None:
    """The Job schedules backups, which arrive in another Synod that has a CA of its own. The guide restores them."""
    with namespace(run.synod, run.directory) as release, run.nodes(network=release.network, has_tls=True) as store:
        # The pods take the first hosts.
        store.members = [name := f"n{HOSTS_MAX}"]
        store.issue_for_node(name)
        store.start(name)
        store.await_files()
        gateway = store.gateway(name)
        secret = {"AWS_ENDPOINT_URL": gateway.url(), "AWS_ACCESS_KEY_ID": store.key.id,
                  "AWS_SECRET_ACCESS_KEY": store.key.secret, "ca.pem": (store.directory / "ca.pem").read_text(),
                  "recovery-key": output_of([run.synod, "backup", "new-key"])}
        release.call("kubectl", "create", "secret", "generic", "backup",
                     *(f"--from-literal={key}={value}" for key, value in secret.items()))
        with release.upgrading("members=1", f"backup.url=s3://{BUCKET}/synod", "backup.secret=backup",
                               "backup.caKey=ca.pem", "backup.every=5s"):
            [member] = release.start(0)
            release.run_job("bootstrap")
            release.run_job("backup")
        before = set(gateway.names(BUCKET, "synod/"))
        release.runtime.synod(member, "put", "greeting", "hello")
        wait_for("the cluster makes a backup by itself", lambda: set(gateway.names(BUCKET, "synod/")) - before)
        eventually(lambda: release.runtime.synod(member, "backup", "run"))
        release.runtime.kill(member)
        restore(release)


def restore(release: Release) -> None:
    """Follows the guide after the loss of all volumes."""
    runtime = release.runtime
    values = runtime.directory / "values.yaml"
    values.write_text(release.call("helm", "get", "values", RELEASE, "--output=yaml"))
    release.uninstall_with_volumes(1)
    text = (EXAMPLES / "kubernetes-restore.yaml").read_text()
    for old, new in {"REGISTRY/synod:VERSION": runtime.image.name, "offsite": BUCKET, "synod-backup": "backup",
                     "secretName: synod": f"secretName: {RELEASE}", "synod-": f"{RELEASE}-"}.items():
        text = text.replace(old, new)
    manifest = runtime.directory / "restore.yaml"
    manifest.write_text(text)
    release.call("kubectl", "apply", "--filename", manifest)
    job = release.container("restore")
    runtime.start(job)
    assert runtime.processes[job.name].wait(TIMEOUT_SECONDS) == 0

    release.call("helm", "install", RELEASE, CHART, "--values", values,
                 "--set=members=1,bootstrap=false,copies=0,backup.url=")
    first = dataclasses.replace(release.container("0"), data=job.data)
    runtime.start(first)
    eventually(lambda: runtime.expect_ready(first))
    url = f"https://{RELEASE}-1.{RELEASE}-members.synod.svc:2380"
    eventually(lambda: runtime.synod(first, "member", "add", f"{RELEASE}-1", url))
    release.upgrade("members=2")
    [second] = release.start(1)
    assert runtime.synod(second, "get", "greeting") == "hello\n"

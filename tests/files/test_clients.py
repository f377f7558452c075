"""Real clients store a tree of awkward names and sizes, with and without TLS; and the first use of `synod dev`."""

import filecmp
import pathlib
import re
import shlex
import subprocess

import pytest

from tests.files.clients import TOOLS, Tool, expect_same, program, python_programs, settings, tool
from tests.harness.checks import eventually, expect
from tests.harness.cluster import Cluster
from tests.harness.processes import clean_environment, free_ports, output_of
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, Content

LARGE = "large.bin"
# The sizes lie around the limits of inline objects, blocks and chunks.
SIZES = {
    "empty": 0, "directory/empty too": 0, "directory/one byte": 1, "directory/deep/er/a+b = c.txt": 4 * KIB,
    "100% sure %20 %2F.txt": 4 * KIB + 1, "Grüße/größer 値.txt": 64 * KIB, "a&b<c>'d' (1)!,;@$~.txt": MIB + 1,
    "chunk": 4 * MIB, "chunk and a byte": 4 * MIB + 1,
}
DOUBLE_SLASH = "double//slash"


def create_tree(run: Run, tree: pathlib.Path) -> dict[str, Content]:
    # Most clients upload in parts from 16 MiB on.
    sizes = {**SIZES, LARGE: run.scaled(100 * MIB, least=17 * MIB)}
    contents = {key: Content(key, size) for key, size in sizes.items()}
    for key, content in contents.items():
        (tree / key).parent.mkdir(parents=True, exist_ok=True)
        (tree / key).write_bytes(content.whole())
    return contents


def use(client: Tool, bucket: str, tree: pathlib.Path, contents: dict[str, Content], scratch: pathlib.Path) -> None:
    """Another node confirms each step, so that a client cannot hide a mistake by making it both ways."""
    witness = next(it for it in client.cluster.gateways() if it != client.gateway)
    client.create_bucket(bucket)
    client.put_tree(bucket, tree)
    client.use_more(bucket, LARGE)
    for who, names in (("the client", client.names(bucket)), ("another node", witness.names(bucket))):
        expect(sorted(names) == sorted(contents), f"{who} lists {names}")
    for key, content in contents.items():
        witness.expect_content(f"{bucket}/{key}", content)
    (scratch / "tree").mkdir()
    client.get_tree(bucket, scratch / "tree")
    expect_same(tree, scratch / "tree")
    if client.has_empty_segments:
        client.put(f"{bucket}/{DOUBLE_SLASH}", tree / "chunk")
        witness.expect_content(f"{bucket}/{DOUBLE_SLASH}", contents["chunk"])
        client.get(f"{bucket}/{DOUBLE_SLASH}", scratch / "single")
        expect(filecmp.cmp(tree / "chunk", scratch / "single", shallow=False), f"{DOUBLE_SLASH} has other bytes")
        client.delete(f"{bucket}/{DOUBLE_SLASH}")
    client.delete_tree(bucket)
    expect(not witness.names(bucket), f"these are not deleted: {witness.names(bucket)}")
    uploads = witness.request("GET", bucket, query={"uploads": ""}).expect(200, "a listing of uploads")
    expect(not uploads.texts("Upload/Key"), f"these uploads are left: {uploads}")
    witness.delete(bucket)


def use_restic(cluster: Cluster, tree: pathlib.Path, scratch: pathlib.Path) -> None:
    gateway = cluster.gateway("n1")
    environment = {**settings(cluster, "n1"), "RESTIC_REPOSITORY": f"s3:{gateway.url()}/restic",
                   "RESTIC_PASSWORD": "password"}

    def restic(*words: str | pathlib.Path) -> None:
        output_of([program("restic"), "--no-cache", *words], environment)

    restic("init")
    restic("backup", tree)
    restic("check", "--read-data")
    restic("restore", "latest", "--target", scratch)
    expect_same(tree, scratch / tree.relative_to(tree.anchor))
    restic("forget", "latest", "--prune")
    expect(not gateway.names("restic", "data/"), "restic has not deleted its data")


@pytest.mark.parametrize("name", [pytest.param(it, marks=[pytest.mark.smoke] * (it == "aws"))
                                  for it in (*TOOLS, "restic")])
def test_clients(run: Run, name: str) -> None:
    """A client uploads, lists, copies, reads and deletes a tree with the key of a user, with and without TLS."""
    tree = run.directory / "tree"
    contents = create_tree(run, tree)
    for has_tls in (False, True):
        with run.cluster("--files-keep-deleted=30s", has_tls=has_tls) as cluster:
            cluster.enable_authentication()
            scratch = cluster.directory / "scratch"
            scratch.mkdir()
            if name == "restic":
                use_restic(cluster, tree, scratch)
            else:
                with tool(name, cluster, run.chance.choice(cluster.members)) as client:
                    use(client, f"tree-of-{name}".replace(".", "-"), tree, contents, scratch)
            cluster.expect_clean()


def test_dev(run: Run) -> None:
    """The variables that `synod dev` prints are all that the AWS CLI needs, as soon as they are printed."""
    aws, log, file = python_programs("awscli") / "aws", run.directory / "dev.log", run.directory / "file"
    file.write_bytes(Content("dev", MIB).whole())

    def variables() -> dict[str, str]:
        found = re.findall(r"export (AWS_\w+)=(.*)\n", log.read_text())
        expect(len(found) == 4, f"`synod dev` prints no four variables: {log.read_text()}")
        return {name: shlex.split(value)[0] for name, value in found}

    command = [run.synod, "dev", f"--consensus={run.consensus}", f"--base-port={free_ports(1)[0] % 5000 + 10000}"]
    with open(log, "wb") as output, subprocess.Popen(command, cwd=run.directory, stdout=output, stderr=output) as nodes:
        try:
            environment = {**clean_environment(run.directory), **eventually(variables), "AWS_MAX_ATTEMPTS": "1"}
            output_of([aws, "s3", "mb", "s3://first"], environment)
            output_of([aws, "s3", "cp", file, "s3://first/file"], environment)
            output_of([aws, "s3", "cp", "s3://first/file", run.directory / "back"], environment)
            expect(filecmp.cmp(file, run.directory / "back", shallow=False), "the file comes back with other bytes")
        finally:
            nodes.terminate()

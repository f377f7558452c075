"""Real S3 clients behind one interface, and their installation. The programs for libraries are in `programs/`."""

import abc
import contextlib
import filecmp
import json
import pathlib
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

from tests.harness.checks import Failed, Fatal, expect
from tests.harness.cluster import Cluster
from tests.harness.installs import conda_program, npm_program, python_packages
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.processes import Command, clean_environment, output_of
from tests.harness.s3 import REGION

BUILD, SOURCES = INSTALLS / "files", TESTS / "files" / "programs"
CONDA_VERSIONS = {"rclone": "1.73.3", "restic": "0.18.1", "s5cmd": "2.3.0"}


def python_programs(requirements: str) -> pathlib.Path:
    """Each file of requirements has its own environment, because they need different versions of botocore."""
    return python_packages(BUILD / requirements, SOURCES / f"{requirements}.txt")


def javascript() -> Command:
    return npm_program(BUILD / "javascript", SOURCES / "libraries.mjs")


def program(name: str) -> pathlib.Path:
    return conda_program(BUILD, name, CONDA_VERSIONS[name])


def settings(cluster: Cluster, node: str) -> dict[str, str]:
    """The environment of a client of one node."""
    gateway, authority = cluster.gateway(node), str(cluster.directory / "ca.pem")
    trust = dict.fromkeys(("AWS_CA_BUNDLE", "SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"), authority) if gateway.tls else {}
    return {**clean_environment(cluster.directory), **trust, "AWS_ENDPOINT_URL": gateway.url(),
            "AWS_ACCESS_KEY_ID": gateway.key.id, "AWS_SECRET_ACCESS_KEY": gateway.key.secret,
            "AWS_DEFAULT_REGION": REGION, "AWS_REGION": REGION}


def files_below(tree: pathlib.Path) -> dict[str, pathlib.Path]:
    return {str(path.relative_to(tree)): path for path in sorted(tree.rglob("*")) if path.is_file()}


def expect_same(tree: pathlib.Path, other: pathlib.Path) -> None:
    ours, theirs = files_below(tree), files_below(other)
    expect(ours.keys() == theirs.keys(), f"the download differs in these names: {ours.keys() ^ theirs.keys()}")
    differing = [key for key in ours if not filecmp.cmp(ours[key], theirs[key], shallow=False)]
    expect(not differing, f"the download differs in the bytes of {differing}")


class Tool(abc.ABC):
    """A client of one node. A name is `BUCKET/KEY`. What the client reports as an error raises `Failed`."""

    # Whether it can name a key with `//`.
    has_empty_segments = True

    def __init__(self, cluster: Cluster, node: str) -> None:
        self.cluster, self.node, self.gateway = cluster, node, cluster.gateway(node)
        self.environment = settings(cluster, node)

    @abc.abstractmethod
    def put(self, name: str, path: pathlib.Path) -> None: ...

    @abc.abstractmethod
    def get(self, name: str, path: pathlib.Path) -> None: ...

    @abc.abstractmethod
    def delete(self, name: str) -> None: ...

    @abc.abstractmethod
    def names(self, bucket: str) -> list[str]: ...

    @abc.abstractmethod
    def create_bucket(self, bucket: str) -> None: ...

    @abc.abstractmethod
    def put_tree(self, bucket: str, tree: pathlib.Path) -> None: ...

    @abc.abstractmethod
    def get_tree(self, bucket: str, tree: pathlib.Path) -> None: ...

    @abc.abstractmethod
    def delete_tree(self, bucket: str) -> None: ...

    @abc.abstractmethod
    def use_more(self, bucket: str, large: str) -> None:
        """Uses features of this client, and leaves the bucket as it was. `large` is the key of a large file."""

    def close(self) -> None:  # noqa: B027
        """Ends what runs between calls."""


class Aws(Tool):
    def run(self, *words: str | pathlib.Path) -> str:
        return output_of([python_programs("awscli") / "aws", *words], self.environment)

    def put(self, name: str, path: pathlib.Path) -> None:
        self.run("s3", "cp", path, f"s3://{name}")

    def get(self, name: str, path: pathlib.Path) -> None:
        self.run("s3", "cp", f"s3://{name}", path)

    def delete(self, name: str) -> None:
        self.run("s3", "rm", f"s3://{name}")

    def names(self, bucket: str) -> list[str]:
        listed = self.run("s3api", "list-objects-v2", f"--bucket={bucket}", "--page-size=5", "--query=Contents[].Key")
        return json.loads(listed) or []

    def create_bucket(self, bucket: str) -> None:
        self.run("s3", "mb", f"s3://{bucket}")

    def put_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("s3", "sync", tree, f"s3://{bucket}")
        again = self.run("s3", "sync", tree, f"s3://{bucket}")
        expect(not again, f"a second `aws s3 sync` finds differences: {again}")

    def get_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("s3", "sync", f"s3://{bucket}", tree)

    def delete_tree(self, bucket: str) -> None:
        self.run("s3", "rm", "--recursive", f"s3://{bucket}")

    def use_more(self, bucket: str, large: str) -> None:
        self.run("s3", "mv", f"s3://{bucket}/{large}", f"s3://{bucket}/moved")
        self.run("s3", "mv", f"s3://{bucket}/moved", f"s3://{bucket}/{large}")


class Rclone(Tool):
    has_empty_segments = False

    def run(self, *words: str | pathlib.Path) -> str:
        remote = {"TYPE": "s3", "PROVIDER": "Other", "ENV_AUTH": "true", "ENDPOINT": self.gateway.url(),
                  "UPLOAD_CUTOFF": "8M"}
        environment = {**self.environment, **{f"RCLONE_CONFIG_S_{name}": value for name, value in remote.items()}}
        # rclone cannot use this variable, and fails if it is set.
        environment.pop("AWS_CA_BUNDLE", None)
        return output_of([program("rclone"), "--config=", "--retries=1", *words], environment)

    def put(self, name: str, path: pathlib.Path) -> None:
        self.run("copyto", "--ignore-times", path, f"s:{name}")

    def get(self, name: str, path: pathlib.Path) -> None:
        self.run("copyto", f"s:{name}", path)

    def delete(self, name: str) -> None:
        self.run("deletefile", f"s:{name}")

    def names(self, bucket: str) -> list[str]:
        return self.run("lsf", "--recursive", "--files-only", f"s:{bucket}").splitlines()

    def create_bucket(self, bucket: str) -> None:
        self.run("mkdir", f"s:{bucket}")

    def put_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("sync", tree, f"s:{bucket}")
        self.run("check", tree, f"s:{bucket}")

    def get_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("sync", f"s:{bucket}", tree)

    def delete_tree(self, bucket: str) -> None:
        self.run("purge", f"s:{bucket}")
        self.create_bucket(bucket)

    def use_more(self, bucket: str, large: str) -> None:
        self.run("moveto", f"s:{bucket}/{large}", f"s:{bucket}/moved")
        self.run("moveto", "--s3-copy-cutoff=8M", f"s:{bucket}/moved", f"s:{bucket}/{large}")
        self.run("touch", f"s:{bucket}/{large}")


class S3cmd(Tool):
    def run(self, *words: str | pathlib.Path) -> str:
        address = f"{self.gateway.host}:{self.gateway.port}"
        tls = ["--ssl", f"--ca-certs={self.cluster.directory}/ca.pem"] if self.gateway.tls else ["--no-ssl"]
        return output_of([python_programs("others") / "s3cmd", "--config=/dev/null", f"--host={address}",
                          f"--host-bucket={address}", *tls, *words], self.environment)

    def put(self, name: str, path: pathlib.Path) -> None:
        self.run("put", path, f"s3://{name}")

    def get(self, name: str, path: pathlib.Path) -> None:
        self.run("get", f"s3://{name}", path)

    def delete(self, name: str) -> None:
        self.run("del", f"s3://{name}")

    def names(self, bucket: str) -> list[str]:
        return [it.split(f"s3://{bucket}/")[1] for it in self.run("ls", "--recursive", f"s3://{bucket}").splitlines()]

    def create_bucket(self, bucket: str) -> None:
        self.run("mb", f"s3://{bucket}")

    def put_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("sync", f"{tree}/", f"s3://{bucket}/")

    def get_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("sync", f"s3://{bucket}/", f"{tree}/")

    def delete_tree(self, bucket: str) -> None:
        self.run("del", "--recursive", "--force", f"s3://{bucket}")

    def use_more(self, bucket: str, large: str) -> None:
        self.run("info", f"s3://{bucket}")
        self.run("info", f"s3://{bucket}/{large}")
        self.run("mv", f"s3://{bucket}/{large}", f"s3://{bucket}/moved")
        self.run("mv", f"s3://{bucket}/moved", f"s3://{bucket}/{large}")


class S5cmd(Tool):
    def run(self, *words: str | pathlib.Path) -> str:
        return output_of([program("s5cmd"), "--endpoint-url", self.gateway.url(), *words], self.environment)

    def put(self, name: str, path: pathlib.Path) -> None:
        self.run("cp", path, f"s3://{name}")

    def get(self, name: str, path: pathlib.Path) -> None:
        self.run("cp", f"s3://{name}", path)

    def delete(self, name: str) -> None:
        self.run("rm", f"s3://{name}")

    def names(self, bucket: str) -> list[str]:
        listed = self.run("--json", "ls", f"s3://{bucket}/*").splitlines()
        return [json.loads(line)["key"].removeprefix(f"s3://{bucket}/") for line in listed]

    def create_bucket(self, bucket: str) -> None:
        self.run("mb", f"s3://{bucket}")

    def put_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("cp", f"{tree}/", f"s3://{bucket}/")

    def get_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("cp", f"s3://{bucket}/*", f"{tree}/")

    def delete_tree(self, bucket: str) -> None:
        self.run("rm", f"s3://{bucket}/*")

    def use_more(self, bucket: str, large: str) -> None:
        self.run("mv", f"s3://{bucket}/{large}", f"s3://{bucket}/moved")
        self.run("mv", f"s3://{bucket}/moved", f"s3://{bucket}/{large}")


class Synod(Tool):
    """`synod files`, on the client port."""

    def run(self, *words: str | pathlib.Path) -> str:
        return self.cluster.run("files", *map(str, words), at=self.node)

    def put(self, name: str, path: pathlib.Path) -> None:
        self.run("put", path, name)

    def get(self, name: str, path: pathlib.Path) -> None:
        self.run("get", name, path)

    def delete(self, name: str) -> None:
        self.run("rm", name)

    def names(self, bucket: str) -> list[str]:
        return [json.loads(line)["key"] for line in self.run("ls", "-r", bucket, "--output=json").splitlines()]

    def create_bucket(self, bucket: str) -> None:
        self.run("put", "--create-bucket", "-", f"{bucket}/first")
        self.delete(f"{bucket}/first")

    def put_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("put", "-r", tree, bucket)

    def get_tree(self, bucket: str, tree: pathlib.Path) -> None:
        self.run("get", "-r", bucket, tree)

    def delete_tree(self, bucket: str) -> None:
        self.run("rm", "-r", bucket)

    def use_more(self, bucket: str, large: str) -> None:
        self.run("mv", f"{bucket}/{large}", f"{bucket}/moved")
        self.run("mv", f"{bucket}/moved", f"{bucket}/{large}")
        upload = self.gateway.create_upload(f"{bucket}/abandoned").texts("UploadId")[0]
        expect(upload in self.run("uploads", bucket), "`synod files uploads` lacks an upload")
        self.run("uploads", bucket, "--older-than=0s", "--abort")


class Library(Tool):
    """A program of `programs/`, which takes one call per line of JSON and keeps its connections in between."""

    def __init__(self, cluster: Cluster, node: str, command: Command) -> None:
        super().__init__(cluster, node)
        self.process = subprocess.Popen(command, env=self.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        text=True)
        self.has_empty_segments = self.call("has_empty_segments")

    def call(self, *words: Any) -> Any:
        assert self.process.stdin and self.process.stdout, "it was started with pipes"
        print(json.dumps(words, default=str), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        if not line:
            raise Fatal(f"the program of a library ended with {self.process.wait()}")
        reply = json.loads(line)
        if "error" in reply:
            raise Failed(f"{' '.join(map(str, words))}: {reply['error']}")
        return reply.get("result")

    def put(self, name: str, path: pathlib.Path) -> None:
        self.call("put", *name.split("/", 1), path)

    def get(self, name: str, path: pathlib.Path) -> None:
        self.call("get", *name.split("/", 1), path)

    def delete(self, name: str) -> None:
        self.call("delete", *name.split("/", 1))

    def names(self, bucket: str) -> list[str]:
        return list(self.call("names", bucket))

    def create_bucket(self, bucket: str) -> None:
        self.call("create_bucket", bucket)

    def put_tree(self, bucket: str, tree: pathlib.Path) -> None:
        for key, path in files_below(tree).items():
            self.put(f"{bucket}/{key}", path)

    def get_tree(self, bucket: str, tree: pathlib.Path) -> None:
        for key in self.names(bucket):
            (tree / key).parent.mkdir(parents=True, exist_ok=True)
            self.get(f"{bucket}/{key}", tree / key)

    def delete_tree(self, bucket: str) -> None:
        self.call("delete_all", bucket, self.names(bucket))

    def use_more(self, bucket: str, large: str) -> None:
        self.call("use_more", bucket, large)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


class Obstore(Library):
    """Cannot create buckets."""

    def create_bucket(self, bucket: str) -> None:
        self.gateway.request("PUT", bucket).expect(200, "creating a bucket")


class DuckDb(Obstore):
    """Cannot delete either, and never completes the upload of an empty file."""

    def put(self, name: str, path: pathlib.Path) -> None:
        if path.stat().st_size:
            super().put(name, path)
        else:
            self.gateway.request("PUT", name).expect(200, "an empty put")

    def delete(self, name: str) -> None:
        self.gateway.delete(name)

    def delete_tree(self, bucket: str) -> None:
        for key in self.names(bucket):
            self.delete(f"{bucket}/{key}")

    def use_more(self, bucket: str, large: str) -> None:
        super().use_more(bucket, large)
        self.delete(f"{bucket}/table.parquet")


Factory = Callable[[Cluster, str], Tool]


def in_python(requirements: str, library: str, kind: type[Library] = Library) -> Factory:
    return lambda cluster, node: kind(
        cluster, node, [python_programs(requirements) / "python", SOURCES / "libraries.py", library])


def in_javascript(library: str) -> Factory:
    return lambda cluster, node: Library(cluster, node, [*javascript(), library])


TOOLS: dict[str, Factory] = {
    "aws": Aws,
    "boto3": in_python("boto3", "boto3"),
    "boto3-1.26": in_python("boto3-1.26", "boto3"),
    "rclone": Rclone,
    "s3cmd": S3cmd,
    "s5cmd": S5cmd,
    "minio": in_python("others", "minio"),
    "pyarrow": in_python("others", "pyarrow"),
    "obstore": in_python("others", "obstore", Obstore),
    "s3fs": in_python("others", "s3fs"),
    "duckdb": in_python("others", "duckdb", DuckDb),
    "aws-js": in_javascript("aws"),
    "minio-js": in_javascript("minio"),
    "synod": Synod,
}


@contextlib.contextmanager
def tool(name: str, cluster: Cluster, node: str) -> Iterator[Tool]:
    with contextlib.closing(TOOLS[name](cluster, node)) as opened:
        yield opened

"""The Hadoop shell and Python's `hdfs` on the files that S3 sees, and the first use of `synod dev`."""

import pathlib
import re
import subprocess
from typing import Any

import pytest

from tests.files.clients import expect_same
from tests.hadoop.java import BUILD, SOURCES, Hadoop, hadoop
from tests.hadoop.webhdfs import WebHdfs, webhdfs
from tests.harness.checks import Failed, eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.installs import python_module
from tests.harness.processes import free_ports
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, PART_BYTES_MIN, Content

# The sizes lie around the limits of inline objects and chunks. HDFS allows no colon.
SIZES = {
    "empty": 0, "directory/one byte": 1, "directory/deep/er/a+b = c.txt": 4 * KIB, "directory.txt": 10,
    "100% sure %20 %2F.txt": 4 * KIB + 1, "Grüße/größer 値.txt": 64 * KIB, "year=2026/a;b=c&d#e (1)!,@$~'.txt": MIB + 1,
    "chunk and a byte": 4 * MIB + 1,
}
CONTENTS = {name: Content(name, size) for name, size in SIZES.items()}
DIRECTORIES = {"directory", "directory/deep", "directory/deep/er", "Grüße", "year=2026"}
# S3 would not create these buckets.
TOP_LEVEL_NAMES = ("Data", "my_data", "a", "_tmp.1")
# The columns of `-ls`.
MODE, OWNER, GROUP, SIZE, PATH, COLUMNS = 0, 2, 3, 4, 7, 8


def create_tree(directory: pathlib.Path) -> pathlib.Path:
    tree = directory / "tree"
    for name, content in CONTENTS.items():
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        (tree / name).write_bytes(content.whole())
    return tree


def expect_tree_in_s3(cluster: Cluster, prefix: str) -> None:
    gateway = cluster.gateway("n3")
    keys = {key for key in gateway.names(BUCKET, f"{prefix}/") if not key.endswith("/")}
    expect(keys == {f"{prefix}/{name}" for name in CONTENTS}, f"S3 lists {keys}")
    for name, content in CONTENTS.items():
        gateway.expect_content(f"{BUCKET}/{prefix}/{name}", content)


def expect_tree_in_shell(client: Hadoop, path: str, tree: pathlib.Path, copy: pathlib.Path) -> None:
    rows = client.rows("-ls", "-R", path, columns=COLUMNS)
    listed = {row[PATH].removeprefix(f"{path}/"): (row[MODE][0], int(row[SIZE])) for row in rows}
    wanted = {**{name: ("-", size) for name, size in SIZES.items()}, **dict.fromkeys(DIRECTORIES, ("d", 0))}
    expect(listed == wanted and len(rows) == len(wanted), f"-ls -R prints {rows}")
    names = [row[PATH] for row in client.rows("-ls", path, columns=COLUMNS)]
    expect(names == sorted(f"{path}/{name}" for name in wanted if "/" not in name), f"-ls prints {names}")
    total = str(sum(SIZES.values()))
    used, counted = client.rows("-du", "-s", path, columns=3), client.rows("-count", path, columns=4)
    expect([row[0] for row in used] == [total], f"-du prints {used}")
    expect(counted == [[str(len(DIRECTORIES) + 1), str(len(SIZES)), total, path]], f"-count prints {counted}")
    for name, content in CONTENTS.items():
        expect(client.shell("-cat", f"{path}/{name}") == content.whole(), f"-cat prints other bytes for {name}")
    client.shell("-get", path, copy)
    expect_same(tree, copy)


def check_trees(client: Hadoop, cluster: Cluster) -> None:
    """S3 reads what the shell has written, and the reverse."""
    tree, top = create_tree(cluster.directory), f"/{BUCKET}"
    client.shell("-put", tree.as_uri(), f"{top}/put")
    expect_tree_in_s3(cluster, "put")
    client.shell("-mv", f"{top}/put", f"{top}/a+b; c=ü")
    expect_tree_in_s3(cluster, "a+b; c=ü")
    expect_tree_in_shell(client, f"{top}/a+b; c=ü", tree, cluster.directory / "moved")
    for name, content in CONTENTS.items():
        cluster.gateway("n2").store(f"{BUCKET}/s3/{name}", content)
    expect_tree_in_shell(client, f"{top}/s3", tree, cluster.directory / "from-s3")
    parts = Content("parts", PART_BYTES_MIN + MIB)
    cluster.gateway("n2").put_in_parts(f"{BUCKET}/parts", parts).expect(200, "an upload in parts")
    expect(client.shell("-cat", f"{top}/parts") == parts.whole(), "-cat prints other bytes for an upload in parts")
    expect(client.shell("-tail", f"{top}/parts") == parts.whole()[-KIB:], "-tail prints other bytes")
    client.shell("-rm", "-r", f"{top}/*")
    expect(not cluster.gateway("n3").names(BUCKET), f"-rm -r leaves {cluster.gateway('n3').names(BUCKET)}")


def check_changes(client: Hadoop, cluster: Cluster, file: pathlib.Path) -> None:
    def listed(path: str) -> list[str]:
        return client.rows("-ls", "-d", path, columns=COLUMNS)[0]

    client.shell("-mkdir", "-p", "/work/a/b")
    client.shell("-touchz", "/work/a/b/file")
    expect(listed("/work/a/b/file")[SIZE] == "0", "-touchz creates no empty file")
    client.shell("-put", "-f", file, "/work/a/b/file")
    client.shell("-cp", "/work/a/b/file", "/work/copy")
    client.shell("-appendToFile", file, file, "/work/appended")
    client.shell("-appendToFile", file, "/work/appended")
    expect(client.shell("-cat", "/work/appended") == 3 * file.read_bytes(), "-appendToFile leaves other bytes")
    client.shell("-chmod", "-R", "750", "/work/a")
    client.shell("-chown", "-R", "ann:staff", "/work/a")
    client.shell("-touch", "-m", "-t", "20200615:120000", "/work/a/b/file")
    client.shell("-mv", "/work/a", "/work/c")
    for path, mode in (("/work/c", "drwxr-x---"), ("/work/c/b/file", "-rwxr-x---")):
        row = listed(path)
        expect((row[MODE], row[OWNER], row[GROUP]) == (mode, "ann", "staff"), f"-ls prints {row}")
    expect(client.shell("-stat", "%y", "/work/c/b/file").startswith(b"2020-06-1"), "a rename loses the time of -touch")
    client.shell("-mv", "/work/c/b/file", "/work")
    client.shell("-rmdir", "/work/c/b")
    client.shell("-test", "-d", "/work/c")
    for name in TOP_LEVEL_NAMES:
        client.shell("-mkdir", f"/{name}")
        client.shell("-put", file, f"/{name}/")
    for path in ("/work/file", "/work/copy", *(f"/{name}/{file.name}" for name in TOP_LEVEL_NAMES)):
        found = cluster.gateway("n3").request("GET", path[1:]).expect(200, f"a get of {path}")
        expect(found.body == file.read_bytes(), f"S3 has other bytes for {path}")
    client.shell("-rm", "-r", *(f"/{name}" for name in TOP_LEVEL_NAMES[1:]))
    names = [row[PATH] for row in client.rows("-ls", "/", columns=COLUMNS)]
    expect(names == [f"/{TOP_LEVEL_NAMES[0]}", f"/{BUCKET}", "/work"], f"-ls / prints {names}")


def check_messages(client: Hadoop, web: WebHdfs, file: pathlib.Path) -> None:
    """The shell prints the reason, and nothing changes."""
    before = web.tree("/")
    for reason, *words in (
        ("No such file or directory", "-ls", "/work/absent"),
        ("No such file or directory", "-cat", "/absent/file"),
        ("No such file or directory", "-mv", "/work/file", "/work/absent/file"),
        ("File exists", "-put", str(file), "/work/file"),
        ("File exists", "-mv", "/work/copy", "/work/file"),
        ("Is a directory", "-cat", "/work/c"),
        ("Is a directory", "-rm", "/work/c"),
        ("Directory is not empty", "-rmdir", "/work"),
        ("not a directory", "-mkdir", "-p", "/work/file/below"),
        ("TRUNCATE", "-truncate", "1", "/work/file"),
        ("GETFILECHECKSUM", "-checksum", "/work/file"),
        ("letters, digits", "-mkdir", "/two words"),
        ("directory", "-put", str(file), "/file"),
    ):
        client.expect_refused(reason, *words)
    expect(web.tree("/") == before, f"refused commands leave {web.tree('/')}")


def test_shell(run: Run) -> None:
    """The commands of the Hadoop shell, awkward names, the same bytes as through S3, and messages for bad input."""
    with run.cluster(ports=("s3", "webhdfs")) as cluster, hadoop(cluster.directory) as client:
        web, file = webhdfs(cluster, "n1"), cluster.directory / "file"
        file.write_bytes(Content("file", 10 * KIB).whole())
        client = client.at(web.url())
        check_trees(client, cluster)
        check_changes(client, cluster, file)
        check_messages(client, web, file)
        cluster.expect_clean()


def library(name: str) -> Any:
    return python_module(BUILD / "python", SOURCES / "requirements.txt", name)


def python_session() -> Any:
    """Ignores the user's proxies and CAs."""
    session = library("requests").Session()
    session.trust_env = False
    return session


@pytest.mark.smoke
def test_python(run: Run) -> None:
    """Python's `hdfs` uploads, lists, reads, renames and deletes a tree, and goes on at the next node."""
    hdfs, top = library("hdfs"), f"/{BUCKET}"
    with run.cluster(ports=("s3", "webhdfs")) as cluster:
        urls = ";".join(webhdfs(cluster, it).http_url() for it in cluster.members)
        client, tree = hdfs.InsecureClient(urls, user="ann", session=python_session()), create_tree(cluster.directory)
        client.upload(f"{top}/put", str(tree), n_threads=4)
        client.rename(f"{top}/put", f"{top}/a+b c")
        expect_tree_in_s3(cluster, "a+b c")
        walked = {f"{path}/{name}" for path, _, names in client.walk(f"{top}/a+b c") for name in names}
        expect(walked == {f"{top}/a+b c/{name}" for name in CONTENTS}, f"walk finds {walked}")
        expect(client.content(top)["length"] == sum(SIZES.values()), f"content returns {client.content(top)}")
        client.download(f"{top}/a+b c", str(cluster.directory / "back"))
        expect_same(tree, cluster.directory / "back")
        client.write("relative", b"first")
        client.write("relative", (it for it in (b"01234", b"56789")), overwrite=True, permission="600")
        status = client.status("/user/ann/relative")
        expect((status["owner"], status["permission"], status["length"]) == ("ann", "600", 10), f"status is {status}")
        try:
            client.write("relative", b"refused")
            raise Failed("write replaces a file without `overwrite`")
        except hdfs.HdfsError as error:
            expect(error.exception == "FileAlreadyExistsException", f"write onto a file raises {error!r}")
        cluster.kill("n1")
        eventually(lambda: webhdfs(cluster, "n2").change("MKDIRS", "/user/elected"))
        with client.read("relative", offset=3, length=4) as reader:
            expect(reader.read() == b"3456", "read returns another range")
        expect(client.delete(f"{top}/a+b c", recursive=True), "delete returns false")
        expect(client.list(top) == [] and client.status(f"{top}/a+b c", strict=False) is None, "delete leaves names")


def test_dev(run: Run) -> None:
    """The address that `synod dev` prints is all that the shell needs, as soon as it is printed."""
    log, file = run.directory / "dev.log", run.directory / "visits.csv"
    file.write_bytes(Content("dev", MIB).whole())

    def printed_url() -> str:
        found = re.findall(r"(webhdfs://[\w.]+:\d+)\D", log.read_text())
        expect(bool(found), f"`synod dev` prints no webhdfs://: {log.read_text()}")
        return str(found[0])

    command = [run.synod, "dev", f"--consensus={run.consensus}", f"--base-port={free_ports(1)[0] % 5000 + 10000}"]
    with hadoop(run.directory) as client, open(log, "wb") as output:
        # The JVM has started before the nodes do.
        client.shell("-ls", file)
        with subprocess.Popen(command, cwd=run.directory, stdout=output, stderr=output) as nodes:
            try:
                url = eventually(printed_url)
                client.shell("-mkdir", f"{url}/logs")
                client.shell("-put", file, f"{url}/logs/")
                expect(client.shell("-cat", f"{url}/logs/{file.name}") == file.read_bytes(), "-cat prints other bytes")
            finally:
                nodes.terminate()

"""A directory is renamed completely or not at all, and a client may repeat a rename whose node has died."""

import concurrent.futures
import time

from tests.hadoop.java import SERVICE, failover, hadoop
from tests.hadoop.relay import killing
from tests.hadoop.webhdfs import exception_of, webhdfs
from tests.harness.checks import eventually, expect, in_parallel
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, Content

NAMES_MAX = 10_000
WRITERS = 16
# Exit codes of a command whose node is killed.
UNAVAILABLE, UNKNOWN = 3, 4
# Has a chunk; the other files are empty.
FIRST, CONTENT = "00000", Content("first", 100 * KIB)


class Directory:
    """The only directory of the bucket."""

    def __init__(self, cluster: Cluster, count: int) -> None:
        self.cluster, self.name, self.files = cluster, "first", [f"{number:05}" for number in range(count)]
        webhdfs(cluster, "n1").change("MKDIRS", self.path())
        in_parallel(self.store, self.files, WRITERS)

    def path(self) -> str:
        return f"/{BUCKET}/{self.name}"

    def store(self, file: str) -> None:
        self.cluster.gateway("n1").store(f"{BUCKET}/{self.name}/{file}", CONTENT if file == FIRST else Content("", 0))

    def rename_by_webhdfs(self, node: str, name: str) -> bool:
        """Returns whether the rename was acknowledged."""
        response = webhdfs(self.cluster, node).request("RENAME", self.path(), destination=f"/{BUCKET}/{name}")
        expect(b"false" not in response.body or response.status != 200, f"RENAME of {self.path()} returns false")
        return response.status == 200

    def rename_by_command(self, node: str, name: str) -> bool:
        words = ("files", "mv", "--recursive", f"{BUCKET}/{self.name}", f"{BUCKET}/{name}")
        ended = self.cluster.attempt(*words, at=node, user=None)
        expect(ended.returncode in (0, UNAVAILABLE, UNKNOWN), f"`synod files mv`: {ended.returncode}, {ended.stderr}")
        return ended.returncode == 0

    def find(self, node: str) -> str:
        """One listing is of one moment, at which a half-done rename would show both names."""
        names = list(eventually(lambda: webhdfs(self.cluster, node).children(f"/{BUCKET}")))
        expect(len(names) == 1, f"{node} has the directories {names}")
        return names[0]

    def expect_whole(self, node: str) -> None:
        keys = [key for key in self.cluster.gateway(node).names(BUCKET) if key != f"{self.name}/"]
        expect(keys == [f"{self.name}/{it}" for it in self.files], f"{node} has {len(keys)} files: {keys[:3]} ...")
        webhdfs(self.cluster, node).expect_content(f"{self.path()}/{FIRST}", CONTENT)


def rename_under_kill(run: Run, directory: Directory, number: int, seconds: float) -> str:
    """Kills a node within `seconds`. Returns the outcome."""
    cluster, name = directory.cluster, f"round-{number}"
    rename = directory.rename_by_command if number % 2 else directory.rename_by_webhdfs
    victim, witness, _ = run.chance.sample(cluster.members, 3)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        renaming = pool.submit(rename, run.chance.choice([victim, victim, witness]), name)
        # Early moments are more likely: most of a rename's time passes after its entry is committed.
        time.sleep(seconds * run.chance.random() ** 4)
        cluster.kill(victim)
        while not renaming.done():
            directory.find(witness)
    cluster.start(victim)
    # Once every node has written, no entry of the rename is under way.
    for node in cluster.members:
        eventually(lambda: webhdfs(cluster, node).change("MKDIRS", f"/written/{number}/{node}"))
    found = directory.find(victim)
    expect(found == name or (found == directory.name and not renaming.result()), f"{name} is called {found}")
    directory.name = found
    for node in (victim, witness):
        directory.expect_whole(node)
    return "acknowledged" if renaming.result() else "done without a response" if found == name else "not done"


def test_renames(run: Run) -> None:
    """A directory of 10,000 names is renamed 20 times while nodes are killed: completely or not at all."""
    with run.cluster(ports=("s3", "webhdfs")) as cluster:
        directory, seconds = Directory(cluster, min(NAMES_MAX, run.scaled(NAMES_MAX))), []
        for rename in (directory.rename_by_webhdfs, directory.rename_by_command):
            began = time.monotonic()
            expect(rename("n2", rename.__name__), f"{rename.__name__} fails without any fault")
            seconds.append(time.monotonic() - began)
            directory.name = rename.__name__
        run.say(f"{len(directory.files)} names: {seconds[0]:.2f} s by WebHDFS, {seconds[1]:.2f} s by `synod files mv`")
        outcomes = [rename_under_kill(run, directory, it, seconds[it % 2]) for it in range(run.scaled(20, least=4))]
        run.say(", ".join(f"{outcomes.count(it)} {it}" for it in sorted(set(outcomes))))
        cluster.expect_clean()


def test_limit(run: Run) -> None:
    """A directory of 10,001 names is listed, counted and deleted, but not renamed; one of 10,000 is."""
    with run.cluster(ports=("s3", "webhdfs")) as cluster, hadoop(cluster.directory) as client:
        directory, web = Directory(cluster, NAMES_MAX + 1), webhdfs(cluster, "n2")
        client, path = client.at(web.url()), directory.path()
        refused = web.request("RENAME", path, destination=f"/{BUCKET}/second")
        expect(refused.status == 403 and exception_of(refused) is not None, f"RENAME of too many names: {refused}")
        client.expect_refused(f"at most {NAMES_MAX}", "-mv", path, f"/{BUCKET}/second")
        cluster.is_refused("files", "mv", "--recursive", path[1:], f"{BUCKET}/second", user=None)
        directory.expect_whole("n3")
        # `-ls -R` reads pages, and `-ls` one listing.
        for flags in ((), ("-R",)):
            listed = [row[-1] for row in client.rows("-ls", *flags, path, columns=8)]
            expect(listed == [f"{path}/{it}" for it in directory.files], f"-ls {flags} prints {len(listed)} names")
        counted = client.rows("-count", path, columns=4)
        expect(counted == [["1", str(NAMES_MAX + 1), str(CONTENT.size), path]], f"-count prints {counted}")
        web.change("DELETE", f"{path}/{directory.files.pop()}")
        client.shell("-mv", path, f"/{BUCKET}/second")
        directory.name = "second"
        directory.expect_whole("n3")
        directory.store("one more")
        client.shell("-rm", "-r", directory.path())
        expect(not cluster.gateway("n3").names(BUCKET), "-rm -r leaves files")


def test_repeats(run: Run) -> None:
    """A node dies before it responds to a rename or a deletion. The shell repeats it at the next node, and succeeds."""
    steps: tuple[tuple[str, tuple[str, ...], list[str]], ...] = (
        ("RENAME", ("-mv", "/r/d/file", "/r/d/moved"), ["/r/d", "/r/d/moved", "/r/into"]),
        ("RENAME", ("-mv", "/r/d", "/r/e"), ["/r/e", "/r/e/moved", "/r/into"]),
        ("RENAME", ("-mv", "/r/e", "/r/into"), ["/r/into", "/r/into/e", "/r/into/e/moved"]),
        ("DELETE", ("-rm", "/r/into/e/moved"), ["/r/into", "/r/into/e"]),
        ("DELETE", ("-rm", "-r", "/r/into"), []),
    )
    with run.cluster(ports=("s3", "webhdfs")) as cluster, hadoop(cluster.directory) as client:
        web, other = webhdfs(cluster, "n1"), webhdfs(cluster, "n2")
        web.store("/r/d/first", CONTENT)
        web.change("MKDIRS", "/r/into")
        web.change("RENAME", "/r/d/first", destination="/r/d/file")
        # Of two clients that race for one rename, only one may win.
        expect(other.call("RENAME", "/r/d/first", destination="/r/d/file") == {"boolean": False},
               "a second rename returns true although no node has died")
        for op, words, wanted in steps:
            with killing(cluster, run.chance.choice(cluster.members), rf"\w+ \S*op={op}") as addresses:
                client.configured(failover(addresses)).at(SERVICE).shell(*words)
            expect(sorted(web.tree("/r")) == wanted, f"after {words}, there are {sorted(web.tree('/r'))}")

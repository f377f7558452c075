"""The same requests go to a real HDFS and to Synod. `DIFFERENCES` lists where their responses may differ."""

import collections
import dataclasses
import json
import random
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.hadoop.hdfs import real_hdfs
from tests.hadoop.webhdfs import METHODS, Status, WebHdfs, exception_of, webhdfs
from tests.harness.checks import expect
from tests.harness.processes import SHORT_LIVED_JVM
from tests.harness.run import Run
from tests.harness.s3 import Fields, Response

pytestmark = pytest.mark.never_repeated

BUCKET, TOP = "/t", "/t/top"
# Before each scripted request. `no` and `new` are absent.
DIRECTORIES = ("empty", "d/sub", "has-d/d", "has-f/f")
FILES = ("f", "g", "d/x", "d.x", "full/f", "full/empty")
# Of a status. The others are times, ids and the layout of blocks.
COMPARED = ("pathSuffix", "type", "length", "permission", "owner")
READS = ("OPEN", "GETFILESTATUS", "GETFILELINKSTATUS", "LISTSTATUS", "LISTSTATUS_BATCH", "GETCONTENTSUMMARY",
         "GETQUOTAUSAGE", "GETACLSTATUS", "GETFILEBLOCKLOCATIONS", "GET_BLOCK_LOCATIONS")
RENAME_OPTIONS: tuple[Fields, ...] = ({}, {"renameoptions": "NONE"}, {"renameoptions": "OVERWRITE"})
# In HDFS, an implied directory has its parent's permission, and 300. With these, that is Synod's 755.
PERMISSIONS = ("455", "555", "655")
SHOWN_MAX = 40

# The status, and the exception's name or what is compared of the body.
Answer = tuple[int, Any]


@dataclasses.dataclass(frozen=True)
class Request:
    op: str
    path: str
    parameters: Fields = dataclasses.field(default_factory=dict)
    body: bytes = dataclasses.field(default=b"written", repr=False)

    def send(self, web: WebHdfs) -> Answer:
        return answer(self.op, web.request(self.op, self.path, [self.body], **self.parameters))


@dataclasses.dataclass(frozen=True)
class Difference:
    reason: str
    # Gets the request, the answer of HDFS, and that of Synod.
    applies: Callable[[Request, Answer, Answer], bool]
    # Whether Synod may change its tree in another way than HDFS.
    changes_tree: bool = False
    is_for_absent_paths: bool = False


UNSUPPORTED = (400, "UnsupportedOperationException")
BELOW_FILE = (403, "ParentNotDirectoryException")
FALSE = (200, {"boolean": False})
ABSENT = ((404, "FileNotFoundException"), FALSE)
DIFFERENCES = (
    Difference("files are not truncated, and have none of HDFS's checksums",
               lambda it, _, ours: it.op in ("TRUNCATE", "GETFILECHECKSUM") and ours == UNSUPPORTED),
    Difference("a top-level name is a bucket, so it is no file",
               lambda it, _, ours: it.op == "CREATE" and it.path == "/new" and ours[0] in (400, 403)),
    Difference("a bucket's name has only letters, digits, `.`, `-` and `_`",
               lambda it, _, ours: it.path == "/two words" and ours[0] in (400, 403)),
    Difference("a path below a file is absent, where HDFS denies access",
               lambda _, theirs, ours: theirs == (403, "AccessControlException") and ours in ABSENT,
               is_for_absent_paths=True),
    Difference("a rename looks at its source before its destination",
               lambda it, theirs, ours: it.op == "RENAME" and theirs == BELOW_FILE and ours in ABSENT,
               is_for_absent_paths=True),
    Difference("a rename of a file below itself is refused like that of a directory",
               lambda it, theirs, ours: theirs == BELOW_FILE
               and it.parameters.get("destination", "").startswith(f"{it.path}/")
               and ours in (FALSE, (403, "IOException"))),
    Difference("a name may contain `:`, as in S3",
               lambda it, _, ours: ":" in it.path + it.parameters.get("destination", "") and ours[0] < 300,
               changes_tree=True),
    Difference("a bucket stores no attributes, and has the permission 777",
               lambda it, theirs, ours: theirs == ours
               and it in (Request("MKDIRS", "/new"), Request("RENAME", TOP, {"destination": "/"})),
               changes_tree=True),
    Difference("CREATE keeps a sticky bit",
               lambda it, theirs, ours: it == Request("CREATE", f"{TOP}/new", {"permission": "1777"})
               and theirs == ours,
               changes_tree=True),
    Difference("`/` has no quota, where HDFS reports the largest number",
               lambda it, theirs, ours: it in (Request("GETCONTENTSUMMARY", "/"), Request("GETQUOTAUSAGE", "/"))
               and ours == (200, [*theirs[1][:-1], -1])),
    Difference("an implied directory has the permission 755, whatever its child or its parent has",
               lambda it, theirs, ours: it == Request("MKDIRS", f"{TOP}/no/new", {"permission": "700"})
               and theirs == ours,
               changes_tree=True),
)


def essence(status: Status) -> list[Any]:
    return [status[it] for it in COMPARED]


def answer(op: str, response: Response) -> Answer:
    if response.status >= 400:
        return response.status, exception_of(response)
    if op == "OPEN" or not response.body:
        return response.status, response.body
    match json.loads(response.body):
        case {"FileStatus": status}:
            found: Any = essence(status)
        case {"FileStatuses": listed} | {"DirectoryListing": {"partialListing": {"FileStatuses": listed}}}:
            found = [essence(it) for it in listed["FileStatus"]]
        case {"ContentSummary": summary}:
            found = [summary[it] for it in ("directoryCount", "fileCount", "length", "quota")]
        case {"QuotaUsage": usage}:
            found = [usage[it] for it in ("fileAndDirectoryCount", "quota")]
        case {"BlockLocations": {"BlockLocation": blocks}}:
            found = [(it["offset"], it["length"]) for it in blocks]
        case {"LocatedBlocks": blocks}:
            found = [blocks["fileLength"], len(blocks["locatedBlocks"])]
        case {"AclStatus": acl}:
            found = [acl[it] for it in ("entries", "owner", "permission", "stickyBit")]
        case {"FsServerDefaults": fields} | {"FsStatus": fields}:
            found = sorted(fields)
        case found:
            pass
    return response.status, found


def below_top(name: str) -> str:
    return name if name.startswith("/") else f"{TOP}/{name}"


def scripted() -> Iterator[Request]:
    def each(op: str, names: str, *choices: str) -> Iterator[Request]:
        """A choice is a query."""
        for name in names.split():
            for choice in choices or [""]:
                yield Request(op, below_top(name), dict(it.split("=") for it in choice.split("&") if it))

    for source, targets in {
        "f": "new g empty d f full has-f no/new g/new g/no/new f/new", "no": "new no g g/new",
        "f/x": "new", "d/x": "d", "d": "new g empty full has-d d d/sub d/new no/new", "empty": "full",
        "d/sub": "d", "/": "new", TOP: "/", BUCKET: "/ /new",
    }.items():
        for target in targets.split():
            for options in RENAME_OPTIONS:
                yield Request("RENAME", below_top(source), {"destination": below_top(target), **options})
    yield from each("RENAME", "f", "", "destination=relative", "destination=/t/new/", "destination=/t/a:b",
                    "destination=/t/a b+c%20;ü", "destination=/t/new&renameoptions=WRONG")
    yield from each("DELETE", "/ /t d empty f no f/x d/x", "", "recursive=true")
    yield from each("DELETE", "d", "recursive=True", "recursive=maybe")
    for op in ("MKDIRS", "CREATE"):
        yield from each(op, "/ /new d f f/x f/x/y no/new new/ a:b d//new ./new ../new a+b a;b=c a%20b")
        yield from each(op, "new", "permission=700", "permission=1777", "permission=999", "permission=2000")
    yield Request("MKDIRS", "/two words")
    yield from each("MKDIRS", "d no/new", "permission=700")
    yield from each("CREATE", "empty d f new", "overwrite=true", "createflag=CREATE,OVERWRITE")
    yield from each("CREATE", "no/new d/new", "createflag=CREATE&createparent=false")
    yield from each("CREATE", "new", "overwrite=maybe", "replication=0", "replication=x", "blocksize=x")
    yield from each("OPEN", "f", "offset=3&length=2", "offset=9", "offset=10", "offset=11", "offset=-1", "offset=x",
                    "offset=", "length=0", "length=-1", "length=99")
    for op in READS:
        yield from each(op, "/ /t f f/ d empty no f/x /no")
    yield from each("LISTSTATUS_BATCH", TOP, "startafter=d", "startafter=d.x", "startafter=e", "startafter=z")
    yield from each("GETFILEBLOCKLOCATIONS", "f", "offset=3&length=2", "offset=10")
    for op, query in (("SETPERMISSION", "permission=1750"), ("SETOWNER", "owner=ann"), ("CHECKACCESS", "fsaction=rw-"),
                      ("SETTIMES", "modificationtime=5"), ("SETREPLICATION", "replication=1")):
        yield from each(op, "f d full no f/x", query)
    for op in ("SETOWNER", "SETPERMISSION", "GETSERVERDEFAULTS", "GETSTATUS", "GETTRASHROOT", "GETHOMEDIRECTORY",
               "GETDELEGATIONTOKEN", "GETFILECHECKSUM", "APPEND", "getfilestatus", "mkdirs", "UNKNOWN", ""):
        yield from each(op, "f")
    for target, sources in (("f", "g"), ("f", "d.x g"), ("f", "f"), ("f", "g g"), ("f", "g no"), ("f", "d"),
                            ("f", "d/x"), ("no", "g"), ("d", "g"), ("no/new", "g")):
        yield Request("CONCAT", below_top(target), {"sources": ",".join(map(below_top, sources.split()))})
    yield from each("TRUNCATE", "f", "newlength=0")


def random_request(chance: random.Random) -> Request:
    """Has few names, so that requests meet. As keys, `a.b` and `a b` come before `a/`; as names, after `a`."""
    def path() -> str:
        return "/".join([TOP, *chance.choices(("a", "a.b", "a b"), k=chance.choice((1, 1, 2, 2, 3)))])

    flag = chance.choice(("true", "false"))
    rename = Request("RENAME", path(), {"destination": path(), **chance.choice(RENAME_OPTIONS)})
    return chance.choice((
        rename, rename, rename, Request("MKDIRS", path()), Request("DELETE", path(), {"recursive": flag}),
        Request("CREATE", path(), {"overwrite": flag}, chance.randbytes(chance.randrange(6000))),
        Request("SETPERMISSION", path(), {"permission": chance.choice(PERMISSIONS)}),
        Request(chance.choice(READS), path()), Request("OPEN", path()),
    ))


def tree_of(web: WebHdfs) -> dict[str, list[Any]]:
    return {path: essence(status)[1:] for path, status in web.tree("/").items()}


class Comparison:
    """Both systems, which have the same tree between requests."""

    def __init__(self, hdfs: WebHdfs, synod: WebHdfs) -> None:
        self.hdfs, self.synod = hdfs, synod
        self.tree: dict[str, list[Any]] = {}
        self.faults: list[str] = []
        self.seen: collections.Counter[Difference] = collections.Counter()
        self.requests = 0

    def reset(self, directories: tuple[str, ...], files: tuple[str, ...]) -> None:
        for web in (self.hdfs, self.synod):
            for name in web.children("/"):
                web.change("DELETE", f"/{name}", recursive="true")
            web.change("MKDIRS", BUCKET, permission="777")
            web.change("MKDIRS", TOP)
            for name in directories:
                web.change("MKDIRS", below_top(name))
            for number, name in enumerate(files):
                web.request("CREATE", below_top(name), [bytes(range(10 + number))]).expect(201, f"CREATE of {name}")
        self.tree = tree_of(self.hdfs)

    def compare(self, request: Request) -> bool:
        """Returns whether the trees are still the same."""
        self.requests += 1
        before, theirs, ours = self.tree, request.send(self.hdfs), request.send(self.synod)
        tree = self.tree
        if request.op in METHODS:
            self.tree, tree = tree_of(self.hdfs), tree_of(self.synod)
        differing = {path: (self.tree.get(path), tree.get(path)) for path in {*self.tree, *tree}
                     if self.tree.get(path) != tree.get(path)}
        if theirs == ours and not differing:
            return True
        known = next((it for it in DIFFERENCES if it.applies(request, theirs, ours)
                      and not (it.is_for_absent_paths and request.path in before)), None)
        if known and (known.changes_tree or tree == before):
            self.seen[known] += 1
        else:
            self.faults.append(f"{request}: HDFS {theirs!s:.300}, Synod {ours!s:.300}; trees: {differing}")
        return not differing


def test_differential(run: Run) -> None:
    """Scripted and random requests get the responses of a real HDFS, and leave the same tree.

    There are 3,000 random ones. Status, exception and result are compared.
    """
    with (real_hdfs(run.directory / "hdfs", 1, SHORT_LIVED_JVM) as hdfs,
          run.cluster(size=1, ports=("s3", "webhdfs")) as cluster):
        both = Comparison(hdfs.web, dataclasses.replace(webhdfs(cluster, "n1"), login=hdfs.web.login))
        both.reset(DIRECTORIES, FILES)
        first = both.tree
        for request in scripted():
            if not both.compare(request) or both.tree != first:
                both.reset(DIRECTORIES, FILES)
        both.reset((), ())
        for _ in range(run.scaled(3000)):
            if not both.compare(random_request(run.chance)):
                both.reset((), ())
    run.say(f"{both.requests} requests, of which {both.seen.total()} differ on purpose")
    faults = both.faults + [f"no longer a difference: {it.reason}" for it in DIFFERENCES if it not in both.seen]
    expect(not faults, "\n    ".join([f"{len(faults)} differences", *faults[:SHOWN_MAX]]))

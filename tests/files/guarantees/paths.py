"""The paths on which users reach objects. Each makes one random request, and says what it has asked for."""

import dataclasses
import datetime
import hashlib
import http.client
import time
import urllib.parse
from collections.abc import Callable

from tests.files.buckets import BYPASS, ENCRYPTED, post
from tests.files.guarantees.model import Request, Stored, bucket_of, key_of
from tests.files.guarantees.world import World, refusal_of
from tests.harness.checks import TIMEOUT_SECONDS, expect
from tests.harness.cluster import CLIENT_PORT, DAY_SECONDS, ROOT_USER
from tests.harness.s3 import Exchange, Response

Run = Callable[[World, Request], None]


@dataclasses.dataclass(frozen=True)
class Path:
    run: Run
    weight: float
    # The calls of `synod-files-server` that it takes, as `CRATE:METHOD`.
    calls: tuple[str, ...]
    needs_engine: bool


PATHS: dict[str, Path] = {}


def path(weight: float, crate: str = "", methods: str = "") -> Callable[[Run], Run]:
    def register(run: Run) -> Run:
        PATHS[run.__name__] = Path(run, weight, tuple(f"{crate}:{it}" for it in methods.split()), crate == "compute")
        return run

    return register


def timestamp(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def any_retention(world: World) -> tuple[str, str]:
    until = world.now() + world.chance.choice((2.5, 9.5, 30.5)) * DAY_SECONDS
    return world.chance.choice(("GOVERNANCE", "GOVERNANCE", "COMPLIANCE")), timestamp(until)


def any_properties(world: World, request: Request, name: str) -> dict[str, str]:
    headers = dict(ENCRYPTED) if world.chance.random() < 0.25 else {}
    settings = world.state.settings[bucket_of(name)]
    if world.chance.random() < (0.03 if settings.blocks_public else 0.4):
        request.may_publish = True
        headers["x-amz-acl"] = "public-read"
    if settings.has_lock and world.chance.random() < 0.4:
        request.mode, until = any_retention(world)
        headers |= {"x-amz-object-lock-mode": request.mode, "x-amz-object-lock-retain-until-date": until}
    return headers


def writing(world: World, request: Request) -> tuple[str, bytes]:
    name, content = world.any_name(), world.any_content()
    request.results[name] = content
    return name, content


def copying(request: Request, source: Stored, target: str) -> None:
    request.reads.append(source)
    request.sources[target] = source
    request.results[target] = source.content


def renaming(world: World, request: Request) -> tuple[str, str]:
    """Chooses names that the request does not have yet."""
    source = world.chance.choice([it for it in world.state.files() if it.name not in request.results])
    request.results[source.name] = None
    target = next(name for name in iter(world.any_name, None) if name not in request.results)
    copying(request, source, target)
    return source.name, target


def directory_of(version: Stored) -> str:
    return version.name.rpartition("/")[0] + "/"


def renaming_directory(world: World, request: Request) -> tuple[str, str]:
    source, target = directory_of(world.any_file()), world.emptiest_directory()
    request.is_valid = False
    for file in world.state.files(source):
        request.results[file.name] = None
        copying(request, file, target + file.name.removeprefix(source))
    return source.rstrip("/"), target.rstrip("/")


def expect_bytes(request: Request, version: Stored, response: Response) -> None:
    request.reads = [version]
    request.refusal = refusal_of(response)
    expect(bool(request.refusal) or response.body == version.content, f"{version} has other bytes")


# S3

@path(14, "s3-server", "begin_put")
def put(world: World, request: Request) -> None:
    name, content = writing(world, request)
    request.refusal = refusal_of(world.s3(request.user, "PUT", name, content, any_properties(world, request, name)))


@path(2)
def form(world: World, request: Request) -> None:
    name, content = writing(world, request)
    response = post(world.bucket(name, request.user), {"key": key_of(name)}, content, world.stepped_days + 1, "")
    request.refusal = refusal_of(response)


@path(3, "s3-server", "open open_for")
def get(world: World, request: Request) -> None:
    version = world.chance.choice([it for it in world.state.versions() if it.content is not None])
    query = {} if version == world.state.current(version.name) else {"versionId": version.id}
    expect_bytes(request, version, world.s3(request.user, "GET", version.name, b"", None, **query))


@path(5, "s3-server", "begin_copy replace_headers")
def copy(world: World, request: Request) -> None:
    source = world.any_file()
    target = world.chance.choice((source.name, world.any_name(), world.any_name()))
    copying(request, source, target)
    headers = {"x-amz-copy-source": source.name, "x-amz-metadata-directive": "REPLACE"}
    headers |= any_properties(world, request, target)
    request.refusal = refusal_of(world.s3(request.user, "PUT", target, b"", headers))


def complete(world: World, request: Request, name: str, upload: str, content: bytes) -> None:
    """Aborts an upload that is refused, as clients do."""
    etag = hashlib.md5(content).hexdigest()
    gateway = world.bucket(name, request.user).gateway
    request.refusal = request.refusal or refusal_of(gateway.complete(name, upload, [etag]))
    if request.refusal:
        world.s3("root", "DELETE", name, uploadId=upload).expect(204, "an abort")


@path(4, "s3-server", "create_upload begin_part complete_upload_at_once abort_upload")
def multipart(world: World, request: Request) -> None:
    """Begins an upload, or ends it under the settings that hold by then."""
    if not world.upload:
        name = world.any_name()
        created = world.bucket(name, request.user).gateway.create_upload(name)
        request.refusal = refusal_of(created)
        world.upload = None if request.refusal else (name, created.texts("UploadId")[0], world.any_content())
        return
    name, upload, content = world.upload
    world.upload = None
    request.results[name] = content
    request.refusal = refusal_of(world.bucket(name, request.user).gateway.put_part(name, upload, 1, content))
    complete(world, request, name, upload, content)


@path(2, "s3-server", "begin_part_copy")
def copy_in_parts(world: World, request: Request) -> None:
    source, name = world.any_file(), world.any_name()
    copying(request, source, name)
    created = world.s3(request.user, "POST", name, b"", any_properties(world, request, name), uploads="")
    request.refusal = refusal_of(created)
    if not request.refusal:
        upload = created.texts("UploadId")[0]
        part = world.s3(request.user, "PUT", name, b"", {"x-amz-copy-source": source.name}, uploadId=upload,
                        partNumber="1")
        request.refusal = refusal_of(part)
        complete(world, request, name, upload, source.content or b"")


@path(5, "s3-server", "delete delete_many")
def delete(world: World, request: Request) -> None:
    name = world.any_name()
    request.results[name] = None
    listed = f"<Delete><Object><Key>{key_of(name)}</Key></Object></Delete>".encode()
    request.refusal = refusal_of(world.s3(request.user, "DELETE", name) if world.chance.random() < 0.5
                                 else world.s3(request.user, "POST", bucket_of(name), listed, delete=""))


@path(8)
def delete_version(world: World, request: Request) -> None:
    version = request.erases = world.chance.choice(world.state.versions())
    request.bypasses = world.chance.random() < 0.5
    headers = BYPASS if request.bypasses else {}
    request.refusal = refusal_of(world.s3(request.user, "DELETE", version.name, b"", headers, versionId=version.id))


@path(6, "s3-server", "change_object")
def change_property(world: World, request: Request) -> None:
    file = request.changes = world.any_file()
    request.bypasses = world.chance.random() < 0.3
    bucket = world.bucket(file.name, request.user)
    if world.state.settings[bucket.name].has_lock and world.chance.random() < 0.7:
        retention = "<Mode>{}</Mode><RetainUntilDate>{}</RetainUntilDate>".format(*any_retention(world))
        response = bucket.try_set("retention", retention, key_of(file.name), BYPASS if request.bypasses else {})
    else:
        tags = f"<TagSet><Tag><Key>a</Key><Value>{world.chance.randrange(9)}</Value></Tag></TagSet>"
        response = bucket.try_set("tagging", tags, key_of(file.name))
    request.refusal = refusal_of(response)


# WebHDFS

@path(3, "webhdfs-server", "create_file")
def create(world: World, request: Request) -> None:
    name, content = writing(world, request)
    request.refusal = refusal_of(world.web(request.user).request("CREATE", f"/{name}", [content], overwrite="true"))


@path(2, "webhdfs-server", "open")
def open_file(world: World, request: Request) -> None:
    file = world.any_file()
    expect_bytes(request, file, world.web(request.user).request("OPEN", f"/{file.name}"))


@path(5, "webhdfs-server", "append")
def append(world: World, request: Request) -> None:
    file, more = world.any_file(), world.any_content()
    request.results[file.name] = (file.content or b"") + more
    request.sources[file.name] = file
    request.may_publish = file.is_public
    request.refusal = refusal_of(world.web(request.user).request("APPEND", f"/{file.name}", [more]))


@path(3, "webhdfs-server", "concat")
def concat(world: World, request: Request) -> None:
    files = world.state.files()
    pairs = [(one, other) for one in files for other in files
             if one != other and directory_of(one) == directory_of(other)]
    target, source = world.chance.choice(pairs or [(files[0], files[1])])
    request.reads = [source]
    request.results = {target.name: (target.content or b"") + (source.content or b""), source.name: None}
    request.sources[target.name] = source if source.is_encrypted else target
    request.may_publish = target.is_public
    request.is_valid = bool(pairs and source.content) and (target.is_encrypted or not source.is_encrypted)
    response = world.web(request.user).request("CONCAT", f"/{target.name}", sources=f"/{source.name}")
    request.refusal = refusal_of(response)


@path(7, "webhdfs-server", "rename_path")
def rename_path(world: World, request: Request) -> None:
    source, target = world.chance.choice((renaming, renaming_directory))(world, request)
    request.is_valid = False
    response = world.web(request.user).request("RENAME", f"/{source}", destination=f"/{target}",
                                               renameoptions="OVERWRITE")
    request.refusal = refusal_of(response)


@path(1, "webhdfs-server", "make_directory")
def make_directory(world: World, request: Request) -> None:
    request.refusal = refusal_of(world.web(request.user).request("MKDIRS", f"/{world.any_directory()}"))


@path(2, "webhdfs-server", "remove")
def remove_directory(world: World, request: Request) -> None:
    directory = directory_of(world.any_file())
    request.results = {it.name: None for it in world.state.files(directory)}
    request.refusal = refusal_of(world.web(request.user).request("DELETE", f"/{directory}", recursive="true"))


@path(2, "webhdfs-server", "set_attributes")
def set_times(world: World, request: Request) -> None:
    name = world.any_file().name
    request.refusal = refusal_of(world.web(request.user).request("SETTIMES", f"/{name}", modificationtime="1000"))


# Commands, and the console

@path(1, "files-service", "begin_put begin_part create_upload complete_upload abort_upload")
def put_command(world: World, request: Request) -> None:
    name, content = writing(world, request)
    (world.cluster.directory / "file").write_bytes(content)
    request.refusal = world.command(request.user, "files", "put", "file", name)


@path(0.5, "files-service", "delete_many")
def remove_command(world: World, request: Request) -> None:
    name = world.any_file().name
    request.results[name] = None
    request.refusal = world.command(request.user, "files", "rm", name)


@path(2, "files-service", "rename")
def rename(world: World, request: Request) -> None:
    request.refusal = world.command(request.user, "files", "mv", *renaming(world, request))


@path(1.5, "files-service", "rename_prefix")
def rename_directory(world: World, request: Request) -> None:
    source, target = renaming_directory(world, request)
    is_inside = f"{target}/".startswith(f"{source}/")
    request.refusal = "into itself" if is_inside else world.command(request.user, "files", "mv", "-r", source, target)


@path(3, "files-service", "share")
def commit(world: World, request: Request) -> None:
    words = ["--then=mv s3://{} s3://{}".format(*renaming(world, request)) for _ in range(2)]
    if world.chance.random() < 0.3 and (deleted := world.any_name()) not in request.results:
        request.results[deleted] = None
        words.append(f"--then=del s3://{deleted}")
    request.refusal = world.command(request.user, "txn", *words)


@path(1.5, "files-service", "undelete")
def undelete(world: World, request: Request) -> None:
    deleted = [name for name in world.state.histories if not world.state.current(name) and name.endswith(".csv")]
    name = world.chance.choice(deleted or [world.any_name()])
    request.output = name.rpartition("/")[0] + "/"
    request.undeletes = request.may_publish = True
    seconds = world.last_seen.get(name, world.now())
    at = datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat()
    request.refusal = world.command(request.user, "files", "undelete", request.output, f"--at={at}")


@path(1, "files-service", "open")
def console(world: World, request: Request) -> None:
    file, host = world.any_file(), f"{world.cluster.host('n1')}:{CLIENT_PORT}"
    page = "/console/file?" + urllib.parse.urlencode({"bucket": bucket_of(file.name), "key": key_of(file.name)})

    def send(method: str, body: str, **headers: str) -> Response:
        connection = http.client.HTTPConnection(host, timeout=TIMEOUT_SECONDS)
        head = {"host": host, "content-length": str(len(body)), **headers}
        return Exchange(connection, method, page, head).send([body.encode()]).response()

    login = urllib.parse.urlencode({"name": request.user, "password": ROOT_USER[1]})
    cookie = send("POST", login, origin=f"http://{host}").headers["set-cookie"].partition(";")[0]
    request.reads = [file]
    request.refusal = refusal_of(send("GET", "", cookie=cookie))


# Jobs

@path(0.7, "compute", "open open_granted")
def query(world: World, request: Request) -> None:
    directory = directory_of(world.any_file())
    request.reads = [it for it in world.state.files(directory) if not it.name.endswith("_SUCCESS")]
    request.is_valid = False
    request.refusal = world.command(request.user, "sql", f"SELECT max(word) FROM 's3://{directory}'")


@path(0.6, "compute", "create_file make_directory replace_headers publish_file delete_many")
def query_into_file(world: World, request: Request) -> None:
    name = world.any_name()
    request.results[name] = b"word\nresult\n"
    request.is_valid = not world.state.current(name)
    request.refusal = world.command(request.user, "sql", f"COPY (SELECT 'result' AS word) TO 's3://{name}'")


@path(0.6, "compute", "replace_output")
def query_over_file(world: World, request: Request) -> None:
    name = world.chance.choice((world.any_file().name, world.any_name()))
    request.results[name] = b"word\nreplacement\n"
    request.is_valid = name.endswith(".csv")
    options = "STORED AS CSV OPTIONS (overwrite true, single_file_output true)"
    request.refusal = world.command(request.user, "sql",
                                    f"COPY (SELECT 'replacement' AS word) TO 's3://{name}' {options}")


@path(0.3, "compute", "rename publish_directory")
def mapreduce(world: World, request: Request) -> None:
    file = world.any_file()
    request.user = "root"
    request.reads = [file]
    request.output = world.emptiest_directory()
    request.is_valid = False
    request.refusal = world.command("root", "mapreduce", f"--input=s3://{file.name}", f"--output=s3://{request.output}",
                                    "--map=sed -n 1,2p", "--reduce=cat", "--reduces=1")

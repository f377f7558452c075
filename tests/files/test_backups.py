"""Backups of files: made while clients write, restored after all disks are lost, damaged, and short of space."""

import base64
import concurrent.futures
import contextlib
import dataclasses
import hashlib
import json
import math
import pathlib
import random
import re
import shlex
import signal
import subprocess
import threading
import time
from collections.abc import Iterator

import pytest

from tests.files.load import State, read_all
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import BUCKET, DISK_BYTES, FREE_SOON, MASTER_KEY_FILE, OWN_MOUNTS, REFUSED, Cluster
from tests.harness.run import Run
from tests.harness.s3 import KIB, MIB, PART_BYTES_MIN, Content, Gateway, Outcome

KEYS_PER_WRITER = 30
SIZES = (0, 100, 4 * KIB, 5 * KIB, 300 * KIB, MIB)
# Long enough for the stores to free what was deleted meanwhile, if nothing held it.
PAUSE_SECONDS = 10


@dataclasses.dataclass(frozen=True)
class Change:
    key: str
    hash: str | None
    began: float
    ended: float


@dataclasses.dataclass(frozen=True)
class Backup:
    name: str
    began: float
    ended: float


def keep_changing(gateway: Gateway, writer: int, stopping: threading.Event) -> list[Change]:
    chance = random.Random(writer)
    changes: list[Change] = []
    while not stopping.is_set():
        key, began = f"{writer}/{chance.randrange(KEYS_PER_WRITER)}", time.monotonic()
        content = Content(f"{writer} {len(changes)}", chance.choice(SIZES))
        deletes = chance.random() < 0.2
        if deletes:
            gateway.delete(f"{BUCKET}/{key}")
        else:
            gateway.store(f"{BUCKET}/{key}", content)
        changes.append(Change(key, None if deletes else content.hash(), began, time.monotonic()))
    return changes


def times_of(found: State, changes: list[Change]) -> list[tuple[float, float]]:
    """The periods in which the keys of one writer may have been as they are found."""
    own = {key: found.get(key) for key in {it.key for it in changes}}
    state: State = dict.fromkeys(own)
    periods, since = [], -math.inf
    for change in changes:
        if state == own:
            periods.append((since, change.ended))
        state[change.key], since = change.hash, change.began
    return periods + [(since, math.inf)] * (state == own)


def check_moment(found: State, backup: Backup, histories: list[list[Change]], constant: State) -> None:
    """All files must be those of one moment while the backup ran."""
    changing = {it.key for changes in histories for it in changes}
    others = {key: hashed for key, hashed in found.items() if key not in changing}
    expect(others == constant, f"{backup.name} differs in unchanged files: {others.items() ^ constant.items()}")
    moments = [(backup.began, backup.ended)]
    for periods in (times_of(found, changes) for changes in histories):
        overlaps = ((max(one[0], other[0]), min(one[1], other[1])) for one in moments for other in periods)
        moments = [(first, last) for first, last in overlaps if first <= last]
    expect(bool(moments), f"the files of {backup.name} were never all like this while it ran: {found}")


def saved_files(cluster: Cluster) -> set[pathlib.Path]:
    return set(cluster.directory.glob("backups/repository/*/*/[!.]*"))


def files_of_objects(directory: pathlib.Path) -> set[pathlib.Path]:
    """The files with bytes of objects that the manifests in a directory list."""
    lists = (it.read_text().partition("# files of objects:\n")[2] for it in directory.glob("*.backup"))
    return {directory / path for text in lists for path in re.findall(r"^\w+  (.*)", text, re.MULTILINE)}


@contextlib.contextmanager
def paused_backup(cluster: Cluster) -> Iterator[subprocess.Popen[str]]:
    """A backup that pauses once it has pinned the cluster, and has begun to write. Afterwards it runs to its end."""
    before, command = saved_files(cluster), cluster.command("--output=json", "backup", "create", "backups")
    process = subprocess.Popen(command, cwd=cluster.directory, stdout=subprocess.PIPE, text=True)
    try:
        while process.poll() is None and saved_files(cluster) <= before:
            time.sleep(0.001)
        process.send_signal(signal.SIGSTOP)
        yield process
        process.send_signal(signal.SIGCONT)
        process.wait(TIMEOUT_SECONDS)
    finally:
        process.kill()


def back_up(cluster: Cluster, pause_seconds: int) -> Backup:
    began = time.monotonic()
    with paused_backup(cluster) as process:
        time.sleep(pause_seconds)
    expect(process.returncode == 0, f"a backup ends with {process.returncode}")
    return Backup(json.loads(process.communicate()[0])["backup"], began, time.monotonic())


def restore_words(cluster: Cluster, name: str) -> list[str]:
    return ["backup", "restore", "backups", f"--backup={name}", "--name=n1", "--data-dir=n1",
            f"--initial-advertise-peer-urls={cluster.peer_url('n1')}"]


def lose_all_disks(cluster: Cluster) -> None:
    cluster.kill(*cluster.members)
    cluster.wipe(*cluster.members)
    cluster.members = ["n1"]


def bytes_read(cluster: Cluster) -> int:
    """What the nodes have read from files, by the kernel's count."""
    counts = (pathlib.Path(f"/proc/{it.pid}/io").read_text() for it in cluster.processes.values())
    return sum(int(re.findall(r"rchar: (\d+)", it)[0]) for it in counts)


def check_incremental(cluster: Cluster) -> None:
    first = cluster.read("backup", "create", "backups")["files"]
    files, read = files_of_objects(cluster.directory / "backups"), bytes_read(cluster)
    second = cluster.read("backup", "create", "backups")["files"]
    read = bytes_read(cluster) - read
    expect(first["read_bytes"] == first["bytes"] == second["bytes"] > 0, f"the backups report {first} and {second}")
    expect(second["read_objects"] == 0 and read < first["bytes"] / 4, f"a second backup reads {read} bytes: {second}")
    added = files_of_objects(cluster.directory / "backups") - files
    expect(bool(files) and not added, f"a second backup stores unchanged files again, in {added}")


def test_backups(run: Run) -> None:
    """10 backups while clients overwrite and delete. All disks are lost, and each backup restores one moment.

    A second backup reads no unchanged file.
    """
    constant = {f"constant/{size}": Content(f"constant {size}", size) for size in (*SIZES, 3 * PART_BYTES_MIN + 1)}
    hashes: State = {key: content.hash() for key, content in constant.items()}
    with run.cluster(FREE_SOON) as cluster:
        for key, content in constant.items():
            put = Gateway.put_in_parts if content.size >= MIB else Gateway.put
            put(cluster.gateway("n1"), f"{BUCKET}/{key}", content).expect(200, "an upload")
        check_incremental(cluster)
        stopping = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(len(cluster.members)) as pool:
            writers = [pool.submit(keep_changing, it, number, stopping) for number, it in enumerate(cluster.gateways())]
            try:
                made = [back_up(cluster, number % 2 * PAUSE_SECONDS) for number in range(run.scaled(10, least=3))]
            finally:
                stopping.set()
        histories = [it.result() for it in writers]
        cluster.run("backup", "verify", "backups")
        for backup in made:
            lose_all_disks(cluster)
            cluster.run(*restore_words(cluster, backup.name))
            cluster.start("n1")
            found = read_all(cluster.gateway("n1"), BUCKET)
            check_moment(found, backup, histories, hashes)
        cluster.add("n2")
        cluster.add("n3")
        cluster.expect_clean()
        cluster.kill("n1")
        eventually(lambda: cluster.gateway("n2").names(BUCKET))
        expect(read_all(cluster.gateway("n2"), BUCKET) == found, "the new members lack restored files")
        run.say(f"{len(made)} backups during {sum(map(len, histories))} changes")


def check_small_target(cluster: Cluster) -> None:
    """The backup's own disk has room for the earlier backup, but not for the files that were stored since."""
    create, verify = (shlex.join(cluster.command("backup", verb, "small")) for verb in ("create", "verify"))
    script = (f"mkdir small && mount -t tmpfs -o size=16m,mode=700 tmpfs small && cp -a backups/. small && "
              f"{{ {create}; echo created $?; {verify} && ls small/*.backup | wc -l; }}")
    ended = subprocess.run([*OWN_MOUNTS, "sh", "-c", script], cwd=cluster.directory, capture_output=True, text=True,
                           timeout=TIMEOUT_SECONDS)
    expect(f"created {REFUSED}\n" in ended.stdout and ended.stdout.endswith("\n1\n"),
           f"a backup to a full disk: {ended.stdout}{ended.stderr}")


def check_full_cluster(cluster: Cluster, names: list[str]) -> None:
    """A backup holds deleted files, until the cluster needs their space."""
    gateway, filler = cluster.gateway("n1"), Content("filler", 8 * MIB)
    with paused_backup(cluster) as process:
        expect(process.poll() is None, "the backup has ended before it could be paused")
        for name in names:
            gateway.delete(name)
        # The replaced files are held, too.
        responses = (gateway.put(f"{BUCKET}/filler", filler) for _ in range(DISK_BYTES // filler.size))
        refusal = next((it for it in responses if it.outcome != Outcome.DONE), None)
        expect(refusal is not None and refusal.status == 507, f"puts that must fill the disks get {refusal}")
        gateway.delete(f"{BUCKET}/filler")
        eventually(lambda: expect(all(it["bytes"] < filler.size for it in cluster.stores().values()),
                                  "a backup keeps full disks from being freed"))
    expect(process.returncode != 0, "a backup succeeds, though its files were freed")


def check_flipped_bytes(run: Run, cluster: Cluster, backup: str) -> None:
    for path in sorted(saved_files(cluster)):
        intact = path.read_bytes()
        damaged = bytearray(intact)
        damaged[run.chance.randrange(len(damaged))] ^= 1
        path.write_bytes(damaged)
        for words, code in ((["backup", "verify", "backups"], 1), (restore_words(cluster, backup), REFUSED)):
            ended = cluster.attempt(*words)
            expect(ended.returncode == code and path.name in ended.stdout + ended.stderr,
                   f"`backup {words[1]}` with damage in {path}: {ended.returncode}, {ended.stdout}{ended.stderr}")
        expect(not any((cluster.directory / "n1").glob("*")), "a refused restore leaves files behind")
        path.write_bytes(intact)


@pytest.mark.smoke
@pytest.mark.parametrize("encryption", [{}, {"x-amz-server-side-encryption": "AES256"}], ids=["plain", "encrypted"])
def test_checksums_of_parts(run: Run, encryption: dict[str, str]) -> None:
    """A restored object shows the checksums of its parts, although the backup has only that of the whole."""
    name, bodies = f"{BUCKET}/parts", [run.chance.randbytes(size) for size in (PART_BYTES_MIN, KIB)]
    checksums = [base64.b64encode(hashlib.sha256(body).digest()).decode() for body in bodies]
    with run.cluster(size=1, has_master_key=True) as cluster:
        gateway = cluster.gateway("n1")
        settings = {"x-amz-checksum-algorithm": "SHA256", **encryption}
        begun = gateway.request("POST", name, b"", {"uploads": ""}, settings)
        upload, parts = {"uploadId": begun.expect(200, "an upload").texts("UploadId")[0]}, ""
        for number, (body, checksum) in enumerate(zip(bodies, checksums, strict=True), 1):
            query = {**upload, "partNumber": str(number)}
            sent = gateway.request("PUT", name, body, query, {"x-amz-checksum-sha256": checksum}).expect(200, "a part")
            parts += (f"<Part><PartNumber>{number}</PartNumber><ETag>{sent.headers['etag']}</ETag>"
                      f"<ChecksumSHA256>{checksum}</ChecksumSHA256></Part>")
        completion = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        gateway.request("POST", name, completion, upload).expect(200, "the completion")
        backup = cluster.read("backup", "create", "backups")["backup"]
        lose_all_disks(cluster)
        cluster.run(*restore_words(cluster, backup), f"--files-key-file={MASTER_KEY_FILE}")
        cluster.start("n1")
        wanted = {"x-amz-object-attributes": "ObjectParts"}
        shown = eventually(lambda: gateway.request("GET", name, b"", {"attributes": ""}, wanted).expect(200, "parts"))
        assert shown.texts("ObjectParts/Part/ChecksumSHA256") == checksums


def test_backups_fail(run: Run) -> None:
    """A disk that fills up fails the backup and costs no data. A flipped byte is refused before any restore."""
    kept = {f"kept/{size}": Content(f"kept {size}", size) for size in SIZES}
    hashes: State = {key: content.hash() for key, content in kept.items()}
    with run.nodes(FREE_SOON) as cluster:
        cluster.start_on_small_disks()
        gateway = cluster.gateway("n1")
        for key, content in kept.items():
            gateway.store(f"{BUCKET}/{key}", content)
        backup, files = cluster.read("backup", "create", "backups")["backup"], saved_files(cluster)
        names = [f"{BUCKET}/later/{number}" for number in range(12)]
        for name in names:
            gateway.store(name, Content(name, 8 * MIB))
        check_small_target(cluster)
        check_full_cluster(cluster, names)
        expect(len(cluster.read("backup", "list", "backups")) == 1, "a failed backup is listed")
        expect(read_all(gateway, BUCKET) == hashes, "a failed backup has cost files")
        cluster.expect_clean()
        lose_all_disks(cluster)
        cluster.run("backup", "remove", "backups", "--keep=1")
        expect(bool(files) and saved_files(cluster) == files, "a failed backup leaves files for good")
        check_flipped_bytes(run, cluster, backup)
        cluster.run(*restore_words(cluster, backup))
        cluster.start("n1")
        expect(read_all(gateway, BUCKET) == hashes, "the earlier backup restores other files")

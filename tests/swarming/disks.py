"""The data directory of each node as a file system of its own. The process must have its own mount namespace."""

import contextlib
import fcntl
import os
import pathlib
import shutil
import struct
import subprocess
from collections.abc import Iterator

from tests.harness.checks import eventually, expect_in_time
from tests.harness.s3 import GIB

DISK_BYTES = 2 * GIB
# From linux/ext4.h.
EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2
BALLAST = "ballast"


def run(*words: str | pathlib.Path) -> None:
    subprocess.run(words, check=True, stdout=subprocess.DEVNULL)


def mount_memory(directory: pathlib.Path, size: int = 4 * DISK_BYTES) -> pathlib.Path:
    directory.mkdir(exist_ok=True)
    run("mount", "--types=tmpfs", f"--options=size={size},mode=700", "tmpfs", directory)
    return directory


def sync(directory: pathlib.Path) -> None:
    """Keeps a later power cut from undoing what the run itself has changed on a disk."""
    run("sync", "--file-system", directory)


def empty(directory: pathlib.Path) -> None:
    run("find", directory, "-mindepth", "1", "-delete")
    sync(directory)


def copy_contents(source: pathlib.Path, target: pathlib.Path) -> None:
    run("cp", "--archive", "--sparse=always", "--no-target-directory", source, target)
    sync(target)


class Disk:
    """In memory. With an image, it is ext4 on a loop device, which the methods for faults need."""

    def __init__(self, directory: pathlib.Path, image: pathlib.Path | None) -> None:
        self.directory = directory
        self.image = image
        if image is None:
            mount_memory(directory, DISK_BYTES)
            return
        directory.mkdir()
        with open(image, "wb") as file:
            file.truncate(DISK_BYTES)
        run("mkfs.ext4", "-q", "-m", "0", "-E", "lazy_journal_init=1,nodiscard", image)
        self.mount()
        (directory / "lost+found").rmdir()
        directory.chmod(0o700)
        sync(directory)

    def mount(self) -> None:
        assert self.image, "only a block device keeps its data"
        run("mount", "--options=loop,noinit_itable,discard", self.image, self.directory)

    def fail(self) -> None:
        """Drops all that was not synced. Every access fails until `remount`."""
        descriptor = os.open(self.directory, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(descriptor)

    def unmount(self) -> None:
        """Fails while the disk is in use."""
        ended = subprocess.run(["umount", self.directory], capture_output=True, text=True)
        expect_in_time(ended.returncode == 0, ended.stderr)

    def remount(self) -> None:
        # The programs of a killed node's tasks use their directories until they next read or write.
        eventually(self.unmount)
        self.mount()

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        """Every write waits. Another process thaws the disk, even if this one is killed: nobody can kill a waiter."""
        script = 'trap "" TERM INT PIPE; fsfreeze --freeze . && echo frozen; read -r _; fsfreeze --unfreeze .'
        with subprocess.Popen(["sh", "-c", script], cwd=self.directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              start_new_session=True) as freezer:
            assert freezer.stdout and freezer.stdout.readline(), f"{self.directory} cannot be frozen"
            yield

    @contextlib.contextmanager
    def filled(self, free_bytes: int) -> Iterator[None]:
        """Another program takes all but so many bytes."""
        ballast = self.directory / BALLAST
        with open(ballast, "wb") as file, contextlib.suppress(OSError):
            # If the node takes some of the space meanwhile, this fails with all the rest taken.
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(self.directory).free - free_bytes)
        try:
            yield
        finally:
            ballast.unlink()
            sync(self.directory)

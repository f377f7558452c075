"""A member gets two disks for files. One fails or hangs, and returns. Then both are removed."""

import json
import random
import tempfile
import threading
from pathlib import Path
from typing import Any

from tests.checkers.verdicts import Promise, require
from tests.harness.checks import expect
from tests.swarming.disks import Disk, run
from tests.swarming.parts import Procedure
from tests.swarming.world import World

# Longer than it takes a member to avoid a disk that hangs.
FAULT_SECONDS_MAX = 10


class ChangeDisks(Procedure):
    # The copies on a failed disk are gone for a while.
    loses_member = True
    needs_block_devices = True
    needs_workload = "new_files"

    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        if not world.admin.has_command("disk"):
            return
        member = Member(world, chance.choice(world.cluster.members))
        built_in, = world.admin.until("the disks are listed", member.disks)
        assert world.machines.images
        parent = Path(tempfile.mkdtemp(dir=world.machines.images))
        disks = [Disk(parent / name, parent / f"{name}.image") for name in ("a", "b")]
        for disk in disks:
            member.add(str(disk.directory))
        member.remove(built_in)

        with world.taking_down(member.name, "break a disk of"):
            break_disk(world, disks[0], chance)
            member.await_state(str(disks[0].directory), "in use")

        member.add(built_in, "--shared")
        for disk in chance.sample(disks, len(disks)):
            member.remove(str(disk.directory))
        for disk in disks:
            run("umount", "--lazy", disk.directory)
            Path(f"{disk.directory}.image").unlink()


def break_disk(world: World, disk: Disk, chance: random.Random) -> None:
    seconds = chance.uniform(0, FAULT_SECONDS_MAX)
    if chance.random() < 0.3:
        with disk.frozen():
            world.timeline.sleep(seconds)
        return
    disk.fail()
    world.admin.until("the failed disk is released", disk.unmount)
    world.timeline.sleep(seconds)
    written = list(disk.directory.iterdir())
    require(not written, f"an empty mount point has got {written}", Promise.REPLICAS)
    disk.mount()


class Member:
    def __init__(self, world: World, name: str) -> None:
        self.admin = world.admin
        self.name = name

    def disks(self) -> dict[str, Any]:
        ended = self.admin.attempt("disk", "list")
        members = json.loads(ended.stdout or "{}").get("members", [])
        found = [member["disks"] for member in members if member["name"] == self.name and member["responds"]]
        expect(bool(found), f"{self.name} does not list its disks: {ended.stderr}")
        return {disk["path"]: disk for disk in found[0]}

    def await_state(self, path: str, state: str) -> None:
        def has_state() -> None:
            disks = self.disks()
            expect(path in disks and disks[path]["state"] == state, f"the disks are {disks}")

        self.admin.until(f"{path} is {state}", has_state, Promise.HEALING)

    def add(self, path: str, *flags: str) -> None:
        def add_once() -> None:
            if path not in self.disks():
                self.admin.once("disk", "add", self.name, path, *flags)

        self.admin.until(f"{self.name} adds {path}", add_once)
        self.await_state(path, "in use")

    def remove(self, path: str) -> None:
        def remove_once() -> None:
            if path in self.disks():
                self.admin.once("disk", "remove", self.name, path)

        self.admin.until(f"{self.name} removes {path}", remove_once)

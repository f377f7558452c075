"""The commands that an operator may run at any time. They may fail during a fault, but never find or do harm."""

import contextlib
import json
import random
import threading

from tests.checkers.nodes import check_verified
from tests.swarming import ending
from tests.swarming.libraries import request_errors
from tests.swarming.parts import Procedure
from tests.swarming.world import World

ROUNDS_MIN = 4


def verify(world: World, chance: random.Random) -> None:
    printed = world.admin.attempt("cluster", "verify").stdout
    if printed and not world.is_beyond_fault_model:
        check_verified(json.loads(printed))


def check_files(world: World, chance: random.Random) -> None:
    world.admin.attempt("files", "check", "--verify")


def move_leader(world: World, chance: random.Random) -> None:
    world.admin.attempt("member", "lead", chance.choice(world.cluster.members))


def defragment(world: World, chance: random.Random) -> None:
    ending.compact_history(world)
    with world.client() as client:
        client.etcd().call("maintenance/defragment")


def split_tables(world: World, chance: random.Random) -> None:
    for table in world.admin.once("table", "list"):
        world.admin.attempt("table", "split", table["name"], "--no-wait")


class Maintenance(Procedure):
    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        rounds = 0
        while rounds < ROUNDS_MIN or not faults_over.is_set():
            command = chance.choice((verify, check_files, move_leader, defragment, split_tables))
            world.timeline.note(command.__name__)
            with contextlib.suppress(*request_errors()):
                command(world, chance)
            world.timeline.sleep(chance.uniform(0, 2))
            rounds += 1

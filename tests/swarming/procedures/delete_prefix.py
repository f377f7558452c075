"""One request deletes nearly twice the memory budget. All keys go at once, and no node outgrows its limit."""

import functools
import random
import threading

from tests.checkers.verdicts import require
from tests.swarming import ending
from tests.swarming.etcd import below
from tests.swarming.parts import Procedure
from tests.swarming.plan import Shape
from tests.swarming.world import World

PREFIX = "delete-prefix/"
BUDGET_BYTES = 256 << 20
# Just below the quota of keys, which is a quarter of the disk.
KEYS, VALUE_BYTES = 480, 1_000_000
# The history of other workloads counts towards that quota too.
KEYS_PER_COMPACTION = 40


class DeletePrefix(Procedure):
    # The values and their log take half of each disk.
    runs_alone = True

    @classmethod
    def fits(cls, shape: Shape) -> bool:
        return shape.memory_budget_bytes() == BUDGET_BYTES

    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        def put(number: int) -> None:
            with world.client() as client:
                client.etcd().put(f"{PREFIX}{number}", value)

        def count() -> int:
            with world.client() as client:
                return int(client.etcd().call("kv/range", count_only=True, **below(PREFIX)).get("count", 0))

        def delete() -> None:
            try:
                with world.client() as client:
                    client.etcd().delete_below(PREFIX)
            finally:
                left = count()
                require(left in (0, KEYS), f"{left} of the {KEYS} keys below {PREFIX} are left")
            require(left == 0, f"keys below {PREFIX} outlast their deletion")

        value = chance.randbytes(VALUE_BYTES)
        for number in range(KEYS):
            if number % KEYS_PER_COMPACTION == 0:
                world.admin.until("the history is compacted", lambda: ending.compact_history(world))
            world.timeline.retry(f"key {number} is written", functools.partial(put, number))
        world.admin.until("the prefix is deleted", delete)
        world.admin.until("the history is compacted", lambda: ending.compact_history(world))

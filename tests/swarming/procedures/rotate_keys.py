"""Rotates the master key of files, as docs/guides/protecting-files.md says, and the access key of the clients."""

import random
import threading

from tests.harness.cluster import MASTER_KEY_FILE
from tests.harness.s3 import AccessKey
from tests.swarming.parts import Procedure
from tests.swarming.world import World


class RotateKeys(Procedure):
    def run(self, world: World, chance: random.Random, faults_over: threading.Event) -> None:
        cluster = world.cluster
        if cluster.user:
            created = world.admin.run("user", "key", "create", cluster.user[0])
            old_id = cluster.key.id
            cluster.key = AccessKey(created["access_key_id"], created["secret_access_key"])
            world.admin.attempt("user", "key", "delete", old_id)

        file = cluster.directory / MASTER_KEY_FILE
        old_keys = file.read_text()
        new_key = chance.randbytes(32).hex() + "\n"
        for keys in (old_keys + new_key, new_key + old_keys):
            file.with_suffix(".new").write_text(keys)
            file.with_suffix(".new").replace(file)
            world.restart_all(chance)

"""Client libraries of etcd work unmodified while leaders are killed.

Each program in `programs/` repeats the same round until its standard input ends:

- Puts: `NAME/put/I`, each retried until it is acknowledged.
- Transactions: increment a counter if it has not changed since it was read.
- Watch: every put arrives once, in the order of revisions.
- Lease: a key outlives the leaders as long as its lease is kept alive, and is deleted with its lease.
- Lock: two workers increment a number under the lock, by reading and writing it. No increment is lost.
- Election: two candidates never lead at the same time, and an observer reads each proclamation.

`etcd3` and `clientv3` build locks and elections from transactions and watches. `aetcd` (through `grpcio`),
`etcd-client` and `jetcd` call etcd's Lock and Election services. The programs in Go and Java copy the counter in a
nested transaction. The one in Go also uses the packages beside `clientv3`:

- STM (`concurrency`): transfers between two accounts; their sum stays 0.
- Leasing (`leasing`): two caches of one key. After a write through one, the other returns the new value.
- Naming (`naming`): the nodes are registered as a service, which gRPC calls by its name.
- Mirror (`mirror`): a copy of the puts is complete.
- Stream (`GetStream`, from 3.7 on): the list of the puts in chunks is that of a plain read.

After each round, and at the end, a program prints a line of JSON. It exits with 0 if all checks passed.
"""

import json
import os
import subprocess
from collections.abc import Callable
from typing import Any

import pytest

from tests.etcd.installs import BUILD, SOURCES, class_path, python, rust
from tests.harness.checks import TIMEOUT_SECONDS, expect, wait_for
from tests.harness.installs import go_program, npm_program
from tests.harness.processes import Command
from tests.harness.run import Run

pytestmark = pytest.mark.never_repeated

# Rounds that the program must complete between two kills.
ROUNDS_BETWEEN = 2
PROGRAMS: dict[str, Callable[[], Command]] = {
    "python": lambda: [python(), SOURCES / "python" / "work.py"],
    "javascript": lambda: npm_program(BUILD / "javascript", SOURCES / "javascript" / "work.mjs"),
    "rust": lambda: [rust() / "synod-clients-rust"],
    "go": lambda: [go_program(SOURCES / "go", BUILD / "go")],
    "go-3.5": lambda: [go_program(SOURCES / "go", BUILD / "go-3.5", "go-3.5.mod", "clientv3_5")],
    "java": lambda: ["java", "--class-path", class_path(), SOURCES / "java" / "Work.java"],
}


@pytest.mark.parametrize("language", [pytest.param(it, marks=[pytest.mark.smoke] * (it == "python"))
                                      for it in PROGRAMS])
def test_library(run: Run, language: str) -> None:
    """The leader is killed twice, and the program's checks pass."""
    command, printed = PROGRAMS[language](), run.directory / "printed.log"
    with run.etcd_cluster() as cluster, open(printed, "wb") as output:
        environment = dict(os.environ, WORK_NAME=language, WORK_ENDPOINTS=",".join(cluster.addresses()))
        program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, env=environment)

        def lines(field: str) -> list[Any]:
            return [it for it in map(json.loads, printed.read_text().split("\n")[:-1]) if field in it]

        def await_rounds() -> None:
            wanted = len(lines("round")) + ROUNDS_BETWEEN
            wait_for("the program goes on", lambda: program.poll() is not None or len(lines("round")) >= wanted)
            expect(program.poll() is None, f"the program has ended with {program.returncode}")

        await_rounds()
        for _ in range(2):
            killed = cluster.kill_leader()
            await_rounds()
            cluster.start(killed)
            await_rounds()
        program.communicate(timeout=TIMEOUT_SECONDS)
        expect(program.returncode == 0 and bool(lines("done")), f"the program ends with {program.returncode}")
        run.say(str(lines("done")[0]))

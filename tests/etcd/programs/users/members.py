"""Two members of a group, as OpenStack's services form them with tooz. The arguments are the addresses of two nodes."""

import contextlib
import sys
import threading
import time

from tooz import coordination

GROUP = b"workers"
# Of each member, under the common lock.
INCREMENTS = 20
# Of a member that stops without leaving its group.
TIMEOUT_SECONDS = 5


def join(address: str, name: str) -> coordination.CoordinationDriver:
    member = coordination.get_coordinator(f"etcd3+http://{address}?timeout={TIMEOUT_SECONDS}", name.encode())
    member.start(start_heart=True)
    with contextlib.suppress(coordination.GroupAlreadyExist):
        member.create_group(GROUP).get()
    member.join_group(GROUP).get()
    return member


def increment(member: coordination.CoordinationDriver, counter: list[int]) -> None:
    for _ in range(INCREMENTS):
        with member.get_lock(b"counter"):
            before = counter[0]
            time.sleep(0.001)
            counter[0] = before + 1


def main() -> None:
    first, second = join(sys.argv[1], "first"), join(sys.argv[2], "second")
    assert first.get_members(GROUP).get() == {b"first", b"second"}

    counter = [0]
    threads = [threading.Thread(target=increment, args=(member, counter)) for member in (first, second)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert counter == [2 * INCREMENTS], f"the lock was held twice at a time: {counter}"

    second.heart.stop()
    deadline = time.monotonic() + 60
    while first.get_members(GROUP).get() != {b"first"}:
        assert time.monotonic() < deadline, "the lost member stays in the group"
        time.sleep(0.2)
    first.stop()


main()

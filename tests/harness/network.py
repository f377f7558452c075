"""Network namespaces: one for each test, and hosts behind a switch for tests that cut links.

A namespace belongs to a thread, and to the threads and processes that it starts. Without root, a thread cannot return
to the machine's network. So one thread never leaves it, and starts the programs that download something.
"""

import concurrent.futures
import contextlib
import ctypes
import os
import subprocess
from collections.abc import Iterator
from typing import Any

from tests.harness.checks import Missing, need
from tests.harness.processes import Command

# Private addresses, which exist only in the namespaces.
NETWORK = "10.213.7"
HOSTS_MAX = 12
# Of the thread that has created a `Network`.
CLIENTS_ADDRESS = f"{NETWORK}.100"
# From sched.h. `os.unshare` and `os.setns` need Python 3.12.
CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)
OWN_NAMESPACE = "/proc/thread-self/ns/net"
OUTSIDE = concurrent.futures.ThreadPoolExecutor(1, "outside")


def ip(words: str) -> None:
    subprocess.run(["ip", *words.split()], check=True)


def start_outside(command: Command, **options: Any) -> subprocess.Popen[bytes]:
    """Starts a program in the machine's network."""
    return OUTSIDE.submit(lambda: subprocess.Popen(command, **options)).result()


def isolate() -> None:
    """Moves this thread to a new namespace that has only loopback."""
    need("ip")
    # The first task starts the pool's thread.
    OUTSIDE.submit(lambda: None).result()
    if LIBC.unshare(CLONE_NEWNET) != 0:
        raise Missing(f"no network namespace: {os.strerror(ctypes.get_errno())}. It needs root or a user namespace")
    ip("link set lo up")


@contextlib.contextmanager
def returning() -> Iterator[None]:
    """Returns this thread to its current namespace afterwards."""
    with open(OWN_NAMESPACE) as before:
        try:
            yield
        finally:
            switch_to(before.fileno())


def switch_to(descriptor: int) -> None:
    if LIBC.setns(descriptor, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


class Host:
    """A namespace with one address, on the switch of a `Network`."""

    def __init__(self, number: int) -> None:
        self.address = f"{NETWORK}.{100 + number}"
        # The switch's end of its link.
        self.port = f"port{number}"
        with returning():
            isolate()
            self.namespace = open(OWN_NAMESPACE)
        self.path = f"/proc/{os.getpid()}/fd/{self.namespace.fileno()}"
        ip(f"link add {self.port} type veth peer name eth0 netns {self.path}")
        ip(f"link set {self.port} master switch up")
        with self.entered():
            ip(f"address add {self.address}/24 dev eth0")
            ip("link set eth0 up")

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """The sockets and processes that this thread creates meanwhile belong to the host."""
        with returning():
            switch_to(self.namespace.fileno())
            yield

    def set_path_to(self, other: "Host", works: bool) -> None:
        """Drops what this host sends to another one, but not what that one sends: it goes to an unused MAC address."""
        with self.entered():
            if works:
                ip(f"neighbour delete {other.address} dev eth0")
            else:
                ip(f"neighbour replace {other.address} dev eth0 lladdr 02:00:00:00:00:01 nud permanent")


class Network:
    """Hosts 1 to `HOSTS_MAX` on one switch. This thread moves to the clients' host. Nothing leads out of it."""

    def __init__(self) -> None:
        isolate()
        ip("link add switch address 02:00:00:00:00:02 type bridge")
        ip(f"address add {CLIENTS_ADDRESS}/24 dev switch")
        ip("link set switch up")
        self.hosts = {number: Host(number) for number in range(1, HOSTS_MAX + 1)}

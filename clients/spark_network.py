"""Moves a check into network namespaces, where Spark's usual ports are free and no other machine can be reached."""

import contextlib
import ctypes
import os
from collections.abc import Iterator

from network import Network

# From sched.h.
CLONE_NEWNET = 0x40000000


def switch_to(descriptor: int) -> None:
    # `os.setns` needs Python 3.12.
    if ctypes.CDLL(None, use_errno=True).setns(descriptor, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@contextlib.contextmanager
def entered(namespace: str) -> Iterator[None]:
    """The sockets and processes that this thread creates meanwhile belong to the namespace."""
    with open("/proc/thread-self/ns/net") as before, open(f"/run/netns/{namespace}") as wanted:
        switch_to(wanted.fileno())
        try:
            yield
        finally:
            switch_to(before.fileno())


@contextlib.contextmanager
def private_network() -> Iterator[Network]:
    """Enters the clients' host of a new network."""
    if os.geteuid() != 0:
        raise SystemExit("network namespaces need root")
    network = Network()
    try:
        with entered(network.name(0)):
            yield network
    finally:
        network.end()

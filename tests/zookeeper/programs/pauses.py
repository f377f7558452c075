"""Reads and writes through one server, and prints how long each had to wait for the next answer at most. Ends with its
standard input."""

import json
import sys
import threading
import time
from collections.abc import Callable

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException


def repeat(server: str, ask: Callable[[KazooClient], object], ended: threading.Event, found: dict[str, float]) -> None:
    """Asks again and again, also after errors and on new connections."""
    disconnections: list[str] = []
    client = KazooClient(hosts=server, timeout=10)
    client.start(timeout=60)
    client.ensure_path("/pauses")
    client.add_listener(lambda state: disconnections.append(state) if state != "CONNECTED" else None)
    longest, last = 0.0, time.monotonic()
    while not ended.is_set():
        try:
            ask(client)
        except KazooException:
            time.sleep(0.001)
            continue
        longest, last = max(longest, time.monotonic() - last), time.monotonic()
    # The last answer may still be missing.
    found["longest_ms"] = round(max(longest, time.monotonic() - last) * 1000)
    found["disconnections"] = len(disconnections)
    client.stop()


def main() -> None:
    ended = threading.Event()
    asked: dict[str, Callable[[KazooClient], object]] = {
        "reads": lambda client: client.get("/pauses"), "writes": lambda client: client.set("/pauses", b"x"),
    }
    found: dict[str, dict[str, float]] = {name: {} for name in asked}
    threads = [threading.Thread(target=repeat, args=(sys.argv[1], ask, ended, found[name]))
               for name, ask in asked.items()]
    for thread in threads:
        thread.start()
    time.sleep(2)
    print("running", flush=True)
    sys.stdin.read()
    ended.set()
    for thread in threads:
        thread.join()
    print(json.dumps(found))


main()

"""Opens many idle sessions, and prints how busy processes are meanwhile, in percent of one core.

Arguments: servers, separated by commas; the number of sessions; for how long; the ids of the processes."""

import asyncio
import os
import struct
import sys
import time

TIMEOUT_MS = 30_000
# A client sends a ping after a third of the timeout without a request, as ZooKeeper's own does.
PING_SECONDS = TIMEOUT_MS / 3000
CONNECT = struct.pack(">iiqiqi16s?", 45, 0, 0, TIMEOUT_MS, 0, 16, bytes(16), False)
PING = struct.pack(">iii", 8, -2, 11)


async def read_frame(reader: asyncio.StreamReader) -> bytes:
    (length,) = struct.unpack(">i", await reader.readexactly(4))
    return await reader.readexactly(length)


async def session(server: str, opened: asyncio.Semaphore, number: int) -> None:
    host, port = server.split(":")
    async with opened:
        reader, writer = await asyncio.open_connection(host, int(port))
        writer.write(CONNECT)
        greeting = await read_frame(reader)
    if struct.unpack(">iiq", greeting[:16])[2] == 0:
        raise SystemExit(f"{server} gives no session")
    # All clients at once would be another load.
    await asyncio.sleep(PING_SECONDS * (number % 1000) / 1000)
    while True:
        writer.write(PING)
        await read_frame(reader)
        await asyncio.sleep(PING_SECONDS)


def busy_seconds(processes: list[str]) -> float:
    ticks = 0
    for process in processes:
        with open(f"/proc/{process}/stat", encoding="ascii") as stat:
            fields = stat.read().rpartition(")")[2].split()
        ticks += int(fields[11]) + int(fields[12])
    return ticks / os.sysconf("SC_CLK_TCK")


async def main() -> None:
    servers, count, seconds, processes = sys.argv[1].split(","), int(sys.argv[2]), float(sys.argv[3]), sys.argv[4:]
    opened = asyncio.Semaphore(100)
    async with asyncio.TaskGroup() as tasks:
        sessions = [tasks.create_task(session(servers[number % len(servers)], opened, number))
                    for number in range(count)]
        # Until every client has pinged.
        await asyncio.sleep(2 * PING_SECONDS)
        before, began = busy_seconds(processes), time.monotonic()
        await asyncio.sleep(seconds)
        print(round(100 * (busy_seconds(processes) - before) / (time.monotonic() - began), 1))
        for task in sessions:
            task.cancel()


asyncio.run(main())

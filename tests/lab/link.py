"""A relay in front of nodes, whose connections share a limited bandwidth towards them."""

import asyncio
import contextlib
import functools
import threading
import time
from collections.abc import Iterator

LINK_PORT = 22390
# An idle link saves up so much time, which makes up for late wake-ups of the relay.
BURST_SECONDS = 0.02
CHUNK_BYTES = 4096


class Link:
    def __init__(self, bytes_per_second: int) -> None:
        self.bytes_per_second, self.free_at = bytes_per_second, 0.0

    async def carry(self, size: int) -> None:
        now = time.monotonic()
        self.free_at = max(self.free_at, now - BURST_SECONDS) + size / self.bytes_per_second
        await asyncio.sleep(self.free_at - now)


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, link: Link | None) -> None:
    with contextlib.suppress(ConnectionError), contextlib.closing(writer):
        while chunk := await reader.read(CHUNK_BYTES):
            if link:
                await link.carry(len(chunk))
            writer.write(chunk)
            await writer.drain()


async def relay(link: Link, host: str, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(asyncio.CancelledError):
        from_node, to_node = await asyncio.open_connection(host, port)
        await asyncio.gather(copy(reader, to_node, link), copy(from_node, writer, None))


@contextlib.contextmanager
def slow_link(hosts: list[str], port: int, bytes_per_second: int) -> Iterator[None]:
    """Relays `LINK_PORT` of each host to its `port`."""
    link, stopping = Link(bytes_per_second), asyncio.Event()
    with asyncio.Runner() as runner:
        servers = [runner.run(asyncio.start_server(functools.partial(relay, link, host, port), host, LINK_PORT))
                   for host in hosts]
        loop = runner.get_loop()
        thread = threading.Thread(target=lambda: loop.run_until_complete(stopping.wait()))
        thread.start()
        try:
            yield
        finally:
            loop.call_soon_threadsafe(stopping.set)
            thread.join()
            for server in servers:
                server.close()

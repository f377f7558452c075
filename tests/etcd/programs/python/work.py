"""Sends the requests that test_libraries.py describes through `aetcd`, until standard input ends."""

import asyncio
import json
import os
import sys
from collections.abc import Awaitable, Callable
from typing import Any

import aetcd
import grpc
import services

NAME = os.environ["WORK_NAME"]
LEASE_SECONDS = 5
RETRIES_MAX = 5000
RETRY_PAUSE_SECONDS = 0.02


def say(**line: object) -> None:
    print(json.dumps(line), flush=True)


def client() -> Any:
    """Connects to all endpoints. The library accepts one address, but `grpcio`, which it passes it to, accepts a
    list. The authority is set because the default, the whole list, is not a valid name."""
    first, _, last_port = os.environ["WORK_ENDPOINTS"].rpartition(":")
    options = {"grpc.default_authority": "synod"}
    return aetcd.Client(host=f"ipv4:{first}", port=last_port, timeout=20, options=options)


class Work:
    def __init__(self, etcd: Any) -> None:
        self.etcd = etcd
        self.retries = 0
        self.puts = 0
        self.told: dict[bytes, int] = {}
        self.last_revision = 0
        self.increments = 0
        self.locked_increments = 0
        self.leaders = 0
        self.terms = 0

    @property
    def channel(self) -> Any:
        return self.etcd.channel

    async def until_done(self, what: Callable[[], Awaitable[Any]]) -> Any:
        """Repeats `what` until it succeeds. It must be safe to do twice."""
        while True:
            try:
                return await what()
            except (TimeoutError, aetcd.ClientError, grpc.aio.AioRpcError):
                self.retries += 1
                if self.retries > RETRIES_MAX:
                    raise
                await asyncio.sleep(RETRY_PAUSE_SECONDS)

    async def value(self, key: bytes) -> Any:
        found = await self.until_done(lambda: self.etcd.get(key))
        return None if found is None else found.value.decode()

    def key(self, rest: str) -> bytes:
        return f"{NAME}/{rest}".encode()

    # --- watch ---

    async def watch_puts(self) -> None:
        """Watches the puts. The library ends a watch when its connection breaks; a new one resumes after the last
        event."""
        while True:
            try:
                start = self.last_revision + 1
                async for event in await self.etcd.watch_prefix(self.key("put/"), start_revision=start):
                    self.see(event.kv)
            except (TimeoutError, aetcd.ClientError, grpc.aio.AioRpcError) as error:
                say(note=f"watch: {type(error).__name__}")
            await asyncio.sleep(RETRY_PAUSE_SECONDS)

    def see(self, kv: Any) -> None:
        if kv.mod_revision <= self.last_revision or (kv.version == 1 and kv.key in self.told):
            sys.exit(f"the watch sent {kv.key} at revision {kv.mod_revision} after revision {self.last_revision}")
        self.last_revision = kv.mod_revision
        self.told[kv.key] = kv.mod_revision

    # --- the parts of a round ---

    async def put_some(self) -> None:
        for _ in range(20):
            key, value = self.key(f"put/{self.puts}"), str(self.puts).encode()
            await self.until_done(lambda: self.etcd.put(key, value))
            self.puts += 1

    async def increment(self) -> None:
        """Increments the counter. Its value names the last writer, so that a read resolves an unknown outcome."""
        key, mark = self.key("counter"), f"{os.getpid()}-{self.increments}"
        transactions = self.etcd.transactions
        while True:
            before = await self.until_done(lambda: self.etcd.get(key))
            count, who = before.value.decode().split(" ") if before else ("0", "")
            if who == mark:
                break
            revision = before.mod_revision if before else 0
            after = f"{int(count) + 1} {mark}".encode()
            try:
                done, _ = await self.etcd.transaction(
                    compare=[transactions.mod(key) == revision],
                    success=[transactions.put(key, after)],
                    failure=[],
                )
                if done:
                    break
            except (TimeoutError, aetcd.ClientError, grpc.aio.AioRpcError):
                await asyncio.sleep(RETRY_PAUSE_SECONDS)
        self.increments += 1

    async def increment_under_lock(self) -> None:
        key = self.key("locked")
        lease = await self.until_done(lambda: self.etcd.lease(60))
        # A repeated request with the same lease has the same claim, so it is safe.
        held = await self.until_done(lambda: services.lock(self.channel, self.key("lock"), lease.id))
        count = int(await self.value(key) or "0")
        await self.until_done(lambda: self.etcd.put(key, str(count + 1).encode()))
        self.locked_increments += 1
        await self.until_done(lambda: services.unlock(self.channel, held.key))
        await self.revoke(lease)

    async def lead_once(self, candidate: str) -> None:
        name, proclaimed = self.key("election"), f"{candidate} leads".encode()
        lease = await self.until_done(lambda: self.etcd.lease(60))
        won = await self.until_done(
            lambda: services.campaign(self.channel, name, lease.id, candidate.encode()))
        self.leaders += 1
        assert self.leaders == 1, "there are two leaders"
        await self.until_done(lambda: services.proclaim(self.channel, won.leader, proclaimed))
        seen = await self.until_done(lambda: services.leader(self.channel, name))
        assert seen.kv.value == proclaimed, f"the leader's value is {seen.kv.value}, not {proclaimed!r}"
        self.leaders -= 1
        self.terms += 1
        await self.until_done(lambda: services.resign(self.channel, won.leader))
        await self.revoke(lease)

    async def revoke(self, lease: Any) -> None:
        """Tries once to revoke a lease: after an unknown outcome, a second try could fail because it is gone."""
        try:
            await lease.revoke()
        except (TimeoutError, aetcd.ClientError, grpc.aio.AioRpcError):
            pass  # The lease expires.

    async def lease_ends_with_its_key(self) -> None:
        key = self.key("brief")
        lease = await self.until_done(lambda: self.etcd.lease(60))
        await self.until_done(lambda: self.etcd.put(key, b"here", lease=lease))

        async def gone() -> None:
            try:
                await lease.revoke()
            except aetcd.ClientError as error:
                # The library has no exception of its own for "not found", which follows an unknown outcome.
                cause = error.__cause__
                if not isinstance(cause, grpc.aio.AioRpcError) or cause.code() != grpc.StatusCode.NOT_FOUND:
                    raise

        await self.until_done(gone)
        assert await self.value(key) is None, "a key outlived its lease"

    async def keep_alive(self, lease: Any) -> None:
        while True:
            answer = await self.until_done(lambda: lease.refresh())
            assert answer.TTL > 0, "the session was lost"
            await asyncio.sleep(LEASE_SECONDS / 5)


async def standard_input_ends() -> None:
    await asyncio.get_running_loop().run_in_executor(None, sys.stdin.read)


async def main() -> None:
    async with client() as etcd:
        work = Work(etcd)
        session = await work.until_done(lambda: etcd.lease(LEASE_SECONDS))
        await work.until_done(lambda: etcd.put(work.key("session"), b"alive", lease=session))
        kept = asyncio.create_task(work.keep_alive(session))
        watching = asyncio.create_task(work.watch_puts())
        ends = asyncio.create_task(standard_input_ends())
        rounds = 0
        while not ends.done():
            await asyncio.gather(
                work.put_some(), work.increment(), work.lease_ends_with_its_key(),
                work.increment_under_lock(), work.increment_under_lock(),
                work.lead_once("a"), work.lead_once("b"),
            )
            say(round=rounds)
            rounds += 1
        assert not kept.done() and not watching.done(), "a background task ended"
        assert await work.value(work.key("session")) == "alive"
        assert int(await work.value(work.key("locked"))) == work.locked_increments, "updates were lost under the lock"
        counted = (await work.value(work.key("counter"))).split(" ")[0]
        assert int(counted) == work.increments, "increments were lost or done twice"
        while len(work.told) < work.puts:
            await asyncio.sleep(RETRY_PAUSE_SECONDS)
        say(done=True, puts=work.puts, increments=work.increments, locked_increments=work.locked_increments,
            terms=work.terms, told=len(work.told), retries=work.retries)
        os._exit(0)  # A normal exit would wait for the thread that reads standard input.


asyncio.run(main())

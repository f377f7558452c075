"""Members of one group, which report to one file what they own and read. Their programs have this command line:

    PROGRAM member BROKERS TOPIC GROUP    a TOPIC that begins with `^` is a pattern

They use the protocol in `KAFKA_GROUP_PROTOCOL`, commit what they have read, and leave at the end of their input.
Java and librdkafka also take the words `NAME=VALUE` in `KAFKA_SETTINGS`.
Each line that they print is `KAFKA_MEMBER assigned|revoked|lost|read TOPIC PARTITION KEY`. The file is opened for
appending, so its lines are in the order in which they were written.
"""

import collections
import contextlib
import pathlib
import signal
import subprocess
from collections.abc import Callable, Iterator

from tests.harness.checks import TIMEOUT_SECONDS, Failed, eventually, expect
from tests.harness.processes import Command, clean_environment
from tests.streams import installs as installed

PROGRAMS: dict[str, Callable[[], Command]] = {
    "java": lambda: installed.java("Member"),
    "librdkafka": lambda: [installed.python(), installed.SOURCES / "member.py"],
    "franz-go": lambda: [installed.go(), "franz-go"],
}


class Events:
    """What the lines of the file amount to."""

    def __init__(self, text: str) -> None:
        self.owners: dict[tuple[str, int], str] = {}
        self.keys: set[str] = set()
        self.violations: list[str] = []
        # How many partitions each member has lost without revoking them.
        self.lost: collections.Counter[str] = collections.Counter()
        for line in text.split("\n")[:-1]:
            member, event, topic, partition, key = line.split(" ")
            self.add(member, event, (topic, int(partition)), key)

    def add(self, member: str, event: str, partition: tuple[str, int], key: str) -> None:
        owner = self.owners.get(partition)
        if event == "killed":
            self.owners = {owned: by for owned, by in self.owners.items() if by != member}
        elif event in ("assigned", "read") and owner not in (None, member):
            self.violations.append(f"{member} has {event} {partition}, which {owner} owns")
        elif event == "assigned":
            self.owners[partition] = member
        elif event == "read":
            self.keys.add(key)
        elif owner == member:
            del self.owners[partition]
            self.lost.update([member] if event == "lost" else [])


class Members:
    def __init__(self, directory: pathlib.Path, brokers: str, group: str) -> None:
        self.directory, self.brokers, self.group = directory, brokers, group
        self.file = directory / f"{group}.events"
        self.running: dict[str, subprocess.Popen[bytes]] = {}
        self.started = 0

    def start(self, client: str, topic: str, protocol: str = "consumer", settings: str = "") -> str:
        """Returns the member's name."""
        self.started += 1
        name = f"{client}-{self.started}"
        command = [*PROGRAMS[client](), "member", self.brokers, topic, self.group]
        environment = clean_environment(self.directory) | {
            "KAFKA_MEMBER": name, "KAFKA_GROUP_PROTOCOL": protocol, "KAFKA_SETTINGS": settings}
        with open(self.file, "ab") as events, open(self.directory / f"{self.group}-{name}.err", "wb") as log:
            self.running[name] = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=events,
                                                  stderr=log)
        return name

    def stop(self, name: str) -> None:
        self.running[name].communicate(timeout=TIMEOUT_SECONDS)
        expect(self.running.pop(name).returncode == 0, f"{name} ends with an error")

    def kill(self, name: str) -> None:
        process = self.running.pop(name)
        process.kill()
        process.communicate()
        with open(self.file, "a") as events:
            events.write(f"{name} killed - 0 -\n")

    @contextlib.contextmanager
    def paused(self, name: str) -> Iterator[None]:
        self.running[name].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.running[name].send_signal(signal.SIGCONT)

    def until(self, problem: Callable[[Events], str | None]) -> Events:
        """Waits until there is no problem. Two owners of a partition, or the end of a member, are a failure at once."""
        def attempt() -> tuple[Events, list[str]]:
            events = Events(self.file.read_text())
            ended = [f"{name} has ended" for name, process in self.running.items() if process.poll() is not None]
            if not (failures := events.violations + ended) and (found := problem(events)):
                raise Failed(found)
            return events, failures

        events, failures = eventually(attempt)
        expect(not failures, "; ".join(failures[:5]))
        return events

    def await_even_shares(self, partitions: int) -> Events:
        def problem(events: Events) -> str | None:
            counts = collections.Counter(events.owners.values())
            shares = [counts[name] for name in self.running]
            is_even = sum(shares) == partitions and max(shares) - min(shares) <= 1
            return None if is_even else f"{list(self.running)} own {shares} of {partitions} partitions"

        return self.until(problem)

    def await_keys(self, keys: set[str]) -> Events:
        return self.until(lambda events: None if keys <= events.keys else f"{len(keys - events.keys)} are not read")


@contextlib.contextmanager
def members(directory: pathlib.Path, brokers: str, group: str) -> Iterator[Members]:
    group_members = Members(directory, brokers, group)
    try:
        yield group_members
    finally:
        for name in list(group_members.running):
            group_members.kill(name)

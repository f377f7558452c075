"""Real nodes with addresses of their own, in network namespaces. Needs root."""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from cluster import LOG_LINES, TIMEOUT_SECONDS

# Private addresses, which exist only in the namespaces.
NETWORK = "10.213.7"
CLIENT_PORT, PEER_PORT = 2379, 2380
HOSTS_MAX = 12
# Further members follow without a vote.
VOTERS_MAX = 7
# A member that is away for so long gets a replacement.
REPAIR_AFTER = "15s"


def ip(*words: str) -> None:
    subprocess.run(["ip", *words], check=True)


class Network:
    """Hosts that reach each other over one switch, and a host for the clients. Nothing leads out of it."""

    def __init__(self) -> None:
        self.prefix = f"synod{os.getpid()}"
        self.hub = f"{self.prefix}-hub"
        self.names = [self.hub]
        ip("netns", "add", self.hub)
        ip("-n", self.hub, "link", "add", "switch", "type", "bridge")
        ip("-n", self.hub, "link", "set", "switch", "up")
        for number in range(HOSTS_MAX + 1):
            self.add(number)

    def name(self, number: int) -> str:
        return f"{self.prefix}-{number}"

    def add(self, number: int) -> None:
        name, port = self.name(number), f"port{number}"
        ip("netns", "add", name)
        self.names.append(name)
        ip("-n", self.hub, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", name)
        ip("-n", self.hub, "link", "set", port, "master", "switch", "up")
        ip("-n", name, "address", "add", f"{NETWORK}.{100 + number}/24", "dev", "eth0")
        for link in ("lo", "eth0"):
            ip("-n", name, "link", "set", link, "up")

    def end(self) -> None:
        for name in self.names:
            subprocess.run(["ip", "netns", "delete", name], check=False)


class Node:
    """A node on a host of its own."""

    def __init__(self, prefix: str, number: int, directory: str) -> None:
        self.namespace, self.name = f"{prefix}-{number}", f"n{number}"
        self.address, self.data = f"{NETWORK}.{100 + number}", f"{directory}/n{number}"
        self.process: subprocess.Popen[bytes] | None = None

    def peer_url(self) -> str:
        return f"http://{self.address}:{PEER_PORT}"

    def client(self) -> str:
        return f"{self.address}:{CLIENT_PORT}"

    def kill(self) -> None:
        if self.process is not None:
            self.process.send_signal(signal.SIGKILL)
            self.process.wait()

    def set_path_to(self, other: "Node", works: bool) -> None:
        """Loses what this host sends to another one, but not what that one sends: it goes to nobody's address."""
        place = [other.address, "dev", "eth0"]
        if works:
            ip("-n", self.namespace, "neighbour", "delete", *place)
        else:
            nobody = ["lladdr", "02:00:00:00:00:01", "nud", "permanent"]
            ip("-n", self.namespace, "neighbour", "replace", *place, *nobody)


class Cluster:
    """The nodes, and commands to them."""

    def __init__(self, synod: str, prefix: str, directory: str, consensus: str, nodes: int) -> None:
        self.synod, self.prefix, self.directory, self.consensus = synod, prefix, directory, consensus
        self.nodes: list[Node] = []
        self.number = 0
        first = [self.new_node() for _ in range(nodes)]
        self.nodes.extend(first)
        for node in first:
            self.start(node, "new")
        try:
            self.until("a leader", lambda: self.order("put", "ready", "yes")[0] == 0)
        except SystemExit:
            self.stop()
            raise

    def new_node(self) -> Node:
        self.number += 1
        return Node(self.prefix, self.number, self.directory)

    def start(self, node: Node, state: str = "existing") -> None:
        members = {other.name: other for other in [*self.nodes, node]}
        listed = ",".join(f"{name}={other.peer_url()}" for name, other in members.items())
        command = [
            "ip", "netns", "exec", node.namespace, self.synod, "start", "--insecure", f"--name={node.name}",
            f"--data-dir={node.data}", f"--listen-client-urls=http://{node.client()}",
            f"--listen-peer-urls={node.peer_url()}", f"--initial-cluster={listed}",
            f"--initial-cluster-state={state}", f"--consensus={self.consensus}", f"--repair-after={REPAIR_AFTER}",
        ]
        with open(f"{node.data}.log", "ab") as log:
            node.process = subprocess.Popen(command, stdout=log, stderr=log)

    def order(self, *words: str) -> tuple[int, str, str]:
        endpoints = ",".join(node.client() for node in self.nodes)
        done = subprocess.run([self.synod, *words, "--endpoints", endpoints, "--timeout", "10"],
                              capture_output=True, text=True)
        return done.returncode, done.stdout, done.stderr

    def until(self, what: str, holds: Callable[[], bool]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not holds():
            if time.monotonic() > deadline:
                raise SystemExit(f"there is not {what} in time")
            time.sleep(0.1)

    def repeat(self, *words: str, until: Callable[[], bool]) -> None:
        """Repeats a command whose outcome may be unknown, until its effect is there."""
        def is_done() -> bool:
            if until():
                return True
            self.order(*words)
            return False
        self.until(f"an effect of {' '.join(words)}", is_done)

    def plan(self) -> dict[str, Any]:
        """The plan as JSON; empty if no member answers."""
        code, answer, _ = self.order("cluster", "plan", "-o", "json")
        plan: dict[str, Any] = json.loads(answer) if code == 0 else {}
        return plan

    def add(self) -> Node:
        """Adds a member, even if a kill interrupts that. It gets a vote if there are not too many."""
        node = self.new_node()
        learner = ["--learner"] if len(self.nodes) >= VOTERS_MAX else []
        self.repeat("member", "add", *learner, node.name, node.peer_url(), until=lambda: self.is_member(node))
        self.start(node)
        self.nodes.append(node)
        return node

    def is_member(self, node: Node) -> bool:
        code, answer, _ = self.order("member", "list", "-o", "json")
        return code == 0 and any(node.peer_url() in it["peer_urls"] for it in json.loads(answer)["members"])

    def remove(self, node: Node) -> None:
        self.repeat("member", "remove", node.name, until=lambda: not self.is_member(node))
        node.kill()
        self.nodes.remove(node)

    def replace(self, node: Node) -> None:
        """Loses the disk of a member, which then joins anew."""
        node.kill()
        shutil.rmtree(node.data)
        self.nodes.remove(node)
        self.repeat("member", "remove", node.name, until=lambda: not self.is_member(node))
        self.repeat("member", "add", node.name, node.peer_url(), until=lambda: self.is_member(node))
        self.nodes.append(node)
        self.start(node)

    def has_joined(self, node: Node) -> bool:
        done = subprocess.run([self.synod, "status", "-o", "json", "--endpoints", node.client()],
                              capture_output=True, text=True)
        try:
            role = json.loads(done.stdout)[0].get("role")
        except (json.JSONDecodeError, IndexError):
            return False
        return role in ("leader", "follower") or role == "learner" and self.nodes.index(node) >= VOTERS_MAX

    def until_all_have_joined(self) -> None:
        for node in self.nodes:
            self.until(f"a vote of {node.name}", lambda: self.has_joined(node))

    def apply(self) -> None:
        self.until("a plan", lambda: self.order("cluster", "apply")[0] == 0)

    def until_placed(self) -> dict[str, int]:
        """Waits until nothing is left of the plan, and returns how many key spaces each member has."""
        plan: dict[str, Any] = {}

        def is_placed() -> bool:
            nonlocal plan
            plan = self.plan()
            return bool(plan) and not plan["has_begun"] and not plan["moves"]
        self.until("an end of the plan", is_placed)
        return {member["name"]: member["key_spaces"] for member in plan["members"]}

    def describe(self) -> None:
        print(self.order("status")[1], *self.order("cluster", "plan", "-o", "json")[1:])
        for node in self.nodes:
            with open(f"{node.data}.log", errors="replace") as log:
                print(f"{node.name}:", *log.readlines()[-LOG_LINES:], sep="\n  ")

    def stop(self) -> None:
        for node in self.nodes:
            node.kill()


def run_inside(given: str | None) -> str:
    """Runs this program again, on a host of a new network, and ends with it; or returns the network that it is in."""
    if given is not None:
        return given
    network = Network()
    try:
        # The clients have a host of their own, too. Unlike `ip netns exec`, this leaves /sys as it is, for quotas.
        enter = ["nsenter", f"--net=/run/netns/{network.name(0)}"]
        command = [*enter, sys.executable, *sys.argv, "--inside", network.prefix]
        sys.exit(subprocess.run(command).returncode)
    finally:
        network.end()

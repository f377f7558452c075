"""Fills a tree, changes it, or compares two: `fill SERVER`, `change SERVER`, `compare SERVER SERVER`."""

import sys
from typing import Any

from kazoo.client import KazooClient
from kazoo.security import ACL, Id, make_digest_acl

ZNODES = 500


def connect(server: str) -> KazooClient:
    client = KazooClient(hosts=server, auth_data=[("digest", "ann:secret")])
    client.start(timeout=60)
    return client


def fill(client: KazooClient) -> None:
    for number in range(ZNODES):
        client.create(f"/tables/{number}/replicas", str(number).encode(), makepath=True)
    for version in range(7):
        client.set("/tables/0", str(version).encode())
    acl = [make_digest_acl("ann", "secret", all=True), ACL(1, Id("ip", "10.0.0.0/8"))]
    client.create("/secret", b"\0\xff", acl=acl)
    for _ in range(3):
        client.create("/tables/n-", sequence=True)
    client.delete("/tables/n-0000000501")


def change(client: KazooClient) -> None:
    client.delete("/tables/1", recursive=True)
    client.set("/tables/2", b"changed")
    client.create("/late/child", b"new", makepath=True)
    client.set_acls("/tables/3", [ACL(1, Id("world", "anyone"))])


def describe(client: KazooClient, path: str, found: dict[str, Any]) -> dict[str, Any]:
    """What programs rely on: data, access lists, versions, times, and the number of the next sequential znode."""
    data, stat = client.get(path)
    acl, acl_stat = client.get_acls(path)
    if path != "/zookeeper":
        found[path] = (data, sorted(map(str, acl)), stat.version, acl_stat.aversion, stat.ctime, stat.mtime,
                       stat.cversion + stat.numChildren)
        for name in client.get_children(path):
            describe(client, f"{path.rstrip('/')}/{name}", found)
    return found


def main() -> None:
    command, *servers = sys.argv[1:]
    clients = [connect(server) for server in servers]
    if command == "compare":
        first, second = (describe(client, "/", {}) for client in clients)
        different = [(path, first.get(path), second.get(path)) for path in sorted({*first, *second})
                     if path != "/" and first.get(path) != second.get(path)]
        if different or len(first) < ZNODES:
            raise SystemExit(f"{len(different)} of {len(first)} znodes differ, such as {different[:3]}")
    else:
        {"fill": fill, "change": change}[command](clients[0])
    for client in clients:
        client.stop()


main()

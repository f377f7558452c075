"""One commit over a key, a znode, an item, a file and a message. Once any of them was seen, all are there."""

import json
from typing import Any

from tests.checkers.history import NotDone, State, Value
from tests.checkers.payloads import payload
from tests.harness.s3 import KIB
from tests.swarming.aws import Bucket, Table, item_key
from tests.swarming.clients import Client
from tests.swarming.etcd import encoded, value_in
from tests.swarming.parts import Session, Steps, Workload
from tests.swarming.topics import Topic

KINDS = ("key", "znode", "item", "file", "message")
PREFIXES = {"key": "commits/", "znode": "zk:/commits/"}
IDS = "synod/commits/"
BUCKET = Bucket("commits")
TABLE = Table("commits")
TOPIC = Topic("commits", 2)


def operation(kind: str, value: str) -> dict[str, Any]:
    data = encoded(payload(value))
    if kind in PREFIXES:
        return {"put": {"key": encoded(PREFIXES[kind] + value), "value": data}}
    if kind == "item":
        return {"put_item": {"table": TABLE.name, "json": json.dumps({**item_key(value), "data": {"B": data}})}}
    if kind == "file":
        return {"rename_file": {"source": {"bucket": BUCKET.name, "key": f"new/{value}"},
                                "target": {"bucket": BUCKET.name, "key": f"done/{value}"}}}
    return {"produce": {"topic": TOPIC.name, "value": data}}


def read(client: Client, kind: str, value: str) -> Value:
    if kind in PREFIXES:
        found = client.etcd().get(PREFIXES[kind] + value)
        return value_in(found) if found else None
    return TABLE.get(client, value) if kind == "item" else BUCKET.get(client, f"done/{value}")


class Commits(Workload):
    pause_seconds = 0.3

    def prepare(self, client: Client) -> None:
        BUCKET.create(client)
        TABLE.create(client)
        TOPIC.create(client)
        with client.zookeeper() as session:
            session.ensure_path("/commits")

    def sessions(self) -> list[Session]:
        return [self.commit, self.commit, self.look]

    def commit(self, client: Client) -> Steps:
        while True:
            value = self.new_value()
            kinds = client.chance.sample(KINDS, client.chance.randint(2, len(KINDS)))
            if "file" in kinds:
                BUCKET.put(client, f"new/{value}", payload(value, client.chance.choice((0, 5 * KIB))))
            request = {"operations": [operation(kind, value) for kind in kinds],
                       "id": client.chance.choice(("", f"commit-{value}"))}
            with self.history.writing({f"{kind} {value}": value for kind in kinds}, client.node):
                if not client.etcd().call("synod/transactions/commit", **request).get("committed"):
                    raise NotDone("not committed")
            yield

    def look(self, client: Client) -> Steps:
        """Reads the parts of the newest commit, which may be under way."""
        while True:
            for write in self.history.writes[-1:]:
                for name in client.chance.sample(list(write.changes), len(write.changes)):
                    kind, value = name.split()
                    if kind != "message":
                        with self.history.reading(client.node) as found:
                            found[name] = read(client, kind, value)
            yield

    def state(self, client: Client) -> State:
        found = {kind: list(client.etcd().values(prefix).values()) for kind, prefix in PREFIXES.items()}
        found["item"] = list(TABLE.values(client).values())
        found["file"] = list(BUCKET.values(client, "done/").values())
        found["message"] = TOPIC.values(client)
        return {f"{kind} {value}": value for kind, values in found.items() for value in values}

    def delete(self, client: Client) -> None:
        for prefix in (PREFIXES["key"], IDS):
            client.etcd().delete_below(prefix)
        with client.zookeeper() as session:
            session.delete("/commits", recursive=True)
        BUCKET.delete(client)
        TABLE.delete(client)
        TOPIC.delete(client)

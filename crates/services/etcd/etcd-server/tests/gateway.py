"""The gateway with nothing but Python's standard library: puts, reads, a transaction, a lease, a
watch, and a lock. Usage: gateway.py http://127.0.0.1:2379"""

import base64
import http.client
import json
import sys
import urllib.parse

HOST = urllib.parse.urlparse(sys.argv[1]).netloc
SECONDS_MAX = 60


def text(value):
    return base64.b64encode(value.encode()).decode()


def ask(path, body):
    connection = http.client.HTTPConnection(HOST, timeout=SECONDS_MAX)
    connection.request("POST", "/v3/" + path, json.dumps(body))
    answer = connection.getresponse()
    found = json.loads(answer.read())
    assert answer.status == 200, found
    return found


def lines(path, body):
    connection = http.client.HTTPConnection(HOST, timeout=SECONDS_MAX)
    connection.request("POST", "/v3/" + path, json.dumps(body))
    answer = connection.getresponse()
    while line := answer.readline():
        yield json.loads(line)["result"]


done = []

revision = ask("kv/put", {"key": text("colour"), "value": text("blue")})["header"]["revision"]
done.append("put")

kv = ask("kv/range", {"key": text("colour")})["kvs"][0]
assert kv["value"] == text("blue") and kv["mod_revision"] == revision
done.append("range")

guarded = {
    "compare": [{"target": "MOD", "key": text("colour"), "mod_revision": revision}],
    "success": [{"request_put": {"key": text("colour"), "value": text("red")}}],
}
assert ask("kv/txn", guarded)["succeeded"] is True
assert "succeeded" not in ask("kv/txn", guarded)
done.append("txn")

lease = ask("lease/grant", {"TTL": 60})["ID"]
assert next(lines("lease/keepalive", {"ID": lease}))["TTL"] == "60"
ask("kv/put", {"key": text("here"), "value": text("yes"), "lease": lease})
left = ask("lease/timetolive", {"ID": lease, "keys": True})
assert left["keys"] == [text("here")] and 0 < int(left["TTL"]) <= 60
done.append("lease")

watch = lines("watch", {"create_request": {"key": text("here"), "start_revision": revision}})
assert next(watch)["created"] is True
assert next(watch)["events"][0]["kv"]["lease"] == lease
ask("lease/revoke", {"ID": lease})
assert next(watch)["events"][0]["type"] == "DELETE"
done.append("watch")

lease = ask("lease/grant", {"TTL": 60})["ID"]
held = ask("lock/lock", {"name": text("door"), "lease": lease})["key"]
assert base64.b64decode(held).decode() == f"door/{int(lease):x}"
ask("lock/unlock", {"key": held})
done.append("lock")

print(*done)

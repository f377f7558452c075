"""etcd's API at one node, by gRPC or by the JSON gateway. Both take and return the gateway's JSON, and never retry."""

import base64
import contextlib
import json
import ssl
from collections.abc import Iterator
from typing import Any

from tests.checkers.history import NotDone
from tests.checkers.payloads import value_of
from tests.harness.checks import Failed, expect
from tests.harness.cluster import User
from tests.swarming.libraries import grpc
from tests.transactions.api import Connection, NoResult, Outcome

REQUEST_SECONDS = 5
# The method and the request of each path that has a gRPC client.
METHODS = {"kv/put": ("Put", "PutRequest"), "kv/range": ("Range", "RangeRequest"), "kv/txn": ("Txn", "TxnRequest"),
           "kv/deleterange": ("DeleteRange", "DeleteRangeRequest")}


def encoded(data: str | bytes) -> str:
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def key_of(key_value: Any) -> str:
    return base64.b64decode(key_value["key"]).decode()


def value_in(key_value: Any) -> str:
    return value_of(base64.b64decode(key_value.get("value", "")))


def below(prefix: str) -> dict[str, str]:
    """The range of a prefix that ends with a slash."""
    return {"key": encoded(prefix), "range_end": encoded(prefix[:-1] + "0")}


class Etcd:
    """By the JSON gateway."""

    def __init__(self, host: str, port: int, tls: ssl.SSLContext | None, user: User) -> None:
        self.connection = Connection(host, port, REQUEST_SECONDS, tls=tls)
        if user:
            try:
                login = self.connection.post("/v3/auth/authenticate", {"name": user[0], "password": user[1]})
            except NoResult as error:
                raise NotDone(f"no login: {error}") from error
            self.connection.headers["Authorization"] = login["token"]

    def call(self, path: str, **request: Any) -> Any:
        try:
            return self.connection.post(f"/v3/{path}", request)
        except NoResult as error:
            if error.outcome == Outcome.REFUSED:
                raise NotDone(str(error)) from error
            raise

    def watch(self, **request: Any) -> Iterator[Any]:
        """Fails if nothing arrives for as long as a request may take."""
        http = self.connection.http
        http.request("POST", "/v3/watch", json.dumps({"create_request": request}), self.connection.headers)
        with contextlib.closing(http):
            response = http.getresponse()
            expect(response.status == 200, f"a watch has the status {response.status}")
            for line in response:
                expect(line.endswith(b"\n") and "result" in json.loads(line), f"a watch ends with {line[:200]!r}")
                yield json.loads(line)["result"]
        raise Failed("a watch has ended")

    def close(self) -> None:
        self.connection.http.close()

    def put(self, key: str, value: bytes, **more: Any) -> int:
        """Returns the revision."""
        return int(self.call("kv/put", key=encoded(key), value=encoded(value), **more)["header"]["revision"])

    def get(self, key: str) -> Any:
        """The key with its value and revisions, or None."""
        return next(iter(self.call("kv/range", key=encoded(key)).get("kvs", [])), None)

    def values(self, prefix: str) -> dict[str, str]:
        return {key_of(it): value_in(it) for it in self.call("kv/range", **below(prefix)).get("kvs", [])}

    def delete_below(self, prefix: str) -> None:
        self.call("kv/deleterange", **below(prefix))


class GrpcEtcd(Etcd):
    """Sends the calls on keys by gRPC, without TLS: Python's gRPC rejects the built-in CA."""

    def __init__(self, host: str, port: int) -> None:
        super().__init__(host, port, None, None)
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1)]
        self.channel = grpc().insecure_channel(f"{host}:{port}", options)
        self.keys = grpc("aetcd.rpc").KVStub(self.channel)

    def call(self, path: str, **request: Any) -> Any:
        if path not in METHODS:
            return super().call(path, **request)
        method, kind = METHODS[path]
        convert = grpc("google.protobuf.json_format")
        message = convert.ParseDict(request, getattr(grpc("aetcd.rpc"), kind)())
        try:
            response = getattr(self.keys, method)(message, timeout=REQUEST_SECONDS)
        except grpc().RpcError as error:
            text = f"{error.code()}: {error.details()}"
            if dict(error.trailing_metadata() or ()).get("synod-outcome") == "refused":
                raise NotDone(text) from error
            raise Failed(text) from error
        return convert.MessageToDict(response, preserving_proto_field_name=True)

    def close(self) -> None:
        super().close()
        self.channel.close()

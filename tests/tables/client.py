"""A small client of DynamoDB's API. Unlike an SDK, it sends whatever it is given, and never retries."""

import dataclasses
import hashlib
import hmac
import http.client
import json
import ssl
import time
import zlib
from collections.abc import Iterator
from typing import Any

from tests.harness.checks import Failed
from tests.harness.cluster import DYNAMODB_PORT, Cluster
from tests.harness.s3 import AccessKey

Item = dict[str, Any]
STREAM_OPERATIONS = ("ListStreams", "DescribeStream", "GetShardIterator", "GetRecords")


class Refused(Failed):
    """An error response."""

    def __init__(self, status: int, body: dict[str, Any]) -> None:
        self.status, self.body, self.code = status, body, body["__type"].rpartition("#")[2]
        self.message: str = body.get("message") or body.get("Message") or ""
        super().__init__(f"{self.code}: {self.message}")


@dataclasses.dataclass
class Dynamo:
    """One endpoint. Each request has a connection of its own, so threads can share it."""

    host: str
    port: int
    key: AccessKey | None = None
    tls: ssl.SSLContext | None = None

    @property
    def url(self) -> str:
        return f"{'https' if self.tls else 'http'}://{self.host}:{self.port}"

    def headers(self, operation: str, body: bytes, skew_seconds: int = 0) -> dict[str, str]:
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() + skew_seconds))
        api = "DynamoDBStreams" if operation in STREAM_OPERATIONS else "DynamoDB"
        headers = {"content-type": "application/x-amz-json-1.0", "host": f"{self.host}:{self.port}", "x-amz-date": now,
                   "x-amz-target": f"{api}_20120810.{operation}"}
        if self.key:
            names, scope = ";".join(headers), f"{now[:8]}/us-east-1/dynamodb/aws4_request"
            lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
            request = f"POST\n/\n\n{lines}\n{names}\n{hashlib.sha256(body).hexdigest()}"
            text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
            mac = f"AWS4{self.key.secret}".encode()
            for part in (*scope.split("/"), text):
                mac = hmac.digest(mac, part.encode(), "sha256")
            headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={self.key.id}/{scope}, SignedHeaders={names}, "
                                        f"Signature={mac.hex()}")
        return headers

    def send(self, headers: dict[str, str], body: bytes) -> Any:
        connection = (http.client.HTTPSConnection(self.host, self.port, timeout=60, context=self.tls) if self.tls
                      else http.client.HTTPConnection(self.host, self.port, timeout=60))
        try:
            connection.request("POST", "/", body, headers)
            response = connection.getresponse()
            text = response.read()
        finally:
            connection.close()
        assert response.getheader("x-amz-crc32") in (None, str(zlib.crc32(text)))
        if response.status != 200:
            raise Refused(response.status, json.loads(text))
        return json.loads(text or "{}")

    def call(self, operation: str, **parameters: Any) -> Any:
        body = json.dumps(parameters).encode()
        return self.send(self.headers(operation, body), body)

    def create(self, table: str, *key: str, indexes: dict[str, tuple[str, ...]] | None = None, **more: Any) -> Any:
        """Attributes are written as `NAME:TYPE`. The indexes are global, and project everything."""
        indexes = indexes or {}
        if indexes:
            more["GlobalSecondaryIndexes"] = [index(name, *its) for name, its in indexes.items()]
        return self.call("CreateTable", TableName=table, BillingMode="PAY_PER_REQUEST", KeySchema=schema(*key),
                         AttributeDefinitions=definitions(*key, *sum(indexes.values(), ())), **more)

    def put(self, table: str, item: Item) -> None:
        self.call("PutItem", TableName=table, Item=item)

    def put_all(self, table: str, items: list[Item]) -> None:
        for at in range(0, len(items), 25):
            left = {table: [{"PutRequest": {"Item": it}} for it in items[at:at + 25]]}
            while left:
                left = self.call("BatchWriteItem", RequestItems=left)["UnprocessedItems"]

    def get(self, table: str, key: Item) -> Any:
        return self.call("GetItem", TableName=table, Key=key).get("Item")

    def pages(self, operation: str, table: str, **parameters: Any) -> Iterator[Any]:
        while True:
            page = self.call(operation, TableName=table, **parameters)
            yield page
            if "LastEvaluatedKey" not in page:
                return
            parameters["ExclusiveStartKey"] = page["LastEvaluatedKey"]

    def scan(self, table: str, **parameters: Any) -> list[Item]:
        return [item for page in self.pages("Scan", table, **parameters) for item in page["Items"]]


def schema(*key: str) -> list[dict[str, str]]:
    return [{"AttributeName": it[:-2], "KeyType": kind} for it, kind in zip(key, ("HASH", "RANGE"), strict=False)]


def definitions(*attributes: str) -> list[dict[str, str]]:
    return [{"AttributeName": it[:-2], "AttributeType": it[-1]} for it in sorted(set(attributes))]


def index(name: str, *key: str) -> dict[str, Any]:
    return {"IndexName": name, "KeySchema": schema(*key), "Projection": {"ProjectionType": "ALL"}}


def item(**attributes: str | int) -> Item:
    """An item or a key of strings and whole numbers."""
    return {name: {"S": value} if isinstance(value, str) else {"N": str(value)} for name, value in attributes.items()}


def dynamo(cluster: Cluster, name: str = "n1", key: AccessKey | None = None) -> Dynamo:
    return Dynamo(cluster.host(name), DYNAMODB_PORT, key or cluster.key, cluster.tls)

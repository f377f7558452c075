"""A photo gallery on S3, DynamoDB and Kafka. It stores uploads, and a consumer adds their checksums.

It has no code for any particular server. AWS's usual variables and KAFKA_BOOTSTRAP_SERVERS have the addresses.
"""

import hashlib
import json
import os
from typing import Any

import boto3
import confluent_kafka as kafka
from boto3.dynamodb.conditions import Key

BUCKET, TABLE, TOPIC = "photos", "photos", "uploads"


class Gallery:
    def __init__(self) -> None:
        session = boto3.Session()
        self.s3 = session.client("s3")
        self.table = session.resource("dynamodb").Table(TABLE)
        self.producer = kafka.Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]})

    def upload(self, owner: str, name: str, photo: bytes) -> None:
        self.s3.put_object(Bucket=BUCKET, Key=f"{owner}/{name}", Body=photo)
        self.table.put_item(Item={"owner": owner, "name": name, "size": len(photo)})
        self.producer.produce(TOPIC, json.dumps({"owner": owner, "name": name}), key=owner, on_delivery=raise_error)
        self.producer.flush()

    def photos(self, owner: str) -> list[dict[str, Any]]:
        return list(self.table.query(KeyConditionExpression=Key("owner").eq(owner), ConsistentRead=True)["Items"])

    def link(self, owner: str, name: str) -> str:
        return str(self.s3.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": f"{owner}/{name}"}))

    def add_checksum(self, owner: str, name: str) -> None:
        photo = self.s3.get_object(Bucket=BUCKET, Key=f"{owner}/{name}")["Body"].read()
        self.table.update_item(Key={"owner": owner, "name": name}, UpdateExpression="SET checksum = :checksum",
                               ExpressionAttributeValues={":checksum": hashlib.sha256(photo).hexdigest()})


class Worker:
    """Handles each upload at least once: it commits the offset after the work."""

    def __init__(self, gallery: Gallery) -> None:
        self.gallery = gallery
        self.consumer = kafka.Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
                                        "group.id": "checksums", "enable.auto.commit": False,
                                        "auto.offset.reset": "earliest"})
        self.consumer.subscribe([TOPIC])

    def handle_next(self, seconds: float) -> None:
        message = self.consumer.poll(seconds)
        if message is None:
            raise TimeoutError("no upload has arrived")
        raise_error(message.error(), message)
        self.gallery.add_checksum(**json.loads(message.value()))
        self.consumer.commit(message, asynchronous=False)

    def close(self) -> None:
        self.consumer.close()


def raise_error(error: Any, _message: Any) -> None:
    if error:
        raise kafka.KafkaException(error)

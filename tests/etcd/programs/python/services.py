"""Calls of etcd's Lock and Election services through `grpcio`, because `aetcd` has none."""

from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

STRING, BYTES, INT64, MESSAGE = (
    descriptor_pb2.FieldDescriptorProto.TYPE_STRING,
    descriptor_pb2.FieldDescriptorProto.TYPE_BYTES,
    descriptor_pb2.FieldDescriptorProto.TYPE_INT64,
    descriptor_pb2.FieldDescriptorProto.TYPE_MESSAGE,
)

# The fields of each message, by number. Protobuf allows to leave out fields that the program does not use.
MESSAGES: dict[str, dict[int, tuple[str, Any]]] = {
    "LockRequest": {1: ("name", BYTES), 2: ("lease", INT64)},
    "LockResponse": {2: ("key", BYTES)},
    "UnlockRequest": {1: ("key", BYTES)},
    "KeyValue": {1: ("key", BYTES), 5: ("value", BYTES)},
    "LeaderKey": {1: ("name", BYTES), 2: ("key", BYTES), 3: ("rev", INT64), 4: ("lease", INT64)},
    "CampaignRequest": {1: ("name", BYTES), 2: ("lease", INT64), 3: ("value", BYTES)},
    "CampaignResponse": {2: ("leader", "LeaderKey")},
    "LeaderRequest": {1: ("name", BYTES)},
    "LeaderResponse": {2: ("kv", "KeyValue")},
    "ProclaimRequest": {1: ("leader", "LeaderKey"), 2: ("value", BYTES)},
    "ResignRequest": {1: ("leader", "LeaderKey")},
    "Empty": {},
}


def _classes() -> dict[str, Any]:
    file = descriptor_pb2.FileDescriptorProto(name="services.proto", package="work", syntax="proto3")
    for name, fields in MESSAGES.items():
        message = file.message_type.add(name=name)
        for number, (field_name, kind) in fields.items():
            field = message.field.add(name=field_name, number=number, label=1)
            if isinstance(kind, str):
                field.type, field.type_name = MESSAGE, f".work.{kind}"
            else:
                field.type = kind
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return {name: message_factory.GetMessageClass(pool.FindMessageTypeByName(f"work.{name}")) for name in MESSAGES}


CLASSES = _classes()


async def call(channel: Any, method: str, request: str, answer: str, **fields: Any) -> Any:
    """Calls `method` with a request that has these fields. Returns the response."""
    stub = channel.unary_unary(
        method,
        request_serializer=CLASSES[request].SerializeToString,
        response_deserializer=CLASSES[answer].FromString,
    )
    return await stub(CLASSES[request](**fields), timeout=20)


def lock(channel: Any, name: bytes, lease: int) -> Any:
    return call(channel, "/v3lockpb.Lock/Lock", "LockRequest", "LockResponse", name=name, lease=lease)


def unlock(channel: Any, key: bytes) -> Any:
    return call(channel, "/v3lockpb.Lock/Unlock", "UnlockRequest", "Empty", key=key)


def campaign(channel: Any, name: bytes, lease: int, value: bytes) -> Any:
    return call(channel, "/v3electionpb.Election/Campaign", "CampaignRequest", "CampaignResponse",
                name=name, lease=lease, value=value)


def leader(channel: Any, name: bytes) -> Any:
    return call(channel, "/v3electionpb.Election/Leader", "LeaderRequest", "LeaderResponse", name=name)


def proclaim(channel: Any, leader_key: Any, value: bytes) -> Any:
    return call(channel, "/v3electionpb.Election/Proclaim", "ProclaimRequest", "Empty", leader=leader_key, value=value)


def resign(channel: Any, leader_key: Any) -> Any:
    return call(channel, "/v3electionpb.Election/Resign", "ResignRequest", "Empty", leader=leader_key)

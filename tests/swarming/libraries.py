"""The client libraries that the workloads use."""

import functools
import http.client
from typing import Any

from tests.etcd import installs as etcd_installs
from tests.files import clients as file_clients
from tests.harness.checks import Failed
from tests.harness.installs import python_module
from tests.streams.installs import library
from tests.zookeeper.installs import kazoo


def aws(module: str) -> Any:
    return python_module(file_clients.BUILD / "boto3", file_clients.SOURCES / "boto3.txt", module)


def grpc(module: str = "grpc") -> Any:
    """Also imports protobuf, and the generated code of `aetcd`."""
    return python_module(etcd_installs.BUILD / "python", etcd_installs.SOURCES / "python" / "requirements.txt", module)


def kafka() -> Any:
    return library("confluent_kafka")


@functools.cache
def request_errors() -> tuple[type[Exception], ...]:
    """What a request can raise in a cluster with faults. The first call installs all libraries."""
    return (Failed, OSError, http.client.HTTPException, aws("botocore.exceptions").BotoCoreError,
            aws("botocore.exceptions").ClientError, aws("urllib3.exceptions").HTTPError, kafka().KafkaException,
            kazoo("exceptions").KazooException, kazoo("handlers.threading").KazooTimeoutError, grpc().RpcError)

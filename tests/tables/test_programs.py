"""Unchanged SDKs and applications, with TLS and the user of `synod user add-app`."""

import contextlib
import json
import pathlib
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from tests.files import clients
from tests.files.buckets import Bucket
from tests.harness.checks import Failed, eventually, expect, need, wait_for
from tests.harness.cluster import DYNAMODB_PORT, Cluster
from tests.harness.installs import conda_program, go_program, java_programs, npm_program, python_packages
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.processes import Command, output, output_of, started
from tests.harness.run import Run
from tests.harness.s3 import AccessKey
from tests.tables.client import dynamo, item

BUILD, SOURCES = INSTALLS / "tables", TESTS / "tables" / "programs"
TABLE = "shop.orders"
PROXY_HOST = "127.0.3.1"


def add_app(cluster: Cluster) -> None:
    """From now on, clients sign with the key of the application `shop`."""
    variables = cluster.read("user", "add-app", "shop")
    assert variables["AWS_ENDPOINT_URL_DYNAMODB"] in [dynamo(cluster, it).url for it in cluster.members]
    cluster.key = AccessKey(variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"])


@pytest.fixture
def cluster(run: Run) -> Iterator[Cluster]:
    with run.cluster(ports=("s3", "dynamodb"), has_tls=True, has_bucket=False) as nodes:
        nodes.enable_authentication()
        add_app(nodes)
        yield nodes


def settings(cluster: Cluster, url: str = "") -> dict[str, str]:
    return clients.settings(cluster, "n1") | {"AWS_ENDPOINT_URL_DYNAMODB": url or dynamo(cluster).url,
                                              "AWS_ENDPOINT_URL_DYNAMODB_STREAMS": url or dynamo(cluster).url,
                                              "AWS_ENDPOINT_URL_S3": cluster.gateway("n1").url()}


def boto3(cluster: Cluster, function: str, url: str = "", table: str = TABLE) -> None:
    python = clients.python_programs("boto3") / "python"
    output_of([python, SOURCES / "applications.py", function, table], settings(cluster, url))


def kill_table_leader(cluster: Cluster) -> None:
    def leader() -> str:
        name = cluster.read("table", "describe", TABLE)["shards"][0]["leader"]
        expect(name in cluster.members, "the table has no leader")
        return str(name)

    cluster.kill(eventually(leader))


@pytest.mark.smoke
def test_boto3(cluster: Cluster) -> None:
    """The default retries suffice after the table's leader is killed. Other applications' tables are refused."""
    boto3(cluster, "place_orders")
    with pytest.raises(Failed, match="AccessDeniedException"):
        boto3(cluster, "place_orders", table="bank.orders")
    kill_table_leader(cluster)
    boto3(cluster, "continue_orders", dynamo(cluster, cluster.running()[0]).url)


def test_boto3_reads_a_stream(cluster: Cluster) -> None:
    boto3(cluster, "follow_orders")


@contextlib.contextmanager
def proxy(cluster: Cluster, *flags: str) -> Iterator[str]:
    address, servers = f"{PROXY_HOST}:{DYNAMODB_PORT}", ",".join(cluster.addresses(DYNAMODB_PORT))
    with started([cluster.synod, "proxy", *flags, "--listen", address, "--servers", servers],
                 cluster.directory / "proxy.log"):
        wait_for("the proxy listens", lambda: address in output(["ss", "--listening", "--tcp", "--numeric"]))
        yield f"{'https' if cluster.tls else 'http'}://{address}"


@pytest.mark.parametrize("has_tls", [False, True], ids=["http", "tcp"])
def test_proxy(run: Run, has_tls: bool) -> None:
    """Signatures pass `synod proxy`, and its URL outlives a member. The TLS is that of `synod init`."""
    with run.nodes(ports=("dynamodb",), has_tls=has_tls, has_peer_tls=has_tls, has_builtin_ca=has_tls) as cluster:
        if has_tls:
            cluster.flags.append(f"--cert-hosts={PROXY_HOST}")
            cluster.set_up()
        else:
            cluster.start(*cluster.members)
            cluster.enable_authentication()
        add_app(cluster)
        with proxy(cluster, *["--tcp"] * has_tls) as url:
            boto3(cluster, "place_orders", url)
            kill_table_leader(cluster)
            boto3(cluster, "continue_orders", url)


def test_aws_cli(cluster: Cluster) -> None:
    """Waiters, paging, a failed condition, and transactions."""
    def aws(words: str, *documents: object) -> Any:
        program = clients.python_programs("awscli") / "aws"
        printed = output_of([program, "dynamodb", *shlex.split(words), *map(json.dumps, documents)], settings(cluster))
        return json.loads(printed or "null")

    def insert(*ids: str) -> None:
        aws("transact-write-items --transact-items",
            [{"Put": {"TableName": TABLE, "Item": item(id=it), "ConditionExpression": is_new}} for it in ids])

    table, is_new = f"--table-name {TABLE}", "attribute_not_exists(id)"
    aws(f"create-table {table} --provisioned-throughput ReadCapacityUnits=1,WriteCapacityUnits=1 "
        "--attribute-definitions AttributeName=id,AttributeType=S --key-schema AttributeName=id,KeyType=HASH")
    aws(f"wait table-exists {table}")
    insert("a", "b", "c")
    with pytest.raises(Failed, match="ConditionalCheckFailedException"):
        aws(f"put-item {table} --condition-expression {is_new} --item", item(id="a"))
    with pytest.raises(Failed, match=r"TransactionCanceledException.*\[None, ConditionalCheckFailed\]"):
        insert("d", "a")
    assert sorted(aws(f"scan {table} --page-size 2 --query Items[].id.S")) == ["a", "b", "c"]
    assert aws("list-tables") == {"TableNames": [TABLE]}
    aws(f"delete-table {table}")
    aws(f"wait table-not-exists {table}")


def expect_orders(cluster: Cluster, program: Command) -> None:
    """Each program places the orders 8 to 11. The transaction with order 12 is cancelled."""
    output_of([*program, TABLE], settings(cluster))
    assert [int(it["number"]["N"]) for it in dynamo(cluster, "n2").scan(TABLE)] == [8, 9, 10, 11]


def test_javascript(cluster: Cluster) -> None:
    expect_orders(cluster, npm_program(BUILD / "javascript", SOURCES / "javascript" / "orders.mjs"))


def test_go(cluster: Cluster) -> None:
    expect_orders(cluster, [go_program(SOURCES / "go", BUILD / "go")])


def test_java(cluster: Cluster) -> None:
    need("keytool")
    store = cluster.directory / "trusted.p12"
    output_of(["keytool", "-importcert", "-noprompt", "-file", cluster.directory / "ca.pem", "-keystore", store,
               "-storepass", "public"])
    expect_orders(cluster, ["java", f"-Djavax.net.ssl.trustStore={store}", "-Djavax.net.ssl.trustStorePassword=public",
                            "--class-path", java_programs(BUILD / "java", SOURCES / "java"), "Orders"])


@pytest.mark.parametrize("function", ["pynamodb_models", "celery_results", "langgraph_checkpoints"])
def test_library(cluster: Cluster, function: str) -> None:
    """Versioned models with an index, the results of a chord, and a graph that resumes after an interrupt."""
    python = python_packages(BUILD / "applications", SOURCES / "applications.txt") / "python"
    output_of([python, SOURCES / "applications.py", function, TABLE], settings(cluster))


def test_opentofu(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    """An `apply` that waits for approval locks another one out. After a kill, `force-unlock` frees the state."""
    program = conda_program(clients.BUILD, "tofu", "1.11.5", "opentofu")

    def tofu(words: str) -> str:
        return output_of([program, *words.split()], settings(cluster, dynamo(cluster, "n2").url), cwd=tmp_path)

    def lock() -> Any:
        return dynamo(cluster).get("shop.locks", item(LockID="shop/main.tfstate"))

    bucket = eventually(Bucket(cluster.gateway("n1"), "shop").create)
    cluster.await_copies()
    dynamo(cluster).create("shop.locks", "LockID:S")
    shutil.copy(SOURCES / "locks.tf", tmp_path)
    tofu("init")
    tofu("apply -auto-approve -var text=first")
    assert b'"first"' in bucket.get("main.tfstate") and not lock()
    with started([program, "apply", "-var", "text=unapproved"], cluster.directory / "tofu.log", cwd=tmp_path,
                 env=settings(cluster), stdin=subprocess.PIPE):
        wait_for("the state is locked", lock)
        holder = json.loads(lock()["Info"]["S"])["ID"]
        with pytest.raises(Failed, match=f"(?s)ConditionalCheckFailedException.*{holder}"):
            tofu("apply -auto-approve -var text=second")
    tofu(f"force-unlock -force {holder}")
    tofu("apply -auto-approve -var text=third")
    assert tofu("output -raw text") == "third" and not lock()

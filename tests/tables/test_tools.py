"""What tools ask for beside items: settings for encryption and recovery, limits, endpoints, and CORS."""

import contextlib
import http.client
import pathlib
import shlex
import shutil
import subprocess
from typing import Any

import pytest

from tests.backups.stores import second_synod
from tests.docs.shell import run_script
from tests.files import clients
from tests.harness.checks import TIMEOUT_SECONDS
from tests.harness.installs import conda_package, conda_program
from tests.harness.processes import clean_environment
from tests.harness.run import Run
from tests.tables.client import Dynamo, Item, Refused, dynamo
from tests.tables.test_commits import BEFORE_GUIDE
from tests.tables.test_programs import BUILD, SOURCES

ENCRYPTED: Item = {"Enabled": True, "SSEType": "KMS"}
KEY_ARN = "arn:aws:kms:us-east-1:000000000000:key/1"
PAGE = "http://localhost:5173"


def encryption(client: Dynamo) -> Any:
    return client.call("DescribeTable", TableName="orders")["Table"].get("SSEDescription")


def recovery(client: Dynamo) -> Any:
    described = client.call("DescribeContinuousBackups", TableName="orders")
    return described["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]


def set_recovery(client: Dynamo, is_enabled: bool = True, **more: int) -> None:
    client.call("UpdateContinuousBackups", TableName="orders",
                PointInTimeRecoverySpecification={"PointInTimeRecoveryEnabled": is_enabled, **more})


def test_encryption_is_accepted_and_reported_only_while_it_is_true(run: Run) -> None:
    with run.cluster(ports=("dynamodb",), size=1, user=None) as cluster:
        def restart(*flags: str) -> None:
            cluster.stop("n1")
            cluster.flags = [*usual, *flags]
            cluster.start("n1")

        client, usual = dynamo(cluster), list(cluster.flags)
        with pytest.raises(Refused, match="--dynamodb-encrypted-disks"):
            client.create("orders", "id:S", SSESpecification=ENCRYPTED)
        restart("--dynamodb-encrypted-disks")
        client.create("orders", "id:S", SSESpecification=ENCRYPTED)
        assert encryption(client) == {"Status": "ENABLED", "SSEType": "KMS"}
        with_key = ENCRYPTED | {"KMSMasterKeyId": KEY_ARN}
        with pytest.raises(Refused, match="KMSMasterKeyId"):
            client.call("UpdateTable", TableName="orders", SSESpecification=with_key)

        restart("--dynamodb-emulate-protection")
        client.call("UpdateTable", TableName="orders", SSESpecification=with_key)
        set_recovery(client)
        assert encryption(client) == {"Status": "ENABLED", "SSEType": "KMS", "KMSMasterKeyArn": KEY_ARN}
        assert recovery(client)["RecoveryPeriodInDays"] == 35
        restart()
        assert encryption(client) is None and recovery(client) == {"PointInTimeRecoveryStatus": "DISABLED"}


def test_recovery_needs_scheduled_backups(run: Run) -> None:
    with (second_synod(run.synod, run.directory) as store,
          run.cluster(ports=("dynamodb",), size=1, user=None) as cluster):
        client = dynamo(cluster)
        with pytest.raises(Refused, match="TableNotFoundException"):
            recovery(client)
        created = client.create("orders", "id:S")["TableDescription"]["CreationDateTime"]
        with pytest.raises(Refused, match="synod backup schedule"):
            set_recovery(client)
        store.schedule(cluster, "--keep-all=3d")
        for days, text in ((4, "--keep-all 4d"), (0, "1 to 35"), (36, "1 to 35")):
            with pytest.raises(Refused, match=text):
                set_recovery(client, RecoveryPeriodInDays=days)
        assert recovery(client) == {"PointInTimeRecoveryStatus": "DISABLED"}
        set_recovery(client)
        found = recovery(client)
        assert (found["PointInTimeRecoveryStatus"], found["RecoveryPeriodInDays"]) == ("ENABLED", 3)
        assert created <= found["EarliestRestorableDateTime"] <= found["LatestRestorableDateTime"]
        cluster.run("backup", "unschedule")
        assert recovery(client) == {"PointInTimeRecoveryStatus": "DISABLED"}
        set_recovery(client, False)


APPLY_AND_PLAN = """
export TF_VAR_endpoint=http://127.0.0.1:8800 TF_CLI_CONFIG_FILE=$PWD/settings.tfrc
tofu apply -auto-approve -no-color
tofu plan -no-color
"""


def install_opentofu(directory: pathlib.Path, module: str) -> pathlib.Path:
    """Copies a module, and writes settings.tfrc, which names Amazon's provider. Returns the program."""
    tofu = conda_program(clients.BUILD, "tofu", "1.11.5", "opentofu")
    provider = next(conda_package(BUILD, "terraform-provider-aws", "6.46.0").rglob("terraform-provider-aws_*"))
    (directory / "settings.tfrc").write_text(
        f'provider_installation {{\n  dev_overrides {{\n    "hashicorp/aws" = "{provider.parent}"\n  }}\n}}\n')
    shutil.copy(SOURCES / module, directory)
    return tofu


def test_opentofu_applies_a_table_in_synod_dev(synod: str, directory: pathlib.Path) -> None:
    """With Amazon's provider. A second plan is empty."""
    tofu = install_opentofu(directory, "orders.tf")
    (directory / "synod").symlink_to(synod)
    path = f"PATH=$PWD:{shlex.quote(str(tofu.parent))}:$PATH"
    printed = run_script("\n".join([path, BEFORE_GUIDE, APPLY_AND_PLAN]), directory)
    assert ":table/orders/stream/" in printed and "No changes." in printed, printed


@pytest.mark.timeout(1200)
def test_opentofu_reads_every_setting_back(run: Run) -> None:
    """A plan is empty after the tables are created, after each setting has changed, and after a change of copies."""
    program = install_opentofu(run.directory, "settings.tf")
    with run.cluster("--dynamodb-emulate-protection", ports=("dynamodb",), size=5, user=None) as cluster:
        environment = clean_environment(run.directory) | {
            "TF_CLI_CONFIG_FILE": str(run.directory / "settings.tfrc"), "TF_VAR_endpoint": dynamo(cluster).url}

        def tofu(*words: str) -> str:
            ended = subprocess.run([program, *words, "-no-color"], cwd=run.directory, env=environment, text=True,
                                   capture_output=True, timeout=5 * TIMEOUT_SECONDS)
            assert ended.returncode == 0, ended.stdout + ended.stderr
            return ended.stdout

        for is_changed in ("false", "true"):
            environment["TF_VAR_is_changed"] = is_changed
            assert "0 destroyed" in tofu("apply", "-auto-approve")
            tofu("plan", "-detailed-exitcode")
        assert cluster.read("cluster", "copies")["copies"] == 3
        cluster.run("cluster", "copies", "5", "--wait")
        tofu("plan", "-detailed-exitcode")


def test_an_unsupported_operation_says_so_whatever_its_size(run: Run) -> None:
    with run.cluster(ports=("dynamodb",), size=1, user=None) as cluster:
        for count in (1, 10):
            statement = {"Statement": "INSERT INTO orders VALUE ?", "Parameters": [{"S": "x" * 300_000}]}
            with pytest.raises(Refused, match="UnknownOperationException: BatchExecuteStatement is not supported"):
                dynamo(cluster).call("BatchExecuteStatement", Statements=[statement] * count)


def ask(client: Dynamo, method: str, headers: dict[str, str]) -> tuple[int, dict[str, str]]:
    """Returns the status, and the headers of CORS."""
    with contextlib.closing(http.client.HTTPConnection(client.host, client.port, timeout=60)) as connection:
        connection.request(method, "/", b"{}" if method == "POST" else None, headers)
        response = connection.getresponse()
        named = {name.lower(): value for name, value in response.getheaders()}
    return response.status, {name.removeprefix("access-control-"): value for name, value in named.items()
                             if name.startswith("access-control-")}


def test_limits_endpoints_and_web_pages(run: Run) -> None:
    with run.cluster(f"--cors={PAGE}", ports=("dynamodb",), size=1, user=None) as cluster:
        client = dynamo(cluster)
        assert client.call("DescribeLimits")["TableMaxWriteCapacityUnits"] == 40_000
        assert client.call("DescribeEndpoints") == {
            "Endpoints": [{"Address": f"{client.host}:{client.port}", "CachePeriodInMinutes": 1440}]}

        asked = "authorization,x-amz-date,x-amz-target"
        preflight = {"Access-Control-Request-Method": "POST", "Access-Control-Request-Headers": asked}
        status, headers = ask(client, "OPTIONS", preflight | {"Origin": PAGE})
        assert (status, headers["allow-origin"], headers["allow-headers"]) == (200, PAGE, asked)
        for operation, wanted in (("ListTables", 200), ("GetItem", 400)):
            status, headers = ask(client, "POST", client.headers(operation, b"{}") | {"Origin": PAGE})
            assert (status, headers["allow-origin"]) == (wanted, PAGE) and "x-amz-crc32" in headers["expose-headers"]
        listing = client.headers("ListTables", b"{}")
        assert ask(client, "POST", listing) == (200, {})
        for other in (f"{PAGE}0", "null"):
            assert ask(client, "OPTIONS", preflight | {"Origin": other}) == (400, {})
            assert ask(client, "POST", listing | {"Origin": other}) == (400, {})

"""Settings take effect on every member while it runs."""

import json
import urllib.error
import urllib.request

import pytest

from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import REFUSED, ZOOKEEPER_PORT, Cluster
from tests.harness.run import Run
from tests.zookeeper.installs import kazoo

PAGE = "https://page.example"
SAGA = {"gid": "order", "trans_type": "saga", "payloads": ["{}"],
        "steps": [{"action": "http://127.0.0.1:1/take", "compensate": "http://127.0.0.1:1/undo"}]}


def status_of(address: str, path: str, body: object, **headers: str) -> int:
    headers["Content-Type"] = "application/json"
    request = urllib.request.Request(f"http://{address}{path}", json.dumps(body).encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
            return int(response.status)
    except urllib.error.HTTPError as error:
        return error.code


def await_status(cluster: Cluster, is_accepted: bool, path: str, body: object, **headers: str) -> None:
    def holds() -> None:
        statuses = [status_of(address, path, body, **headers) for address in cluster.addresses()]
        expect(all((it == 200) == is_accepted for it in statuses), f"{path} gets {statuses}")

    eventually(holds)


@pytest.mark.smoke
def test_no_restart(run: Run) -> None:
    """Each request is refused, then accepted, and then refused again."""
    put = {"key": "YQ==", "value": "YQ=="}
    cases = [
        ("max-request-bytes", "2MiB", "/v3/kv/put", put | {"value": "YWFh" * 600_000}, {}),
        ("max-txn-ops", "200", "/v3/kv/txn", {"success": [{"request_range": {"key": "YQ=="}}] * 200}, {}),
        ("cors", PAGE, "/v3/kv/put", put, {"Origin": PAGE}),
        ("saga-urls", "http://127.0.0.1:1", "/api/dtmsvr/submit", SAGA, {}),
    ]
    with run.cluster(ports=(), user=None, has_bucket=False) as cluster:
        for name, value, path, body, headers in cases:
            await_status(cluster, False, path, body, **headers)
            cluster.run("config", "set", name, value)
            await_status(cluster, True, path, body, **headers)
            cluster.run("config", "unset", name)
            await_status(cluster, False, path, body, **headers)
        assert not cluster.findings("restart-needed")
        refused = cluster.attempt("config", "set", "without-client-certs", "s3")
        assert (refused.returncode, "auth enable" in refused.stderr) == (REFUSED, True), refused.stderr


def test_zookeeper(run: Run) -> None:
    """A client that is connected gets the new limit, and keeps its session."""
    with run.cluster(ports=("zookeeper",), user=None, has_bucket=False) as cluster:
        client = kazoo("client").KazooClient(hosts=",".join(cluster.addresses(ZOOKEEPER_PORT)), timeout=30)
        client.start(timeout=TIMEOUT_SECONDS)
        try:
            client.create("/held", ephemeral=True)
            states: list[str] = []
            client.add_listener(states.append)
            cluster.run("config", "set", "zookeeper-max-request-bytes", "2000000")
            eventually(lambda: expect(states[-1:] == ["CONNECTED"], f"the client was {states}"))
            client.retry(client.set, "/held", b"x" * 1_500_000)
            assert "LOST" not in states
        finally:
            client.stop()
            client.close()

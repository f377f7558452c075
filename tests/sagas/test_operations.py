"""Bad input, broken services, rights, and what operators see and do."""

import contextlib
import http.client
import json
import ssl
import subprocess

import pytest

from tests.harness.checks import eventually, expect, in_parallel
from tests.harness.cluster import CLIENT_PORT, ROOT_USER, SAGAS_ON_LOOPBACK, Cluster
from tests.harness.processes import clean_environment
from tests.harness.run import Run
from tests.harness.s3 import AccessKey
from tests.sagas.api import Coordinator, saga, send
from tests.sagas.tools import SOURCES, Service, base_url, leader, python

# The exit code for a transaction that does not exist.
NO = 1


def start(cluster: Cluster) -> Coordinator:
    cluster.start(*cluster.members)
    return Coordinator(base_url(cluster, "n1"))


def metric(cluster: Cluster, name: str) -> list[float]:
    pages = (send(f"http://{cluster.host(it)}:{CLIENT_PORT}/metrics")[1] for it in cluster.running())
    return [float(line.split()[-1]) for page in pages for line in page.splitlines() if line.startswith(f"{name} ")]


def test_bad_input(run: Run) -> None:
    """Wrong requests are refused with the step and the reason, and store and call nothing."""
    with Service().running() as service, run.nodes(f"--saga-urls={service.url}/api") as cluster:
        api, good = start(cluster), saga("g", f"{service.url}/api", "ok", "ok")
        for changes, reason in (
            (saga("g", service.url, "api/ok", "other"), "step 01: `compensate`"),
            (saga("g", f"{service.url}/api", "ok", "../other"), "step 02: `action`"),
            (saga("g", f"{service.url}/api", "ok", "a b"), "is not a URL"),
            ({"payloads": ["{}", "{a}"]}, "step 02: the payload is not JSON"),
            ({"payloads": ["{}", json.dumps("x" * 2 ** 20)]}, "at most 1048576 bytes"),
            (saga("g", f"{service.url}/api", *["ok"] * 1001), "at most 1000 steps"),
            ({"trans_type": "sage"}, "must be `saga`"),
            ({"trans_type": "workflow"}, "workflows are not supported"),
            ({"gid": "g" * 129}, "1 to 128 bytes"),
        ):
            api.expect(400, "submit", good | changes, reason)
        for body in (b"", b"[]", b"\xff", b"[" * 100_000, json.dumps(good).encode("utf-16")):
            api.expect(400, "submit", body, "not a JSON object")
        api.expect(400, "prepare", good, "a saga is not prepared")
        api.expect(400, "query", None, "`gid`")
        api.expect(405, "submit")
        api.expect(403, "submit", good, Origin="https://page.example")
        api.expect(501, "prepareWorkflow", good, "`prepareWorkflow` is not supported")
        api.expect(409, "submit", {"gid": "g", "trans_type": "tcc"}, "FAILURE")
        expect(api.status("g") is None and not service.calls, f"a refusal had an effect: {service.calls}")

        gid = "FAILURE ONGOING &op=é/+%<b>"
        api.expect(200, "submit", good | {"gid": gid, "wait_result": True})
        expect(api.query(gid)["transaction"]["gid"] == gid and list(service.calls) == [gid], f"{service.calls}")
        expect("FAILURE" not in api.expect(400, "submit", good | {"trans_type": "FAILURE"}), "a word of dtm by chance")
        api.expect(400, "submit", saga(gid, f"{service.url}/api", "other"), "choose another gid")
        api.expect(200, "submit", saga("long", f"{service.url}/api", *["ok"] * 1000))
        api.await_status("long", "succeed")


def test_an_ambiguous_response_ships_nothing(run: Run) -> None:
    """A wrapped refusal is compensated. A vague response waits for an operator, who sees why."""
    with Service().running() as service, run.nodes(SAGAS_ON_LOOPBACK, size=1) as cluster:
        api = start(cluster)
        api.expect(409, "submit", saga("wrapped", service.url, "refuse-wrapped", "ship", wait_result=True))
        api.expect(200, "submit", saga("vague", service.url, "vague", "ship"))
        eventually(lambda: expect("outside of `dtm_result`" in cluster.run("saga", "show", "vague"), "no reason"))
        expect(api.status("vague") == "submitted", "the saga has ended")
        expect(all(it.path != "/ship" for calls in service.calls.values() for it in calls), f"{service.calls}")

        message = {"trans_type": "msg", "steps": [{"action": f"{service.url}/ok"}], "payloads": ["{}"]}
        asking = {"gid": "asking", **message, "query_prepared": f"{service.url}/vague", "timeout_to_fail": 1}
        api.expect(200, "prepare", asking)
        eventually(lambda: expect("outside of" in cluster.run("saga", "show", "asking"), "the query has no reason"))
        expect(api.status("asking") == "prepared", "a vague response has decided the message")


def test_an_unsupported_call_keeps_its_connection(run: Run) -> None:
    """Also if its body is larger than what the node reads together with the head."""
    with run.nodes(SAGAS_ON_LOOPBACK, size=1) as cluster:
        start(cluster)
        with contextlib.closing(http.client.HTTPConnection(cluster.host("n1"), CLIENT_PORT, timeout=60)) as connection:
            connection.connect()
            connection.auto_open = False
            for path, status, text in (("/api/dtmsvr/prepareWorkflow", 501, "not supported"),
                                       ("/api/json-rpc", 501, "-32601"), ("/api/dtmsvr/query", 405, "needs GET"),
                                       ("/v3/kv/absent", 404, ""), ("/v2/keys/a", 404, ""), ("/v3/kv/absent", 404, "")):
                connection.request("POST", path, b" " * 500_000)
                response = connection.getresponse()
                expect(response.status == status and text in response.read().decode(), f"{path}: {response.status}")


def test_broken_services(run: Run) -> None:
    """Nonsense, redirects and silence are retried and shown, and delay no other service; doctor, retry and stop."""
    with Service().running() as service, Service().running() as other, run.nodes(SAGAS_ON_LOOPBACK) as cluster:
        api = start(cluster)
        errors = {"nonsense": "invalid HTTP", "redirect": "HTTP 307, a redirect", "hang": "no response within 1 s",
                  "fail": "HTTP 500 <b>"}
        for name in errors:
            api.expect(425, "submit", saga(name, service.url, "ok", name, request_timeout=1, wait_result=True))
        api.expect(200, "submit", saga("patient", service.url, "fail", retry_interval=3600))

        def is_shown(name: str) -> None:
            wait, = cluster.read("saga", "show", name, at="n3")["waits"]
            expect(wait["attempts"] >= 2 and errors[name] in wait["error"] and wait["step"] == "02", f"{name}: {wait}")

        for name in errors:
            eventually(lambda: is_shown(name))
        expect(f"action 02 waits for {service.url}/fail since 20" in cluster.run("saga", "show", "fail"), "no wait")
        expect(all(it.path != "/target" for it in service.calls["redirect"]), "a redirect was followed")

        in_parallel(lambda it: api.expect(200, "submit", saga(f"queue-{it}", service.url, "hang", request_timeout=600)),
                    range(300), 4)
        api.expect(200, "submit", saga("beside", other.url, "ok", wait_result=True))
        expect(len(cluster.read("saga", "list")) == 305, "the list is not complete")
        eventually(lambda: expect(metric(cluster, "synod_sagas_open") == [305] * 3, "the open ones are not counted"))
        cluster.kill(killed := leader(cluster))
        cluster.start(killed)

        def is_found() -> None:
            findings = json.loads(cluster.attempt("--output=json", "doctor", "--seconds=2").stdout)["findings"]
            expect(any(it["kind"] == "sagas-stuck" and service.url in it["text"] for it in findings), f"{findings}")

        eventually(is_found, 120)
        expect(sum(metric(cluster, "synod_sagas_stuck")) > 0, "the stuck ones are not counted")
        expect(cluster.run("saga", "stop", "fail").startswith("failed\nreason: stopped by"), "it is not stopped")
        expect(cluster.read("saga", "stop", "--undo", "redirect")["status"] == "aborting", "it is not undone")
        service.repaired.set()
        cluster.run("saga", "retry", "patient")
        for name in ("nonsense", "hang"):
            cluster.attempt("saga", "retry", name)
        eventually(lambda: expect(cluster.run("saga", "list") == "", "some are still open"))
        undone = {name: [it.query for it in service.calls[name] if it.path == "/undo"] for name in errors}
        expect({name: len(it) for name, it in undone.items() if it} == {"redirect": 2}, f"compensations: {undone}")
        cluster.is_refused("saga", "stop", "patient")
        expect(cluster.attempt("saga", "show", "absent").returncode == NO, "an absent one is shown")


def test_limits(run: Run) -> None:
    """Finished transactions expire; at the quota only open ones go on; without --saga-urls all pause."""
    flags = (SAGAS_ON_LOOPBACK, "--saga-keep-finished=3s", "--quota-backend-bytes=3000000")
    with Service().running() as service, run.nodes(*flags, size=1) as cluster:
        api = start(cluster)
        api.expect(200, "submit", saga("open", service.url, "fail", retry_interval=3600))
        api.expect(200, "submit", saga("done", service.url, "ok", wait_result=True))
        api.await_status("done", None)
        api.expect(200, "prepare", {"gid": "brief", "trans_type": "tcc", "timeout_to_fail": 5})

        cluster.kill("n1")
        cluster.flags.remove(SAGAS_ON_LOOPBACK)
        start(cluster).expect(501, "submit", saga("new", service.url, "ok"), "--saga-urls")
        health = ("--output=json", "cluster", "health")
        eventually(lambda: expect("may call no service" in cluster.attempt(*health).stdout, "no finding"))
        cluster.run("saga", "retry", "open")
        cluster.kill("n1")
        expect(len(service.calls["open"]) == 1, "a member without --saga-urls has called")
        cluster.flags.append(SAGAS_ON_LOOPBACK)
        start(cluster).await_status("brief", "failed")

        large = [json.dumps(run.chance.randbytes(400_000).hex())]
        numbers = iter(range(10 ** 6))
        eventually(lambda: api.expect(507, "submit", saga(str(next(numbers)), service.url, "fail", payloads=large)))
        api.expect(200, "submit", saga("open", service.url, "fail", retry_interval=3600))
        service.repaired.set()
        cluster.run("saga", "retry", "open")
        api.await_status("open", "succeed")


@pytest.mark.smoke
def test_rights(run: Run) -> None:
    """Five nodes with TLS and users: tokens work only for their gids; https to services; the audit log."""
    service = Service()
    url = f"https://127.0.0.1:{service.server_port}"
    flags = (f"--saga-urls={url},http://127.0.0.1:*", "--saga-ca-file=peer-ca.pem", "--saga-cert-file=caller.pem",
             "--saga-key-file=caller.key", "--root-password-file=root-password")
    with run.nodes(*flags, size=5, has_tls=True) as cluster, Service().running() as plain:
        cluster.issue("service", "service", "peer-ca", "subjectAltName=IP:127.0.0.1\n")
        cluster.issue("caller", "caller", "peer-ca", "extendedKeyUsage=clientAuth\n")
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=cluster.directory / "peer-ca.pem")
        tls.load_cert_chain(cluster.directory / "service.pem", cluster.directory / "service.key")
        tls.verify_mode, service.socket = ssl.CERT_REQUIRED, tls.wrap_socket(service.socket, server_side=True)
        cluster.start(*cluster.members)
        shop = ("shop", ROOT_USER[1])
        cluster.run("user", "add", "shop", "--new-password-file=root-password")
        cluster.run("role", "add", "orders")
        cluster.run("role", "grant-permission", "orders", "readwrite", "--prefix", "saga:order-")
        cluster.run("user", "grant-role", "shop", "orders")
        token, root_token = (cluster.run("saga", "token", it).strip() for it in ("shop", "root"))

        def at(name: str, token: str) -> Coordinator:
            return Coordinator(base_url(cluster, name, "https"), cluster.tls, token)

        with service.running():
            secret = {"X-Test": "a secret header"}
            at("n1", token).expect(200, "submit", saga("order-1", url, "ok", wait_result=True, branch_headers=secret))
        expect(service.calls["order-1"][0].test_header == secret["X-Test"], f"the header: {service.calls}")
        at("n2", root_token).expect(200, "submit", saga("pay-1", plain.url, "ok", wait_result=True))
        key = cluster.read("user", "key", "create", "shop")
        for wrong in ("", ":".join(ROOT_USER), f"{key['access_key_id']}:{key['secret_access_key']}", token + "A"):
            at("n3", wrong).expect(401, "submit", saga("order-2", plain.url, "ok"), "synod saga token")
            at("n3", wrong).expect(401, "query?gid=order-1")
        at("n4", token).expect(403, "submit", saga("pay-2", plain.url, "ok"))
        at("n4", token).expect(403, "query?gid=pay-1")
        listed = cluster.read("saga", "list", "--finished", user=shop)
        expect([(it["gid"], it["user"]) for it in listed] == [("order-1", "shop")], f"the shop sees {listed}")
        for words in (("show", "pay-1"), ("stop", "order-1"), ("token", "shop")):
            cluster.is_refused("saga", *words, user=shop)

        key_id, password = root_token.split(":")
        cluster.is_refused("get", "a", user=(key_id, password))
        cluster.gateway("n1", AccessKey(key_id, password)).request("PUT", "bucket").expect(403, "S3 with the token")
        trust = {"REQUESTS_CA_BUNDLE": str(cluster.directory / "ca.pem")}
        base = base_url(cluster, "n5", "https").replace("//", f"//{root_token}@")
        ended = subprocess.run([python(), SOURCES / "cases.py", base, plain.url], capture_output=True, text=True,
                               env=clean_environment(run.directory) | trust)
        expect(ended.stdout.count(" ok\n") == 5, f"dtm's Python client with a token: {ended.stdout}{ended.stderr}")
        shown = at("n5", token).expect(200, "query?gid=order-1") + str(cluster.read("saga", "show", "order-1"))
        cluster.run("user", "key", "delete", token.split(":")[0])
        for name in cluster.members:
            at(name, token).expect(401, "query?gid=order-1")

        def audit() -> str:
            return "".join(it.read_text() for it in cluster.directory.glob("n*/audit*.*"))

        eventually(lambda: expect("gid=pay-2" in audit() and "Sagas/Stop" in audit(), f"the audit log: {audit()}"))
        written = shown + audit() + "".join(it.read_text() for it in cluster.directory.glob("n?.log"))
        leaked = [it for it in (token.split(":")[1], password, ROOT_USER[1], *secret.values()) if it in written]
        expect(not leaked, f"these are shown or logged: {leaked}")

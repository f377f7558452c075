"""Clients with certificates: ann keeps a znode to herself, and bob is refused. The certificates are in a directory."""

import sys

from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import ACL, Id


def connect(server: str, directory: str, name: str) -> KazooClient:
    client = KazooClient(hosts=server, use_ssl=True, verify_certs=True, ca=f"{directory}/ca.pem",
                         certfile=f"{directory}/{name}.pem", keyfile=f"{directory}/{name}.key")
    client.start(timeout=60)
    return client


def main() -> None:
    server, directory = sys.argv[1:]
    ann, bob = (connect(server, directory, name) for name in ("ann", "bob"))
    ann.create("/secret", b"of ann", acl=[ACL(31, Id("x509", "CN=ann,O=Synod"))])
    assert ann.get("/secret")[0] == b"of ann"
    try:
        bob.get("/secret")
    except NoAuthError:
        return
    raise SystemExit("bob reads what is ann's")


main()

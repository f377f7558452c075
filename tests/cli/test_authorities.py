"""Which CAs verify a server if no flag names them."""

import shutil
import subprocess

from tests.harness.checks import TIMEOUT_SECONDS
from tests.harness.processes import clean_environment
from tests.harness.run import Run

# Runs its arguments as on a system without CAs.
WITHOUT_STORE = 'for it in /etc/ssl /etc/pki; do [ ! -d $it ] || mount -t tmpfs none $it || exit; done; exec "$@"'


def test_the_built_in_cas_stand_in_only_for_a_missing_store(run: Run) -> None:
    """The cluster's own CA is unknown to the built-in ones, so a command that uses them ends at its certificate."""
    with run.cluster(ports=(), size=1, has_tls=True) as cluster:
        def put(**variables: str) -> str:
            command = [cluster.synod, f"--endpoints=https://{cluster.addresses()[0]}", "put", "a", "1"]
            return subprocess.run(["unshare", "--map-root-user", "--mount", "sh", "-c", WITHOUT_STORE, "sh", *command],
                                  env=clean_environment(run.directory) | variables, cwd=cluster.directory,
                                  capture_output=True, text=True, timeout=TIMEOUT_SECONDS).stderr

        store = run.directory / "store"
        store.mkdir()
        assert "signed by none of the authorities" in (refusal := put()) and "--cacert" in refusal
        assert "absent.pem does not exist" in put(SSL_CERT_FILE="absent.pem")
        assert "no readable CA" in put(SSL_CERT_DIR=str(store))
        shutil.copy(cluster.directory / "ca.pem", store)
        assert put(SSL_CERT_DIR=str(store)) == put(SSL_CERT_FILE="ca.pem") == ""

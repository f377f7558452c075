"""OpenTofu with Amazon's provider reads back every setting of buckets and objects."""

import pathlib
import shutil
import subprocess

import pytest

from tests.files.buckets import in_days
from tests.files.clients import BUILD, SOURCES, settings
from tests.harness.checks import TIMEOUT_SECONDS, expect
from tests.harness.installs import conda_package, conda_program
from tests.harness.run import Run
from tests.tables.test_programs import BUILD as BUILD_OF_TABLES


@pytest.mark.timeout(1200)
def test_a_second_plan_is_empty(run: Run, tmp_path: pathlib.Path) -> None:
    """Also after a change of the settings, and of the cluster's copies."""
    program = conda_program(BUILD, "tofu", "1.11.5", "opentofu")
    package = conda_package(BUILD_OF_TABLES, "terraform-provider-aws", "6.46.0")
    provider = next(package.rglob("terraform-provider-aws_*"))
    (tmp_path / "settings.tfrc").write_text(
        f'provider_installation {{\n  dev_overrides {{\n    "hashicorp/aws" = "{provider.parent}"\n  }}\n}}\n')
    shutil.copy(SOURCES / "buckets.tf", tmp_path)
    with run.cluster(size=5, has_master_key=True) as cluster:
        environment = settings(cluster, "n1") | {
            "TF_CLI_CONFIG_FILE": str(tmp_path / "settings.tfrc"), "TF_VAR_endpoint": cluster.gateway("n1").url(),
            "TF_VAR_retain_until": in_days(3)}

        def tofu(*words: str) -> str:
            ended = subprocess.run([program, *words, "-no-color"], env=environment, cwd=tmp_path, capture_output=True,
                                   text=True, timeout=TIMEOUT_SECONDS)
            expect(ended.returncode == 0, f"`tofu {' '.join(words)}`: {ended.stdout[-6000:]}{ended.stderr[-3000:]}")
            return ended.stdout

        for is_changed in ("false", "true"):
            environment["TF_VAR_is_changed"] = is_changed
            printed = tofu("apply", "-auto-approve")
            assert "0 destroyed" in printed and 'region = "eu-west-1"' in printed, printed
            tofu("plan", "-detailed-exitcode")
        cluster.run("cluster", "copies", "5", "--wait")
        tofu("plan", "-detailed-exitcode")
        tofu("destroy", "-auto-approve")
        assert [it["bucket"] for it in cluster.read("files", "bucket") if it["bucket"] in ("media", "vault")] == []

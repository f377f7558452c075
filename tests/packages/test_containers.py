#!/usr/bin/env python3
"""Starts the image that `packaging/build` has made, as the examples of docs/guides/containers.md say. Needs root.

Each container has a host of its own in a private network, and another address after each restart.
"""

import argparse
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable

from containers_examples import compose, kubernetes, tools
from containers_runtime import Container, Image, Runtime, output_of
from files_cluster import EXISTING
from network import run_inside
from packages import PACKAGES, ROOT
from secure_cluster import eventually, expect, passes


def check_archive(archive: pathlib.Path, image: Image, directory: pathlib.Path) -> None:
    """Docker's format has the same image, and the same binary gives the same archive."""
    copied = directory / "copied"
    output_of("skopeo", "--insecure-policy", "copy", f"docker-archive:{archive}:{image.name}", f"dir:{copied}")
    config = json.loads(output_of("skopeo", "inspect", "--config", f"dir:{copied}"))
    expect(config["config"] == image.config, f"Docker would get {config}")
    binary, again = image.root / "usr/bin/synod", directory / "again.tar"
    version, seconds = image.name.split(":")[1], int(binary.stat().st_mtime)
    subprocess.run([ROOT / "packaging" / "image", binary, "synod", version, config["architecture"], again],
                   env={**os.environ, "SOURCE_DATE_EPOCH": str(seconds), "TZ": "JST-9"}, umask=0o077, check=True)
    expect(again.read_bytes() == archive.read_bytes(), "a second build gives other bytes")


def check_cluster(runtime: Runtime, containers: list[Container]) -> None:
    first, *others = containers
    expect(len(containers) == 3, f"the example has {len(containers)} containers")

    def await_ready() -> None:
        for container in containers:
            eventually(lambda: runtime.expect_ready(container))
            runtime.expect_live(container)

    def expect_value(value: str) -> None:
        for container in containers:
            found = runtime.synod(container, "get", "greeting")
            expect(found == f"{value}\n", f"{container.name} has {found!r}")

    for container in containers:
        runtime.start(container)
    await_ready()
    runtime.synod(first, "put", "greeting", "hello")
    expect_value("hello")
    members = json.loads(runtime.synod(first, "member", "list", "--output=json"))["members"]
    advertised = ",".join(url for member in members for url in member["client_urls"])
    roles = [it["role"] for it in json.loads(runtime.synod(first, "status", "-o", "json", "--endpoints", advertised))]
    expect(sorted(roles) == ["follower", "follower", "leader"], f"the advertised members are {roles}")

    for container in containers:
        runtime.stop(container)
        # As the guide says for a cluster that runs.
        container.arguments.append(EXISTING)
        runtime.start(container)
        await_ready()
    runtime.synod(first, "put", "greeting", "after a rolling restart")

    for container in others:
        runtime.kill(container)
    eventually(lambda: expect(not runtime.is_ready(first), "a member without a quorum is ready"))
    runtime.expect_live(first)
    runtime.kill(first)
    for container in containers:
        runtime.start(container)
    await_ready()
    expect_value("after a rolling restart")
    runtime.expect_snapshot(first)

    lost = containers[-1]
    runtime.kill(lost)
    eventually(lambda: runtime.synod(first, "member", "replace", lost.name))
    shutil.rmtree(lost.data / "synod")
    runtime.start(lost)
    await_ready()
    expect_value("after a rolling restart")


def check_example(read: Callable[[Image, pathlib.Path], list[Container]], image: Image, network: str,
                  directory: pathlib.Path) -> None:
    directory.mkdir()
    containers = read(image, directory)
    with Runtime(image, network, directory) as runtime:
        check_cluster(runtime, containers)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    inside = parser.parse_args().inside
    tools()
    network = run_inside(inside)
    [archive] = PACKAGES.glob("synod-[0-9]*-image.tar")
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        # For the user of the image.
        directory.chmod(0o755)
        image = Image.unpack(archive, directory)
        results = [passes("archive", lambda: check_archive(archive, image, directory))]
        for read in (compose, kubernetes):
            place = directory / read.__name__
            results.append(passes(read.__name__, lambda: check_example(read, image, network, place)))
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Times two release builds, without and with the compute engine, each in an empty build directory.

CPU time is that of Cargo and all that it starts. On two cores, this takes an hour.
"""

import argparse
import os
import pathlib
import resource
import subprocess
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def build(title: str, directory: pathlib.Path, *flags: str) -> float:
    """Prints the figures of one build, and returns its CPU time."""
    with tempfile.TemporaryDirectory(dir=directory.resolve()) as target:
        # A wrapper such as sccache would answer from its cache.
        environment = dict(os.environ, CARGO_TARGET_DIR=target, RUSTC_WRAPPER="")
        began, before = time.monotonic(), children_seconds()
        subprocess.run(["cargo", "build", "--frozen", "--release", "--package=synod", *flags], cwd=ROOT,
                       env=environment, check=True)
        wall, cpu = time.monotonic() - began, children_seconds() - before
        binary = pathlib.Path(target, "release", "synod")
        subprocess.run(["strip", binary], check=True)
        print(f"{title}: {cpu / 60:.1f} min of CPU time, {wall / 60:.1f} min of wall time, "
              f"stripped binary of {binary.stat().st_size / 1e6:.0f} MB", flush=True)
    return cpu


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--directory", type=pathlib.Path, default=pathlib.Path(), help="for the build directories")
    directory = parser.parse_args().directory
    subprocess.run(["cargo", "fetch", "--locked"], cwd=ROOT, check=True)
    without = build("without the engine", directory)
    print(f"ratio of CPU times: {build('with the engine', directory, '--features=compute') / without:.2f}")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Builds the programs of `rust/`, and prints their directory."""

import os
import pathlib

from installs import python_packages, run

HERE = pathlib.Path(__file__).resolve().parent


def build_rust(build: pathlib.Path) -> pathlib.Path:
    """Returns the directory of the programs. `etcd-client` needs `protoc`, which a Python package provides."""
    python = python_packages(build / "python", HERE / "python" / "requirements.txt") / "python"
    protoc = build / "protoc"
    protoc.write_text(f'#!/bin/sh\nexec "{python}" -m grpc_tools.protoc "$@"\n')
    protoc.chmod(0o755)
    run(["cargo", "build", "--release", "--locked", "--quiet", "--manifest-path", HERE / "rust" / "Cargo.toml"],
        env=dict(os.environ, PROTOC=str(protoc), CARGO_TARGET_DIR=str(build / "rust")))
    return build / "rust" / "release"


if __name__ == "__main__":
    print(build_rust(pathlib.Path(os.environ.get("CARGO_TARGET_DIR", HERE.parent / "target")).resolve() / "clients"))

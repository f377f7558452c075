"""Installs the programs that use etcd. As a program, it builds those in Rust, and prints their directory."""

import pathlib

from tests.harness.cargo import rust_programs
from tests.harness.installs import maven_libraries, python_packages
from tests.harness.paths import INSTALLS, TESTS

BUILD, SOURCES = INSTALLS / "etcd", TESTS / "etcd" / "programs"


def python() -> pathlib.Path:
    """An interpreter with `aetcd`."""
    return python_packages(BUILD / "python", SOURCES / "python" / "requirements.txt") / "python"


def users() -> pathlib.Path:
    """The directory with Patroni, Traefik, and an interpreter with `tooz`."""
    return python_packages(BUILD / "users", SOURCES / "users" / "requirements.txt")


def class_path() -> str:
    return maven_libraries(BUILD / "java", SOURCES / "java" / "pom.xml")


def rust() -> pathlib.Path:
    """Returns the directory of the programs. `etcd-client` needs `protoc`, which a Python package provides."""
    interpreter, protoc = python(), BUILD / "protoc"
    protoc.write_text(f'#!/bin/sh\nexec "{interpreter}" -m grpc_tools.protoc "$@"\n')
    protoc.chmod(0o755)
    return rust_programs(SOURCES / "rust", BUILD / "rust", is_release=True, PROTOC=str(protoc))


if __name__ == "__main__":
    print(rust())

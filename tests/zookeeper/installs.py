"""Installs kazoo, Curator and ZooKeeper itself."""

import logging
import pathlib
from typing import Any

from tests.harness.installs import maven_libraries, python_module, python_packages
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.processes import Command

BUILD, SOURCES = INSTALLS / "zookeeper", TESTS / "zookeeper" / "programs"


def kazoo(module: str) -> Any:
    """Imports a module such as `client`."""
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    return python_module(BUILD / "kazoo", SOURCES / "kazoo.txt", f"kazoo.{module}")


def in_python(program: str, *arguments: str | pathlib.Path) -> Command:
    """The command of a program that uses kazoo."""
    return [python_packages(BUILD / "kazoo", SOURCES / "kazoo.txt") / "python", SOURCES / program, *arguments]


def java(*arguments: str | pathlib.Path) -> Command:
    """A command with ZooKeeper's and Curator's classes."""
    return ["java", "--class-path", maven_libraries(BUILD / "java", SOURCES / "pom.xml"), *arguments]

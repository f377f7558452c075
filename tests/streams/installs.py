"""Installs Kafka's clients, its tools and its broker. The programs and versions are in `programs/`."""

import functools
import pathlib
from collections.abc import Sequence
from typing import Any

from tests.harness.cargo import rust_programs
from tests.harness.checks import need
from tests.harness.installs import (
    conda_package,
    conda_program,
    go_program,
    java_programs,
    maven_libraries,
    npm_program,
    python_module,
    python_packages,
)
from tests.harness.paths import INSTALLS, TESTS
from tests.harness.processes import SHORT_LIVED_JVM, Command

BUILD, SOURCES = INSTALLS / "streams", TESTS / "streams" / "programs"
APPLICATIONS = SOURCES / "applications"
# `@platformatic/kafka` needs at least 22.
NODE_VERSION = "24.16.0"
LIBRDKAFKA_VERSION = "2.14.1"
JAVA_OPTIONS = (*SHORT_LIVED_JVM, "-Xmx512m", "-Djava.net.preferIPv4Stack=true")


def python() -> pathlib.Path:
    """An interpreter with the three libraries."""
    return python_packages(BUILD / "python", SOURCES / "requirements.txt") / "python"


def library(name: str) -> Any:
    """Imports a module such as `confluent_kafka.admin`."""
    return python_module(BUILD / "python", SOURCES / "requirements.txt", name)


def kcat() -> str:
    """Debian's, whose librdkafka is the oldest in wide use."""
    need("kcat")
    return "kcat"


def javascript(name: str = "work.mjs") -> Command:
    """A program in a folder of its own has its own packages."""
    folder = (SOURCES / name).parent
    _, program = npm_program(BUILD / ("javascript" if folder == SOURCES else folder.name), SOURCES / name)
    return [conda_program(BUILD, "node", NODE_VERSION, "nodejs"), program]


def go() -> pathlib.Path:
    return go_program(SOURCES / "go", BUILD / "go")


@functools.cache
def rust() -> pathlib.Path:
    need("cargo", "pkg-config")
    prefix = conda_package(BUILD, "librdkafka", LIBRDKAFKA_VERSION)
    # Replaces the package's own file, which needs those of all its dependencies.
    (prefix / "rdkafka.pc").write_text(
        f"Name: rdkafka\nDescription:\nVersion: {LIBRDKAFKA_VERSION}\nLibs: -L{prefix}/lib -lrdkafka\n")
    return rust_programs(SOURCES / "rust", BUILD / "rust", PKG_CONFIG_PATH=str(prefix),
                         RUSTFLAGS=f"-Clink-arg=-Wl,-rpath,{prefix}/lib") / "synod-clients-streams"


def java(*words: str | pathlib.Path, options: Sequence[str] = JAVA_OPTIONS, classes: str = "") -> Command:
    """The words are flags of the JVM, a class, and its arguments."""
    return ["java", *options, f"-Dlog4j2.configurationFile={SOURCES / 'log4j2.properties'}",
            "--class-path", classes or java_programs(BUILD, SOURCES), *words]


def java_application(*words: str | pathlib.Path) -> Command:
    """Like `java`, with Kafka Connect, MirrorMaker, Kafka Streams and Debezium."""
    return java(*words, classes=maven_libraries(BUILD / "application-jars", APPLICATIONS / "pom.xml"))


def python_application(name: str) -> Command:
    programs = python_packages(BUILD / "application-python", APPLICATIONS / "requirements.txt")
    return [programs / "python", APPLICATIONS / name]

"""Installs Kafka's clients, its tools and its broker. The programs and versions are in `streams/`."""

import functools
import importlib
import os
import pathlib
import shutil
import zlib
from collections.abc import Callable, Sequence
from typing import Any

from files_tools import HERE, TARGET
from installs import Command, conda_program, go_program, maven_libraries, npm_program, run, use_python_packages

BUILD, SOURCES = TARGET / "clients" / "streams", HERE / "streams"
# `@platformatic/kafka` needs at least 22.
NODE_VERSION = "24.16.0"
LIBRDKAFKA_VERSION = "2.14.1"
# Halves the CPU time of a JVM that runs for seconds.
JAVA_OPTIONS = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Djava.net.preferIPv4Stack=true")


def built(name: str, sources: Sequence[pathlib.Path], build: Callable[[pathlib.Path], object]) -> pathlib.Path:
    """Fills a directory, unless that was done from the same sources. It gets its name once it is complete."""
    place = BUILD / f"{name}-{zlib.crc32(b''.join(it.read_bytes() for it in sources)):08x}"
    if not place.exists():
        partial = place.with_suffix(f".{os.getpid()}")
        partial.mkdir(parents=True)
        build(partial)
        partial.rename(place)
    return place


@functools.cache
def python() -> pathlib.Path:
    """An interpreter with the three libraries. This process can import them too."""
    use_python_packages(BUILD / "python", SOURCES / "requirements.txt")
    return BUILD / "python" / "bin" / "python"


def library(name: str) -> Any:
    """Imports a module such as `confluent_kafka.admin`."""
    python()
    return importlib.import_module(name)


def kcat() -> str:
    """Debian's, whose librdkafka is the oldest in wide use."""
    found = shutil.which("kcat")
    if found is None:
        raise SystemExit("kcat is missing: install the package `kcat`")
    return found


@functools.cache
def javascript() -> Command:
    sources = [SOURCES / "work.mjs", SOURCES / "package-lock.json"]
    place = built("javascript", sources, lambda place: npm_program(place, sources[0]))
    return [conda_program(BUILD, "node", NODE_VERSION, "nodejs"), place / "work.mjs"]


@functools.cache
def go() -> pathlib.Path:
    return built("go", sorted((SOURCES / "go").iterdir()), lambda it: go_program(SOURCES / "go", it / "work")) / "work"


@functools.cache
def rust() -> pathlib.Path:
    prefix = BUILD / f"librdkafka-{LIBRDKAFKA_VERSION}"
    if not prefix.exists():
        run(["micromamba", "create", "--quiet", "--yes", "--prefix", prefix, "--channel", "conda-forge",
             f"librdkafka={LIBRDKAFKA_VERSION}"])
    # Replaces the package's own file, which needs those of all its dependencies.
    (prefix / "rdkafka.pc").write_text(
        f"Name: rdkafka\nDescription:\nVersion: {LIBRDKAFKA_VERSION}\nLibs: -L{prefix}/lib -lrdkafka\n")
    run(["cargo", "build", "--locked", "--quiet", "--manifest-path", SOURCES / "rust" / "Cargo.toml"],
        env=dict(os.environ, CARGO_TARGET_DIR=str(BUILD / "rust"), PKG_CONFIG_PATH=str(prefix),
                 RUSTFLAGS=f"-Clink-arg=-Wl,-rpath,{prefix}/lib"))
    return BUILD / "rust" / "debug" / "synod-clients-streams"


@functools.cache
def class_path() -> str:
    """Has the broker, the tools, the client, and the programs of `streams/`."""
    project, programs = SOURCES / "pom.xml", sorted(SOURCES.glob("*.java"))
    jars = built("jars", [project], lambda place: maven_libraries(place, project))
    classes = built("classes", [project, *programs],
                    lambda place: run(["javac", "-proc:none", "--class-path", f"{jars}/*", "-d", place, *programs]))
    return f"{classes}:{jars}/*"


def java(*words: str | pathlib.Path, options: Sequence[str] = JAVA_OPTIONS) -> Command:
    """The words are flags of the JVM, a class, and its arguments."""
    return ["java", *options, f"-Dlog4j2.configurationFile={SOURCES / 'log4j2.properties'}",
            "--class-path", class_path(), *words]

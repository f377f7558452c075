"""Ways to damage the files of a data directory."""

import pathlib
import re


def flip(path: pathlib.Path) -> None:
    """Flips a bit in the middle of what was written. Zeros fill the rest of some files."""
    content = bytearray(path.read_bytes())
    if content:
        content[len(content.rstrip(b"\0")) // 2] ^= 1
    path.write_bytes(content)


def halve(path: pathlib.Path) -> None:
    content = path.read_bytes()
    path.write_bytes(content[:len(content.rstrip(b"\0")) // 2])


def empty(path: pathlib.Path) -> None:
    path.write_bytes(b"")


def delete(path: pathlib.Path) -> None:
    path.unlink()


def largest_of_each_kind(directory: pathlib.Path) -> dict[str, pathlib.Path]:
    """Of an engine's lists, only the newest one is in force."""
    def rank(path: pathlib.Path) -> int:
        return path.stat().st_mtime_ns if re.fullmatch(r"v\d+", path.name) else path.stat().st_size

    files = sorted((path.relative_to(directory) for path in directory.rglob("*") if path.is_file()),
                   key=lambda path: rank(directory / path))
    return {re.sub(r"[0-9a-f]{16}|\d+", "", str(path)): path for path in files}

"""Finds chunks in a node's segments by docs/format/chunks.md, so that checks need not take the node's word."""

import contextlib
import dataclasses
import pathlib
import struct
from collections.abc import Iterator

from tests.harness.s3 import KIB, PART_BYTES_MIN, Content

PAGE_BYTES, BLOCK_BYTES, HEADER_BYTES, LENGTH_OFFSET = 4 * KIB, 64 * KIB, 56, 44
# Objects up to this size have no chunks.
INLINE_BYTES_MAX = 4 * KIB
# So many random bytes identify the chunk that begins with them.
MARK_BYTES = 16


@dataclasses.dataclass(frozen=True)
class Copy:
    """The position of a chunk's payload."""

    segment: pathlib.Path
    offset: int
    length: int

    def read(self) -> bytes:
        with open(self.segment, "rb") as file:
            file.seek(self.offset)
            return file.read(self.length)

    def flip_bit(self, position: int) -> None:
        flipped = self.read()[position] ^ 0x10
        with open(self.segment, "r+b") as file:
            file.seek(self.offset + position)
            file.write(bytes([flipped]))


def mark_of(content: Content) -> bytes:
    """Identifies the first chunk of a put."""
    return next(content.blocks())[:MARK_BYTES]


def marks_of_parts(content: Content) -> set[bytes]:
    """The same for each part of `Gateway.put_in_parts`."""
    whole = content.whole()
    return {whole[start:start + MARK_BYTES] for start in range(0, content.size, PART_BYTES_MIN)}


def copies(data_directory: pathlib.Path) -> dict[bytes, Copy]:
    """The chunks of a node by their first bytes."""
    found: dict[bytes, Copy] = {}
    for segment in sorted(data_directory.glob("chunks/segments/*.chunks")):
        # A running node removes empty segments.
        with contextlib.suppress(FileNotFoundError):
            found.update(records(segment))
    return found


def records(segment: pathlib.Path) -> Iterator[tuple[bytes, Copy]]:
    with open(segment, "rb") as file:
        offset = PAGE_BYTES
        while file.seek(offset) and len(page := file.read(PAGE_BYTES)) == PAGE_BYTES:
            used = PAGE_BYTES
            if page.startswith(b"SYNC"):
                (length,) = struct.unpack_from("<I", page, LENGTH_OFFSET)
                start = HEADER_BYTES + 4 * -(-length // BLOCK_BYTES)
                yield page[start:start + MARK_BYTES], Copy(segment, offset + start, length)
                used = start + length
            offset += -(-used // PAGE_BYTES) * PAGE_BYTES

"""Writes a file with OpenDAL in blocks, which it concatenates: ENDPOINT FILE PATH."""

import pathlib
import sys

import opendal

BLOCK_BYTES = 1 << 20


def main() -> None:
    endpoint, file, path = sys.argv[1:]
    bucket, _, key = path.partition("/")
    content = pathlib.Path(file).read_bytes()
    files = opendal.Operator("webhdfs", endpoint=endpoint, root=f"/{bucket}", atomic_write_dir=".blocks/")
    with files.open(key, "wb", chunk=BLOCK_BYTES) as writer:
        for start in range(0, len(content), BLOCK_BYTES):
            writer.write(content[start:start + BLOCK_BYTES])
    assert files.read(key) == content


main()

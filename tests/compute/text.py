"""Text for MapReduce jobs."""

import itertools
import pathlib
import random
import string

WORDS = 50_000
PHRASES = 100_000
# Lines are made of phrases, because Python chooses too slowly for single words.
PHRASES_PER_LINE = 3
LINES_AT_ONCE = 5_000


def write_text(path: pathlib.Path, size: int, chance: random.Random) -> None:
    """Writes a little more than `size` bytes: lines of twelve words, whose frequencies follow Zipf's law."""
    words = ["".join(chance.choices(string.ascii_lowercase + "äé", k=chance.randint(2, 10))) for _ in range(WORDS)]
    weights = list(itertools.accumulate(1 / rank for rank in range(1, WORDS + 1)))
    phrases = [" ".join(chance.choices(words, cum_weights=weights, k=4)).encode() for _ in range(PHRASES)]
    with open(path, "wb") as file:
        while file.tell() < size:
            columns = [chance.choices(phrases, k=LINES_AT_ONCE) for _ in range(PHRASES_PER_LINE)]
            file.write(b"\n".join(map(b" ".join, zip(*columns, strict=True))) + b"\n")

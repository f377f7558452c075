"""The tables of several seeds share a cluster, so each name ends with its seed."""

import re

FILES = ("t", "u", "many", "single", "vacant", "sheet", "notes", "events", "diary")
NAMES = (*FILES, "messages", "entries", "things", "view_a", "view_b", "view_c")
TABLE = re.compile(rf"\b((?:FROM|JOIN) \(*(?:{'|'.join(NAMES)}))\b")


def of_seed(text: str, seed: int) -> str:
    """Adds the seed to the names after FROM and JOIN."""
    return TABLE.sub(rf"\1_{seed}", text)

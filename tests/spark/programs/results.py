"""How the scripts tell the check what they have read back."""

import hashlib
from collections.abc import Iterable


def report(rows: Iterable[Iterable[object]]) -> None:
    lines = sorted(",".join(map(str, row)) for row in rows)
    digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()
    print(f"result: {len(lines)} rows, {digest}", flush=True)

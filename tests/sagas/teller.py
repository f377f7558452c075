"""The client that moves money between banks. It reads one line of JSON, runs its transfers at once, and prints the
result of each: `succeed` or `failed`. It ends with its input. Running the same transfers again repeats none."""

import concurrent.futures
import itertools
import json
import sys
import time
from typing import Any

from tests.sagas.api import NO_RESPONSE, Coordinator, send

# How long the branches of a killed client stay reserved.
TIMEOUT_SECONDS = 4


def decided(bases: list[str], operation: str, body: Any) -> bool:
    """Tries the members in turn until one responds with yes or no."""
    for base in itertools.cycle(bases):
        status, text = Coordinator(base).send(operation, body)
        if status in (200, 409):
            return status == 200
        if status == 400:
            raise ValueError(text)
        time.sleep(0.05)
    raise ValueError("there are no members")


def by_saga(bases: list[str], gid: str, steps: list[tuple[str, Any]]) -> bool:
    return decided(bases, "submit", {
        "gid": gid, "trans_type": "saga", "wait_result": True, "payloads": [json.dumps(it) for _, it in steps],
        "steps": [{"action": bank, "compensate": bank} for bank, _ in steps],
        "retry_limit": 1 if steps[-1][1]["mode"] == "silent" else 0})


def by_tcc(bases: list[str], gid: str, steps: list[tuple[str, Any]]) -> bool:
    transaction = {"gid": gid, "trans_type": "tcc", "wait_result": True, "timeout_to_fail": TIMEOUT_SECONDS}

    def tries(number: int, bank: str, payload: Any) -> bool:
        branch = {"branch_id": f"{number:02}", "confirm": bank, "cancel": bank, "data": json.dumps(payload)}
        if not decided(bases, "registerBranch", transaction | branch):
            return False
        while (status := send(f"{bank}?gid={gid}&branch_id={number:02}&op=try", payload)[0]) == NO_RESPONSE:
            time.sleep(0.05)
        return status == 200

    if decided(bases, "prepare", transaction) and all(tries(number, *it) for number, it in enumerate(steps, 1)):
        return decided(bases, "submit", transaction)
    # Only a transaction that was submitted before refuses the abort.
    return not decided(bases, "abort", transaction) and decided(bases, "submit", transaction)


def main() -> None:
    order = json.loads(sys.stdin.readline())
    transfer, bases = by_saga if order["kind"] == "saga" else by_tcc, order["bases"]
    with concurrent.futures.ThreadPoolExecutor(len(order["transfers"])) as pool:
        running = {gid: pool.submit(transfer, bases[number % 3:] + bases[:number % 3], gid, steps)
                   for number, (gid, steps) in enumerate(order["transfers"].items())}
    print(json.dumps({gid: "succeed" if it.result() else "failed" for gid, it in running.items()}), flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main()

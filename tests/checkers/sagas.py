"""Checks that a finished saga has done all its steps, or undone each one that it has begun."""

from collections.abc import Sequence

from tests.checkers.verdicts import require

# The number of a step, and `action` or `compensate`.
Call = tuple[int, str]


def check_calls(gid: str, status: str, calls: Sequence[Call], steps: int, is_refused: bool) -> None:
    """`is_refused` says whether the service refuses the last action."""
    what = f"saga {gid} has the status {status} after the calls {calls}"
    acted = {step for step, operation in calls if operation == "action"}
    undone = {step for step, operation in calls if operation == "compensate"}
    if status == "succeed":
        require(not is_refused and len(acted) == steps and not undone, what)
    else:
        # The step that was refused has nothing to undo.
        require(is_refused and undone >= acted - {steps}, what)

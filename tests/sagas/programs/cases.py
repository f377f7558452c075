"""Runs each kind of transaction that dtm's Python client has. `test_clients.py` describes input and output."""

import sys
from collections.abc import Callable
from typing import Any

from dtmcli import msg, saga, tcc, utils

BASE, SERVICE = sys.argv[1:3]


def run_saga(gid: str, *actions: str, waits: bool = True) -> None:
    transaction = saga.Saga(BASE, gid)
    transaction.trans_base.wait_result, transaction.trans_base.retry_interval = waits, 1
    for number, action in enumerate(actions):
        transaction.add({"step": number, "text": "é\n"}, f"{SERVICE}/{action}", f"{SERVICE}/ok")
    transaction.submit()


def run_tcc(gid: str, *tries: str) -> None:
    def branches(transaction: Any) -> None:
        for number, path in enumerate(tries):
            transaction.call_branch({"step": number}, f"{SERVICE}/{path}", f"{SERVICE}/ok", f"{SERVICE}/ok")

    if not tcc.tcc_global_transaction(BASE, gid, branches):
        raise utils.DTMFailureError


def message(gid: str) -> Any:
    transaction = msg.Msg(BASE, gid).add({}, f"{SERVICE}/ok").add({}, f"{SERVICE}/ok")
    transaction.trans_base.timeout_to_fail = 2
    return transaction


def refuse(_: Any) -> None:
    raise utils.DTMFailureError


CASES: dict[str, Callable[[str], None]] = {
    "saga": lambda gid: run_saga(gid, "ok", "ok"),
    "saga-refused": lambda gid: run_saga(gid, "ok", "refuse", "ok"),
    "saga-retried": lambda gid: run_saga(gid, "fail-once", "later", waits=False),
    "tcc": lambda gid: run_tcc(gid, "ok", "ok"),
    "tcc-refused": lambda gid: run_tcc(gid, "ok", "refuse"),
    "msg": lambda gid: message(gid).do_and_submit(f"{SERVICE}/refuse", lambda _: None),
    "msg-aborted": lambda gid: message(gid).do_and_submit(f"{SERVICE}/ok", refuse),
    "msg-asked": lambda gid: message(gid).prepare(f"{SERVICE}/ok"),
}

for name, case in CASES.items():
    gid = utils.gen_gid(BASE)
    try:
        case(gid)
        print(name, gid, "ok")
    except Exception:
        print(name, gid, "error")

"""Places the orders from FIRST to END, and prints each that has committed. It may be killed and started again."""

import contextlib
import sys

import synod

first, end, items = map(int, sys.argv[1:])
cluster = synod.Client()


def place(txn: synod.Transaction, order: int) -> None:
    item = str(order % items)
    sale = str(int(txn.get(f"sales/{item}") or 0) + 1)
    txn.put(f"sales/{item}", sale).put(f"zk:/sales/{item}", sale).put(("orders", f"order/{order}"), sale)
    txn.rename_file(f"s3://shop/new/{order}", f"s3://shop/invoices/{order}")
    txn.produce("orders", item, key=item, headers={"order": str(order), "sale": sale})


while first < end:
    with contextlib.suppress(synod.Unknown, synod.Unavailable):
        with contextlib.suppress(synod.AlreadyCommitted):
            cluster.run(lambda txn: place(txn, first), id=f"order-{first}")
        print(first, flush=True)
        first += 1

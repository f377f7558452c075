"""An order service: POST /ORDER/ITEM takes one from the stock, publishes the invoice, and announces the order."""

import http.server

import synod

cluster = synod.Client()
STATUSES: dict[type, int] = {synod.AlreadyCommitted: 200, synod.ConditionFailed: 409, synod.Refused: 400}


def place(txn: synod.Transaction, order: str, item: str) -> None:
    txn.increment(f"stock/{item}", -1, minimum=0)
    txn.rename_file(f"s3://shop/new/{order}.pdf", f"s3://shop/invoices/{order}.pdf")
    txn.produce("orders", item, key=order)


class Orders(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        order, _, item = self.path[1:].partition("/")
        try:
            cluster.run(lambda txn: place(txn, order, item), id=f"order-{order}", fingerprint=item)
            self.send_response(201)
        except synod.Error as error:
            self.send_response(STATUSES.get(type(error), 503))
        self.end_headers()


http.server.ThreadingHTTPServer(("127.0.0.1", 8000), Orders).serve_forever()

#!/usr/bin/env python3
"""An example service for sagas on port 9001: a shop with 10 items of stock and 100 units of money, in memory.

`/stock/take`, `/stock/return`, `/money/take` and `/money/return` take a payload such as {"amount": 30}; the default
amount is 1. `GET /` shows what is left.
"""

import http.server
import json
import sqlite3
import urllib.parse

import barrier

database = sqlite3.connect(":memory:")
database.execute(barrier.TABLE)
database.execute("CREATE TABLE store (name TEXT, amount INTEGER CHECK (amount >= 0))")
database.execute("INSERT INTO store VALUES ('stock', 10), ('money', 100)")
database.commit()


class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.respond(200, dict(database.execute("SELECT name, amount FROM store")))

    def do_POST(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        call = dict(urllib.parse.parse_qsl(url.query))
        _, name, verb = url.path.split("/")
        amount = json.loads(self.rfile.read(int(self.headers["Content-Length"]))).get("amount", 1)
        try:
            # One local transaction has the barrier and the work, and is rolled back if the work fails.
            with database:
                verdict = barrier.enter(database, call["gid"], call["branch_id"], call["op"])
                if verdict == "run":
                    change = -amount if verb == "take" else amount
                    database.execute("UPDATE store SET amount = amount + ? WHERE name = ?", (change, name))
        except sqlite3.IntegrityError:
            return self.respond(409, {"error": f"not enough {name}"})
        self.respond(409 if verdict == "refuse" else 200, {})

    def respond(self, status: int, body: object) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode() + b"\n")


if __name__ == "__main__":
    http.server.HTTPServer(("127.0.0.1", 9001), Shop).serve_forever()

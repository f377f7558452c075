"""Writes the data of a shop for `reports.sql`, and loads it into PostgreSQL: shop SEED DIRECTORY POSTGRES_URL"""

import csv
import datetime
import decimal
import json
import pathlib
import random
import sys
from typing import Any

import psycopg
import pyarrow
import pyarrow.parquet

from tests.compute.programs import random_documents

Row = dict[str, Any]

CUSTOMERS, SESSIONS, REQUESTS = 60, 500, 900
# The clocks of Europe change within these weeks.
FIRST_DAY, DAYS = datetime.datetime(2025, 3, 3, tzinfo=datetime.UTC), 42
STEPS = ("view", "cart", "checkout", "purchase")
PRODUCTS = [dict(zip(("sku", "name", "category", "price", "cost"), line.split(";"), strict=True)) for line in (
    "A-001;Crème brûlée torch;kitchen;24.90;11.35", "A-002;Mug, large;kitchen;1.50;0.42",
    "A-007;Kettle;kitchen;49.00;31.10", "B-010;Notebook;office;3.10;0.95", "B-011;Pen;office;4.10;1.05",
    "B-012;Desk lamp;office;75.50;40.00", "C-100;Cable;devices;9.99;1.99", "C-101;Monitor;devices;1234.50;990.00",
    "C-102;Headset;devices;100.00;62.25")]
COUNTRIES = [dict(zip(("country", "currency", "tax_rate", "per_euro"), line.split(), strict=True)) for line in (
    "DE EUR 0.19 1", "FR EUR 0.2 1", "CH CHF 0.081 0.9537", "NO NOK 0.25 11.6725", "JP JPY 0.1 162.13")]
COUPONS: list[Row] = [{}, {}, {"coupon": None}, {"coupon": {"code": "SPRING", "percent": 15}},
                      {"coupon": {"code": "LOYAL", "percent": 7.5}}]
TABLES = """
    CREATE TYPE client AS (country text, app text);
    CREATE TABLE events (value jsonb);
    CREATE TABLE customers (id numeric(38, 9), item jsonb);
    CREATE TABLE products (sku text, name text, category text, price numeric(10, 2), cost numeric(10, 2));
    CREATE TABLE countries (country text, currency text, tax_rate numeric(4, 3), per_euro numeric(10, 4));
    CREATE TABLE requests (received timestamptz, service text, status bigint, ms bigint, bytes bigint, client client);
    CREATE TABLE payments (order_id bigint, customer_id int, country text, method text, paid_at timestamptz,
                           amount numeric(10, 2), refunded numeric(10, 2))
"""
PAYMENTS = pyarrow.schema({
    "order_id": pyarrow.int64(), "customer_id": pyarrow.int32(), "country": pyarrow.string(),
    "method": pyarrow.string(), "paid_at": pyarrow.timestamp("us", "UTC"), "amount": pyarrow.decimal128(10, 2),
    "refunded": pyarrow.decimal128(10, 2)})


def moment(chance: random.Random) -> datetime.datetime:
    return FIRST_DAY + datetime.timedelta(seconds=chance.randrange(DAYS * 86400))


def iso(time: datetime.datetime) -> str:
    return time.isoformat().replace("+00:00", "Z")


def customer(chance: random.Random, number: int) -> Row:
    signed_up = FIRST_DAY.date() - datetime.timedelta(days=chance.randrange(900))
    return {"id": number, "name": f"Customer {number}", "plan": chance.choice(["free", "free", "plus", "business"]),
            "address": {"country": chance.choice(COUNTRIES)["country"]}, "signed_up": signed_up.isoformat(),
            "credit": chance.choice([0, 5, 12.5, 100, 75.25]),
            "tags": chance.sample(["newsletter", "beta", "vip"], chance.randrange(3))}


def order(chance: random.Random, number: int) -> Row:
    """Producers spell a price as 100 or as 100.0."""
    def spelled(price: float) -> float:
        return int(price) if price.is_integer() and chance.random() < 0.5 else price

    items: list[Row] = [
        {"sku": product["sku"], "quantity": chance.choice([1, 1, 2, 3]), "price": spelled(float(product["price"]))}
        for product in chance.sample(PRODUCTS, chance.randint(1, 4))]
    total = sum(decimal.Decimal(str(item["price"])) * item["quantity"] for item in items)
    return {"id": number, "total": spelled(float(total)), "items": items, **chance.choice(COUPONS)}


def session(chance: random.Random, number: int) -> list[Row]:
    """The events of a visit, which may end after each step."""
    common: Row = {"session": f"s{number}", "customer": chance.randrange(CUSTOMERS),
                   "device": chance.choice(["phone", "phone", "desktop", "tablet"])}
    common |= chance.choice([{}, {"utm": {"source": chance.choice(["search", "mail", "social"])}}])
    time, events = moment(chance), []
    for step in STEPS[:chance.choice([1, 1, 2, 3, 4, 4])]:
        time += datetime.timedelta(seconds=chance.randrange(5, 900))
        events.append({**common, "type": step, "at": iso(time)})
    if len(events) == len(STEPS):
        events[-1]["order"] = order(chance, number)
    return events


def payment(chance: random.Random, purchase: Row, customers: list[Row]) -> Row:
    amount = decimal.Decimal(f"{purchase['order']['total']:.2f}")
    paid_at = datetime.datetime.fromisoformat(purchase["at"]) + datetime.timedelta(hours=chance.choice([0, 0, 5, 70]))
    return {"order_id": purchase["order"]["id"], "customer_id": purchase["customer"],
            "country": customers[purchase["customer"]]["address"]["country"],
            "method": chance.choice(["card", "card", "wallet", "invoice"]), "paid_at": paid_at,
            "amount": amount - chance.choice([0] * 19 + [decimal.Decimal("0.01")]),
            "refunded": chance.choice([None] * 8 + [amount, round(amount / 3, 2)])}


def request(chance: random.Random) -> Row:
    client = {"country": chance.choice(COUNTRIES)["country"], "app": chance.choice(["web", "ios", None])}
    return {"received": iso(moment(chance)), "service": chance.choice(["shop", "shop", "search", "pay"]),
            "status": chance.choice([200] * 17 + [404, 500, 503]), "ms": int(chance.lognormvariate(4, 1)),
            "bytes": chance.randrange(10**7), "client": chance.choice([client] * 5 + [None])}


def write_csv(rows: list[Row], path: pathlib.Path) -> None:
    with path.open("w", newline="") as file:
        writer = csv.DictWriter(file, list(rows[0]))
        writer.writeheader()
        writer.writerows(rows)


def load(url: str, tables: dict[str, list[Row]]) -> None:
    with psycopg.connect(url) as connection:
        connection.execute(TABLES)
        for name, rows in tables.items():
            with connection.cursor().copy(f"COPY {name} FROM STDIN") as copy:
                for row in rows:
                    copy.write_row([tuple(value.values()) if isinstance(value, dict) else value
                                    for value in row.values()])


def main(seed: str, directory: pathlib.Path, url: str) -> None:
    chance = random.Random(seed)
    customers = [customer(chance, number) for number in range(CUSTOMERS)]
    events = [event for number in range(SESSIONS) for event in session(chance, number)]
    paid = [event for event in events if "order" in event and chance.random() < 0.95]
    payments = [payment(chance, purchase, customers) for purchase in paid]
    requests = [request(chance) for _ in range(REQUESTS)]

    files = directory / "files"
    files.mkdir(parents=True)
    write_csv(PRODUCTS, files / "products.csv")
    write_csv(COUNTRIES, files / "countries.csv")
    (files / "requests.jsonl").write_text("".join(json.dumps(row) + "\n" for row in requests))
    pyarrow.parquet.write_table(pyarrow.Table.from_pylist(payments, PAYMENTS), files / "payments.parquet")
    (directory / "events").write_text(json.dumps([json.dumps(event) for event in events]))
    items = [random_documents.attribute(random_documents.as_item(json.dumps(row)))["M"] for row in customers]
    (directory / "customers").write_text(json.dumps(items))

    load(url, {"events": [{"value": json.dumps(event)} for event in events],
               "customers": [{"id": row["id"], "item": json.dumps(row)} for row in customers],
               "products": PRODUCTS, "countries": COUNTRIES, "requests": requests, "payments": payments})


if __name__ == "__main__":
    main(sys.argv[1], pathlib.Path(sys.argv[2]), sys.argv[3])

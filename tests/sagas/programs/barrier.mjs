// Passes calls through the example's barrier. `test_barriers.py` describes input and output.

import { createInterface } from "node:readline";
import sqlite from "node-sqlite3-wasm";
import pg from "pg";

const [example, database] = process.argv.slice(2);
const barrier = await import(example);

async function connect() {
  if (database.startsWith("postgresql:")) {
    const client = new pg.Client(database);
    await client.connect();
    return async (sql, values) => (await client.query(sql, values)).rowCount;
  }
  const file = new sqlite.Database(database);
  return async (sql, values = []) => file.run(sql, Object.fromEntries(values.map((it, at) => [`$${at + 1}`, it]))).changes;
}

const execute = await connect();
await execute(barrier.TABLE);
for await (const line of createInterface({ input: process.stdin })) {
  if (line === "COMMIT" || line === "ROLLBACK") {
    await execute(line);
    console.log(line);
    continue;
  }
  const [gid, op] = line.split(" ");
  await execute("BEGIN");
  console.log(op === "query" ? `${await barrier.hasCommitted(execute, gid)}` : await barrier.enter(execute, gid, "00", op));
}
process.exit();

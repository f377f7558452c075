// Pages through a query with node-postgres, and prints a line for each page. `test_paging` describes the arguments.
import pg from "pg";

const [connectionString, query, size] = process.argv.slice(2);
const client = new pg.Client({ connectionString });
await client.connect();
for (let offset = 0; ; offset += Number(size)) {
  const { rows } = await client.query(query, [[1, 2], new Date(2025, 0, 5), 0, Number(size), offset]);
  if (rows.length === 0) break;
  console.log(rows.map((row) => `${row.id}:${row.name}:${row.total}`).join(" "));
}
await client.end();

-- One statement on each line, and behind it the values of its parameters. Synod must find PostgreSQL's types and rows.
SELECT id FROM sales ORDER BY id LIMIT $1 OFFSET $2 -- 2 | 1
SELECT id FROM sales ORDER BY id LIMIT $1 -- NULL
SELECT id FROM sales ORDER BY id OFFSET $1 ROWS FETCH FIRST $2 ROWS ONLY -- 1 | 2
SELECT id FROM sales ORDER BY id FETCH NEXT ($1::int) ROW ONLY -- 1
SELECT id FROM sales ORDER BY id LIMIT $2 OFFSET ($1 - 1::bigint) * $2 -- 2 | 2
SELECT id FROM (SELECT id FROM sales ORDER BY id DESC LIMIT $1) s ORDER BY id -- 2
SELECT id FROM sales WHERE id = $1 OR $2 = quantity OR price > $3 OR weight < $4 ORDER BY id -- 1 | 5 | 99.995 | 0.75
SELECT id FROM sales WHERE day >= $1 AND time < $2 AND is_paid = $3 AND item <> $4 ORDER BY id -- 2025-01-02 | 2025-03-01 12:00 | t | nut
SELECT id FROM sales WHERE time::timestamptz > $1 AND time::time < $2 AND time - day::timestamp > $3 ORDER BY id -- 2025-01-01 00:00+02 | 23:00 | 09:30:00
SELECT id FROM sales WHERE $1 AND NOT $2 AND $3 IS NOT FALSE ORDER BY id -- true | f | NULL
SELECT id FROM sales WHERE $1 ORDER BY id -- on
SELECT id FROM sales WHERE quantity IS NOT DISTINCT FROM $1 -- NULL
SELECT id FROM sales WHERE id = ANY($1) ORDER BY id -- {1,3,NULL}
SELECT id FROM sales WHERE id = ANY($1) ORDER BY id -- {}
SELECT id FROM sales WHERE id = ANY($1) ORDER BY id -- NULL
SELECT id FROM sales WHERE item <> ALL($1) AND day = ANY($2) AND price < ANY($3) ORDER BY id -- {nut,"a b"} | {2025-01-01,2025-03-01} | {1,100.125}
SELECT id FROM sales WHERE weight = ANY($1) OR is_paid = ANY($2) OR time = ANY($3) ORDER BY id -- {0.5} | {f} | {"2025-03-01 10:00"}
SELECT id FROM sales WHERE $1 = ANY(ARRAY[quantity, 7::int]) ORDER BY id -- 5
SELECT id FROM sales WHERE id IN ($1, $2, $3) AND item NOT IN ($4, 'x') AND $5 IN (id, id * id) ORDER BY id -- 1 | 2 | 4 | nut | 1
SELECT id FROM sales WHERE price BETWEEN $1 AND $2 AND $3 NOT BETWEEN day AND day ORDER BY id -- 9 | 90.5 | 2025-01-01
SELECT id FROM sales WHERE (day, id) > ($1, $2) ORDER BY day, id -- 2025-01-02 | 2
SELECT id FROM sales WHERE item LIKE $1 OR item ILIKE $2 || '%' OR item ~ $3 ORDER BY id -- n_t | SCR | ^$
SELECT id FROM sales WHERE $1::bigint IS NULL OR id = $1 ORDER BY id -- 2
SELECT id FROM sales WHERE id = $1 OR $1 IS NULL ORDER BY id -- NULL
SELECT id FROM sales WHERE id = $1 OR quantity = $1 ORDER BY id -- 5
SELECT (price * $1)::float8 FROM sales WHERE quantity > $1 ORDER BY id -- 1.5
SELECT max(CASE WHEN quantity > 0 THEN id * 45 ELSE $1 END) FROM sales -- 0
SELECT CASE WHEN $1 THEN $2 ELSE day END, CASE quantity WHEN $3 THEN $4 ELSE $5 END FROM sales ORDER BY id -- f | 2020-02-02 | 5 | 10 | 9
SELECT max(coalesce(quantity, $1)), min(nullif(id, $2)), max(greatest(weight, $3)), min(least($4, day, $5)) FROM sales -- 10 | 1 | 2.5 | 2024-01-01 | NULL
SELECT id + $1, $2 - quantity, weight * $3, id / $4, id % $5, id & $6 FROM sales ORDER BY id -- 1 | 2 | 0.5 | 2 | 3 | 1
SELECT id FROM sales WHERE id * $1 + $2 > $3 ORDER BY id -- 2 | 1 | 5
SELECT time + $1, time - $2, (time - day::timestamp) * $3, $4 + (time - time) FROM sales ORDER BY id -- 1 day 2 hours | 2025-01-01 | 1.5 | -1 mon
SELECT day + $1::int, time - $2::interval FROM sales WHERE time + $2 > $3 ORDER BY id -- 3 | 01:30:00 | 2025-01-02
SELECT time AT TIME ZONE $1, date_trunc($2, time), to_char(time, $3), date_bin($4, time, $5) FROM sales ORDER BY id -- Asia/Tokyo | month | YYYY-MM | 2 days | 2000-01-01
SELECT id FROM sales WHERE date_part($1, time) = 2 + 1 AND quantity = ANY($2) -- month | {-2,NULL,5}
SELECT item || $1, $2 || item, upper($3), length($4), concat(item, $5::text), replace(item, $6, $7) FROM sales ORDER BY id -- 1 | a | b | abc | 2 | t | T
SELECT substr(item, $1, $2), left(item, $3), lpad(item, $4, $5), split_part(item, $6, $7), repeat(item, $8) FROM sales ORDER BY id -- 2 | 2 | 1 | 7 | * | o | 1 | 2
SELECT abs($1), sqrt($2), power(weight, $3), round(price, $4)::float8, floor($5), gcd(id, $6) FROM sales ORDER BY id -- -1.5 | 4 | 2 | 1 | 2.5 | 6
SELECT id FROM sales WHERE abs($1) > $2 AND length($3) = $4 ORDER BY id -- -2 | 1.5 | abc | 3
SELECT make_date($1, $2, $3), to_timestamp($4), to_date($5, $6), encode($7, $8), chr($9) -- 2025 | 2 | 3 | 86400.5 | 2025-02 | YYYY-MM | \x00ff | hex | 65
SELECT array_append(ARRAY[id], $1), ARRAY[quantity, $2], (ARRAY[item])[$3], ARRAY[id] || $4, ARRAY[id] <@ $5 FROM sales ORDER BY id -- 7 | 8 | 1 | {9} | {2,3}
SELECT string_agg(item, $1 ORDER BY id), count(*) FILTER (WHERE id > $2), count(*) FILTER (WHERE $3), bool_and($4), max($5) FROM sales -- , | 1 | f | t | x
SELECT percentile_cont($1) WITHIN GROUP (ORDER BY weight) FROM sales -- 0.5
SELECT item, count(*) FROM sales GROUP BY item HAVING count(*) > $1 AND sum(price) > $2 AND min(day) < $3 -- 1 | 10.5 | 2026-01-01
SELECT id / $1 AS half, count(*) FROM sales GROUP BY id / $1 ORDER BY half -- 2
SELECT id FROM sales ORDER BY abs(id - $1), id = $2 DESC, id -- 3 | 4
SELECT lag(id, $1, $2) OVER w, lead(day, $3) OVER w, ntile($4) OVER w + 0::bigint, nth_value(item, $5) OVER w FROM sales WINDOW w AS (ORDER BY id) ORDER BY id -- 1 | -1 | 2 | 2 | 2
SELECT count(*) OVER (ORDER BY id ROWS BETWEEN $1 PRECEDING AND $2 FOLLOWING) FROM sales ORDER BY id -- 1 | 0
SELECT count(*) OVER w FROM sales WINDOW w AS (ORDER BY item GROUPS $1::int PRECEDING) ORDER BY id -- 1
SELECT count(*) OVER (ORDER BY id RANGE $1 PRECEDING), count(*) OVER (ORDER BY weight RANGE $2 PRECEDING) FROM sales ORDER BY id -- 2 | 0.5
SELECT count(*) OVER (ORDER BY time RANGE BETWEEN $1 PRECEDING AND CURRENT ROW), count(*) OVER (ORDER BY price RANGE $2 PRECEDING) FROM sales ORDER BY id -- 1 day 01:00:00 | 80.5
SELECT id FROM sales UNION SELECT $1 ORDER BY 1 -- 10
SELECT $1 AS a, $2 AS b UNION ALL SELECT id, day FROM sales UNION ALL SELECT $3, $4 ORDER BY 1 -- 10 | 2020-01-01 | 9 | NULL
SELECT id FROM sales EXCEPT SELECT $1 ORDER BY 1 -- 2
SELECT $1 INTERSECT SELECT quantity FROM sales -- 5
SELECT max(a), max(b) FROM (VALUES (90::int, $1), ($2, DATE '2020-01-01')) v (a, b) -- 2021-01-01 | 250
SELECT a, b FROM (VALUES ($1, $2)) v (a, b) -- 1 | x
SELECT a.id, b.id FROM sales a LEFT JOIN sales b ON b.id = a.id + $1 AND b.price > $2 JOIN sales c ON $3 WHERE c.id = $4 ORDER BY 1 -- 1 | 20 | t | 1
SELECT id FROM sales WHERE id IN (SELECT id + $1 FROM sales WHERE day > $2) AND $3 IN (SELECT quantity FROM sales) ORDER BY id -- -1 | 2025-01-01 | 5
SELECT id FROM sales a WHERE EXISTS (SELECT 1 FROM sales b WHERE b.item = a.item AND b.id > $1) ORDER BY id -- 2
SELECT id FROM sales WHERE (SELECT max(weight) FROM sales WHERE id < $1) > $2 AND $3 < ALL (SELECT id FROM sales) ORDER BY id -- 3 | 0.25 | 0
WITH late AS (SELECT id, quantity + $1 AS more FROM sales WHERE day > $2) SELECT id FROM late WHERE more > $3 ORDER BY id -- 1 | 2025-01-01 | 2
WITH given AS (SELECT $1::date AS since) SELECT id FROM sales, given WHERE day > since AND since > $2 ORDER BY id -- 2025-01-01 | 2000-01-01
SELECT x FROM generate_series(1::bigint, $1, $2) x -- 5 | 2
SELECT x FROM generate_series($1::timestamp, $2, $3) x -- 2025-01-01 | 2025-01-03 | 1 day
SELECT x FROM generate_series($1, $2, INTERVAL '1 day') x -- 2025-01-01 | 2025-01-02
SELECT $1, $2::smallint, CAST($3 AS real), $4::bytea, $5::time, $6::int[], $7::numeric(5, 2), $8::interval[] -- 1 | 2 | 1.5 | \x01 | 09:30 | {1,NULL} | 1.005 | {"1 day"}
SELECT $1::uuid::text, $2::varchar::text, $3::json::text, $4::oid::int, $5::name::text -- a0000000-0000-0000-0000-000000000004 | v | {"a": 1} | 7 | n
SELECT unnest($1::bigint[]) -- {3,4}

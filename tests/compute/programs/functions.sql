-- One query on each line, over the tables t and u with the columns id, a, g and x. Those that only PostgreSQL can judge
-- are in postgres.sql.

-- A quotient of extract() has a fraction, also behind a subquery or an aggregate, but not behind a cast.
SELECT id, ceil(extract(month FROM DATE '2025-01-01' + id) / 3)::int AS v FROM t
SELECT ceil(m / 3)::int AS q, count(*) FROM (SELECT extract(month FROM DATE '2025-01-01' + id) AS m FROM t) s GROUP BY 1
SELECT id FROM (SELECT id, extract(month FROM DATE '2025-01-01' + id) AS m FROM t) s WHERE EXISTS (SELECT 1 FROM t WHERE t.id = s.id AND t.a < s.m / 5)
SELECT id FROM (SELECT id, extract(month FROM DATE '2025-01-01' + id) / 5 AS m FROM t) s WHERE EXISTS (SELECT 1 FROM t WHERE t.id = s.id AND t.a < s.m)
SELECT g, ceil(max(extract(day FROM DATE '2025-01-01' + a)) / 7)::int AS v FROM t GROUP BY g
SELECT extract(year FROM DATE '2025-01-01' + id) AS y, extract(month FROM DATE '2025-01-01' + id) % 2 AS m FROM t
SELECT id, extract(microseconds FROM INTERVAL '1500 milliseconds' * a) AS v FROM t

-- Casts round, and round() and trunc() go by decimal digits.
SELECT id, (x::decimal(9, 2) * 0.25::decimal(3, 2))::int AS v, (x::double / 3)::int AS w FROM t
SELECT round(trunc(0.29, 2) * 100)::int AS v, round(round(1.005, 2) * 100)::int AS w

-- Texts and patterns.
SELECT id, substring(g || 'xyz' FROM id % 3 + 1) AS v FROM t
SELECT id, lpad(g, x % 4, 'z') || 'y' AS v FROM t
SELECT id FROM t WHERE CASE WHEN x > 0 THEN '\' ELSE '%' END ~ '\\'
SELECT id FROM t WHERE g || CASE WHEN x > 0 THEN '_' ELSE 'z' END LIKE '%#_' ESCAPE '#'
SELECT id, (g ~ ('.' || '*'))::int AS v FROM t

-- Arrays with NULL.
SELECT id FROM t WHERE NOT (a = ANY(CASE WHEN id > 9 THEN [x, 3] ELSE [1] END))
SELECT id FROM t WHERE NOT (a > ANY([x, 20]))
SELECT id FROM t WHERE array_has_any([a, x], [NULL, 3])

-- Aggregates.
SELECT g, round(corr(a + 1.7e9, x + 1.7e9) * 97)::int AS v FROM t GROUP BY g
SELECT g, round(regr_r2(1, x))::int AS v FROM t GROUP BY g
SELECT id, (corr(a, x) OVER (PARTITION BY g) * 97)::int AS v, (regr_r2(a, x) OVER (PARTITION BY g) * 97)::int AS w FROM t
SELECT round(quantile_cont(id * 1000000, 0.3333333))::bigint AS v, round(quantile_cont(x, 0.5) * 2)::int AS w FROM t
SELECT g, any_value(a ORDER BY id DESC) AS v FROM t GROUP BY g
SELECT g, bit_xor(DISTINCT a) AS v, round(stddev(DISTINCT x) * 997)::int AS w FROM t GROUP BY g
SELECT g, array_agg(DISTINCT a ORDER BY a)[2] AS v FROM t WHERE a IS NOT NULL GROUP BY g

-- Windows.
SELECT id, lead(a, 2 IGNORE NULLS) OVER (ORDER BY id) AS v, lag(x, -3 IGNORE NULLS) OVER (ORDER BY id) AS w FROM t
SELECT id, bit_xor(a) OVER (ORDER BY id ROWS CURRENT ROW) AS v, string_agg(g, '') OVER (ORDER BY id ROWS 2 PRECEDING) AS w FROM t
SELECT id, least(covar_pop(id, CASE id WHEN 0 THEN -1e30 ELSE id END) OVER (ORDER BY id ROWS 1 PRECEDING) * 4, 9)::int AS v FROM u
SELECT id, count(*) OVER (ORDER BY (TIMESTAMP '2025-01-01' + INTERVAL '1 hour' * a)::time) AS v FROM t

-- array_has() ignores the NULLs of an array, also of a constant one.
SELECT id, array_has(array_reverse([NULL, 2]), a)::int, array_has([x, NULL, 3], a)::int, array_has(array_reverse([NULL::int]), a)::int FROM u

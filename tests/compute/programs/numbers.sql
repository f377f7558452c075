-- One query on each line. `t` has the columns id INT, g INT, big BIGINT, price DECIMAL(10, 2), f FLOAT8, r REAL and amount TEXT.

-- Literals are exact.
SELECT 0.1 + 0.2, 1.10 * 2, 1e3, 1.5e-3, .5, 5., -0.0, 1e3 / 3, 9223372036854775808 / 7, 0.1 + 0.2 = 0.3
SELECT 3.14159265358979323846264338327950288 * 123456789, 99999999999999999999999999999999999999 - 1
SELECT 1e300::float8, 1e-300::float8 * 2, -1e300::float8, 2::float8 * 1e300, 1::float8 < 1e300
SELECT id, price * 0.15, (price * 0.15)::numeric(10, 2), price + 0.1, price % 0.7, mod(price, 2), mod(g + 7, 3) FROM t
SELECT id FROM t WHERE price * 1.1 > 3.3
SELECT id, f * 0.1, r * 0.1, f + price, r = 0.1, r IN (0.1, 0.2), coalesce(r, 0.1) FROM t

-- Sums, quotients and averages.
SELECT sum(big), sum(big) / sum(big + 1), sum(g) / count(*), sum(big) / count(*), sum(price) / 7 FROM t
SELECT sum(big + 9223372036854775000 - big), sum(DISTINCT big), sum(big) FILTER (WHERE g = 1) FROM t
SELECT sum(CASE WHEN g = 1 THEN 1 ELSE 0 END) / count(*), sum(g + 1) / 4, sum(1) / 4 FROM t
SELECT sum(flag) / count(*), sum(n) / 7 FROM (SELECT CASE WHEN g = 1 THEN 1 ELSE 0 END AS flag, count(*) AS n FROM t GROUP BY g) s
SELECT g, count(*) / sum(count(*)) OVER (), 100.0 * count(*) / sum(count(*)) OVER (), sum(sum(g)) OVER () / 7 FROM t GROUP BY g
SELECT avg(g), avg(big), avg(price), avg(DISTINCT g), avg(price) FILTER (WHERE g = 1), avg(price / 3), avg(f) FROM t
SELECT avg(g), avg(price), sum(big) FROM t WHERE id < 0
SELECT g, avg(price), round(avg(price), 2), sum(price) FROM t GROUP BY ROLLUP (g) HAVING avg(price) > 1
SELECT id, avg(price) OVER (ORDER BY id ROWS 1 PRECEDING), sum(big) OVER (ORDER BY id), avg(g) FILTER (WHERE id > 2) OVER () FROM t
SELECT 1 / 3.0, 2 / 3.0, 1 / 30000000000.0, 100000000000000000000.00 / 3, 1 / 3.0 * 3, 7 / 2, -7 / 2, 7::numeric / 2
SELECT id, price / 3, price / 7 * 100, price / 7 + 1, 1 - price / 7, - (price / 7), abs(price / -7), price / 7 % 0.1 FROM t
SELECT id, amount::numeric, amount::numeric * amount::numeric * amount::numeric, amount::numeric / 3, amount::numeric(10, 1) FROM t
SELECT sum(amount::numeric), min(amount::numeric), count(DISTINCT amount::numeric), sum(amount::numeric * price) FROM t
SELECT price / 7 AS k, count(*) FROM t GROUP BY 1
SELECT id FROM t ORDER BY amount::numeric DESC NULLS LAST, id LIMIT 2
SELECT id, count(*) OVER (ORDER BY price / 2 RANGE 0.75 PRECEDING), lag(price / 3, 1, 0) OVER (ORDER BY id) FROM t
SELECT a.id, b.id FROM t a JOIN t b ON a.price / 1.5 = b.g
SELECT x * 1.19 * 0.9, round(x / 0.05) * 0.05, coalesce(x * x, 1.25), round(x, 2) * 1.125 FROM (SELECT 1 / 4.0 AS x, '[]'::jsonb AS j) s
SELECT sum(half) / 2 FROM (SELECT ntile(2) OVER (ORDER BY id) AS half FROM t) s
SELECT id, CASE WHEN g = 1 THEN 0.0 ELSE 0.15 END % 1, CASE WHEN g = 1 THEN big ELSE price END / extract(month FROM DATE '2025-04-01') FROM t

-- Subqueries see the final types.
SELECT id FROM t WHERE price > (SELECT avg(price) FROM t)
SELECT id FROM t o WHERE price >= (SELECT avg(price) FROM t WHERE g = o.g)
SELECT g, (SELECT count(*) FROM t WHERE big = o.total) FROM (SELECT g, sum(big) AS total FROM t GROUP BY g) o
SELECT g, (SELECT max(price) / o.mean FROM t) FROM (SELECT g, avg(id) AS mean FROM t GROUP BY g) o
SELECT g, half FROM (SELECT g, sum(big) AS total FROM t GROUP BY g) o, LATERAL (SELECT total / 2 AS half) i
SELECT id FROM t WHERE g IN (SELECT avg(id) FROM t GROUP BY g)

-- Casts.
SELECT id, f::numeric, r::numeric, price::float8, (price / 7)::float8, (price / 7)::real, (price / 7)::int, f::numeric(10, 2) FROM t
SELECT (0.1::float8 + 0.2::float8)::numeric, 1.005::float8::numeric(10, 2), 2.5::int, (-2.5)::int, ' 1.5e2 '::numeric, NUMERIC '1.50'
SELECT '1.50'::numeric::text, trim_scale(1.50)::text, 'x' || trim_scale(1 / 4.0), round(1 / 3.0, 2)::text, 12::numeric::text
SELECT id, coalesce(price, 0)::text, 'x' || CASE WHEN g = 1 THEN 1 WHEN g = 2 THEN 0.125 ELSE price END, concat(nullif(price, 3)) FROM t
SELECT ARRAY[1.5, 2], ARRAY[1 / 4.0], '{1.25,3}'::numeric[]

-- Functions.
SELECT id, round(price), round(price, 1), round(price, 3), round(price / 7, 4), round(price, -1), round(price, g), round(g, 2) FROM t
SELECT id, trunc(price), trunc(- price, 1), ceil(- price), floor(- price), ceil(price / 7), sign(price - 3), trunc(big, -1) FROM t
SELECT round(9.5), round(-0.5), round(99.999, 2), ceil(9.01), floor(-9.01)
SELECT id, sqrt(price), ln(price), log(price), log(2, price), exp(price), power(price, 2), price ^ 0.5, power(1.05, g), 2 ^ price FROM t
SELECT sqrt(2.0), sqrt(1e20), sqrt(0.0001), power(1.0001, 1000), power(-2.0, 3), power(2.0, -2), ln(1.001), exp(-10.0), log(1000.0)
SELECT (0.0001 / 9999999.99) ^ 2, (1 / 8.0) ^ 10, trunc(3.5::real), ceil(0.1::real), sign(0.1::real)
SELECT variance(g), var_pop(big), stddev(price), stddev_pop(g), var_samp(price), stddev(DISTINCT g), variance(amount::numeric) FROM t
SELECT g, variance(price), stddev_pop(price) FROM t GROUP BY g
SELECT id, stddev(price) OVER (ORDER BY id ROWS 2 PRECEDING) FROM t
SELECT mode() WITHIN GROUP (ORDER BY g), mode() WITHIN GROUP (ORDER BY price DESC), mode() WITHIN GROUP (ORDER BY amount) FROM t
SELECT g, percentile_disc(0.5) WITHIN GROUP (ORDER BY price), percentile_disc(0) WITHIN GROUP (ORDER BY f DESC) FROM t GROUP BY g
SELECT percentile_disc(0.9) WITHIN GROUP (ORDER BY INTERVAL '20 hours' * id), percentile_cont(0.25) WITHIN GROUP (ORDER BY price) FROM t
SELECT percentile_cont(0.3333333) WITHIN GROUP (ORDER BY x DESC) FROM (VALUES (9999999.99), (1), (1), (1), (1), (1), (0)) v (x)
SELECT percentile_cont(0.3333333) WITHIN GROUP (ORDER BY x DESC) FROM (VALUES (2147483647), (0), (-1), (-2)) v (x)
SELECT count(1::int), count(*), sum(1::int), sum(1::bigint) FROM t
SELECT mode() WITHIN GROUP (ORDER BY g) FILTER (WHERE id < 0), corr(price, g), covar_pop(price / 2, big) FROM t
SELECT id, to_char(price * 1000, '999,990.00'), to_char(- price, 'FM999.99'), to_char(g, '000'), to_char(price / 7, 'FM990.0"%"') FROM t
SELECT to_char(-12.5, '999.9MI'), to_char(12, 'S999'), to_char(-12, '999PR'), to_char(1234, '99'), to_char(0.5::float8, '9.99')
SELECT id, INTERVAL '1 hour' * (price / 2), to_timestamp(price), greatest(price, g, 2.125), nullif(price, 3), coalesce(price / 4, 0) FROM t

-- extract is exact, and date_part a float.
SELECT extract(epoch FROM TIMESTAMP '2025-06-14 09:30:07.5'), extract(second FROM TIMESTAMP '2025-06-14 09:30:07.5')
SELECT extract(month FROM DATE '2025-07-14') / 3, date_part('month', DATE '2025-07-14') / 3, extract(epoch FROM INTERVAL '100 minutes') / 3600
SELECT extract(epoch FROM DATE '2025-07-14'), extract(millisecond FROM INTERVAL '1.5 seconds'), ceil(extract(month FROM DATE '2025-07-14') / 3)
SELECT sqrt(abs(extract(week FROM DATE '2025-07-14'))), ln(m), m ^ 2, date_part('day', DATE '2025-07-14') ^ 0.5 FROM (SELECT extract(month FROM DATE '2025-07-14') AS m) s

-- One type for all branches.
SELECT '007' INTERSECT SELECT 7
SELECT o.id, i.n FROM t o, LATERAL (SELECT id AS n FROM t WHERE id < o.id UNION ALL SELECT '090') i
SELECT id FROM t o WHERE 2 IN (SELECT id FROM t WHERE id < o.id INTERSECT SELECT '002')
SELECT 7 AS n EXCEPT ALL SELECT '007' AS n
SELECT 0.125 INTERSECT SELECT '0.1250' EXCEPT ALL SELECT NULL
SELECT g FROM t UNION ALL SELECT 0.125 UNION ALL SELECT price FROM t
SELECT price FROM t UNION SELECT f FROM t UNION SELECT 1 / 4.0
SELECT avg(g) FROM t UNION ALL SELECT sum(big) FROM t UNION ALL SELECT '7'
SELECT k / 2 FROM (SELECT g AS k FROM t INTERSECT SELECT price FROM t) s
SELECT k / 2 FROM (SELECT g AS k FROM t EXCEPT ALL SELECT f FROM t) s
SELECT * FROM (VALUES (1, 1.5, 1 / 3.0, 2), (2.25, 1e-20::float8, 1, '3'), (NULL, NULL, '1.25'::numeric, (1 / 3.0)::numeric(5, 2))) v
SELECT id, CASE WHEN g = 1 THEN 1 ELSE price END / 3, CASE WHEN g = 1 THEN 0.5 ELSE f END FROM t
SELECT DATE '2025-01-01' UNION ALL SELECT '2025-03-29 12:00:00' UNION ALL SELECT TIMESTAMP '2025-01-02 03:00'

-- A condition guards those behind it.
SELECT id FROM t WHERE f <> 0 AND 1 / f > 0.1
SELECT id FROM t WHERE g = 1 OR price / (g - 1) > 1
SELECT id FROM (SELECT * FROM t WHERE g <> 1) s WHERE id / (g - 1) > 0
SELECT id, CASE WHEN f <> 0 THEN 1 / f > 0.1 END, CASE WHEN g = 1 THEN false ELSE id / (g - 1) > 1 END FROM t
SELECT g FROM t GROUP BY g HAVING sum(g - 1) > 0 AND sum(big) / sum(g - 1) > 0

-- Errors.
SELECT (id * 1e28)::bigint FROM t
SELECT (id * 1e20 / 3)::int FROM t
SELECT (id * 1e28)::numeric(38, 4)::bigint FROM t
SELECT price / (g - 1) FROM t
SELECT 1 / f FROM t
SELECT f * 1e308::float8 * 1e308::float8 FROM t
SELECT f * 1e-308::float8 * 1e-308::float8 FROM t
SELECT (f * 1e300::float8)::real FROM t
SELECT exp(f * 1000) FROM t
SELECT ln(f) FROM t
SELECT power(- f, 0.5) FROM t
SELECT sqrt(- price) FROM t
SELECT ln(price - price) FROM t
SELECT (price * 1000)::numeric(4, 2) FROM t
SELECT (amount || 'x')::numeric FROM t

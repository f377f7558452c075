-- One query on each line, over the tables t and u with the columns id, a, g and x.

-- IN is NULL if nothing matches and a NULL is involved.
SELECT id FROM t WHERE a NOT IN (SELECT a FROM u)
SELECT id FROM t WHERE a NOT IN (SELECT a FROM u WHERE a IS NOT NULL)
SELECT id FROM t WHERE a NOT IN (SELECT a FROM u) OR id = 1
SELECT id FROM t WHERE a NOT IN (SELECT a FROM u WHERE a > 3) OR id = 1
SELECT id FROM t WHERE a NOT IN (SELECT a FROM u WHERE u.id > t.id)
SELECT id FROM t WHERE a NOT IN (SELECT a FROM u WHERE u.g = t.g)
SELECT id FROM t WHERE a NOT IN (SELECT a FROM t WHERE id < 9 AND a > 0) OR id = 1
SELECT id FROM t WHERE NOT (a IN (SELECT a FROM u) AND id > 3)
SELECT id FROM t WHERE (a IN (SELECT a FROM u)) IS NULL
SELECT id FROM t WHERE a IN (SELECT a FROM u) OR id = 1
SELECT id FROM t WHERE a = ANY (SELECT a FROM u)
SELECT id FROM t WHERE x > ALL (SELECT x FROM t WHERE id < 9 AND x IS NOT NULL)

-- Joins that keep or mark the rows of their smaller side.
SELECT t.id, u.id FROM u LEFT JOIN t ON t.x > u.x + 150
SELECT t.id, u.id FROM t FULL JOIN u ON t.x > u.x + 150
SELECT u.g, count(*), count(t.id) FROM u LEFT JOIN t ON t.x > u.x + 150 GROUP BY u.g
SELECT id FROM u WHERE EXISTS (SELECT 1 FROM t WHERE t.x > u.x + 150)
SELECT id FROM u WHERE NOT EXISTS (SELECT 1 FROM t WHERE t.x > u.x + 150)
SELECT id FROM u WHERE EXISTS (SELECT 1 FROM t WHERE t.a = u.a AND x > 80) OR id = 1
SELECT u.id, t.id FROM u LEFT JOIN t ON u.a = t.a AND t.x > 90
SELECT t.id, u.id FROM t FULL JOIN u ON t.a = u.a AND t.x > u.x
SELECT id, (SELECT count(*) FROM u WHERE u.a = t.a) FROM t
SELECT id, (SELECT max(x) FROM u) - x FROM t

-- Set operations.
SELECT a FROM t INTERSECT ALL SELECT a FROM u
SELECT a, g FROM t EXCEPT ALL SELECT a, g FROM u
SELECT a FROM t EXCEPT ALL SELECT a FROM t WHERE id < 100 EXCEPT ALL SELECT a FROM u
SELECT a, g FROM t INTERSECT SELECT a, g FROM u
SELECT a FROM t EXCEPT SELECT a FROM u
SELECT id FROM t UNION ALL SELECT id FROM u ORDER BY 1 LIMIT 9 OFFSET 30

-- Windows.
SELECT id, sum(x) FILTER (WHERE a > 10) OVER (PARTITION BY g), count(*) FILTER (WHERE x > 0) OVER (ORDER BY id) FROM t
SELECT id, lag(a IGNORE NULLS) OVER (ORDER BY id), lag(a) OVER (ORDER BY id), lead(x IGNORE NULLS) OVER (ORDER BY id) FROM t
SELECT id, last_value(x IGNORE NULLS) OVER (ORDER BY id), nth_value(a, 2 IGNORE NULLS) OVER (PARTITION BY g ORDER BY id) FROM t
SELECT id, nth_value(a, 2) OVER (ORDER BY id), nth_value(a, 2) OVER (ORDER BY id DESC), lag(a) OVER (ORDER BY id DESC) FROM t
SELECT id, count(DISTINCT a) OVER (PARTITION BY g), sum(x) OVER (ORDER BY id ROWS 2 PRECEDING) FROM t

-- Aggregates and limits.
SELECT g, a, count(*), grouping(g) FROM t GROUP BY ROLLUP (g, a)
SELECT g, count(DISTINCT a), count(*) FILTER (WHERE x > 0) FROM t GROUP BY g
SELECT count(*) FROM (SELECT * FROM t LIMIT 100 OFFSET 350)

-- Filters and projections stay in their places.
SELECT t.id, u.id AS other FROM t RIGHT JOIN u ON t.a = u.a AND t.x > 90 WHERE coalesce(t.a, -5) > 3
SELECT id, (a + x) % id AS v FROM t WHERE id <> 0

-- Windows in opposite orders, and computed sort keys.
SELECT id, rank() OVER (ORDER BY id DESC) AS v, lag(x) OVER (ORDER BY id) AS w FROM u
SELECT id, string_agg(g, '-') OVER (ORDER BY id) AS v, rank() OVER (ORDER BY id DESC) AS w FROM u
SELECT id FROM t ORDER BY abs(x) > 30, id LIMIT 9

-- Keys that were unique before an unnest, a join or a second grouping.
SELECT count(*) FROM (SELECT DISTINCT g FROM (SELECT g, unnest(xs) AS x FROM (SELECT g, array_agg(x) AS xs FROM u GROUP BY g) l) r) d
SELECT g, count(*) FROM (SELECT g, unnest(xs) AS x FROM (SELECT g, array_agg(x) AS xs FROM u GROUP BY g) l) r GROUP BY g
SELECT count(*) FROM (SELECT 1 FROM (SELECT g, unnest(xs) AS x FROM (SELECT g, array_agg(x) AS xs FROM u GROUP BY g) l) r GROUP BY g, x) p
SELECT DISTINCT k.a FROM (SELECT a FROM u GROUP BY a) k JOIN t ON k.a = t.a GROUP BY k.a, t.g
SELECT l.a, count(*) FROM (SELECT a, count(*) AS n FROM u GROUP BY a) l FULL JOIN (SELECT a FROM t GROUP BY a) r ON l.a = r.a GROUP BY l.a

-- The order of a subquery, and names in ORDER BY.
SELECT * FROM (SELECT id FROM t ORDER BY x DESC NULLS LAST, id) s LIMIT 5
WITH s AS (SELECT id, a FROM t ORDER BY x NULLS LAST, id) SELECT id + 1 FROM s WHERE a > 9 LIMIT 5 OFFSET 2
SELECT id, row_number() OVER () FROM (SELECT id FROM u ORDER BY x NULLS LAST, id) s
SELECT string_agg(g, '') FROM (SELECT g FROM t ORDER BY x NULLS LAST, id) s
SELECT sum(id) FROM (SELECT id FROM t ORDER BY x NULLS LAST, id OFFSET 400) s
SELECT -id AS id FROM u ORDER BY id + 0 LIMIT 3
SELECT g, sum(x) AS x FROM t GROUP BY g ORDER BY sum(x), g LIMIT 2
SELECT id AS n FROM u ORDER BY n * -1 LIMIT 3
SELECT DISTINCT ON (g) g, id FROM u ORDER BY g, x NULLS LAST, g, id

-- Orders and constants that an operator ends.
SELECT t.id FROM t LEFT JOIN u ON t.id = u.id + 9 AND u.g = 'a' ORDER BY u.g NULLS LAST, t.id LIMIT 3
SELECT g, a FROM t WHERE g = 'a' GROUP BY ROLLUP (g, a) ORDER BY g NULLS FIRST, a NULLS LAST LIMIT 1
SELECT max(nullif(id, 0)) OVER (ORDER BY id) AS m FROM u ORDER BY m NULLS LAST LIMIT 1
SELECT a, count(*) OVER () FROM (SELECT DISTINCT a FROM t) d ORDER BY a NULLS LAST LIMIT 2
SELECT count(*) FROM (SELECT DISTINCT g, a, count(*) OVER (PARTITION BY g, id) FROM u LIMIT 300) d

-- Conditions stay where they belong.
SELECT * FROM (SELECT 'a' AS tag, count(*) AS n FROM t UNION ALL SELECT 'b', count(*) FROM u) c WHERE tag = 'b'
SELECT t.id FROM t JOIN u ON t.id = u.id AND 3 = t.id WHERE t.id = 3
SELECT id FROM u WHERE id >= 3 AND 3 < id
SELECT l.id, m.id AS other, r.id AS third FROM u l CROSS JOIN u m JOIN u r ON l.id + m.id = r.id AND l.a = r.a
SELECT t.id, u.id AS other FROM t JOIN u ON t.a IS NOT DISTINCT FROM u.a WHERE t.g = u.g
SELECT l.id, m.id AS other FROM u l JOIN u m ON l.a IS NOT DISTINCT FROM m.a, u r WHERE l.id = r.id
SELECT a, s['x'] FROM (SELECT -id AS a, s FROM (SELECT id, {'x': g} AS s FROM u) l LIMIT 100) r

-- Named windows, whole rows, and literals without a type.
SELECT id, sum(x) OVER (w ORDER BY id) FROM u WINDOW w AS (PARTITION BY g)
SELECT max(CASE WHEN x > 0 THEN x * 3 ELSE '0' END) FROM t
SELECT 1 FROM t HAVING 1 = 1

-- Subqueries at every position, and with every operator between them and the outer columns.
SELECT coalesce((SELECT 1 FROM u WHERE id > 1000 LIMIT 1), 0)
SELECT id FROM u WHERE EXISTS (SELECT * FROM u l JOIN u r ON l.id = r.a WHERE r.id = u.id)
SELECT id FROM u WHERE EXISTS (SELECT 1 FROM t l LEFT JOIN (SELECT * FROM t WHERE t.a = u.a) r ON l.id = r.id WHERE r.id IS NULL)
SELECT id FROM u WHERE EXISTS (SELECT a FROM t WHERE id < 3 EXCEPT SELECT a FROM t WHERE t.g = u.g AND x > 80)
SELECT id FROM u WHERE EXISTS (SELECT 1 FROM t WHERE t.a = u.a AND EXISTS (SELECT 1 FROM t i WHERE i.x = u.x AND i.g = t.g))
SELECT id FROM u WHERE EXISTS (SELECT 1 FROM t WHERE t.a = u.a OFFSET 12)
SELECT id, CASE a IN (SELECT a FROM u WHERE id < 9) WHEN true THEN 1 WHEN false THEN 0 END FROM t
SELECT id, (SELECT max(x) FROM t WHERE x < u.x), (SELECT count(*) FROM t WHERE a = u.a HAVING count(*) > 12) AS n FROM u
SELECT id, (SELECT t.id FROM t WHERE t.a = u.a ORDER BY t.x NULLS LAST, t.id LIMIT 1) AS first FROM u
SELECT id FROM u ORDER BY (SELECT count(*) FROM t WHERE t.a = u.a), id LIMIT 4
SELECT g, sum((SELECT count(*) FROM t WHERE t.a < u.a)) FROM u GROUP BY g
SELECT u.id, l.* FROM u, LATERAL (SELECT count(*) AS n, 1 AS one FROM t WHERE t.a = u.a) l
SELECT u.id, l.g FROM u, LATERAL (SELECT DISTINCT g FROM t WHERE t.x > u.x + 150) l
SELECT u.id, l.other FROM u LEFT JOIN LATERAL (SELECT t.id AS other FROM t WHERE t.a = u.a ORDER BY t.id DESC LIMIT 2) l ON true
SELECT id, v FROM u, unnest(ARRAY[u.a, u.x]) l (v)
SELECT id FROM u WHERE (SELECT count(x) IS NOT NULL FROM t WHERE t.id = u.id * 100)
SELECT id, v FROM u CROSS JOIN LATERAL unnest(ARRAY[u.a, u.x]) l (v)
SELECT count(*) FROM (SELECT DISTINCT ON (1) g FROM t) d
SELECT DISTINCT ON (1) a + 1 AS b, id FROM t ORDER BY 1, id
-- Which nine rows the limit returns is open, but the subquery must see the same nine.
SELECT count(*) FROM (SELECT id FROM t ORDER BY g LIMIT 9) s WHERE (SELECT max(id) FROM t WHERE t.id <= s.id) = s.id

-- Stages whose tasks differ in their sources, or get sorted rows from an earlier stage.
SELECT t.id FROM t JOIN u ON t.x > u.x + 150 ORDER BY (SELECT count(*) FROM u), t.id, u.id LIMIT 2
SELECT id FROM t EXCEPT ALL (SELECT id FROM u WHERE a > 2 ORDER BY id LIMIT 1)
SELECT id, x AS v, x AS w FROM u UNION ALL SELECT max(x), max(x), greatest(max(x), 9) FROM t ORDER BY 1 DESC, 3, 2

-- The limit of a subquery, in a stage whose rows are repartitioned.
SELECT id, row_number() OVER (PARTITION BY id % 2 ORDER BY id) FROM (SELECT id FROM (SELECT * FROM t ORDER BY id) s WHERE x < 50 LIMIT 5) l
SELECT id, rank() OVER (PARTITION BY id % 2 ORDER BY id) FROM (SELECT id FROM t WHERE x < 50 ORDER BY x, id LIMIT 5) l
SELECT count(*) FROM (SELECT row_number() OVER (PARTITION BY g) AS n FROM (SELECT g FROM t WHERE x < 50 LIMIT 5) l) w WHERE n > 0

-- Outer rows that may differ from run to run are computed once.
SELECT o.g, l.id, l.one FROM (SELECT g, avg(x::double) AS m FROM t GROUP BY g) o LEFT JOIN LATERAL (SELECT id, 1 AS one FROM u WHERE u.x > o.m + 80) l ON l.id > 3
SELECT o.g, l.g FROM (SELECT g, avg(x::double) AS m FROM t GROUP BY g) o JOIN LATERAL (SELECT DISTINCT g FROM u WHERE u.x > o.m) l ON true
SELECT g, (SELECT count(*) FROM u JOIN t ON u.id = t.id WHERE u.x + t.x > o.m) FROM (SELECT g, avg(x::double) AS m FROM t GROUP BY g) o
SELECT a FROM (SELECT a FROM u WHERE random() < 2) o WHERE (SELECT count(*) + 1 FROM t WHERE t.a = o.a + 1) > 12
SELECT a FROM (SELECT a FROM u WHERE random() < 2) o WHERE 1 IN (SELECT a FROM t WHERE t.x < o.a)
SELECT id, c FROM (SELECT * FROM u WHERE random() < 2) o LEFT JOIN LATERAL (SELECT count(*) AS c FROM t WHERE t.a = o.a) l ON c > 12
SELECT (SELECT count(*) FROM u WHERE u.id > o.r - 5) FROM (VALUES (random()), (random())) o (r)
SELECT (SELECT count(*) FROM u WHERE u.id > o.r - 5) FROM (SELECT unnest([random(), random()]) AS r) o
SELECT (SELECT sum(100 % coalesce(x, 0)) FROM u WHERE x <> 0 AND u.id > o.id + 30) FROM (SELECT * FROM u WHERE random() < 2) o
SELECT count(*) FROM u LEFT JOIN LATERAL (SELECT r AS a, r AS b FROM (SELECT count(*) + random() AS r FROM t WHERE t.g = u.g) s) l ON l.a >= 0 WHERE l.a = l.b

-- Keys of windows that use no column.
SELECT count(*) OVER (PARTITION BY 12) FROM t WHERE a > 25
SELECT lag(x) OVER (PARTITION BY 1 + 1 ORDER BY id), lag(x) OVER (ORDER BY id) AS b FROM u
SELECT count(*) OVER (PARTITION BY random() > 2 ORDER BY random() > 2) FROM u

-- A join by a key that equals the key of an earlier stage.
SELECT l.id, r.id, m.id FROM u l RIGHT JOIN (t r LEFT JOIN t m ON r.a = m.x) ON l.x = r.x AND l.id > m.id WHERE r.a = r.x
SELECT count(l.id) FROM u l RIGHT JOIN t r ON l.id = r.id AND l.id <= (SELECT x FROM t m WHERE m.id = r.a) WHERE r.a = r.id OR r.a = r.id

-- An aggregate with FILTER above one that statistics answer.
SELECT count(*) FILTER (WHERE n < 0), max(n) FILTER (WHERE n > 0) FROM (SELECT count(*) AS n FROM t) r

-- A sort key on a CASE whose first result is a quoted number.
SELECT r.a AS b, 1 AS id FROM (SELECT CASE WHEN a IS NULL THEN '3' ELSE a END AS a, x AS id FROM t) r ORDER BY a + 0, r.id LIMIT 50

-- A window whose keys are equal.
SELECT min(l.x) FILTER (WHERE l.g IS NULL), greatest(min(l.x) FILTER (WHERE l.g IS NULL), 10) AS b, min(l.x) FILTER (WHERE l.g IS NULL) AS c FROM t l WHERE l.a >= (SELECT id FROM u WHERE u.id = l.a) AND l.id = l.a GROUP BY l.id INTERSECT ALL SELECT id::bigint, id, a::bigint FROM u
SELECT DISTINCT ON (b) c FROM (SELECT DISTINCT ON (a) a, a AS b, a AS c FROM (SELECT a FROM t ORDER BY id LIMIT 3 OFFSET 1) r ORDER BY a) s ORDER BY b

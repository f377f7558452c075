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

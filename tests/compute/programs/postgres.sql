-- One statement on each line. Synod must respond as PostgreSQL does: names, types, bytes, tags, SQLSTATEs and positions.
SELECT 1::smallint AS a, -2::int AS a, 3::bigint AS b, true AS c, NULL::int AS d, 'é', '', NULL
SELECT count(*), max(x), 1 + max(x), max(x)::text FROM (VALUES (1::bigint), (2)) AS v (x) ORDER BY count
SELECT x, x, x::text, *, row_number() OVER (ORDER BY x) FROM (VALUES (1::bigint)) AS v (x)
SELECT x::text, count(*) FROM generate_series(9::bigint, 11) x GROUP BY x::text ORDER BY x::text OFFSET 1 FETCH FIRST ROW ONLY
SELECT 'a.c' SIMILAR TO 'a%' AS a, 'abc' SIMILAR TO 'b' AS b, 'abc' SIMILAR TO 'a.c' AS c, 'a_' SIMILAR TO '(a|b)[_x]' AS d, 'abcd'::varchar(3)::text AS e
SELECT 123456789012345678901234567890 AS a, 12345678901234567.89::numeric(38, 2) AS b, 1.005::numeric(9, 2) AS c, 1e30::float8::numeric(38, 2) AS d
SELECT array_remove(x, 1::int) AS a, array_remove(x, NULL) AS b, array_replace(x, 1::int, 2::int) AS c, x @> x AS d, array_position(x, 1::int, 9)::int AS e, (cardinality(x) / 2)::text AS f FROM (VALUES (ARRAY[1::int, NULL, 1::int])) AS v (x)
SELECT regexp_match('b', '(a)?(b)') AS a, regexp_replace('ab', 'a', '\&\\') AS b, encode('a'::bytea, 'base64') AS c, length('é'::bytea) AS d
SELECT extract(second FROM TIME '09:00:01.5')::float8 AS a, date_part('second', INTERVAL '1 day -7.25 seconds') AS b, (extract(day FROM DATE '2025-01-07')::int / 2)::text AS c
SELECT (rank() OVER (ORDER BY x) / 2)::text AS a, lag(x, NULL) OVER (ORDER BY x) AS b FROM generate_series(1::bigint, 3) x ORDER BY x
SELECT '{a,"b c"}'::text[] AS a, 2 = ANY('{1,2}') AS b, 'a' = ANY('{}') AS c
SELECT (SELECT x FROM generate_series(1::bigint, 2) x)
SELECT tag FROM (SELECT ARRAY['a', 'b'] AS tags) p, unnest(p.tags) tag ORDER BY 1
SELECT CASE WHEN x < 2 THEN (SELECT y FROM generate_series(1::bigint, 2) y WHERE y <= x) END AS a FROM generate_series(1::bigint, 2) x ORDER BY x
SELECT (SELECT y FROM generate_series(1::bigint, 2) y WHERE y = x) FROM generate_series(2, 3) x ORDER BY x
SELECT x::float8 AS a, x::real AS b FROM (VALUES ('0'), ('-0'), ('0.1'), ('1e6'), ('1e15'), ('0.0001'), ('1e-5'), ('NaN'), ('-Infinity')) AS v (x)
SELECT x::numeric(38, 6) AS a FROM (VALUES ('0'), ('-0.00001'), ('10000'), ('12345678901234567890123456789012.345678')) AS v (x)
SELECT DATE '0001-01-01' AS a, DATE '0001-01-01' - 1 AS b, TIMESTAMP '9999-12-31 23:59:59.999999' AS c, TIME '09:00:00.50' AS d
SELECT INTERVAL '1 year 2 months 1 day' AS a, INTERVAL '-1 day 2 hours' AS b, INTERVAL '0 seconds' AS c, INTERVAL '1 month' / 7 AS d
SELECT TIMESTAMP '9999-12-31 01:00' - TIMESTAMP '0001-01-01' AS a, INTERVAL '25 hours' > INTERVAL '1 day' AS b
SELECT sum(x), sum(-x) FROM (VALUES (INTERVAL '1 month -3 days'), (INTERVAL '-5 hours')) AS v (x)
SELECT ARRAY['a b', '', NULL, 'null', 'x"\'] AS a, ARRAY[1::int, NULL] AS b, decode('00ff', 'hex') AS c, '\x00ff'::bytea AS d
SELECT 2 ^ 3::float8 AS a, 'a' || 1 + 2 AS b, E'a\tb' AS c, $$it's$$ AS d
SET TIME ZONE 'europe/berlin'
SHOW timezone
SELECT x::timestamptz AS a, x::timestamp AS b, x::date AS c FROM (VALUES ('0001-01-01 12:00'), ('2025-03-30 02:30'), ('2025-10-26 02:30'), ('2025-06-01 00:30+05'), ('9999-07-01')) AS v (x)
SELECT to_char(TIMESTAMPTZ '2025-01-02 15:04:05.678901', 'YYYY-MM-DD"T"HH24:MI:SS.US OF TZ tz TZH:TZM, FMDay FMDDth Mon MONTH month Dy') AS a
SELECT to_char(TIMESTAMP '9999-01-03 00:04:05.0789', 'YY Y IYYY-IW-ID "Q"Q WW W DDD D J HH12 am P.M. MS FF2 SSSS BC yyyy/mm/dd') AS a
SELECT date_bin(INTERVAL '15 minutes', TIMESTAMP '0001-01-01 00:20', TIMESTAMP '2001-01-01') AS a, date_trunc('century', TIMESTAMP '2000-12-31') AS b
SELECT now() < TIMESTAMP '9999-12-31' AS a, now()::date = current_date AS b, date_part('epoch', INTERVAL '1 year') AS c
SELECT x FROM generate_series(TIMESTAMPTZ '2025-03-29', TIMESTAMPTZ '2025-03-31', INTERVAL '1 day') x
SELECT to_timestamp('9999-07-01 13:04:05.5', 'YYYY-MM-DD HH24:MI:SS.US') AS a, to_timestamp('2 Jan 2025 12 am +05:30', 'DD Mon YYYY HH am TZH:TZM') AS b, to_date('202502', 'YYYYMM') AS c
SELECT 1234567.89::float AS a, 16777217::float(53) AS b, '5'::interval AS c, '-1 day +1:30'::interval AS d, ceil(9.5::numeric(2, 1))::int AS e
SELECT ARRAY[TIMESTAMPTZ '2500-07-01 22:30Z']::date[] AS a, 'A0000000000000000000000000000004'::uuid::text AS b
SELECT array_agg(x ORDER BY x) FROM (VALUES (INTERVAL '25 hours'), (INTERVAL '1 day')) AS v (x)
SELECT lag(x, 1, 0.5) OVER (ORDER BY x)::float8 AS a, x # x AS b, NOT x::text ~ '.*' AS c FROM (VALUES (1::bigint), (NULL)) AS v (x) ORDER BY x
SELECT * FROM (SELECT 'k' AS k, 'l' AS l) z LEFT JOIN (SELECT 'x' AS k, 'm' AS m) b USING (k) LEFT JOIN (SELECT 'x' AS k) a USING (k)
SELECT * FROM (SELECT 'a' AS k) a FULL JOIN (SELECT 'b' AS k) b USING (k) FULL JOIN (SELECT 'b' AS k, 'l' AS l) c USING (k) ORDER BY k
SELECT format('%s|%I|%I|%L|%L|%L|%%|%1$s|%s', 1::int, 'a b', 'c', 'it''s', 'a\b', NULL) AS a, format('%s', NULL) AS b
SELECT parse_ident('public."A b"') AS a, set_config('application_name', current_setting('application_name'), false) = current_setting('application_name') AS b
SELECT s[i] AS a, u FROM string_to_array('a,b', ',') s, generate_series(1, array_upper(ARRAY[1, 2], 1)) i, upper('x') AS t (u) ORDER BY 1
SELECT typname::text FROM pg_type WHERE typreceive = 0 AND typname < 'an' ORDER BY 1
WITH RECURSIVE chain (name, item) AS (SELECT typname, typelem FROM pg_type WHERE oid = 1016 UNION ALL SELECT typname, typelem FROM pg_type JOIN chain ON oid = item) SELECT name::text FROM chain ORDER BY 1
BEGIN
SET LOCAL timezone = 'Asia/Tokyo'
SAVEPOINT one
SELECT 1 / 0
SELECT true AS a
ROLLBACK TO one
SELECT current_setting('TimeZone')
DECLARE c NO SCROLL CURSOR FOR SELECT * FROM (VALUES ('a'), ('b'), ('c')) AS v (x)
FETCH 2 FROM c
FETCH ALL c
FETCH c
COMMIT
FETCH c
SHOW TIME ZONE
SET timezone = 'Nowhere'
SET nothing = 1
SELECT 'é' FROM (SELECT 1) AS v WHERE ) = 1
/* é */ SELEC 1
SELECT (1 +
SELECT nothing
SELECT nothing()
SELECT * FROM nothing
SELECT 150000::int * 20000::int
SELECT 9223372036854775807 + 1
SELECT 'x'::int
SELECT 'x'::date
CREATE TABLE x (a int)
CREATE VIEW x AS SELECT 1
SELECT 1 AS a INTO x
SELECT x NOT IN (12, CASE y WHEN y THEN y END) AS v FROM (VALUES (1, 2), (2, 2)) t(x, y) ORDER BY x
SELECT nullif(-x, x) AS a, CASE -x WHEN x THEN 'equal' END AS b FROM (VALUES (0::float8), (1)) t(x) ORDER BY x
SELECT count(*) FROM (VALUES (0::float8), (0) EXCEPT ALL VALUES (0::float8), ('-0'::float8)) t
DROP VIEW IF EXISTS x
COPY (SELECT 'a,b' AS "x,", '' AS y, NULL AS z, E'"\n' AS w) TO STDOUT WITH CSV HEADER
COPY (SELECT E'a\t\\|' AS x, NULL AS z) TO STDOUT (DELIMITER '|')
COPY (SELECT 1::smallint, 2::int, 3::bigint, 0.5::real, 0.1::float8, -1.50::numeric(9, 2), true, 'é', NULL::int, '\x00ff'::bytea) TO STDOUT WITH BINARY
COPY (SELECT DATE '2025-01-02', TIME '09:30', TIMESTAMP '1999-01-01', TIMESTAMPTZ '2025-01-01 00:00Z', INTERVAL '1 month 2 days 3 hours') TO STDOUT (FORMAT binary)
COPY (SELECT ARRAY[x, NULL], ARRAY['a'], ARRAY[DATE '2025-01-02'] FROM generate_series(1::bigint, 3) x) TO STDOUT (FORMAT "binary")
COPY (SELECT 1::int WHERE false) TO STDOUT BINARY
COPY (SELECT 1::int) TO STDOUT (FORMAT binary, HEADER)
;
SELECT substring(a FROM b) AS v, substring(a FROM n) AS w, substring(a, b) AS x FROM (VALUES ('abc', '(b)c', 2), ('abc', NULL, NULL), ('abc', 'x', -1)) t (a, b, n)
SELECT DISTINCT ON (n) n % 3 AS w FROM (SELECT count(*) AS n FROM generate_series(1, 9) INTERSECT SELECT greatest(x, 9) FROM generate_series(1, 9) x ORDER BY 1) s WHERE n::text = 'a' ORDER BY n, n

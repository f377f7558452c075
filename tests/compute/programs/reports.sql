-- Reports over the data of shop.py, as an analyst writes them for PostgreSQL. Each begins with its name.

-- error_rates
SELECT service, count(*) AS requests, sum(errors) AS errors, sum(errors) / sum(total) AS rate,
       round(100.0 * sum(errors) / sum(total), 2) AS percent
FROM (SELECT service, received::date AS day, count(*) FILTER (WHERE status >= 500) AS errors, count(*) AS total
      FROM requests GROUP BY 1, 2) days
GROUP BY service
ORDER BY rate DESC, service;

-- traffic_shares
SELECT coalesce((client).country, 'unknown') AS country, count(*) AS requests,
       count(*) / sum(count(*)) OVER () AS share,
       round(sum(bytes) / 1024 ^ 2) AS mebibytes,
       round(100 * sum(bytes) / sum(sum(bytes)) OVER (), 1) AS percent_of_bytes
FROM requests
WHERE received >= '2025-03-10 12:00:00'
GROUP BY 1
ORDER BY requests DESC, country;

-- latency_percentiles
SELECT service, avg(ms) AS mean, round(stddev(ms), 3) AS deviation, round(variance(ms), 2) AS variance,
       percentile_cont(0.5) WITHIN GROUP (ORDER BY ms) AS median,
       percentile_disc(0.95) WITHIN GROUP (ORDER BY ms) AS p95,
       round(percentile_cont(0.99) WITHIN GROUP (ORDER BY ms)::numeric, 1) AS p99,
       mode() WITHIN GROUP (ORDER BY status) AS usual_status
FROM requests
GROUP BY service
ORDER BY service;

-- weekly_error_budget
SELECT date_trunc('week', received AT TIME ZONE 'Europe/Berlin')::date AS week,
       round(avg((status < 500)::int) * 100, 3) AS availability,
       round((count(*) FILTER (WHERE ms <= 100) + count(*) FILTER (WHERE ms > 100 AND ms <= 400) / 2.0) / count(*), 2)
           AS apdex,
       count(*) * (1 - 0.995) - sum(CASE WHEN status >= 500 THEN 1 ELSE 0 END) AS budget_left
FROM requests
GROUP BY 1
ORDER BY 1;

-- payment_fees
SELECT method, count(*) AS payments, sum(amount) AS gross, sum(fee) AS fees, sum(amount - fee) AS net,
       round(sum(fee) / sum(amount) * 100, 3) AS fee_percent
FROM (SELECT method, amount,
             CASE method WHEN 'card' THEN round(amount * 0.029 + 0.30, 2)
                         WHEN 'wallet' THEN (amount * 0.15)::numeric(10, 2)
                         ELSE greatest(round(amount * 0.005, 2), 0.25) END AS fee
      FROM payments) priced
GROUP BY ROLLUP (method)
ORDER BY method;

-- tax_by_country
SELECT country, tax_rate * 100 AS tax_percent, sum(amount) AS gross,
       sum(round(amount / (1 + tax_rate), 2)) AS net,
       sum(amount - round(amount / (1 + tax_rate), 2)) AS tax_by_invoice,
       round(sum(amount) * tax_rate / (1 + tax_rate), 2) AS tax_on_total
FROM payments JOIN countries USING (country)
WHERE country <> 'JP'
GROUP BY country, tax_rate
ORDER BY country;

-- local_currencies
SELECT currency, sum(amount) AS euros, sum(amount * per_euro) AS converted,
       round(sum(amount * per_euro) * 20) / 20 AS cash,
       to_char(sum(round(amount * per_euro, 2)), 'FM999,999,990.00') || ' ' || currency AS printed
FROM countries LEFT JOIN payments USING (country)
GROUP BY currency
ORDER BY currency;

-- refunds
SELECT to_char(paid_at, 'YYYY-MM') AS month, method, count(refunded) AS refunds,
       round(count(refunded)::numeric / count(*), 4) AS refund_rate,
       coalesce(sum(refunded), 0) AS refunded,
       round(sum(amount - coalesce(refunded, 0)) / nullif(sum(amount), 0), 4) AS kept
FROM payments
GROUP BY 1, 2
ORDER BY 1, 2;

-- funnel_by_device
SELECT value ->> 'device' AS device,
       count(*) FILTER (WHERE value ->> 'type' = 'view') AS views,
       count(*) FILTER (WHERE value ->> 'type' = 'cart') AS carts,
       count(*) FILTER (WHERE value ? 'order') AS purchases,
       round(100.0 * count(*) FILTER (WHERE value @> '{"type": "purchase"}')
             / count(DISTINCT value ->> 'session'), 1) AS conversion
FROM events
GROUP BY 1
ORDER BY 1;

-- funnel_steps
WITH steps (place, step) AS (VALUES (1, 'view'), (2, 'cart'), (3, 'checkout'), (4, 'purchase')),
reached AS (
    SELECT place, step, count(*) AS sessions FROM steps JOIN events ON value ->> 'type' = step GROUP BY place, step)
SELECT step, sessions,
       round(sessions::numeric / lag(sessions) OVER (ORDER BY place), 3) AS of_previous,
       to_char(100.0 * sessions / (SELECT max(sessions) FROM reached), 'FM990.0') || '%' AS of_all
FROM reached
ORDER BY place;

-- time_to_purchase
WITH sessions AS (
    SELECT coalesce(value #>> '{utm,source}', 'direct') AS source, value ->> 'session' AS session,
           max((value ->> 'at')::timestamptz) - min((value ->> 'at')::timestamptz) AS duration
    FROM events
    GROUP BY 1, 2
    HAVING bool_or(value ->> 'type' = 'purchase'))
SELECT source, count(*) AS purchases, round(avg(extract(epoch FROM duration)) / 60, 2) AS minutes,
       max(duration)::text AS longest, count(*) FILTER (WHERE duration < make_interval(mins => 20)) AS quick
FROM sessions
GROUP BY source
ORDER BY source;

-- weekly_cohorts
WITH visits AS (
    SELECT DISTINCT (value ->> 'customer')::int AS customer,
           date_trunc('week', (value ->> 'at')::timestamptz)::date AS week
    FROM events),
cohorts AS (SELECT customer, min(week) AS cohort FROM visits GROUP BY customer)
SELECT cohort, (week - cohort) / 7 AS weeks_later, count(*) AS customers,
       round(count(*) * 100.0 / first_value(count(*)) OVER (PARTITION BY cohort ORDER BY (week - cohort) / 7), 1)
           AS retained
FROM visits JOIN cohorts USING (customer)
GROUP BY 1, 2
ORDER BY 1, 2;

-- value_by_tenure
SELECT extract(year FROM age(DATE '2025-04-14', (item ->> 'signed_up')::date)) AS years, item ->> 'plan' AS plan,
       count(DISTINCT id) AS customers, sum(amount) AS revenue,
       round(sum(amount) / count(DISTINCT id), 2) AS per_customer
FROM customers LEFT JOIN payments ON customer_id = id
GROUP BY 1, 2
ORDER BY 1, 2;

-- credit_by_tag
SELECT tag, count(*) AS customers, sum((item -> 'credit')::numeric)::numeric(12, 2) AS credit,
       round(avg((item ->> 'credit')::numeric), 2) AS average,
       count(*) FILTER (WHERE item -> 'credit' > '10') AS above_ten,
       string_agg(DISTINCT item -> 'address' ->> 'country', ', ' ORDER BY item -> 'address' ->> 'country') AS countries
FROM customers, jsonb_array_elements_text(item -> 'tags') AS tag
GROUP BY tag
ORDER BY tag;

-- margins
WITH lines AS (
    SELECT line ->> 'sku' AS sku, (line ->> 'quantity')::int AS quantity, (line ->> 'price')::numeric AS paid,
           coalesce((e.value #>> '{order,coupon,percent}')::numeric, 0) AS percent
    FROM events e CROSS JOIN LATERAL jsonb_array_elements(e.value -> 'order' -> 'items') AS line)
SELECT category, name, sum(quantity) AS units, sum(round(quantity * paid * (1 - percent / 100), 2)) AS revenue,
       round(1 - sum(quantity * cost) / sum(quantity * paid * (1 - percent / 100)), 4) AS margin,
       rank() OVER (PARTITION BY category ORDER BY sum(quantity * paid) DESC) AS place
FROM lines JOIN products USING (sku)
GROUP BY category, name
ORDER BY category, place, name;

-- bought_together
WITH lines AS (
    SELECT (e.value -> 'order' ->> 'id')::bigint AS order_id, line ->> 'sku' AS sku
    FROM events e, jsonb_array_elements(e.value -> 'order' -> 'items') AS line),
totals AS (SELECT sku, count(*) AS orders FROM lines GROUP BY sku)
SELECT a.sku, b.sku AS other, count(*) AS together,
       round(count(*)::numeric / totals.orders, 3) AS confidence,
       round(count(*) * 1.0 / (SELECT count(DISTINCT order_id) FROM lines), 4) AS support
FROM lines a JOIN lines b USING (order_id) JOIN totals ON totals.sku = a.sku
WHERE a.sku < b.sku
GROUP BY a.sku, b.sku, totals.orders
ORDER BY together DESC, 1, 2
LIMIT 10;

-- largest_baskets
SELECT value ->> 'session' || '/' || (value ->> 'customer') AS visit,
       jsonb_array_length(value -> 'order' -> 'items') AS lines,
       jsonb_build_object('total', value -> 'order' -> 'total', 'first', value #> '{order,items,0,sku}',
                          'coupon', value -> 'order' -> 'coupon' ->> 'code') AS summary
FROM events
WHERE value -> 'order' -> 'total' >= '100' AND mod((value ->> 'customer')::int, 2) = 0
ORDER BY value -> 'order' -> 'total' DESC, visit
LIMIT 25;

-- reconciliation
WITH orders AS (
    SELECT (value #>> '{order,id}')::bigint AS order_id, (value #>> '{order,total}')::numeric(10, 2) AS total
    FROM events WHERE value ->> 'type' = 'purchase')
SELECT order_id, total, amount, coalesce(amount, 0) - total AS difference,
       CASE WHEN amount IS NULL THEN 'unpaid' ELSE 'short by ' || total - amount END AS finding
FROM orders FULL JOIN payments USING (order_id)
WHERE amount IS DISTINCT FROM total AND order_id >= 0
ORDER BY order_id;

-- spending_quartiles
WITH spending AS (
    SELECT customer_id, sum(amount) AS spent, ntile(4) OVER (ORDER BY sum(amount) DESC, customer_id) AS quartile
    FROM payments GROUP BY customer_id)
SELECT 'Q' || quartile AS label, count(*) AS customers, avg(spent) AS mean,
       round(sum(sum(spent)) OVER (ORDER BY quartile) / sum(sum(spent)) OVER (), 4) AS cumulative
FROM spending GROUP BY quartile
UNION ALL
SELECT 'all', count(*), avg(spent), 1.0000 FROM spending
ORDER BY label;

-- daily_report
WITH daily AS (
    SELECT (paid_at AT TIME ZONE 'Europe/Berlin')::date AS day, count(*) AS orders, sum(amount) AS revenue
    FROM payments GROUP BY 1),
days AS (
    SELECT midnight::date AS day
    FROM generate_series(TIMESTAMP '2025-03-24', TIMESTAMP '2025-04-06', INTERVAL '1 day') AS midnight)
SELECT to_char(day, 'Dy DD Mon YYYY') AS label, coalesce(orders, 0) AS orders,
       to_char(coalesce(revenue, 0), '999G990D00') AS revenue,
       to_char(100 * (revenue / lag(revenue) OVER (ORDER BY day) - 1), 'S99990.0') || ' %' AS change,
       round(avg(coalesce(revenue, 0)) OVER (ORDER BY day ROWS 6 PRECEDING), 2) AS weekly_average,
       repeat('#', (coalesce(revenue, 0) / 500)::int) || '|' AS bar
FROM days LEFT JOIN daily USING (day)
ORDER BY day;

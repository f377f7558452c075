//! Queries on three engines return the same rows as DataFusion in one process.

#![allow(clippy::unwrap_used)]

mod common;

use common::{Cluster, data};
use tonic::Code;

/// A cluster with sales as CSV and Parquet, and customers as CSV.
fn cluster_with_data() -> Cluster {
    let cluster = Cluster::start(3);
    data::sales_directory(&cluster.path("sales"), 6, 2_000, 500);
    data::customers_csv(&cluster.path("customers.csv"), 500);
    let query = format!("SELECT * FROM '{}/'", cluster.path("sales").display());
    cluster.runtime.block_on(data::parquet(&query, &cluster.path("parquet")));
    cluster
}

/// Puts the paths of a cluster's files into a query.
fn with_paths(cluster: &Cluster, query: &str) -> String {
    let directory = cluster.directory.path().display().to_string();
    query.replace("DIR", &directory)
}

#[test]
fn queries_over_csv_and_parquet_equal_one_process() {
    let cluster = cluster_with_data();
    let queries = [
        "SELECT count(*), sum(amount), min(id), max(id) FROM 'DIR/sales/'",
        "SELECT customer, count(*) AS n, sum(amount) AS s FROM 'DIR/sales/' GROUP BY customer",
        "SELECT customer, count(DISTINCT item) AS items FROM 'DIR/parquet/' GROUP BY customer",
        "SELECT c.country, sum(s.amount) AS total FROM 'DIR/parquet/' s \
         JOIN 'DIR/customers.csv' c ON s.customer = c.customer GROUP BY c.country",
        "SELECT item, avg(amount::double) FROM 'DIR/parquet/' WHERE amount > 5000 GROUP BY item \
         HAVING count(*) > 10",
        "SELECT id FROM 'DIR/parquet/' WHERE id < 0",
        "CREATE EXTERNAL TABLE t STORED AS CSV LOCATION 'DIR/sales/' OPTIONS ('has_header' 'true'); \
         CREATE VIEW v AS SELECT customer, amount FROM t WHERE amount % 2 = 0; \
         SELECT customer, max(amount) FROM v GROUP BY customer",
        "SELECT customer, amount, rank() OVER (PARTITION BY customer ORDER BY amount, id) AS place \
         FROM 'DIR/parquet/' WHERE customer < 20",
        "SELECT 1 + 1 AS two, 'three' AS three",
    ];
    for query in queries {
        let query = with_paths(&cluster, query);
        let expected = cluster.expected(&query);
        for node in 1..=3 {
            assert_eq!(cluster.answer(node, &query), expected, "node {node}: {query}");
        }
    }
}

#[test]
fn an_order_that_was_asked_for_is_kept() {
    let cluster = cluster_with_data();
    let query = with_paths(&cluster, "SELECT id, amount FROM 'DIR/parquet/' ORDER BY amount, id");
    let rows = cluster.sql(2, &query).unwrap();
    let alone = cluster.runtime.block_on(common::alone_rows(&query));
    let text =
        |rows| datafusion::arrow::util::pretty::pretty_format_batches(rows).unwrap().to_string();
    assert_eq!(text(&rows), text(&alone));
}

#[test]
fn what_is_no_query_is_refused_with_a_reason() {
    let cluster = cluster_with_data();
    let refused = |text: &str| cluster.sql(3, &with_paths(&cluster, text)).unwrap_err();
    for text in ["", "SELEC 1", "SELECT * FROM nowhere", "SELECT * FROM 'DIR/missing.parquet'"] {
        let status = refused(text);
        assert_eq!(status.code(), Code::InvalidArgument, "{text}: {status}");
    }
    let status = refused("COPY (SELECT 1) TO 'DIR/out.csv'");
    assert!(status.message().contains("only stored files"), "{status}");
    for text in
        ["SELECT 1 INTO t", "EXPLAIN ANALYZE CREATE TABLE t AS SELECT 1", "PREPARE p AS SELECT 1"]
    {
        assert!(refused(text).message().contains("not supported"), "{text}");
    }
    let status = refused("SELECT 1; SELECT 2");
    assert!(status.message().starts_with("before the last statement"), "{status}");
}

#[test]
fn a_failing_query_tells_why_and_the_next_one_works() {
    let cluster = cluster_with_data();
    let query = with_paths(&cluster, "SELECT CAST(item AS INT) FROM 'DIR/parquet/'");
    let status = cluster.sql(2, &query).unwrap_err();
    assert_eq!(status.code(), Code::Internal);
    assert!(status.message().contains("Cannot cast string"), "{status}");
    let query = with_paths(&cluster, "SELECT count(*) FROM 'DIR/parquet/'");
    assert_eq!(cluster.answer(2, &query), cluster.expected(&query));
}

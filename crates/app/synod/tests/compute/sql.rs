//! SQL over files on three nodes without failures.

use crate::common::cluster::Cluster;
use crate::data::Sales;
use crate::requests::{printed, send_sql, synod};
use synod_compute::wire::SqlRequest;

const ROWS: i64 = 20_000;

const BY_REGION: &str = "SELECT region, count(*) AS sales, sum(amount) AS total FROM sales GROUP BY region ORDER BY region";

#[test]
fn every_node_answers_queries_over_csv_and_parquet_alike() {
    let cluster = Cluster::start("raft");
    let directory = |name| cluster.directory.path().join(name);
    let csv = Sales::csv(directory("csv"), ROWS, 6);
    let parquet = Sales::parquet(directory("parquet"), ROWS, 6);
    let expected: String = csv
        .by_region()
        .iter()
        .map(|(region, (count, sum))| format!("{region},{count},{sum}\n"))
        .collect();
    for node in cluster.endpoints() {
        for (sales, format) in [(&csv, "CSV"), (&parquet, "PARQUET")] {
            let text = sales.definition(format) + BY_REGION;
            let out = printed(std::slice::from_ref(&node), &["-o", "csv", "sql", &text]);
            assert_eq!(out, format!("region,sales,total\n{expected}"), "{format} at {node}");
        }
    }
}

#[test]
fn files_are_joined_and_printed_for_people_and_for_programs() {
    let cluster = Cluster::start("paxos");
    let sales = Sales::parquet(cluster.directory.path().join("parquet"), 1000, 3);
    let one = sales.directory.join("0.parquet");
    let endpoints = cluster.endpoints();
    let text = format!(
        "{}SELECT a.id, b.region FROM '{}' a JOIN sales b ON a.id = b.id WHERE a.id < 2 ORDER BY 1",
        sales.definition("PARQUET"),
        one.display()
    );
    let [(_, first, _), (_, second, _)] = [sales.rows[0], sales.rows[1]];
    let table = printed(&endpoints, &["sql", &text]);
    assert_eq!(
        table,
        format!(" id | region\n----+--------\n  0 | {first}\n  1 | {second}\n(2 rows)\n")
    );
    let json = printed(&endpoints, &["-o", "json", "sql", &text]);
    let rows: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(rows[1], serde_json::json!({ "id": 1, "region": second }));
    let file = cluster.directory.path().join("query.sql");
    std::fs::write(&file, &text).unwrap();
    assert_eq!(printed(&endpoints, &["sql", "-f", file.to_str().unwrap()]), table);
}

#[test]
fn what_cannot_be_answered_is_refused_with_the_reason() {
    let cluster = Cluster::start("raft");
    let endpoints = cluster.endpoints();
    for (text, reason) in [
        ("SELEC 1", "SELEC"),
        ("SELECT * FROM nowhere", "nowhere"),
        ("CREATE TABLE t AS SELECT 1", "not supported"),
    ] {
        let said = synod(&endpoints, &["sql", text]);
        assert_eq!(said.code, Some(5), "{text}: {said:?}");
        assert!(said.error.contains(reason), "{text}: {said:?}");
    }
    assert_eq!(printed(&endpoints, &["-o", "csv", "sql", "SELECT 1 AS one"]), "one\n1\n");
}

#[test]
fn a_query_goes_on_to_the_next_member_when_one_is_down() {
    let mut cluster = Cluster::start("raft");
    let sales = Sales::csv(cluster.directory.path().join("csv"), 100, 1);
    let text = sales.definition("CSV") + "SELECT count(*) AS n FROM sales";
    let endpoints = cluster.endpoints();
    cluster.nodes[0].kill();
    assert_eq!(printed(&endpoints, &["-o", "csv", "sql", &text]), "n\n100\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_leaves_the_views_as_its_first_run_did() {
    let cluster = Cluster::start("raft");
    let endpoints = cluster.endpoints();
    let scripts = [
        ("CREATE VIEW v AS SELECT 1 AS n; DROP VIEW v", ""),
        ("CREATE VIEW v AS SELECT 1 AS n; CREATE VIEW v AS SELECT 1 AS n; DROP VIEW v", ""),
        ("BEGIN; CREATE VIEW v AS SELECT 1 AS n; COMMIT; DROP VIEW v", ""),
        ("CREATE VIEW IF NOT EXISTS v AS SELECT 2 AS n; ALTER VIEW v RENAME TO w", "w\n"),
        ("DROP VIEW IF EXISTS w; DROP VIEW IF EXISTS x; ALTER VIEW v RENAME TO x", "x\n"),
    ];
    for (number, (text, views)) in scripts.into_iter().enumerate() {
        printed(&endpoints, &["sql", "CREATE VIEW v AS SELECT 1 AS n"]);
        let request = SqlRequest {
            text: text.into(),
            id: format!("script-{number}"),
            ..SqlRequest::default()
        };
        for node in &endpoints[..2] {
            send_sql(node, request.clone()).await.end().await.answer.unwrap();
            let list =
                "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'";
            assert_eq!(
                printed(&endpoints, &["-o", "csv", "sql", list]),
                format!("table_name\n{views}"),
                "{text}"
            );
        }
    }
}

//! Compares the answers of the services for locks and elections with those of etcd. A real etcd
//! wrote the record, `golden/lock_service.txt`; `UPDATE_EXPECT=1` rewrites it.

use crate::common::clients::Clients;
use crate::common::lock_service;
use crate::common::server::Server;
use crate::common::waiting::{campaign, delete_both, grant, until_count};
use expect_test::expect_file;
use synod_testkit::oracle::{Oracle, installed};

#[tokio::test]
async fn the_record_is_what_a_real_etcd_says() {
    if !installed("etcd") {
        return;
    }
    let oracle = Oracle::start();
    let said = lock_service::run(Clients::connect(&oracle.endpoint).await).await;
    expect_file!["../golden/lock_service.txt"].assert_eq(&said);
}

#[tokio::test]
async fn synod_says_the_same() {
    let server = Server::start().await;
    let said = lock_service::run(Clients::connect(&server.endpoint).await).await;
    let record = std::fs::read_to_string(RECORD).unwrap();
    for (etcd, synod) in record.split("\n").zip(said.split("\n")) {
        assert_eq!(etcd, synod, "left: etcd, right: synod, in\n{said}");
    }
    assert_eq!(record.len(), said.len());
}

/// What `docs/reference/compatibility.md` says of etcd, and why Synod does not do it; Synod's side of it is in
/// `lock_service.rs`.
#[tokio::test]
async fn a_real_etcd_tells_a_victory_to_one_whose_claim_is_gone() {
    if !installed("etcd") {
        return;
    }
    let oracle = Oracle::start();
    let clients = Clients::connect(&oracle.endpoint).await;
    grant(&clients, 1).await;
    grant(&clients, 2).await;
    campaign(&clients, 1).await.unwrap().unwrap();
    let waits = campaign(&clients, 2);
    until_count(&clients, "e/", 2).await;
    delete_both(&clients, ["e/1", "e/2"]).await;
    assert!(waits.await.unwrap().is_ok());
}

/// What a real etcd said.
const RECORD: &str = "tests/golden/lock_service.txt";

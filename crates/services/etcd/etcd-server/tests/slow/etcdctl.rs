//! Runs the real, unmodified `etcdctl` against Synod. Its output must be the record
//! `golden/etcdctl.txt`, which was written with a real etcd; `UPDATE_EXPECT=1` rewrites it.

use crate::common::clients::Clients;
use crate::common::server::Server;
use expect_test::expect_file;
use std::path::Path;
use synod_testkit::etcdctl::Etcdctl;
use synod_testkit::etcdctl_session::{assert_same, converse};
use synod_testkit::oracle::{Oracle, installed};

const RECORD: &str = "tests/golden/etcdctl.txt";

#[tokio::test]
async fn the_record_is_what_etcdctl_prints_with_a_real_etcd() {
    if !(installed("etcd") && installed("etcdctl")) {
        return;
    }
    let oracle = Oracle::start();
    Clients::connect(&oracle.endpoint).await;
    let said = session(Etcdctl::new(&oracle.endpoint)).await;
    expect_file!["../golden/etcdctl.txt"].assert_eq(&said);
}

#[tokio::test(flavor = "multi_thread")]
async fn etcdctl_prints_the_same_with_synod() {
    if !installed("etcdctl") {
        return;
    }
    let server = Server::start().await;
    let said = session(Etcdctl::new(&server.endpoint)).await;
    let record = std::fs::read_to_string(Path::new(RECORD)).unwrap();
    assert_same(&record, &said);
}

#[tokio::test(flavor = "multi_thread")]
async fn etcdctl_shows_the_member_and_its_status() {
    if !installed("etcdctl") {
        return;
    }
    let server = Server::start().await;
    let etcdctl = Etcdctl::new(&server.endpoint);
    let id = format!("{:x}", server.backend.store().0);
    let task = tokio::task::spawn_blocking(move || {
        let members = etcdctl.output(&["member", "list"], "");
        assert_eq!(
            members.0,
            format!("{id}, started, n1, http://127.0.0.1:2380, http://127.0.0.1:2379, false\n")
        );
        let (status, code) = etcdctl.output(&["endpoint", "status"], "");
        assert_eq!(code, Some(0));
        let fields: Vec<&str> = status.trim().split(", ").collect();
        assert_eq!([fields[1], fields[2], fields[4]], [&id, "3.7.4", "true"]);
        let (_, code) = etcdctl.output(&["endpoint", "hashkv"], "");
        assert_eq!(code, Some(0));
        let (refusal, code) = etcdctl.output(&["member", "remove", &id], "");
        assert!(refusal.contains("not enough started members") && code == Some(1));
    });
    task.await.unwrap();
}

/// Without authentication, etcd does not mind a user and a password either.
#[tokio::test(flavor = "multi_thread")]
async fn etcdctl_with_a_user_and_a_password_works() {
    if !installed("etcdctl") {
        return;
    }
    let server = Server::start().await;
    let etcdctl = Etcdctl::new(&server.endpoint);
    let task = tokio::task::spawn_blocking(move || {
        let (said, code) = etcdctl.output(&["--user", "root:secret", "put", "a", "1"], "");
        assert!(said.starts_with("OK\n") && code == Some(0), "{said}");
    });
    task.await.unwrap();
}

/// The session is blocking: it waits for processes.
async fn session(etcdctl: Etcdctl) -> String {
    tokio::task::spawn_blocking(move || converse(etcdctl)).await.unwrap()
}

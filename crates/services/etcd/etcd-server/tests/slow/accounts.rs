//! Users, roles and rights are as in a real etcd: the same random administrators, users and requests get
//! the same answers. `unlike_etcd.rs` has the intended differences.
//!
//! etcd 3.7.4 wrote the record. To write it again: `UPDATE_EXPECT=1 tests/run -k test_accounts`.

use crate::common::accounts::session;
use crate::common::server::Server;
use expect_test::expect_file;
use futures::future::join_all;
use std::path::Path;
use synod_testkit::budget;
use synod_testkit::oracle::Oracle;

const RECORD: &str = "tests/golden/accounts.txt";

/// Sessions, and requests of each.
const SESSIONS: u64 = 10;
const STEPS: usize = 250;

#[tokio::test]
#[ignore = "needs etcd 3.7, which `tests/run -k test_accounts` builds"]
async fn the_record_is_what_a_real_etcd_says() {
    let program = std::env::var_os("SYNOD_ETCD").expect("SYNOD_ETCD names a program");
    let mut said = String::new();
    for seed in 0..SESSIONS {
        let data = tempfile::tempdir().unwrap();
        let etcd = Oracle::start_with(Path::new(&program), data.path(), &["--bcrypt-cost=4"]);
        said += &session(&etcd.endpoint, seed, STEPS).await;
    }
    expect_file!["../golden/accounts.txt"].assert_eq(&said);
}

/// Further sessions, for which there is no record: `SYNOD_ETCD=PATH SYNOD_SEARCH=whole` has more of them.
#[tokio::test]
#[ignore = "needs etcd 3.7, which `tests/run -k test_accounts` builds"]
async fn a_real_etcd_gives_the_same_answers() {
    let program = std::env::var_os("SYNOD_ETCD").expect("SYNOD_ETCD names a program");
    let program = &Path::new(&program);
    let sessions = budget(16, 200);
    for first in (SESSIONS..SESSIONS + sessions).step_by(8) {
        let compared = (first..first + 8).map(|seed| async move {
            let (data, server) = (tempfile::tempdir().unwrap(), Server::start().await);
            let etcd = Oracle::start_with(program, data.path(), &["--bcrypt-cost=4"]);
            let both = [&etcd.endpoint, &server.endpoint].map(|at| session(at, seed, STEPS));
            let [etcd, synod] = <[String; 2]>::try_from(join_all(both).await).unwrap();
            difference((&synod, etcd.trim_start_matches("\n# ")))
        });
        let differences: Vec<String> = join_all(compared).await.into_iter().flatten().collect();
        assert!(differences.is_empty(), "{}", differences.join("\n"));
    }
}

#[tokio::test]
async fn synod_says_the_same() {
    let sessions = (0..SESSIONS).map(|seed| async move {
        let server = Server::start().await;
        session(&server.endpoint, seed, STEPS).await
    });
    let said = join_all(sessions).await;
    let record = std::fs::read_to_string(RECORD).unwrap();
    let recorded = record.split("\n# ").skip(1);
    let differences: Vec<String> = said.iter().zip(recorded).filter_map(difference).collect();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert_eq!(said.concat().len(), record.len());
}

/// The first line of a session that differs, with the request before it.
fn difference((synod, etcd): (&String, &str)) -> Option<String> {
    let mut asked = "";
    for (synod, etcd) in synod.trim_start_matches("\n# ").lines().zip(etcd.lines()) {
        if synod != etcd {
            return Some(format!("{asked}\n  etcd:  {etcd}\n  synod: {synod}"));
        }
        asked = etcd;
    }
    None
}

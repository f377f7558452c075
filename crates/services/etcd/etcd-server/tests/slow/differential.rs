//! Sends thousands of random requests to Synod and to etcd, and compares the answers. The example
//! `differential` sends millions, to any release of etcd and any cluster.

use crate::common::differential::server::Kind;
use crate::common::differential::session::{Session, Setup, run};
use crate::common::differential::shrink::shrink;
use crate::common::differential::tamper::Tamper;
use synod_testkit::oracle::installed;

/// Steps of one session; there are four.
const STEPS: usize = 1_000;

/// Within so many steps each planted fault must show.
const TAMPERED_STEPS: usize = 5_000;

#[tokio::test]
async fn thousands_of_requests_are_answered_as_a_real_etcd_answers_them() {
    if !installed("etcd") {
        return;
    }
    let setup = Setup {
        subject: Kind::InProcess,
        oracle: Kind::Etcd("/usr/bin/etcd".into()),
        survey: false,
    };
    // At a time: watches of the past make one wait for etcd.
    let [first, second, third, fourth] = [0, 1, 2, 3].map(|seed| run(&setup, seed, STEPS));
    let (first, second, third, fourth) = tokio::join!(first, second, third, fourth);
    for (seed, session) in (0..).zip([first, second, third, fourth]) {
        assert_same(&setup, seed, session).await;
    }
}

async fn assert_same(setup: &Setup, seed: u64, session: Session) {
    let Some(found) = session.found else { return };
    let steps = session.steps.len();
    match shrink(setup, session.steps).await {
        Some(short) => panic!("{}", short.report(seed)),
        None => panic!("seed {seed}, step {steps}, seen once: {found:#?}"),
    }
}

#[tokio::test]
async fn two_servers_that_are_the_same_do_not_differ() {
    let setup = Setup { subject: Kind::InProcess, oracle: Kind::InProcess, survey: false };
    let session = run(&setup, 1, TAMPERED_STEPS).await;
    assert_eq!(session.found, None);
    assert!(session.tally.is_empty(), "nothing needs an explanation: {:?}", session.tally);
}

#[tokio::test]
async fn one_field_that_is_off_is_found() {
    for tamper in Tamper::ALL {
        let setup =
            Setup { subject: Kind::Tampered(tamper), oracle: Kind::InProcess, survey: false };
        let session = run(&setup, 1, TAMPERED_STEPS).await;
        assert!(session.found.is_some(), "{tamper:?} was not found");
    }
}

#[tokio::test]
async fn a_session_that_ends_in_a_difference_is_made_short() {
    let setup =
        Setup { subject: Kind::Tampered(Tamper::More), oracle: Kind::InProcess, survey: false };
    let session = run(&setup, 1, TAMPERED_STEPS).await;
    let before = session.steps.len();
    let short = shrink(&setup, session.steps).await.expect("it happens again");
    assert!(short.steps.len() <= before.min(20), "{}", short.report(1));
}

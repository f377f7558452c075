//! When commits are retried, and what is reported, against a server that follows a script.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common::TIMEOUT;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use synod_api::outcome;
use synod_api::synod::transactions::v1 as pb;
use synod_api::synod::transactions::v1::transactions_server::{self, TransactionsServer};
use synod_client::transactions::{Commit, Outcome, Transactions};
use synod_client::{Client, Error, Options};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Code, Request, Response, Status};

/// The calls that a server expects, in order, each with its error or whether it says "committed".
type Steps = VecDeque<(&'static str, Result<bool, Status>)>;

#[derive(Clone)]
struct Script(Arc<Mutex<Steps>>);

impl Script {
    fn next<T>(&self, call: &str, respond: impl Fn(bool) -> T) -> Result<Response<T>, Status> {
        let step = self.0.lock().pop_front_if(|(expected, _)| *expected == call);
        let (_, result) = step.ok_or_else(|| Status::out_of_range(format!("unexpected {call}")))?;
        result.map(|committed| Response::new(respond(committed)))
    }
}

#[tonic::async_trait]
impl transactions_server::Transactions for Script {
    async fn commit(
        &self,
        _: Request<pb::CommitRequest>,
    ) -> Result<Response<pb::CommitResponse>, Status> {
        self.next("commit", |committed| pb::CommitResponse { committed, ..Default::default() })
    }

    async fn read(
        &self,
        _: Request<pb::ReadRequest>,
    ) -> Result<Response<pb::ReadResponse>, Status> {
        self.next("read", |_| pb::ReadResponse::default())
    }

    async fn outcome(
        &self,
        _: Request<pb::OutcomeRequest>,
    ) -> Result<Response<pb::OutcomeResponse>, Status> {
        self.next("outcome", |committed| pb::OutcomeResponse { committed, ..Default::default() })
    }

    async fn authenticate(
        &self,
        _: Request<pb::AuthenticateRequest>,
    ) -> Result<Response<pb::AuthenticateResponse>, Status> {
        self.next("login", |_| pb::AuthenticateResponse { token: "token".into(), header: None })
    }
}

fn failure(code: Code, message: &str, outcome: &'static str) -> Result<bool, Status> {
    let mut status = Status::new(code, message);
    status.metadata_mut().insert(outcome::KEY, outcome.parse().unwrap());
    Err(status)
}

fn unknown() -> Result<bool, Status> {
    failure(Code::Unavailable, "no response", outcome::UNKNOWN)
}

fn contention() -> Result<bool, Status> {
    failure(Code::Unavailable, "contention", outcome::REFUSED)
}

fn refused(message: &str) -> Result<bool, Status> {
    failure(Code::FailedPrecondition, message, outcome::REFUSED)
}

/// Serves a router on loopback, and returns a client with a user in the key space `orders`.
fn connect(router: tonic::transport::server::Router) -> Transactions {
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = incoming.local_addr().unwrap().to_string();
    tokio::spawn(router.serve_with_incoming(incoming));
    let options = Options { timeout: TIMEOUT, attempt_timeout: TIMEOUT, connect_timeout: TIMEOUT };
    Client::connect([address], options).unwrap().transactions().with_user("orders", "ann", "secret")
}

/// Sends a commit, and checks that it makes all calls of the script.
async fn commit(commit: Commit, steps: impl Into<Steps>) -> Result<Outcome, Error> {
    let script = Script(Arc::new(Mutex::new(steps.into())));
    let transactions =
        connect(Server::builder().add_service(TransactionsServer::new(script.clone())));
    let result = transactions.commit(commit).await.map(|answer| answer.outcome);
    let left = script.0.lock();
    assert!(left.is_empty(), "{result:?} before {left:?}");
    result
}

fn named() -> Commit {
    Commit::new().id("order-42")
}

#[track_caller]
fn assert_refused(result: Result<Outcome, Error>, text: &str) {
    assert!(matches!(&result, Err(Error::Refused(it)) if it.message.contains(text)), "{result:?}");
}

#[tokio::test]
async fn an_unknown_outcome_is_retried_only_with_an_id_that_lasts() {
    let steps = [("commit", unknown()), ("commit", contention()), ("commit", Ok(true))];
    assert_eq!(commit(named(), steps).await, Ok(Outcome::Committed));
    for once in [Commit::new(), named().id_lifetime(Duration::from_secs(1))] {
        let result = commit(once, [("commit", contention()), ("commit", unknown())]).await;
        assert!(matches!(result, Err(Error::Unknown(_))), "{result:?}");
    }
}

#[tokio::test]
async fn a_refusal_after_an_unknown_outcome_is_settled_before_it_is_reported() {
    let then = |outcome| [("commit", unknown()), ("commit", refused("no")), ("outcome", outcome)];
    assert_eq!(commit(named(), then(Ok(true))).await, Ok(Outcome::Committed));
    assert_refused(commit(named(), then(Ok(false))).await, "no");
    let result = commit(named(), then(refused("permission denied"))).await;
    assert!(matches!(result, Err(Error::Unknown(_))), "{result:?}");
}

#[tokio::test]
async fn a_certain_refusal_leaves_the_id_alone() {
    let steps = [("commit", contention()), ("commit", refused("no parent"))];
    assert_refused(commit(named(), steps).await, "no parent");
    let taken = "order-42 belongs to another commit";
    let steps = [("commit", unknown()), ("commit", refused(taken))];
    assert_refused(commit(named(), steps).await, taken);
}

#[tokio::test]
async fn a_token_is_kept_until_it_is_refused() {
    let expired = failure(Code::Unauthenticated, "orders: invalid auth token", outcome::REFUSED);
    let steps = [
        ("login", unknown()),
        ("login", Ok(true)),
        ("commit", contention()),
        ("commit", expired),
        ("login", Ok(true)),
        ("commit", Ok(true)),
    ];
    let put = Commit::new().put(("orders", "a"), "1");
    assert_eq!(commit(put, steps).await, Ok(Outcome::Committed));
}

#[tokio::test]
async fn a_server_without_the_service_names_the_upgrade() {
    let transactions = connect(Server::builder().add_routes(Default::default()));
    assert_refused(transactions.outcome("order-42", None).await, "synod cluster upgrade");
}

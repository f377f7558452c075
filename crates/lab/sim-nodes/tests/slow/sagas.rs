//! Sagas while leaders change and stall, and their expiry. Each test plays the services.

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::time::Duration;
use synod_access::GroupFinder;
use synod_consensus::GroupId;
use synod_mvcc::{KeyRange, Range};
use synod_saga_rules::{SAGAS, Status, store};
use synod_sim_nodes::scripted::{Cluster, Nodes, eventually};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_hours(24);
const YEAR: Duration = Duration::from_hours(365 * 24);

const SERVICE: &str = "http://n3:9001";
const NODES: Nodes = Nodes { flags: &["--saga-urls=http://n3:9001"], ..Nodes::DEFAULT };

/// A request that waits for the test's response.
struct Call {
    member: usize,
    path: String,
    response: oneshot::Sender<StatusCode>,
}

impl Call {
    fn respond(self, status: StatusCode) {
        self.response.send(status).unwrap();
    }
}

/// Hands each request to the test. `members` has their addresses.
async fn serve(members: Vec<std::net::Ipv4Addr>, calls: mpsc::UnboundedSender<Call>) {
    let listener = TcpListener::bind("0.0.0.0:9001").await.unwrap();
    while let Ok((socket, from)) = listener.accept().await {
        let (member, calls) =
            (members.iter().position(|it| *it == from.ip()).unwrap(), calls.clone());
        let service = service_fn(move |request: Request<_>| {
            let (response, responded) = oneshot::channel();
            _ = calls.send(Call { member, path: request.uri().path().to_owned(), response });
            async {
                let response = Response::builder().status(responded.await?);
                Ok::<_, oneshot::error::RecvError>(response.body(Full::<Bytes>::default()).unwrap())
            }
        });
        let server = hyper::server::conn::http1::Builder::new();
        tokio::spawn(server.serve_connection(TokioIo::new(socket), service));
    }
}

struct Fixture {
    cluster: Cluster,
    group: GroupId,
    calls: mpsc::UnboundedReceiver<Call>,
}

impl Fixture {
    /// Member 0 leads.
    async fn start(cluster: Cluster) -> Self {
        let (sender, calls) = mpsc::unbounded_channel();
        let members = cluster.members().iter().map(|member| member.machine().address());
        tokio::spawn(serve(members.collect(), sender));
        let finder = GroupFinder::new(&cluster.client().frontend().access_control, &SAGAS);
        let group = finder.find_or_create().await.unwrap();
        cluster.elect(group, 0).await;
        sleep(SECOND).await;
        Self { cluster, group, calls }
    }

    async fn post(&self, call: &str, body: Value) {
        let request =
            Request::post(format!("/api/dtmsvr/{call}")).header("content-type", "application/json");
        let request = request.body(body.to_string().into()).unwrap();
        let response = self.cluster.client().http("client", request).await;
        assert!(response.status().is_success(), "{response:?}");
    }

    async fn submit(&self, gid: &str, names: &[&str]) {
        let step = |name| json!({"action": format!("{SERVICE}/{name}"), "compensate": format!("{SERVICE}/undo-{name}")});
        let (steps, payloads) = (Vec::from_iter(names.iter().map(step)), vec!["{}"; names.len()]);
        self.post(
            "submit",
            json!({"gid": gid, "trans_type": "saga", "steps": steps, "payloads": payloads}),
        )
        .await;
    }

    async fn status(&self, gid: &str) -> Option<Status> {
        let stored = store::read(&self.cluster.state_of(self.group).await, gid).unwrap()?;
        Some(stored.transaction.progress.status)
    }

    async fn until_status(&self, gid: &str, status: Option<Status>) {
        eventually(&format!("{gid} is {status:?}"), async || self.status(gid).await == status)
            .await;
    }

    /// The next call to a service, which must be this one.
    async fn expect_call(&mut self, member: usize, path: &str) -> Call {
        let call = timeout(60 * SECOND, self.calls.recv()).await.unwrap().unwrap();
        assert_eq!((call.member, call.path.as_str()), (member, path));
        call
    }

    async fn expect_no_more_calls(&mut self) {
        sleep(30 * SECOND).await;
        assert_eq!(self.calls.try_recv().ok().map(|call| call.path), None);
    }
}

#[test]
fn a_new_leader_repeats_only_the_call_without_a_result() {
    NODES.run(async |cluster| {
        let mut test = Fixture::start(cluster).await;
        test.submit("order", &["reserve", "pay", "ship"]).await;
        test.expect_call(0, "/reserve").await.respond(StatusCode::OK);
        let unanswered = test.expect_call(0, "/pay").await;

        test.cluster.elect(test.group, 1).await;
        test.expect_call(1, "/pay").await.respond(StatusCode::OK);
        test.expect_call(1, "/ship").await.respond(StatusCode::OK);
        test.until_status("order", Some(Status::Succeed)).await;
        sleep(SECOND).await;
        assert!(unanswered.response.is_closed(), "the former leader has given its call up");
        test.expect_no_more_calls().await;
    });
}

#[test]
fn a_new_leader_continues_the_compensations() {
    NODES.run(async |cluster| {
        let mut test = Fixture::start(cluster).await;
        test.submit("order", &["reserve", "pay"]).await;
        test.expect_call(0, "/reserve").await.respond(StatusCode::OK);
        test.expect_call(0, "/pay").await.respond(StatusCode::CONFLICT);
        test.expect_call(0, "/undo-pay").await.respond(StatusCode::OK);
        let _unanswered = test.expect_call(0, "/undo-reserve").await;

        test.cluster.elect(test.group, 2).await;
        test.expect_call(2, "/undo-reserve").await.respond(StatusCode::OK);
        test.until_status("order", Some(Status::Failed)).await;
        test.expect_no_more_calls().await;
    });
}

/// The transaction does not change during the pause, so its compare holds, and only the fence refuses the result.
#[test]
fn a_stalled_former_leader_commits_no_result() {
    NODES.run_with_and_without_fence(async |cluster| {
        let mut test = Fixture::start(cluster).await;
        test.submit("order", &["pay"]).await;
        let of_former = test.expect_call(0, "/pay").await;

        test.cluster.stall().await;
        let of_successor = test.expect_call(1, "/pay").await;
        of_former.respond(StatusCode::CONFLICT);
        sleep(SECOND).await;
        test.cluster.resume().await;
        sleep(SECOND).await;
        assert_eq!(test.status("order").await, Some(Status::Submitted));

        of_successor.respond(StatusCode::OK);
        test.until_status("order", Some(Status::Succeed)).await;
        test.expect_no_more_calls().await;
    });
}

#[test]
fn a_new_leader_times_out_what_was_prepared_before_its_term() {
    NODES.run(async |cluster| {
    let mut test = Fixture::start(cluster).await;
    test.post("prepare", json!({"gid": "booking", "trans_type": "tcc"})).await;
    let (confirm, cancel) = (format!("{SERVICE}/seat"), format!("{SERVICE}/undo-seat"));
    let branch = json!({"gid": "booking", "trans_type": "tcc", "branch_id": "seat", "confirm": confirm, "cancel": cancel, "data": "{}"});
    test.post("registerBranch", branch).await;

    test.cluster.elect(test.group, 1).await;
    test.expect_no_more_calls().await;
    assert_eq!(test.status("booking").await, Some(Status::Prepared), "the timeout is 35 s");
    test.expect_call(1, "/undo-seat").await.respond(StatusCode::OK);
    test.until_status("booking", Some(Status::Failed)).await;
    });
}

#[test]
fn ended_transactions_expire_and_open_ones_stay() {
    NODES.run(async |cluster| {
        let mut test = Fixture::start(cluster).await;
        test.submit("ended", &["pay"]).await;
        test.expect_call(0, "/pay").await.respond(StatusCode::OK);
        test.until_status("ended", Some(Status::Succeed)).await;
        test.submit("open", &["ship"]).await;

        test.cluster.step_time(DAY / 2).await;
        sleep(SECOND).await;
        assert_eq!(test.status("ended").await, Some(Status::Succeed));

        test.cluster.step_time(YEAR).await;
        test.until_status("ended", None).await;
        assert_eq!(test.status("open").await, Some(Status::Submitted));
        let keys = test
            .cluster
            .state_of(test.group)
            .await
            .range(&Range::of(KeyRange::all()))
            .unwrap()
            .keys;
        assert!(keys.iter().all(|found| !found.key.ends_with(b"ended")), "{keys:?}");
    });
}

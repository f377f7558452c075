//! Sagas on the cluster in memory. Each test plays the services.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use bytes::Bytes;
use http::{Response, StatusCode};
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, Context, GroupFinder};
use synod_consensus::GroupId;
use synod_frontend::DescriptorLimit;
use synod_memory_cluster::{MemoryCluster, eventually};
use synod_mvcc::{KeyRange, Range};
use synod_saga_rules::{Definition, Kind, Request, SAGAS, Status, Step, store};
use synod_saga_server::{AllowList, Exchange, Sagas, SagasOptions, Transport};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_hours(24);
const YEAR: Duration = Duration::from_hours(365 * 24);

const SERVICE: &str = "http://shop.invalid";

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

/// Hands the requests of one member to the test.
struct ToTest {
    member: usize,
    calls: mpsc::UnboundedSender<Call>,
}

impl Transport for ToTest {
    fn send(&self, request: http::Request<Bytes>, limit: Duration) -> Exchange<'_> {
        let (response, responded) = oneshot::channel();
        let path = request.uri().path().to_owned();
        _ = self.calls.send(Call { member: self.member, path, response });
        Box::pin(async move {
            let Ok(Ok(status)) = timeout(limit, responded).await else {
                return Err("no response".to_owned());
            };
            Ok(Response::builder().status(status).body(Bytes::new()).unwrap())
        })
    }
}

struct Fixture {
    cluster: MemoryCluster,
    servers: Vec<Sagas>,
    group: GroupId,
    calls: mpsc::UnboundedReceiver<Call>,
}

impl Fixture {
    /// Member 0 leads.
    async fn start() -> Self {
        let cluster = MemoryCluster::start(&[]);
        let (sender, calls) = mpsc::unbounded_channel();
        let options = SagasOptions {
            allowed: AllowList(vec![SERVICE.parse().unwrap()]).into(),
            tls: Arc::default(),
            descriptors: DescriptorLimit::NONE,
            keep_finished: DAY.into(),
        };
        let mut servers = Vec::new();
        for (member, node) in cluster.members().iter().enumerate() {
            let transport = Arc::new(ToTest { member, calls: sender.clone() });
            let server = Sagas::with_transport(&node.access_control(), options.clone(), transport);
            tokio::spawn(server.clone().run());
            servers.push(server);
        }
        let finder = GroupFinder::new(&cluster.members()[0].access_control(), &SAGAS);
        let group = finder.find_or_create().await.unwrap();
        cluster.elect(group, 0);
        Self { cluster, servers, group, calls }
    }

    /// Clients use member 2, which no test pauses.
    fn client(&self) -> Access {
        self.cluster.members()[2].access_control().as_node(Context::new(GroupId::DEFAULT))
    }

    async fn request(&self, gid: &str, request: Request) {
        self.servers[2].request(&self.client(), gid, &request).await.unwrap();
    }

    fn status(&self, gid: &str) -> Option<Status> {
        let stored = store::read(&self.cluster.state_of(self.group), gid).unwrap()?;
        Some(stored.transaction.progress.status)
    }

    async fn until_status(&self, gid: &str, status: Option<Status>) {
        eventually(&format!("{gid} is {status:?}"), async || self.status(gid) == status).await;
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

fn step(name: &str) -> Step {
    Step {
        id: name.to_owned(),
        forward: format!("{SERVICE}/{name}"),
        backward: format!("{SERVICE}/undo-{name}"),
        payload: "{}".into(),
        after: Vec::new(),
    }
}

fn saga(names: &[&str]) -> Request {
    let steps = names.iter().copied().map(step).collect();
    Request::Submit(Definition { steps, ..Definition::new(Kind::Saga, 0) })
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_repeats_only_the_call_without_a_result() {
    let mut test = Fixture::start().await;
    test.request("order", saga(&["reserve", "pay", "ship"])).await;
    test.expect_call(0, "/reserve").await.respond(StatusCode::OK);
    let unanswered = test.expect_call(0, "/pay").await;

    test.cluster.elect(test.group, 1);
    test.expect_call(1, "/pay").await.respond(StatusCode::OK);
    test.expect_call(1, "/ship").await.respond(StatusCode::OK);
    test.until_status("order", Some(Status::Succeed)).await;
    sleep(SECOND).await;
    assert!(unanswered.response.is_closed(), "the former leader has given its call up");
    test.expect_no_more_calls().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_continues_the_compensations() {
    let mut test = Fixture::start().await;
    test.request("order", saga(&["reserve", "pay"])).await;
    test.expect_call(0, "/reserve").await.respond(StatusCode::OK);
    test.expect_call(0, "/pay").await.respond(StatusCode::CONFLICT);
    test.expect_call(0, "/undo-pay").await.respond(StatusCode::OK);
    let _unanswered = test.expect_call(0, "/undo-reserve").await;

    test.cluster.elect(test.group, 2);
    test.expect_call(2, "/undo-reserve").await.respond(StatusCode::OK);
    test.until_status("order", Some(Status::Failed)).await;
    test.expect_no_more_calls().await;
}

/// The transaction does not change during the pause, so its compare holds, and only the fence refuses the result.
#[tokio::test(start_paused = true)]
async fn a_paused_former_leader_commits_no_result() {
    let mut test = Fixture::start().await;
    test.request("order", saga(&["pay"])).await;
    let of_former = test.expect_call(0, "/pay").await;

    test.cluster.pause(0);
    let of_successor = test.expect_call(1, "/pay").await;
    of_former.respond(StatusCode::CONFLICT);
    sleep(SECOND).await;
    test.cluster.resume();
    sleep(SECOND).await;
    assert_eq!(test.status("order"), Some(Status::Submitted));

    of_successor.respond(StatusCode::OK);
    test.until_status("order", Some(Status::Succeed)).await;
    test.expect_no_more_calls().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_times_out_what_was_prepared_before_its_term() {
    let mut test = Fixture::start().await;
    let now_ms = test.client().environment().clock.now_ms();
    test.request("booking", Request::Prepare(Definition::new(Kind::Tcc, now_ms))).await;
    test.request("booking", Request::Register(Kind::Tcc, step("seat"))).await;

    test.cluster.elect(test.group, 1);
    test.expect_no_more_calls().await;
    assert_eq!(test.status("booking"), Some(Status::Prepared), "the timeout is 35 s");
    test.expect_call(1, "/undo-seat").await.respond(StatusCode::OK);
    test.until_status("booking", Some(Status::Failed)).await;
}

#[tokio::test(start_paused = true)]
async fn ended_transactions_expire_and_open_ones_stay() {
    let mut test = Fixture::start().await;
    test.request("ended", saga(&["pay"])).await;
    test.expect_call(0, "/pay").await.respond(StatusCode::OK);
    test.until_status("ended", Some(Status::Succeed)).await;
    test.request("open", saga(&["ship"])).await;

    test.cluster.step_time(DAY / 2);
    sleep(SECOND).await;
    assert_eq!(test.status("ended"), Some(Status::Succeed));

    test.cluster.step_time(YEAR);
    test.until_status("ended", None).await;
    assert_eq!(test.status("open"), Some(Status::Submitted));
    let keys = test.cluster.state_of(test.group).range(&Range::of(KeyRange::all())).unwrap().keys;
    assert!(keys.iter().all(|found| !found.key.ends_with(b"ended")), "{keys:?}");
}

//! The apply threads with real key spaces, whose engines block on request. The test plays the core.

use super::*;
use crate::answers::{Recipient, Timed};
use crate::requests::Waiter;
use crate::shared_status::{CoreStatus, SharedGroup};
use crate::timeline::Timeline;
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use synod_catalog::new_log;
use synod_consensus::{
    Ballot, Config, Entry, EntryKind, LogIndex, Membership, Origin, Protocol, Role, SnapshotMeta,
    SoftState,
};
use synod_group::{AskId, Awaited, Committed, Evaluate, Group, GroupConfig, Input};
use synod_mvcc::{Applied, Command, Keeper, KeySpace, LeaseId, LeaseQuestion, LeaseTime, Put};
use synod_pacer::Pacer;
use synod_storage::{Engine, EngineError, LsmOptions, MemoryEngine, View, WriteBatch};
use tokio::sync::{Semaphore, oneshot};

const STORE: StoreId = StoreId(1);
const BALLOT: Ballot = Ballot { round: 1, store: STORE };

/// Longer than anything here takes; reaching it fails the test.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct BlockingEngine {
    inner: MemoryEngine,
    /// The next write reports to the first, and waits until the second is disconnected.
    block: Mutex<Option<(Sender<()>, Receiver<()>)>>,
}

impl Engine for BlockingEngine {
    fn view(&self) -> Arc<dyn View> {
        self.inner.view()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let block = self.block.lock().take();
        if let Some((began, released)) = block {
            began.send(()).unwrap();
            assert!(released.recv().is_err());
        }
        self.inner.write(batch)
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.inner.flush()
    }

    fn unflushed_bytes(&self) -> u64 {
        0
    }

    fn disk_bytes(&self) -> u64 {
        0
    }
}

#[derive(Clone, Default)]
struct Host {
    queues: Arc<ApplyQueues>,
    inbox: Arc<Inbox>,
    requests: Arc<Requests>,
}

struct TestGroup {
    id: GroupId,
    host: Host,
    engine: Arc<BlockingEngine>,
    shared: Arc<SharedGroup>,
    log: Vec<Entry>,
}

type Response = oneshot::Receiver<Timed<Applied>>;

impl Host {
    fn start() -> (tempfile::TempDir, Self) {
        let (directory, host) = (tempfile::tempdir().unwrap(), Self::default());
        let Self { queues, inbox, requests } = host.clone();
        let threads = ApplyThreads {
            store: STORE,
            clock: Clock::start(),
            tuning: Tuning::default(),
            engines: Arc::new(
                Engines::open(directory.path(), LsmOptions::default(), Pacer::default()).unwrap(),
            ),
            queues,
            inbox,
            requests,
            timings: Arc::default(),
            flush: Arc::default(),
            snapshots: Arc::default(),
            stop_signal: StopSignal::new(),
        };
        std::thread::spawn(move || threads.run());
        (directory, host)
    }

    fn group(&self, id: GroupId) -> TestGroup {
        let engine = Arc::new(BlockingEngine { inner: MemoryEngine::new(), block: None.into() });
        let key_space = KeySpace::open(engine.clone(), id, 1).unwrap();
        let keeper = Keeper::new(STORE, 1);
        let machine = StateMachine::new(id, (engine.clone(), 1), key_space, keeper, status(id));
        let shared = machine.shared();
        self.queues.host(machine);
        TestGroup { id, host: self.clone(), engine, shared, log: Vec::new() }
    }

    /// Waits for the next batch of the core's inbox in which `find` finds something.
    async fn receive<T>(&self, find: impl Fn(crate::inbox::InboxBatch) -> Option<T>) -> T {
        within_timeout(async {
            loop {
                if let Some(found) = find(self.inbox.take(None, Awaited::default()).await) {
                    return found;
                }
            }
        })
        .await
    }
}

fn status(group: GroupId) -> CoreStatus {
    let consensus = Config::local_network(STORE, Protocol::Raft, 1);
    let (incarnation, returns, trailing_bytes, injected_fault) = (1, 0, 0, None);
    let config =
        GroupConfig { group, consensus, incarnation, returns, trailing_bytes, injected_fault };
    let membership = Membership::of_voters([STORE]);
    let log =
        new_log(SnapshotMeta { index: LogIndex::ZERO, ballot: Ballot::ZERO, membership }, None);
    CoreStatus::of(&Group::new(config, log, LogIndex::ZERO, Instant::default()))
}

impl TestGroup {
    fn commit_payload(&mut self, payload: Bytes) -> Response {
        let (recipient, response) = Recipient::new();
        let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        let request = self.host.requests.add(Waiter::Propose(recipient, permit), Timeline::begin());
        let index = LogIndex(self.log.len() as u64 + 1);
        let (origin, kind) = (Origin::default(), EntryKind::Command);
        let entry = Entry { index, ballot: BALLOT, origin, kind, payload };
        self.log.push(entry.clone());
        self.host.queues.push(self.id, ApplyTask::Committed(vec![Committed { entry, request }], 0));
        response
    }

    fn commit(&mut self, command: &Command) -> Response {
        self.commit_payload(command.encode())
    }

    /// Commits a command, and waits until it is being applied. That lasts until the sender is dropped.
    fn commit_and_block(&mut self, command: &Command) -> (Response, Sender<()>) {
        let ((began, beginning), (release, released)) = (channel(), channel());
        *self.engine.block.lock() = Some((began, released));
        let response = self.commit(command);
        beginning.recv_timeout(TIMEOUT).unwrap();
        (response, release)
    }

    /// Makes the store the leader and the lessor, and grants leases.
    async fn lead(&mut self, leases: &[LeaseId]) {
        let soft_state = SoftState { role: Role::Leader, leader: Some(STORE), ballot: BALLOT };
        self.host.queues.push_for_keeper(self.id, KeeperTask::Role(soft_state));
        let claim = self.host.receive(|mut batch| batch.proposals.remove(&self.id)?.pop()).await;
        applied(self.commit_payload(claim.payload)).await;
        for &lease in leases {
            let grant = Command::LeaseGrant { lease, ttl_seconds: 1000, linger_seconds: 0 };
            applied(self.commit(&grant)).await;
        }
    }

    /// Whether the lease is renewed; `None` if the keeper cannot tell.
    async fn renew(&self, lease: LeaseId) -> Option<bool> {
        let evaluate = Evaluate {
            ask: AskId(1),
            question: LeaseQuestion::Renew(lease).encode(),
            confirmed_at: Instant::default(),
            index: LogIndex(self.log.len() as u64),
            unapplied: self.log.clone(),
        };
        self.host.queues.push_for_keeper(self.id, KeeperTask::Evaluate(evaluate));
        let (_, input) = self.host.receive(|mut batch| batch.completions.pop()).await;
        let Input::Answered { answer, .. } = input else { panic!("{input:?}") };
        Some(LeaseTime::decode(answer?).unwrap().is_some())
    }
}

async fn within_timeout<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("it should have happened by now")
}

async fn applied(response: Response) -> Applied {
    within_timeout(response).await.unwrap().0.unwrap()
}

fn put() -> Command {
    Command::Put(Put { key: "key".into(), ..Put::default() })
}

#[tokio::test]
async fn a_blocked_group_delays_only_its_own_entries() {
    let (_directory, host) = Host::start();
    let (mut blocked, mut other) = (host.group(GroupId(16)), host.group(GroupId(17)));
    let (mut first, release) = blocked.commit_and_block(&put());
    let mut second = blocked.commit(&put());

    other.lead(&[LeaseId(7)]).await;
    let written = applied(other.commit(&put())).await;
    assert_eq!(other.shared.reader().revision(), written.revision);
    assert_eq!(other.renew(LeaseId(7)).await, Some(true));
    assert!(first.try_recv().is_err() && second.try_recv().is_err());
    assert_eq!(blocked.shared.reader().applied(), LogIndex::ZERO);

    drop(release);
    let (first, second) = (applied(first).await, applied(second).await);
    assert_eq!(first.revision.next(), second.revision);
    assert_eq!(blocked.shared.reader().revision(), second.revision);
    host.queues.close();
}

#[tokio::test]
async fn a_group_renews_its_other_leases_while_it_revokes_one() {
    let (_directory, host) = Host::start();
    let (mut group, [kept, revoked]) = (host.group(GroupId::DEFAULT), [LeaseId(7), LeaseId(8)]);
    group.lead(&[kept, revoked]).await;
    let (response, release) = group.commit_and_block(&Command::LeaseRevoke { lease: revoked });
    assert_eq!(group.renew(kept).await, Some(true));
    assert_eq!(group.renew(revoked).await, None, "another node may have applied its end");
    drop(release);
    applied(response).await;
    assert_eq!(group.renew(revoked).await, Some(false));
    host.queues.close();
}

//! A key space in memory, without replication or durability, for the tests of protocols.
//!
//! Key space and lessor are those of a real node, over the in-memory engine. A proposal is applied
//! at once, under a mutex.

mod transactions;

use crate::access::denied;
use crate::{
    Administration, AlarmChange, Backend, BackupSource, BroadcastMessage, CallFuture, ClusterEvent,
    ClusterVersions, Context, Environment, Failure, Identity, KeySpaceChange, KeySpaceRestore,
    Leadership, Member, MemberChange, MemberRefusal, MemberVersion, NodeMetrics, NodeView,
    PlacementPlan, Refused, Route, SharedAccounts, SharedAlarms, Status, draw,
};
use parking_lot::{Mutex, MutexGuard};
use std::future::ready;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use synod_auth::{Caller, Change};
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Instant, Origin, StoreId};
use synod_mvcc::{
    Applied, Command, Fatal, KeySpace, LeaseId, LeaseTime, Lessor, Reader, Renewal, Renewals,
    Reply, Revision, RightsCheck, TransactionId,
};
use synod_storage::MemoryEngine;
use tokio::sync::{broadcast, watch};

/// How often leases are checked. Shorter than the shortest lease by an order of magnitude.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(100);

/// How many events are garbage-collected after a compaction, at a time.
const GARBAGE_COLLECTION_EVENTS: usize = 1000;

/// How many broadcasts wait for a listener. Tests send a few.
const BROADCASTS_WAITING_MAX: usize = 16;

/// The only group.
const GROUP: GroupId = GroupId::DEFAULT;

/// The only member, and its cluster.
const IDENTITY: Identity = Identity { cluster_id: 0x5d0c, member_id: 0x5d0d };

/// The only term.
const TERM: u64 = 1;

/// The response to calls that need other nodes or key spaces.
const NO_CLUSTER: Failure = Failure::Refused(Refused::KeySpaceOnly);

/// See the module's documentation. Clones share one key space.
#[derive(Clone)]
pub struct MemoryBackend {
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    changed: watch::Sender<u64>,
    started: tokio::time::Instant,
    intent_waits: AtomicUsize,
    environment: Environment,
    accounts: SharedAccounts,
    alarms: SharedAlarms,
    broadcasts: broadcast::Sender<BroadcastMessage>,
}

struct State {
    key_space: KeySpace,
    lessor: Lessor,
    /// What every request gets instead of an answer, if anything.
    failure: Option<Failure>,
    versions: ClusterVersions,
    /// How often the accounts have changed.
    account_changes: i64,
    /// What readers show while the member lags behind.
    lagging: Option<Reader>,
}

impl MemoryBackend {
    /// The context of its only group.
    pub const CONTEXT: Context = Context::new(GROUP);

    /// An empty key space. Must be called within a tokio runtime, which then ends its leases.
    ///
    /// # Panics
    /// Outside a runtime.
    #[must_use]
    pub fn start() -> Self {
        let engine = Arc::new(MemoryEngine::new());
        let key_space = KeySpace::open(engine, GROUP, 0)
            .expect("an empty engine in memory holds a new key space");
        let state = State {
            key_space,
            lessor: Lessor::new(),
            failure: None,
            versions: versions(),
            account_changes: 0,
            lagging: None,
        };
        let shared = Shared {
            state: Mutex::new(state),
            environment: Environment::default(),
            changed: watch::Sender::new(0),
            started: tokio::time::Instant::now(),
            intent_waits: AtomicUsize::new(0),
            accounts: SharedAccounts::default(),
            alarms: SharedAlarms::default(),
            broadcasts: broadcast::Sender::new(BROADCASTS_WAITING_MAX),
        };
        let backend = Self { shared: Arc::new(shared) };
        backend.become_lessor();
        tokio::spawn(expire(Arc::downgrade(&backend.shared)));
        backend
    }

    /// Lets every proposal, confirmation and renewal fail like this, until it is taken back with
    /// `None`. [`Refused::NoLeader`] also makes the leader unknown.
    pub fn fail_with(&self, failure: Option<Failure>) {
        self.shared.lock().failure = failure;
    }

    /// Lets the member support this version of the cluster, or be out of reach.
    pub fn support_version(&self, supported: Option<u32>) {
        self.shared.lock().versions.members[0].supported = supported;
    }

    /// Lets readers show the present state until a request waits for a newer one.
    pub fn lag(&self) {
        let mut state = self.shared.lock();
        state.lagging = Some(state.key_space.reader());
    }

    /// How often a request has met an intent and begun to wait for the end of its transaction.
    #[must_use]
    pub fn intent_waits(&self) -> usize {
        self.shared.intent_waits.load(Ordering::Relaxed)
    }

    fn become_lessor(&self) {
        let claimant = Origin { store: StoreId(IDENTITY.member_id), incarnation: 1, sequence: 1 };
        let mut state = self.shared.lock();
        let applied = self.shared.apply_own(&mut state, &Command::LessorEpoch { claimant });
        let Ok(Applied { result: Ok(Reply::LessorEpoch { epoch }), .. }) = applied else {
            unreachable!("a new key space takes its first lessor")
        };
        state.lessor.become_lessor(self.shared.now(), epoch, 0, &[]);
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn now(&self) -> Instant {
        Instant::default().after(self.started.elapsed())
    }

    fn apply(
        &self,
        state: &mut State,
        command: &Command,
        check: RightsCheck,
    ) -> Result<Applied, Fatal> {
        let entry = Entry {
            index: state.key_space.applied().next(),
            ballot: Ballot::new(TERM, StoreId(IDENTITY.member_id)),
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: command.encode_checked(check),
        };
        let applied = state.key_space.apply(&entry)?.expect("a command has an answer");
        state.lessor.observe(self.now(), &applied);
        if matches!(command, Command::Compact { .. }) {
            while state.key_space.collect_garbage(GARBAGE_COLLECTION_EVENTS)?
                == synod_mvcc::GarbageCollection::More
            {}
        }
        self.changed.send_replace(applied.revision.0.unsigned_abs());
        Ok(applied)
    }

    /// Applies a command of the member itself.
    fn apply_own(&self, state: &mut State, command: &Command) -> Result<Applied, Fatal> {
        self.apply(state, command, RightsCheck::BY_NODE)
    }

    fn propose(&self, context: &Context, command: &Command) -> Result<Applied, Failure> {
        let mut state = self.lock();
        state.check()?;
        self.apply(&mut state, command, context.check()).map_err(fatal)
    }

    fn change_accounts(&self, change: &Change, caller: &Caller) -> Result<(), Failure> {
        let mut state = self.lock();
        state.check()?;
        self.accounts.read().require_root(caller).map_err(denied)?;
        let refused = |refusal| Failure::Refused(Refused::Accounts(refusal));
        let seen = Revision(state.account_changes);
        let decided = change.decide(&self.accounts.read(), seen, draw()?).map_err(refused)?;
        let Some(decision) = decided else { return Ok(()) };
        state.account_changes += 1;
        self.accounts.apply(decision.writes).expect("what was just written can be read");
        let required = Command::RequireRights { version: decision.settings.required };
        self.apply_own(&mut state, &required).map(|_| ()).map_err(fatal)
    }
}

impl State {
    fn check(&self) -> Result<(), Failure> {
        self.failure.clone().map_or(Ok(()), Err)
    }
}

fn fatal(fatal: Fatal) -> Failure {
    Failure::Fatal(fatal.to_string())
}

/// Ends leases that ran out, as long as the key space is in use.
async fn expire(shared: Weak<Shared>) {
    loop {
        tokio::time::sleep(EXPIRY_INTERVAL).await;
        let Some(shared) = shared.upgrade() else { return };
        let mut state = shared.lock();
        while let Some(command) = state.lessor.poll(shared.now()) {
            if let Err(fatal) = shared.apply_own(&mut state, &command) {
                tracing::error!(%fatal, "expired leases can no longer be ended");
                return;
            }
            state.lessor.expiry_done(shared.now());
        }
    }
}

/// Refuses every group but the only one.
fn check(context: &Context) -> Result<(), Failure> {
    if context.group() == GROUP { Ok(()) } else { Err(Failure::Refused(Refused::UnknownGroup)) }
}

/// The versions of a cluster that can be upgraded.
fn versions() -> ClusterVersions {
    let member =
        MemberVersion { id: IDENTITY.member_id, name: "memory".into(), supported: Some(2) };
    ClusterVersions { version: 1, newest: 2, members: vec![member] }
}

fn answer<T: Send + 'static>(result: Result<T, Failure>) -> CallFuture<T> {
    Box::pin(ready(result))
}

impl Backend for MemoryBackend {
    fn propose(&self, context: &Context, command: &Command) -> CallFuture<Applied> {
        answer(check(context).and_then(|()| self.shared.propose(context, command)))
    }

    fn linearize(&self, context: &Context) -> CallFuture<()> {
        let mut state = self.shared.lock();
        state.lagging = None;
        answer(check(context).and_then(|()| state.check()))
    }

    fn reader(&self, context: &Context) -> Result<Reader, Failure> {
        let state = self.shared.lock();
        check(context).map(|()| state.lagging.clone().unwrap_or_else(|| state.key_space.reader()))
    }

    fn revision_changed(&self, context: &Context) -> Result<watch::Receiver<u64>, Failure> {
        check(context).map(|()| self.shared.changed.subscribe())
    }

    /// Aborts nothing: waits until somebody has proposed the end of the transaction.
    fn resolve_intent(&self, context: &Context, owner: TransactionId) -> CallFuture<()> {
        self.shared.intent_waits.fetch_add(1, Ordering::Relaxed);
        let (backend, context) = (self.clone(), context.clone());
        let mut changed = self.shared.changed.subscribe();
        Box::pin(async move {
            loop {
                let reader = backend.reader(&context)?;
                if reader.prepared(owner).map_err(fatal)?.is_none() {
                    return Ok(());
                }
                // The sender lives as long as this backend.
                let _ = changed.changed().await;
            }
        })
    }

    fn renew_all(&self, context: &Context, leases: Vec<LeaseId>) -> CallFuture<Renewals> {
        let mut state = self.shared.lock();
        let renewed = check(context).and_then(|()| state.check()).map(|()| {
            let mut renewals = Renewals::default();
            for lease in leases {
                match state.lessor.renew(self.shared.now(), lease) {
                    Renewal::Renewed { .. } => renewals.renewed.insert(lease),
                    _ => renewals.gone.insert(lease),
                };
            }
            renewals
        });
        answer(renewed)
    }

    fn renew(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        let mut state = self.shared.lock();
        let renewed = check(context).and_then(|()| state.check()).and_then(|()| {
            match state.lessor.renew(self.shared.now(), lease) {
                Renewal::Renewed { ttl_seconds } => {
                    Ok(Some(LeaseTime { left_seconds: ttl_seconds, granted_seconds: ttl_seconds }))
                }
                Renewal::NotFound | Renewal::ExpiryProposed => Ok(None),
                Renewal::NotLessor => Err(Failure::Refused(Refused::LeaderChanged)),
            }
        });
        answer(renewed)
    }

    fn time_to_live(&self, context: &Context, lease: LeaseId) -> CallFuture<Option<LeaseTime>> {
        let state = self.shared.lock();
        let remaining = state.lessor.remaining(self.shared.now(), lease);
        let remaining = remaining.map(|remaining| LeaseTime {
            left_seconds: remaining.ttl_seconds,
            granted_seconds: remaining.granted_seconds,
        });
        answer(check(context).and_then(|()| state.check()).map(|()| remaining))
    }

    fn move_leader(&self, context: &Context, to: StoreId) -> CallFuture<()> {
        let own = to.0 == IDENTITY.member_id;
        let moved = if own { Ok(()) } else { Err(Failure::Refused(Refused::BadTransferee)) };
        answer(check(context).and_then(|()| self.shared.lock().check()).and(moved))
    }

    /// A compaction has freed everything already.
    fn defragment(&self, context: &Context) -> CallFuture<()> {
        answer(check(context))
    }

    fn members(&self, _context: &Context) -> Vec<Member> {
        vec![Member {
            id: IDENTITY.member_id,
            name: "memory".into(),
            peer_urls: vec!["http://127.0.0.1:2380".into()],
            client_urls: vec!["http://127.0.0.1:2379".into()],
            learner: false,
            release: String::new(),
        }]
    }

    fn cluster_versions(&self, _context: &Context) -> CallFuture<ClusterVersions> {
        let state = self.shared.lock();
        answer(state.check().map(|()| state.versions.clone()))
    }

    fn accounts(&self) -> SharedAccounts {
        self.shared.accounts.clone()
    }

    fn confirm_accounts(&self) -> CallFuture<()> {
        answer(self.shared.lock().check())
    }

    fn change_accounts(&self, change: Change, caller: Caller) -> CallFuture<()> {
        answer(self.shared.change_accounts(&change, &caller))
    }

    fn alarms(&self) -> SharedAlarms {
        self.shared.alarms.clone()
    }

    fn change_alarm(&self, _context: &Context, change: AlarmChange) -> CallFuture<bool> {
        let state = self.shared.lock();
        answer(state.check().map(|()| {
            let mut alarms = self.shared.alarms.raised();
            let has_changed = match change {
                AlarmChange::Raise(alarm) => alarms.insert(alarm),
                AlarmChange::Disarm(alarm) => alarms.remove(&alarm),
            };
            self.shared.alarms.replace(alarms);
            has_changed
        }))
    }

    fn leadership(&self, _context: &Context) -> Leadership {
        let leaderless = self.shared.lock().failure == Some(Failure::Refused(Refused::NoLeader));
        Leadership { leader: (!leaderless).then_some(IDENTITY.member_id), term: TERM }
    }

    fn status(&self, _context: &Context) -> Status {
        let applied = self.shared.lock().key_space.applied().0;
        Status {
            committed_index: applied,
            applied_index: applied,
            protocol: "memory",
            // It has no peers that could lack a feature.
            cluster_version: u32::MAX,
            ..Status::default()
        }
    }

    fn metrics(&self, _context: &Context) -> NodeMetrics {
        NodeMetrics::default()
    }

    fn environment(&self) -> &Environment {
        &self.shared.environment
    }

    fn identity(&self) -> Identity {
        IDENTITY
    }

    fn backup_source(&self) -> Result<Option<BackupSource>, Failure> {
        Ok(None)
    }

    fn administration(&self) -> Result<&dyn Administration, Failure> {
        Ok(self)
    }
}

impl Administration for MemoryBackend {
    /// The only member stays alone.
    fn change_members(&self, _context: &Context, change: MemberChange) -> CallFuture<u64> {
        let refusal = match change {
            MemberChange::Add { .. } => MemberRefusal::TooManyVoters,
            MemberChange::Remove { id } if id == IDENTITY.member_id => MemberRefusal::TooFewStarted,
            MemberChange::Promote { id } if id == IDENTITY.member_id => MemberRefusal::NotLearner,
            _ => MemberRefusal::NotFound,
        };
        answer(Err(Failure::Refused(Refused::Members(refusal))))
    }

    fn change_time(
        &self,
        _change: crate::TimeChange,
    ) -> CallFuture<Result<(), crate::TimeRefusal>> {
        answer(Err(NO_CLUSTER))
    }

    fn upgrade_cluster(&self, _context: &Context) -> CallFuture<ClusterVersions> {
        let mut state = self.shared.lock();
        let checked = state.check();
        if checked.is_ok() && state.versions.can_be_raised() {
            state.versions.version = state.versions.newest;
        }
        answer(checked.map(|()| state.versions.clone()))
    }

    fn broadcast(&self, message: BroadcastMessage, _route: Route) -> CallFuture<()> {
        // An error means that there is no listener.
        let _ = self.shared.broadcasts.send(message);
        answer(Ok(()))
    }

    fn listen(&self) -> Result<broadcast::Receiver<BroadcastMessage>, Failure> {
        Ok(self.shared.broadcasts.subscribe())
    }

    fn key_spaces(&self) -> CallFuture<Vec<crate::KeySpace>> {
        answer(Err(NO_CLUSTER))
    }

    fn pin_cluster(&self, _skipped: Vec<&'static str>) -> CallFuture<crate::PinnedCluster> {
        answer(Err(NO_CLUSTER))
    }

    fn create_service_group(&self, _service: &'static synod_catalog::Service) -> CallFuture<()> {
        answer(Err(NO_CLUSTER))
    }

    fn create_data_groups(&self, _: &'static synod_catalog::Service, _: usize) -> CallFuture<()> {
        answer(Err(NO_CLUSTER))
    }

    fn route(&self, _group: GroupId) -> CallFuture<crate::GroupRoute> {
        answer(Err(NO_CLUSTER))
    }

    fn has_space_for_appends(&self, _group: GroupId) -> bool {
        true
    }

    fn restore_key_space(&self, _restore: KeySpaceRestore) -> CallFuture<()> {
        answer(Err(NO_CLUSTER))
    }

    fn change_key_spaces(&self, _change: KeySpaceChange) -> CallFuture<()> {
        answer(Err(NO_CLUSTER))
    }

    fn plan_placement(&self, _begins: bool) -> CallFuture<PlacementPlan> {
        answer(Err(NO_CLUSTER))
    }

    fn copies(&self) -> Result<crate::Copies, Failure> {
        Ok(crate::Copies::default())
    }

    fn set_copies(&self, _copies: crate::Copies) -> CallFuture<()> {
        answer(Err(NO_CLUSTER))
    }

    fn compare_replicas(
        &self,
        _group: GroupId,
        _start: bytes::Bytes,
    ) -> CallFuture<crate::ComparedSlice> {
        answer(Err(NO_CLUSTER))
    }

    fn drain_member(&self, _member: u64, _drains: bool) -> CallFuture<()> {
        answer(Err(NO_CLUSTER))
    }

    fn transactions(&self) -> Result<&dyn crate::Transactions, Failure> {
        Ok(self)
    }

    fn events(&self) -> CallFuture<Vec<ClusterEvent>> {
        answer(Err(NO_CLUSTER))
    }

    fn nodes(&self) -> Result<Vec<NodeView>, Failure> {
        Err(NO_CLUSTER)
    }

    fn overview(&self) -> Result<crate::Overview, Failure> {
        Err(NO_CLUSTER)
    }

    fn local_groups(&self) -> Vec<crate::LocalGroup> {
        Vec::new()
    }

    fn observe_links(&self, _period: Duration) {}

    fn backup_records(&self) -> Result<Vec<crate::BackupRecord>, Failure> {
        Err(NO_CLUSTER)
    }

    fn add_backup_record(&self, _record: crate::BackupRecord) -> CallFuture<()> {
        answer(Err(NO_CLUSTER))
    }
}

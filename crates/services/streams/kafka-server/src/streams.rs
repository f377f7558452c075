//! What a node knows of streams: their groups, topics and brokers, and which node serves a group.

use crate::blocking::BlockingWork;
use crate::groups::Mailbox;
use crate::limits::{
    ELECTION_POLL_INTERVAL, ELECTION_WAIT, PUBLISH_WAIT, SWEEPS_MAX, decompressions_max,
    disk_reads_max,
};
use crate::listing::Listing;
use crate::retention::Growth;
use crate::turns::Turns;
use crate::wakeups::Wakeups;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use synod_access::{
    Access, AccessControl, Context, Failure, GroupFinder, GroupRoute, Live, Refused,
};
use synod_catalog::ServiceGroups;
use synod_consensus::{GroupId, StoreId};
use synod_kafka_rules::STREAMS;
use synod_kafka_rules::brokers::{Address, Broker, Brokers, Listener};
use synod_kafka_rules::topics::Topics;
use synod_mvcc::{ReadError, Reader, Revision};
use synod_service::Leader;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// A node's part in streams. Clones share everything.
#[derive(Clone)]
pub struct Streams(pub(crate) Arc<Shared>);

/// The operator's settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StreamsOptions {
    /// The partitions of a topic whose creator names no number.
    pub num_partitions: i32,
    /// Whether a topic is created on first use.
    pub auto_create_topics: bool,
    /// The longest timeout that a producer may ask for. An open transaction holds back `read_committed` consumers.
    pub transaction_timeout_ms_max: i32,
}

impl Default for StreamsOptions {
    /// Kafka's defaults.
    fn default() -> Self {
        Self { num_partitions: 1, auto_create_topics: true, transaction_timeout_ms_max: 900_000 }
    }
}

pub(crate) struct Shared {
    options: Live<StreamsOptions>,
    /// The node's own access to group 0.
    pub(crate) meta: Access,
    pub(crate) store: StoreId,
    pub(crate) addresses: Vec<Address>,
    finder: GroupFinder,
    records: Mutex<Records>,
    /// Since when each group has had no leader that can be reached.
    leaderless: Mutex<HashMap<GroupId, Instant>>,
    /// Who coordinates while the leader of the service group has no port.
    substitute: Mutex<Option<StoreId>>,
    listing: Mutex<Listing>,
    /// Changes of topics conflict with each other, so those of one node take turns.
    pub(crate) changing: tokio::sync::Mutex<()>,
    pub(crate) groups: Mailbox,
    pub(crate) wakeups: Wakeups,
    pub(crate) turns: Turns,
    /// When a request last gave up waiting for a commit.
    pub(crate) commit_wait_failed: Mutex<Option<Instant>>,
    pub(crate) growth: Growth,
    pub(crate) sizes: crate::quotas::Sizes,
    pub(crate) producers: crate::producers::Producers,
    pub(crate) connections: Mutex<synod_kafka_rules::transactions::Connections>,
    pub(crate) refusals: Mutex<crate::refusals::Logged>,
    /// The cluster time as of which this node certainly knows every change of a topic.
    pub(crate) topics_confirmed_ms: std::sync::atomic::AtomicI64,
    /// See [`Streams::compacted_bytes`].
    pub(crate) compacted_bytes: std::sync::atomic::AtomicU64,
    disk_reads: BlockingWork,
    sweeps: BlockingWork,
    pub(crate) decompressions: BlockingWork,
}

/// What was read from the service group.
#[derive(Clone, Default)]
struct Records {
    as_of: Option<(GroupId, Revision)>,
    topics: Arc<Topics>,
    brokers: Arc<Brokers>,
}

impl std::fmt::Debug for Streams {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Streams({:?})", self.0.addresses)
    }
}

impl Streams {
    /// `addresses` are where clients reach this node, in the order of its listeners; none if it has no port for them. Call [`Streams::run`].
    #[must_use]
    pub fn new(
        access_control: &AccessControl,
        addresses: Vec<Address>,
        options: impl Into<Live<StreamsOptions>>,
    ) -> Self {
        let meta = access_control.as_node(Context::new(GroupId::META));
        let budget = meta.environment().memory.budget;
        Self(Arc::new(Shared {
            options: options.into(),
            store: StoreId(meta.identity().member_id),
            producers: crate::producers::Producers::new(meta.environment().clock.now_ms()),
            connections: Mutex::default(),
            refusals: Mutex::default(),
            meta,
            addresses,
            finder: GroupFinder::new(access_control, &STREAMS),
            records: Mutex::default(),
            leaderless: Mutex::default(),
            substitute: Mutex::default(),
            listing: Mutex::default(),
            changing: tokio::sync::Mutex::default(),
            groups: Mailbox::default(),
            wakeups: Wakeups::default(),
            turns: Turns::default(),
            commit_wait_failed: Mutex::default(),
            growth: Growth::default(),
            sizes: crate::quotas::Sizes::default(),
            topics_confirmed_ms: 0.into(),
            compacted_bytes: 0.into(),
            disk_reads: BlockingWork::new(disk_reads_max()),
            sweeps: BlockingWork::new(SWEEPS_MAX),
            decompressions: BlockingWork::new(decompressions_max(budget)),
        }))
    }

    /// The settings of this node.
    #[must_use]
    pub fn options(&self) -> StreamsOptions {
        self.0.options.get()
    }

    /// The groups that run, as far as this node knows.
    ///
    /// # Errors
    /// Group 0 cannot be read.
    pub fn stream_groups(&self) -> Result<Arc<ServiceGroups>, Failure> {
        self.0.finder.known()
    }

    /// The node's own access to the service group, if that runs.
    #[must_use]
    pub fn service(&self) -> Option<Access> {
        Some(self.0.meta.in_group(self.stream_groups().ok()?.service?))
    }

    /// The service group, once streams can be used. The first call in a cluster creates their groups.
    pub(crate) async fn begin(&self) -> Result<GroupId, Failure> {
        let known = self.stream_groups()?;
        let is_published = self.brokers().is_ok_and(|it| it.records.contains_key(&self.0.store));
        if let Some(service) = known.service.filter(|_| known.is_usable() && is_published) {
            return Ok(service);
        }
        self.0.meta.create_data_groups(&STREAMS, 0).await?;
        let service =
            self.stream_groups()?.service.ok_or(Failure::Refused(Refused::UnknownGroup))?;
        let (members, deadline) =
            (self.0.meta.route(service).await?.reachable, Instant::now() + PUBLISH_WAIT);
        let have_published =
            |brokers: Arc<Brokers>| members.iter().all(|it| brokers.records.contains_key(it));
        while !self.brokers().is_ok_and(have_published) && Instant::now() < deadline {
            sleep(ELECTION_POLL_INTERVAL).await;
        }
        Ok(service)
    }

    /// Waits until the service group runs.
    pub(crate) async fn until_service_runs(&self) -> Result<(), Failure> {
        self.0.finder.wait().await.map(drop)
    }

    fn records(&self) -> Result<Records, Failure> {
        let Some(group) = self.stream_groups()?.service else { return Ok(Records::default()) };
        let state = self.0.meta.in_group(group).reader_now()?;
        let mut records = self.0.records.lock();
        if records.as_of.is_some_and(|(known, _)| known != group) {
            *records = Records::default();
        }
        if records.as_of < Some((group, state.revision())) {
            records.update(&state).map_err(unreadable)?;
            records.as_of = Some((group, state.revision()));
        }
        Ok(records.clone())
    }

    /// The topics, as far as this node knows.
    ///
    /// # Errors
    /// The service group cannot be read.
    pub fn topics(&self) -> Result<Arc<Topics>, Failure> {
        Ok(self.records()?.topics)
    }

    /// The topics, with every change that was acknowledged before this call.
    ///
    /// # Errors
    /// The service group has no quorum, or cannot be read.
    pub async fn current_topics(&self) -> Result<Arc<Topics>, Failure> {
        if let Some(group) = self.0.finder.find().await? {
            self.0.meta.in_group(group).linearize().await?;
        }
        self.topics()
    }

    /// What the members have published, as far as this node knows.
    ///
    /// # Errors
    /// The service group cannot be read.
    pub fn brokers(&self) -> Result<Arc<Brokers>, Failure> {
        Ok(self.records()?.brokers)
    }

    pub(crate) fn leader(&self, group: GroupId) -> Option<StoreId> {
        self.0.meta.in_group(group).leadership().leader.map(StoreId)
    }

    /// Whether this node leads a group.
    #[must_use]
    pub fn leads(&self, group: GroupId) -> bool {
        self.leader(group) == Some(self.0.store)
    }

    /// This node as the leader of a group, if it believes that it is.
    pub(crate) fn as_leader(&self, group: GroupId) -> Option<Leader> {
        Leader::of(&self.0.meta.in_group(group))
    }

    /// The term in which this node leads a group. A request that is bound to it has no effect once another node has led.
    pub(crate) fn term_as_leader(&self, group: GroupId) -> Option<u64> {
        let leadership = self.0.meta.in_group(group).leadership();
        (leadership.leader == Some(self.0.store.0)).then_some(leadership.term)
    }

    /// Whether a group has a leader to which clients cannot connect. Any other replica then serves them.
    pub(crate) fn needs_substitute(&self, group: GroupId) -> bool {
        self.leader(group).is_some_and(|leader| self.brokers().is_ok_and(|it| !it.listens(leader)))
    }

    /// Whether this node serves the partitions of a group.
    #[must_use]
    pub fn serves(&self, group: GroupId) -> bool {
        self.leads(group) || self.needs_substitute(group)
    }

    /// Waits until this node cannot do its work, and serves no partition. A data group can have its majority among a minority of the members.
    pub(crate) async fn until_unable(&self) {
        loop {
            self.0.meta.environment().availability.until_unable().await;
            let topics = self.topics().unwrap_or_default();
            let groups: BTreeSet<_> = topics.iter().flat_map(|it| &it.partitions).collect();
            if !groups.into_iter().any(|group| self.serves(*group)) {
                return;
            }
            sleep(ELECTION_WAIT).await;
        }
    }

    /// Whether this node coordinates the consumer groups.
    #[must_use]
    pub fn coordinates(&self) -> bool {
        let Some(service) = self.stream_groups().ok().and_then(|it| it.service) else {
            return false;
        };
        if self.needs_substitute(service) {
            return *self.0.substitute.lock() == Some(self.0.store);
        }
        self.leads(service)
    }

    /// Where a group is. Waits for the next leader if the last one has just failed.
    ///
    /// # Errors
    /// The group does not run.
    pub async fn route(&self, group: GroupId) -> Result<GroupRoute, Failure> {
        loop {
            let route = self.0.meta.route(group).await?;
            if route.leader.is_some_and(|leader| route.reachable.contains(&leader)) {
                self.0.leaderless.lock().remove(&group);
                return Ok(route);
            }
            let since = *self.0.leaderless.lock().entry(group).or_insert_with(Instant::now);
            if since.elapsed() >= ELECTION_WAIT {
                return Ok(GroupRoute { leader: None, ..route });
            }
            sleep(ELECTION_POLL_INTERVAL).await;
        }
    }

    /// The member that serves a group: its leader, or another host if the leader has no port.
    #[must_use]
    pub fn server(route: &GroupRoute, brokers: &Brokers) -> Option<StoreId> {
        let leader = route.leader?;
        let others = route.reachable.iter().copied().filter(|host| brokers.listens(*host));
        Some(leader).filter(|leader| brokers.listens(*leader)).or_else(|| others.min())
    }

    /// The coordinator of consumer groups, for the clients of a listener.
    pub(crate) async fn coordinator(&self, listener: Listener) -> Option<Broker> {
        let route = self.route(self.stream_groups().ok()?.service?).await.ok()?;
        let brokers = self.brokers().ok()?;
        let server = Self::server(&route, &brokers);
        *self.0.substitute.lock() = server;
        brokers.broker(server?, listener)
    }

    /// See [`Listing::members`].
    pub(crate) async fn members_to_list(&self) -> Vec<StoreId> {
        let Some(service) = self.stream_groups().ok().and_then(|it| it.service) else {
            return Vec::new();
        };
        let route = self.0.meta.route(service).await.unwrap_or_default();
        let server = self.brokers().ok().and_then(|brokers| Self::server(&route, &brokers));
        let term = self.0.meta.in_group(service).leadership().term;
        self.0.listing.lock().members(&route, (term, server), Instant::now())
    }

    /// Ends at the first change of the service group's local state after this call; never if the group does not run.
    pub fn next_service_change(&self) -> impl Future<Output = ()> + use<> {
        let mut changed = self.service().and_then(|it| it.revision_changed().ok());
        changed.iter_mut().for_each(watch::Receiver::mark_unchanged);
        async move {
            if let Some(mut changed) = changed
                && changed.changed().await.is_ok()
            {
                return;
            }
            std::future::pending().await
        }
    }

    /// The node's own access to the service group, for a caller that needs it to run.
    pub(crate) fn running_service(&self) -> Result<Access, Failure> {
        self.service().ok_or(Failure::Refused(Refused::UnknownGroup))
    }

    /// The data groups that this node leads.
    #[must_use]
    pub fn led_groups(&self) -> Vec<GroupId> {
        let groups = self.stream_groups().unwrap_or_default();
        groups.data.iter().copied().filter(|group| self.leads(*group)).collect()
    }

    /// Runs a read that may wait for the disk.
    pub async fn on_disk<T: Send + 'static>(&self, read: impl FnOnce() -> T + Send + 'static) -> T {
        self.0.disk_reads.run(read).await
    }

    /// Runs a scan of the housekeeping. It takes no turn from the reads of clients.
    pub(crate) async fn sweep_on_disk<T: Send + 'static>(
        &self,
        scan: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.0.sweeps.run(scan).await
    }
}

impl Records {
    fn update(&mut self, state: &Reader) -> Result<(), ReadError> {
        if let Some(topics) = self.topics.changed(state)? {
            self.topics = Arc::new(topics);
        }
        if let Some(brokers) = self.brokers.changed(state)? {
            self.brokers = Arc::new(brokers);
        }
        Ok(())
    }
}

pub(crate) fn unreadable(error: impl std::fmt::Display) -> Failure {
    Failure::Fatal(error.to_string())
}

//! Collects reports from the members, and sends them this member's.

mod doctor;
mod judge;
mod restart;
mod watch;

use super::measure::{Meter, NodeFacts};
use super::measurements::Measurements;
use super::observation::{Observation, ObservedMember};
use super::own_space::OwnSpace;
use super::probes::Probes;
use super::quotas::QuotaWarnings;
use super::readiness::Lack;
use super::reports::{Asking, Echo, Received, Report, Slow, State, Traffic, ask, response_with};
use super::{disk_use, findings, machine, metrics, own_problems, traffic};
use crate::limits::{
    CATCH_UP_PAUSE, CATCH_UP_ROUNDS_MAX, LOG_SIZE_SHARED_FOR, MEASUREMENT_GRACE,
    OBSERVATION_GAP_MAX, REPORTS_SHARED_FOR, TRAFFIC_SHARED_FOR,
};
use crate::settings::shared_settings;
use crate::time::now_milliseconds;
use bytes::{Buf, Bytes};
use futures::future::join_all;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fmt, io};
use synod_access::{Access, Calls, Failure, KnownMember, Overview, Peers, Service, serve_calls};
use synod_api::synod::cluster::v1::OwnValue;
use synod_api::synod::monitoring::v1 as pb;
use synod_catalog::{ChunkLayout, Gap};
use synod_consensus::StoreId;
use synod_frontend::accounting::Accounts;
use synod_frontend::{Metrics, Pages};
use synod_service::growth::{self, Growth};
use synod_service::{Finding, Recent, RunningServices, ServiceReport};
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

/// Returns where chunks belong, by this node's state of group 0; `None` if no member has accepted any.
pub type ReadChunkLayout = Box<dyn Fn() -> Result<Option<ChunkLayout>, Failure> + Send + Sync>;

/// A member's part in monitoring. The service finds it among the extensions of its frontend. Clones share everything.
#[derive(Clone)]
pub struct Monitor(Arc<Shared>);

struct Shared {
    /// Collections are shared, so they have the node's rights. The service checks those of each caller.
    node: Access,
    peers: Arc<dyn Peers>,
    /// States have streams of their own: behind a long report, a healthy member would seem silent.
    state_calls: Calls,
    other_calls: Calls,
    chunk_layout: ReadChunkLayout,
    services: RunningServices,
    metrics: Metrics,
    pages: Arc<Pages>,
    meter: Meter,
    started: Instant,
    /// The same moment by the machine's clock.
    started_milliseconds: u64,
    probes: Probes,
    /// The sizes that count towards a limit.
    growth: Growth,
    quota_warnings: QuotaWarnings,
    watch: watch::Watch,
    health: Recent<Health>,
    /// Shares nothing, but lets one collection run at a time.
    fresh_health: Recent<Health>,
    own_gaps: Recent<Vec<String>>,
    log_bytes: Recent<u64>,
    /// Whether a readiness probe has found this member complete.
    was_complete: AtomicBool,
    /// Since when every probe has found each of its lacks.
    lacking_since: Mutex<BTreeMap<Lack, Instant>>,
    /// See [`Monitor::set_applying`].
    is_applying: AtomicBool,
    /// Whether this member has announced its restart.
    is_restarting: AtomicBool,
    traffic: Recent<pb::TrafficResponse>,
    slow_requests: Recent<pb::SlowRequestsResponse>,
    /// Without and with a look at the past.
    latest: [Mutex<doctor::Latest>; 2],
}

/// The result of one collection of the members' states.
pub(super) struct Health {
    pub(super) observation: Observation,
    pub(super) findings: Vec<Finding>,
}

/// What became of a question to a member.
enum Outcome<R> {
    Reported(Received<R>),
    /// It is connected, but still starting.
    Unsupported,
    Silent,
}

impl fmt::Debug for Monitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Monitor").finish_non_exhaustive()
    }
}

impl Monitor {
    /// The monitor of the node behind `pages`, which are those of the default key space, with its [`RunningServices`]. Adds the
    /// metrics of the disk and of backups to its page, and becomes the node's [judge](synod_access::Judge).
    #[must_use]
    pub fn new(
        pages: Pages,
        peers: Arc<dyn Peers>,
        chunk_layout: ReadChunkLayout,
        facts: NodeFacts,
    ) -> Self {
        let frontend = pages.frontend.clone();
        let (node, directory) = (frontend.as_node(), facts.data_directory.clone());
        frontend.metrics.add_families(move |text| {
            metrics::write_disk(text, &directory, node.environment());
            metrics::write_time(text, &node);
            metrics::write_copies(text, &node);
            // If group 0 cannot be read, the other metrics matter all the more.
            let _ = metrics::write_backups(text, &node);
        });
        let shared = Arc::new(Shared {
            node: frontend.as_node(),
            peers,
            state_calls: Calls::new(Service::REPORTS),
            other_calls: Calls::new(Service::REPORTS),
            chunk_layout,
            services: RunningServices::of(&frontend),
            metrics: frontend.metrics.clone(),
            pages: Arc::new(pages),
            meter: Meter::new(frontend.as_node(), frontend.metrics.usage(), facts),
            started: Instant::now(),
            started_milliseconds: now_milliseconds(),
            probes: Probes::default(),
            growth: Growth::default(),
            quota_warnings: QuotaWarnings::default(),
            watch: watch::Watch::default(),
            health: Recent::shared_for(REPORTS_SHARED_FOR),
            fresh_health: Recent::shared_for(Duration::ZERO),
            own_gaps: Recent::shared_for(REPORTS_SHARED_FOR),
            log_bytes: Recent::shared_for(LOG_SIZE_SHARED_FOR),
            was_complete: AtomicBool::new(false),
            lacking_since: Mutex::default(),
            is_applying: AtomicBool::new(false),
            is_restarting: AtomicBool::new(false),
            traffic: Recent::shared_for(TRAFFIC_SHARED_FOR),
            slow_requests: Recent::shared_for(REPORTS_SHARED_FOR),
            latest: Default::default(),
        });
        shared.node.environment().judge.install(Arc::<Shared>::downgrade(&shared));
        Self(shared)
    }

    /// Sends reports to the members that ask, records the free space, and watches the others, until the node stops.
    pub async fn serve_peers(self) {
        let shared = Arc::clone(&self.0);
        let answer = move |_, request| Arc::clone(&shared).respond_to(request);
        let respond = serve_calls(&*self.0.peers, Service::REPORTS, answer);
        tokio::select! {
            () = respond => {}
            () = self.0.meter.record() => {}
            () = self.0.record_growth() => {}
            () = self.0.probes.run(&self.0.node, &*self.0.peers, &self.0.meter.facts.alerts) => {}
            () = self.watch() => {}
        }
    }

    pub(super) async fn health(&self, is_fresh: bool) -> Result<Arc<Health>, Failure> {
        let recent = if is_fresh { &self.0.fresh_health } else { &self.0.health };
        recent.get(|last| Arc::clone(&self.0).collect_health(last)).await
    }

    /// For each flag, the members that have a value of their own.
    pub(crate) async fn own_flags(&self) -> Result<BTreeMap<String, Vec<OwnValue>>, Failure> {
        let mut flags = BTreeMap::<_, Vec<_>>::new();
        for (member, state) in self.health(true).await?.observation.reports() {
            for flag in state.flags.iter().filter(|flag| flag.is_own) {
                let own = OwnValue { member: member.name(), value: flag.value.clone() };
                flags.entry(flag.name.clone()).or_default().push(own);
            }
        }
        Ok(flags)
    }

    /// The response without its header.
    pub(super) async fn traffic(&self) -> Result<Arc<pb::TrafficResponse>, Failure> {
        self.0.traffic.get(|_| Arc::clone(&self.0).collect_traffic()).await
    }

    /// The response without its header. With a `user`, it has only that user's clients.
    pub(super) async fn top(
        &self,
        seconds: u16,
        user: Option<&str>,
    ) -> Result<pb::TopResponse, Failure> {
        Ok(super::accounts::top(&self.0.collect_accounts(seconds).await?, user))
    }

    /// The response without its header, with every request that a member has.
    pub(super) async fn slow_requests(&self) -> Result<Arc<pb::SlowRequestsResponse>, Failure> {
        self.0.slow_requests.get(|_| Arc::clone(&self.0).collect_slow_requests()).await
    }
}

impl Shared {
    async fn respond_to(self: Arc<Self>, mut request: Bytes) -> io::Result<Bytes> {
        let question = request.try_get_u8()?;
        if question == Measurements::QUESTION {
            return Ok(response_with(&self.meter.measure(request.try_get_u8()?).await));
        }
        timeout(MEASUREMENT_GRACE, self.respond_at_once(question, request)).await?
    }

    async fn respond_at_once(&self, question: u8, mut arguments: Bytes) -> io::Result<Bytes> {
        Ok(match question {
            State::QUESTION => response_with(&self.own_state().await.map_err(io::Error::other)?),
            Traffic::QUESTION => response_with(&traffic::report(&self.metrics)),
            Slow::QUESTION => response_with(&self.own_slow_requests()),
            pb::MemberDescription::QUESTION => response_with(&self.own_description().await),
            Accounts::QUESTION => response_with(&self.own_accounts(arguments.try_get_u16()?).await),
            Echo::QUESTION => {
                let padding = vec![0; arguments.try_get_u16()?.into()];
                response_with(&Echo { ports: self.meter.facts.ports.clone(), padding })
            }
            pb::HistoryResponse::QUESTION => {
                response_with(&self.own_history(arguments.try_get_u32()?))
            }
            _ => return Err(io::ErrorKind::Unsupported.into()),
        })
    }

    /// Never returns.
    async fn record_growth(&self) {
        let mut ticks = interval(growth::SAMPLE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            let own = self.measure_state().await;
            let mut sizes = own.map(|(state, space)| space.sizes(&state)).unwrap_or_default();
            sizes.extend(self.quota_warnings.refresh(&self.services, &self.growth).await);
            self.growth.record(sizes);
        }
    }

    async fn own_state(&self) -> Result<State, Failure> {
        let (mut state, space) = self.measure_state().await?;
        space.report(&mut state, &self.growth, self.node.environment());
        Ok(state)
    }

    /// This member's report without its trends, and the sizes for those.
    async fn measure_state(&self) -> Result<(State, OwnSpace), Failure> {
        // First the replicas: the store then answers for at least the pieces that they have.
        let replicas: Vec<_> = self.node.local_groups()?.into_iter().map(Into::into).collect();
        let ServiceReport { problems: of_services, store, chunks, chunk_bytes, chunk_space, sagas } =
            self.services.report().await;
        let problems = &self.node.environment().problems;
        own_problems::refresh(
            problems,
            &self.meter.facts.data_directory,
            &self.meter.certificates(),
        );
        let log_bytes = self.log_bytes().await;
        let Overview { members, groups } = self.node.overview()?;
        let disk_uses = disk_use::by_service(&groups, &replicas, chunk_bytes, log_bytes);
        let reached = members.into_iter().filter(|it| it.is_connected);
        let (disk_size_bytes, disk_free_bytes) =
            machine::disk_bytes(&self.meter.facts.data_directory).unwrap_or_default();
        let state = State {
            reached: reached.map(|it| it.member.id).collect(),
            machine: pb::MemberReport {
                uptime_seconds: self.started.elapsed().as_secs(),
                disk_size_bytes,
                disk_free_bytes,
                memory_bytes: synod_memory::resident_bytes().unwrap_or(0),
                memory_limit_bytes: synod_memory::memory_limit_bytes().unwrap_or(0),
                time_milliseconds: now_milliseconds(),
                cpu_milliseconds: machine::cpu_milliseconds(),
                started_milliseconds: self.started_milliseconds,
            },
            groups: replicas,
            problems: of_services.into_iter().chain(problems.current()).map(Into::into).collect(),
            store,
            chunks,
            sagas,
            disk_uses,
            flags: self.meter.facts.flags.clone(),
            probes: self.probes.ports(),
            loses_large_packets: self.probes.losing_large_packets(),
            space: None,
            is_leaving: self.is_restarting.load(Ordering::SeqCst)
                || self.node.environment().availability.is_stopping(),
        };
        let space = OwnSpace::of(&state, chunk_space, &self.meter.facts.data_directory);
        Ok((state, space))
    }

    fn own_history(&self, seconds: u32) -> pb::HistoryResponse {
        self.watch.history().within(now_milliseconds(), seconds).response()
    }

    /// Merging an hour takes milliseconds, which the threads that serve clients cannot spare.
    async fn own_accounts(&self, seconds: u16) -> Accounts {
        let accounting = self.metrics.accounting().clone();
        spawn_blocking(move || accounting.accounts(seconds.into())).await.unwrap_or_default()
    }

    async fn collect_accounts(
        &self,
        seconds: u16,
    ) -> Result<Vec<(String, Option<Accounts>)>, Failure> {
        let asking = Asking {
            arguments: &seconds.to_be_bytes(),
            timeout: crate::limits::DOCTOR_REPORT_TIMEOUT,
        };
        self.collect(self.own_accounts(seconds).await, asking).await
    }

    async fn log_bytes(&self) -> u64 {
        let directory = self.meter.facts.log_directory.clone();
        let measure = |_| spawn_blocking(move || disk_use::directory_bytes(&directory));
        self.log_bytes.get(measure).await.map_or(0, |bytes| *bytes)
    }

    fn own_slow_requests(&self) -> Slow {
        Slow { requests: self.metrics.slow_requests() }
    }

    /// Asks all other members at once. Returns an outcome for each of `members`; this member's is `Silent`.
    async fn ask_others<R: Report>(
        &self,
        members: &[KnownMember],
        asking: Asking<'_>,
    ) -> Vec<Outcome<R>> {
        join_all(members.iter().map(|known| self.ask_other(known, asking))).await
    }

    async fn ask_other<R: Report>(&self, known: &KnownMember, asking: Asking<'_>) -> Outcome<R> {
        let store = StoreId(known.member.id);
        if store == self.peers.store() || !known.is_connected {
            return Outcome::Silent;
        }
        let calls =
            if R::QUESTION == State::QUESTION { &self.state_calls } else { &self.other_calls };
        match ask(calls, &*self.peers, store, asking).await {
            Ok(received) => Outcome::Reported(received),
            Err(error) if error.kind() == io::ErrorKind::Unsupported => Outcome::Unsupported,
            Err(_) => Outcome::Silent,
        }
    }

    /// The name of each member that was started, with its report if it sent one.
    async fn collect<R: Report + Clone>(
        &self,
        own: R,
        asking: Asking<'_>,
    ) -> Result<Vec<(String, Option<R>)>, Failure> {
        let mut members = self.node.overview()?.members;
        members.retain(|known| known.has_joined);
        let outcomes = self.ask_others(&members, asking).await;
        let report = |(known, outcome): (KnownMember, _)| match outcome {
            _ if known.member.id == self.peers.store().0 => (known.member.name, Some(own.clone())),
            Outcome::Reported(received) => (known.member.name, Some(received.report)),
            Outcome::Unsupported | Outcome::Silent => (known.member.name, None),
        };
        Ok(members.into_iter().zip(outcomes).map(report).collect())
    }

    async fn collect_traffic(self: Arc<Self>) -> Result<pb::TrafficResponse, Failure> {
        let own = traffic::report(&self.metrics);
        let bounds = own.bounds_microseconds.clone();
        Ok(traffic::merge(&bounds, self.collect(own, Asking::QUICKLY).await?))
    }

    async fn collect_slow_requests(self: Arc<Self>) -> Result<pb::SlowRequestsResponse, Failure> {
        let mut all = pb::SlowRequestsResponse::default();
        for (name, report) in self.collect(self.own_slow_requests(), Asking::QUICKLY).await? {
            let named = |request| pb::SlowRequest { member: name.clone(), ..request };
            match report {
                Some(Slow { requests }) => all.requests.extend(requests.into_iter().map(named)),
                None => all.silent.push(name),
            }
        }
        all.requests.sort_by_key(|request| Reverse(request.total_microseconds));
        Ok(all)
    }

    async fn collect_health(self: Arc<Self>, last: Option<Arc<Health>>) -> Result<Health, Failure> {
        let observation =
            self.observe(last.as_ref().map(|last| &last.observation), Asking::QUICKLY).await?;
        let (mut findings, now) = (findings::find(&observation), observation.time_milliseconds);
        let gap = |last: &Health| now.abs_diff(last.observation.time_milliseconds);
        if let Some(last) = last.filter(|it| Duration::from_millis(gap(it)) <= OBSERVATION_GAP_MAX)
        {
            findings::add_beginnings(&mut findings, &last.findings, now);
        }
        Ok(Health { observation, findings })
    }

    async fn observe(
        &self,
        last: Option<&Observation>,
        asking: Asking<'_>,
    ) -> Result<Observation, Failure> {
        let Overview { members, groups } = self.node.overview()?;
        let chunks = (self.chunk_layout)()?;
        let (outcomes, own) = tokio::join!(self.ask_others(&members, asking), self.own_state());
        let (own_id, own) = (self.peers.store().0, own?);
        let time_milliseconds = own.machine.time_milliseconds;
        let observed = |(known, outcome): (KnownMember, _)| {
            let id = known.member.id;
            let (answers, state) = match outcome {
                _ if id == own_id => {
                    (true, Some(Received { report: own.clone(), time_milliseconds }))
                }
                Outcome::Reported(received) => (true, Some(received)),
                Outcome::Unsupported => (true, None),
                Outcome::Silent => (false, last.and_then(|it| it.member(id)?.state.clone())),
            };
            ObservedMember { known, answers, state }
        };
        let mut observation = Observation {
            time_milliseconds,
            members: members.into_iter().zip(outcomes).map(observed).collect(),
            groups,
            backups: self.node.backup_records()?,
            service_findings: Vec::new(),
            chunks,
            copies: self.node.copies()?,
            settings: shared_settings(&self.node)?,
            committed: BTreeMap::new(),
        };
        observation.committed = observation.highest_commit_indexes();
        self.let_catch_up(&mut observation).await;
        observation.service_findings = self.services.judge(&observation.reports_of_services());
        observation.service_findings.extend(self.quota_warnings.current());
        Ok(observation)
    }

    /// Asks the members again whose replicas were behind, so that the usual lag of a follower is no gap.
    async fn let_catch_up(&self, cluster: &mut Observation) {
        for _ in 0..CATCH_UP_ROUNDS_MAX {
            let mut behind = cluster.verdicts();
            behind.retain(|_, it| it.gaps.iter().any(|gap| matches!(gap, Gap::Behind(_))));
            if behind.is_empty() {
                return;
            }
            sleep(CATCH_UP_PAUSE).await;
            let members =
                cluster.members.iter_mut().filter(|it| behind.contains_key(&StoreId(it.id())));
            if join_all(members.map(|member| self.ask_again(member))).await.contains(&None) {
                return;
            }
        }
    }

    /// Replaces a member's report, unless it sends none.
    async fn ask_again(&self, member: &mut ObservedMember) -> Option<()> {
        let received = match self.ask_other(&member.known, Asking::QUICKLY).await {
            Outcome::Reported(received) => received,
            _ if member.id() == self.peers.store().0 => {
                let report = self.own_state().await.ok()?;
                Received { time_milliseconds: report.machine.time_milliseconds, report }
            }
            Outcome::Unsupported | Outcome::Silent => return None,
        };
        member.state = Some(received);
        Some(())
    }
}

//! The thread that makes one point after another, and has the store maintained beside them.

use crate::ScheduledBackups;
use crate::fork::Sighting;
use crate::limits::{
    BEHIND_TO_HAND_OVER, FAILURES_TO_HAND_OVER, INCOMPLETE_AFTER, RETRY_DELAY_MS,
    RETRY_DELAY_MS_MAX,
};
use crate::maintainer::Maintainer;
use crate::member::Member;
use crate::outcome::Outcome;
use crate::point::{Attempt, Written};
use crate::records::{Records, Tenure, retention_of, store_address};
use crate::waiter::replaced;
use crate::worker::{Worker, lower_priority};
use std::convert::Infallible;
use std::io;
use synod_access::BackupRecord;
use synod_backup::BackupError;
use synod_backup::repository::{Chain, PointName, Store, StoredRetention};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, info, warn};

/// The supervisor's handle on a runner, which stops when this is dropped.
pub(crate) struct RunnerThread {
    pub(crate) tenure: Tenure,
    worker: Worker<()>,
    _keep_running: watch::Sender<()>,
}

impl RunnerThread {
    /// Group 0 has recorded `tenure` for this member.
    pub(crate) fn start(backups: ScheduledBackups, tenure: Tenure) -> io::Result<Self> {
        let (keep_running, supervisor) = watch::channel(());
        let member = Member::new(backups, tenure, supervisor);
        let worker = Worker::spawn("synod-backup", move || {
            lower_priority();
            info!(term = tenure.term, "this member makes the scheduled backups");
            let Err(reason) = Runner::new(&member).run();
            debug!(term = tenure.term, "this member makes no more backups: {reason}");
        })?;
        Ok(Self { tenure, worker, _keep_running: keep_running })
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        self.worker.try_join().is_some()
    }
}

/// Where the points go.
struct Target {
    store: Store,
    chain: Chain,
    /// The store is known to have this retention, or a longer one.
    retention: Option<StoredRetention>,
}

impl Target {
    /// Opens the store of the schedule, and finds the point on which the next one builds.
    fn open(
        member: &Member,
        records: &Records,
        sighting: &mut Option<Sighting>,
    ) -> Result<Self, BackupError> {
        let address = records.schedule.store.as_ref().ok_or_else(replaced)?;
        let key = records.key.as_ref().ok_or_else(replaced)?;
        let store = Store::at(store_address(address))?;
        let cluster = member.backups.cluster_id();
        if records.progress.yields_to_copy {
            return Err(store.contested(cluster));
        }
        let chain = match Chain::open(&store, key, cluster, member.tenure.term, records.lineage()) {
            Err(BackupError::LaterWriter { term, .. }) => {
                return Err(member.end_for_term_above(term));
            }
            opened => opened?,
        };
        if let Some(point) = chain.foreign_point() {
            member.check_other_copy_is_gone(records, &store, point, sighting)?;
            warn!(
                "this cluster has not made the newest backup, {point}: its machines were reverted or cloned. The \
                 next backup reads everything"
            );
        }
        member.close_when_stopped(store.clone());
        Ok(Self { store, chain, retention: None })
    }

    /// The store may lack the retention after a recovery, or if release 0.5 has set the schedule.
    fn ensure_retention(&mut self, cluster: u64, retention: StoredRetention) {
        // After a failure, the next point tries again.
        if self.retention != Some(retention)
            && self.store.ensure_retention(cluster, retention).is_ok()
        {
            self.retention = Some(retention);
        }
    }
}

struct Runner<'a> {
    member: &'a Member,
    /// An attempt opens it if it is `None`.
    target: Option<Target>,
    /// What keeps the target from being opened, if the last attempt has ended for a foreign point.
    sighting: Option<Sighting>,
    maintainer: Maintainer<'a>,
    /// When the last attempt began, or if it has failed, when it ended. `None` if the next one is due at once.
    attempted_ms: Option<u64>,
    /// How many attempts in a row were [local failures](Outcome::is_local_failure).
    local_failures: u32,
    /// The members at the time of this runner's last point.
    last_members: Option<Vec<u64>>,
    /// Since when a part of the cluster cannot be read.
    unreadable_since: Option<Instant>,
    /// Since when this member cannot confirm its own replicas, for example because its link is too slow for it to catch up.
    behind_since: Option<Instant>,
}

impl<'a> Runner<'a> {
    fn new(member: &'a Member) -> Self {
        Self {
            member,
            target: None,
            sighting: None,
            maintainer: Maintainer::new(member),
            attempted_ms: None,
            local_failures: 0,
            last_members: None,
            unreadable_since: None,
            behind_since: None,
        }
    }

    /// Returns why the runner has ended. A point that fails does not end it.
    fn run(mut self) -> Result<Infallible, BackupError> {
        loop {
            let records = self.member.known_records()?;
            if self.is_point_due(&records) {
                self.attempt_point(&records)?;
            } else {
                self.member.wait_for_news()?;
            }
            self.finish_maintenance()?;
            if let Some(target) = &self.target {
                self.maintainer.begin_if_due(&target.store, &target.chain, &records)?;
            }
        }
    }

    fn is_point_due(&self, records: &Records) -> bool {
        let Some(attempted_ms) = self.attempted_ms else { return true };
        let every_ms = records.schedule.every_ms;
        let delay_ms = match u64::from(records.progress.failures) {
            0 => every_ms,
            failures => (failures * RETRY_DELAY_MS).min(RETRY_DELAY_MS_MAX).min(every_ms),
        };
        // A clock that was set back must not delay the backups.
        let waited_ms = self.member.backups.now_ms().abs_diff(attempted_ms);
        records.has_unserved_request() || waited_ms >= delay_ms
    }

    /// Tries to write a point, and records the outcome.
    fn attempt_point(&mut self, records: &Records) -> Result<(), BackupError> {
        let began = Instant::now();
        self.attempted_ms = Some(self.member.backups.now_ms());
        let mut result = self.write_point(records);
        let written_bytes = self.target.as_ref().map_or(0, |target| target.chain.written_bytes());
        if let Err(BackupError::ForeignPoint { .. }) = result {
            self.target = None;
        } else {
            // While the store fails, the other copy cannot write either.
            self.sighting = None;
        }
        if let Err(BackupError::LaterWriter { .. }) = result {
            match self.drop_chain_and_claim_folder() {
                // The next attempt follows at once, and serves the same request.
                Ok(()) => return Ok(()),
                Err(error) => result = Err(error),
            }
        }
        let outcome = Outcome {
            result,
            revision: records.revision,
            earlier_failures: records.progress.failures,
            written_bytes,
            duration_ms: began.elapsed().as_millis() as u64,
        };

        self.count_failures(&outcome);
        let successor = self.choose_successor()?;
        self.record_outcome(&outcome, successor)?;
        self.follow_up(&outcome, records)?;
        match successor {
            // The successor is recorded. This error only ends the thread.
            Some(_) => Err(replaced()),
            None => Ok(()),
        }
    }

    fn write_point(&mut self, records: &Records) -> Result<Written, BackupError> {
        let target = match &mut self.target {
            Some(target) => target,
            unopened => unopened.insert(Target::open(self.member, records, &mut self.sighting)?),
        };
        let lacks_complete_point = records.progress.point.is_empty();
        let is_first_copy = lacks_complete_point && self.local_failures == 0;
        let unreadable_for = self.unreadable_since.map(|since| since.elapsed());
        let attempt = Attempt {
            member: self.member,
            // Deleted files stay long enough for an ordinary point without a hold.
            holds_files: is_first_copy || unreadable_for.is_some(),
            may_be_incomplete: unreadable_for.is_some_and(|lasted| lasted >= INCOMPLETE_AFTER),
            may_be_provisional: lacks_complete_point,
            takes_inventory: records.progress.wants_inventory,
            earlier_members: &records.progress.members,
            last_members: self.last_members.as_deref(),
        };
        let began = Instant::now();
        let pins = attempt.pin();
        let is_behind = match &pins {
            // A service's group may be down on all members. Then an incomplete point comes before the hand-over.
            Ok(pins) => pins.lacks_service() && attempt.may_be_incomplete,
            Err(_) => true,
        };
        self.behind_since = is_behind.then(|| self.behind_since.unwrap_or(began));
        let written = attempt.write(pins?, &mut target.chain)?;
        target.chain.confirm_newest(written.name)?;
        target.ensure_retention(written.name.cluster, retention_of(&records.schedule));
        self.last_members = Some(written.members.clone());
        Ok(written)
    }

    /// For when another writer's point hides the newest one of this runner, so that the next point cannot build on that.
    fn drop_chain_and_claim_folder(&mut self) -> Result<(), BackupError> {
        self.attempted_ms = None;
        match self.target.take() {
            Some(Target { store, .. }) => self.member.claim_folder(&store),
            None => Ok(()),
        }
    }

    fn count_failures(&mut self, outcome: &Outcome) {
        if outcome.is_cluster_unreadable() {
            self.unreadable_since.get_or_insert_with(Instant::now);
        } else {
            self.unreadable_since = None;
        }
        if outcome.is_local_failure() {
            self.local_failures += 1;
        } else {
            self.local_failures = 0;
        }
    }

    fn should_hand_over(&self) -> bool {
        let is_behind = self.behind_since.is_some_and(|it| it.elapsed() >= BEHIND_TO_HAND_OVER);
        let keeps_failing = self.local_failures >= FAILURES_TO_HAND_OVER;
        // Pruning may be what frees a full store.
        is_behind || (keeps_failing && !self.maintainer.is_in_first_run())
    }

    /// The member that should try instead of this one: the next able one by id, so that each gets its turn.
    fn choose_successor(&self) -> Result<Option<u64>, BackupError> {
        if !self.should_hand_over() {
            return Ok(None);
        }
        let own = self.member.tenure.member;
        let able = self.member.waiter.ask(self.member.backups.able_members())?;
        let others = able.into_iter().filter(|member| *member != own);
        Ok(others.min_by_key(|member| member.wrapping_sub(own)))
    }

    fn record_outcome(&self, outcome: &Outcome, successor: Option<u64>) -> Result<(), BackupError> {
        self.member.record(|progress| {
            outcome.apply(progress);
            if let Some(successor) = successor {
                progress.runner = successor;
            }
            // A complete point has stored again what the maintenance before it found damaged.
            if outcome.has_complete_point()
                && let Some(verified_ms) = self.maintainer.verified_ms()
            {
                progress.maintained_ms = verified_ms;
            }
        })
    }

    /// Times the next attempt, and tells operators of this one. `records` are those from before it.
    fn follow_up(&mut self, outcome: &Outcome, records: &Records) -> Result<(), BackupError> {
        if let Some(error) = outcome.error() {
            self.attempted_ms = Some(self.member.backups.now_ms());
            if outcome.earlier_failures == 0 {
                warn!("a scheduled backup has failed, and is retried: {error}");
            }
        } else if let Ok(written) = &outcome.result {
            if written.is_provisional {
                self.attempted_ms = None;
            } else {
                let bytes = records.progress.stored_bytes.max(outcome.written_bytes);
                self.add_to_list_of_backups(written.name, bytes)?;
            }
        }
        Ok(())
    }

    fn add_to_list_of_backups(&self, point: PointName, bytes: u64) -> Result<(), BackupError> {
        let target = self.target.as_ref().expect("a point was just written to it");
        let record = BackupRecord {
            name: point.to_string(),
            origin: BackupRecord::CLUSTER.to_owned(),
            time_milliseconds: point.time_ms,
            bytes,
            directory: target.store.location().to_owned(),
        };
        // It only informs, and the next point replaces it. So it needs neither a fence nor a retry.
        _ = self.member.waiter.wait(self.member.backups.meta.add_backup_record(record))?;
        Ok(())
    }

    /// Acts on what a maintenance has found, if one has ended.
    fn finish_maintenance(&mut self) -> Result<(), BackupError> {
        let found = match self.maintainer.take_result() {
            None => return Ok(()),
            Some(Ok(found)) => found,
            Some(Err(error)) => {
                return self
                    .member
                    .record(|progress| progress.maintenance_error = error.to_string());
            }
        };
        if found.has_later_writer {
            // The next attempt meets the same error, and reports it.
            _ = self.drop_chain_and_claim_folder();
        }
        if found.is_outdated {
            return Ok(());
        }
        if let Some(target) = &mut self.target {
            target.chain.repair(&found);
        }
        self.maintainer.record(&found)
    }
}

//! Watches the cluster while nobody asks: for alerts, heartbeats and the history.
//!
//! Of the members that reach each other, the one with the lowest id watches. That needs no majority, so the last survivor does it too.
//! A member that has announced a finding goes on until it has announced its end. The others keep a copy of such findings,
//! and the watcher takes them over if that member is gone. So nothing is lost when the watcher changes, but something may be announced twice.

use super::super::history::{self, History, OpenFindings};
use super::super::notifications::{self, Notifications};
use super::super::outside;
use super::super::sight::Sight;
use super::super::tracker::Tracker;
use super::{Asking, Health, Monitor, Outcome};
use crate::limits::{
    DIAGNOSIS_SECONDS_DEFAULT, DOCTOR_REPORT_TIMEOUT, HEARTBEAT_INTERVAL, SAMPLE_INTERVAL,
    WATCH_INTERVAL,
};
use crate::monitoring::AlertOptions;
use crate::time::now_milliseconds;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::Duration;
use synod_access::{Failure, FindingKind, MemberProblem};
use synod_api::synod::monitoring::v1 as pb;
use synod_catalog::Inherited;
use synod_consensus::GroupId;
use synod_service::Finding;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::debug;

const HEARTBEAT_FAILING: FindingKind = FindingKind::new("heartbeat-failing");

/// The members close the steps of their traffic every 10 s, each by its own clock.
const TRAFFIC_DELAY_SECONDS: u64 = 15;

/// What the tasks of the watch share.
#[derive(Debug, Default)]
pub(super) struct Watch {
    history: Mutex<History>,
    /// Tells that the history has changed.
    is_unsaved: Notify,
    notifications: Notifications,
}

impl Watch {
    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }
}

impl Monitor {
    /// Never returns.
    pub(super) async fn watch(&self) {
        let directory = self.0.meter.facts.data_directory.clone();
        let history = spawn_blocking(move || History::load(&directory)).await.unwrap_or_default();
        *self.0.watch.history() = history;
        tokio::join!(
            self.watch_health(),
            self.watch_diagnoses(),
            self.stand_by(),
            self.send_heartbeats(),
            self.save_history(),
            self.0.watch.notifications.deliver(&self.0.node, &self.0.meter.facts.alerts),
        );
    }

    /// The response without its header.
    pub(in super::super) async fn history(
        &self,
        seconds: u32,
    ) -> Result<pb::HistoryResponse, Failure> {
        let own = self.0.own_history(seconds);
        let asking = Asking { arguments: &seconds.to_be_bytes(), timeout: DOCTOR_REPORT_TIMEOUT };
        let parts = self.0.collect(own, asking).await?;
        let silent = parts.iter().filter(|(_, part)| part.is_none()).map(|(name, _)| name.clone());
        let silent = silent.collect();
        let merged = History::merge(parts.into_iter().filter_map(|(_, part)| part));
        Ok(pb::HistoryResponse { silent, ..merged.response() })
    }

    fn is_watcher(&self) -> bool {
        let own = self.0.peers.store().0;
        let members = self.0.node.overview().unwrap_or_default().members;
        !members.iter().any(|it| it.member.id < own && it.is_connected)
    }

    /// Without the outside addresses while a restored cluster has not been confirmed as the live one.
    fn settings(&self) -> AlertOptions {
        let meta = self.0.node.in_group(GroupId::META).reader_now();
        let waits = meta.is_ok_and(|meta| Inherited::OutsideAddresses.waits(&meta) != Ok(false));
        let options = self.0.meter.facts.alerts.get();
        if waits { AlertOptions { webhook: None, heartbeat_url: None, ..options } } else { options }
    }

    /// Keeps copies of the other members' open findings. Those of a member that stays silent go to the watcher.
    async fn stand_by(&self) {
        let mut silent_since = BTreeMap::new();
        loop {
            let delay = self.settings().delay;
            sleep(WATCH_INTERVAL.min(delay / 2)).await;
            let mut reported = self.ask_for_open_findings().await;
            let mut copies = self.0.watch.history().open_elsewhere.clone();
            silent_since.retain(|id, _| copies.contains_key(id) && !reported.contains_key(id));
            for id in copies.keys().filter(|id| !reported.contains_key(id)) {
                silent_since.entry(*id).or_insert_with(Instant::now);
            }
            let gone = silent_since.iter().filter(|(_, since)| since.elapsed() >= delay);
            let orphans: Vec<_> = gone.filter_map(|(id, _)| copies.remove(id)).collect();
            copies.append(&mut reported);
            copies.retain(|_, open| !open.findings.is_empty());
            if copies == self.0.watch.history().open_elsewhere {
                continue;
            }
            let is_watcher = self.is_watcher();
            self.change_history(|history| {
                history.open_elsewhere = copies;
                if is_watcher {
                    orphans.into_iter().for_each(|open| history.adopt(open));
                }
            });
        }
    }

    /// By the ids of the other members that respond.
    async fn ask_for_open_findings(&self) -> BTreeMap<u64, OpenFindings> {
        let members = self.0.node.overview().unwrap_or_default().members;
        let asking = Asking { arguments: &0u32.to_be_bytes(), timeout: DOCTOR_REPORT_TIMEOUT };
        let outcomes = self.0.ask_others::<pb::HistoryResponse>(&members, asking).await;
        let mut by_member = BTreeMap::new();
        for (known, outcome) in members.iter().zip(outcomes) {
            let Outcome::Reported(received) = outcome else { continue };
            let mut findings = received.report.findings;
            findings.retain(|finding| finding.ended_milliseconds == 0);
            by_member.insert(known.member.id, OpenFindings { findings });
        }
        by_member
    }

    async fn watch_health(&self) {
        let mut tracker = Tracker::new(false);
        let mut webhook = self.settings().webhook;
        loop {
            let lasting = self.settings().delay;
            sleep(WATCH_INTERVAL.min(lasting / 2)).await;
            tracker.resume(&self.0.watch.history().findings);
            let is_watcher = self.is_watcher();
            let newest = self.settings().webhook;
            if std::mem::replace(&mut webhook, newest) != webhook && is_watcher {
                self.greet();
            }
            if !is_watcher && tracker.open().next().is_none() {
                // It forgets what has not lasted yet.
                tracker = Tracker::new(false);
                continue;
            }
            let Ok(health) = self.health(false).await else { continue };
            let findings: Vec<_> = health.findings.iter().map(Finding::message).collect();
            let sight = Sight::of_health(&health.observation, &findings);
            let subjects = health.findings.iter().map(|finding| finding.subject.clone());
            let present = subjects.zip(findings).collect();
            let lasting_ms = is_watcher.then_some(lasting.as_millis() as u64);
            self.announce(tracker.observe(now_milliseconds(), present, &sight, lasting_ms));
        }
    }

    /// A finding lasts if two diagnoses in a row have it.
    async fn watch_diagnoses(&self) {
        let mut tracker = Tracker::new(true);
        let step = SAMPLE_INTERVAL.as_secs();
        let started = Instant::now();
        loop {
            let now_seconds = now_milliseconds() / 1000;
            let end_seconds = (now_seconds / step + 1) * step;
            sleep(Duration::from_secs(end_seconds - now_seconds + TRAFFIC_DELAY_SECONDS)).await;
            tracker.resume(&self.0.watch.history().findings);
            let is_watcher = self.is_watcher();
            if !is_watcher && tracker.open().next().is_none() {
                tracker = Tracker::new(true);
                continue;
            }
            let Ok(health) = self.health(false).await else { continue };
            self.take_sample(end_seconds, &health).await;
            // A member that has just started is busy with that.
            if started.elapsed() < SAMPLE_INTERVAL {
                continue;
            }
            let Ok(diagnosis) = self.diagnose(DIAGNOSIS_SECONDS_DEFAULT, 0).await else { continue };
            let sight =
                Sight::of_diagnosis(&health.observation, &diagnosis.findings, &diagnosis.observed);
            let present = only_of_doctor(diagnosis);
            self.announce(tracker.observe(
                now_milliseconds(),
                present,
                &sight,
                is_watcher.then_some(1),
            ));
        }
    }

    async fn take_sample(&self, end_seconds: u64, health: &Health) {
        let Ok(traffic) = self.traffic().await else { return };
        let machines: Vec<_> = health.observation.reports().map(|(_, it)| it.machine).collect();
        let sample = history::sample(end_seconds, &traffic.protocols, &machines);
        self.change_history(|history| history.samples.push(sample));
    }

    fn announce(&self, changes: Vec<pb::PastFinding>) {
        for change in changes {
            self.notify(|sender| notifications::of_finding(sender, &change));
            self.change_history(|history| history.note(change));
        }
    }

    /// Tells a new webhook what is wrong already.
    fn greet(&self) {
        self.notify(notifications::greeting);
        let recorded = self.0.watch.history().findings.clone();
        for open in recorded.iter().filter(|it| it.ended_milliseconds == 0) {
            self.notify(|sender| notifications::of_finding(sender, open));
        }
    }

    fn notify(&self, text: impl FnOnce(&str) -> String) {
        let settings = self.settings();
        if settings.webhook.is_none() {
            return;
        }
        let identity = self.0.node.identity();
        let own = self.0.node.members().into_iter().find(|it| it.id == identity.member_id);
        let id = format!("{:x}", identity.cluster_id);
        let cluster = settings.service_name.unwrap_or(id);
        let member = own.map(|it| it.name).unwrap_or_default();
        self.0.watch.notifications.add(text(&format!("Cluster {cluster}, as seen by {member}.")));
    }

    /// A task of its own, so that a disk that hangs delays no alert.
    async fn save_history(&self) {
        loop {
            self.0.watch.is_unsaved.notified().await;
            let history = self.0.watch.history().clone();
            let directory = self.0.meter.facts.data_directory.clone();
            if let Ok(Err(error)) = spawn_blocking(move || history.save(&directory)).await {
                // Health reports a full or failing disk.
                debug!("cannot save the history: {error}");
            }
        }
    }

    fn change_history(&self, change: impl FnOnce(&mut History)) {
        let mut history = self.0.watch.history();
        change(&mut history);
        history.prune(now_milliseconds());
        self.0.watch.is_unsaved.notify_one();
    }

    /// A heartbeat says that a majority has just confirmed a read.
    async fn send_heartbeats(&self) {
        let problems = &self.0.node.environment().problems;
        let mut sent_at: Option<Instant> = None;
        loop {
            sleep(WATCH_INTERVAL / 3).await;
            let settings = self.settings();
            let Some(url) = settings.heartbeat_url.as_deref().filter(|_| self.is_watcher()) else {
                problems.clear(HEARTBEAT_FAILING, "");
                continue;
            };
            if sent_at.is_some_and(|at| at.elapsed() < HEARTBEAT_INTERVAL)
                || self.0.node.linearize().await.is_err()
            {
                continue;
            }
            sent_at = Some(Instant::now());
            match outside::call(url, None).await {
                Ok(()) => problems.clear(HEARTBEAT_FAILING, ""),
                Err(outside::Undelivered { cause, .. }) => problems.raise(MemberProblem {
                    kind: HEARTBEAT_FAILING,
                    text: format!("It cannot call the URL for heartbeats: {cause}."),
                    remedy: "Check the receiver, and that the members may connect to it. \
                             `synod config set heartbeat-url` corrects the URL.",
                    ..MemberProblem::default()
                }),
            }
        }
    }
}

/// The warnings that health does not have, each with a subject. The member where a client shows most may change.
fn only_of_doctor(diagnosis: pb::DiagnoseResponse) -> Vec<(String, pb::Finding)> {
    let pb::DiagnoseResponse { findings, kinds_of_health, .. } = diagnosis;
    let with_subject = |finding: pb::Finding| {
        let key = String::from_utf8_lossy(finding.key.as_deref().unwrap_or_default());
        let names = [&*finding.object, &key, &finding.client, &finding.member];
        let subject =
            names.into_iter().find(|name| !name.is_empty()).unwrap_or_default().to_owned();
        (subject, finding)
    };
    let own =
        findings.into_iter().filter(|it| !it.is_advice && !kinds_of_health.contains(&it.kind));
    own.map(with_subject).collect()
}

//! Collects what `synod doctor` shows and saves.

use super::super::findings::diagnosis::{self, Measured, Requests};
use super::super::findings::find;
use super::super::measurements::Measurements;
use super::super::observation::ObservedMember;
use super::{Asking, Monitor, Outcome, Shared};
use crate::limits::{
    DESCRIBED_METRICS_BYTES_MAX, DIAGNOSIS_SECONDS_DEFAULT, DOCTOR_REPORT_TIMEOUT,
    LATEST_DIAGNOSIS_AGE_MAX, MEASUREMENT_GRACE,
};
use parking_lot::MutexGuard;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_access::{Failure, KnownMember};
use synod_api::synod::monitoring::v1 as pb;
use synod_frontend::accounting::{KEPT_SECONDS, Row};
use synod_service::{Examination, PartitionCounts};

/// The diagnoses for callers that do not wait.
#[derive(Default)]
pub(super) struct Latest {
    completed: Option<(Instant, pb::DiagnoseResponse)>,
    is_running: bool,
}

impl Monitor {
    /// The response without its header.
    pub(in super::super) async fn diagnose(
        &self,
        seconds: u8,
        since_seconds: u32,
    ) -> Result<pb::DiagnoseResponse, Failure> {
        let past_seconds = u64::from(since_seconds).min(KEPT_SECONDS) as u16;
        let period = Duration::from_secs(seconds.into());
        let asked = Examination { node: &self.0.node, period, past_seconds: past_seconds.into() };
        let measuring = async {
            let (measurements, _) = tokio::join!(
                self.0.collect_measurements(seconds),
                self.0.quota_warnings.refresh(&self.0.services, &self.0.growth),
            );
            let rest = tokio::join!(
                self.0.observe(None, Asking::within(DOCTOR_REPORT_TIMEOUT)),
                self.0.collect_requests(past_seconds + u16::from(seconds)),
                tokio::time::timeout(DOCTOR_REPORT_TIMEOUT, self.0.node.events()),
            );
            (measurements, rest)
        };
        let ((measurements, (cluster, requests, events)), of_services) =
            tokio::join!(measuring, self.0.services.diagnose(asked));
        let (measurements, mut cluster, requests) = (measurements?, cluster?, requests?);
        let events = events.ok().and_then(Result::ok).unwrap_or_default();
        for member in &mut cluster.members {
            // One that pauses just now is not down.
            member.answers |= member.known.is_connected && measurements.contains_key(&member.id());
        }
        let names = |has_measured: bool| {
            let is_listed =
                |it: &&ObservedMember| measurements.contains_key(&it.id()) == has_measured;
            cluster.members.iter().filter(is_listed).map(ObservedMember::name).collect()
        };
        let measured =
            Measured { cluster: &cluster, seconds: seconds.into(), by_member: &measurements };
        let findings = diagnosis::diagnose(measured);
        let mut findings =
            diagnosis::complete(findings, of_services, (&requests, &events), &cluster);
        if since_seconds > 0 {
            let recorded = self.history(since_seconds).await?.findings;
            diagnosis::add_ended(&mut findings, recorded, cluster.time_milliseconds);
        }
        Ok(pb::DiagnoseResponse {
            header: None,
            findings,
            kinds_of_health: find(&cluster).iter().map(|it| it.kind.to_string()).collect(),
            observed: names(true),
            unobserved: names(false),
            seconds: seconds.into(),
            time_milliseconds: cluster.time_milliseconds,
        })
    }

    /// The last result of this call's diagnoses, or an empty one. Begins the next, unless one is running.
    pub(in super::super) fn latest_diagnosis(&self, past_seconds: u32) -> pb::DiagnoseResponse {
        let mut latest = self.0.latest(past_seconds);
        if !std::mem::replace(&mut latest.is_running, true) {
            let monitor = self.clone();
            tokio::spawn(async move {
                let diagnosis = monitor.diagnose(DIAGNOSIS_SECONDS_DEFAULT, past_seconds).await;
                let completed = diagnosis.ok().map(|diagnosis| (Instant::now(), diagnosis));
                *monitor.0.latest(past_seconds) = Latest { completed, is_running: false };
            });
        }
        latest.completed.take_if(|(completed, _)| completed.elapsed() > LATEST_DIAGNOSIS_AGE_MAX);
        latest.completed.as_ref().map(|(_, diagnosis)| diagnosis.clone()).unwrap_or_default()
    }

    /// The response without its header.
    pub(in super::super) async fn describe(&self) -> Result<pb::DescribeResponse, Failure> {
        let (own, mut all) = (self.0.own_description().await, pb::DescribeResponse::default());
        for (name, description) in self.0.collect(own, Asking::within(MEASUREMENT_GRACE)).await? {
            match description {
                Some(description) => {
                    all.members.push(pb::MemberDescription { name, ..description })
                }
                None => all.silent.push(name),
            }
        }
        Ok(all)
    }
}

impl Shared {
    fn latest(&self, past_seconds: u32) -> MutexGuard<'_, Latest> {
        self.latest[usize::from(past_seconds > 0)].lock()
    }

    async fn collect_requests(&self, seconds: u16) -> Result<Requests, Failure> {
        let reports = self.collect_accounts(seconds).await?.into_iter();
        let by_member: Vec<_> =
            reports.filter_map(|(name, report)| Some((name, report?))).collect();
        let counts = self.pages.frontend.extensions.get::<PartitionCounts>();
        let count = |row: &Row| {
            let PartitionCounts(count_partitions) = counts?;
            let topic = str::from_utf8(&row.account.object).ok()?;
            Some((row.account.object.to_vec(), count_partitions(topic)?))
        };
        let partitions =
            by_member.iter().flat_map(|(_, it)| &it.period.objects).filter_map(count).collect();
        Ok(Requests { seconds: seconds.into(), by_member, partitions })
    }

    /// By the ids of the members that have measured.
    async fn collect_measurements(
        &self,
        seconds: u8,
    ) -> Result<BTreeMap<u64, Measurements>, Failure> {
        let members = self.node.overview()?.members;
        let timeout = Duration::from_secs(seconds.into()) + MEASUREMENT_GRACE;
        let asking = Asking { arguments: &[seconds], timeout };
        let (own, others) =
            tokio::join!(self.meter.measure(seconds), self.ask_others(&members, asking));
        let reported = |(known, outcome): (&KnownMember, Outcome<Measurements>)| match outcome {
            Outcome::Reported(received) => Some((known.member.id, received.report)),
            Outcome::Unsupported | Outcome::Silent => None,
        };
        let all =
            members.iter().zip(others).filter_map(reported).chain([(self.peers.store().0, own)]);
        Ok(all.filter(|(_, measurements)| measurements.period_milliseconds > 0).collect())
    }

    /// Without its name.
    pub(super) async fn own_description(&self) -> pb::MemberDescription {
        let mut metrics = Arc::clone(&self.pages).metrics_text().await.unwrap_or_default();
        if let Some(kept) = metrics.as_bytes().get(..DESCRIBED_METRICS_BYTES_MAX) {
            metrics.truncate(kept.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
        }
        let setting = |(name, value): &(&str, String)| pb::Setting {
            name: (*name).to_owned(),
            value: value.clone(),
        };
        let live = limit_settings(&self.node.environment().data_limits);
        let settings = self.meter.facts.settings.get().iter().chain(&live).map(setting).collect();
        pb::MemberDescription { name: String::new(), metrics, settings }
    }
}

/// The settings that change while the node runs.
fn limit_settings(limits: &synod_access::DataLimits) -> [(&'static str, String); 2] {
    let retention = match limits.history() {
        None => "0".to_owned(),
        Some(synod_mvcc::Retention::Period(period)) => format!("{period:?}"),
        Some(synod_mvcc::Retention::Revisions(count)) => format!("{count} revisions"),
    };
    [
        ("auto-compaction-retention", retention),
        ("quota-backend-bytes", limits.quota_bytes().unwrap_or(0).to_string()),
    ]
}

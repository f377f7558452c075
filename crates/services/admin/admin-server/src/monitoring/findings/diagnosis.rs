//! Names the causes of a slow cluster from what its members have measured, and ranks them with the other findings. Sans-IO.
//! `docs/reference/findings.md` has the thresholds.
//!
//! # Invariants
//! - A cause ranks before its symptoms, and is critical if one of them is.
//! - The disk and the links of a member whose process could not run are not judged: their timings include its pauses.
//! - No threshold is reached by one or two slow samples, unless they take seconds.

mod clients;
mod key_spaces;
mod links;
mod machines;
mod past;
mod requests;
#[cfg(test)]
mod tests;

pub(in super::super) use past::add_ended;
pub(in super::super) use requests::Requests;

use super::super::measurements::Measurements;
use super::super::observation::{Observation, ObservedMember};
use super::super::own_problems::CERTIFICATE_EXPIRED;
use super::find;
use crate::monitoring::findings::groups::{
    KEY_SPACE_UNAVAILABLE, MESSAGES_UNAVAILABLE, NO_LEADER, NO_MAJORITY,
};
use crate::monitoring::findings::members::ABSENCES;
use crate::monitoring::findings::paths::LARGE_PACKETS_LOST;
use crate::monitoring::findings::space::QUOTA_EXCEEDED;
use std::collections::{BTreeMap, BTreeSet};
use synod_access::{ClusterEvent, FindingKind};
use synod_api::synod::monitoring::v1 as pb;
use synod_service::Finding;
use synod_service::diagnosis::worst;

/// The findings that say that requests fail or wait, but not why.
const OUTAGES: [FindingKind; 4] =
    [NO_MAJORITY, KEY_SPACE_UNAVAILABLE, MESSAGES_UNAVAILABLE, NO_LEADER];

/// A cluster at the end of a period, and what its members have measured during it.
#[derive(Clone, Copy)]
pub(in super::super) struct Measured<'a> {
    pub(in super::super) cluster: &'a Observation,
    pub(in super::super) seconds: u64,
    /// By id. Members that have not measured are missing.
    pub(in super::super) by_member: &'a BTreeMap<u64, Measurements>,
}

impl<'a> Measured<'a> {
    fn members(self) -> impl Iterator<Item = (&'a ObservedMember, &'a Measurements)> {
        self.cluster.members.iter().filter_map(move |it| Some((it, self.by_member.get(&it.id())?)))
    }

    /// The findings of a check of each member, the largest first.
    fn of_each(
        self,
        check: impl Fn(&str, &Measurements) -> Option<(u64, Finding)>,
    ) -> Vec<Finding> {
        worst(self.members().filter_map(|(member, measurements)| {
            let (size, finding) = check(&member.name(), measurements)?;
            Some((size, finding.on(member.name())))
        }))
    }
}

/// Everything that is wrong, the worst first.
pub(in super::super) fn diagnose(measured: Measured<'_>) -> Vec<Finding> {
    let (absences, mut others): (Vec<_>, Vec<_>) =
        find(measured.cluster).into_iter().partition(|it| ABSENCES.contains(&it.kind));
    let (expired, expiring): (Vec<_>, Vec<_>) =
        machines::certificates(measured).into_iter().partition(|it| it.is_critical);
    // These have more evidence.
    others.retain(|it| {
        it.kind != CERTIFICATE_EXPIRED || expired.iter().all(|own| own.member != it.member)
    });
    let (restarted, paused) = (machines::restarted(measured), machines::paused(measured));
    let mut starved = machines::starved(measured);
    starved.retain(|it| paused.iter().all(|paused| paused.member != it.member));
    let impaired = [&restarted, &paused, &starved].into_iter().flatten();
    let impaired: BTreeSet<_> = impaired.map(|it| it.member.clone()).collect();
    // Its own clients may be what starves a member.
    let (starving_reads, reads): (Vec<_>, Vec<_>) = clients::large_reads(measured)
        .into_iter()
        .partition(|reads| starved.iter().any(|it| it.member == reads.member));
    let mut syncs = machines::slow_syncs(measured);
    syncs.retain(|it| !impaired.contains(&it.member));
    let (one_way, not_dialled) = links::one_way(measured);
    let absences = absences.into_iter().filter(|it| !not_dialled.contains(&it.member)).collect();
    let mut links = links::slow_or_lossy(measured, &impaired);
    let black_holes: Vec<_> = others.extract_if(.., |it| it.kind == LARGE_PACKETS_LOST).collect();
    // They explain the late pings and the broken connections.
    links.retain(|_| black_holes.is_empty());

    let mut findings = [
        expired,
        black_holes,
        one_way,
        absences,
        restarted,
        paused,
        starving_reads,
        starved,
        syncs,
        links,
    ]
    .concat();
    if others.iter().any(|it| OUTAGES.contains(&it.kind)) {
        findings.iter_mut().for_each(|cause| cause.is_critical = true);
    }
    for mut history in key_spaces::histories(measured) {
        let is_symptom = |it: &Finding| it.kind == QUOTA_EXCEEDED && it.subject == history.subject;
        history.is_critical = others.iter().any(is_symptom);
        findings.push(history);
    }
    let risks = [machines::filling_disks(measured), others, expiring];
    let delays = [
        reads,
        clients::contended_keys(measured),
        clients::contended_locks(measured),
        clients::lagging(measured),
        key_spaces::unbalanced_leaders(measured.cluster),
    ];
    findings.extend(risks.into_iter().chain(delays).flatten());
    findings.sort_by_key(|finding| !finding.is_critical);
    findings
}

/// Adds what requests and events show to the findings of [`diagnose`], and those of the services. Advice comes last.
pub(in super::super) fn complete(
    mut findings: Vec<Finding>,
    of_services: Vec<Finding>,
    (requests, events): (&Requests, &[ClusterEvent]),
    cluster: &Observation,
) -> Vec<pb::Finding> {
    requests.name_writers(&mut findings);
    let period = (cluster.time_milliseconds, requests.seconds);
    findings.extend(past::from_events(events, period, &findings));
    findings.extend(requests.causes());
    findings.extend(of_services);
    findings.extend(requests.symptoms());
    requests.suggest_limits(&mut findings);
    findings.extend(super::backups::missing(cluster));
    findings.sort_by_key(|finding| (!finding.is_critical, finding.is_advice));
    findings.iter().map(Finding::message).collect()
}

fn milliseconds(microseconds: u64) -> String {
    let digits = usize::from(microseconds < 10_000);
    format!("{:.digits$} ms", microseconds as f64 / 1e3)
}

fn seconds(milliseconds: u64) -> String {
    format!("{:.1} s", milliseconds as f64 / 1e3)
}

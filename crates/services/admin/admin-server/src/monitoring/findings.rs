//! Decides what is wrong with a cluster, and what to do about it. Sans-IO. `docs/reference/findings.md` lists the findings.
//!
//! A check is a function from an [`Observation`] to findings, and a line in [`CHECKS`].

mod backups;
pub(super) mod diagnosis;
mod groups;
mod members;
mod paths;
mod safety;
mod settings;
mod space;
#[cfg(test)]
mod tests;

pub(super) use groups::describe;

use super::observation::Observation;
use synod_service::Finding;

/// Causes come before their consequences. Among findings of equal severity, this order stays.
const CHECKS: [fn(&Observation) -> Vec<Finding>; 18] = [
    paths::large_packets,
    groups::without_majority,
    members::down,
    groups::without_leader,
    groups::alarms,
    members::problems,
    space::quotas,
    space::messages,
    space::disks,
    of_services,
    members::unreachable,
    groups::degraded,
    safety::verdicts,
    groups::closed_ports,
    paths::unreachable_ports,
    settings::differences,
    members::clocks,
    backups::old,
];

fn of_services(cluster: &Observation) -> Vec<Finding> {
    cluster.service_findings.clone()
}

/// Everything that is wrong, the worst first.
pub(super) fn find(cluster: &Observation) -> Vec<Finding> {
    let mut findings: Vec<_> = CHECKS.iter().flat_map(|check| check(cluster)).collect();
    // Such a member only seems to be down, and restarting it would not help.
    let losing = findings.iter().filter(|it| it.kind == paths::LARGE_PACKETS_LOST);
    let losing: Vec<_> = losing.map(|it| it.member.clone()).collect();
    findings.retain(|it| !(members::ABSENCES.contains(&it.kind) && losing.contains(&it.member)));
    findings.sort_by_key(|finding| !finding.is_critical);
    findings
}

/// Dates findings by those of the previous observation, which was made shortly before `now`. A finding that it lacks has just
/// begun. One that it has keeps its beginning, even an unknown one.
pub(super) fn add_beginnings(findings: &mut [Finding], previous: &[Finding], now: u64) {
    for finding in findings {
        let is_same =
            |old: &&Finding| (&old.kind, &old.subject) == (&finding.kind, &finding.subject);
        let noticed = previous.iter().find(is_same).map_or(Some(now), |old| old.since_milliseconds);
        finding.since_milliseconds = finding.since_milliseconds.into_iter().chain(noticed).min();
    }
}

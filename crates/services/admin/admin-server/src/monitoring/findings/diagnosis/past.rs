//! Finds what the cluster's events and its history say about a period: repeated elections, members that were down, and findings
//! that have ended.

use std::collections::BTreeMap;
use synod_access::{ClusterEvent, FindingKind};
use synod_api::synod::monitoring::v1 as pb;
use synod_service::Finding;
use synod_service::diagnosis::{roughly, worst};

const MEMBER_WAS_DOWN: FindingKind = FindingKind::new("member-was-down");
const LEADERS_CHANGING: FindingKind = FindingKind::new("leaders-changing");

/// So many leaders of one group in a period are more than a failover and the return of the leadership.
const ELECTIONS_MIN: u64 = 3;

/// Each such part of a long period may have one more, so that a rolling restart stays below the threshold.
const SECONDS_PER_ELECTION: u64 = 600;

/// `present` are the other findings. The period has `seconds`, and ends at `now_ms`.
pub(in crate::monitoring) fn from_events(
    events: &[ClusterEvent],
    (now_ms, seconds): (u64, u64),
    present: &[Finding],
) -> Vec<Finding> {
    let age = |it: &ClusterEvent| (now_ms / 1000).saturating_sub(it.time.as_secs());
    let by_subject = |kind: &str| {
        let mut ages = BTreeMap::<&str, Vec<u64>>::new();
        for event in events.iter().filter(|it| it.kind == kind && age(it) < seconds) {
            ages.entry(&event.subject).or_default().push(age(event));
        }
        ages.into_iter().map(|(subject, ages)| {
            (subject, ages.len() as u64, roughly(ages.into_iter().min().unwrap_or(0)))
        })
    };
    let since = format!("{}s", seconds.max(60));
    let command = ["cluster", "events", "--since", &since];
    let is_reported = |name: &str| {
        present.iter().any(|it| it.member == name && it.kind.name().starts_with("member-"))
    };
    let mut findings = worst(by_subject("down").filter(|it| !is_reported(it.0)).map(|(name, count, last)| {
        let finding = Finding::new(MEMBER_WAS_DOWN, name, format!("{name} was down, and is back."));
        let remedy = "Unless you restarted it, look in its log and its machine's for a crash, a lack of memory, or a fault of the network.";
        let evidence = format!("Another member last reported it as down {last} ago.");
        (count, finding.on(name.to_owned()).evidence(evidence).remedy(remedy, &command))
    }));
    let most = by_subject("leader").max_by_key(|it| it.1);
    findings.extend(most.filter(|it| it.1 >= ELECTIONS_MIN + seconds / SECONDS_PER_ELECTION).map(|(group, count, last)| {
        let evidence = format!("In the last {}, {group} had {count} new leaders; the last began {last} ago.", roughly(seconds));
        let remedy = "Requests wait during each change. Look for members that restart or pause, for slow disks and for lossy links.";
        Finding::new(LEADERS_CHANGING, "", "Leaders keep changing.".to_owned()).evidence(evidence).remedy(remedy, &command)
    }));
    findings
}

/// Adds the last time of each recorded finding that has ended, unless it is among `findings` again. They come before the advice.
pub(in crate::monitoring) fn add_ended(
    findings: &mut Vec<pb::Finding>,
    recorded: Vec<pb::PastFinding>,
    now_ms: u64,
) {
    let advice = findings.split_off(findings.partition_point(|it| !it.is_advice));
    for past in recorded.into_iter().rev().filter(|it| it.ended_milliseconds > 0) {
        let Some(finding) = past.finding else { continue };
        let is_same = |it: &pb::Finding| {
            let is_absence = finding.kind == "member-down" && it.kind == MEMBER_WAS_DOWN.name();
            (it.kind == finding.kind || is_absence)
                && (&it.member, &it.object, &it.client)
                    == (&finding.member, &finding.object, &finding.client)
        };
        if findings.iter().any(is_same) {
            continue;
        }
        let evidence = format!(
            "It lasted about {}, and ended {} ago. {}",
            roughly(past.ended_milliseconds.saturating_sub(past.began_milliseconds) / 1000),
            roughly(now_ms.saturating_sub(past.ended_milliseconds) / 1000),
            finding.evidence
        );
        findings.push(pb::Finding {
            is_critical: false,
            text: format!("This is over: {}", finding.text),
            evidence: evidence.trim_end().to_owned(),
            since_milliseconds: past.began_milliseconds,
            ..finding
        });
    }
    findings.extend(advice);
}

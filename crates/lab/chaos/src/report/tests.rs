use super::*;
use crate::{FaultKind, Rule};

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Two nodes take a put every 100 ms in turn, in 2 ms. The first is down from 1,000 to 2,300 ms, and the
/// second serves again at 1,700 ms.
fn report() -> Report {
    let put = |step: u64| {
        let (node, began) = (step as usize % 2, step * 100);
        let outcome = match (node, began) {
            (0, 1000..2300) => Outcome::Refused,
            (1, 1000..1700) => Outcome::Unknown,
            _ => Outcome::Written(step as i64),
        };
        let request = Request::Put { key: 0, value: step };
        Operation { node, began: ms(began), ended: ms(began + 2), request, outcome }
    };
    let fault = |kind| Fault { kind, nodes: vec![0], leader: Some(0), zone: None, delay: None };
    Report {
        seed: 7,
        consensus: "raft".to_owned(),
        topology: Topology { nodes: 2, zones: 1, zone_round_trip: Duration::ZERO },
        lasted: ms(9000),
        faults: vec![
            (ms(950)..ms(2000), fault(FaultKind::Kill)),
            (ms(3000)..ms(3500), fault(FaultKind::CutLink)),
        ],
        history: History { operations: (0..40).map(put).collect(), watches: Vec::new() },
        violations: Vec::new(),
        command: None,
    }
}

#[test]
fn a_fault_has_the_outage_and_the_failures_until_the_next() {
    let impacts = report().impacts();
    let kill = Impact { outage: Some(ms(950)..ms(1702)), recovery: Some(ms(402)), failed: 10 };
    assert_eq!(impacts[0], kill);
    assert_eq!((impacts[1].outage.as_ref().map(length), impacts[1].failed), (Some(ms(100)), 0));
}

#[test]
fn a_recovery_after_the_next_fault_has_begun_is_incomplete() {
    let mut report = report();
    report.faults[1].0.start = ms(2200);
    assert_eq!(report.impacts()[0].recovery, None);
    assert!(text(&report).contains("752 ms  incomplete"), "{}", text(&report));
}

#[test]
fn a_run_without_load_claims_neither_outages_nor_linearizability() {
    let report = Report { history: History::default(), ..report() };
    assert!(json(&report)["faults"][0]["outage_ms"].is_null());
    for shown in [text(&report), html(&report)] {
        assert!(shown.contains("no load") && !shown.contains("No violation"), "{shown}");
    }
}

#[test]
fn many_violations_of_one_rule_do_not_hide_another() {
    let mut violations = vec![Rule::StaleRead.broken("old".to_owned()); 100];
    violations.push(Rule::WatchGap.broken("<gap>".to_owned()));
    let report = Report { violations, ..report() };
    assert_eq!(json(&report)["violation_count"], 101);
    assert_eq!(json(&report)["violations"][VIOLATIONS_SHOWN_MAX]["rule"], "watch-gap");
    assert!(text(&report).contains("FAILED: 101 violations"));
    assert!(html(&report).contains("watch-gap: &lt;gap&gt;"));
}

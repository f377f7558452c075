//! Merges of runs that have gone through their files.

use super::*;
use crate::record::tests::{RUN, measurement};
use crate::report::Report;
use crate::{Machine, Pace, Settings, Target};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::time::UNIX_EPOCH;
use synod_workload::{Spacing, Workload};

const LIMIT: Duration = Duration::from_millis(20);

/// The file of a run of 10 s that begins at `second`.
fn file(second: u64, operations: u32, times: impl Fn(u32) -> (u64, Option<u64>)) -> String {
    let mut measurement = measurement(operations, times);
    measurement.began = UNIX_EPOCH + Duration::from_secs(second);
    let workload = Workload::parse("mix = { read = 1 }").unwrap();
    let pace = Pace::Open { per_second: 1.0, spacing: Spacing::Constant };
    let settings = Settings { workload, pace, lasts: RUN, seed: 1, time_limit: RUN };
    let (machine, target) = (Machine::detect(), Target::default());
    save(&Report { at: 0, machine, target, workload: "reads".into(), settings, measurement })
}

fn merged(files: &[&str]) -> Result<Merged, String> {
    let named = |(file, at): (&&str, u32)| Ok((at.to_string(), Saved::parse(file.as_bytes())?));
    merge(&files.iter().zip(0..).map(named).collect::<Result<Vec<_>, String>>()?)
}

fn verdict(merged: &Merged) -> Value {
    merged.threshold(LIMIT).unwrap().json()["verdict"].clone()
}

#[test]
fn percentiles_are_those_of_all_operations() {
    let fast = file(100, 4_000, |_| (0, Some(2)));
    for (slow_operations, p99_ms, expected) in [(30, 2, "passed"), (50, 40, "failed")] {
        let all = merged(&[&fast, &file(100, slow_operations, |_| (0, Some(40)))]).unwrap();
        assert_eq!(all.latencies.count(), 4_000 + u64::from(slow_operations));
        assert_eq!((all.latencies.at(0.99).as_millis(), verdict(&all)), (p99_ms, json!(expected)));
    }
}

#[test]
fn only_the_time_in_which_all_ran_counts() {
    let early = file(100, 1_000, |number| (0, (number >= 400).then_some(1)));
    let late = file(104, 2_000, |number| (0, Some(if number < 1_200 { 1 } else { 900 })));
    let all = merged(&[&early, &late]).unwrap();
    assert_eq!((all.overlap.as_secs(), all.latencies.count(), all.failed()), (6, 1_800, 0));
    assert_eq!((all.throughput().round(), all.latencies.max().as_millis()), (300.0, 1));
}

#[test]
fn throughput_counts_responses_and_not_a_growing_backlog() {
    // Operation n is due after 10 n ms, and answered after 20 n ms.
    let overloaded = file(100, 1_000, |number| (0, Some(u64::from(number) * 10)));
    let all = merged(&[&overloaded, &file(100, 1_000, |_| (0, Some(1)))]).unwrap();
    assert_eq!(all.throughput().round(), 150.0);
}

#[test]
fn failures_and_late_generators_stay_visible() {
    let good = file(100, 1_000, |_| (0, Some(1)));
    let failing = merged(&[&good, &file(100, 1_000, |it| (0, (it != 500).then_some(1)))]).unwrap();
    assert_eq!((failing.failed(), verdict(&failing)), (1, json!("failed")));
    let late = merged(&[&good, &file(100, 1_000, |_| (30, Some(1)))]).unwrap();
    assert!(!late.is_valid() && late.text().contains("INVALID: 1: the generator itself"));
    assert_eq!(verdict(&late), "inconclusive");
}

#[test]
fn what_cannot_be_merged_is_refused() {
    let at = |second| file(second, 1_000, |_| (0, Some(1)));
    let closed = |second| at(second).replace("\"open\"", "\"closed\"");
    for (other, reason) in [
        (at(100), "the same run"),
        (at(110), "overlap for 0.0 s"),
        (closed(101), "an open and a closed loop"),
        (at(101).replace("timeline", "other"), "--save"),
        (at(101).replace("\"format\":1", "\"format\":2"), "--save"),
        (String::new(), "--save"),
    ] {
        let refused = merged(&[&at(100), &other]).unwrap_err();
        assert!(refused.contains(reason), "{refused}");
    }
    assert_eq!(merged(&[&closed(100), &closed(101)]).unwrap().threshold(LIMIT), None);
}

proptest! {
    #[test]
    fn no_numbers_in_a_file_cause_a_panic(
        numbers in prop::array::uniform6(prop_oneof![0..3_u64, Just(u64::MAX), any::<u32>().prop_map_into()]),
    ) {
        let [begins, lasts, width, answered, time, count] = numbers;
        let window = json!({ "answered": answered, "failed": answered, "latencies": [[time, count]] });
        let file = |doubt| json!({
            "format": 1, "doubts": [doubt], "settings": { "pace": { "loop": "open" } },
            "timeline": {
                "begins_micros": begins, "lasts_micros": lasts, "width_nanos": width,
                "windows": vec![window.clone(); 20],
            },
        }).to_string();
        if let Ok(all) = merged(&[&file("a"), &file("b")]) {
            prop_assert!(!all.text().is_empty() && all.json()["per_second"].is_number());
        }
    }
}

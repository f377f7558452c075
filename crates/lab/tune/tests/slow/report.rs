//! What the user reads.

use crate::machine::{Machine, settings};
use serde_json::json;
use synod_tune::{Doubt, Verdict, report};

fn exact() -> Machine {
    let speed = |it: &Vec<usize>| [1.0, 0.98][it[0]] * [1.0, 2.0, 0.5][it[1]];
    let mut machine = Machine { settings: settings(&[2, 3]), speed, noise: 0.0, ..Machine::new() };
    machine.settings[1].needs_new_cluster = true;
    machine.fault = |_, sample| sample.invalid = Some("late".into());
    machine
}

#[test]
fn the_text_has_effects_by_importance_then_figures_then_flags() {
    let mut conclusion = exact().tune(1).conclusion;
    (conclusion.search_runs, conclusion.pairs, conclusion.invalid_runs) = (70, 30, 130);
    let expected = "\
Search, 70 runs: how much each setting mattered (99% intervals)
  setting  start  tried  CPU time per request
  --s1     v0     v1     -50% (-50% to -50%)     better
  --s1     v0     v2     +100% (+100% to +100%)  worse
  --s0     v0     v1     +2% (+2% to +2%)        worse

Confirmation, 30 pairs of new runs: --s1=v1
                        start     candidate  change
  throughput            10,000/s  20,000/s   +100% (+100% to +100%)
  p50 latency           4.00 ms   2.00 ms    -50% (-50% to -50%)
  p99 latency           20.00 ms  10.00 ms   -50% (-50% to -50%)
  CPU time per request  100 µs    50 µs      -50% (-50% to -50%)

The load generator was too slow in 130 runs, whose throughput and latency are INVALID, so the verdict goes by CPU time.
gain: CPU time per request -50% (99% confidence interval: -50% to -50%)
flags: --s1=v1
Only a new cluster can change --s1.
";
    assert_eq!(report::text(&conclusion), expected);
}

#[test]
fn only_a_gain_recommends_flags() {
    let mut conclusion = exact().tune(1).conclusion;
    assert_eq!(report::json(&conclusion)["flags"], json!(["--s1=v1"]));
    let noise = Verdict::Inconclusive(Doubt::Noise { spread: 0.4 });
    for (verdict, name) in [
        (Verdict::NoGain, "no significant gain"),
        (Verdict::Tradeoff, "no significant gain"),
        (noise, "inconclusive"),
    ] {
        conclusion.verdict = verdict;
        let (json, text) = (report::json(&conclusion), report::text(&conclusion));
        assert_eq!((&json["verdict"], &json["flags"]), (&json!(name), &json!([])));
        assert!(text.contains(&format!("\n{name}: ")) && !text.contains("flags:"), "{text}");
    }
}

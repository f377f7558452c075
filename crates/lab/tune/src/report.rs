//! Formats a conclusion as text and as JSON.

use crate::setting::START;
use crate::{Conclusion, Doubt, Effect, Goal, Setting, Verdict};
use serde_json::{Value, json as object};
use synod_bench::compare::{Compared, Ratio};
use synod_bench::report::number;

/// The version of the JSON document; incremented when a field is removed or changes its meaning.
const FORMAT: u32 = 1;

const GOALS: [Goal; 4] = [Goal::Throughput, Goal::P50, Goal::P99, Goal::Cpu];

impl Goal {
    /// Returns its name in a sentence.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Throughput => "throughput",
            Self::P50 => "p50 latency",
            Self::P99 => "p99 latency",
            Self::Cpu => "CPU time per request",
        }
    }

    fn key(self) -> &'static str {
        match self {
            Self::Throughput => "throughput",
            Self::P50 => "p50",
            Self::P99 => "p99",
            Self::Cpu => "cpu",
        }
    }

    fn write(self, figure: f64) -> String {
        match self {
            Self::Throughput => format!("{}/s", number(figure.round())),
            Self::P50 | Self::P99 => format!("{figure:.2} ms"),
            Self::Cpu => format!("{} µs", number(figure.round())),
        }
    }
}

/// Formats the effects, the confirmation and, last, the verdict.
#[must_use]
pub fn text(conclusion: &Conclusion) -> String {
    let parts = [effects(conclusion), confirmation(conclusion), verdict(conclusion)];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
}

/// Returns the whole conclusion as one object.
#[must_use]
pub fn json(conclusion: &Conclusion) -> Value {
    let Conclusion { settings, verdict, .. } = conclusion;
    let ratio = |it: Ratio| object!({ "mean": it.mean, "low": it.low, "high": it.high });
    let effect = |effect: &Effect| {
        let Setting { name, values, .. } = &settings[effect.setting];
        let (start, value) = (&values[START], &values[effect.value]);
        object!({ "setting": name, "start": start, "value": value, "gain": ratio(effect.gain) })
    };
    let figures = compared(conclusion).map(|(goal, it)| {
        let gain = ratio(goal.oriented(it.ratio));
        (goal.key(), object!({ "start": it.a, "candidate": it.b, "gain": gain }))
    });
    let (name, doubt) = match verdict {
        Verdict::Gain => ("gain", None),
        Verdict::NoGain | Verdict::Tradeoff => ("no significant gain", None),
        Verdict::Inconclusive(doubt) => ("inconclusive", Some(doubt)),
    };
    let cause = doubt.map(|doubt| match doubt {
        Doubt::Budget { .. } => "budget",
        Doubt::Noise { .. } => "noise",
        Doubt::Invalid(_) => "invalid",
        Doubt::Failure(_) => "failure",
    });
    object!({
        "format": FORMAT,
        "verdict": name,
        "cause": cause,
        "reason": reason(conclusion),
        "flags": if *verdict == Verdict::Gain { changes(conclusion) } else { Vec::new() },
        "candidate": changes(conclusion),
        "goal": conclusion.goal.key(),
        "judged_by": conclusion.judged_by.key(),
        "gain": conclusion.gain.map(ratio),
        "figures": figures.collect::<Value>(),
        "searched_by": conclusion.searched_by.key(),
        "effects": by_importance(conclusion).iter().map(effect).collect::<Value>(),
        "runs": {
            "search": conclusion.search_runs,
            "confirmation": 2 * conclusion.pairs,
            "invalid": conclusion.invalid_runs,
            "failed": conclusion.failed_runs,
        },
    })
}

/// Returns the settings that the candidate changes, with their new values.
fn changed(conclusion: &Conclusion) -> impl Iterator<Item = (&Setting, usize)> {
    let values = conclusion.candidate.iter().flatten().copied();
    conclusion.settings.iter().zip(values).filter(|(_, value)| *value != START)
}

fn changes(conclusion: &Conclusion) -> Vec<String> {
    changed(conclusion).map(|(setting, value)| setting.argument(value)).collect()
}

fn compared(conclusion: &Conclusion) -> impl Iterator<Item = (Goal, &Compared)> {
    let find = |goal: Goal| conclusion.compared.iter().find(|it| it.metric == goal.metric());
    GOALS.into_iter().filter_map(move |goal| Some((goal, find(goal)?)))
}

/// Orders the effects by the largest one of their setting.
fn by_importance(conclusion: &Conclusion) -> Vec<Effect> {
    let importance = |effect: &Effect| {
        let siblings = conclusion.effects.iter().filter(|it| it.setting == effect.setting);
        siblings.map(|it| it.gain.mean.ln().abs()).fold(0.0, f64::max)
    };
    let mut effects = conclusion.effects.clone();
    effects.sort_by(|a, b| importance(b).total_cmp(&importance(a)));
    effects
}

fn effects(conclusion: &Conclusion) -> String {
    let Conclusion { settings, searched_by, search_runs, .. } = conclusion;
    if *search_runs == 0 || conclusion.effects.is_empty() {
        return String::new();
    }
    let row = |effect: &Effect| {
        let Setting { name, values, .. } = &settings[effect.setting];
        let finding = effect.gain.is_larger().map_or("", |it| if it { "better" } else { "worse" });
        let (start, value) = (values[START].clone(), values[effect.value].clone());
        [
            format!("--{name}"),
            start,
            value,
            change(searched_by.oriented(effect.gain)),
            finding.into(),
        ]
    };
    let heading = ["setting", "start", "tried", searched_by.name(), ""];
    let table = table(heading, by_importance(conclusion).iter().map(row));
    format!("Search, {search_runs} runs: how much each setting mattered (99% intervals)\n{table}")
}

fn confirmation(conclusion: &Conclusion) -> String {
    if conclusion.compared.is_empty() {
        return String::new();
    }
    let row = |(goal, it): (Goal, &Compared)| {
        [goal.name().into(), goal.write(it.a), goal.write(it.b), change(it.ratio)]
    };
    let table = table(["", "start", "candidate", "change"], compared(conclusion).map(row));
    let (pairs, flags) = (conclusion.pairs, changes(conclusion).join(" "));
    format!("Confirmation, {pairs} pairs of new runs: {flags}\n{table}")
}

fn verdict(conclusion: &Conclusion) -> String {
    let Conclusion { goal, judged_by, invalid_runs, failed_runs, .. } = conclusion;
    let mut out = String::new();
    if *invalid_runs > 0 && *judged_by == Goal::Cpu && conclusion.gain.is_some() {
        let instead = if goal == judged_by { "" } else { ", so the verdict goes by CPU time" };
        out += &format!(
            "The load generator was too slow in {invalid_runs} runs, whose throughput and latency \
             are INVALID{instead}.\n"
        );
    }
    if *failed_runs > 0 {
        out += &format!("A cluster or an operation failed in {failed_runs} runs.\n");
    }
    let reason = reason(conclusion);
    out += &match conclusion.verdict {
        Verdict::Gain => format!("gain: {reason}\nflags: {}\n", changes(conclusion).join(" ")),
        Verdict::NoGain | Verdict::Tradeoff => format!("no significant gain: {reason}\n"),
        Verdict::Inconclusive(_) => format!("inconclusive: {reason}\n"),
    };
    if conclusion.verdict == Verdict::Gain {
        for (setting, _) in changed(conclusion).filter(|(setting, _)| setting.needs_new_cluster) {
            out += &format!("Only a new cluster can change --{}.\n", setting.name);
        }
    }
    out
}

fn reason(conclusion: &Conclusion) -> String {
    let Conclusion { goal, judged_by, gain, .. } = conclusion;
    let measured = gain.map_or_else(String::new, |gain| {
        let Ratio { mean, low, high } = judged_by.oriented(gain);
        let [mean, low, high] = [mean, low, high].map(percent);
        format!("{} {mean} (99% confidence interval: {low} to {high})", judged_by.name())
    });
    match &conclusion.verdict {
        Verdict::Gain => measured,
        Verdict::NoGain => format!("{measured}. Keep the starting settings"),
        Verdict::Tradeoff => {
            format!("{measured}, but {} is worse. Keep the starting settings", goal.name())
        }
        Verdict::Inconclusive(Doubt::Budget { needed: None }) => "the budget ended before the \
            first run. Raise --budget, or use a workload with fewer keys"
            .into(),
        Verdict::Inconclusive(Doubt::Budget { needed: Some(needed) }) => format!(
            "the budget is too small for a search and its confirmation. Use at least --budget {}s, \
             or fewer settings with --vary",
            needed.as_secs().next_multiple_of(10)
        ),
        Verdict::Inconclusive(Doubt::Noise { spread }) => format!(
            "the machine is too noisy for {} pairs of runs: with equal settings, {} varies by \
             {:.0}%. Stop other load, or raise --budget",
            conclusion.pairs,
            judged_by.name(),
            spread * 100.0
        ),
        Verdict::Inconclusive(Doubt::Invalid(reason)) => {
            format!("a run was INVALID: {reason}. `--goal cpu` does not depend on the generator")
        }
        Verdict::Inconclusive(Doubt::Failure(failure)) => format!("a run failed: {failure}"),
    }
}

fn percent(ratio: f64) -> String {
    // Adding zero turns -0 into 0.
    format!("{:+}%", ((ratio - 1.0) * 100.0).round() + 0.0)
}

fn change(ratio: Ratio) -> String {
    format!("{} ({} to {})", percent(ratio.mean), percent(ratio.low), percent(ratio.high))
}

fn table<const N: usize>(heading: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let rows: Vec<_> = [heading.map(str::to_owned)].into_iter().chain(rows).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let line = |row: &[String; N]| {
        let cell = |at: usize| format!("  {:<1$}", row[at], width(at).unwrap_or(0));
        (0..N).map(cell).collect::<String>().trim_end().to_owned() + "\n"
    };
    rows.iter().map(line).collect()
}

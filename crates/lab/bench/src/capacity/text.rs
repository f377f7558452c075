//! Formats searches and thresholds as text and as JSON.

use super::search::{RUNS_MAX, above};
use super::trial::OPERATIONS_MIN;
use super::{Bottleneck, Doubt, Outcome, Purpose, Search, Threshold, Trial, Verdict};
use crate::report::{micros, milliseconds, number};
use serde_json::{Value, json as object};
use std::time::Duration;

/// The heading of the table of [`row`]s.
pub const HEADING: &str = "           operations/s   answers/s   p50, ms   p99, ms   lag, ms\n";

/// Formats a run as a row of a table. The lag is the generator's, at the 99th percentile.
#[must_use]
pub fn row(purpose: Purpose, trial: &Trial) -> String {
    let purpose = match purpose {
        Purpose::Search => "search",
        Purpose::Confirm => "confirm",
        Purpose::Exceed => "above",
    };
    let outcome = match trial.outcome {
        Outcome::Kept => "kept".to_owned(),
        Outcome::Exceeded => "exceeded".to_owned(),
        Outcome::Late => "exceeded, but the generator was late".to_owned(),
        Outcome::Failed => format!("failures: {}", trial.failure.as_deref().unwrap_or_default()),
        Outcome::WatchersBehind => "watchers fell behind".to_owned(),
    };
    let [offered, answered] = [trial.per_second, trial.throughput].map(number);
    let [p50, p99, lag] = [trial.p50, trial.p99, trial.lag].map(milliseconds);
    format!(
        "  {purpose:<9}{offered:>12}{answered:>12}{p50:>10.2}{p99:>10.2}{lag:>10.2}   {outcome}\n"
    )
}

/// Formats the result of a search.
#[must_use]
pub fn text(search: &Search, verdict: &Verdict) -> String {
    let limit = duration(search.limit());
    match verdict {
        Verdict::Found { per_second, bottleneck } => {
            let (rate, above) = (number(*per_second), number(above(*per_second)));
            let bound = if verdict.is_success() { "" } else { "At least " };
            format!(
                "{bound}{rate} operations/s keep a p99 of {limit}; {above} did not.\n\
                 Bottleneck: {}.\n",
                bottleneck.text()
            )
        }
        Verdict::NoRate => {
            let rates = search.trials().iter().map(|trial| trial.per_second);
            let lowest = number(rates.fold(f64::INFINITY, f64::min));
            let best = search.best().map(best).unwrap_or_default();
            format!("No rate down to {lowest} operations/s keeps a p99 of {limit}.\n{best}")
        }
        Verdict::Inconclusive(doubt) => format!("Inconclusive: {}.\n", reason(search, doubt)),
    }
}

fn best(trial: &Trial) -> String {
    let (p99, rate) = (milliseconds(trial.p99), number(trial.per_second));
    let failure = trial.failure.as_ref().map(|text| format!(", with failures: {text}"));
    let failure = failure.unwrap_or_default();
    format!("The best p99 was {p99:.2} ms, at {rate} operations/s{failure}.\n")
}

fn reason(search: &Search, doubt: &Doubt) -> String {
    match doubt {
        Doubt::TooShort(needed) => format!(
            "a p99 needs {OPERATIONS_MIN} operations, and runs have fewer. Use --seconds {}",
            needed.as_secs()
        ),
        Doubt::Inconsistent => inconsistency(search.trials()),
        Doubt::Unfinished => format!("{RUNS_MAX} runs have confirmed no rate. {UNSTEADY}"),
        Doubt::Disturbed(cause) => cause.text(),
    }
}

const UNSTEADY: &str = "The machine is noisy, or the cluster pauses now and then. Use longer runs \
                        (--seconds), a higher limit, or a quieter machine";

fn inconsistency(trials: &[Trial]) -> String {
    let kept = trials.iter().filter(|it| it.is_kept()).map(|it| it.per_second).fold(0.0, f64::max);
    let missed = || trials.iter().filter(|it| !it.is_kept() && it.per_second <= kept);
    let lowest = missed().map(|it| it.per_second).fold(kept, f64::min);
    let noise = missed().map(Bottleneck::of).find(Bottleneck::is_noise);
    format!(
        "the limit was kept at {} operations/s, but missed in {} runs at that rate or less, down \
         to {}. {}",
        number(kept),
        missed().count(),
        number(lowest),
        noise.map_or_else(|| UNSTEADY.to_owned(), |noise| format!("Meanwhile, {}", noise.text()))
    )
}

/// Returns the result of a search as an object. `docs/guides/bench.md` describes the fields.
#[must_use]
pub fn json(search: &Search, verdict: &Verdict) -> Value {
    let (name, per_second, bottleneck) = match verdict {
        Verdict::Found { per_second, bottleneck } => {
            let name = if verdict.is_success() { "found" } else { "at_least" };
            (name, Some(per_second), Some(bottleneck.name()))
        }
        Verdict::NoRate => ("no_rate", None, None),
        Verdict::Inconclusive(_) => ("inconclusive", None, None),
    };
    let run = |trial: &Trial| {
        object!({
            "per_second": trial.per_second,
            "p99_micros": micros(trial.p99),
            "kept": trial.is_kept(),
        })
    };
    object!({
        "verdict": name,
        "text": text(search, verdict).trim_end(),
        "max_p99_micros": micros(search.limit()),
        "per_second": per_second,
        "bottleneck": bottleneck,
        "best": search.best().map(run),
        "runs": search.trials().iter().map(run).collect::<Vec<_>>(),
    })
}

impl Bottleneck {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Generator => "generator",
            Self::Cpus { .. } => "cpus",
            Self::Thread(_) => "thread",
            Self::Starved(_) => "starved",
            Self::Disk(_) => "disk",
            Self::Failures(_) => "failures",
            Self::Watchers => "watchers",
            Self::Throughput(_) => "throughput",
            Self::Latency => "latency",
            Self::OtherProcesses(_) | Self::Hypervisor(_) | Self::Lag => "noise",
        }
    }

    fn text(&self) -> String {
        const DOCTOR: &str = "On Synod, run `synod doctor` under that load";
        let percent = |share: &f64| format!("{:.0} %", share * 100.0);
        match self {
            Self::Generator => "the load generator, not the cluster. Run several generators with \
                                --save, and use `synod bench merge`"
                .into(),
            Self::Cpus { members, generator } => format!(
                "the CPUs of this machine. The members used {} of them, and the generator {}",
                percent(members),
                percent(generator)
            ),
            Self::Thread(member) => {
                let (thread, busy) = &member.busiest_thread;
                format!("the thread `{thread}` of {} used {} of a CPU", member.name, percent(busy))
            }
            Self::Starved(member) => format!(
                "{} waited for a CPU longer than it ran, while the machine had idle ones. Check \
                 its CPU quota and affinity",
                member.name
            ),
            Self::Disk(share) => {
                format!("the disk, for which processes waited {} of the time", percent(share))
            }
            Self::Failures(text) => format!("operations failed: {text}"),
            Self::Watchers => "the watchers, which received their events too late".into(),
            Self::Throughput(per_second) => format!(
                "the cluster or the network, which carried only {} answers/s. Nothing on this \
                 machine was saturated. {DOCTOR}",
                number(*per_second)
            ),
            Self::Latency => format!(
                "the cluster's latency. It kept up with the rate, and nothing on this machine was \
                 saturated. {DOCTOR}"
            ),
            Self::OtherProcesses(share) => format!(
                "other processes used {} of this machine's CPUs. Stop them or, if they are the \
                 members, name them with --pids",
                percent(share)
            ),
            Self::Hypervisor(share) => format!(
                "the hypervisor withheld {} of this machine's CPU time. Use a quieter machine",
                percent(share)
            ),
            Self::Lag => "the generator was late enough to account for the excess latency, though \
                          it was not busy. Use a higher limit, or a quieter machine"
                .into(),
        }
    }
}

impl Threshold {
    fn name(&self) -> &'static str {
        match self.outcome {
            Some(Outcome::Kept) => "passed",
            Some(Outcome::Exceeded | Outcome::Failed | Outcome::WatchersBehind) => "failed",
            Some(Outcome::Late) | None => "inconclusive",
        }
    }

    /// Formats the verdict as a line.
    #[must_use]
    pub fn text(&self) -> String {
        let (p99, limit) = (format!("{:.2} ms", milliseconds(self.p99)), duration(self.limit));
        let reason = match self.outcome {
            Some(Outcome::Kept) => {
                format!("the p99 of {p99} is within {limit}, including any lag of the generator")
            }
            Some(Outcome::Exceeded) => format!("the p99 of {p99} is above {limit}"),
            Some(Outcome::Late) => format!(
                "the p99 of {p99} is above {limit}, but the generator's lag may account for that"
            ),
            Some(Outcome::Failed) => "operations failed".to_owned(),
            Some(Outcome::WatchersBehind) => "watchers received their events too late".to_owned(),
            None => format!("a p99 needs {OPERATIONS_MIN} operations. Raise --rate or --seconds"),
        };
        format!("{}: {reason}.\n", self.name().to_uppercase())
    }

    /// Returns the verdict as an object.
    #[must_use]
    pub fn json(&self) -> Value {
        object!({
            "verdict": self.name(),
            "text": self.text().trim_end(),
            "max_p99_micros": micros(self.limit),
        })
    }
}

/// Formats a limit with the digits that it has.
fn duration(limit: Duration) -> String {
    format!("{} ms", micros(limit) as f64 / 1e3)
}

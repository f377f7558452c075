//! Formats a run as a summary of about a dozen lines.

use super::{PERCENTILES, Report};
use crate::record::{InvalidReason, Measurement, Record, Times};
use crate::{Pace, Settings};
use std::fmt::Write;
use std::time::Duration;
use synod_workload::Spacing;

/// The widths of the first column of the table and of the others.
const NAME_WIDTH: usize = 26;
const CELL_WIDTH: usize = 9;

/// Returns the summary of a run. Scripts in `bench/` parse some of its lines.
#[must_use]
pub fn summary(report: &Report) -> String {
    let Report { settings, measurement, .. } = report;
    let pace = pace(settings);
    let mut out = format!("{pace}: {} answers/s\n", number(measurement.throughput()));
    out += &table(settings, &measurement.record);
    if let Some(latency) = measurement.delivered.as_ref().and_then(|it| it.latency.as_ref()) {
        out += &row("from sending to a consumer", latency);
    }
    out += &produced(report);
    out += &usage(measurement);
    out += &steal_time(measurement);
    out += &delivered(measurement);
    out += &failures(&measurement.record);
    out + &verdict(&measurement.invalid_reasons)
}

fn pace(settings: &Settings) -> String {
    let seconds = settings.lasts.as_secs_f64();
    match settings.pace {
        Pace::Open { per_second, spacing } => {
            let spacing = match spacing {
                Spacing::Constant => "evenly spaced",
                Spacing::Poisson => "at random times",
            };
            format!("{} operations/s, {spacing}, for {seconds} s", number(per_second))
        }
        Pace::Closed { clients: 1 } => {
            format!("One client that waits for each answer, {seconds} s")
        }
        Pace::Closed { clients } => {
            format!("{clients} clients that each wait for their answer, {seconds} s")
        }
    }
}

/// Returns the heading of a table of [`row`]s.
pub(crate) fn heading() -> String {
    let mut out = format!("  {:<NAME_WIDTH$}", "latency, ms");
    let names = PERCENTILES.iter().map(|(name, _)| *name).chain(["max"]);
    names.for_each(|name| write!(out, "{name:>CELL_WIDTH$}").expect("writing cannot fail"));
    out + "\n"
}

fn table(settings: &Settings, record: &Record) -> String {
    let mut out = heading();
    if let Pace::Open { .. } = settings.pace {
        out += &row("from the intended time", &record.from_due);
    }
    out += &row("from sending", &record.from_sending);
    if record.kinds.len() > 1 {
        record
            .kinds
            .iter()
            .for_each(|(kind, times)| out += &row(&format!("- {}", kind.name()), times));
    }
    out + &row("the generator's own lag", &record.lag)
}

pub(crate) fn row(name: &str, times: &Times) -> String {
    let cells = PERCENTILES.iter().map(|(_, share)| times.at(*share)).chain([times.max()]);
    let cells = cells.map(|time| format!("{:>CELL_WIDTH$.2}", milliseconds(time)));
    format!("  {name:<NAME_WIDTH$}{}\n", cells.collect::<String>())
}

pub(crate) fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn produced(report: &Report) -> String {
    let Some(load) = &report.target.kafka else { return String::new() };
    let batches = report.measurement.throughput();
    let messages = number(batches * f64::from(load.batch_messages));
    let megabytes = number(batches * load.batch_bytes() as f64 / 1e6);
    format!("  produced {messages} messages/s, with {megabytes} MB/s of values\n")
}

fn usage(measurement: &Measurement) -> String {
    let Some(total) = measurement.cpu_micros() else { return String::new() };
    let answered = measurement.record.answered as f64;
    let member = |usage: &crate::Usage| {
        format!("{} {:.0}", usage.member, usage.cpu.as_secs_f64() * 1e6 / answered)
    };
    let memory = |usage: &crate::Usage| format!("{} {}", usage.member, usage.memory_bytes >> 20);
    let each = |say: &dyn Fn(&crate::Usage) -> String| {
        measurement.usage.iter().map(say).collect::<Vec<_>>().join(", ")
    };
    let (members, memory) = (each(&member), each(&memory));
    format!(
        "  processor time for an operation, µs: {total:.0} ({members})\n  memory, MiB: {memory}\n"
    )
}

fn steal_time(measurement: &Measurement) -> String {
    let steal_ms = milliseconds(measurement.steal_time);
    if steal_ms == 0.0 {
        return String::new();
    }
    format!("  the hypervisor withheld {steal_ms:.0} ms of CPU time from this machine\n")
}

fn delivered(measurement: &Measurement) -> String {
    let Some(delivered) = &measurement.delivered else { return String::new() };
    let cpu = measurement.cpu_micros_per_event();
    let cpu = cpu.map_or_else(String::new, |cpu| format!("; processor time for one, µs: {cpu:.2}"));
    let per_second = number(delivered.per_second());
    if delivered.latency.is_some() {
        return format!("  consumed {per_second} messages/s\n");
    }
    format!("  {} watchers were told of {per_second} events/s{cpu}\n", delivered.watchers)
}

fn failures(record: &Record) -> String {
    let mut out = String::new();
    if record.late > 0 {
        out += &format!("  {} sent more than 1 ms late\n", number(record.late as f64));
    }
    if record.dropped > 0 {
        let dropped = number(record.dropped as f64);
        out += &format!("  {dropped} never sent: too many were in flight\n");
    }
    for (text, count) in &record.failures {
        out += &format!("  {} failed: {text}\n", number(*count as f64));
    }
    if record.failed() > 0 {
        out += "  Operations without an answer count with the time limit as their latency.\n";
    }
    out
}

fn verdict(invalid_reasons: &[InvalidReason]) -> String {
    invalid_reasons.iter().map(|reason| format!("  INVALID: {reason}.\n")).collect()
}

/// Formats a number with thousands separators (12,345). Small numbers have one decimal.
#[must_use]
pub fn number(value: f64) -> String {
    if value < 10.0 && value.fract() != 0.0 {
        return format!("{value:.1}");
    }
    let digits = format!("{value:.0}");
    let groups: Vec<&str> = digits
        .as_bytes()
        .rchunks(3)
        .rev()
        .map(|group| std::str::from_utf8(group).expect("digits are text"))
        .collect();
    groups.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped() {
        let written = [0.0, 1.5, 999.0, 1_000.0, 1_234_567.8].map(number);
        assert_eq!(written, ["0", "1.5", "999", "1,000", "1,234,568"]);
    }
}

//! Formats a run as one JSON object, with everything that influences it. `docs/guides/bench.md` describes
//! the fields.

use super::{PERCENTILES, Report};
use crate::record::{InvalidReason, Measurement, Times};
use crate::{Machine, Pace, Settings, Target};
use serde_json::{Map, Value, json};
use std::time::Duration;
use synod_workload::{Kind, Sizes, Spacing};

/// The version of the format. It is incremented when a field is removed or changes its meaning.
pub(crate) const FORMAT: u32 = 1;

/// Returns the object, one line of a results file.
#[must_use]
pub fn json(report: &Report) -> Value {
    json!({
        "format": FORMAT,
        "at": report.at,
        "generator": concat!("synod ", env!("CARGO_PKG_VERSION")),
        "machine": machine(&report.machine),
        "target": target(&report.target),
        "workload": workload(report),
        "settings": settings(&report.settings),
        "valid": report.measurement.invalid_reasons.is_empty(),
        "doubts": report.measurement.invalid_reasons.iter().map(InvalidReason::to_string).collect::<Vec<_>>(),
        "result": result(&report.measurement),
    })
}

fn machine(machine: &Machine) -> Value {
    json!({
        "processor": machine.processor,
        "cores": machine.cores,
        "memory_kb": machine.memory_kb,
        "kernel": machine.kernel,
        "load": machine.load,
    })
}

pub(super) fn target(target: &Target) -> Value {
    json!({
        "endpoints": target.endpoints,
        "version": target.version,
        "consensus": target.consensus,
        "members": target.members.iter().map(|member| &member.name).collect::<Vec<_>>(),
        "topic": target.kafka.as_ref().map(|load| json!({
            "name": load.topic,
            "partitions": load.partitions,
            "message_bytes": load.message_bytes,
            "batch_messages": load.batch_messages,
            "compression": load.codec.name(),
        })),
    })
}

fn workload(report: &Report) -> Value {
    let workload = &report.settings.workload;
    let (min, max) = match workload.value_bytes {
        Sizes::Fixed(bytes) => (bytes, bytes),
        Sizes::Range(range) => (range.min, range.max),
    };
    let mix = workload.mix.iter().map(|(kind, weight)| (kind.name().to_owned(), json!(weight)));
    json!({
        "name": report.workload,
        "keys": workload.keys,
        "key_bytes": workload.key_bytes,
        "value_bytes": { "min": min, "max": max },
        "distribution": format!("{:?}", workload.distribution).to_lowercase(),
        "zipfian_exponent": workload.zipfian_exponent,
        "scan_keys_max": workload.scan_keys_max,
        "transaction_keys": workload.transaction_keys,
        "watchers": workload.watchers,
        "mix": mix.collect::<Map<_, _>>(),
    })
}

fn settings(settings: &Settings) -> Value {
    let pace = match settings.pace {
        Pace::Closed { clients } => json!({ "loop": "closed", "clients": clients }),
        Pace::Open { per_second, spacing } => json!({
            "loop": "open",
            "per_second": per_second,
            "spacing": if spacing == Spacing::Poisson { "poisson" } else { "constant" },
        }),
    };
    json!({
        "pace": pace,
        "seconds": settings.lasts.as_secs_f64(),
        "seed": settings.seed,
        "time_limit_seconds": settings.time_limit.as_secs_f64(),
    })
}

fn result(measurement: &Measurement) -> Value {
    let (record, delivered) = (&measurement.record, measurement.delivered.as_ref());
    let kind = |(kind, kind_times): (&Kind, &Times)| (kind.name().to_owned(), times(kind_times));
    let usage = measurement.usage.iter().map(|usage| {
        json!({
            "member": usage.member,
            "pid": usage.pid,
            "cpu_micros": micros(usage.cpu),
            "memory_bytes": usage.memory_bytes,
        })
    });
    json!({
        "per_second": measurement.throughput(),
        "answered": record.answered,
        "failures": record.failures,
        "late": record.late,
        "dropped": record.dropped,
        "from_intended_time_micros": times(&record.from_due),
        "from_sending_micros": times(&record.from_sending),
        "generator_lag_micros": times(&record.lag),
        "generator_busy": measurement.busy,
        "kinds_micros": record.kinds.iter().map(kind).collect::<Map<_, _>>(),
        "cpu_micros_per_operation": measurement.cpu_micros(),
        "events": delivered.map(|delivered| delivered.events),
        "events_per_second": delivered.map(|delivered| delivered.per_second()),
        "end_to_end_micros": delivered.and_then(|delivered| delivered.latency.as_ref()).map(times),
        "cpu_micros_per_event": measurement.cpu_micros_per_event(),
        "stolen_micros": micros(measurement.steal_time),
        "members": usage.collect::<Vec<_>>(),
    })
}

pub(crate) fn times(times: &Times) -> Value {
    let percentiles = PERCENTILES.iter().map(|(name, share)| (*name, micros(times.at(*share))));
    let pairs = percentiles.chain([("max", micros(times.max())), ("count", times.count())]);
    pairs.map(|(name, value)| (name.to_owned(), json!(value))).collect::<Map<_, _>>().into()
}

pub(crate) fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

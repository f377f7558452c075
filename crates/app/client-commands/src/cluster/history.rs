//! `synod cluster history`.

use super::monitoring::{ask, client};
use crate::doctor::{finding_object, parse_history};
use clap::Args;
use indicatif::HumanBytes;
use serde_json::{Value, json};
use synod_api::synod::monitoring::v1::{HistoryRequest, PastFinding, ProtocolSample, Sample};
use synod_cli::connection::Cluster as Endpoints;
use synod_cli::output::{Report, table};
use synod_cli::problem::Problem;
use synod_cli::text::{readable, time};

/// Notes for the help.
pub(super) const HELP: &str = "\
Needs the role root, and no majority. The members keep these records on their disks, so they survive
restarts. A line of figures covers five minutes: the requests of all protocols, the p99 of the worst
10 s, and the member with the least free space and with the most memory. JSON has each protocol.";

const FIGURE_COLUMNS: [&str; 6] =
    ["time", "requests/s", "failures", "p99 ms", "disk free", "memory"];
const FINDING_COLUMNS: [&str; 4] = ["began", "ended", "kind", "finding"];

/// `synod cluster history`.
#[derive(Args, Clone, Debug)]
pub struct History {
    /// The period before now: at most 7d
    #[arg(long, default_value = "24h", value_parser = parse_history, value_name = "DURATION")]
    since: u32,
}

impl History {
    pub(super) async fn run(self, endpoints: &Endpoints) -> Result<Report, Problem> {
        let request = HistoryRequest { seconds: self.since };
        let history =
            ask(endpoints, |channel| async move { client(channel).history(request).await }).await?;
        if !history.silent.is_empty() {
            let names = readable(history.silent.join(", ").as_bytes());
            eprintln!("WARNING: what only these members have recorded is missing: {names}");
        }
        let figures: Vec<_> =
            history.samples.iter().map(|it| figure_row(it, history.step_seconds)).collect();
        let findings: Vec<_> = history.findings.iter().map(finding_row).collect();
        let plain =
            format!("{}\n{}", table(&FIGURE_COLUMNS, &figures), table(&FINDING_COLUMNS, &findings));
        Ok(Report {
            plain: plain.into_bytes(),
            columns: FINDING_COLUMNS.to_vec(),
            rows: findings,
            json: json!({
                "step_seconds": history.step_seconds,
                "samples": history.samples.iter().map(sample_object).collect::<Value>(),
                "findings": history.findings.iter().map(past_object).collect::<Value>(),
                "silent": history.silent,
            }),
            ..Report::default()
        })
    }
}

fn figure_row(sample: &Sample, step_seconds: u32) -> Vec<String> {
    let protocols = || sample.protocols.iter();
    let requests: u64 = protocols().map(|it| it.requests).sum();
    let p99_microseconds = protocols().map(|it| it.p99_microseconds).max().unwrap_or(0);
    vec![
        time(sample.time_seconds.saturating_mul(1000)),
        format!("{:.1}", requests as f64 / f64::from(step_seconds)),
        protocols().map(|it| it.failures).sum::<u64>().to_string(),
        format!("{:.2}", p99_microseconds as f64 / 1e3),
        HumanBytes(sample.disk_free_bytes).to_string(),
        HumanBytes(sample.memory_bytes).to_string(),
    ]
}

fn end(past: &PastFinding) -> Option<String> {
    (past.ended_milliseconds > 0).then(|| time(past.ended_milliseconds))
}

fn finding_row(past: &PastFinding) -> Vec<String> {
    let finding = past.finding.clone().unwrap_or_default();
    let [kind, text] = [finding.kind, finding.text].map(|it| readable(it.as_bytes()));
    vec![time(past.began_milliseconds), end(past).unwrap_or_else(|| "-".to_owned()), kind, text]
}

fn sample_object(sample: &Sample) -> Value {
    let protocol = |it: &ProtocolSample| {
        json!({
            "protocol": it.protocol, "requests": it.requests, "failures": it.failures,
            "p99_microseconds": it.p99_microseconds,
        })
    };
    json!({
        "time": time(sample.time_seconds.saturating_mul(1000)),
        "protocols": sample.protocols.iter().map(protocol).collect::<Value>(),
        "disk_free_bytes": sample.disk_free_bytes,
        "memory_bytes": sample.memory_bytes,
    })
}

fn past_object(past: &PastFinding) -> Value {
    let mut object = finding_object(&past.finding.clone().unwrap_or_default());
    object.insert("began".to_owned(), json!(time(past.began_milliseconds)));
    object.insert("ended".to_owned(), json!(end(past)));
    object.into()
}

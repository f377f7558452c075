//! The figures and the lasting findings that the members have recorded.

use super::overview::tone;
use super::traffic::STYLES;
use crate::limits::PAGE_ROWS_MAX;
use crate::plot::Plot;
use crate::problem::Problem;
use crate::text;
use crate::view::{Cell, Page, Section};
use crate::visitor::{Visitor, answer};
use std::collections::{BTreeMap, BTreeSet};
use synod_api::synod::monitoring::v1::monitoring_client::MonitoringClient;
use synod_api::synod::monitoring::v1::{
    HistoryRequest, HistoryResponse, PastFinding, ProtocolSample, Sample,
};

pub(crate) async fn show(visitor: Visitor) -> Result<Page, Problem> {
    let request = HistoryRequest::default();
    let history = answer(MonitoringClient::new(visitor.channel()).history(request)).await?;
    let command = visitor.command(&["cluster", "history", "--since=7d"], Vec::new());
    let findings = Section::new("findings", "Findings that lasted").without(&history.silent).list(
        &["Finding", "Began", "Ended", "Client", "Object"],
        history.findings.iter().rev().take(PAGE_ROWS_MAX).map(row),
        "There was none.",
    );
    let figures = figures(Section::new("figures", "Figures"), &history);
    let page = Page::new("history", "Last seven days").with(findings.command(command.clone()));
    Ok(page.with(figures.command(command)).refreshed_every(60))
}

fn row(past: &PastFinding) -> Vec<Cell> {
    let finding = past.finding.clone().unwrap_or_default();
    let end = match past.ended_milliseconds {
        0 => Cell::plain("not yet").tone(tone(&finding)),
        ended => Cell::time(ended),
    };
    vec![
        Cell::sentence(&finding.text),
        Cell::time(past.began_milliseconds),
        end,
        Cell::data(&finding.client),
        Cell::data(&finding.object),
    ]
}

fn figures(section: Section, history: &HistoryResponse) -> Section {
    let [oldest, .., newest] = history.samples.as_slice() else {
        return section.note("The plots appear here after ten minutes.");
    };
    let step = u64::from(history.step_seconds).max(1);
    // A clock that was wrong must not make the plot endless.
    let last = newest.time_seconds;
    let first = oldest.time_seconds.max(last.saturating_sub(7 * 86_400));
    let by_time: BTreeMap<_, _> = history.samples.iter().map(|it| (it.time_seconds, it)).collect();
    let values = |value: &dyn Fn(&Sample) -> Option<f64>| -> Vec<_> {
        (first..=last).step_by(step as usize).map(|time| value(by_time.get(&time)?)).collect()
    };
    let names: BTreeSet<_> =
        history.samples.iter().flat_map(|it| &it.protocols).map(|it| &it.protocol).collect();
    let of_protocols = |title, value: &dyn Fn(Option<&ProtocolSample>) -> Option<f64>, label| {
        let series = names.iter().map(|&name| {
            let style = STYLES.iter().position(|it| it == name).unwrap_or(STYLES.len());
            let values =
                values(&|sample| value(sample.protocols.iter().find(|it| it.protocol == *name)));
            (name.clone(), style, values)
        });
        Plot::new(title, (first, last), series.collect(), label)
    };
    let of_machines = |title, bytes: fn(&Sample) -> u64| {
        let series =
            (String::new(), 0, values(&|sample| Some(bytes(sample) as f64 / f64::from(1 << 20))));
        Plot::new(title, (first, last), vec![series], text::rate)
    };
    let per_second = |count: Option<u64>| Some(count.unwrap_or(0) as f64 / step as f64);
    section
        .plot(of_protocols(
            "Requests per second",
            &|it| per_second(it.map(|it| it.requests)),
            text::rate,
        ))
        .plot(of_protocols(
            "Failures per second",
            &|it| per_second(it.map(|it| it.failures)),
            text::rate,
        ))
        .plot(of_protocols(
            "Latency, worst p99",
            &|it| it.map(|it| it.p99_microseconds as f64),
            |it| text::latency(it as u64),
        ))
        .plot(of_machines("Least free disk space, MiB", |it| it.disk_free_bytes))
        .plot(of_machines("Most memory, MiB", |it| it.memory_bytes))
}

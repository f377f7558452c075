//! The findings of `synod doctor`. While the page is open, the members measure one period after the other.

use super::overview::{command, tone};
use crate::limits::PAGE_ROWS_MAX;
use crate::problem::Problem;
use crate::query::Link;
use crate::view::{Cell, Page, Section};
use crate::visitor::{Visitor, answer};
use synod_api::synod::monitoring::v1::monitoring_client::MonitoringClient;
use synod_api::synod::monitoring::v1::{DiagnoseRequest, Finding};

pub(super) const COLUMNS: &[&str] =
    &["Finding", "Member", "Client", "Object", "Key", "Evidence", "What to do", "Command"];

pub(crate) async fn show(visitor: Visitor) -> Result<Page, Problem> {
    let is_hour = visitor.query.text("since") == "1h";
    let (past_seconds, words) =
        if is_hour { (3_600, &["doctor", "--since=1h"][..]) } else { (0, &["doctor"][..]) };
    let request = DiagnoseRequest { seconds: 0, latest: true, past_seconds };
    let diagnosis = answer(MonitoringClient::new(visitor.channel()).diagnose(request)).await?;
    let rows = |is_advice: bool| {
        let findings = diagnosis.findings.iter().filter(|it| it.is_advice == is_advice);
        Vec::from_iter(findings.take(PAGE_ROWS_MAX).map(|it| row(&visitor, it)))
    };
    let section = Section::new("doctor", "").command(visitor.command(words, Vec::new()));
    let section = if diagnosis.time_milliseconds == 0 {
        section.note("The members measure for ten seconds. The findings then appear here.")
    } else {
        let section = section
            .fact("Observed until", Cell::time(diagnosis.time_milliseconds))
            .fact("Observed members", Cell::names(&diagnosis.observed))
            .list(COLUMNS, rows(false), "No findings.");
        match diagnosis.unobserved.as_slice() {
            [] => section,
            names => section.fact("Not observed (down or busy)", Cell::names(names)),
        }
    };
    // Without advice the section is empty, so that an open page has a place for it.
    let advice = match rows(true) {
        rows if rows.is_empty() => Section::new("advice", ""),
        rows => Section::new("advice", "Advice")
            .note("These are precautions. Nothing is wrong because of them yet.")
            .list(COLUMNS, rows, ""),
    };
    let choices = vec![
        (Link::to("doctor"), "Now", !is_hour),
        (Link::to("doctor").with("since", "1h"), "The last hour", is_hour),
    ];
    Ok(Page { choices, ..Page::new("doctor", "Doctor") }
        .with(section)
        .with(advice)
        .refreshed_every(2))
}

pub(super) fn row(visitor: &Visitor, finding: &Finding) -> Vec<Cell> {
    let key = match finding.key.as_deref() {
        None => Cell::default(),
        Some([]) => Cell::plain("(all keys)"),
        Some(key) => Cell::data(key),
    };
    vec![
        Cell::sentence(&finding.text).tone(tone(finding)),
        Cell::data(&finding.member),
        Cell::data(&finding.client),
        Cell::data(&finding.object),
        key,
        Cell::sentence(&finding.evidence),
        Cell::sentence(&finding.remedy),
        command(visitor, finding).map(Cell::command).unwrap_or_default(),
    ]
}

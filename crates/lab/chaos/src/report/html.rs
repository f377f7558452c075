//! The report as a self-contained page, with the plot.

use super::Report;
use super::plot::plot;
use super::text::{
    FAULT_COLUMNS_EXPLAINED, NODES_TITLE, Table, fault_table, node_table, title, verdict,
};

const STYLE: &str = "\
:root{color-scheme:light dark;--write:#1f6fb2;--read:#2a9d6f;--failed:#d9730d;--bad:#c0392b}\
@media(prefers-color-scheme:dark){:root{--write:#6cb2f0;--read:#5fd0a0;--failed:#f0a35e;--bad:#f07868}}\
body{font:15px/1.5 system-ui,sans-serif;max-width:1100px;margin:2em auto;padding:0 1em}\
.wide{overflow-x:auto}table{border-collapse:collapse}\
th,td{text-align:left;padding:.2em 1.5em .2em 0;border-bottom:1px solid #8884;white-space:nowrap}\
.verdict{white-space:pre-wrap;border-left:4px solid var(--read);padding-left:1em}\
.violated{border-color:var(--bad)}svg text{font-size:12px;fill:currentColor}\
.grid{stroke:currentColor;opacity:.15}.fault{fill:currentColor;opacity:.09}\
.write,.read,.failed{stroke-width:3;stroke-linecap:round}.write{stroke:var(--write)}\
.read{stroke:var(--read)}.failed{stroke:var(--failed)}.outage{stroke:var(--bad);stroke-width:6}";

/// Returns the page.
#[must_use]
pub fn html(report: &Report) -> String {
    let impacts = report.impacts();
    let has_load = !report.history.operations.is_empty();
    let has_failed = !report.violations.is_empty() || report.command.iter().any(|it| it.1 != 0);
    let mut body = format!(
        "<p>{}</p>\n<p class=\"verdict{}\">{}</p>\n",
        escape(&title(report)),
        if has_failed { " violated" } else { "" },
        escape(&verdict(report).join("\n"))
    );
    if has_load {
        let plot = plot(report, &impacts);
        body += &format!("<h2>Latency of each request</h2>\n<div class=\"wide\">{plot}</div>\n");
    }
    if !report.faults.is_empty() {
        body += &format!("<h2>Faults</h2>\n{}\n", table(&fault_table(report, &impacts)));
    }
    if has_load {
        let (explained, nodes) = (FAULT_COLUMNS_EXPLAINED, table(&node_table(report)));
        body += &format!(
            "<p>{}</p>\n<h2>{NODES_TITLE}</h2>\n{nodes}\n",
            explained.replace('\n', "<br>")
        );
    }
    format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>synod chaos</title>\n\
         <style>{STYLE}</style>\n<h1>synod chaos</h1>\n{body}</html>\n"
    )
}

fn table(rows: &Table) -> String {
    let row = |(index, cells): (usize, &Vec<String>)| {
        let tag = if index == 0 { "th" } else { "td" };
        let cells = cells.iter().map(|cell| format!("<{tag}>{}</{tag}>", escape(cell)));
        format!("<tr>{}</tr>", cells.collect::<String>())
    };
    let rows: String = rows.iter().enumerate().map(row).collect();
    format!("<div class=\"wide\"><table>{rows}</table></div>")
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

//! Prints jobs. Descriptions, errors and counters come from users, so all but JSON escape them.

use super::waiting;
use serde_json::{Map, Value, json};
use std::io::{Write, stderr};
use synod_cli::output::{Format, Report};
use synod_cli::text::{readable, time};
use synod_compute::wire::job::Kind;
use synod_compute::wire::{Job, MapReduceDone};

const COLUMNS: [&str; 7] = ["id", "state", "kind", "user", "submitted", "seconds", "description"];

/// The characters of a description that a table shows, so that a row fits on a wide terminal.
const TABLE_DESCRIPTION_CHARACTERS_MAX: usize = 60;

pub(super) fn of_list(jobs: &[Job]) -> Report {
    let mut rows: Vec<Vec<String>> = jobs.iter().map(|job| row(job).into()).collect();
    let plain = lines(&rows);
    for description in rows.iter_mut().filter_map(|row| row.last_mut()) {
        if let Some((end, _)) = description.char_indices().nth(TABLE_DESCRIPTION_CHARACTERS_MAX) {
            description.replace_range(end.., "...");
        }
    }
    let json = jobs.iter().map(summary).collect();
    Report { plain, columns: COLUMNS.into(), rows, json, ..Report::default() }
}

/// Everything that is known of a job, in lines of a name and a value.
pub(super) fn of_job(job: &Job) -> Report {
    let mut fields: Vec<(&str, String)> = COLUMNS.into_iter().zip(row(job)).collect();
    fields.push(("attempt", job.attempt.to_string()));
    fields.extend(job.progress.as_ref().map(|progress| ("progress", waiting::text(progress))));
    fields.extend(totals(job).into_iter().map(|(name, total)| (name, total.to_string())));
    let counters = job.done.iter().flat_map(|done| &done.counters);
    fields.extend(counters.map(|counter| {
        ("counter", escaped(&format!("{}: {}={}", counter.group, counter.name, counter.value)))
    }));
    fields.extend(job.notices.iter().map(|notice| ("notice", escaped(notice))));
    let reasons = [("cancelled_by", &job.cancelled_by), ("error", &job.error_message)];
    let reasons = reasons.into_iter().filter(|(_, text)| !text.is_empty());
    fields.extend(reasons.map(|(name, text)| (name, escaped(text))));
    let rows: Vec<_> = fields.into_iter().map(|(name, value)| vec![name.into(), value]).collect();
    let columns = vec!["field", "value"];
    Report { plain: lines(&rows), columns, rows, json: json(job), ..Report::default() }
}

/// The state in which a job has ended.
pub(super) fn of_end(job: &Job) -> Report {
    let rows = vec![vec![job.id.clone(), state(job)]];
    let columns = vec!["id", "state"];
    Report { plain: lines(&rows), columns, rows, json: json(job), ..Report::default() }
}

/// The totals of a job that has succeeded. Its counters are in the JSON, or go to stderr now.
pub(crate) fn of_result(job: &Job, format: Format) -> Report {
    if format != Format::Json {
        let counters = job.done.as_ref().map(counter_lines).unwrap_or_default();
        // A closed stderr must not fail a job that has succeeded.
        let _ = stderr().write_all(counters.as_bytes());
    }
    let (columns, cells): (_, Vec<_>) =
        totals(job).into_iter().map(|(name, total)| (name, total.to_string())).unzip();
    let rows = if cells.is_empty() { vec![] } else { vec![cells] };
    Report { plain: lines(&rows), columns, rows, json: result(job), ..Report::default() }
}

pub(super) fn json(job: &Job) -> Value {
    let text = |text: &String| (!text.is_empty()).then(|| text.clone());
    let mut object = summary(job);
    object["notices"] = job.notices.clone().into();
    object["error"] = text(&job.error_message).into();
    object["cancelled_by"] = text(&job.cancelled_by).into();
    object["result"] = result(job);
    object
}

fn summary(job: &Job) -> Value {
    let progress = job.progress.as_ref().map(|progress| {
        json!({
            "stages": progress.stages,
            "stages_done": progress.stages_done,
            "tasks": progress.partitions,
            "tasks_done": progress.partitions_done,
        })
    });
    json!({
        "id": job.id,
        "state": state(job),
        "kind": kind(job),
        "user": (!job.user.is_empty()).then_some(&job.user),
        "description": job.description,
        "durable": job.durable,
        "attempt": job.attempt,
        "submitted": time(job.submitted_ms),
        "ended": job.has_ended().then(|| time(job.ended_ms)),
        "progress": progress,
    })
}

fn result(job: &Job) -> Value {
    let totals = totals(job).into_iter().map(|(name, total)| (name.to_owned(), total.into()));
    let mut object: Map<String, Value> = totals.collect();
    if let Some(done) = &job.done {
        let mut counters = json!({});
        for counter in &done.counters {
            counters[&counter.group][&counter.name] = counter.value.into();
        }
        object.insert("counters".into(), counters);
    }
    if object.is_empty() { Value::Null } else { object.into() }
}

fn totals(job: &Job) -> Vec<(&'static str, u64)> {
    match &job.done {
        Some(done) => {
            vec![("parts", done.parts.into()), ("records", done.records), ("bytes", done.bytes)]
        }
        None => job.rows.map(|rows| ("rows", rows)).into_iter().collect(),
    }
}

/// Each group, with its counters indented below it.
fn counter_lines(done: &MapReduceDone) -> String {
    let mut text = String::new();
    for group in done.counters.chunk_by(|one, next| one.group == next.group) {
        text += &format!("{}\n", escaped(&group[0].group));
        for counter in group {
            text += &format!("  {}={}\n", escaped(&counter.name), counter.value);
        }
    }
    text
}

fn row(job: &Job) -> [String; COLUMNS.len()] {
    let now = synod_clock::machine_time().as_millis();
    let end_ms = if job.has_ended() { job.ended_ms.into() } else { now };
    let seconds = end_ms.saturating_sub(job.submitted_ms.into()) / 1000;
    let one_line = job.description.split_whitespace().collect::<Vec<_>>().join(" ");
    [
        job.id.clone(),
        state(job),
        kind(job).into(),
        escaped(&job.user),
        time(job.submitted_ms),
        seconds.to_string(),
        escaped(&one_line),
    ]
}

fn state(job: &Job) -> String {
    job.state().as_str_name().to_lowercase()
}

fn kind(job: &Job) -> &'static str {
    match job.kind() {
        Kind::Query => "query",
        Kind::Copy => "copy",
        Kind::MapReduce => "mapreduce",
    }
}

fn escaped(text: &str) -> String {
    readable(text.as_bytes())
}

fn lines(rows: &[Vec<String>]) -> Vec<u8> {
    rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes()
}

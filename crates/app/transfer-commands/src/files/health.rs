//! `synod files status`, `check` and `lost`, and what `synod status` says of files.

use super::remote::{Client, Remote};
use indicatif::HumanBytes;
use serde_json::{Value, json};
use synod_api::synod::files::v1::store::Condition;
use synod_api::synod::files::v1::{self as pb, Store};
use synod_cli::output::{Format, Report, table};
use synod_cli::problem::Problem;
use synod_cli::text::readable;
use synod_contract::files::REPORTED_NAMES_MAX;

/// Notes for the help of `synod files status`.
pub(super) const STATUS_HELP: &str = "\
Each member reports what it found when it last compared its chunks with the objects. Members fetch
missing copies and replace damaged ones by themselves. `misplaced` copies are on their way to other
members. A member accepts no chunks while its free space is below its reserve.

Exit code 1: the last line names a problem.";

/// Notes for the help of `synod files check`.
pub(super) const CHECK_HELP: &str = "\
This takes as long as the data is large, whatever --timeout is. Clients can go on meanwhile.

Exit code 1: a member did not take part, or something is still broken, missing, damaged or lost.
Misplaced and uncommitted chunks are no fault: they belong to running moves and uploads.";

/// Notes for the help of `synod files lost`.
pub(super) const LOST_HELP: &str = "\
Exit code 1: objects are lost, or the list may be incomplete. The standard error then says why.";

const RESTORE_PENDING: &str = "a restore is pending, so files are missing and new backups are incomplete: run \
    `synod backup restore DIRECTORY --files --backup NAME` to its end, or `synod files abandon-restore`";

const COLUMNS: [&str; 11] = [
    "member",
    "condition",
    "chunks",
    "size",
    "free",
    "reserve",
    "missing",
    "damaged",
    "lost",
    "misplaced",
    "uncommitted",
];

/// What can be wrong with a store, and the sentence for the members that it is true of.
type Finding = (fn(&Store) -> bool, &'static str);

/// What keeps an object from having all its copies, the worst first.
const FAULTS: [Finding; 5] = [LOST, SILENT, UNREACHABLE, MISSING, COMPARING];

const LOST: Finding = (
    |store| store.lost > 0,
    "{} found chunks without an intact copy: restore what `synod files lost` lists from a backup",
);

const SILENT: Finding = (
    |store| store.condition() == Condition::Silent,
    "no response from {}: start it, or replace it with `synod member replace`; without a majority, see `synod recover`",
);

const UNREACHABLE: Finding = (
    |store| store.condition() == Condition::Unreachable,
    "no disk for files works on {}: see `synod disk list`, and the log",
);

const MISSING: Finding = (
    |store| store.missing + store.damaged > store.lost,
    "copies are missing or damaged on {}: repair is automatic; if the numbers stay, see the log",
);

const COMPARING: Finding =
    (|store| store.is_comparing, "not all chunks are examined yet on {}: look again later");

const FULL: Finding = (
    |store| store.condition() == Condition::Full,
    "no space is left above the reserve on {}: delete files, or add disks or members",
);

pub(super) async fn status(remote: Remote<'_>, format: Format) -> Result<Report, Problem> {
    let call = async |mut client: Client| client.status(pb::StatusRequest {}).await;
    Ok(status_report(&remote.long_call(call).await?, format))
}

pub(super) async fn check(
    remote: Remote<'_>,
    verify: bool,
    format: Format,
) -> Result<Report, Problem> {
    let call = async |mut client: Client| client.check(pb::CheckRequest { verify }).await;
    Ok(check_report(&remote.long_call(call).await?, format))
}

pub(super) async fn lost(remote: Remote<'_>) -> Result<Report, Problem> {
    let call = async |mut client: Client| client.lost(pb::LostRequest {}).await;
    let lost = remote.long_call(call).await?;
    let (names, doubts) = (names(&lost.names), doubts(&lost));
    doubts.iter().for_each(|doubt| eprintln!("WARNING: the list may be incomplete: {doubt}"));
    Ok(Report {
        plain: lines("", &names).into_bytes(),
        columns: vec!["name"],
        rows: names.iter().map(|name| vec![readable(name.as_bytes())]).collect(),
        negative: !names.is_empty() || !doubts.is_empty(),
        json: json!({ "lost": names, "complete": doubts.is_empty(), "warnings": doubts }),
        exit_code: None,
    })
}

/// Why more objects may be lost than are listed.
fn doubts(lost: &pb::LostResponse) -> Vec<String> {
    let mut doubts = findings(&lost.stores, [&SILENT, &UNREACHABLE, &COMPARING]);
    doubts.extend(truncation(&lost.names));
    doubts
}

fn truncation(lost: &[pb::Name]) -> Option<String> {
    (lost.len() >= REPORTED_NAMES_MAX)
        .then(|| format!("only the first {REPORTED_NAMES_MAX} lost objects are named"))
}

/// The warnings of `synod status` for one endpoint.
pub fn warnings(endpoint: &str, health: &pb::HealthResponse) -> Vec<String> {
    let pb::HealthResponse { missing, damaged, lost, is_restore_pending, .. } = *health;
    let store = Store { name: endpoint.to_owned(), missing, damaged, lost, ..Store::default() };
    let mut warnings = findings(&[store], [&LOST, &MISSING]);
    warnings.extend(is_restore_pending.then(|| RESTORE_PENDING.to_owned()));
    warnings.iter().map(|warning| format!("files: {warning}")).collect()
}

fn status_report(status: &pb::StatusResponse, format: Format) -> Report {
    let pb::StatusResponse { stores, buckets, objects, uploads, deleted, backups, .. } = status;
    let mut problems = findings(stores, FAULTS.iter().chain([&FULL]));
    problems.extend(status.is_restore_pending.then(|| RESTORE_PENDING.to_owned()));
    let is_settled = stores.iter().all(|store| store.unexamined == 0 && !store.is_comparing);
    let good = if is_settled {
        "every object has all its copies"
    } else {
        "every object has all its copies; those of the latest writes are not examined yet"
    };
    let counts = format!(
        "buckets: {buckets}, objects: {objects}, unfinished uploads: {uploads}, \
         deleted and not yet freed: {deleted}, running backups: {backups}\n"
    );
    let json = json!({
        "healthy": problems.is_empty(), "settled": is_settled, "buckets": buckets, "objects": objects,
        "uploads": uploads, "deleted": deleted, "backups": backups, "restore_pending": status.is_restore_pending,
    });
    report(&counts, stores, (&problems, good), json, format)
}

fn check_report(check: &pb::CheckResponse, format: Format) -> Report {
    let pb::CheckResponse { stores, objects, bytes, broken, orphans, .. } = check;
    let (broken_names, lost_names) = (names(&check.broken_names), names(&check.lost_names));
    let of_records = [
        (
            *broken > 0,
            "the records of objects are broken: restore them from a backup, and report this bug",
        ),
        (*orphans > 0, "bytes belong to no object, and only take space: report this bug"),
        (!lost_names.is_empty(), "objects are lost"),
        (check.is_restore_pending, RESTORE_PENDING),
    ];
    let of_records =
        of_records.into_iter().filter(|(is_so, _)| *is_so).map(|(_, it)| it.to_owned());
    let problems: Vec<String> =
        of_records.chain(truncation(&check.lost_names)).chain(findings(stores, &FAULTS)).collect();
    let counts = format!(
        "objects: {objects}, size: {}, broken: {broken}, orphans: {orphans}\n{}{}",
        HumanBytes(*bytes),
        lines("broken: ", &broken_names),
        lines("lost: ", &lost_names),
    );
    let json = json!({
        "clean": problems.is_empty(), "objects": objects, "bytes": bytes, "broken": broken,
        "broken_names": broken_names, "orphans": orphans, "lost_names": lost_names,
    });
    report(&counts, stores, (&problems, "clean: every object has all its copies"), json, format)
}

/// The counts, the members, and a last line with the problems, or with `good` if there are none.
fn report(
    counts: &str,
    stores: &[Store],
    (problems, good): (&[String], &str),
    mut json: Value,
    format: Format,
) -> Report {
    let summary = if problems.is_empty() { good.to_owned() } else { problems.join(". ") };
    let rows: Vec<_> = stores.iter().map(row).collect();
    if format == Format::Table {
        eprintln!("{counts}{summary}");
    }
    json["members"] = stores.iter().map(object).collect();
    json["summary"] = summary.as_str().into();
    Report {
        plain: format!("{counts}\n{}\n{summary}\n", table(&COLUMNS, &rows)).into_bytes(),
        columns: COLUMNS.to_vec(),
        rows,
        json,
        negative: !problems.is_empty(),
        exit_code: None,
    }
}

fn findings<'a>(stores: &[Store], all: impl IntoIterator<Item = &'a Finding>) -> Vec<String> {
    let sentence = |(is_so, text): &Finding| {
        let members = stores.iter().filter(|store| is_so(store));
        let members: Vec<_> = members.map(|store| readable(store.name.as_bytes())).collect();
        (!members.is_empty()).then(|| text.replace("{}", &members.join(", ")))
    };
    all.into_iter().filter_map(sentence).collect()
}

fn names(names: &[pb::Name]) -> Vec<String> {
    names.iter().map(|name| format!("{}/{}", name.bucket, name.key)).collect()
}

fn lines(before: &str, names: &[String]) -> String {
    names.iter().map(|name| format!("{before}{}\n", readable(name.as_bytes()))).collect()
}

fn condition(store: &Store) -> String {
    store.condition().as_str_name().to_lowercase()
}

fn row(store: &Store) -> Vec<String> {
    let comparing = if store.is_comparing { ", comparing" } else { "" };
    let mut row = vec![readable(store.name.as_bytes()), condition(store) + comparing];
    if store.condition() != Condition::Silent {
        let sizes = [store.bytes, store.free_bytes, store.reserve_bytes];
        let counts = [store.missing, store.damaged, store.lost, store.misplaced, store.uncommitted];
        row.push(store.chunks.to_string());
        row.extend(sizes.map(|bytes| HumanBytes(bytes).to_string()));
        row.extend(counts.map(|count| count.to_string()));
    }
    row.resize(COLUMNS.len(), String::new());
    row
}

fn object(store: &Store) -> Value {
    let (member, name, condition) = (format!("{:x}", store.member), &store.name, condition(store));
    if store.condition() == Condition::Silent {
        return json!({ "member": member, "name": name, "condition": condition });
    }
    json!({
        "member": member, "name": name, "condition": condition, "comparing": store.is_comparing,
        "unexamined": store.unexamined, "chunks": store.chunks, "bytes": store.bytes,
        "free_bytes": store.free_bytes, "total_bytes": store.total_bytes,
        "reserve_bytes": store.reserve_bytes, "missing": store.missing, "damaged": store.damaged,
        "lost": store.lost, "misplaced": store.misplaced, "uncommitted": store.uncommitted,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good() -> Store {
        Store { name: "n1".into(), condition: Condition::Accepts.into(), ..Store::default() }
    }

    /// Whether `status` and `check` fail with this store.
    fn fails(store: Store) -> (bool, bool) {
        let stores = vec![good(), Store { name: "n2".into(), ..store }];
        let status = pb::StatusResponse { stores: stores.clone(), ..Default::default() };
        let status = status_report(&status, Format::Plain);
        let summary = status.json["summary"].as_str().unwrap();
        assert_eq!((summary.contains("n1"), summary.contains("n2")), (false, status.negative));
        let check = pb::CheckResponse { stores, ..Default::default() };
        (status.negative, check_report(&check, Format::Plain).negative)
    }

    #[test]
    fn a_list_of_lost_objects_says_why_it_may_be_incomplete() {
        let doubts = |store, names| {
            let names = vec![pb::Name::default(); names];
            doubts(&pb::LostResponse { header: None, names, stores: vec![store] })
        };
        assert!(doubts(Store { damaged: 1, lost: 1, ..good() }, 1).is_empty());
        assert!(doubts(Store { is_comparing: true, ..good() }, 0)[0].contains("n1"));
        assert!(doubts(good(), REPORTED_NAMES_MAX)[0].contains("only the first"));
    }

    #[test]
    fn an_endpoint_warns_only_of_faults() {
        let good = pb::HealthResponse::default();
        assert!(warnings("n1:2379", &good).is_empty());
        for health in
            [pb::HealthResponse { missing: 1, ..good }, pb::HealthResponse { damaged: 1, ..good }]
        {
            assert!(warnings("n1:2379", &health)[0].contains("missing or damaged on n1:2379"));
        }
    }

    #[test]
    fn only_faults_fail_a_check() {
        let in_condition = |it: Condition| Store { condition: it.into(), ..good() };
        assert_eq!(fails(Store { misplaced: 1, uncommitted: 1, ..good() }), (false, false));
        assert_eq!(fails(in_condition(Condition::Leaving)), (false, false));
        assert_eq!(fails(in_condition(Condition::Full)), (true, false));
        for store in [
            in_condition(Condition::Silent),
            in_condition(Condition::Unreachable),
            Store { missing: 1, ..good() },
            Store { damaged: 1, ..good() },
            Store { damaged: 1, lost: 1, ..good() },
            Store { is_comparing: true, ..good() },
        ] {
            assert_eq!(fails(store.clone()), (true, true), "{store:?}");
        }
        for (broken, orphans) in [(1, 0), (0, 1)] {
            let check = pb::CheckResponse { broken, orphans, ..Default::default() };
            assert!(check_report(&check, Format::Plain).negative);
        }
    }
}

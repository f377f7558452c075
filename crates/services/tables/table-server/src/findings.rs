//! The findings that background work raises, as problems of its member. Each ends by itself unless it is raised again.

use crate::limits::{SKEW_FACTOR, SKEW_FINDING_DURATION, STALL_FINDING_DURATION};
use crate::node::Node;
use synod_access::{FindingKind, MemberProblem};
use synod_table_rules::{Error, Survey, Table};

const TABLE_STALLED: FindingKind = FindingKind::new("table-stalled");
const TABLE_SKEWED: FindingKind = FindingKind::new("table-skewed");

/// Reports that the steps of a table's move or backfill keep failing, lately with `error`.
pub(crate) fn report_stall(node: &Node, table: &str, error: &Error) {
    let cause = match error {
        Error::DiskFull => "a disk is nearly full",
        Error::Fatal(text) => text,
        _ => "one of its groups does not respond",
    };
    let problem = MemberProblem {
        kind: TABLE_STALLED,
        subject: table.to_owned(),
        is_critical: false,
        text: format!("A move or a backfill of the table '{table}' makes no progress: {cause}."),
        remedy: "It continues by itself once the other findings are resolved. `synod table describe` shows the groups.",
    };
    node.environment().problems.raise_for(problem, STALL_FINDING_DURATION);
}

/// Reports a table that has much more in one group than in its others.
pub(crate) fn report_if_skewed(node: &Node, table: &Table, survey: &Survey) {
    if !is_skewed(table, survey, node.shared.group_bytes.get()) {
        return;
    }
    let largest_mib = survey.largest_part(table) >> 20;
    let problem = MemberProblem {
        kind: TABLE_SKEWED,
        subject: table.name.clone(),
        is_critical: false,
        text: format!(
            "The table '{}' has {largest_mib} MiB in one group, over four times as much as in its others.",
            table.name
        ),
        remedy: "The items of one partition key never split. Use a partition key with more values.",
    };
    node.environment().problems.raise_for(problem, SKEW_FINDING_DURATION);
}

fn is_skewed(table: &Table, survey: &Survey, group_bytes: u64) -> bool {
    let is_measured = survey.has_all_shards(table);
    let other_groups = table.groups().len() as u64 - 1;
    if !is_measured || table.is_busy() || other_groups == 0 {
        return false;
    }
    let largest = survey.largest_part(table);
    let average_of_others = (survey.size(table).bytes - largest) / other_groups;
    // Skew does no harm while the largest part is not far above what any group may have.
    largest / SKEW_FACTOR > average_of_others.max(group_bytes)
}

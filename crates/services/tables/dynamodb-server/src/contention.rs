//! Tells `synod doctor` on which items the conditions of writes fail.

use crate::service::Call;
use synod_table_rules::{Error, ItemWrite, Reason};

/// Counts the writes that have a condition. `error` is why they were not made. It costs nothing unless somebody measures.
pub(crate) fn report(call: &Call<'_>, writes: &[ItemWrite], error: Option<&Error>) {
    let usage = call.frontend.metrics.usage();
    if !usage.is_recorded() {
        return;
    }
    let reasons = match error {
        None => &[][..],
        Some(Error::Cancelled(reasons)) => reasons,
        Some(_) => return,
    };
    let conditional = writes.iter().enumerate().filter(|(_, it)| it.change.condition.is_some());
    for (position, write) in conditional {
        let Ok(entry) = call.tables.as_node().entry(&write.table) else { continue };
        let key = write.item.only(|name| entry.table.key.has(name));
        let name = format!("table:{} {}", write.table, serde_json::json!(key));
        let has_failed = matches!(reasons.get(position), Some(Some(Reason::ConditionFailed(_))));
        usage.conditional_write(name.as_bytes(), !has_failed);
    }
}

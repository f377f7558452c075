//! The rights that requests to tables need, and the error for a user who lacks one.

use crate::node::error_of;
use synod_access::{Access, Failure, Refused};
use synod_auth::{Denied, Need, TableUse};
use synod_table_rules::{Action, Entry, Error, ItemKey, ItemWrite};

/// The right to use one table.
#[must_use]
pub fn needs_for(table: &str, used: TableUse) -> [Need; 1] {
    [Need::Table(table.to_owned(), used)]
}

/// The rights to read these items.
#[must_use]
pub fn needs_to_read(keys: &[ItemKey]) -> Vec<Need> {
    keys.iter().flat_map(|(table, _)| needs_for(table, TableUse::Read)).collect()
}

/// The rights to make these writes. A condition shows something of the item, so it needs the right to read.
#[must_use]
pub fn needs_to_write(writes: &[ItemWrite]) -> Vec<Need> {
    let mut needs = Vec::new();
    for ItemWrite { table, change, .. } in writes {
        let is_check = change.action == Action::Check;
        if !is_check {
            needs.push(Need::Table(table.clone(), TableUse::Write));
        }
        if is_check || change.depends_on_item() {
            needs.push(Need::Table(table.clone(), TableUse::Read));
        }
    }
    needs
}

/// The right to create, change or delete a table. Also marks the request for the audit log.
pub(crate) fn needs_to_manage(user: &Access, table: &str) -> [Need; 1] {
    let needs = needs_for(table, TableUse::Manage);
    user.depend_on(needs[0].clone());
    needs
}

/// Refuses the deletion by a user who could then create the table again without its quota.
pub(crate) fn check_deletable(user: &Access, entry: &Entry) -> Result<(), Error> {
    if entry.quota_bytes.is_none() || user.allows(&Need::Root) {
        return Ok(());
    }
    Err(Error::Denied(format!(
        "The table {} has a quota, so only an administrator can delete it: ask one to delete it, or to remove the quota",
        entry.table.name
    )))
}

/// The error of a request that was not authorized. It names the first right that the user lacks.
pub(crate) fn refusal(user: &Access, needs: &[Need], failure: Failure) -> Error {
    // The request has not begun, so it has certainly written nothing.
    if matches!(failure, Failure::Unknown(_)) {
        return Error::Unavailable;
    }
    if matches!(failure, Failure::Refused(Refused::Denied(Denied::NotPermitted)))
        && let Some(Need::Table(table, used)) = needs.iter().find(|need| !user.allows(need))
    {
        let name = user.user().unwrap_or_default();
        let verb = format!("{used:?}").to_lowercase();
        return Error::Denied(format!(
            "The user {name:?} may not {verb} the table {table:.255}: see `synod role grant-permission --table`"
        ));
    }
    error_of(failure)
}

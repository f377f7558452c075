//! Users and roles. An administrator sees all of them, others their own.

use crate::limits::{CONTENT_TIMEOUT, PAGE_ROWS_MAX};
use crate::problem::Problem;
use crate::query::Link;
use crate::view::{Cell, Page, Search, Section};
use crate::visitor::Visitor;
use crate::{shell, text};
use synod_auth::{Accounts, Grant, Permission, ROOT, Resource, UserLimits};
use synod_mvcc::{KeyRange, RangeEnd};
use tokio::time::timeout;

pub(crate) async fn show(visitor: Visitor) -> Result<Page, Problem> {
    // The visitor's rights cannot be asked for while the accounts are being read.
    let read = visitor.access.read_accounts(Accounts::clone);
    let accounts = timeout(CONTENT_TIMEOUT, read).await.map_err(|_| Problem::timeout())??;
    let own = visitor.user().and_then(|name| Some((name, accounts.user(name)?)));
    let (is_root, from) = (visitor.is_root(), visitor.query.text("from"));
    let link = |name: &str| Link::to("users").with("from", name);

    let users = accounts.users().filter(|it| is_root || own.is_some_and(|own| own.0 == it.0));
    let mut users = users.skip_while(|it| it.0 < from.as_str());
    let rows = users.by_ref().take(PAGE_ROWS_MAX).map(|(name, user)| {
        let roles: Vec<String> = accounts.roles_of(user).map(str::to_owned).collect();
        let password = if user.password.is_some() { "yes" } else { "no" };
        let limits = limits_in_words(accounts.limits_of(name).unwrap_or_default());
        vec![Cell::data(name), Cell::names(&roles), Cell::plain(password), Cell::plain(limits)]
    });
    let list = match own.filter(|_| !is_root) {
        Some((name, _)) => visitor.command(&["user", "get"], shell::name(name)),
        None => visitor.command(&["user", "list"], Vec::new()),
    };
    let users = Section::new("users", "Users")
        .note_if(
            !visitor.access.checks_rights(),
            "Authentication is disabled: every client may do everything.",
        )
        .search(Search::new("users", "Users and roles from the name", "from", from.as_bytes()))
        .table(
            &["User", "Roles", "Password", "Limits on each member"],
            rows,
            "There are no such users.",
        )
        .next("Next page", users.next().map(|it| link(it.0)))
        .command(list);

    let is_own = |role: &str| own.is_some_and(|own| accounts.roles_of(own.1).any(|it| it == role));
    let mut roles =
        accounts.roles().filter(|it| is_root || is_own(it.0)).skip_while(|it| it.0 < from.as_str());
    let rows = roles.by_ref().take(PAGE_ROWS_MAX).map(|(name, role)| {
        let mut rights: Vec<String> = role.grants.iter().take(PAGE_ROWS_MAX).map(right).collect();
        rights.extend((role.grants.len() > PAGE_ROWS_MAX).then(|| "and more".to_owned()));
        let rights = if name == ROOT { "everything".to_owned() } else { rights.join("; ") };
        vec![
            Cell::data(name),
            Cell::sentence(&rights),
            Cell::command(visitor.command(&["role", "get"], shell::name(name))),
        ]
    });
    let roles = Section::new("roles", "Roles")
        .table(&["Role", "Rights", "Details"], rows, "There are no such roles.")
        .next("Next page", roles.next().map(|it| link(it.0)));
    let roles =
        if is_root { roles.command(visitor.command(&["role", "list"], Vec::new())) } else { roles };
    Ok(Page::new("users", "Users and roles").with(users).with(roles))
}

fn limits_in_words(limits: UserLimits) -> String {
    let all = [
        (limits.requests_per_second, "requests/s"),
        (limits.bytes_per_second, "bytes/s"),
        (limits.connections, "connections"),
    ];
    let set = all.into_iter().filter(|(limit, _)| *limit > 0);
    let words: Vec<String> = set.map(|(limit, unit)| format!("{limit} {unit}")).collect();
    if words.is_empty() { "none".to_owned() } else { words.join(", ") }
}

fn right(grant: &Grant) -> String {
    let verb = match grant.permission {
        Permission::Read => "read",
        Permission::Write => "write",
        Permission::ReadWrite => "read and write",
        Permission::Manage => "read, write and manage",
    };
    let quoted = |name: &[u8]| format!("“{}”", text::shortened(name));
    let matching = |kind: &str, pattern: &str| match pattern.strip_suffix('*') {
        Some("") => format!("all {kind}s"),
        Some(prefix) => format!("the {kind}s that begin with {}", quoted(prefix.as_bytes())),
        None => format!("the {kind} {}", quoted(pattern.as_bytes())),
    };
    let object = match &grant.resource {
        Resource::Topics { pattern } => matching("topic", pattern),
        Resource::ConsumerGroups { pattern } => matching("consumer group", pattern),
        Resource::Tables { pattern } => matching("table", pattern),
        Resource::TransactionalIds { pattern } => matching("transactional id", pattern),
        Resource::Files { bucket, prefix } => {
            format!("the files {}", quoted(format!("{bucket}/{prefix}").as_bytes()))
        }
        Resource::Keys { key, range_end } => match &range_end[..] {
            [] => format!("the key {}", quoted(key)),
            [0] if matches!(key[..], [] | [0]) => "all keys".to_owned(),
            [0] => format!("the keys from {}", quoted(key)),
            _ if KeyRange::below(key).end == RangeEnd::Before(range_end.clone()) => {
                format!("the keys that begin with {}", quoted(key))
            }
            end => format!("the keys from {} before {}", quoted(key), quoted(end)),
        },
    };
    format!("{verb} {object}")
}

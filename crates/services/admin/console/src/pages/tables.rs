//! Tables and their shards.

use crate::problem::Problem;
use crate::query::Link;
use crate::shell;
use crate::view::{Cell, Page, Section, Tone};
use crate::visitor::{Visitor, answer};
use synod_api::synod::tables::v1::tables_client::TablesClient;
use synod_api::synod::tables::v1::{Attribute, DescribeRequest, Index, ListRequest, Shard, Table};

fn key(attributes: &[Attribute]) -> Cell {
    Cell::data(
        attributes
            .iter()
            .map(|it| format!("{} ({})", it.name, it.kind))
            .collect::<Vec<_>>()
            .join(", "),
    )
}

fn state(table: &Table) -> Cell {
    if table.shards.iter().any(|it| it.leader.is_empty()) {
        Cell::plain("a shard has no leader").tone(Tone::Warning)
    } else if table.is_splitting {
        Cell::plain("splitting")
    } else {
        Cell::plain("active").tone(Tone::Good)
    }
}

pub(crate) async fn list(visitor: Visitor) -> Result<Page, Problem> {
    let listed = answer(
        TablesClient::new(visitor.channel())
            .max_decoding_message_size(usize::MAX)
            .list(ListRequest {}),
    )
    .await?;
    let row = |it: &Table| {
        let name = Cell::data(&it.name).link(Link::to("table").with("name", &it.name));
        vec![
            name,
            key(&it.key),
            Cell::count(it.items),
            Cell::usage(it.bytes, it.quota_bytes.unwrap_or(0)),
            Cell::count(it.groups.into()),
            state(it),
        ]
    };
    let section = Section::new("tables", "")
        .table(
            &["Table", "Key", "Items", "Size", "Groups", "State"],
            listed.tables.iter().map(row),
            "There are no tables. Any client of DynamoDB can create one.",
        )
        .command(visitor.command(&["table", "list"], Vec::new()));
    Ok(Page::new("tables", "Tables").with(section).refreshed_every(10))
}

pub(crate) async fn one(visitor: Visitor) -> Result<Page, Problem> {
    let request = DescribeRequest { table: visitor.query.text("name") };
    let table = answer(TablesClient::new(visitor.channel()).describe(request))
        .await?
        .table
        .unwrap_or_default();
    let facts = Section::new("table", "")
        .fact("Table", Cell::whole(&table.name))
        .fact("Key", key(&table.key))
        .fact("State", state(&table))
        .fact("Size", Cell::usage(table.bytes, table.quota_bytes.unwrap_or(0)))
        .fact(
            "Time to live",
            Cell::data(if table.time_to_live.is_empty() { "none" } else { &table.time_to_live }),
        )
        .fact("Created", Cell::time(table.created_ms))
        .command(visitor.command(&["table", "describe"], shell::name(&table.name)));
    let share = |it: &Shard| {
        format!("{:.1}%", (it.last_hash - it.first_hash) as f64 / u64::MAX as f64 * 100.0)
    };
    let shard = |it: &Shard| {
        let [items, size] = [it.items.map(Cell::count), it.bytes.map(Cell::size)]
            .map(|it| it.unwrap_or_else(|| Cell::plain("unknown")));
        vec![
            Cell::plain(share(it)),
            items,
            size,
            Cell::number(it.group),
            Cell::data(&it.leader),
            Cell::names(&it.members),
        ]
    };
    let shards = Section::new("shards", "Shards").table(
        &["Share", "Items", "Size", "Group", "Leader", "Members"],
        table.shards.iter().map(shard),
        "",
    );
    let shards = table.moving.iter().fold(shards, |section, it| {
        section.note(format!("{} of the table is moving to group {}.", share(it), it.group))
    });
    let index = |it: &Index| {
        let (kind, state) = (
            if it.is_local { "local" } else { "global" },
            if it.is_backfilling { "backfilling" } else { "active" },
        );
        vec![
            Cell::data(&it.name),
            Cell::plain(kind),
            key(&it.key),
            Cell::count(it.entries),
            Cell::plain(state),
        ]
    };
    let indexes = Section::new("indexes", "Indexes").table(
        &["Index", "Kind", "Key", "Entries", "State"],
        table.indexes.iter().map(index),
        "It has no indexes.",
    );
    Ok(Page::new("tables", "Table").with(facts).with(shards).with(indexes).refreshed_every(5))
}

//! One key or znode, with its value and its history.

use super::key_space::{Snapshot, read};
use super::{keys, leases};
use crate::limits::{PAGE_BYTES_MAX, VERSIONS_MAX};
use crate::problem::Problem;
use crate::query::Link;
use crate::view::{Cell, Page, Section};
use crate::visitor::Visitor;
use crate::{shell, text};
use bytes::Bytes;
use synod_mvcc::{KeyValue, Revision, znode_path};
use synod_znodes::Kind;

pub(crate) async fn show(visitor: Visitor) -> Result<Page, Problem> {
    read(visitor, page).await
}

fn page(visitor: &Visitor, snapshot: &Snapshot) -> Result<Page, Problem> {
    let (key, reader) = (visitor.query.key("key", snapshot)?, &snapshot.reader);
    if !snapshot.shows(&key) {
        return Err(visitor.refuse("Key", text::shortened(&key)));
    }
    let asked = visitor.query.number("revision")?.map(Revision);
    let (oldest, newest) = (reader.compact_revision().max(Revision(1)), reader.revision());
    if asked.is_some_and(|asked| asked < oldest || asked > newest) {
        let text = format!("The history has only the revisions from {} to {}.", oldest.0, newest.0);
        return Err(Problem::NotFound(text));
    }
    let mut facts = Section::new("key", "").fact("Key", Cell::whole(&key));
    let mut found = snapshot.get(&key, asked.unwrap_or(newest))?;
    let mut shown_at = asked;
    if found.is_none() && asked.is_none() {
        let deleted = reader.last_change(&key)?;
        if deleted > oldest {
            shown_at = Some(Revision(deleted.0 - 1));
            found = snapshot.get(&key, Revision(deleted.0 - 1))?;
            facts = facts.warning(format!(
                "The key was deleted at revision {}. This is its last value.",
                deleted.0
            ));
        }
    }
    let found = found.ok_or_else(|| Problem::NotFound("There is no such key.".into()))?;
    facts = facts
        .note_if(asked.is_some(), "This is the key at an earlier revision.")
        .fact("Version", Cell::number(found.version))
        .fact("Created at revision", Cell::number(found.create_revision.0))
        .fact("Changed at revision", Cell::number(found.mod_revision.0));
    if found.lease != synod_mvcc::LeaseId::NONE {
        facts = facts.fact("Lease", leases::cell(found.lease));
    }
    if shown_at.is_none() {
        facts = znode(facts, snapshot, &key)?;
    }
    let revision = shown_at.map(|at| format!("--revision={}", at.0));
    let get = |words: &[&str]| {
        visitor.command(words, revision.iter().cloned().chain(shell::key(&key)).collect())
    };
    let value = Section::new("value", "Value")
        .excerpt(text::excerpt(&found.value, found.value.len() as u64));
    Ok(keys::page_of(&key, ["Key", "Znode"])
        .with(facts.command(get(&["get", "--output=json"])))
        .with(value.command(get(&["get"])))
        .with(history(visitor, snapshot, found)?))
}

fn znode(facts: Section, snapshot: &Snapshot, key: &Bytes) -> Result<Section, Problem> {
    let Some(znode) =
        znode_path(key).map(|path| snapshot.reader.znode(path)).transpose()?.flatten()
    else {
        return Ok(facts);
    };
    let kind = match znode.kind {
        Kind::Persistent => "persistent".to_owned(),
        Kind::Ephemeral => "ephemeral".to_owned(),
        Kind::Container => "container".to_owned(),
        Kind::Ttl(milliseconds) => format!("with a time to live of {milliseconds} ms"),
    };
    let below = if key.ends_with(b"/") { key.to_vec() } else { [key, &b"/"[..]].concat() };
    let time = |milliseconds: i64| Cell::time(milliseconds.try_into().unwrap_or(0));
    Ok(facts
        .fact("Kind", Cell::plain(kind))
        .fact("Data version", Cell::number(znode.version))
        .fact(
            "Children",
            Cell::number(znode.children).link(Link::to("keys").with_key("prefix", &below)),
        )
        .fact("Created", time(znode.created_ms))
        .fact("Changed", time(znode.modified_ms)))
}

/// The values from `newest` back to the key's creation, as far as they are not compacted.
fn history(visitor: &Visitor, snapshot: &Snapshot, newest: KeyValue) -> Result<Section, Problem> {
    let key = newest.key.clone();
    let at = |revision: Revision| {
        Link::to("key").with_key("key", &key).with("revision", revision.0.to_string())
    };
    let (mut rows, mut bytes, mut next, mut first) = (Vec::new(), 0, Some(newest), Revision(1));
    let mut is_compacted = false;
    while let Some(it) = next.take_if(|_| rows.len() < VERSIONS_MAX && bytes < PAGE_BYTES_MAX) {
        // A value from before the compaction can be read only at its end.
        first = it.mod_revision.max(snapshot.reader.compact_revision());
        bytes += it.value.len();
        rows.push(vec![
            Cell::number(it.mod_revision.0).link(at(first)),
            Cell::number(it.version),
            Cell::data(&it.value),
            Cell::size(it.value.len() as u64),
        ]);
        is_compacted = it.version > 1 && it.mod_revision <= snapshot.reader.compact_revision();
        if it.version > 1 && !is_compacted {
            next = snapshot.get(&key, Revision(it.mod_revision.0 - 1))?;
        }
    }
    let from = format!("--from={}", first.0);
    Ok(Section::new("history", "History")
        .note_if(is_compacted, "Earlier values are compacted.")
        .table(&["Revision", "Version", "Value", "Size"], rows, "")
        .next("Earlier values", next.map(|_| at(Revision(first.0 - 1))))
        .command(visitor.command(&["watch", &from], shell::key(&key))))
}

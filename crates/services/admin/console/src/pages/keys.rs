//! Keys and znodes as a tree, one level at a time.

use super::key_space::{Snapshot, read, with_prefix};
use super::{leases, trail};
use crate::limits::{PAGE_BYTES_MAX, PAGE_ROWS_MAX};
use crate::problem::Problem;
use crate::query::Link;
use crate::shell;
use crate::view::{Cell, Page, Search, Section};
use crate::visitor::Visitor;
use bytes::Bytes;
use synod_mvcc::{KeyRange, KeyValue, RangeEnd, TREE_PREFIX};

pub(crate) async fn keys(visitor: Visitor) -> Result<Page, Problem> {
    read(visitor, |visitor, snapshot| {
        level(visitor, snapshot, visitor.query.key("prefix", snapshot)?)
    })
    .await
}

pub(crate) async fn znodes(visitor: Visitor) -> Result<Page, Problem> {
    read(visitor, |visitor, snapshot| level(visitor, snapshot, [TREE_PREFIX, b"/"].concat().into()))
        .await
}

fn link(prefix: &[u8]) -> Link {
    Link::to("keys").with_key("prefix", prefix)
}

/// An empty page about a key or a prefix, with the way to it.
pub(super) fn page_of(name: &[u8], titles: [&'static str; 2]) -> Page {
    let is_znode = name.strip_prefix(TREE_PREFIX).is_some_and(|path| path.starts_with(b"/"));
    let mut page =
        if is_znode { Page::new("znodes", titles[1]) } else { Page::new("keys", titles[0]) };
    if !name.is_empty() {
        page.trail.push(Cell::plain("All keys").link(Link::to("keys")));
        page.trail.extend(trail::directories(name, link));
    }
    page
}

enum Entry {
    Key(KeyValue),
    /// The common beginning of keys, up to a slash.
    Directory(Bytes),
}

/// One page of the entries below `prefix`, and the name of the first one on the next. A directory costs one key, however many it has.
fn entries(
    snapshot: &Snapshot,
    prefix: &Bytes,
    from: Bytes,
) -> Result<(Vec<Entry>, Option<Bytes>), Problem> {
    let mut rest = KeyRange { start: from.max(prefix.clone()), ..with_prefix(prefix) };
    let (mut entries, mut bytes) = (Vec::new(), 0);
    while let Some(found) = snapshot.keys(&rest, 1, usize::MAX)?.0.pop() {
        let slash = found.key[prefix.len()..].iter().position(|byte| *byte == b'/');
        let name = found.key.slice(..slash.map_or(found.key.len(), |at| prefix.len() + at + 1));
        if entries.len() == PAGE_ROWS_MAX || bytes >= PAGE_BYTES_MAX {
            return Ok((entries, Some(name)));
        }
        bytes += found.key.len() + found.value.len();
        rest.start = match (slash, KeyRange::below(&name)) {
            (Some(_), KeyRange { end: RangeEnd::Before(end), .. }) => end,
            (_, below) => below.start,
        };
        entries.push(if slash.is_some() { Entry::Directory(name) } else { Entry::Key(found) });
    }
    Ok((entries, None))
}

fn level(visitor: &Visitor, snapshot: &Snapshot, prefix: Bytes) -> Result<Page, Problem> {
    let (entries, next) = entries(snapshot, &prefix, visitor.query.key("from", snapshot)?)?;
    // A key that is the directory itself keeps its whole name.
    let shown = |name: &Bytes| match &name[trail::directory_length(&prefix)..] {
        [] => Cell::data(name),
        rest => Cell::data(rest),
    };
    let rows = entries.iter().map(|entry| match entry {
        Entry::Directory(name) => {
            [vec![shown(name).link(link(name))], vec![Cell::default(); 5]].concat()
        }
        Entry::Key(it) => vec![
            shown(&it.key).link(Link::to("key").with_key("key", &it.key)),
            Cell::data(&it.value),
            Cell::size(it.value.len() as u64),
            Cell::number(it.version),
            Cell::number(it.mod_revision.0),
            leases::cell(it.lease),
        ],
    });
    let command = match prefix.is_empty() {
        true => visitor.command(&["get", "--all"], Vec::new()),
        false => visitor.command(&["get", "--prefix"], shell::key(&prefix)),
    };
    let section = Section::new("keys", "")
        .search(Search::new("keys", "Keys that begin with", "prefix", &prefix))
        .table(
            &["Name", "Value", "Size", "Version", "Revision", "Lease"],
            rows,
            "There are no such keys.",
        )
        .next("Next page", next.map(|next| link(&prefix).with_key("from", &next)))
        .command_if(snapshot.reader.shows(&with_prefix(&prefix)), command);
    Ok(page_of(&prefix, ["Keys", "Znodes"]).with(section))
}

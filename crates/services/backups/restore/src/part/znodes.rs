//! Restores a subtree of znodes.

use super::{
    Counts, LocalCopy, Pages, PartRestore, batches, counts, interrupted, lacks, unreadable,
};
use crate::calls::send;
use crate::{Error, Reporter};
use bytes::Bytes;
use synod_api::synod::tree::v1::{self as pb, tree_client::TreeClient};
use synod_backup::{Backup, BackupDirectory};
use synod_client::{Client, Kind};
use synod_mvcc::{KeyRange, Range, Reader, SnapshotState, TREE_PREFIX, znode_path};
use synod_znodes::{AclEntry, Kind as Lifetime, Znode, path};

/// The first byte of the records that have everything about a znode but its data. See `docs/internals/mvcc.md`.
const ZNODE_RECORD: u8 = 0x60;

/// The bytes that follow a whole key in the records of its versions.
const END_OF_KEY: [u8; 2] = [0, 0];

/// A znode that every tree has, and that belongs to its own cluster.
pub const CONFIGURATION_ZNODE: &str = "/zookeeper/config";

/// How much a znode adds to a request at most.
#[must_use]
pub fn znode_request_bytes(znode: &pb::Znode) -> usize {
    let data = znode.data.as_ref().map_or(0, Bytes::len);
    let acl: usize = znode.acl.iter().map(|entry| entry.scheme.len() + entry.id.len() + 12).sum();
    znode.path.len() + data + acl + 100
}

/// Parses the path of a znode.
///
/// # Errors
/// How to write one.
pub fn parse_znode_path(text: &str) -> Result<String, String> {
    match path::check(text.as_bytes()) {
        Ok(path) => Ok(path.to_owned()),
        Err(_) => Err("a path begins with a slash, and has no empty part, `.`, `..` or control character: write it like /app/config".to_owned()),
    }
}

impl PartRestore<'_> {
    /// Puts a subtree of a backup into the running cluster.
    ///
    /// # Errors
    /// The backup lacks its root, or the cluster refuses.
    pub async fn restore_znodes(&self, root: &str, new_root: &str) -> Result<Counts, Error> {
        let new_root =
            parse_znode_path(new_root).map_err(|why| Error::Invalid(format!("--as: {why}")))?;
        let cluster = self.cluster;
        let backup = self.choose(BackupDirectory::newest_cluster).await?;
        let copy = copy_subtree(&backup, root)?;
        let state = copy.state.reader();
        let saved_root = state.znode(root).map_err(unreadable)?;
        let saved_root = saved_root.ok_or_else(|| lacks(&backup, format!("no znode {root}")))?;
        if saved_root.kind == Lifetime::Ephemeral {
            return Err(Error::Refused(format!(
                "{root} was ephemeral, and must not outlive its session: its client creates it again"
            )));
        }
        for batch in batches(new_ancestors(&state, root, &new_root)?, znode_request_bytes) {
            write(cluster, batch, false).await?;
        }

        let mut tally = Tally::default();
        // In the order of the keys, a parent comes before its children.
        let mut pages = Pages::of(&copy, KeyRange::prefix(key_of(root)));
        while let Some(page) = pages.read()? {
            let mut znodes = Vec::new();
            for found in page {
                let Some(path) = znode_path(&found.key) else { continue };
                let Some(new_path) = moved(path, root, &new_root) else { continue };
                let record = record_of(&state, path)?;
                match record.kind {
                    _ if new_path == CONFIGURATION_ZNODE => continue,
                    Lifetime::Ephemeral => {
                        tally.ephemeral += 1;
                        continue;
                    }
                    Lifetime::Container | Lifetime::Ttl(_) => tally.expiring += 1,
                    Lifetime::Persistent => {}
                }
                znodes.push(message(new_path, &record, found.value));
            }
            for batch in batches(znodes, znode_request_bytes) {
                let count = batch.len() as u64;
                let existing = write(cluster, batch, self.overwrites).await;
                let existing =
                    existing.map_err(|error| interrupted(error, tally.restored, "znodes"))?;
                tally.existing += existing;
                tally.restored += count.saturating_sub(existing);
            }
        }
        tally.explain(self.overwrites, self.reporter);
        let skipped = tally.existing + tally.ephemeral;
        Ok(counts(&backup, [("restored", tally.restored), ("skipped", skipped)]))
    }
}

/// Counts the znodes of the subtree.
#[derive(Default)]
struct Tally {
    restored: u64,
    existing: u64,
    ephemeral: u64,
    /// Containers, and znodes with a time to live.
    expiring: u64,
}

impl Tally {
    fn explain(&self, overwrites: bool, reporter: Reporter) {
        let Self { existing, ephemeral, expiring, .. } = *self;
        if existing > 0 && overwrites {
            reporter.note(format!("{existing} znodes were skipped because live sessions have ephemeral ones at their paths"));
        } else if existing > 0 {
            reporter.note(format!("{existing} znodes were skipped because they exist, whatever their data: --overwrite replaces them"));
        }
        if ephemeral > 0 {
            reporter.note(format!(
                "{ephemeral} ephemeral znodes are left out: their clients create them again"
            ));
        }
        if expiring > 0 {
            reporter.note(format!("{expiring} znodes were containers or had a time to live: those that were absent are now ordinary znodes"));
        }
    }
}

/// Copies the records of all znodes, and the data of the subtree and of its ancestors.
fn copy_subtree(backup: &Backup, root: &str) -> Result<LocalCopy, Error> {
    let mut wanted = vec![vec![ZNODE_RECORD], SnapshotState::versions_below(&key_of(root))];
    for ancestor in ancestors(root) {
        let mut versions = SnapshotState::versions_below(&key_of(ancestor));
        versions.extend(END_OF_KEY);
        wanted.push(versions);
    }
    let is_wanted = move |key: &[u8]| wanted.iter().any(|prefix| key.starts_with(prefix));
    LocalCopy::of(backup, backup.manifest().first(), is_wanted)
}

/// The znodes above the restored subtree, in case they are absent.
///
/// Those that the subtree had in the backup are as they were. Others are empty, and have the ACL of its saved parent.
fn new_ancestors(state: &Reader, root: &str, new_root: &str) -> Result<Vec<pb::Znode>, Error> {
    let saved_ancestors = ancestors(root);
    let parent = record_of(state, path::parent(root).unwrap_or(root))?;
    let empty = Znode {
        created_ms: parent.created_ms,
        modified_ms: parent.created_ms,
        data_length: Some(0),
        acl: parent.acl,
        ..Znode::default()
    };
    let mut znodes = Vec::new();
    for path in ancestors(new_root) {
        if saved_ancestors.contains(&path) {
            znodes.push(message(path.to_owned(), &record_of(state, path)?, data_of(state, path)?));
        } else {
            znodes.push(message(path.to_owned(), &empty, Bytes::new()));
        }
    }
    Ok(znodes)
}

/// The paths above a znode, beginning with `/`.
fn ancestors(path: &str) -> Vec<&str> {
    let upwards = std::iter::successors(path::parent(path), |below| path::parent(below));
    let mut ancestors = Vec::from_iter(upwards);
    ancestors.reverse();
    ancestors
}

/// The path that a znode gets if the subtree at `root` moves to `new_root`; `None` if it is outside of the subtree.
fn moved(path: &str, root: &str, new_root: &str) -> Option<String> {
    if path == root {
        return Some(new_root.to_owned());
    }
    let below = path.strip_prefix(root.trim_end_matches('/'))?.strip_prefix('/')?;
    Some(format!("{}/{below}", new_root.trim_end_matches('/')))
}

fn key_of(path: &str) -> Bytes {
    [TREE_PREFIX, path.as_bytes()].concat().into()
}

fn record_of(state: &Reader, path: &str) -> Result<Znode, Error> {
    let record = state.znode(path).map_err(unreadable)?;
    record.ok_or_else(|| unreadable(format!("the znode {path} has no record")))
}

fn data_of(state: &Reader, path: &str) -> Result<Bytes, Error> {
    let mut found =
        state.range_stale(&Range::of(KeyRange::single(key_of(path)))).map_err(unreadable)?;
    Ok(found.keys.pop().map(|stored| stored.value).unwrap_or_default())
}

fn message(path: String, record: &Znode, data: Bytes) -> pb::Znode {
    let entry = |entry: &AclEntry| pb::AclEntry {
        permissions: entry.permissions,
        scheme: entry.scheme.clone(),
        id: entry.id.clone(),
    };
    pb::Znode {
        path,
        deleted: false,
        data: record.data_length.map(|_| data),
        acl: record.acl.iter().map(entry).collect(),
        created_ms: record.created_ms,
        modified_ms: record.modified_ms,
        version: record.version,
        acl_version: record.acl_version,
        children_ever: record.children_ever,
    }
}

/// Returns the number of existing znodes that have kept their data and ACLs.
async fn write(cluster: &Client, znodes: Vec<pb::Znode>, overwrite: bool) -> Result<u64, Error> {
    let request = &pb::RestoreZnodesRequest { znodes, overwrite };
    let written = send(cluster, Kind::Repeatable, |channel| async {
        TreeClient::new(channel).restore_znodes(request.clone()).await
    });
    Ok(written.await?.skipped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_subtree_moves() {
        assert_eq!(moved("/a", "/a", "/").as_deref(), Some("/"));
        assert_eq!(moved("/a/b", "/a", "/").as_deref(), Some("/b"));
        assert_eq!(moved("/a/b", "/", "/old").as_deref(), Some("/old/a/b"));
        assert_eq!(moved("/ab", "/a", "/old"), None);
    }
}

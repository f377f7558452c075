//! Runs the tables of a node, for any protocol. `synod-table-rules` decides, and this crate gives it its I/O.
//!
//! | job | module |
//! |---|---|
//! | authorize a client's request | [`Tables::run`], `rights` |
//! | reach the groups, and the other nodes | `node`, `peers` |
//! | combine writes into few commits, and let hot items take turns | `queue`, `workers` |
//! | hold the memory of a read only while it can be answered | `read_memory` |
//! | run the background work of leaders, and report on it | `upkeep`, `findings`, `metrics` |
//! | keep revisions readable for SQL and feeds | `snapshot`, `holds` |
//! | create a table with its stream, and count that in its size | `streams` |
//!
//! # Invariants
//! - Every request of a client runs in [`Tables::run`], by rights that are as new as each group that it touches requires.
//! - A write is sent to one host, once.
//! - An entry that background work proposes to the group that it leads takes effect only in that term. Its commits over several groups
//!   are not fenced: their preconditions protect them.
//!
//! # Tests
//! `tests/slow/tables.rs` of `synod-sim-nodes` changes and stalls leaders, and lets items expire. `tests/tables/` at
//! the root runs real nodes and clients.

mod findings;
mod holds;
mod limits;
mod metrics;
mod node;
mod peers;
mod queue;
mod read_memory;
mod rights;
mod snapshot;
mod streams;
mod upkeep;
mod workers;

pub use limits::GROUP_BYTES_DEFAULT;
pub use read_memory::ReadMemory;
pub use rights::{needs_for, needs_to_read, needs_to_write};
pub use snapshot::Snapshot;
pub use streams::TableStreams;

use bytes::Bytes;
use node::Node;
use rights::{check_deletable, needs_to_manage, refusal};
use std::sync::Arc;
use synod_access::{Access, AccessControl, Live, Peers};
use synod_auth::{Need, TableUse};
use synod_consensus::GroupId;
use synod_items::ensure;
use synod_table_rules::{Cluster, Entry, Error, Result, Session, Table};

/// The tables, through one node. Clones share everything.
#[derive(Clone)]
pub struct Tables {
    node: Node,
}

impl std::fmt::Debug for Tables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tables").finish_non_exhaustive()
    }
}

impl Tables {
    /// A table is spread over more groups once it has more than `group_bytes` in each. Call [`Tables::run_tasks`].
    #[must_use]
    pub fn new(
        access_control: &AccessControl,
        peers: Arc<dyn Peers>,
        group_bytes: impl Into<Live<u64>>,
    ) -> Self {
        Self { node: Node::new(access_control, peers, group_bytes.into()) }
    }

    /// Answers the other nodes, and runs the background work of the groups that this node leads, until it is dropped. It sets no
    /// timer while the cluster has never had a table.
    pub async fn run_tasks(self) {
        tokio::join!(self.node.serve_peers(), upkeep::run(&self.node));
    }

    /// The same tables for one read, which gives `memory` back to its pool while it waits for a group.
    #[must_use]
    pub fn with_memory(&self, memory: Arc<ReadMemory>) -> Self {
        Self { node: self.node.with_memory(memory) }
    }

    /// A session for the node's own requests, which need no rights.
    #[must_use]
    pub fn as_node(&self) -> Session<'_> {
        Session::of_node(&self.node)
    }

    /// Runs the request of a user who has `needs`. It runs again if the rights change before it has had an effect.
    pub async fn run<'a, T, F: Future<Output = Result<T>>>(
        &'a self,
        user: &Access,
        needs: &[Need],
        request: impl Fn(Session<'a>) -> F,
    ) -> Result<T> {
        // The oldest version of the rights that the groups accept, as far as they have told.
        let mut required = 0;
        loop {
            let authorized = user.authorize(needs, required).await;
            let check = authorized.map_err(|failure| refusal(user, needs, failure))?;
            match request(Session { cluster: &self.node, check }).await {
                Err(Error::OldRights(version)) if version > required => required = version,
                result => return result,
            }
        }
    }

    /// Refuses a user who lacks any of `needs`, for a request that touches no table group.
    pub async fn require(&self, user: &Access, needs: &[Need]) -> Result<()> {
        self.run(user, needs, |_| std::future::ready(Ok(()))).await
    }

    /// Like [`Tables::require`], by rights that have every change from before this call.
    pub async fn require_now(&self, user: &Access, needs: &[Need]) -> Result<()> {
        user.confirm_rights().await.map_err(|failure| refusal(user, needs, failure))?;
        self.require(user, needs).await
    }

    /// The tables that a user may see, by name.
    pub async fn list(&self, user: &Access) -> Result<Vec<Entry>> {
        let listing = self.run(user, &[Need::Login], |session| {
            session.retry(move || async move {
                session.refresh().await?;
                session.entries()
            })
        });
        let mut entries = listing.await?;
        entries.retain(|entry| user.allows(&Need::Table(entry.table.name.clone(), TableUse::See)));
        Ok(entries)
    }

    /// A table as of now.
    pub async fn describe(&self, user: &Access, name: &str) -> Result<Entry> {
        self.run(user, &needs_for(name, TableUse::See), |session| session.describe(name)).await
    }

    /// Creates a table, and with the first one the groups of tables.
    pub async fn create(&self, user: &Access, table: &Table, settings: &Bytes) -> Result<Entry> {
        let needs = needs_to_manage(user, &table.name);
        let creating = self.run(user, &needs, |session| async move {
            let group = session.retry(|| self.group_for_new_table(session)).await?;
            session.create(table, settings, group).await
        });
        creating.await
    }

    async fn group_for_new_table(&self, session: Session<'_>) -> Result<GroupId> {
        self.node.create_groups(0).await?;
        let available = self.node.available_groups().await?;
        session.group_for_new_table(&available, self.node.shared.group_bytes.get()).await
    }

    /// Changes a table or its settings, and returns the result. `change` runs again after a conflict.
    pub async fn alter(
        &self,
        user: &Access,
        name: &str,
        change: &(dyn Fn(&mut Entry) -> Result<()> + Sync),
    ) -> Result<Entry> {
        self.run(user, &needs_to_manage(user, name), |session| session.alter(name, change)).await
    }

    /// Deletes a table unless `check` fails, and returns what it was. Its groups remove the items afterwards.
    pub async fn delete(
        &self,
        user: &Access,
        name: &str,
        check: fn(&Entry) -> Result<()>,
    ) -> Result<Entry> {
        let check = &|entry: &Entry| check_deletable(user, entry).and_then(|()| check(entry));
        self.run(user, &needs_to_manage(user, name), |session| session.delete(name, check)).await
    }

    /// Sets or removes the quota of a table, for an administrator.
    pub async fn set_quota(
        &self,
        user: &Access,
        name: &str,
        quota_bytes: Option<u64>,
    ) -> Result<()> {
        let change = &|entry: &mut Entry| {
            entry.quota_bytes = quota_bytes;
            Ok(())
        };
        self.run(user, &[Need::Root], |session| session.alter(name, change)).await.map(drop)
    }

    /// Has a table spread over so many groups, or over twice as many as now. The moves follow in the background.
    pub async fn split(&self, user: &Access, name: &str, groups: Option<usize>) -> Result<Entry> {
        // An empty change checks the user's rights and the table's existence before any group is created.
        self.alter(user, name, &|_| Ok(())).await?;
        // Members may have joined since the groups were created.
        self.node.create_groups(0).await?;
        let pool = self.node.groups()?.data.len();
        self.alter(user, name, &|entry| set_spread(&mut entry.table, groups, pool)).await
    }
}

/// Sets over how many groups a table is to be spread. `pool` is the number of table groups in the cluster.
fn set_spread(table: &mut Table, wanted: Option<usize>, pool: usize) -> Result<()> {
    let current = table.groups().len();
    // At least one more, so that a table that is in all groups gets the error below.
    let doubled = pool.min(2 * current).max(current + 1);
    let spread = wanted.unwrap_or(doubled);
    ensure!(
        spread <= pool,
        "The table is in {current} of {pool} table groups: add members to get more groups"
    );
    ensure!(spread >= current, "The table is in {current} groups already, and shards do not merge");
    table.spread = spread;
    Ok(())
}

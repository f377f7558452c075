//! The interface to the streams of tables. The server of change feeds implements it, because it depends on this crate.

use crate::Tables;
use crate::node::Node;
use crate::rights::needs_to_manage;
use bytes::Bytes;
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::Weak;
use synod_access::{Access, Feature};
use synod_service::quota::Measured;
use synod_table_rules::{Cluster, Entry, Error, Result, Stream, StreamPage, StreamView, Table};

/// The streams of all tables. It checks no rights.
pub trait TableStreams: std::fmt::Debug + Send + Sync {
    /// The streams as of now, also disabled ones: those of the tables that have or had a name, or else all.
    fn list<'a>(&'a self, table: Option<&'a str>) -> BoxFuture<'a, Result<Vec<Stream>>>;

    /// Creates the stream of a table that has its id, and is about to be created. It will have all changes of the table.
    fn prepare<'a>(&'a self, table: &'a Table, view: StreamView) -> BoxFuture<'a, Result<Stream>>;

    /// Refuses what [`TableStreams::enable`] would refuse now, and changes nothing.
    fn check_enable<'a>(&'a self, table: &'a Table) -> BoxFuture<'a, Result<()>>;

    /// Creates a stream that begins with the next change of a table. Fails if the table has an enabled one.
    fn enable<'a>(&'a self, table: &'a Table, view: StreamView) -> BoxFuture<'a, Result<Stream>>;

    /// Ends the stream of a table, if it has one, after the changes that were acknowledged before this call.
    fn disable<'a>(&'a self, table: &'a Table) -> BoxFuture<'a, Result<()>>;

    /// Deletes a stream with its records.
    fn remove<'a>(&'a self, stream: &'a Stream) -> BoxFuture<'a, Result<()>>;

    /// The size of all streams of each of these tables, also of disabled ones, by the table's id. A table without any is left out.
    fn sizes<'a>(&'a self, tables: &'a [&Table]) -> BoxFuture<'a, BTreeMap<u64, Measured>>;

    /// Reads up to `count_max` records from an offset on, and none if that is not retained. It first waits briefly for the changes
    /// that were acknowledged before this call.
    fn read<'a>(
        &'a self,
        stream: &'a Stream,
        from: i64,
        count_max: u32,
    ) -> BoxFuture<'a, Result<StreamPage>>;
}

/// Removes the stream that a request has created before its next step failed with `error`. Returns the error for the client, which
/// is a refusal only if nothing remains.
async fn undo_stream(streams: &dyn TableStreams, stream: &Stream, error: Error) -> Error {
    if matches!(error, Error::Unknown | Error::Fatal(_)) {
        return error;
    }
    streams.remove(stream).await.map_or(Error::Unknown, |()| error)
}

impl Node {
    /// See [`Tables::stream_sizes`].
    pub(crate) async fn stream_sizes(&self, tables: &[&Table]) -> BTreeMap<u64, Measured> {
        // Otherwise a write would be admitted or refused depending on the release of its member.
        if !self.shared.meta.status().supports(Feature::ScopedStreams) {
            return BTreeMap::new();
        }
        match self.shared.streams.get().and_then(Weak::upgrade) {
            Some(streams) => streams.sizes(tables).await,
            None => BTreeMap::new(),
        }
    }
}

impl Tables {
    /// Lets the streams count towards the quotas of their tables. Call it once, before the node serves clients.
    pub fn count_streams(&self, streams: Weak<dyn TableStreams>) {
        let is_first = self.node.shared.streams.set(streams).is_ok();
        assert!(is_first, "a node has one server for the streams of tables");
    }

    /// What the streams of each of these tables add to its size, by the table's id.
    pub async fn stream_sizes(&self, tables: &[&Table]) -> BTreeMap<u64, Measured> {
        self.node.stream_sizes(tables).await
    }

    /// Creates a table with a stream.
    ///
    /// The stream comes first, so that the table never exists without it. If the node dies in between, the stream ends like that of a
    /// deleted table.
    pub async fn create_with_stream(
        &self,
        user: &Access,
        (table, settings): (&Table, &Bytes),
        streams: &dyn TableStreams,
        view: StreamView,
    ) -> Result<(Entry, Stream)> {
        self.require_free_name(user, &table.name).await?;
        // A stream waits only some seconds for its table, and the first table would spend them on this.
        self.as_node().retry(|| self.node.create_groups(0)).await?;

        let mut table = table.clone();
        table.id = self.node.draw().max(1);
        table.is_followed = true;
        let stream = streams.prepare(&table, view).await?;
        match self.create(user, &table, settings).await {
            Ok(entry) => Ok((entry, stream)),
            Err(error) => Err(undo_stream(streams, &stream, error).await),
        }
    }

    async fn require_free_name(&self, user: &Access, name: &str) -> Result<()> {
        match self.run(user, &needs_to_manage(user, name), |session| session.describe(name)).await {
            Ok(_) => Err(Error::table_exists(name)),
            Err(Error::NotFound(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

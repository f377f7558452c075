//! A client's connection, as the calls about transactions see it.

use crate::Streams;
use crate::limits::OUTDATED_CALLS_MAX;
use parking_lot::Mutex;
use std::sync::Arc;
use synod_kafka_rules::transactions::{Connection, LateBatches, Request, TransactionalId};
use synod_mvcc::Revision;
use synod_partitions::PartitionId;
use tokio::sync::watch;

/// Clones refer to the same connection.
#[derive(Clone)]
pub(crate) struct Channel {
    streams: Streams,
    connection: Connection,
    late_batches: Arc<Mutex<LateBatches>>,
    /// The number of its calls that were refused because it is outdated.
    refusals: watch::Sender<u32>,
}

impl Channel {
    /// A connection that the node accepts now.
    pub(crate) fn open(streams: &Streams) -> Self {
        let revision = streams.service().and_then(|service| service.revision().ok());
        let connection = streams.0.connections.lock().open(revision.unwrap_or_default());
        let late_batches = Arc::new(Mutex::new(LateBatches::of(connection)));
        Self { streams: streams.clone(), connection, late_batches, refusals: watch::Sender::new(0) }
    }

    /// See [`synod_kafka_rules::transactions::Connections::admit`].
    pub(super) fn admit(
        &self,
        claim: Revision,
        id: (&str, Option<&TransactionalId>),
        request: &Request,
    ) -> bool {
        self.streams.0.connections.lock().admit(claim, id, self.connection, request)
    }

    /// See [`LateBatches::admit`].
    pub(super) fn admit_batch(
        &self,
        record: &TransactionalId,
        partition: PartitionId,
        sequence: i32,
    ) -> bool {
        self.late_batches.lock().admit(record, partition, sequence)
    }

    pub(super) fn count_refusal(&self) {
        self.refusals.send_modify(|count| *count += 1);
    }

    /// Completes once the client keeps calling on this connection although it is outdated. It needs a new one then.
    pub(crate) async fn until_outdated(&self) {
        // `self` has the sender.
        _ = self.refusals.subscribe().wait_for(|count| *count >= OUTDATED_CALLS_MAX).await;
    }
}

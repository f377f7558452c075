//! What the leader of a data group does for transactions: it writes the markers of ended ones, and aborts those that only it knows.

use crate::Streams;
use crate::limits::{MARKER_RETRY_DELAY, ORPHAN_SWEEP_INTERVAL};
use crate::streams::unreadable;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::BTreeSet;
use synod_access::Failure;
use synod_consensus::{GroupId, LogIndex};
use synod_kafka_rules::transactions::{self, Ending};
use synod_mvcc::{Marker, PartitionCommand, Reader};
use synod_service::Leader;
use tokio::time::sleep;
use tracing::{debug, warn};

impl Streams {
    /// Runs until the node stops. Each group has one entry in flight, and takes what ends meanwhile in the next one.
    ///
    /// One task serves all groups that this node leads, because every commit of an offset wakes it.
    pub(crate) async fn write_markers(&self) {
        let mut writes = FuturesUnordered::new();
        let mut busy = BTreeSet::new();
        loop {
            let change = self.next_service_change();
            for group in self.led_groups() {
                if !busy.contains(&group)
                    && let Some(endings) = self.next_endings(group)
                    && let Some(leader) = self.as_leader(group)
                {
                    busy.insert(group);
                    writes.push(self.finish_or_pause(leader, endings));
                }
            }
            tokio::select! {
                Some(group) = writes.next() => {
                    let was_busy = busy.remove(&group);
                    assert!(was_busy, "a group is busy until its write ends");
                }
                () = change => {}
                () = sleep(MARKER_RETRY_DELAY) => {}
            }
        }
    }

    /// The ended transactions for the group's next entry; `None` if there are none, or they cannot be read now.
    fn next_endings(&self, group: GroupId) -> Option<Vec<Ending>> {
        let service = self.service()?.reader_now().ok()?;
        let endings = Ending::next_in(&service, group).ok()?;
        (!endings.is_empty()).then_some(endings)
    }

    /// Returns the group once it may try again.
    async fn finish_or_pause(&self, leader: Leader, endings: Vec<Ending>) -> GroupId {
        let group = leader.group();
        if let Err(failure) = self.finish_endings(&leader, &endings).await {
            debug!(%group, "cannot write the markers of transactions now: {failure}");
            sleep(MARKER_RETRY_DELAY).await;
        }
        group
    }

    async fn finish_endings(&self, leader: &Leader, endings: &[Ending]) -> Result<(), Failure> {
        let markers = endings.iter().map(|ending| ending.marker.clone()).collect();
        self.propose_markers(leader, markers).await?;
        // The term is no fence in the service group. The command compares each ending, so a late one spares that of the producer's
        // next transaction.
        self.running_service()?.propose(&Ending::finish(endings)).await?;
        Ok(())
    }

    async fn propose_markers(&self, leader: &Leader, markers: Vec<Marker>) -> Result<(), Failure> {
        let time_ms = self.clock().stamp_ms().await.cast_signed();
        let end = PartitionCommand::EndTransactions { time_ms, markers };
        let applied = leader.access().propose(&end.into()).await?;
        applied.result.map(drop).map_err(|refusal| Failure::Fatal(refusal.to_string()))
    }

    /// Aborts the transactions that the service group does not know, until it is dropped. A restore or a recovery leaves such.
    pub(crate) async fn abort_orphans(&self, leader: &Leader) {
        let mut settled = None;
        loop {
            self.clock().sleep(ORPHAN_SWEEP_INTERVAL).await;
            if let Err(failure) = self.abort_present_orphans(leader, &mut settled).await {
                debug!(group = %leader.group(), "cannot look for unknown transactions now: {failure}");
            }
        }
    }

    /// `settled` is the last state that had no open transaction. It is not read again.
    async fn abort_present_orphans(
        &self,
        leader: &Leader,
        settled: &mut Option<LogIndex>,
    ) -> Result<(), Failure> {
        let data = leader.access().reader_now()?;
        if *settled == Some(data.applied()) {
            return Ok(());
        }
        let state = data.clone();
        let partitions =
            self.sweep_on_disk(move || state.partitions()).await.map_err(unreadable)?;
        if partitions.iter().all(|(_, partition)| partition.first_open.is_none()) {
            *settled = Some(data.applied());
            return Ok(());
        }
        let mut markers = self.confirmed_orphans(data).await?;
        if markers.is_empty() {
            return Ok(());
        }
        // Most have ended as usual since the first state was taken.
        let newest = leader.access().reader_now()?;
        markers.retain(|marker| is_open(&newest, marker));
        if markers.is_empty() {
            return Ok(());
        }
        warn!(group = %leader.group(), count = markers.len(), "aborting transactions that were open when the cluster was restored or recovered");
        self.propose_markers(leader, markers).await
    }

    /// The markers for the transactions in `data` that a later state of the service group does not know.
    async fn confirmed_orphans(&self, data: Reader) -> Result<Vec<Marker>, Failure> {
        let find =
            |data: Reader| self.read_service(move |service| transactions::orphans(&data, service));
        if find(data.clone()).await?.is_empty() {
            return Ok(Vec::new());
        }
        self.running_service()?.linearize().await?;
        find(data).await
    }
}

/// Whether the transaction of an orphan's marker, which has one partition, is open.
fn is_open(data: &Reader, marker: &Marker) -> bool {
    let open = data.open_transactions(marker.partitions[0]);
    open.is_ok_and(|open| open.contains(&(marker.producer, marker.serial)))
}

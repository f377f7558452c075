//! Gives [`examine`](synod_files_rules::procedures::examine) this node's store, and counts and logs its repairs.

use crate::Error;
use crate::local_node::LocalNode;
use crate::memory::Share;
use synod_chunk_store::{Chunk, ChunkName, IndexEntry};
use synod_files_rules::procedures::{Condition, RepairEvent, RepairedStore};
use synod_files_rules::{ChunkId, PieceId};
use tracing::{info, warn};

impl RepairedStore for LocalNode {
    type Memory = Share;

    fn own_condition(&self) -> Condition {
        self.shared.store.condition()
    }

    async fn wait_for_note(&self) {
        self.shared.store.admitted().await;
    }

    async fn write(&self, chunk: Chunk, replaces: bool) -> Result<(), Condition> {
        self.shared.store.put(chunk, replaces).await
    }

    fn examine_soon(&self, piece: PieceId) {
        self.shared.backlog.hint(piece);
    }

    async fn is_damaged(&self, chunk: IndexEntry) -> Result<bool, Error> {
        self.shared.store.is_damaged(chunk).await
    }

    fn is_suspect(&self, name: ChunkName) -> bool {
        self.shared.backlog.is_suspect(name)
    }

    fn suspect(&self, name: ChunkName) {
        self.shared.backlog.suspect(name);
    }

    fn clear_suspicion(&self, name: ChunkName) {
        self.shared.backlog.clear_suspicion(name);
    }

    async fn reserve_for_fetch(&self, bytes: usize) -> Share {
        self.shared.memory.fetching.take(bytes).await
    }

    fn report(&self, name: ChunkName, event: RepairEvent<Error>) {
        let backlog = &self.shared.backlog;
        match event {
            RepairEvent::Fetched => backlog.count(|summary| summary.fetched += 1),
            RepairEvent::Replaced => {
                info!(chunk = %name, "replaced a damaged copy of a chunk");
                backlog.count(|summary| summary.replaced += 1);
            }
            RepairEvent::Lost => {
                if backlog.is_newly_lost(ChunkId::from(name).piece) {
                    warn!(chunk = %name, "no member has an intact copy of a chunk: see `synod files lost`");
                }
            }
            RepairEvent::Refused(condition) => backlog.warn_of(&refusal(condition)),
            RepairEvent::Failed(error) => backlog.warn_of(&error),
        }
    }
}

/// Why this store takes no chunk.
fn refusal(condition: Condition) -> &'static str {
    match condition {
        Condition::Full => "no disk has space above the reserve, or no file descriptor is left",
        Condition::Leaving => "this member was asked to leave the cluster",
        Condition::Accepts | Condition::Slow | Condition::Unreachable => {
            "the store cannot use its disks, or the cluster has not recorded yet that it has chunks"
        }
    }
}

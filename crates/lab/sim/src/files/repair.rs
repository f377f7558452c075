//! Runs the repair of a store, and the collection of deleted pieces.

use super::host::SimHost;
use super::log::Group;
use super::node::{Error, Node};
use super::scenario::FilesFault;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use synod_chunk_store::{Chunk, ChunkName, IndexEntry};
use synod_files_rules::procedures::{
    Admission, Collector, Condition, Host, KeepDeleted, RepairEvent, RepairedStore, collect_next,
    examine,
};
use synod_files_rules::{PieceId, Span};
use synod_mvcc::Command;

const REPAIR_FAULTS: [FilesFault; 4] = [
    FilesFault::GarbageByUnconfirmedState,
    FilesFault::StateBeforeIndex,
    FilesFault::ConfirmFreedCopy,
    FilesFault::CountCopyOutsideRow,
];

const KEEP_DELETED: KeepDeleted =
    KeepDeleted { usually: Duration::from_millis(200), when_full: Duration::from_millis(100) };

/// A store here has no backlog: it walks all its chunks, again and again.
pub(super) async fn repair(node: Rc<Node>) {
    loop {
        node.release_idle_writer();
        let rows = node.placement().version();
        if walk(&node).await.is_ok() {
            node.walked.set(rows);
        }
        node.world.sleep_ms(50, 500).await;
    }
}

async fn walk(node: &Rc<Node>) -> Result<(), Error> {
    let host = SimHost::new(node, &REPAIR_FAULTS);
    let verifies = node.world.one_in(8);
    let rests = examine(&host, vec![Span::ALL], verifies, &mut BTreeMap::new()).await?;
    assert_eq!(rests, [], "a run has few chunks");
    Ok(())
}

impl RepairedStore for SimHost {
    type Memory = ();

    fn own_condition(&self) -> Condition {
        self.node.condition()
    }

    async fn wait_for_note(&self) {
        let deadline = self.elapsed() + Self::TIMING.store_timeout;
        while self.node.admission.get() == Admission::Unnoted && self.elapsed() < deadline {
            self.node.needs_note.set(true);
            self.world().sleep_ms(5, 20).await;
        }
    }

    async fn write(&self, chunk: Chunk, replaces: bool) -> Result<(), Condition> {
        self.node.write_chunk(&chunk, replaces).await
    }

    fn examine_soon(&self, _: PieceId) {}

    async fn is_damaged(&self, chunk: IndexEntry) -> Result<bool, Error> {
        Ok(self.node.read(&chunk.name).is_some_and(|blocks| !blocks.is_intact()))
    }

    fn is_suspect(&self, name: ChunkName) -> bool {
        self.node.suspects.borrow().contains(&name)
    }

    fn suspect(&self, name: ChunkName) {
        self.node.suspects.borrow_mut().insert(name);
    }

    fn clear_suspicion(&self, name: ChunkName) {
        self.node.suspects.borrow_mut().remove(&name);
    }

    async fn reserve_for_fetch(&self, _: usize) {}

    fn report(&self, _: ChunkName, event: RepairEvent<Error>) {
        match event {
            RepairEvent::Fetched => self.world().count(|counters| counters.fetched += 1),
            RepairEvent::Replaced => self.world().count(|counters| counters.replaced += 1),
            RepairEvent::Lost | RepairEvent::Refused(_) | RepairEvent::Failed(_) => {}
        }
    }
}

/// Deletes the pieces of deleted blobs. Every node does so, as if each still believed that it leads.
pub(super) async fn collect(node: Rc<Node>) {
    loop {
        node.world.sleep_ms(100, 1500).await;
        let host = SimHost::new(&node, &[FilesFault::CollectDespiteHold]);
        // If this fails, the blobs are still due the next time.
        if node.world.one_in(2) {
            let _ = collect_next(&host, &host, KEEP_DELETED).await;
        } else {
            let _ = collect_without_looking_for_holds(&host).await;
        }
    }
}

/// Stands for a collector whose state lacks the newest hold. Only the compare in its entry then protects that backup.
async fn collect_without_looking_for_holds(host: &SimHost) -> Result<(), Error> {
    let kept_ms = KEEP_DELETED.usually.as_millis() as u64;
    let before_ms = host.now_ms().saturating_sub(kept_ms);
    match host.node.state().collect(before_ms)? {
        Some(delete_pieces) => host.propose(&delete_pieces).await,
        None => Ok(()),
    }
}

impl Collector for SimHost {
    type Error = Error;

    fn now_ms(&self) -> u64 {
        self.world().time_ms()
    }

    fn confirmed_ms(&self) -> Option<u64> {
        Some(self.world().time_ms())
    }

    async fn propose(&self, command: &Command) -> Result<(), Error> {
        let mut command = command.clone();
        if self.injects(FilesFault::CollectDespiteHold) {
            // The holds are neither ended nor compared.
            let Command::Txn(txn) = &mut command else { return Ok(()) };
            txn.compares.clear();
        }
        self.node.propose(Group::Files, command, None).await?;
        Ok(())
    }

    fn report_ending_backups(&self) {}
}

//! A member's own store of chunks, and its comparison with the pieces.

use super::{Cluster, Held};
use crate::{Finding, Placement, Span};
use std::collections::BTreeSet;
use std::sync::Arc;
use synod_chunk_store::{ChunkName, IndexEntry};
use synod_consensus::StoreId;

/// Whether group 0 lets a store take chunks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admission {
    /// Not until its note is written.
    Unnoted,
    /// It does.
    Open,
    /// Its member was asked to leave, or was removed.
    Leaving,
}

/// Why a store frees chunks.
#[derive(Clone, Copy, Debug)]
pub enum Freeing<'a> {
    /// No piece names them, and none ever will.
    Garbage,
    /// Their holders in this placement have confirmed their copies.
    HandedOver(&'a Placement),
}

/// A member's own store, on one disk or several. Its jobs run one after the other.
pub trait Store: Cluster {
    /// The first chunks of each span, as [`State::compare`](crate::State::compare) needs them.
    async fn list(&self, spans: Vec<Span>) -> Result<Vec<(Span, Vec<IndexEntry>)>, Self::Error>;

    /// Waits until the index has every chunk that the store has accepted before this call.
    async fn settle(&self) -> Result<(), Self::Error>;

    /// Runs a job, after the earlier chunks of the disks that work are synced.
    async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut dyn StoreWriter) -> T + Send + 'static,
    ) -> Result<T, Self::Error>;

    /// Those of the chunks whose segments are missing, too short or cannot be opened.
    async fn cut_off(&self, names: Vec<ChunkName>) -> Result<BTreeSet<ChunkName>, Self::Error>;

    /// Whether a disk is out of service, and may have copies that other members lack.
    async fn may_hide_last_copies(&self) -> bool;

    /// Has another member [confirm its copies](super::confirm_copies). `None` if it fails; the caller limits the time.
    async fn ask_to_confirm(&self, holder: StoreId, held: Vec<Held>) -> Option<Vec<bool>>;
}

/// What a job sees of a store. No other job runs meanwhile.
pub trait StoreWriter {
    /// The newest placement that the member knows; `None` if it cannot be read.
    fn placement(&self) -> Option<Arc<Placement>>;

    /// Whether a disk that works has the chunk, and no job has freed it.
    fn has_copy(&self, name: ChunkName) -> bool;

    /// Whether a copy has failed a checksum, and was neither verified nor replaced since.
    fn is_suspect(&self, name: ChunkName) -> bool;

    /// Frees chunks. Later jobs do not see them, even if their disk has yet to erase them.
    fn free(&mut self, chunks: &[IndexEntry], reason: Freeing<'_>);
}

/// What a store has found in the beginnings of some spans.
#[derive(Default)]
pub(super) struct Findings {
    chunks: Vec<(IndexEntry, Finding)>,
    /// The parts of the spans that are left.
    pub(super) rests: Vec<Span>,
}

impl Findings {
    pub(super) fn all(&self, wanted: Finding) -> Vec<IndexEntry> {
        self.matching(|finding| finding == wanted)
    }

    pub(super) fn matching(&self, is_wanted: impl Fn(Finding) -> bool) -> Vec<IndexEntry> {
        let wanted = self.chunks.iter().filter(|(_, finding)| is_wanted(*finding));
        wanted.map(|(chunk, _)| *chunk).collect()
    }
}

/// Compares the beginning of each span with the pieces.
pub(super) async fn compare<S: Store>(store: &S, spans: Vec<Span>) -> Result<Findings, S::Error> {
    // In this order: only a state that was confirmed after a chunk was found can show that the chunk is garbage.
    let listed = store.list(spans).await?;
    let state = store.confirmed_state().await?;

    let own = store.own();
    let placement = store.placement()?;
    let compare_all = move || {
        let mut findings = Findings::default();
        for (span, held) in listed {
            let comparison = state.compare((own, &placement), span, &held)?;
            findings.chunks.extend(comparison.findings);
            findings.rests.extend(comparison.rest);
        }
        Ok(findings)
    };
    store.offload(compare_all).await
}

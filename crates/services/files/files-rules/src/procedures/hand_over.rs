//! Finds out whether other members have the chunks of a store: before it frees misplaced ones, and before its member leaves.
//!
//! # Invariants
//! A store confirms copies and frees misplaced ones only in its jobs, each time by the newest placement. So it confirms no copy
//! that it has decided to free, and frees none that it has confirmed for a newer row.

use super::store::compare;
use super::{Freeing, Store, StoreWriter};
use crate::limits::COMPARED_CHUNKS_MAX;
use crate::{Finding, Placement, Span};
use futures::future::join_all;
use std::collections::BTreeMap;
use synod_catalog::HandOver;
use synod_chunk_store::{ChunkName, IndexEntry};
use synod_consensus::StoreId;
use synod_mvcc::Revision;

/// A chunk that the asker has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Held {
    /// Its name.
    pub name: ChunkName,
    /// Its slot.
    pub slot: u16,
    /// The version of its row that the asker goes by.
    pub version: Revision,
}

/// Tells another member, for each of its chunks, whether it may rely on this store's copy.
pub async fn confirm_copies<S: Store>(store: &S, held: Vec<Held>) -> Result<Vec<bool>, S::Error> {
    let own = store.own();
    let count = held.len();
    let cut_off = store.cut_off(held.iter().map(|chunk| chunk.name).collect()).await?;
    let confirm = move |writer: &mut dyn StoreWriter| {
        let Some(newest) = writer.placement() else { return vec![false; count] };
        let is_reliable = |chunk: &Held| {
            newest.may_confirm(own, chunk.slot, chunk.version)
                && writer.has_copy(chunk.name)
                && !cut_off.contains(&chunk.name)
                && !writer.is_suspect(chunk.name)
        };
        held.iter().map(is_reliable).collect()
    };
    store.run(confirm).await
}

/// Frees the misplaced chunks that all holders have confirmed, and returns the others.
pub(super) async fn hand_over<S: Store>(
    store: &S,
    misplaced: Vec<IndexEntry>,
) -> Result<Vec<IndexEntry>, S::Error> {
    if misplaced.is_empty() {
        return Ok(misplaced);
    }
    let asked = store.confirmed_placement().await?;
    let mut confirmers = Vec::new();
    for batch in misplaced.chunks(COMPARED_CHUNKS_MAX) {
        confirmers.extend(ask_holders(store, &asked, batch).await);
    }
    assert_eq!(confirmers.len(), misplaced.len(), "each chunk has its own confirmations");

    let own = store.own();
    let free_confirmed = move |writer: &mut dyn StoreWriter| {
        // Not by `asked`: since then, this store may have confirmed these copies to others.
        let Some(newest) = writer.placement() else { return misplaced };
        let mut freed = Vec::new();
        let mut kept = Vec::new();
        for (chunk, confirmers) in misplaced.into_iter().zip(confirmers) {
            if newest.may_free(own, chunk.slot, asked.row_version(chunk.slot), &confirmers) {
                freed.push(chunk);
            } else {
                kept.push(chunk);
            }
        }
        writer.free(&freed, Freeing::HandedOver(&asked));
        kept
    };
    store.run(free_confirmed).await
}

/// Counts the chunks that would not be safe without this member. The store must accept none any more.
pub(super) async fn count_unconfirmed<S: Store>(store: &S) -> Result<HandOver, S::Error> {
    store.settle().await?;
    let placement = store.confirmed_placement().await?;
    let mut spans = vec![Span::ALL];
    let mut unconfirmed = 0;
    let mut may_hide_last_copies = false;
    while !spans.is_empty() {
        // Before and after: the disk may fail or return meanwhile.
        may_hide_last_copies |= store.may_hide_last_copies().await;
        let findings = compare(store, spans).await?;
        may_hide_last_copies |= store.may_hide_last_copies().await;
        let needed = findings.matching(may_be_relied_on);
        for confirmers in ask_holders(store, &placement, &needed).await {
            if !placement.may_leave(confirmers.len()) {
                unconfirmed += 1;
            }
        }
        spans = findings.rests;
    }
    if may_hide_last_copies {
        unconfirmed += 1;
    }
    Ok(HandOver { unconfirmed, rows: placement.version(), members: placement.members().clone() })
}

fn may_be_relied_on(finding: Finding) -> bool {
    match finding {
        // An upload may have counted an uncommitted chunk towards its quorum.
        Finding::InPlace | Finding::Misplaced | Finding::Uncommitted => true,
        Finding::Missing | Finding::Garbage => false,
    }
}

/// The chunks about which one holder is asked.
#[derive(Default)]
struct Question {
    /// The position of each among all chunks.
    positions: Vec<usize>,
    held: Vec<Held>,
}

/// Returns, for each chunk, the other holders that confirm their copies.
async fn ask_holders<S: Store>(
    store: &S,
    placement: &Placement,
    chunks: &[IndexEntry],
) -> Vec<Vec<StoreId>> {
    let mut requests = Vec::new();
    for (holder, question) in questions(store.own(), placement, chunks) {
        requests.push(ask_holder(store, holder, question));
    }
    let mut confirmers = vec![Vec::new(); chunks.len()];
    for (holder, positions) in join_all(requests).await {
        for position in positions {
            confirmers[position].push(holder);
        }
    }
    confirmers
}

fn questions(
    own: StoreId,
    placement: &Placement,
    chunks: &[IndexEntry],
) -> BTreeMap<StoreId, Question> {
    let mut questions = BTreeMap::<StoreId, Question>::new();
    for (position, &IndexEntry { name, slot, .. }) in chunks.iter().enumerate() {
        for holder in placement.holders(slot).iter().filter(|holder| **holder != own) {
            let question = questions.entry(*holder).or_default();
            question.positions.push(position);
            question.held.push(Held { name, slot, version: placement.row_version(slot) });
        }
    }
    questions
}

/// Returns the holder, and the positions of the chunks that it confirms in time.
async fn ask_holder<S: Store>(
    store: &S,
    holder: StoreId,
    question: Question,
) -> (StoreId, Vec<usize>) {
    let request = store.ask_to_confirm(holder, question.held);
    let response = store.timeout(S::TIMING.store_timeout, request).await;
    let answers = question.positions.into_iter().zip(response.flatten().unwrap_or_default());
    let confirmed = answers.filter_map(|(position, has_copy)| has_copy.then_some(position));
    (holder, confirmed.collect())
}

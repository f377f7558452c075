//! Finds out whether other members have the chunks of this store: before it frees misplaced ones, and before its member leaves.

use super::examine::compare;
use crate::Error;
use crate::limits::{COMPARED_CHUNKS_MAX, STORE_TIMEOUT};
use crate::shared::Shared;
use crate::stores::{self, Held, Request, Response};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_catalog::HandOver;
use synod_chunk_store::{ChunkStore, IndexEntry};
use synod_consensus::StoreId;
use synod_files_rules::{Finding, Placement, Span};
use tokio::time::timeout;

/// Frees the misplaced chunks that all holders have confirmed, and returns the others.
pub(super) async fn hand_over(
    shared: &Arc<Shared>,
    chunks: Vec<IndexEntry>,
) -> Result<Vec<IndexEntry>, Error> {
    if chunks.is_empty() {
        return Ok(chunks);
    }
    let asked = shared.cluster.confirmed_placement().await?;
    let mut confirmed = Vec::new();
    for chunks in chunks.chunks(COMPARED_CHUNKS_MAX) {
        confirmed.extend(confirmations(shared, &asked, chunks).await);
    }
    let on_thread = Arc::clone(shared);
    // On the store's thread and by the newest placement: this store may have confirmed these copies to others since it asked.
    let free = move |store: &mut ChunkStore| {
        let Ok(newest) = on_thread.cluster.placement() else { return Ok(chunks) };
        let may_free = |(chunk, confirmed): &(IndexEntry, Vec<StoreId>)| {
            newest.may_free(
                on_thread.cluster.own,
                chunk.slot,
                asked.row_version(chunk.slot),
                confirmed,
            )
        };
        let (freed, kept): (Vec<_>, Vec<_>) = chunks.into_iter().zip(confirmed).partition(may_free);
        store.free(&freed.iter().map(|(chunk, _)| chunk.name).collect::<Vec<_>>())?;
        on_thread.backlog.count(|summary| summary.freed += freed.len() as u64);
        Ok(kept.into_iter().map(|(chunk, _)| chunk).collect())
    };
    Ok(shared.store.run(free).await?.unwrap_or_default())
}

/// Counts the chunks that would not be safe without this member. The store must accept none any more.
pub(super) async fn count_unconfirmed(shared: &Arc<Shared>) -> Result<HandOver, Error> {
    shared.store.settle().await?;
    let placement = shared.cluster.confirmed_placement().await?;
    let (mut spans, mut unconfirmed) = (vec![Span::ALL], 0);
    while !spans.is_empty() {
        let (findings, rests) = compare(shared, spans).await?;
        // An upload may have counted an uncommitted chunk towards its quorum.
        let needed = findings
            .into_iter()
            .filter(|(_, it)| !matches!(it, Finding::Missing | Finding::Garbage));
        let needed: Vec<IndexEntry> = needed.map(|(chunk, _)| chunk).collect();
        let confirmed = confirmations(shared, &placement, &needed).await;
        unconfirmed += confirmed.iter().filter(|it| !placement.may_leave(it.len())).count() as u64;
        spans = rests;
    }
    Ok(HandOver { unconfirmed, rows: placement.version(), members: placement.members().clone() })
}

/// For each chunk, the other holders that confirm their copies.
async fn confirmations(
    shared: &Arc<Shared>,
    placement: &Placement,
    chunks: &[IndexEntry],
) -> Vec<Vec<StoreId>> {
    let mut questions: BTreeMap<StoreId, (Vec<usize>, Vec<Held>)> = BTreeMap::new();
    for (at, IndexEntry { name, slot, .. }) in chunks.iter().copied().enumerate() {
        for holder in placement.holders(slot).iter().filter(|it| **it != shared.cluster.own) {
            let (places, held) = questions.entry(*holder).or_default();
            places.push(at);
            held.push(Held { name, slot, version: placement.row_version(slot) });
        }
    }
    let ask = |(holder, (places, held))| async move {
        (
            holder,
            places,
            timeout(STORE_TIMEOUT, stores::ask(shared, holder, Request::Confirm(held))).await,
        )
    };
    let mut confirmed = vec![Vec::new(); chunks.len()];
    for (holder, places, response) in join_all(questions.into_iter().map(ask)).await {
        let (places, Ok(Some(Response::Confirmed(has)))): (Vec<usize>, _) = (places, response)
        else {
            continue;
        };
        places
            .into_iter()
            .zip(has)
            .filter(|(_, has)| *has)
            .for_each(|(at, _)| confirmed[at].push(holder));
    }
    confirmed
}

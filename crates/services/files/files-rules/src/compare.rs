//! Compares the chunks of a store with the pieces. There is no list of garbage or of missing copies: this finds both.
//!
//! # Why a live chunk is never garbage
//! The caller lists its chunks, then confirms a read, and then takes the state. A writer's key is committed before its first
//! chunk is sent, so this state can lack the key only because the writer has ended. Only an entry that requires the key
//! creates a piece, so no piece can follow. Clocks and delays decide when a chunk is freed, never whether.

use crate::limits::COMPARED_CHUNKS_MAX;
use crate::{ChunkId, Error, PieceId, Placement, State, WriterId};
use std::collections::BTreeMap;
use synod_chunk_store::{ChunkName, IndexEntry, NAME_BYTES};
use synod_consensus::StoreId;

/// The names of chunks from one through another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Span {
    /// The first name.
    pub first: ChunkName,
    /// The last name.
    pub last: ChunkName,
}

impl Span {
    /// All names.
    pub const ALL: Self =
        Self { first: ChunkName([0; NAME_BYTES]), last: ChunkName([u8::MAX; NAME_BYTES]) };

    /// The names of all chunks that were ever written for a piece.
    #[must_use]
    pub fn of(piece: PieceId) -> Self {
        let within = |name: ChunkName| ChunkId { piece, ..name.into() }.into();
        Self { first: within(Self::ALL.first), last: within(Self::ALL.last) }
    }

    /// The names of this span behind one of them; `None` behind the last one.
    #[must_use]
    pub fn after(self, name: ChunkName) -> Option<Self> {
        let at = name.0.iter().rposition(|it| *it < u8::MAX).filter(|_| name < self.last)?;
        let mut first = name;
        first.0[at] += 1;
        first.0[at + 1..].fill(0);
        Some(Self { first, ..self })
    }
}

/// What a store must do about a chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Finding {
    /// Nothing: a piece names it, and the store is in its row.
    InPlace,
    /// Fetch it: the same, but the store lacks it.
    Missing,
    /// Keep it until the holders have it: a piece names it, and the store is not in its row.
    Misplaced,
    /// Keep it for now: no piece names it, but its writer may still commit one.
    Uncommitted,
    /// Free it: no piece names it, and none ever will.
    Garbage,
}

/// The result of [`State::compare`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Comparison {
    /// The chunks that the store has or should have, by name.
    pub findings: Vec<(IndexEntry, Finding)>,
    /// The part of the span that is left for the next comparison.
    pub rest: Option<Span>,
}

impl State {
    /// Compares the beginning of a span. `held` are the first chunks of the span that the store `own` has, and all of them if
    /// they are fewer than [`COMPARED_CHUNKS_MAX`]. **They must have been listed before the read of this state was confirmed.**
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn compare(
        &self,
        (own, placement): (StoreId, &Placement),
        span: Span,
        held: &[IndexEntry],
    ) -> Result<Comparison, Error> {
        let listed = held.last().filter(|_| held.len() >= COMPARED_CHUNKS_MAX);
        let (named, last) =
            self.named_chunks(Span { last: listed.map_or(span.last, |it| it.name), ..span })?;
        let is_holder = |chunk: &IndexEntry| placement.holders(chunk.slot).contains(&own);
        let mut findings: BTreeMap<ChunkName, (IndexEntry, Finding)> = BTreeMap::new();
        findings.extend(
            named.values().filter(|it| is_holder(it)).map(|it| (it.name, (*it, Finding::Missing))),
        );
        let mut writers: BTreeMap<WriterId, bool> = BTreeMap::new();
        for chunk in held.iter().take_while(|chunk| chunk.name <= last) {
            let finding = match named.get(&chunk.name) {
                Some(named) if is_holder(named) => (*named, Finding::InPlace),
                Some(named) => (*named, Finding::Misplaced),
                None => {
                    let writer = ChunkId::from(chunk.name).stamp.writer;
                    let is_writing = writers
                        .get(&writer)
                        .map_or_else(|| self.has_writer(writer), |it| Ok(*it))?;
                    writers.insert(writer, is_writing);
                    (*chunk, if is_writing { Finding::Uncommitted } else { Finding::Garbage })
                }
            };
            findings.insert(chunk.name, finding);
        }
        Ok(Comparison { findings: findings.into_values().collect(), rest: span.after(last) })
    }

    /// The first chunks of a span that pieces name, and the name up to which there are no others.
    fn named_chunks(
        &self,
        span: Span,
    ) -> Result<(BTreeMap<ChunkName, IndexEntry>, ChunkName), Error> {
        let (first, last) = (ChunkId::from(span.first), ChunkId::from(span.last));
        let mut named = BTreeMap::new();
        for found in self.pieces(first.piece, last.piece) {
            let (id, piece) = found?;
            let start =
                if (id, piece.stamp) == (first.piece, first.stamp) { first.index } else { 0 };
            let chunks = (start..=u32::MAX).map_while(|index| piece.chunk(id, index));
            for (chunk, length) in chunks.take_while(|(chunk, _)| (first..=last).contains(chunk)) {
                let name = chunk.into();
                named.insert(name, IndexEntry { name, slot: piece.slot, length });
                if named.len() == COMPARED_CHUNKS_MAX {
                    return Ok((named, name));
                }
            }
        }
        Ok((named, span.last))
    }
}

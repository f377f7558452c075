//! Protects a phase 1 that makes progress: a long log takes many chunks, and possibly longer than
//! an election timeout. Meanwhile the candidate, and the stores that send it chunks, support no
//! other candidate.
//!
//! # Invariants
//! This delays pre-votes, never promises; and by an election timeout at most, from when the last
//! chunk was asked for or arrived.

use crate::replica::Replica;
use crate::{Instant, StoreId};

/// The candidate whose phase 1 last made progress, and when.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PhaseOneProgress {
    pub(crate) candidate: StoreId,
    pub(crate) at: Instant,
}

impl Replica {
    /// Records progress of the phase 1 of `candidate`, after its first chunk.
    pub(crate) fn note_phase_one_progress(&mut self, candidate: StoreId) {
        self.phase_one_progress = Some(PhaseOneProgress { candidate, at: self.now });
        self.restart_election_timer();
    }

    /// Whether another store's phase 1 made progress within the last election timeout, and is thus
    /// expected to succeed.
    pub(crate) fn protects_phase_one_against(&self, store: StoreId) -> bool {
        self.phase_one_progress.is_some_and(|it| {
            it.candidate != store && self.now.since(it.at) < self.config.election_timeout
        })
    }
}

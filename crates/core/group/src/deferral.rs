//! Defers the work for commits on stores where no request waits for them, so that a steady stream of writes wakes fewer threads.
//!
//! The host allows it with [`Input::Defer`](crate::Input::Defer) while the group has no readers on its store. The store then
//! applies the entries of other stores in batches. If it follows, it also lets its leader keep back the messages that only
//! announce a commit: the next append has the commit index, too.
//!
//! # Invariants
//! - A store's own proposals, reads and questions wait for nothing that is deferred.
//! - A commit message is deferred for at most [`DEFERRAL`], and an entry for at most twice as long.
//! - To the replicas, a deferred message is one that the network has delayed or lost. So safety does not depend on this module.

use crate::limits::{DEFERRAL, DEFERRAL_CONSENT, DEFERRED_ENTRIES_MAX, DEFERRED_PAYLOAD_BYTES_MAX};
use crate::{Consensus, Group, GroupMessage, Outgoing};
use std::collections::BTreeMap;
use synod_consensus::{Body, Entry, EntryKind, Instant, LogIndex, Message, StoreId};

/// What a group defers, and for whom it may.
#[derive(Clone, Default, Debug)]
pub(crate) struct Deferral {
    /// Whether the host allows it on this store.
    is_allowed: bool,
    /// Since when committed entries are kept from the state machine.
    entries_since: Option<Instant>,
    /// The followers that have consented under this store's leadership.
    followers: BTreeMap<StoreId, Follower>,
}

#[derive(Clone, Debug)]
struct Follower {
    consent_until: Instant,
    /// The last entry that it may have proposed itself.
    awaited: LogIndex,
    /// The highest commit index that was sent to it.
    announced: LogIndex,
    /// The newest commit message that was not sent, and when it is due.
    deferred: Option<(Message, Instant)>,
}

impl Deferral {
    /// Appends a message to `out`, unless it is a commit message that may wait.
    pub(crate) fn send(&mut self, now: Instant, outgoing: Outgoing, out: &mut Vec<Outgoing>) {
        let Some(follower) = self.followers.get_mut(&outgoing.to) else {
            return out.push(outgoing);
        };
        let GroupMessage::Consensus(message) = &outgoing.message else {
            // The index in the reply to a read must be known as committed.
            follower.release(outgoing.to, out);
            return out.push(outgoing);
        };
        match message.body {
            Body::Commit { .. } if follower.may_wait(now) => {
                return follower.defer(now, message.clone());
            }
            Body::Commit { committed }
            | Body::Append { committed, .. }
            | Body::Heartbeat { committed, .. } => {
                follower.announced = follower.announced.max(committed);
                follower.deferred = None;
            }
            _ => follower.release(outgoing.to, out),
        }
        out.push(outgoing);
    }

    /// Notes that `store` waits for the commit of the entry at `index`.
    pub(crate) fn awaited_by(&mut self, store: StoreId, index: LogIndex) {
        if let Some(follower) = self.followers.get_mut(&store) {
            follower.awaited = index;
        }
    }

    /// Sends the commit messages that are due.
    pub(crate) fn tick(&mut self, now: Instant, out: &mut Vec<Outgoing>) {
        for (store, follower) in &mut self.followers {
            if follower.due() <= now {
                follower.release(*store, out);
            }
        }
    }

    /// Sends all commit messages, and forgets who has consented.
    pub(crate) fn end_leadership(&mut self, out: &mut Vec<Outgoing>) {
        for (store, mut follower) in std::mem::take(&mut self.followers) {
            follower.release(store, out);
        }
    }

    pub(crate) fn keeps_entries(&self) -> bool {
        self.entries_since.is_some()
    }

    pub(crate) fn next_timeout(&self) -> Instant {
        // Any input after `DEFERRAL` releases the entries. So the timer wakes the host only when the writes have ended.
        let of_entries = self.entries_since.map(|since| since.after(DEFERRAL * 2));
        let of_followers = self.followers.values().map(Follower::due);
        of_followers.chain(of_entries).min().unwrap_or(Instant::NEVER)
    }
}

impl Follower {
    fn may_wait(&self, now: Instant) -> bool {
        now < self.consent_until && self.announced >= self.awaited
    }

    fn due(&self) -> Instant {
        self.deferred.as_ref().map_or(Instant::NEVER, |(_, due)| *due)
    }

    fn defer(&mut self, now: Instant, message: Message) {
        let due = self.due().min(now.after(DEFERRAL));
        self.deferred = Some((message, due));
    }

    fn release(&mut self, to: StoreId, out: &mut Vec<Outgoing>) {
        if let Some((message, _)) = self.deferred.take() {
            out.push(Outgoing { to, message: GroupMessage::Consensus(message) });
        }
    }
}

impl<C: Consensus> Group<C> {
    pub(crate) fn allow_deferral(&mut self, is_allowed: bool) {
        let was_allowed = std::mem::replace(&mut self.deferral.is_allowed, is_allowed);
        if (is_allowed || was_allowed)
            && let Some(leader) = self.leader_elsewhere()
        {
            self.send(leader, GroupMessage::DeferCommits { is_allowed });
        }
    }

    /// Handles a follower's consent, or its withdrawal.
    pub(crate) fn follower_allows_deferral(&mut self, store: StoreId, is_allowed: bool) {
        if !is_allowed {
            if let Some(mut follower) = self.deferral.followers.remove(&store) {
                follower.release(store, &mut self.effects.messages);
            }
            return;
        }
        if !self.is_leader() {
            return;
        }
        let consent_until = self.now.after(DEFERRAL_CONSENT);
        let follower = self.deferral.followers.entry(store).or_insert(Follower {
            consent_until,
            awaited: self.replica.last_index(),
            announced: LogIndex::ZERO,
            deferred: None,
        });
        follower.consent_until = consent_until;
    }

    /// Decides whether the committed entries go to the state machine now.
    pub(crate) fn defer_or_release_entries(&mut self) {
        let since = self.deferral.entries_since.unwrap_or(self.now);
        let keeps = self.now < since.after(DEFERRAL) && self.may_defer_entries();
        self.deferral.entries_since = keeps.then_some(since);
    }

    fn may_defer_entries(&self) -> bool {
        let is_read = self.reads.rounds_under_way() > 0 || !self.read_waits.is_empty();
        if !self.deferral.is_allowed || is_read || !self.ask_waits.is_empty() {
            return false;
        }
        let (first, last) = (self.last_taken.next(), self.replica.applicable());
        if last < first || last.0 - first.0 >= DEFERRED_ENTRIES_MAX {
            return false;
        }
        let own = self.config.consensus.store;
        let may_wait = |entry: &Entry| {
            entry.kind == EntryKind::Command
                && entry.origin.store != own
                && entry.payload.len() <= DEFERRED_PAYLOAD_BYTES_MAX
        };
        (first.0..=last.0).all(|index| self.replica.entry(LogIndex(index)).is_some_and(may_wait))
    }
}

//! A member whose state is damaged: it gives up the leadership, and fetches the state of an intact member.
//!
//! 1. The host reports the damage. The member goes on applying entries if it can: all others may be damaged, too.
//! 2. It tells the others once in each election timeout, and asks one of them in turn for a snapshot.
//! 3. With the first offer it pauses applying, so that the next snapshot includes all that it has applied.
//! 4. The host writes that snapshot to a new engine, and switches to it once the log has reached the snapshot.
//!
//! # Invariants
//! - The replica keeps its log and its promise, and votes as before. To consensus, the member is a slow state machine.
//! - The published state never goes back, and the old one stays until the new one is complete and durable.

use crate::limits::{DAMAGE_ELECTION_TIMEOUTS, HAND_OVER_DOUBLINGS_MAX, PAUSED_APPEND_BYTES_MAX};
use crate::snapshot_sessions::IncomingSnapshot;
use crate::{Consensus, Group, GroupMessage};
use std::collections::BTreeMap;
use synod_consensus::{Body, Instant, Message, StoreId};

/// How badly a state is damaged, the lesser first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Damage {
    /// Some reads fail, but entries are applied.
    Degraded,
    /// Entries cannot be applied. The host drops those that it takes.
    Halted,
}

/// What a member with a damaged state may do besides giving up the leadership.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Repair {
    /// Nothing: the others may not know [`GroupMessage::StateDamaged`].
    None,
    /// Tell the others.
    Announce,
    /// Also fetch a snapshot.
    Rebuild,
}

/// What a member knows of damaged states in its group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Damages {
    own: Option<OwnDamage>,
    /// Whether the host has yet to confirm the switch to a rebuilt state. Its reports until then are about the old one.
    is_switching: bool,
    /// What other members have said, and until when it counts.
    peers: BTreeMap<StoreId, (Damage, Instant)>,
}

#[derive(Clone, Debug)]
struct OwnDamage {
    damage: Damage,
    repair: Repair,
    /// When to tell the others again.
    due: Instant,
    /// How often they were told.
    rounds: usize,
    /// Applying pauses until then, for a snapshot that is new enough.
    paused_until: Option<Instant>,
    /// The size of the entries that have arrived during the pause.
    appended_bytes: usize,
    /// The attempts to give up this leadership, and the earliest time of the next one.
    hand_overs: u32,
    hand_over_at: Instant,
}

impl<C: Consensus> Group<C> {
    pub(crate) fn state_damaged(&mut self, damage: Damage, repair: Repair) {
        if self.damages.is_switching {
            return;
        }
        let own = self.damages.own.get_or_insert(OwnDamage {
            damage,
            repair,
            due: self.now,
            rounds: 0,
            paused_until: None,
            appended_bytes: 0,
            hand_overs: 0,
            hand_over_at: self.now,
        });
        (own.damage, own.repair) = (damage, repair);
    }

    /// Called when the group asks the host to switch to a rebuilt state.
    pub(crate) fn end_damage(&mut self) {
        (self.damages.own, self.damages.is_switching) = (None, true);
    }

    pub(crate) fn state_rebuilt(&mut self) {
        self.damages.is_switching = false;
    }

    pub(crate) fn peer_damaged(&mut self, from: StoreId, damage: Damage, wants_snapshot: bool) {
        self.damages.peers.retain(|_, (_, until)| *until > self.now);
        self.damages.peers.insert(from, (damage, self.damage_deadline()));
        let is_source =
            |it: &IncomingSnapshot| it.is_rebuild && it.from == from && !it.is_finishing();
        if self.incoming.as_ref().is_some_and(is_source) {
            self.give_up();
        }
        let is_member = self.replica.membership().stores().any(|store| store == from);
        if wants_snapshot && is_member && self.damages.own.is_none() {
            self.snapshot_needed(from);
        }
    }

    fn damage_deadline(&self) -> Instant {
        self.now.after(self.config.consensus.election_timeout * DAMAGE_ELECTION_TIMEOUTS)
    }

    /// The damage of a member's state, as far as this one knows.
    pub(crate) fn damage_of(&self, store: StoreId) -> Option<Damage> {
        if store == self.config.consensus.store {
            return self.damages.own.as_ref().map(|own| own.damage);
        }
        self.damages.peers.get(&store).filter(|(_, until)| *until > self.now).map(|it| it.0)
    }

    /// Whether the next snapshot is to replace a damaged state.
    pub(crate) fn wants_rebuild(&self) -> bool {
        self.damages.own.as_ref().is_some_and(|own| own.repair == Repair::Rebuild)
    }

    /// Whether entries wait because of damage. Clients are refused meanwhile, so that they try another member.
    pub(crate) fn is_paused(&self) -> bool {
        self.damages.own.as_ref().is_some_and(|own| {
            let rebuilds = self.incoming.as_ref().is_some_and(|incoming| incoming.is_rebuild);
            own.damage == Damage::Halted || own.paused_until.is_some() || rebuilds
        })
    }

    /// Pauses after the offer of a snapshot that lacks entries which were applied here, and soon asks again.
    pub(crate) fn await_newer_snapshot(&mut self) {
        let (until, soon) =
            (self.damage_deadline(), self.now.after(self.config.consensus.heartbeat_interval));
        if let Some(own) = &mut self.damages.own {
            (own.paused_until, own.due) = (Some(until), own.due.min(soon));
        }
    }

    /// Whether to treat a message as lost, because too many entries wait in memory for the end of a pause.
    pub(crate) fn drops_during_pause(&mut self, message: &Message) -> bool {
        let is_paused = self.is_paused();
        let (Some(own), Body::Append { entries, .. }) = (&mut self.damages.own, &message.body)
        else {
            return false;
        };
        let bytes: usize = entries.iter().map(|entry| entry.weight_bytes()).sum();
        own.appended_bytes = if is_paused { own.appended_bytes.saturating_add(bytes) } else { 0 };
        own.appended_bytes > PAUSED_APPEND_BYTES_MAX
    }

    pub(crate) fn next_damage_timeout(&self) -> Instant {
        self.damages.own.as_ref().map_or(Instant::NEVER, |own| own.due)
    }

    pub(crate) fn tick_damage(&mut self) {
        let Some(mut own) = self.damages.own.take_if(|own| own.due <= self.now) else { return };
        own.due = self.now.after(self.config.consensus.election_timeout);
        own.paused_until.take_if(|until| *until <= self.now);
        if own.repair != Repair::None {
            self.announce(&own);
            own.rounds += 1;
        }
        if !self.is_leader() {
            own.hand_overs = 0;
        } else if own.hand_over_at <= self.now {
            self.hand_over(&mut own);
        }
        self.damages.own = Some(own);
    }

    fn announce(&mut self, own: &OwnDamage) {
        let others =
            self.replica.membership().stores().filter(|it| *it != self.config.consensus.store);
        let others: Vec<StoreId> = others.collect();
        let asks = own.repair == Repair::Rebuild && self.incoming.is_none() && !self.is_leader();
        let intact =
            others.iter().copied().filter(|store| asks && self.damage_of(*store).is_none());
        let source = in_turn(intact, own.rounds);
        for store in others {
            let (damage, wants_snapshot) = (own.damage, source == Some(store));
            self.send(store, GroupMessage::StateDamaged { damage, wants_snapshot });
        }
    }

    /// Offers the leadership to a voter with a better state. Proposals wait during an attempt, so failures back off.
    fn hand_over(&mut self, own: &mut OwnDamage) {
        let is_better = |store: &StoreId| {
            *store != self.config.consensus.store && self.damage_of(*store) < Some(own.damage)
        };
        let voters = self.replica.membership().voters.iter().copied();
        let Some(to) = in_turn(voters.filter(is_better), own.hand_overs as usize) else { return };
        if self.replica.transfer(self.now, to).is_ok() {
            own.hand_overs += 1;
            let timeouts = 1 << own.hand_overs.min(HAND_OVER_DOUBLINGS_MAX);
            own.hand_over_at = self.now.after(self.config.consensus.election_timeout * timeouts);
        }
    }
}

fn in_turn(stores: impl Iterator<Item = StoreId>, turn: usize) -> Option<StoreId> {
    let stores: Vec<StoreId> = stores.collect();
    stores.get(turn.checked_rem(stores.len())?).copied()
}

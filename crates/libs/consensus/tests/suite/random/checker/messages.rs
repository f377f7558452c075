//! Checks of messages: one vote per term, nothing that contradicts a promise, and no effect of a
//! pre-vote.

use super::Checker;
use crate::random::Checked;
use crate::random::host::Store;
use std::time::Duration;
use synod_consensus::{Ballot, Body, Instant, Message, Role, StoreId};

/// As in [`synod_consensus::Config::local_network`].
pub(super) const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);

impl Checker {
    /// A message leaves a store.
    pub(crate) fn sent(&mut self, from: u64, to: StoreId, message: &Message) -> Checked {
        let ballot = message.ballot;
        let order = self.order(ballot);
        match message.body {
            Body::Vote { .. } => {
                self.campaigns(from, ballot)?;
                self.votes(from, ballot.round, StoreId(from))?;
            }
            Body::Prepare { .. } => self.campaigns(from, ballot)?,
            Body::VoteReply { granted: true } => {
                self.votes(from, ballot.round, to)?;
                self.supports(from, ballot);
            }
            Body::Promise { .. } => self.supports(from, ballot),
            Body::Appended { .. } | Body::HeartbeatReply { .. } => {
                let supported = self.watch(from).supported;
                if order < supported {
                    return Err(format!("{from} follows {ballot}, having supported {supported}"));
                }
            }
            Body::CanvassReply { granted: true } if self.watch(from).is_protecting => {
                return Err(format!("{from} supports {to}, having just heard its leader"));
            }
            _ => {}
        }
        Ok(())
    }

    fn supports(&mut self, store: u64, ballot: Ballot) {
        let order = self.order(ballot);
        let watch = self.watch(store);
        watch.supported = watch.supported.max(order);
        self.supporters.entry(ballot).or_default().insert(StoreId(store));
    }

    /// A ballot is used for one campaign: whoever restarts takes another.
    fn campaigns(&mut self, store: u64, ballot: Ballot) -> Checked {
        let incarnation = self.incarnations[store as usize - 1];
        let first = *self.campaigns.entry(ballot).or_insert((store, incarnation));
        if first == (store, incarnation) {
            return Ok(());
        }
        Err(format!("{store} campaigns under {ballot} again after a restart"))
    }

    fn votes(&mut self, store: u64, term: u64, candidate: StoreId) -> Checked {
        let vote = *self.votes.entry((store, term)).or_insert(candidate);
        if vote == candidate {
            return Ok(());
        }
        Err(format!("{store} votes for {vote} and {candidate} in term {term}"))
    }

    /// A message is about to be handed to a store.
    pub(crate) fn receives(
        &mut self,
        to: u64,
        from: u64,
        message: &Message,
        stores: &[Store],
        now: Instant,
    ) {
        let replica = stores[to as usize - 1].replica.as_ref().expect("it is awake");
        let (promised, leads) = (replica.promised(), replica.soft_state().role == Role::Leader);
        let watch = self.watch(to);
        match message.body {
            Body::Canvass { .. } => {
                let heard = watch.heard_leader.is_some_and(|at| now.since(at) < ELECTION_TIMEOUT);
                watch.is_protecting = heard || leads;
                watch.promised_before_pre_vote = Some(promised);
            }
            Body::Appended { .. } | Body::AppendRefused { .. } | Body::HeartbeatReply { .. }
                if watch.leads == Some(message.ballot) =>
            {
                watch.heard.insert(StoreId(from), now);
            }
            _ => {}
        }
    }

    /// A message was handed to a store, and what it wanted was done.
    pub(crate) fn received(
        &mut self,
        to: u64,
        from: u64,
        message: &Message,
        stores: &[Store],
        now: Instant,
    ) -> Checked {
        let place = &stores[to as usize - 1];
        let Some(replica) = &place.replica else { return Ok(()) };
        let state = replica.soft_state();
        let leading = matches!(
            message.body,
            Body::Append { .. }
                | Body::Commit { .. }
                | Body::Heartbeat { .. }
                | Body::Campaign { .. }
        );
        let watch = self.watch(to);
        if leading && (state.leader, state.ballot) == (Some(StoreId(from)), message.ballot) {
            watch.heard_leader = Some(now);
        }
        let Some(promised) = watch.promised_before_pre_vote.take() else { return Ok(()) };
        let protects = std::mem::take(&mut watch.is_protecting);
        if promised != replica.promised() {
            return Err(format!("a pre-vote changed the promise of {to}"));
        }
        let answers = place.disk.queue.back().map(|it| &it.write.responses[..]);
        let supports = |it: &synod_consensus::Envelope| {
            it.to == StoreId(from) && it.message.body == Body::CanvassReply { granted: true }
        };
        if protects && answers.is_some_and(|it| it.iter().any(supports)) {
            return Err(format!("{to} supports {from}, having just heard its leader"));
        }
        Ok(())
    }
}

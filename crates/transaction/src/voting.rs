//! Decides a three-phase attempt: Paxos, with groups as acceptors.
//!
//! # Invariants
//! - "Committed" is first proposed by the coordinator, under ballot 0, after every participant has prepared.
//! - A ballot with a reduced quorum is higher than every ballot with a majority.

use crate::task::{Io, until};
use crate::{
    CALL_BACKOFF_MAX, CALL_BACKOFF_MIN, CALL_RETRY_TIMEOUT, Lost, Rejection, TransactionFault,
};
use std::collections::BTreeSet;
use synod_consensus::GroupId;
use synod_mvcc::{Attempt, Fate, TransactionCommand, TransactionReply, VoteReply, VoteStep};

/// Marks the ballots whose quorum is all voters that were not deleted, because those are no majority.
const REDUCED: u64 = 1 << 63;

/// A new ballot exceeds the highest known one by up to this much, so that one of two competing resolvers wins.
const BALLOT_SPREAD: u64 = 16;

/// A decision that a quorum has accepted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Chosen {
    ballot: u64,
    pub(crate) fate: Fate,
    /// Otherwise the attempt may have ended differently long ago, and no participant has its intents any more.
    pub(crate) is_first: bool,
}

/// One proposer's view of the voters of an attempt.
pub(crate) struct Voters<'a> {
    io: &'a Io,
    attempt: &'a Attempt,
    /// Those that were not deleted, as far as is known.
    left: BTreeSet<GroupId>,
    majority: usize,
    /// The highest ballot that any has promised, without [`REDUCED`].
    promised: u64,
}

impl<'a> Voters<'a> {
    pub(crate) fn of(io: &'a Io, attempt: &'a Attempt) -> Self {
        let mut left: BTreeSet<GroupId> = attempt.participants.iter().copied().collect();
        if left.len().is_multiple_of(2) {
            left.insert(GroupId::DEFAULT);
        }
        Self { io, attempt, majority: left.len() / 2 + 1, left, promised: 0 }
    }

    /// The coordinator's proposal to commit. If no majority accepts it, finds the decision as a resolver would.
    pub(crate) async fn pre_commit(&mut self) -> Option<Chosen> {
        let is_hasty = self.io.has(TransactionFault::PreCommitWithoutMajority);
        let (quorum, fate) = (if is_hasty { 1 } else { self.majority }, Fate::Committed);
        match self.ask(0, VoteStep::Accept(fate), quorum).await {
            Some(_) => Some(Chosen { ballot: 0, fate, is_first: true }),
            None => self.decide().await,
        }
    }

    /// Finds the decision, which is the abort unless a voter has accepted another. `None` without a quorum.
    pub(crate) async fn decide(&mut self) -> Option<Chosen> {
        let (give_up_at, mut tries) = (self.io.now().after(CALL_RETRY_TIMEOUT), 0);
        loop {
            let chosen = self.try_ballot().await;
            if chosen.is_some() || self.io.now() >= give_up_at {
                return chosen;
            }
            tries += 1;
            self.io.sleep_until(self.io.backoff(tries, CALL_BACKOFF_MIN, CALL_BACKOFF_MAX)).await;
        }
    }

    async fn try_ballot(&mut self) -> Option<Chosen> {
        let quorum = self.majority.min(self.left.len()).max(1);
        let reduced = if quorum < self.majority { REDUCED } else { 0 };
        let ballot = reduced | (self.promised + 1 + self.io.draw() % BALLOT_SPREAD);
        let promises = self.ask(ballot, VoteStep::Promise, quorum).await?;
        let highest = promises.iter().filter_map(|it| it.accepted).max_by_key(|it| it.0);
        let fate = highest.map_or(Fate::Aborted, |(_, fate)| fate);
        let accepts = self.ask(ballot, VoteStep::Accept(fate), quorum).await?;
        let is_first = !promises.iter().chain(&accepts).any(|it| it.is_below_floor);
        Some(Chosen { ballot, fate, is_first })
    }

    /// Asks all voters at once. Returns the replies of a quorum that has taken the step.
    async fn ask(&mut self, ballot: u64, step: VoteStep, quorum: usize) -> Option<Vec<VoteReply>> {
        let (io, attempt, mut asked) = (self.io, self.attempt, Vec::new());
        for &group in &self.left {
            asked.push(async move { (group, vote(io, group, attempt, ballot, step).await) });
        }
        let enough = |replies: &[(GroupId, Result<VoteReply, Lost>)]| {
            replies.iter().filter(|it| it.1.is_ok_and(|it| it.is_granted)).count() >= quorum
        };
        let mut granted = Vec::new();
        for (group, reply) in until(asked, enough).await {
            match reply {
                Ok(reply) => {
                    self.promised = self.promised.max(reply.promised & !REDUCED);
                    granted.extend(reply.is_granted.then_some(reply));
                }
                Err(Lost::Rejected(Rejection::NoSuchGroup)) => drop(self.left.remove(&group)),
                Err(_) => {}
            }
        }
        (granted.len() >= quorum).then_some(granted)
    }
}

impl Chosen {
    /// Resolves in a participant. Returns whether its intents are gone: it refuses once a higher ballot has begun.
    pub(crate) async fn apply(self, io: &Io, attempt: &Attempt, group: GroupId) -> bool {
        let apply = || vote(io, group, attempt, self.ballot, VoteStep::Apply(self.fate));
        io.retry(apply).await.is_ok_and(|reply| reply.is_granted)
    }
}

async fn vote(
    io: &Io,
    group: GroupId,
    attempt: &Attempt,
    ballot: u64,
    step: VoteStep,
) -> Result<VoteReply, Lost> {
    match io
        .step(group, TransactionCommand::Vote { attempt: attempt.clone(), ballot, step })
        .await?
    {
        TransactionReply::Voted(reply) => Ok(reply),
        _ => Err(Lost::Unknown),
    }
}

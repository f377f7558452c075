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
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{Attempt, Fate, TransactionCommand, TransactionReply, VoteReply, VoteStep};

/// Marks the ballots whose quorum is all voters that were not deleted, because those are no majority.
const REDUCED: u64 = 1 << 63;

/// A new ballot exceeds the highest known one by up to this much, so that one of two competing resolvers wins.
const BALLOT_SPREAD: u64 = 16;

/// After a ballot that has failed, a proposer waits at least this many times as long as it took. The proposer that has outbid it needs
/// three round trips without another ballot, and every node and participant may have a resolver.
const GIVE_WAY_FACTOR: u32 = 4;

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
    pub(crate) attempt: Attempt,
    /// Those that were not deleted, as far as is known.
    left: BTreeSet<GroupId>,
    majority: usize,
    /// The highest ballot that any has promised, without [`REDUCED`].
    promised: u64,
    /// How many ballots have failed.
    failures: u32,
    /// No ballot begins before this time.
    next_ballot_at: Instant,
}

impl<'a> Voters<'a> {
    pub(crate) fn of(io: &'a Io, attempt: &Attempt) -> Self {
        let mut left: BTreeSet<GroupId> = attempt.participants.iter().copied().collect();
        if left.len().is_multiple_of(2) {
            left.insert(GroupId::DEFAULT);
        }
        let (attempt, majority) = (attempt.clone(), left.len() / 2 + 1);
        Self { io, attempt, majority, left, promised: 0, failures: 0, next_ballot_at: io.now() }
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
    async fn decide(&mut self) -> Option<Chosen> {
        let give_up_at = self.io.now().after(CALL_RETRY_TIMEOUT);
        loop {
            let began = self.io.now();
            let chosen = self.try_ballot().await;
            if chosen.is_some() || self.io.now() >= give_up_at {
                return chosen;
            }
            self.give_way(began);
            self.io.sleep_until(self.next_ballot_at).await;
        }
    }

    /// Runs a ballot, unless one has failed a moment ago. Returns whether the intents in `group` are gone.
    ///
    /// The decision goes to all participants, so that their resolvers need no ballots of their own.
    pub(crate) async fn try_to_end(&mut self, group: GroupId) -> bool {
        let began = self.io.now();
        if began < self.next_ballot_at {
            return false;
        }
        if let Some(chosen) = self.try_ballot().await {
            let (io, attempt) = (self.io, &self.attempt);
            let apply = |&it| async move { (it, chosen.apply(io, attempt, it).await) };
            let applying = attempt.participants.iter().map(apply).collect();
            let ended = until(applying, |ended| ended.iter().any(|it| it.0 == group)).await;
            if ended.contains(&(group, true)) {
                return true;
            }
        }
        self.give_way(began);
        false
    }

    /// Postpones the next ballot, after one that `began` then has failed.
    fn give_way(&mut self, began: Instant) {
        self.failures += 1;
        let least = (self.io.now().since(began) * GIVE_WAY_FACTOR).max(CALL_BACKOFF_MIN);
        self.next_ballot_at = self.io.backoff(self.failures, least, CALL_BACKOFF_MAX);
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
        let (io, attempt, mut asked) = (self.io, &self.attempt, Vec::new());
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

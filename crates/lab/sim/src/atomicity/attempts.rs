//! Derives the fate of every attempt from the logs alone, not from the records that key spaces keep,
//! and checks that none is decided both ways or left open.

use crate::check::{ExecutedCommand, ReplayedLog};
use crate::time::Micros;
use crate::violation::{Property, Violation};
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::GroupId;
use synod_mvcc::{
    Attempt, Command, Commit, CommitProtocol, Fate, Reply, Settlement, TransactionCommand,
    TransactionId, TransactionReply, VoteStep,
};

/// The key spaces that were deleted, and when.
type Deleted = BTreeMap<GroupId, Micros>;

/// The end of an attempt's intents in one group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resolution<'a> {
    pub(super) entry: &'a ExecutedCommand,
    pub(super) fate: Fate,
    /// The ballot that it relies on, with three phases.
    ballot: Option<u64>,
}

/// A voter's acceptance of a decision.
#[derive(Clone, Copy, Debug)]
struct Acceptance {
    voter: GroupId,
    at: Micros,
    ballot: u64,
    fate: Fate,
    /// Otherwise votes may have been removed, and a late ballot can choose anything without effect.
    counts: bool,
}

/// What the logs of all groups say about one attempt.
#[derive(Default, Debug)]
pub(super) struct LoggedAttempt<'a> {
    attempt: Option<&'a Attempt>,
    pub(super) prepared: BTreeMap<GroupId, &'a ExecutedCommand>,
    /// The entries of the default key space that committed it.
    pub(super) commits: Vec<&'a ExecutedCommand>,
    /// The fates that the default key space has reported.
    settled: Vec<Fate>,
    acceptances: Vec<Acceptance>,
    pub(super) resolved: BTreeMap<GroupId, Resolution<'a>>,
}

/// All attempts in the logs.
pub(super) type Attempts<'a> = BTreeMap<TransactionId, LoggedAttempt<'a>>;

/// Collects the attempts.
///
/// # Errors
/// Returns the first one that was prepared twice in a group, or that wrote without being prepared.
pub(super) fn collect<'a>(
    logs: &'a BTreeMap<GroupId, ReplayedLog>,
    deleted: &Deleted,
) -> Result<Attempts<'a>, Violation> {
    let mut attempts = Attempts::new();
    for (group, log) in logs {
        for entry in &log.executed {
            let (Command::Transaction(command), Ok(Reply::Transaction(reply))) =
                (&entry.command, &entry.applied.result)
            else {
                continue;
            };
            let Some(id) = transaction_of(command) else { continue };
            let is_deleted = deleted.get(group).is_some_and(|at| *at <= entry.at);
            let noted =
                attempts.entry(id).or_default().note((*group, is_deleted), entry, command, *reply);
            noted.map_err(|detail| violation(id, entry.at, &detail))?;
        }
    }
    Ok(attempts)
}

fn transaction_of(command: &TransactionCommand) -> Option<TransactionId> {
    match command {
        TransactionCommand::Prepare(attempt, _)
        | TransactionCommand::Vote { attempt, .. }
        | TransactionCommand::Commit(Commit { attempt: Some(attempt), .. }) => {
            Some(attempt.transaction)
        }
        TransactionCommand::Settle { transaction, .. }
        | TransactionCommand::Resolve(transaction, _) => Some(*transaction),
        _ => None,
    }
}

pub(super) fn violation(id: TransactionId, at: Micros, detail: &str) -> Violation {
    Violation { property: Property::Atomicity, at, detail: format!("{id}: {detail}") }
}

impl<'a> LoggedAttempt<'a> {
    fn note(
        &mut self,
        (group, is_deleted): (GroupId, bool),
        entry: &'a ExecutedCommand,
        command: &'a TransactionCommand,
        reply: TransactionReply,
    ) -> Result<(), String> {
        match (command, reply) {
            (TransactionCommand::Prepare(attempt, _), _) => {
                self.attempt = Some(attempt);
                if self.prepared.insert(group, entry).is_some() {
                    return Err(format!("it was prepared twice in {group:?}"));
                }
            }
            (TransactionCommand::Commit(commit), _) => {
                self.attempt = commit.attempt.as_ref();
                self.commits.push(entry);
            }
            (_, TransactionReply::Settled(Settlement::Committed(_))) => {
                self.settled.push(Fate::Committed);
            }
            (_, TransactionReply::Settled(Settlement::Aborted)) => self.settled.push(Fate::Aborted),
            (&TransactionCommand::Resolve(_, fate), _) => {
                return self.note_resolution(group, Resolution { entry, fate, ballot: None });
            }
            (&TransactionCommand::Vote { ballot, step, .. }, TransactionReply::Voted(vote)) => {
                let counts = !vote.is_below_floor && !is_deleted;
                match step {
                    VoteStep::Accept(fate) if vote.is_granted => {
                        let (voter, at) = (group, entry.at);
                        self.acceptances.push(Acceptance { voter, at, ballot, fate, counts });
                    }
                    VoteStep::Apply(fate) if vote.is_granted => {
                        let resolution = Resolution { entry, fate, ballot: Some(ballot) };
                        return self.note_resolution(group, resolution);
                    }
                    _ => {}
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn note_resolution(&mut self, group: GroupId, it: Resolution<'a>) -> Result<(), String> {
        let is_open = self.prepared.contains_key(&group) && !self.resolved.contains_key(&group);
        if is_open {
            self.resolved.insert(group, it);
        }
        if it.entry.events.is_empty() || (is_open && it.fate == Fate::Committed) {
            return Ok(());
        }
        Err(format!("a resolution in {group:?} that commits nothing wrote {:?}", it.entry.events))
    }

    pub(super) fn is_three_phase(&self) -> bool {
        self.attempt.is_some_and(|it| it.protocol == CommitProtocol::ThreePhase)
    }

    fn participants(&self) -> &[GroupId] {
        self.attempt.map_or(&[], |attempt| &attempt.participants)
    }

    /// There is an odd number of voters: the default key space makes it so.
    fn majority(&self) -> usize {
        self.participants().len() / 2 + 1
    }

    /// Whether a majority has accepted a decision under a ballot, among these acceptances.
    fn is_chosen(&self, ballot: u64, fate: Fate, among: impl Fn(&Acceptance) -> bool) -> bool {
        let equal = self.acceptances.iter().filter(|it| (it.ballot, it.fate) == (ballot, fate));
        let voters: BTreeSet<GroupId> = equal.filter(|it| among(it)).map(|it| it.voter).collect();
        voters.len() >= self.majority()
    }

    /// Whether a majority of its voters was deleted while it was open. The others then agree with each
    /// other, but perhaps not with the client's response.
    pub(super) fn has_lost_its_voters(&self, deleted: &Deleted) -> bool {
        let times = self.participants().iter().filter_map(|group| deleted.get(group));
        let mut times: Vec<Micros> = times.copied().collect();
        times.sort();
        let Some(lost) = times.get(self.majority() - 1) else { return false };
        let was_open = |group| self.resolved.get(group).is_none_or(|it| it.entry.at >= *lost);
        self.is_three_phase() && self.prepared.keys().any(was_open)
    }

    /// The resolutions that bind the others. A deleted group may resolve after the decision is gone.
    fn resolutions(&self, deleted: &Deleted) -> Vec<(GroupId, Resolution<'a>)> {
        let has_lost_its_voters = self.has_lost_its_voters(deleted);
        let binds = |(group, it): &(GroupId, Resolution<'_>)| {
            deleted.get(group).is_none_or(|at| it.entry.at < *at && !has_lost_its_voters)
        };
        self.resolved.iter().map(|(group, it)| (*group, *it)).filter(binds).collect()
    }

    /// Everything that decides the attempt, or relies on its decision.
    fn fates(&self, deleted: &Deleted) -> Vec<(&'static str, Fate)> {
        let mut fates = Vec::new();
        fates.extend(self.commits.iter().map(|_| ("decided", Fate::Committed)));
        fates.extend(self.settled.iter().map(|fate| ("settled", *fate)));
        if !self.has_lost_its_voters(deleted) {
            let is_chosen = |it: &&Acceptance| self.is_chosen(it.ballot, it.fate, |it| it.counts);
            fates.extend(self.acceptances.iter().filter(is_chosen).map(|it| ("chosen", it.fate)));
        }
        fates.extend(self.resolutions(deleted).iter().map(|(_, it)| ("resolved", it.fate)));
        fates
    }

    /// Returns whether the attempt is committed.
    ///
    /// # Errors
    /// It was decided both ways, resolved without a decision, or has not ended everywhere.
    pub(super) fn check(&self, deleted: &Deleted) -> Result<bool, String> {
        let fates = self.fates(deleted);
        if fates.windows(2).any(|pair| pair[0].1 != pair[1].1) {
            return Err(format!("it has ended both ways: {fates:?}"));
        }
        if self.commits.len() > 1 {
            return Err("it was committed twice".to_owned());
        }
        if !self.has_lost_its_voters(deleted) {
            self.resolutions(deleted).into_iter().try_for_each(|it| self.check_decided(it))?;
        }
        let is_open =
            |group: &&GroupId| !self.resolved.contains_key(group) && !deleted.contains_key(group);
        if let Some(group) = self.prepared.keys().find(is_open) {
            return Err(format!("it stays prepared in {group:?}, after {fates:?}"));
        }
        let is_committed = fates.first().is_some_and(|(_, fate)| *fate == Fate::Committed);
        if is_committed {
            self.check_prepared_first()?;
        }
        Ok(is_committed)
    }

    /// A coordinator that has not proposed to commit may abort without a decision.
    fn check_decided(&self, (group, it): (GroupId, Resolution<'_>)) -> Result<(), String> {
        let is_decided = match (it.ballot, it.fate) {
            (Some(ballot), fate) => self.is_chosen(ballot, fate, |vote| vote.at <= it.entry.at),
            (None, Fate::Committed) => self.commits.iter().any(|commit| commit.at <= it.entry.at),
            (None, Fate::Aborted) => true,
        };
        if is_decided {
            return Ok(());
        }
        Err(format!("it was resolved as {:?} in {group:?} before it was decided", it.fate))
    }

    fn check_prepared_first(&self) -> Result<(), String> {
        let accepted = self.acceptances.iter().filter(|it| it.fate == Fate::Committed);
        let proposed = accepted.map(|it| it.at).chain(self.commits.iter().map(|it| it.at)).min();
        let is_late = |group: &&GroupId| {
            self.prepared.get(group).is_none_or(|entry| proposed.is_some_and(|at| at < entry.at))
        };
        match self.participants().iter().find(is_late) {
            Some(group) => Err(format!("it was committed before it was prepared in {group:?}")),
            None => Ok(()),
        }
    }
}

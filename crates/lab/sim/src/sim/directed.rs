//! Directed runs for tests that measure: a single commit or put, and what it takes.

use super::{Checked, Sim};
use crate::history::{ClientRequest, Response};
use crate::network::StoreIndex;
use crate::plan::{CommitKind, Plan};
use crate::time::MILLISECOND;
use crate::transaction_history::Seen;
use crate::violation::{Property, Violation};
use bytes::Bytes;
use synod_consensus::{GroupId, Role};
use synod_group::Consensus;
use synod_mvcc::{Command, IntentWrite, Put};
use synod_transaction::Outcome;

/// How long a directed run waits for its requests, in microseconds.
const DIRECTED_TIMEOUT: u64 = 60_000 * MILLISECOND;
/// Number of election timeouts after which the store with the highest priority leads.
const ELECTIONS: u64 = 8;

impl Sim {
    /// Writes `key` in each of the groups in one transaction, through a store, without reading it.
    /// Waits until nothing more is done about the transaction, and returns the outcome that its
    /// client received, if it did, and after how many microseconds.
    ///
    /// # Errors
    /// Returns the first violated property.
    pub fn commit_blindly(
        &mut self,
        place: StoreIndex,
        groups: &[GroupId],
        kind: CommitKind,
        key: &str,
    ) -> Result<Option<(Outcome, u64)>, Violation> {
        let (began, index) = (self.now, self.transaction_history.commits.len());
        let put = (Bytes::from(key.to_owned()), IntentWrite::put(format!("t{index}")));
        let writes = groups.iter().map(|group| (*group, vec![put.clone()])).collect();
        self.commit(None, place, Plan { writes, kind, ..Plan::default() }, &Seen::new())?;
        let limit = self.now.plus(DIRECTED_TIMEOUT);
        while self.is_transacting() && self.now < limit {
            let until = self.now.plus(MILLISECOND);
            self.run_until(until)?;
        }
        let response = self.transaction_history.commits[index].response;
        Ok(response.map(|(at, outcome)| (outcome, at.0 - began.0)))
    }

    /// Puts a key in each of the groups at once, through a store, and repeats what an intent
    /// blocked. Returns how long each put took to succeed, in microseconds.
    ///
    /// # Errors
    /// Returns the first violated property. A put that never succeeds is a violation.
    pub fn put_and_wait(
        &mut self,
        place: StoreIndex,
        groups: &[GroupId],
        key: &str,
    ) -> Result<Vec<u64>, Violation> {
        let (began, first) = (self.now, self.history.operations().len());
        let limit = self.now.plus(DIRECTED_TIMEOUT);
        while self.now < limit {
            for group in groups {
                self.repeat_put(place, *group, key, first)?;
            }
            let until = self.now.plus(MILLISECOND);
            self.run_until(until)?;
            let done: Vec<u64> = groups
                .iter()
                .filter_map(|group| self.carried_out(first, *group, began.0))
                .collect();
            if done.len() == groups.len() {
                return Ok(done);
            }
        }
        let detail = format!("a put of {key} never succeeds");
        Err(Violation { property: Property::IntentsEnd, at: self.now, detail })
    }

    /// Sends the put of a directed run, unless it is pending or done. Puts that a failed leader had
    /// accepted are repeated, because nobody else does that.
    fn repeat_put(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        key: &str,
        first: usize,
    ) -> Checked {
        let operations = self.history.operations()[first..].iter();
        let mut own =
            operations.rev().filter(|it| it.client == usize::MAX - 2 && it.group == group);
        let ended = own.next().is_none_or(|it| matches!(it.response, Response::Ended(_)));
        if !ended {
            return Ok(());
        }
        let (key, value) = (Bytes::from(key.to_owned()), Bytes::from_static(b"measured"));
        let command = Command::Put(Put { key, value, ..Put::default() });
        self.send_request(
            usize::MAX - 2,
            place,
            group,
            ClientRequest::Command { command, origin: None },
        )
    }

    fn carried_out(&self, first: usize, group: GroupId, began: u64) -> Option<u64> {
        let operations = self.history.operations()[first..].iter();
        let mut own = operations.filter(|it| it.client == usize::MAX - 2 && it.group == group);
        let done = own.find(|it| {
            matches!(&it.response, Response::Applied { applied, .. } if applied.result.is_ok())
        })?;
        Some(done.ended?.0 - began)
    }

    /// Runs for some elections without clients. Returns the store that leads every group, if there is one.
    ///
    /// # Errors
    /// Returns the first violated property.
    pub fn leader_of_all(&mut self) -> Result<Option<StoreIndex>, Violation> {
        self.clients_active = false;
        self.wait(ELECTIONS * self.scenario.election_timeout.as_micros() as u64)?;
        let leads = |place: &StoreIndex| {
            let process = self.stores[*place].process.as_ref();
            process.is_some_and(|process| {
                let mut members = process.members.values();
                members.all(|it| it.group().replica().soft_state().role == Role::Leader)
            })
        };
        Ok((0..self.stores.len()).find(leads))
    }

    /// Advances the simulated time.
    ///
    /// # Errors
    /// Returns the first violated property.
    pub fn wait(&mut self, micros: u64) -> Checked {
        let until = self.now.plus(micros);
        self.run_until(until)
    }

    /// Returns the number of entries that all groups together have committed.
    #[must_use]
    pub fn entries(&self) -> u64 {
        self.reference_logs.values().map(|reference_log| reference_log.last().0).sum()
    }
}

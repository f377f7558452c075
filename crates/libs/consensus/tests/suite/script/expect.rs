//! `expect`: assertions in scripts. One that fails also fails the script, whatever its output.
//!
//! `expect leader 1`, `no leader`, `committed 3 on 1,2`, `committed below 3 on 1`,
//! `equal logs on 1,2`, `state 1 = a b` (what its state machine applied), `log 1 = a b` (the
//! commands in its log).

use super::setup::number;
use super::world::World;
use synod_consensus::{Entry, EntryKind, LogIndex};

impl World {
    /// Checks what a script insists on.
    pub(crate) fn expect(&mut self, words: &[&str]) -> Result<(), String> {
        match words {
            ["leader", store] => self.expect_leader(number(store)?),
            ["no", "leader"] => match self.all().find(|store| self.leads(*store)) {
                Some(leader) => Err(format!("{leader} leads")),
                None => Ok(()),
            },
            ["committed", "below", index, "on", stores] => {
                let below: u64 = number(index)?;
                self.expect_committed(stores, |committed| committed < below)
            }
            ["committed", index, "on", stores] => {
                let exactly: u64 = number(index)?;
                self.expect_committed(stores, |committed| committed == exactly)
            }
            ["equal", "logs", "on", stores] => self.expect_equal_logs(stores),
            ["state", store, "=", commands @ ..] => {
                let state = &self.place(number(store)?).disk.state;
                let applied = state.iter().filter(|it| it.0 == EntryKind::Command);
                same(applied.map(|it| text(&it.2)).collect(), commands)
            }
            ["log", store, "=", commands @ ..] => {
                let log = self.log_of(number(store)?)?;
                let kept = log.iter().filter(|it| it.kind == EntryKind::Command);
                same(kept.map(|it| text(&it.payload)).collect(), commands)
            }
            _ => Err(format!("'expect {}' is not understood", words.join(" "))),
        }
    }

    /// One leads, and nobody else does under a higher ballot.
    fn expect_leader(&mut self, store: u64) -> Result<(), String> {
        let ballot = |place: &super::world::Store| {
            place.replica.as_ref().map(|replica| replica.soft_state().ballot)
        };
        let leaders = self.all().filter(|store| self.leads(*store));
        let highest = leaders.max_by_key(|store| ballot(&self.stores[*store as usize - 1]));
        match highest {
            Some(leader) if leader == store => Ok(()),
            other => Err(format!("the leader is {other:?}, not {store}")),
        }
    }

    fn expect_committed(
        &mut self,
        stores: &str,
        right: impl Fn(u64) -> bool,
    ) -> Result<(), String> {
        for store in stores.split(',') {
            let store: u64 = number(store)?;
            let committed = self.running(store)?.committed().0;
            if !right(committed) {
                return Err(format!("store {store} has committed {committed}"));
            }
        }
        Ok(())
    }

    /// Entry for entry: in Raft with their terms, in Multi-Paxos without the ballots, which may
    /// differ where something is chosen.
    fn expect_equal_logs(&mut self, stores: &str) -> Result<(), String> {
        let mut first: Option<(u64, Vec<Entry>)> = None;
        for store in stores.split(',') {
            let store: u64 = number(store)?;
            let log = self.log_of(store)?;
            let Some((other, known)) = &first else {
                first = Some((store, log));
                continue;
            };
            let equal = log.len() == known.len()
                && log.iter().zip(known).all(|(one, other)| {
                    super::disk::chosen(one) == super::disk::chosen(other)
                        && one.index == other.index
                });
            if !equal {
                return Err(format!("the logs of {other} and {store} differ"));
            }
        }
        Ok(())
    }

    fn log_of(&mut self, store: u64) -> Result<Vec<Entry>, String> {
        let replica = self.running(store)?;
        let disk = &self.stores[store as usize - 1].disk;
        let range = replica.first_index().0..=replica.last_index().0;
        let entry = |at| replica.entry(LogIndex(at)).or_else(|| disk.entry(LogIndex(at)));
        Ok(range.filter_map(|at| entry(at).cloned()).collect())
    }
}

fn text(payload: &bytes::Bytes) -> String {
    String::from_utf8_lossy(payload).into_owned()
}

fn same(found: Vec<String>, expected: &[&str]) -> Result<(), String> {
    if found == expected {
        return Ok(());
    }
    Err(format!("it is '{}'", found.join(" ")))
}

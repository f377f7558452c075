//! Records the writes and reads of registers. Every value is written once, so a read names its write.

use super::linearizability::{Outcome, Read, Write, check};
use super::moments::Moments;
use crate::clients::Client;
use crate::failure::{Attempt, Failure};
use crate::payload::Value;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use synod_sim_os::elapsed;

/// The registers that exist, by name.
pub(crate) type State = BTreeMap<String, Value>;

#[derive(Default)]
pub(crate) struct History {
    writes: RefCell<Vec<Write>>,
    reads: RefCell<Vec<Read>>,
}

impl History {
    /// Records a request that sets or deletes one register.
    pub(crate) async fn write<T>(
        &self,
        client: &Client,
        (name, value): (&str, Option<Value>),
        request: impl Future<Output = Attempt<T>>,
    ) -> Attempt<T> {
        self.record(client, vec![name.to_owned()], value, None, request).await
    }

    /// Records a request that sets several registers atomically.
    pub(crate) async fn write_all<T>(
        &self,
        client: &Client,
        (names, value): (Vec<String>, Value),
        request: impl Future<Output = Attempt<T>>,
    ) -> Attempt<T> {
        self.record(client, names, Some(value), None, request).await
    }

    /// Records a request that must take effect directly after the write of `expected`. Its register must never be deleted.
    pub(crate) async fn swap<T>(
        &self,
        client: &Client,
        (name, expected, value): (&str, Option<Value>, Value),
        request: impl Future<Output = Attempt<T>>,
    ) -> Attempt<T> {
        self.record(client, vec![name.to_owned()], Some(value), Some(expected), request).await
    }

    async fn record<T>(
        &self,
        client: &Client,
        names: Vec<String>,
        value: Option<Value>,
        expected: Option<Option<Value>>,
        request: impl Future<Output = Attempt<T>>,
    ) -> Attempt<T> {
        let (began, node) = (elapsed(), client.node().name.clone());
        let index = self.writes.borrow().len();
        let write = Write { names, value, expected, began, outcome: Outcome::Unknown, node };
        self.writes.borrow_mut().push(write);
        let result = request.await;
        self.writes.borrow_mut()[index].outcome = match &result {
            Ok(_) => Outcome::Done(elapsed()),
            Err(Failure::NotDone(text)) => Outcome::NotDone(text.clone()),
            Err(Failure::Unknown(_)) => Outcome::Unknown,
        };
        if result.is_ok() {
            client.world.acknowledged_writes.update(|writes| writes + 1);
        }
        result
    }

    /// Records a request that returns the value of one register, and something else.
    pub(crate) async fn read<T>(
        &self,
        client: &Client,
        name: &str,
        request: impl Future<Output = Attempt<(Option<Value>, T)>>,
    ) -> Attempt<(Option<Value>, T)> {
        let (began, node) = (elapsed(), client.node().name.clone());
        let (found, more) = request.await?;
        let read = Read { name: name.to_owned(), found, began, ended: elapsed(), node };
        self.reads.borrow_mut().push(read);
        Ok((found, more))
    }

    /// Records a request that returns all registers that exist, and checks the whole history.
    pub(crate) async fn read_all_and_check(
        &self,
        client: &Client,
        request: impl Future<Output = Attempt<State>>,
    ) -> Attempt {
        let (began, node) = (elapsed(), client.node().name.clone());
        let all = request.await?;
        let (writes, mut reads) = (self.writes.borrow(), self.reads.borrow_mut());
        let written = writes.iter().flat_map(|write| &write.names);
        for name in BTreeSet::from_iter(written.chain(all.keys())) {
            let (found, node) = (all.get(name).copied(), node.clone());
            reads.push(Read { name: name.clone(), found, began, ended: elapsed(), node });
        }
        if let Err(violation) = check(&writes, &reads) {
            require!(History, false, "{violation}");
        }
        Ok(())
    }

    /// Requires that a restored state has existed at one of these moments.
    pub(crate) fn check_existed(&self, state: &State, moments: &mut Moments) {
        if let Err(violation) = moments.narrow(&self.writes.borrow(), &self.reads.borrow(), state) {
            require!(Backup, false, "{violation}");
        }
    }

    /// Requires that a log has no value twice, and none before a write that was acknowledged or seen before its own began.
    pub(crate) fn check_order_in(&self, log: &str, values: &[Value]) {
        let (writes, reads) = (self.writes.borrow(), self.reads.borrow());
        let mut by_value = BTreeMap::from_iter(writes.iter().map(|write| (write.value, write)));
        let mut latest: Option<&Write> = None;
        for value in values {
            let write = by_value.remove(&Some(*value));
            require!(History, write.is_some(), "{log} has {value} twice, or nobody has written it");
            let acknowledged = match write {
                Some(Write { outcome: Outcome::Done(ended), .. }) => Some(*ended),
                _ => None,
            };
            let seen =
                reads.iter().filter(|read| read.found == Some(*value)).map(|read| read.ended);
            if let (Some(known), Some(earlier)) = (seen.chain(acknowledged).min(), latest) {
                require!(History, earlier.began < known, "{log} has {earlier:?} before {write:?}");
            }
            latest = latest.into_iter().chain(write).max_by_key(|write| write.began);
        }
    }

    /// The registers of the newest write, which may be under way.
    pub(crate) fn newest_names(&self) -> Vec<String> {
        self.writes.borrow().last().map(|write| write.names.clone()).unwrap_or_default()
    }
}

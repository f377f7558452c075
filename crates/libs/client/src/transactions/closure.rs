//! Optimistic transactions: a closure reads and writes, and runs again if what it has read has changed.

use super::{
    Advance, Commit, Expression, File, FoundItem, Item, Key, Message, Outcome, Protocol,
    Transactions, pb,
};
use crate::{Compare, Error, KeyValue, Refusal};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use pb::operation::Kind;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

/// How often a closure runs. With the backoff, it gives up after about 10 s of conflicts.
const ATTEMPTS_MAX: u32 = 48;

/// The longest backoff after the first conflict: about the time of a commit.
const BACKOFF_MIN: Duration = Duration::from_millis(4);

/// The longest backoff, which leaves room for about a hundred other commits.
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// One run of the closure of [`Transactions::run`]. It keeps writes until the closure returns, and its reads see them.
/// Clones are the same transaction.
#[derive(Clone, Debug)]
pub struct Transaction {
    transactions: Transactions,
    attempt: u32,
    state: Arc<Mutex<State>>,
}

#[derive(Clone, Default, Debug)]
struct State {
    read: BTreeMap<Key, Option<KeyValue>>,
    items: Vec<FoundItem>,
    /// The number of requests that both come from. One alone is a consistent snapshot.
    read_requests: usize,
    /// The place of each key's last write among all writes, and its value; `None` deletes.
    written: BTreeMap<Key, (usize, Option<Bytes>)>,
    writes: usize,
    /// Increments, files, messages, offsets, id and protocol.
    commit: Commit,
}

impl Transactions {
    /// Runs a closure as one strictly serializable transaction, and returns its result.
    ///
    /// Its writes commit if it returns `Ok` and no key that it has read has changed. After a change it runs again, with
    /// backoff, so it should have no other effects. Two reads of a run may see different moments, but the result of such a
    /// run is never returned, not even an error.
    ///
    /// # Errors
    /// The closure's error, and then nothing was written. [`Error::Unavailable`] after about 10 s of conflicts.
    /// [`Error::Unknown`] if the last run may have committed; see [`Transaction::id`].
    pub async fn run<T, E, F>(&self, mut body: impl FnMut(Transaction) -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
        E: From<Error>,
    {
        for attempt in 1..=ATTEMPTS_MAX {
            if attempt > 1 {
                tokio::time::sleep(backoff(attempt - 1)).await;
            }
            let state = Arc::default();
            let transaction = Transaction { transactions: self.clone(), attempt, state };
            let result = body(transaction.clone()).await;
            let state = std::mem::take(&mut *transaction.state());
            let is_valid = if result.is_ok() && state.has_effect() {
                self.commit_run(state).await?
            } else {
                self.is_consistent(state).await?
            };
            if is_valid {
                return result;
            }
        }
        let text = format!("other commits changed the transaction's keys {ATTEMPTS_MAX} times");
        Err(Error::Unavailable(text).into())
    }

    /// Returns `false` after a conflict. Another run cannot help against an offset that has moved.
    async fn commit_run(&self, state: State) -> Result<bool, Error> {
        let reads = state.read.len() + state.items.len();
        let answer = self.commit(state.clone().into_commit()).await?;
        let Some(implied) = answer.failed_condition.and_then(|at| at.checked_sub(reads)) else {
            return Ok(answer.outcome == Outcome::Committed);
        };
        let Some(increment) = state.increment_at(implied) else {
            let why =
                "the consumer group is not at the expected offset: continue at its committed one";
            return Err(refused(Code::Aborted, why.into()));
        };
        let why = format!("the increment of \"{}\" is out of bounds", increment.key.escape_ascii());
        // The closure may have computed the increment from a key that has changed since.
        if reads > 0 && !self.is_current(state).await? {
            return Ok(false);
        }
        Err(refused(Code::OutOfRange, why))
    }

    /// Whether there was a moment at which all keys were as they were read.
    async fn is_consistent(&self, state: State) -> Result<bool, Error> {
        if state.read_requests <= 1 {
            return Ok(true);
        }
        self.is_current(state).await
    }

    /// Whether all keys still are as they were read.
    async fn is_current(&self, state: State) -> Result<bool, Error> {
        let (keys, seen): (Vec<_>, Vec<_>) = state.read.into_iter().unzip();
        let items = state.items.iter().map(|it| it.key.clone()).collect();
        Ok(self.read_with_items(keys, items).await? == (seen, state.items))
    }
}

fn refused(code: Code, message: String) -> Error {
    Error::Refused(Refusal { code, message, compacted_at: None })
}

/// A random time up to a limit that doubles with each conflict.
fn backoff(conflicts: u32) -> Duration {
    let limit = BACKOFF_MIN.saturating_mul(2u32.saturating_pow(conflicts - 1)).min(BACKOFF_MAX);
    limit.mul_f64(RandomState::new().hash_one(conflicts) as f64 / u64::MAX as f64)
}

impl Transaction {
    /// Returns the value of a key or znode; `None` if it does not exist.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get(&self, key: impl Into<Key>) -> Result<Option<Bytes>, Error> {
        let [value] = self.get_many([key]).await?.try_into().expect("there is one for each key");
        Ok(value)
    }

    /// Like [`Transaction::get`] for several keys, with at most one request.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_many<K: Into<Key>>(
        &self,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<Vec<Option<Bytes>>, Error> {
        let keys: Vec<Key> = keys.into_iter().map(Into::into).collect();
        loop {
            let missing = match self.state().values(&keys) {
                Ok(values) => return Ok(values),
                Err(missing) => missing,
            };
            let found = self.transactions.read(missing.clone()).await?;
            self.state().record_read(missing.into_iter().zip(found));
        }
    }

    /// Writes a key, or creates or sets a znode. A later write of the key replaces this one.
    pub fn put(&self, key: impl Into<Key>, value: impl Into<Bytes>) {
        self.state().record_write(key.into(), Some(value.into()));
    }

    /// See [`Commit::increment`]. It does not read the key, so other commits that change the key cause no further run. If the sum is
    /// out of bounds, the transaction ends with [`Error::Refused`] and the code `OutOfRange`.
    ///
    /// The transaction must not write the key again, and [`Transaction::get`] does not see the increment.
    pub fn increment(&self, key: impl Into<Key>, by: i64, bounds: impl RangeBounds<i64>) {
        self.amend(|commit| commit.increment(key, by, bounds));
    }

    /// Deletes a key or a znode.
    pub fn delete(&self, key: impl Into<Key>) {
        self.state().record_write(key.into(), None);
    }

    /// Returns the item with this key in DynamoDB's JSON; `None` if it does not exist. Unlike [`Transaction::get`], it does not
    /// see the transaction's own writes.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get_item(&self, key: Item) -> Result<Option<String>, Error> {
        if let Some(known) = self.state().items.iter().find(|it| it.key == key) {
            return Ok(known.json.clone());
        }
        let found = self.transactions.read_with_items(Vec::new(), vec![key]).await?.1.remove(0);
        let mut state = self.state();
        state.read_requests += 1;
        state.items.push(found.clone());
        Ok(found.json)
    }

    /// See [`Commit::put_item`]. A transaction writes each item at most once.
    pub fn put_item(&self, item: Item) {
        self.amend(|commit| commit.put_item(item));
    }

    /// See [`Commit::update_item`].
    pub fn update_item(&self, key: Item, update: Expression) {
        self.amend(|commit| commit.update_item(key, update));
    }

    /// See [`Commit::delete_item`].
    pub fn delete_item(&self, key: Item) {
        self.amend(|commit| commit.delete_item(key));
    }

    /// See [`Commit::rename_file`].
    pub fn rename_file(&self, source: impl Into<File>, target: impl Into<File>) {
        self.amend(|commit| commit.rename_file(source, target));
    }

    /// See [`Commit::delete_file`].
    pub fn delete_file(&self, file: impl Into<File>) {
        self.amend(|commit| commit.delete_file(file));
    }

    /// See [`Commit::produce`].
    pub fn produce(&self, message: Message) {
        self.amend(|commit| commit.produce(message));
    }

    /// See [`Commit::advance`]. If the group has another offset, the transaction ends with [`Error::Refused`] and the code `Aborted`.
    pub fn advance(&self, advance: Advance) {
        self.amend(|commit| commit.advance(advance));
    }

    /// Gives the commit of this run an [id](Commit::id), so that it is retried until its outcome is known. A conflict
    /// aborts the id for good, so each run needs its own: include [`Transaction::attempt`].
    pub fn id(&self, id: impl Into<String>) {
        self.amend(|commit| commit.id(id));
    }

    /// See [`Commit::id_lifetime`].
    pub fn id_lifetime(&self, lifetime: Duration) {
        self.amend(|commit| commit.id_lifetime(lifetime));
    }

    /// See [`Commit::protocol`].
    pub fn protocol(&self, protocol: Protocol) {
        self.amend(|commit| commit.protocol(protocol));
    }

    /// The number of this run of the closure, from 1.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    fn amend(&self, change: impl FnOnce(Commit) -> Commit) {
        let commit = &mut self.state().commit;
        *commit = change(std::mem::take(commit));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Returns the values of all keys, or the keys that have yet to be read.
    fn values(&self, keys: &[Key]) -> Result<Vec<Option<Bytes>>, BTreeSet<Key>> {
        let known = |key: &Key| match self.written.get(key) {
            Some((_, value)) => Some(value.clone()),
            None => Some(self.read.get(key)?.as_ref().map(|found| found.value.clone())),
        };
        let missing = || keys.iter().filter(|key| known(key).is_none()).cloned().collect();
        keys.iter().map(known).collect::<Option<_>>().ok_or_else(missing)
    }

    fn record_read(&mut self, found: impl Iterator<Item = (Key, Option<KeyValue>)>) {
        self.read_requests += 1;
        for (key, found) in found {
            // Of two concurrent reads, the closure may have used the first.
            self.read.entry(key).or_insert(found);
        }
    }

    fn record_write(&mut self, key: Key, value: Option<Bytes>) {
        self.writes += 1;
        // A znode keeps its place before its children when it is set again.
        let earlier = self.written.get(&key).filter(|(_, old)| old.is_some() == value.is_some());
        let place = earlier.map_or(self.writes, |(place, _)| *place);
        self.written.insert(key, (place, value));
    }

    /// The operation at a position among those that imply a condition, if it is an increment.
    fn increment_at(&self, position: usize) -> Option<&pb::Increment> {
        let kinds = self.commit.0.operations.iter().filter_map(|operation| operation.kind.as_ref());
        let mut implying =
            kinds.filter(|kind| matches!(kind, Kind::Advance(_) | Kind::Increment(_)));
        match implying.nth(position)? {
            Kind::Increment(increment) => Some(increment),
            _ => None,
        }
    }

    fn has_effect(&self) -> bool {
        let commit = &self.commit.0;
        !self.written.is_empty() || !commit.operations.is_empty() || !commit.id.is_empty()
    }

    fn into_commit(self) -> Commit {
        let mut commit = self.items.into_iter().fold(self.commit, Commit::when_unchanged);
        for (Key { key_space, key }, found) in self.read {
            let revision = found.map_or(0, |found| found.mod_revision);
            commit = commit.when_in(key_space, Compare::modified_at(key, revision));
        }
        let mut writes: Vec<_> = self.written.into_iter().collect();
        writes.sort_unstable_by_key(|(_, (place, _))| *place);
        writes.into_iter().fold(commit, |commit, (key, (_, value))| match value {
            Some(value) => commit.put(key, value),
            None => commit.delete(key),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn committed(writes: &[(&str, Option<&'static str>)]) -> Commit {
        let mut state = State::default();
        for &(key, value) in writes {
            state.record_write(key.into(), value.map(Bytes::from));
        }
        state.into_commit()
    }

    #[test]
    fn each_key_is_written_once_and_znodes_keep_a_valid_order() {
        let created = [("zk:/a", Some("1")), ("zk:/a/b", Some("2")), ("zk:/a", Some("3"))];
        assert_eq!(committed(&created), Commit::new().put("zk:/a", "3").put("zk:/a/b", "2"));
        let deleted = [("zk:/a", Some("1")), ("zk:/a/b", None), ("zk:/a", None)];
        assert_eq!(committed(&deleted), Commit::new().delete("zk:/a/b").delete("zk:/a"));
    }

    #[test]
    fn a_failed_increment_is_told_from_an_offset_and_has_inclusive_bounds() {
        let commit =
            Commit::new().delete_file(("shop", "a")).advance(Advance::new("g", "t", 0, 0..1));
        let state = State { commit: commit.increment("n", -1, 0..10), ..State::default() };
        assert_eq!(state.increment_at(0), None);
        let bounds = state.increment_at(1).map(|increment| (increment.min, increment.max));
        assert_eq!(bounds, Some((Some(0), Some(9))));
    }

    #[test]
    fn the_backoff_is_bounded() {
        assert!(backoff(1) <= BACKOFF_MIN);
        assert!((1..ATTEMPTS_MAX).all(|conflicts| backoff(conflicts) <= BACKOFF_MAX));
    }
}

//! Removes the offsets of deleted topics, and then groups that have neither members nor offsets.

use super::keys::{self, Unreadable};
use super::offsets::{PARTITION_BYTES, partition_of};
use super::{Header, State};
use bytes::Bytes;
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, KeyRange, Reader, Revision, Txn, TxnOperation,
};
use synod_topics::TopicId;

/// How many groups, or topics of groups, one step examines: a few milliseconds.
const STEP_MAX: u64 = 128;

/// How many bytes of keys one step deletes at most, beyond those of one topic, so that its entry applies quickly.
const STEP_BYTES_MAX: usize = 256 << 10;

/// One pass over all groups. Its commands are safe at any time and from any node.
#[derive(Clone, Debug)]
pub struct Sweep {
    /// The keys that remain to be examined.
    offsets: Option<KeyRange>,
    headers: Option<KeyRange>,
    unchanged_since: Revision,
}

impl Sweep {
    /// A pass that removes only groups that have not changed after the revision `unchanged_since`.
    #[must_use]
    pub fn new(unchanged_since: Revision) -> Self {
        Self {
            offsets: Some(KeyRange::prefix(keys::OFFSETS)),
            headers: Some(KeyRange::prefix(keys::HEADERS)),
            unchanged_since,
        }
    }

    /// Whether no step remains.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.headers.is_none()
    }

    /// Takes a step, and returns the command for what it found. `exists` must know the topics of `state` or of a later state.
    ///
    /// # Errors
    /// See [`Unreadable`].
    pub fn step(
        &mut self,
        state: &Reader,
        exists: &dyn Fn(TopicId) -> bool,
    ) -> Result<Option<Command>, Unreadable> {
        let success = match self.offsets.take() {
            Some(range) => self.deleted_topics(state, range, exists)?,
            None => self.unused_groups(state)?,
        };
        Ok((!success.is_empty()).then(|| Command::Txn(Txn { success, ..Txn::default() })))
    }

    /// Reads one key of each group and topic, and skips the other partitions.
    fn deleted_topics(
        &mut self,
        state: &Reader,
        mut range: KeyRange,
        exists: &dyn Fn(TopicId) -> bool,
    ) -> Result<Vec<TxnOperation>, Unreadable> {
        let (mut deletes, mut bytes) = (Vec::new(), 0);
        for _ in 0..STEP_MAX {
            let Some(found) = keys::page(state, range.clone(), 1)?.pop() else {
                return Ok(deletes);
            };
            let (topic, _) = partition_of(&found.key)?;
            let prefix = &found.key[..found.key.len() - PARTITION_BYTES];
            range.start = [prefix, &[u8::MAX; PARTITION_BYTES + 1]].concat().into();
            if !exists(topic) {
                let partitions = KeyRange::below(prefix);
                bytes += keys::page(state, partitions.clone(), 0)?.len() * found.key.len();
                deletes.push(keys::delete(partitions));
            }
            if bytes >= STEP_BYTES_MAX {
                break;
            }
        }
        self.offsets = Some(range);
        Ok(deletes)
    }

    fn unused_groups(&mut self, state: &Reader) -> Result<Vec<TxnOperation>, Unreadable> {
        let Some(range) = self.headers.take() else { return Ok(Vec::new()) };
        let page = keys::page(state, range.clone(), STEP_MAX)?;
        let after = |key: &[u8]| Bytes::from([key, &[0]].concat());
        self.headers = page.last().map(|last| KeyRange { start: after(&last.key), ..range });
        let mut deletes = Vec::new();
        for found in page.into_iter().filter(|it| it.mod_revision <= self.unchanged_since) {
            let offsets = KeyRange::below(&keys::offsets(&keys::group_of(&found.key)));
            if Header::decode(found.value)?.state == State::Empty
                && keys::page(state, offsets.clone(), 1)?.is_empty()
            {
                let (operator, target) = (CompareOperator::Equal, CompareTarget::Count(0));
                deletes.push(TxnOperation::Txn(Txn {
                    compares: vec![
                        keys::written_at(found.key.clone(), found.mod_revision),
                        Compare { range: offsets, operator, target },
                    ],
                    success: vec![keys::delete(KeyRange::single(found.key))],
                    failure: Vec::new(),
                }));
            }
        }
        Ok(deletes)
    }
}

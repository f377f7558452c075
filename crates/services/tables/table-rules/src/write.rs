//! Decides what the writes of a client do to the items that they find.

use crate::draft::Draft;
use crate::layout::{self, OWNERSHIP, TOKEN};
use crate::limits::{TOKEN_AGE_MS_MAX, TOKEN_LIFETIME_MS, TRANSACTION_BYTES_MAX};
use crate::{Error, Reason, Result, Session, Table, TableFault};
use bytes::Bytes;
use synod_items::codec::Field;
use synod_items::{Condition, Invalid, Item, Update, ensure, fields, variants};
use xxhash_rust::xxh3::xxh3_128;

/// What a write does to its item.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Action {
    /// Replace it.
    Put,
    /// Update it. One that it creates begins with its key.
    Update(Update),
    /// Delete it.
    Delete,
    /// Nothing: only the condition counts.
    #[default]
    Check,
}

variants!(Action: 1 Put, 2 Update(update), 3 Delete, 4 Check);

/// A write, without its item.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Change {
    /// What it does.
    pub action: Action,
    /// Must hold for the item before.
    pub condition: Option<Condition>,
    /// Must be the [`version_of`] the item before.
    pub version: Option<Bytes>,
    /// Whether the result has the item before and after.
    pub returns_items: bool,
}

fields!(Change: action, condition, version, returns_items);

/// A write of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ItemWrite {
    /// The name of the table.
    pub table: String,
    /// The whole item for a put, and otherwise its key.
    pub item: Item,
    /// What to do.
    pub change: Change,
}

fields!(ItemWrite: table, item, change);

/// Identifies the content of a stored item, in whichever group it is. Empty if there is none.
#[must_use]
pub fn version_of(item: Option<&Bytes>) -> Bytes {
    item.map(|it| xxh3_128(it).to_be_bytes().to_vec().into()).unwrap_or_default()
}

impl ItemWrite {
    /// Checks what can be checked without the stored item.
    pub(crate) fn for_table(&self, table: &Table) -> Result<Write, Invalid> {
        let key = if self.change.action == Action::Put {
            table.place(&self.item)?
        } else {
            table.find(&self.item)?
        };
        match &self.change.action {
            Action::Put => {
                self.item.check().and_then(|()| table.check_index_keys(&self.item, None))?
            }
            Action::Update(update) => {
                for name in table.key.0.iter().map(|it| &it.name) {
                    ensure!(
                        !update.writes(name),
                        "Cannot update attribute {name}. This attribute is part of the key"
                    );
                }
            }
            Action::Delete | Action::Check => {}
        }
        Ok(Write {
            key,
            item: self.item.encode(),
            size: self.item.size(),
            change: self.change.clone(),
        })
    }
}

/// An [`ItemWrite`] on its way to a group.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) key: Bytes,
    item: Bytes,
    size: usize,
    pub(crate) change: Change,
}

fields!(Write: key, item, size, change);

/// The result of a write.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Written {
    /// The item before, if it was asked for.
    pub old: Option<Bytes>,
    /// The item after, if it was asked for.
    pub new: Option<Bytes>,
    /// The size of the larger one. A write that need not read the old item does not count it.
    pub size: usize,
}

fields!(Written: old, new, size);

impl Write {
    fn evaluate(&self, draft: &mut Draft) -> Result<Result<Written, Reason>> {
        let (table, Change { action, condition, version, returns_items }) =
            (&draft.writable(&self.key)?.table, &self.change);
        if table.is_followed && draft.writes.contains_key(&self.key) {
            return Err(Error::Deferred);
        }
        let is_plain =
            condition.is_none() && version.is_none() && !returns_items && table.indexes.is_empty();
        if is_plain && matches!(action, Action::Put | Action::Delete) {
            draft.check_intent(&self.key)?;
            return Ok(Ok(Written {
                old: None,
                new: (*action == Action::Put).then(|| self.item.clone()),
                size: self.size,
            }));
        }
        let old = draft.get(&self.key)?;
        let before = old.clone().map(Item::decode).transpose()?.unwrap_or_default();
        if condition.as_ref().is_some_and(|it| !it.holds(&before))
            || version.as_ref().is_some_and(|it| *it != version_of(old.as_ref()))
        {
            return Ok(Err(Reason::ConditionFailed(old.filter(|_| *returns_items))));
        }
        let (after, kept) = match action {
            Action::Put => (Ok(Item::decode(self.item.clone())?), None),
            Action::Update(update) if old.is_some() => (update.apply(&before), Some(&before)),
            Action::Update(update) if update.creates() => {
                (update.apply(&Item::decode(self.item.clone())?), None)
            }
            _ => return Ok(Ok(Written { old, new: None, size: before.size() })),
        };
        Ok(match after.and_then(|it| table.check_index_keys(&it, kept).map(|()| it)) {
            Ok(after) => Ok(Written {
                old,
                new: Some(after.encode()),
                size: after.size().max(before.size()),
            }),
            Err(Invalid(text)) => Err(Reason::Invalid(text)),
        })
    }
}

/// Records that the transaction with a client's token has committed. It is in the group of the first item, and moves with that.
#[derive(Clone, Debug)]
pub(crate) struct Token {
    pub(crate) table: u64,
    pub(crate) hash: u64,
    contents: Bytes,
    time_ms: u64,
}

fields!(Token: table, hash, contents, time_ms);

impl Token {
    /// Returns its key, too.
    pub(crate) fn new(
        name: &str,
        writes: &[ItemWrite],
        first_key: &[u8],
        time_ms: u64,
    ) -> (Bytes, Self) {
        let contents = version_of(Some(
            &writes.iter().flat_map(|it| version_of(Some(&it.encode()))).collect(),
        ));
        let token = Self {
            table: layout::table_of(first_key),
            hash: layout::hash_of(first_key),
            contents,
            time_ms,
        };
        ([&[TOKEN], name.as_bytes()].concat().into(), token)
    }

    pub(crate) fn lasts_until(&self, now_ms: u64) -> bool {
        now_ms < self.time_ms + TOKEN_LIFETIME_MS
    }

    /// Whether the record under its key is of the same transaction.
    pub(crate) fn repeats(&self, found: Option<Self>) -> Result<bool> {
        match found.filter(|it| it.lasts_until(self.time_ms)) {
            Some(earlier) if earlier.contents != self.contents => Err(Error::TokenReused),
            earlier => Ok(earlier.is_some()),
        }
    }
}

/// Writes that take effect together. Most have only one.
#[derive(Clone, Debug)]
pub struct Transaction {
    pub(crate) writes: Vec<Write>,
    pub(crate) token: Option<(Bytes, Token)>,
    pub(crate) rights: u64,
}

fields!(Transaction: writes, token, rights);

impl Transaction {
    /// The keys of its items.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.writes.iter().map(|it| &it.key)
    }

    /// Adds all writes to the drafts, or none. `draft_of` says which draft the write at a position belongs to.
    ///
    /// The result is empty if the token shows that it has committed before. `now_ms` must be read after the drafts' states.
    pub(crate) fn apply(
        &self,
        drafts: &mut [Draft],
        draft_of: impl Fn(usize) -> usize,
        now_ms: u64,
    ) -> Result<Vec<Written>> {
        if let Some((key, token)) = &self.token {
            if now_ms > token.time_ms + TOKEN_AGE_MS_MAX {
                return Err(Error::Unknown);
            }
            drafts.iter_mut().for_each(|it| it.is_strict = true);
            if token.repeats(drafts[draft_of(0)].record(key)?)? {
                return Ok(Vec::new());
            }
        }
        let (mut results, mut bytes) = (Vec::new(), 0);
        for (at, write) in self.writes.iter().enumerate() {
            let result = write.evaluate(&mut drafts[draft_of(at)])?;
            bytes += match &result {
                Ok(written) => written.size,
                Err(Reason::ConditionFailed(Some(item))) => item.len(),
                Err(_) => 0,
            };
            ensure!(bytes <= TRANSACTION_BYTES_MAX, "{}", Error::too_large());
            results.push(result);
        }
        if results.iter().any(Result::is_err) {
            return Err(Error::Cancelled(results.into_iter().map(Result::err).collect()));
        }
        let mut results: Vec<_> = results.into_iter().flatten().collect();
        for (at, (write, written)) in self.writes.iter().zip(&mut results).enumerate() {
            if write.change.action != Action::Check {
                let draft = &mut drafts[draft_of(at)];
                let ownership = draft.writable(&write.key)?;
                draft.replace(
                    &ownership.table,
                    &write.key,
                    written.old.clone(),
                    written.new.clone(),
                )?;
            }
            // A transaction returns items only if it is cancelled.
            if !write.change.returns_items || self.writes.len() > 1 {
                (written.old, written.new) = (None, None);
            }
        }
        self.token
            .iter()
            .for_each(|(key, token)| drafts[draft_of(0)].set(key.clone(), Some(token.encode())));
        Ok(results)
    }
}

impl Session<'_> {
    pub(crate) fn with_injected_fault(self, mut draft: Draft) -> Draft {
        if self.has(TableFault::NoOwnershipPrecondition) {
            draft.reads.retain(|key, _| key[0] != OWNERSHIP);
        }
        draft
    }
}

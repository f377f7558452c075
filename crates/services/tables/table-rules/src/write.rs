//! Decides what one write of a client does to the item that it finds.

use crate::draft::Draft;
use crate::{Error, Reason, Result, Table};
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

impl Action {
    /// Whether it can make a table larger, whatever is stored.
    pub(crate) fn may_add_data(&self) -> bool {
        match self {
            Self::Put => true,
            Self::Update(update) => update.creates(),
            Self::Delete | Self::Check => false,
        }
    }
}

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

impl Change {
    /// Whether its result shows something of the stored item: it has a condition, or returns the item.
    #[must_use]
    pub fn depends_on_item(&self) -> bool {
        self.condition.is_some() || self.version.is_some() || self.returns_items
    }

    /// Whether its conditions hold for an item, given as stored and as decoded. An absent item has no attributes.
    fn holds_for(&self, stored: Option<&Bytes>, item: &Item) -> bool {
        self.condition.as_ref().is_none_or(|condition| condition.holds(item))
            && self.version.as_ref().is_none_or(|version| *version == version_of(stored))
    }
}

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
    item.map(|item| xxh3_128(item).to_be_bytes().to_vec().into()).unwrap_or_default()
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
                self.item.check()?;
                table.check_index_keys(&self.item, None)?;
            }
            Action::Update(update) => {
                for name in table.key.0.iter().map(|attribute| &attribute.name) {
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
    /// The key under which its item is stored.
    pub(crate) key: Bytes,
    /// The encoded [`ItemWrite::item`].
    item: Bytes,
    /// The size of that, as DynamoDB counts it.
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
    /// What the write would do to its item. It reads from the draft, and writes nothing.
    ///
    /// The outer error ends the attempt, for example because the item has moved. The inner one cancels the client's transaction.
    pub(crate) fn evaluate(&self, draft: &mut Draft) -> Result<Result<Written, Reason>> {
        let table = &draft.writable(&self.key)?.table;
        // A change feed needs a revision for each write of an item, and an entry has only one.
        if table.is_followed && draft.writes.contains_key(&self.key) {
            return Err(Error::Deferred);
        }
        if self.is_blind(table) {
            draft.check_intent(&self.key)?;
            let new = (self.change.action == Action::Put).then(|| self.item.clone());
            return Ok(Ok(Written { old: None, new, size: self.size }));
        }

        let old = draft.get(&self.key)?;
        let before = old.clone().map(Item::decode).transpose()?.unwrap_or_default();
        if !self.change.holds_for(old.as_ref(), &before) {
            let returned = old.filter(|_| self.change.returns_items);
            return Ok(Err(Reason::ConditionFailed(returned)));
        }
        let existing = old.is_some().then_some(&before);
        let after = match self.item_after(table, existing)? {
            Ok(after) => after,
            Err(Invalid(text)) => return Ok(Err(Reason::Invalid(text))),
        };
        let size = before.size().max(after.as_ref().map_or(0, Item::size));
        Ok(Ok(Written { old, new: after.map(|item| item.encode()), size }))
    }

    /// Whether the write can be made without reading its item. Then no concurrent write of that item makes it fail.
    fn is_blind(&self, table: &Table) -> bool {
        // With an index, the entries of the old item must be deleted.
        matches!(self.change.action, Action::Put | Action::Delete)
            && !self.change.depends_on_item()
            && table.indexes.is_empty()
    }

    /// The item that the write stores, if any. The inner error says why that would not be a valid item of the table.
    fn item_after(
        &self,
        table: &Table,
        existing: Option<&Item>,
    ) -> Result<Result<Option<Item>, Invalid>> {
        let given = || Item::decode(self.item.clone());
        let after = match (&self.change.action, existing) {
            (Action::Put, _) => Ok(given()?),
            (Action::Update(update), Some(item)) => update.apply(item),
            (Action::Update(update), None) if update.creates() => update.apply(&given()?),
            (Action::Update(_), None) | (Action::Delete | Action::Check, _) => return Ok(Ok(None)),
        };
        // An update may keep a value that is older than an index, and does not fit it.
        let kept = existing.filter(|_| self.change.action != Action::Put);
        Ok(after.and_then(|item| {
            table.check_index_keys(&item, kept)?;
            Ok(Some(item))
        }))
    }
}

//! The keys and indexes of a table.

use crate::layout::{self, PREFIX_BYTES};
use crate::limits::{INCLUDED_BYTES_MAX, KEY_BYTES_MAX, NAME_BYTES_MAX};
use bytes::Bytes;
use synod_items::codec::Field;
use synod_items::{Invalid, Item, Scalar, Value, ensure, fields, invalid, variants};
use xxhash_rust::xxh3::xxh3_64;

/// Refuses what cannot be the name of a table or an index.
pub fn check_name(parameter: &str, name: &str) -> Result<(), Invalid> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    ensure!(
        (3..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed),
        "{parameter} must have 3 to {NAME_BYTES_MAX} ASCII letters, digits, dots, hyphens and underscores, but is {:?}",
        format!("{name:.64}")
    );
    Ok(())
}

/// An attribute of a key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Attribute {
    /// Its name.
    pub name: String,
    /// Its type.
    pub kind: Scalar,
}

fields!(Attribute: name, kind);

/// A partition key, and perhaps a sort key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeySchema(pub Vec<Attribute>);

fields!(KeySchema: 0);

impl KeySchema {
    /// Whether an attribute is part of the key.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|it| it.name == name)
    }

    /// Refuses what cannot be the value of the partition key, which is `at` 0, or of the sort key.
    pub(crate) fn check(&self, at: usize, value: &Value) -> Result<(), Invalid> {
        let (Attribute { name, kind }, bytes_max) = (&self.0[at], KEY_BYTES_MAX[at]);
        ensure!(
            value.scalar() == Some(*kind),
            "Type mismatch for key {name}: expected {kind:?}, actual {}",
            value.type_name()
        );
        ensure!(value.size() > 0, "The value of the key {name} must not be empty");
        ensure!(
            value.size() <= bytes_max,
            "The size of the key {name} exceeds the limit of {bytes_max} bytes"
        );
        Ok(())
    }

    /// Appends the value of the partition key with its hash, or that of the sort key.
    pub(crate) fn write(&self, at: usize, value: &Value, out: &mut Vec<u8>) -> Result<(), Invalid> {
        self.check(at, value)?;
        let start = out.len();
        value.write_key(out);
        if at == 0 {
            out.splice(start..start, xxh3_64(&out[start..]).to_be_bytes());
        }
        Ok(())
    }

    /// Takes the values that [`KeySchema::key`] has written behind its prefix from the beginning of `place`.
    fn read(&self, place: &mut &[u8]) -> Option<Vec<(String, Value)>> {
        place.split_off(..size_of::<u64>())?;
        let read = |Attribute { name, kind }: &Attribute| {
            Some((name.clone(), Value::read_key(*kind, place)?))
        };
        self.0.iter().map(read).collect()
    }

    pub(crate) fn key(&self, prefix: &[u8], item: &Item) -> Result<Vec<u8>, Invalid> {
        let mut key = Vec::with_capacity(64);
        key.extend(prefix);
        for (at, Attribute { name, .. }) in self.0.iter().enumerate() {
            self.write(
                at,
                item.get(name).ok_or_else(|| invalid!("Missing the key {name} in the item"))?,
                &mut key,
            )?;
        }
        Ok(key)
    }
}

/// What an index is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IndexKind {
    /// Another sort key within the table's partitions.
    Local,
    /// Another key.
    Global,
    /// Time to live: the items by their time of expiry. It has no name.
    Expiry,
}

variants!(IndexKind: 1 Local, 2 Global, 3 Expiry);

/// An index. Its entries are in the groups of their items.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Index {
    /// Never used again within its table.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// What it is for.
    pub kind: IndexKind,
    /// Items without these attributes have no entry.
    pub key: KeySchema,
    /// The attributes that it shows beside the keys; `None` for all.
    pub included: Option<Vec<String>>,
    /// The groups that have yet to add the entries of older items.
    pub backfilling: Vec<u64>,
}

fields!(Index: id, name, kind, key, included, backfilling);

impl Index {
    /// The entry of the item that is stored under `key`; `None` if that has no valid key for this index.
    pub(crate) fn entry(&self, key: &[u8], item: &Item) -> Option<Bytes> {
        let (prefix, first) =
            (layout::index_prefix(layout::table_of(key), self.id), item.get(&self.key.0[0].name)?);
        let mut entry = match (self.kind, first) {
            (IndexKind::Expiry, Value::Number(_)) => expiring(&prefix, first),
            _ => self.key.key(&prefix, item).ok()?,
        };
        let own = &key[PREFIX_BYTES..];
        entry.extend(own);
        entry.extend(u16::try_from(own.len()).ok()?.to_be_bytes());
        Some(entry.into())
    }

    /// The attributes of an item that this index includes by name. Empty if it includes none, or if they are too large: a query then
    /// reads the item.
    pub(crate) fn entry_value(&self, item: &Item) -> Bytes {
        let Some(included) = self.included.as_ref().filter(|names| !names.is_empty()) else {
            return Bytes::new();
        };
        let attributes = item.only(|name| included.iter().any(|it| it == name));
        if attributes.size() > INCLUDED_BYTES_MAX { Bytes::new() } else { attributes.encode() }
    }

    /// Whether a write leaves the [value](Self::entry_value) of an entry as it is.
    pub(crate) fn includes_the_same(&self, old: Option<&Item>, new: Option<&Item>) -> bool {
        let Some((old, new)) = old.zip(new) else { return true };
        self.included.iter().flatten().all(|name| old.get(name) == new.get(name))
    }

    /// The attributes that an entry has in its key: those of this index's key, and of the table's. `None` if it is damaged.
    pub(crate) fn keys_in(&self, entry: &[u8], table: &KeySchema) -> Option<Item> {
        let mut places = entry.get(PREFIX_BYTES + size_of::<u64>()..)?;
        let own = self.key.read(&mut places)?;
        Some(own.into_iter().chain(table.read(&mut places)?).collect())
    }
}

/// The beginning of the entries of the items that expire at a time. It has no hash, so that they are in order.
pub(crate) fn expiring(prefix: &[u8], seconds: &Value) -> Vec<u8> {
    let mut entry = prefix.to_vec();
    seconds.write_key(&mut entry);
    entry
}

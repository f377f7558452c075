//! Finds a table in a backup, and defines the table that a restore into a running cluster creates from it.
//!
//! That table gets its definition in two steps. While it is filled, it has only its key and its local indexes:
//!
//! - A time to live would delete items before the table is complete.
//! - A global index would refuse older items whose attribute has another type. Its backfill omits them, as it did in the original.

use crate::draft::stored;
use crate::layout::{self, ITEM, OWNERSHIP};
use crate::limits::NAME_BYTES_MAX;
use crate::table::Ownership;
use crate::{Index, IndexKind, KeySchema, Result, Table, check_name};
use bytes::Bytes;
use synod_items::codec::Field;
use synod_items::{Invalid, Scalar, ensure, invalid};
use synod_mvcc::Reader;

/// The prefixes of the keys that a restore reads in a table group: the ownership record, and the items.
#[must_use]
pub fn key_prefixes(table: &Table) -> [Bytes; 2] {
    [layout::key(OWNERSHIP, table.id), layout::key(ITEM, table.id)]
}

/// The record of the catalog, or a group's newer one if the backup has only a part of a change.
///
/// [`Survey::repair`](crate::Survey::repair) chooses the same one after the restore of a whole cluster.
pub fn newest_record(in_catalog: Table, groups: impl Iterator<Item = Reader>) -> Result<Table> {
    let key = layout::key(OWNERSHIP, in_catalog.id);
    let mut newest = in_catalog;
    for group in groups {
        let Some(record) = stored(&group, &key)? else { continue };
        let table = Ownership::decode(record.value)?.table;
        if table.version > newest.version {
            newest = table;
        }
    }
    Ok(newest)
}

/// The record of a table in a backup, as a client has sent it.
#[derive(Debug)]
pub struct SavedTable(Table);

impl SavedTable {
    /// Refuses a record that no table can have.
    pub fn decode(record: Bytes) -> Result<Self> {
        let table = Table::decode(record).map_err(|error| {
            invalid!(
                "The definition of the table cannot be read: {error}. Use the cluster's release"
            )
        })?;
        check_key(&table.key)?;
        let mut trial = Table::new(String::new(), table.key.clone());
        for index in &table.indexes {
            check_index(index)?;
            add_index(&mut trial, index)?;
        }
        Ok(Self(table))
    }

    /// The table to create and fill.
    pub fn to_fill(&self, name: &str) -> Result<Table> {
        check_name("The name of a table", name)?;
        let mut table = Table::new(name.to_owned(), self.0.key.clone());
        for index in self.0.indexes_of(IndexKind::Local) {
            add_index(&mut table, index)?;
        }
        Ok(table)
    }

    /// Gives the filled table the rest of its definition, and spreads it over at most `groups`. A retry changes nothing.
    pub fn complete(&self, table: &mut Table, groups: usize) -> Result<()> {
        for index in self.0.indexes.iter().filter(|index| index.kind != IndexKind::Local) {
            if table.indexes.iter().all(|existing| existing.name != index.name) {
                add_index(table, index)?;
            }
        }
        table.spread = table.spread.max(self.0.spread.min(groups));
        Ok(())
    }
}

fn add_index(table: &mut Table, index: &Index) -> Result<()> {
    table.add_index(index.name.clone(), index.kind, index.key.clone(), index.included.clone())
}

fn check_index(index: &Index) -> Result<(), Invalid> {
    check_key(&index.key)?;
    index.included.iter().flatten().try_for_each(|name| check_attribute(name))?;
    if index.kind != IndexKind::Expiry {
        return check_name("The name of an index", &index.name);
    }
    let is_one_number = matches!(&index.key.0[..], [attribute] if attribute.kind == Scalar::N);
    ensure!(is_one_number && index.name.is_empty(), "A time to live has one number, and no name");
    Ok(())
}

fn check_key(key: &KeySchema) -> Result<(), Invalid> {
    let is_valid = match &key.0[..] {
        [_] => true,
        [partition, sort] => partition.name != sort.name,
        _ => false,
    };
    ensure!(is_valid, "A key must have one attribute, or two different ones");
    key.0.iter().try_for_each(|attribute| check_attribute(&attribute.name))
}

fn check_attribute(name: &str) -> Result<(), Invalid> {
    ensure!(
        (1..=NAME_BYTES_MAX).contains(&name.len()),
        "The name of an attribute in a table's definition must have 1 to {NAME_BYTES_MAX} bytes"
    );
    Ok(())
}

//! The responses about items, with the capacity that DynamoDB would have charged. Synod enforces none.

use crate::error::Result;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use synod_items::Item;
use synod_items::codec::Field;

pub(crate) fn decode(stored: Option<Bytes>) -> Result<Option<Item>> {
    Ok(stored.map(Item::decode).transpose().map_err(synod_table_rules::Error::from)?)
}

/// Appends to an array, or begins one.
pub(crate) fn push(array: &mut Value, element: Value) {
    match array {
        Value::Array(elements) => elements.push(element),
        _ => *array = json!([element]),
    }
}

pub(crate) fn without_nulls(mut object: Value) -> Value {
    object.as_object_mut().into_iter().for_each(|it| it.retain(|_, member| !member.is_null()));
    object
}

/// A time as DynamoDB's JSON has it.
pub(crate) fn seconds(time_ms: u64) -> f64 {
    time_ms as f64 / 1000.0
}

/// A response whose member with the items is written without a copy.
#[derive(Serialize)]
pub(crate) struct Reply<T> {
    #[serde(flatten)]
    items: BTreeMap<&'static str, T>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

impl<T> Reply<T> {
    pub(crate) fn of(name: &'static str, items: Option<T>) -> Self {
        Self { items: items.map(|it| (name, it)).into_iter().collect(), others: Map::new() }
    }

    /// A response without items.
    pub(crate) fn empty() -> Self {
        Self { items: BTreeMap::new(), others: Map::new() }
    }

    /// Adds a member, unless it is null.
    pub(crate) fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.others
            .extend(Some(value.into()).filter(|it| !it.is_null()).map(|it| (name.to_owned(), it)));
        self
    }
}

pub(crate) fn read_units(bytes: usize, is_consistent: bool) -> f64 {
    bytes.div_ceil(4096).max(1) as f64 * if is_consistent { 1.0 } else { 0.5 }
}

pub(crate) fn write_units(bytes: usize) -> f64 {
    bytes.div_ceil(1024).max(1) as f64
}

/// `ReturnConsumedCapacity`.
#[derive(Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Detail {
    #[default]
    None,
    Total,
    Indexes,
}

impl Detail {
    pub(crate) fn of(self, table: &str, units: f64) -> Value {
        match self {
            Self::None => Value::Null,
            Self::Total => json!({ "TableName": table, "CapacityUnits": units }),
            Self::Indexes => {
                json!({ "TableName": table, "CapacityUnits": units, "Table": { "CapacityUnits": units } })
            }
        }
    }

    /// One element for each table. Transactions repeat the number under the name `kind`.
    pub(crate) fn of_tables<'a>(
        self,
        used: impl IntoIterator<Item = (&'a String, f64)>,
        kind: Option<&str>,
    ) -> Value {
        if self == Self::None {
            return Value::Null;
        }
        let mut sums = BTreeMap::<_, f64>::new();
        used.into_iter().for_each(|(table, units)| *sums.entry(table).or_default() += units);
        let element = |(table, units): (&String, f64)| {
            let mut element = self.of(table, units);
            kind.into_iter().for_each(|kind| element[kind] = units.into());
            element
        };
        sums.into_iter().map(element).collect()
    }
}

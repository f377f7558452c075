//! Items and their values.

use crate::limits::{DEPTH_MAX, ITEM_BYTES_MAX};
use crate::{Invalid, Number, ensure, fields, variants};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The type of a key, or of the members of a set.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Scalar {
    /// A string.
    S,
    /// A number.
    N,
    /// A binary value.
    B,
}

variants!(Scalar: 1 S, 2 N, 3 B);

/// The value of an attribute. Scalars of one type are in DynamoDB's order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Value {
    /// `S`.
    String(String),
    /// `N`.
    Number(Number),
    /// `B`.
    Binary(Bytes),
    /// `BOOL`.
    Bool(bool),
    /// `NULL`.
    Null,
    /// `L`.
    List(Vec<Value>),
    /// `M`.
    Map(Item),
    /// `SS`, `NS` or `BS`: at least one member, ascending.
    Set(Scalar, Vec<Value>),
}

variants!(Value: 1 String(text), 2 Number(number), 3 Binary(bytes), 4 Bool(flag), 5 Null, 6 List(elements), 7 Map(item), 8 Set(kind, members));

impl Value {
    pub(crate) const TYPES: [&str; 10] =
        ["S", "N", "B", "SS", "NS", "BS", "BOOL", "NULL", "L", "M"];

    /// DynamoDB's name for its type.
    #[must_use]
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::String(_) => "S",
            Self::Number(_) => "N",
            Self::Binary(_) => "B",
            Self::Set(Scalar::S, _) => "SS",
            Self::Set(Scalar::N, _) => "NS",
            Self::Set(Scalar::B, _) => "BS",
            Self::Bool(_) => "BOOL",
            Self::Null => "NULL",
            Self::List(_) => "L",
            Self::Map(_) => "M",
        }
    }

    /// Its type, if a key may have that.
    #[must_use]
    pub fn scalar(&self) -> Option<Scalar> {
        match self {
            Self::String(_) => Some(Scalar::S),
            Self::Number(_) => Some(Scalar::N),
            Self::Binary(_) => Some(Scalar::B),
            _ => None,
        }
    }

    /// The bytes of a string or a binary value.
    #[must_use]
    pub fn bytes(&self) -> Option<&[u8]> {
        match self {
            Self::String(text) => Some(text.as_bytes()),
            Self::Binary(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// Its size in bytes, as DynamoDB counts it.
    #[must_use]
    pub fn size(&self) -> usize {
        match self {
            Self::String(text) => text.len(),
            Self::Number(number) => number.size(),
            Self::Binary(bytes) => bytes.len(),
            Self::Bool(_) | Self::Null => 1,
            Self::List(elements) => 3 + elements.iter().map(|it| 1 + it.size()).sum::<usize>(),
            Self::Map(item) => 3 + item.len() + item.size(),
            Self::Set(_, members) => members.iter().map(Self::size).sum(),
        }
    }

    fn depth(&self) -> usize {
        1 + match self {
            Self::List(elements) => elements.iter().map(Self::depth).max().unwrap_or(0),
            Self::Map(item) => item.depth(),
            _ => 0,
        }
    }

    /// Appends a scalar as bytes that are in the order of the values. Those of one value never begin with those of another.
    pub fn write_key(&self, out: &mut Vec<u8>) {
        if let Self::Number(number) = self {
            return number.write_key(out);
        }
        self.write_key_prefix(out);
        out.push(0);
    }

    /// Takes what [`Value::write_key`] has written from the beginning of `key`. `None` if that is no value of this kind.
    pub fn read_key(kind: Scalar, key: &mut &[u8]) -> Option<Self> {
        if kind == Scalar::N {
            return Number::read_key(key).map(Self::Number);
        }
        let mut bytes = Vec::new();
        while let byte @ 1.. = *key.split_off_first()? {
            bytes.push(if byte == 1 { key.split_off_first()?.checked_sub(1)? } else { byte });
        }
        match kind {
            Scalar::S => String::from_utf8(bytes).ok().map(Self::String),
            _ => Some(Self::Binary(bytes.into())),
        }
    }

    /// Appends what the keys of all strings or binary values that begin with this one have in common.
    pub fn write_key_prefix(&self, out: &mut Vec<u8>) {
        for &byte in self.bytes().unwrap_or_default() {
            match byte {
                0 | 1 => out.extend([1, byte + 1]),
                _ => out.push(byte),
            }
        }
    }
}

/// Attributes, sorted by name. A vector, because a tree would take a kilobyte for each nested map.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Item(Vec<(String, Value)>);

fields!(Item: 0);

impl Item {
    fn find(&self, name: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|(it, _)| it.as_str().cmp(name))
    }

    /// The value of an attribute.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.find(name).ok().map(|at| &self.0[at].1)
    }

    pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut Value> {
        self.find(name).ok().map(|at| &mut self.0[at].1)
    }

    /// Sets an attribute, or removes it.
    pub(crate) fn set(&mut self, name: &str, value: Option<Value>) {
        match (self.find(name), value) {
            (Ok(at), Some(value)) => self.0[at].1 = value,
            (Ok(at), None) => drop(self.0.remove(at)),
            (Err(at), Some(value)) => self.0.insert(at, (name.to_owned(), value)),
            (Err(_), None) => {}
        }
    }

    /// The attributes, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value))
    }

    /// The number of attributes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it has no attribute.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A copy of the attributes whose names are wanted.
    #[must_use]
    pub fn only(&self, is_wanted: impl Fn(&str) -> bool) -> Self {
        Self(self.0.iter().filter(|(name, _)| is_wanted(name)).cloned().collect())
    }

    /// Its size in bytes, as DynamoDB counts it.
    #[must_use]
    pub fn size(&self) -> usize {
        self.iter().map(|(name, value)| name.len() + value.size()).sum()
    }

    fn depth(&self) -> usize {
        self.iter().map(|(_, value)| value.depth()).max().unwrap_or(0)
    }

    /// Refuses an item that is too large or too deep to be stored.
    pub fn check(&self) -> Result<(), Invalid> {
        check_size(self.size()).and_then(|()| check_depth(self.depth()))
    }
}

/// Of several values with one name, the last one counts.
impl FromIterator<(String, Value)> for Item {
    fn from_iter<T: IntoIterator<Item = (String, Value)>>(attributes: T) -> Self {
        let mut attributes = Vec::from_iter(attributes);
        attributes.reverse();
        attributes.sort_by(|one, other| one.0.cmp(&other.0));
        attributes.dedup_by(|one, other| one.0 == other.0);
        attributes.shrink_to_fit();
        Self(attributes)
    }
}

pub(crate) fn check_size(bytes: usize) -> Result<(), Invalid> {
    ensure!(
        bytes <= ITEM_BYTES_MAX,
        "Item size has exceeded the maximum allowed size of {} KiB",
        ITEM_BYTES_MAX >> 10
    );
    Ok(())
}

pub(crate) fn check_depth(levels: usize) -> Result<(), Invalid> {
    ensure!(levels <= DEPTH_MAX, "Nesting levels have exceeded the limit of {DEPTH_MAX}");
    Ok(())
}

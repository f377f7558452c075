//! The keys that a request applies to.

use bytes::Bytes;

/// A key or a range of keys.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Keys {
    pub(crate) key: Bytes,
    pub(crate) range_end: Bytes,
}

/// etcd's marker for a range without an end: one zero byte.
const UNBOUNDED: &[u8] = b"\0";

impl Keys {
    /// A single key.
    pub fn one(key: impl Into<Bytes>) -> Self {
        Self { key: key.into(), range_end: Bytes::new() }
    }

    /// All keys with this prefix; an empty prefix selects every key.
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        let prefix = prefix.into();
        let mut end = prefix.to_vec();
        while end.last() == Some(&u8::MAX) {
            end.pop();
        }
        match end.last_mut() {
            Some(last) => *last += 1,
            None => end = UNBOUNDED.to_vec(),
        }
        let key = if prefix.is_empty() { UNBOUNDED.into() } else { prefix };
        Self { key, range_end: end.into() }
    }

    /// All keys from `start` (inclusive) to `end` (exclusive).
    pub fn range(start: impl Into<Bytes>, end: impl Into<Bytes>) -> Self {
        Self { key: start.into(), range_end: end.into() }
    }

    /// All keys from `start` (inclusive).
    pub fn from(start: impl Into<Bytes>) -> Self {
        Self::range(start, UNBOUNDED)
    }

    /// Every key.
    #[must_use]
    pub fn all() -> Self {
        Self::prefix(Bytes::new())
    }
}

macro_rules! one_key {
    ($($kind:ty),*) => {
        $(impl From<$kind> for Keys {
            fn from(key: $kind) -> Self {
                Self::one(key)
            }
        })*
    };
}

one_key!(&'static str, String, Vec<u8>, Bytes);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_before_the_first_key_that_does_not_begin_so() {
        let end = |prefix: &'static [u8]| Keys::prefix(prefix).range_end;
        assert_eq!(end(b"a/"), "a0");
        assert_eq!(end(b"a\xff\xff"), "b");
        assert_eq!(end(b"\xff"), UNBOUNDED);
        assert_eq!(Keys::all(), Keys::range(UNBOUNDED, UNBOUNDED));
    }
}

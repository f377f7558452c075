//! Timestamps, which order all cross-group transactions.

use bytes::Bytes;
use std::fmt;
use synod_codec::{DecodeError, Reader, Writer};

/// The number of low bits that number the timestamps of one millisecond.
const COUNTER_BITS: u32 = 18;

/// The version of an answer: its first byte.
const ANSWER_VERSION: u8 = 1;

/// A 64-bit timestamp from group 0: milliseconds of cluster time, shifted left by 18, and a counter
/// within the millisecond. Cluster time starts with the cluster, and follows its leaders' clocks.
///
/// Timestamps are unique and follow real time: one that is requested after another was handed out
/// is greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// The largest counter. A millisecond has one timestamp more than that.
    pub const COUNTER_MAX: u32 = (1 << COUNTER_BITS) - 1;

    /// The largest number of milliseconds: more than two thousand years.
    pub const MILLIS_MAX: u64 = u64::MAX >> COUNTER_BITS;

    /// The timestamp with this counter in this millisecond.
    ///
    /// # Panics
    /// If `ms` is above [`Timestamp::MILLIS_MAX`], or `counter` above [`Timestamp::COUNTER_MAX`].
    #[must_use]
    pub const fn of(ms: u64, counter: u32) -> Self {
        assert!(ms <= Self::MILLIS_MAX, "a timestamp has 46 bits of milliseconds");
        assert!(counter <= Self::COUNTER_MAX, "a timestamp has 18 bits of counter");
        Self(ms << COUNTER_BITS | counter as u64)
    }

    /// Milliseconds of cluster time.
    #[must_use]
    pub const fn millis(self) -> u64 {
        self.0 >> COUNTER_BITS
    }

    /// The number of the timestamp within its millisecond, from 0.
    #[must_use]
    pub const fn counter(self) -> u32 {
        (self.0 & Self::COUNTER_MAX as u64) as u32
    }

    /// Encodes the answer to a [`crate::TimestampQuestion`].
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut out = Writer::with_capacity(9);
        out.u8(ANSWER_VERSION).u64(self.0);
        out.into_bytes()
    }

    /// Decodes what [`Timestamp::encode`] wrote.
    pub fn decode(raw: Bytes) -> Result<Self, DecodeError> {
        let mut input = Reader::new(raw);
        match input.u8()? {
            ANSWER_VERSION => {}
            other => return Err(DecodeError::UnknownTag("answer version", other.into())),
        }
        let timestamp = Self(input.u64()?);
        input.finish()?;
        Ok(timestamp)
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms+{}", self.millis(), self.counter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn timestamps_sort_by_milliseconds_and_then_by_counter(
            a in (0..=Timestamp::MILLIS_MAX, 0..=Timestamp::COUNTER_MAX),
            b in (0..=Timestamp::MILLIS_MAX, 0..=Timestamp::COUNTER_MAX),
        ) {
            let (first, second) = (Timestamp::of(a.0, a.1), Timestamp::of(b.0, b.1));
            prop_assert_eq!(first.cmp(&second), a.cmp(&b));
            prop_assert_eq!((first.millis(), first.counter()), a);
            prop_assert_eq!(Timestamp::decode(first.encode()), Ok(first));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = Timestamp::decode(raw.into());
        }
    }
}

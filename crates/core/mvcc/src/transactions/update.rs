//! Updates: the writes of a part that depend on the current state of their key.
//!
//! The entry that checks a part turns each update into a put. So an intent is never an update, and a resolve cannot fail.

use crate::keyspace::{Draft, Outcome};
use crate::{IntentWrite, KeyValue, LeaseId, Part, Refusal};
use bytes::Bytes;
use std::borrow::Cow;

/// A write that keeps the lease of its key.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Update {
    /// Replace the value. The key must exist.
    Value(Bytes),
    /// Add to the value.
    Increment(Increment),
}

/// Adds to a value that is a decimal integer. A key that does not exist counts as 0.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Increment {
    /// What to add; negative to subtract.
    pub by: i64,
    /// The lowest sum that is allowed.
    pub min: i64,
    /// The highest sum that is allowed.
    pub max: i64,
}

/// Why a key cannot be updated.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum UpdateRefusal {
    /// The key of an [`Update::Value`] does not exist.
    KeyNotFound,
    /// The value is no decimal integer of 64 bits.
    NotAnInteger,
    /// The sum is outside of the bounds. Clients see this as a failed condition.
    OutOfBounds,
}

impl Update {
    /// The put that has the same effect on a key in this state.
    pub(super) fn as_put(&self, current: Option<&KeyValue>) -> Result<IntentWrite, UpdateRefusal> {
        let value = match self {
            Self::Value(_) if current.is_none() => return Err(UpdateRefusal::KeyNotFound),
            Self::Value(value) => value.clone(),
            Self::Increment(increment) => {
                let before = current.map_or(Ok(0), |key| integer(&key.value))?;
                increment.added_to(before)?.to_string().into()
            }
        };
        let lease = current.map_or(LeaseId::NONE, |key| key.lease);
        Ok(IntentWrite::Put { value, lease })
    }
}

impl Increment {
    fn added_to(self, before: i64) -> Result<i64, UpdateRefusal> {
        let sum = before.checked_add(self.by);
        sum.filter(|sum| (self.min..=self.max).contains(sum)).ok_or(UpdateRefusal::OutOfBounds)
    }
}

fn integer(value: &[u8]) -> Result<i64, UpdateRefusal> {
    let text = str::from_utf8(value).map_err(|_| UpdateRefusal::NotAnInteger)?;
    text.parse().map_err(|_| UpdateRefusal::NotAnInteger)
}

/// The part with a put in the place of each update. The caller has checked that their keys have no intents.
pub(super) fn evaluate<'p>(draft: &mut Draft<'_>, part: &'p Part) -> Outcome<Cow<'p, Part>> {
    let mut evaluated = Cow::Borrowed(part);
    for (at, (key, write)) in part.writes.iter().enumerate() {
        let IntentWrite::Update(update) = write else { continue };
        let current = draft.current(key)?;
        let put = update.as_put(current.as_ref());
        evaluated.to_mut().writes[at].1 = put.map_err(|reason| Refusal::Update { at, reason })?;
    }
    Ok(evaluated)
}

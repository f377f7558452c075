//! Lets a caller bound the memory of its reads.

use crate::KeyValue;

/// Is asked about each key that a read is about to keep: see [`Reader::metered`](crate::Reader::metered).
pub trait ReadMeter: Send + Sync {
    /// Counts a key and its value of so many bytes.
    fn add(&self, bytes: usize) -> Keep;
}

/// What a read does with a key. After anything but [`Keep::Key`] its reply is incomplete, and the meter's owner must discard it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Keep {
    /// It keeps the key.
    Key,
    /// It leaves the key out, and goes on, so that the meter learns the whole size.
    Skip,
    /// It reads no more values of this range.
    Stop,
}

/// Adds a key unless the meter objects. Returns whether to go on.
pub(crate) fn keep(meter: Option<&dyn ReadMeter>, kv: KeyValue, keys: &mut Vec<KeyValue>) -> bool {
    let verdict = meter.map_or(Keep::Key, |meter| meter.add(kv.key.len() + kv.value.len()));
    if verdict == Keep::Key {
        keys.push(kv);
    }
    verdict != Keep::Stop
}

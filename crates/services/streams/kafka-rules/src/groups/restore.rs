//! Makes the consumer groups of a backup fit the cluster that is restored from it.

use super::keys::{self, Unreadable};
use super::offsets::{commands, key};
use super::{Committed, Header, State, list, offsets};
use synod_mvcc::{Command, KeyRange, Reader};
use synod_partitions::PartitionId;

/// The commands that remove all members, so that new ones need not wait for their sessions, and that move each offset back to
/// its partition's `end` if it lies beyond. A group would otherwise skip the messages that take those offsets. The
/// retention of offsets begins again: no consumer could use them while they were in a backup.
///
/// # Errors
/// See [`Unreadable`].
pub fn after_restore(
    state: &Reader,
    end: &dyn Fn(PartitionId) -> i64,
) -> Result<Vec<Command>, Unreadable> {
    let mut operations = Vec::from(
        [keys::MEMBERS, keys::EMPTY_SINCE].map(|it| (it.len(), keys::delete(KeyRange::prefix(it)))),
    );
    let mut put = |key: bytes::Bytes, value: bytes::Bytes| {
        operations.push((key.len() + value.len(), keys::put(key, value)));
    };
    for (group, Header { state: was, generation, protocol_type, .. }) in list(state)? {
        if was != State::Empty {
            let generation = generation.saturating_add(1);
            let empty = Header { generation, protocol_type, ..Header::default() };
            put(keys::header(&group), empty.encode());
        }
        for it in offsets(state, &group)? {
            let offset = end(PartitionId { topic: it.topic, index: it.partition });
            if it.committed.offset > offset {
                let moved = Committed { offset, ..it.committed };
                put(key(&keys::offsets(&group), it.topic, it.partition), moved.encode());
            }
        }
    }
    Ok(commands(&[], operations))
}

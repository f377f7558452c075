//! Applies a reservation of timestamps.

use super::layout::encode_timestamps;
use super::read::reserved_ms;
use crate::Reply;
use crate::keyspace::{Draft, Outcome};

/// Advances the last reserved millisecond, and replies with the window that this opens.
pub(crate) fn reserve(draft: &mut Draft<'_>, through_ms: u64) -> Outcome<Reply> {
    let layout = draft.layout();
    let from_ms = reserved_ms(draft.view(), layout)?;
    if through_ms > from_ms {
        draft.batch_mut().put(layout.timestamps(), encode_timestamps(through_ms));
    }
    Ok(Reply::TimestampsReserved { from_ms, through_ms: through_ms.max(from_ms) })
}

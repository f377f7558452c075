//! Follows the changes of pieces, so that a store need not walk to notice them.

use crate::Error;
use crate::shared::Shared;
use synod_mvcc::{WatchLimits, WatchMessage, WatchPoll, WatchRequest, WatchStream};
use synod_objects::{all_pieces, piece_in};

/// The number of polls before other work gets its turn. Each looks at about a thousand events.
const POLLS_MAX: usize = 8;

#[derive(Default)]
pub(super) struct Follower(Option<WatchStream>);

impl Follower {
    /// Adds the pieces that have changed to the backlog. Returns whether more changes wait.
    pub(super) fn follow(&mut self, shared: &Shared) -> Result<bool, Error> {
        let state = shared.cluster.state()?;
        let stream = self.0.get_or_insert_with(|| {
            // The walk covers what has happened until now.
            shared.backlog.want_walk(false);
            let mut stream = WatchStream::new(WatchLimits::default());
            stream.create(
                WatchRequest { fragment: true, ..WatchRequest::new(all_pieces()) },
                &state.0,
            );
            stream
        });
        for _ in 0..POLLS_MAX {
            match stream.poll(&state.0).map_err(|fatal| Error::Internal(fatal.to_string()))? {
                WatchPoll::Idle => return Ok(false),
                WatchPoll::Message(WatchMessage::Events { events, .. }) => {
                    events
                        .iter()
                        .filter_map(|(event, _)| piece_in(event.key()))
                        .for_each(|id| shared.backlog.hint(id));
                }
                // The events were compacted while this node was behind.
                WatchPoll::Message(WatchMessage::Canceled { .. }) => {
                    self.0 = None;
                    break;
                }
                WatchPoll::Message(_) | WatchPoll::Busy => {}
            }
        }
        Ok(true)
    }
}

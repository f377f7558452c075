//! The bytes of one user's requests that wait for their turns.
//!
//! A request that waits holds memory, or its share of an HTTP/2 connection's window. A full window would stop the renewals of leases
//! on that connection, so the backlog takes at most half of one. Small requests have a share of their own, which large ones cannot fill.

use crate::limits::CONNECTION_WINDOW_BYTES;

/// The size of a small request.
const SMALL_REQUEST_BYTES_MAX: u64 = 16 << 10;

const SMALL_BACKLOG_BYTES_MAX: u64 = CONNECTION_WINDOW_BYTES as u64 / 8;
const LARGE_BACKLOG_BYTES_MAX: u64 = 3 * SMALL_BACKLOG_BYTES_MAX;

/// See the module's documentation.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Backlog {
    small_bytes: u64,
    large_bytes: u64,
}

impl Backlog {
    /// Whether another request fits. One of any size does, if it is the only large one.
    pub(super) fn has_room(&self, bytes: u64) -> bool {
        if bytes <= SMALL_REQUEST_BYTES_MAX {
            bytes == 0 || self.small_bytes + bytes <= SMALL_BACKLOG_BYTES_MAX
        } else {
            self.large_bytes == 0 || self.large_bytes + bytes <= LARGE_BACKLOG_BYTES_MAX
        }
    }

    pub(super) fn add(&mut self, bytes: u64) {
        *self.share_of(bytes) += bytes;
    }

    pub(super) fn remove(&mut self, bytes: u64) {
        *self.share_of(bytes) -= bytes;
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn share_of(&mut self, bytes: u64) -> &mut u64 {
        if bytes <= SMALL_REQUEST_BYTES_MAX { &mut self.small_bytes } else { &mut self.large_bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds requests while they fit, and returns their bytes.
    fn fill(backlog: &mut Backlog, bytes: u64) -> u64 {
        let mut added_bytes = 0;
        while backlog.has_room(bytes) {
            backlog.add(bytes);
            added_bytes += bytes;
        }
        added_bytes
    }

    #[test]
    fn half_of_a_window_stays_free() {
        let mut backlog = Backlog::default();
        let bytes = fill(&mut backlog, 64 << 10) + fill(&mut backlog, 1024);
        assert_eq!(bytes, u64::from(CONNECTION_WINDOW_BYTES) / 2);
    }

    #[test]
    fn a_large_request_leaves_room_for_small_ones() {
        let mut backlog = Backlog::default();
        assert_eq!(fill(&mut backlog, 16 << 20), 16 << 20);
        assert!(backlog.has_room(SMALL_REQUEST_BYTES_MAX));
        backlog.remove(16 << 20);
        assert!(backlog.is_empty());
    }
}

//! Tracks whether a group has readers on this node. A group without readers may defer the work for its commits.
//!
//! A watch, a lock or a fetch that waits reads the state after every change. So it counts without being registered.

use std::sync::atomic::{AtomicU8, Ordering};

/// The group was read since the last review.
const READ: u8 = 0;
/// It was not, and it does not defer.
const UNREAD: u8 = 1;
/// It was not read for a whole interval between reviews, and it defers.
const DEFERRING: u8 = 2;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Readership(AtomicU8);

impl Readership {
    /// Notes a read. Returns whether the group has deferred until now, and must be told to stop.
    pub(crate) fn note_read(&self) -> bool {
        // Most reads write nothing, so their threads share the cache line.
        self.0.load(Ordering::Relaxed) != READ && self.0.swap(READ, Ordering::Relaxed) == DEFERRING
    }

    pub(crate) fn is_deferring(&self) -> bool {
        self.0.load(Ordering::Relaxed) == DEFERRING
    }

    /// Begins the next interval, and returns whether the group defers in it. It does if that `pays`, and the last interval had no read.
    pub(crate) fn review(&self, pays: bool) -> bool {
        let defers = |before| pays && before != READ;
        let next = |before| Some(if defers(before) { DEFERRING } else { UNREAD });
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok_and(defers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_defers_after_an_interval_without_reads_and_until_the_next_read() {
        let readership = Readership::default();
        assert!(!readership.review(true));
        assert!(!readership.note_read(), "it has not deferred");
        assert!(!readership.review(true));
        assert!(readership.review(true));
        assert!(readership.is_deferring());
        assert!(readership.note_read());
        assert!(!readership.is_deferring());
        assert!(!readership.note_read(), "it is told once");
        assert!(!readership.review(true));
        assert!(!readership.review(false));
    }
}

//! Reuses the buffers of chunks.
//!
//! One thread fills such a buffer and another drops it. An allocator with a heap for each thread takes it back only much later:
//! with new buffers, 32 downloads held more than 1 GiB.

use crate::{BLOCK_BYTES, CHUNK_BYTES_MAX};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};

/// The size of the buffers that a process keeps unused, in bytes: about as much as the number in use varies under load.
const IDLE_BYTES_MAX: usize = 48 << 20;

/// What a buffer has beyond a power of two, in bytes, so that a record's header fits beside its blocks.
const SLACK_BYTES: usize = 4096;

static POOL: Mutex<Pool> = Mutex::new(Pool { idle: VecDeque::new(), bytes: 0 });

/// A vector that is reused once it, or the last of its [bytes](Self::into_bytes), is dropped.
#[derive(Debug, Default)]
pub struct Buffer {
    bytes: Vec<u8>,
    is_pooled: bool,
}

struct Pool {
    /// The one that was used longest ago comes first.
    idle: VecDeque<Vec<u8>>,
    bytes: usize,
}

impl Buffer {
    /// An empty buffer with room for at least so many bytes.
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        if !(BLOCK_BYTES / 2..=CHUNK_BYTES_MAX + SLACK_BYTES).contains(&bytes) {
            return Self { bytes: Vec::with_capacity(bytes), is_pooled: false };
        }
        let capacity = (bytes - SLACK_BYTES).next_power_of_two() + SLACK_BYTES;
        let idle = POOL.lock().take(capacity);
        Self { bytes: idle.unwrap_or_else(|| Vec::with_capacity(capacity)), is_pooled: true }
    }

    /// Its contents, without a copy.
    #[must_use]
    pub fn into_bytes(mut self) -> Bytes {
        if self.is_pooled {
            Bytes::from_owner(self)
        } else {
            std::mem::take(&mut self.bytes).into()
        }
    }
}

impl Pool {
    fn take(&mut self, capacity: usize) -> Option<Vec<u8>> {
        let found =
            self.idle.remove(self.idle.iter().rposition(|it| it.capacity() == capacity)?)?;
        self.bytes -= capacity;
        Some(found)
    }

    fn give(&mut self, mut buffer: Vec<u8>) {
        buffer.clear();
        self.bytes += buffer.capacity();
        self.idle.push_back(buffer);
        while self.bytes > IDLE_BYTES_MAX
            && let Some(oldest) = self.idle.pop_front()
        {
            self.bytes -= oldest.capacity();
        }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.is_pooled {
            POOL.lock().give(std::mem::take(&mut self.bytes));
        }
    }
}

impl Deref for Buffer {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.bytes
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_comes_back_empty_after_its_last_slice() {
        // No other test of this program uses this size.
        let mut buffer = Buffer::with_capacity(CHUNK_BYTES_MAX / 2);
        buffer.extend_from_slice(b"old");
        let (address, slice) = (buffer.as_ptr(), buffer.into_bytes().slice(1..));
        let other = Buffer::with_capacity(CHUNK_BYTES_MAX / 2);
        assert!(other.as_ptr() != address && slice == b"ld"[..]);
        drop(slice);
        let again = Buffer::with_capacity(CHUNK_BYTES_MAX / 2 - 1);
        assert_eq!((again.as_ptr(), again.len()), (address, 0));
    }

    #[test]
    fn buffers_of_a_new_size_push_the_old_ones_out() {
        let mut pool = Pool { idle: VecDeque::new(), bytes: 0 };
        pool.give(Vec::with_capacity(IDLE_BYTES_MAX));
        pool.give(Vec::with_capacity(BLOCK_BYTES));
        assert!(pool.take(IDLE_BYTES_MAX).is_none() && pool.take(BLOCK_BYTES).is_some());
        assert_eq!(pool.bytes, 0);
    }
}

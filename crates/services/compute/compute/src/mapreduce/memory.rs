//! A task's share of the memory limit of its node.

use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::runtime_env::RuntimeEnv;

use super::limits::BUFFER_BYTES_MIN;

/// The memory of one buffer that can be emptied when memory is short.
pub(super) struct Memory {
    reservation: MemoryReservation,
    bytes_max: usize,
}

impl Memory {
    pub(super) fn new(name: &str, bytes_max: usize, environment: &RuntimeEnv) -> Self {
        let consumer = MemoryConsumer::new(name).with_can_spill(true);
        Self { reservation: consumer.register(&environment.memory_pool), bytes_max }
    }

    /// Records the size of the buffer. Returns `false` if the buffer must be emptied.
    pub(super) fn allows(&self, bytes: usize) -> bool {
        let is_granted = self.reservation.try_resize(bytes).is_ok();
        bytes < BUFFER_BYTES_MIN || is_granted && bytes < self.bytes_max
    }
}

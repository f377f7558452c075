//! Counts the allocations of simulated processes.

use crate::call::CURRENT;
use crate::kernel::ProcessId;
use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicU64, Ordering};

/// The C library's allocator. It counts neither for the test's own process nor for the simulated kernel.
#[derive(Default, Debug)]
pub struct CountingAllocator(AtomicU64);

impl CountingAllocator {
    /// For `#[global_allocator]`.
    #[must_use]
    pub const fn new() -> Self {
        Self(AtomicU64::new(0))
    }

    /// The allocations and reallocations so far.
    pub fn allocations(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

// The trait reallocates by allocating.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if CURRENT.get().is_some_and(|caller| caller.process != ProcessId(0)) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        unsafe { System.dealloc(pointer, layout) }
    }
}

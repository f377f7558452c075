//! The memory allocator of the binary, and its settings. This is the binary's one crate with `unsafe` code.

use libmimalloc_sys::{mi_collect, mi_option_get, mi_option_set_default, mi_option_t};

/// With every request, one thread of a node frees what another allocated: mimalloc is fast at that.
pub type Allocator = mimalloc::MiMalloc;

/// The allocator.
pub const ALLOCATOR: Allocator = mimalloc::MiMalloc;

/// How long freed memory stays with the process, in milliseconds. By default it goes back to the
/// operating system after 10 ms, and a node that receives values of 1 MiB spends a third of its
/// processor time on getting it again.
const PURGE_DELAY_MS: std::ffi::c_long = 1000;

/// The same within a small memory budget, of which a second of freed memory would take most.
const SHORT_PURGE_DELAY_MS: std::ffi::c_long = 10;

/// `mi_option_purge_delay` in `mimalloc.h` of version 2; the bindings lack the name.
const PURGE_DELAY: mi_option_t = 15;

/// Keeps freed memory for a second. The variable `MIMALLOC_PURGE_DELAY` has precedence. To be called
/// when the process starts.
pub fn keep_freed_memory() {
    set_purge_delay(PURGE_DELAY_MS);
}

/// Undoes [`keep_freed_memory`]. To be called before the process starts threads.
pub fn return_freed_memory() {
    set_purge_delay(SHORT_PURGE_DELAY_MS);
}

/// Takes back the blocks of this thread that other threads have freed. By itself, mimalloc does so at every hundredth
/// allocation that needs a new page, so a thread that only fills large buffers for others holds dozens of them.
pub fn collect_freed_memory() {
    // SAFETY: any thread may call the function at any time. It touches only blocks that are free.
    #[allow(unsafe_code, reason = "the allocator has no other interface for this")]
    unsafe {
        mi_collect(false);
    }
}

fn set_purge_delay(delay_ms: std::ffi::c_long) {
    // SAFETY: the function takes any number, ignores unknown options, and reads and writes nothing
    // but the table of options. No other thread of this process changes that table.
    #[allow(unsafe_code, reason = "the allocator's settings have no other interface")]
    unsafe {
        // Reading an option first applies its variable.
        mi_option_get(PURGE_DELAY);
        mi_option_set_default(PURGE_DELAY, delay_ms);
    }
}

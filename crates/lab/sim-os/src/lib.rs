//! A simulated operating system, on which unchanged programs run deterministically.
//!
//! A node gets its network, disks, clocks, randomness and threads from the C library. A program that links this crate has its
//! own versions of those functions. Inside [`simulate`], they act on simulated [`Machine`]s; elsewhere, they call the real ones.
//! Threads are real, but only one runs at a time. It runs until it waits or is preempted in such a call, and the seed chooses the
//! next one. When all threads wait, the clock jumps to the next timer. `docs/adr/0014-simulate-below-the-c-library.md` has the
//! alternatives.
//!
//! # Invariants
//! - A seed and a build determine a run, down to every byte that is sent or written: its [`Trace`].
//! - No run depends on an address in memory, on the environment, or on what the program does [`outside`].
//! - A simulated thread reaches no real socket, file or clock. A filter ends the process with `SIGSYS` at the most harmful such calls.
//!
//! # Boundaries
//! - An OS process has one simulation, because a second would find the statics that the first has initialized.
//! - All simulated processes share those statics. So a static must own no thread, and no lock that is held during a system call.
//! - A killed process keeps its memory, and its threads sleep for ever.
//! - Threads switch only in system calls, so races between atomic operations do not show.
//! - It needs Linux with glibc, and is empty elsewhere. The binary `synod` never links it.
//!
//! # Tests
//! `tests/suite/` runs small programs on `std` and tokio, and compares what they see with what Linux promises.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

#[allow(unsafe_code, reason = "it replaces functions of the C library")]
mod c_library;
mod call;
mod connection;
mod kernel;
mod machine;
mod simulation;

pub use c_library::{CountingAllocator, bind_to_core};
pub use connection::Connection;
pub use kernel::{DiskImage, DiskState, Hardware, Link, PowerLoss, Stalls, Trace, Usage};
pub use machine::{Machine, Process};
pub use simulation::{
    elapsed, in_own_process, outside, simulate, trace, try_in_own_process, whereabouts,
};

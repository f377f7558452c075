//! Small programs on the simulated operating system.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

mod files;
mod network;
mod threads;

use synod_sim_os::{Hardware, Machine, in_own_process, simulate};

/// Runs `main` with a machine beside its own, once for each of some seeds.
fn for_seeds(main: impl Fn(Machine) + Sync) {
    for seed in 0..4 {
        in_own_process(seed, |seed| {
            simulate(seed, || main(Machine::new("server", Hardware::default())));
        });
    }
}

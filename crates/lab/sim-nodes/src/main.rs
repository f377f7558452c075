//! Searches for faults of real nodes in the simulator.

use std::process::ExitCode;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn main() -> ExitCode {
    synod_sim_nodes::search::main()
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn main() -> ExitCode {
    eprintln!("the simulated operating system needs Linux with glibc: use a container");
    ExitCode::from(2)
}

//! `synod start` and `synod etcd`: assemble one node with its services, run it, and serve its clients.
//!
//! # Invariants
//! Without TLS, a node listens on loopback only, unless the operator sets `--insecure`. All ports
//! are bound before the data directory is touched. A line on stdout tells when the node listens,
//! and another when it serves.
//!
//! The modules below are listed in five layers. None imports a later layer, and none imports itself through others.
//!
//! # Tests
//! Unit tests cover flags and plans. `tests/slow/` of the crate `synod` starts nodes as processes.

#![deny(clippy::print_stderr)]

// 1. What knows no settings.
mod audit;
pub mod client_port;
pub mod exit;
mod listen;
mod notify;
mod open_files;
pub mod process;
mod restart;
pub mod services;
mod settings_file;
mod threads;

// 2. The flags and settings of single parts.
mod compute_flags;
mod data_limits;
mod files;
mod logins;
mod members;
mod node_settings;
mod protocols;
mod retention;
mod sagas;
pub mod settings;
mod timing;
mod tls;
mod tokens;
mod tuning;
mod zookeeper;

// 3. All flags, and the checked plan that follows from them.
pub mod config_file;
mod flags;
mod newcomers;
mod plan;

// 4. The parts of a node, each started by the plan.
mod advertised;
mod apply;
mod bound;
mod builtin_ca;
mod compute;
mod directory;
mod follow_settings;
mod kept_settings;
mod key_spaces;
mod node_config;
mod node_facts;
mod open_ports;
mod port_tls;
pub mod root_password;
pub mod root_reset;
mod setting_rules;

// 5. The node as a whole.
mod clients;
pub mod etcd;
mod serve;

#[cfg(test)]
mod layers;

pub use bound::check_ports;
pub use directory::{has_cluster, has_etcd_member};
pub use files::read_master_keys;
pub use flags::{HELP, StartFlags};
pub use plan::{Plan, check_name};

use restart::Restart;
use services::{SERVICES, ServiceEntry};
use std::process::ExitCode;
use synod_cli::exit::{Exit, fail};
use synod_cli::logging;

/// Whether nodes of this build run SQL and MapReduce.
pub const HAS_COMPUTE: bool = cfg!(feature = "compute");

/// Runs one node until it is asked to stop or fails. `warnings` are logged at the start.
pub fn run(flags: StartFlags, warnings: &[String]) -> ExitCode {
    run_with(flags, warnings, SERVICES)
}

/// Like [`run`], for a node with these services.
pub fn run_with(mut flags: StartFlags, warnings: &[String], services: &[ServiceEntry]) -> ExitCode {
    logging::set_up(flags.log_level);
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let is_check = flags.check_only;
    flags.stored = match settings::SettingsFile::read_both(&flags.data_directory()) {
        Ok(stored) => stored,
        Err(text) => return fail(Exit::CannotStart, &text),
    };
    let plan = match Plan::of_flags(flags) {
        Ok(plan) => Plan { services: services.to_vec(), ..plan },
        Err(text) => return fail(Exit::Usage, &text),
    };
    if let Some(limit_bytes) = plan.memory.exceeded_limit() {
        tracing::warn!(
            limit_bytes,
            "--memory-bytes is above the memory of this machine or container, so the kernel may kill the node under load"
        );
    }
    if let Err(exit::Failed { exit, text }) = directory::check(&plan) {
        return fail(exit, &text);
    }
    if !plan.memory.is_ample() {
        synod_allocator::return_freed_memory();
    }
    let runtime = match threads::for_clients().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(Exit::Other, &format!("cannot start threads: {error}")),
    };
    if is_check {
        return runtime.block_on(check(&plan));
    }
    let restart = Restart::of_this_process();
    let served = runtime.block_on(serve::serve(Plan { restart: Some(restart.clone()), ..plan }));
    match served.and_then(|()| restart.carry_out().map_err(exit::Failed::cannot_start)) {
        Ok(()) => Exit::Requested.into(),
        Err(exit::Failed { exit, text }) => fail(exit, &text),
    }
}

/// Checks the files and the ports as a start does, and prints the release if they are in order.
async fn check(plan: &Plan) -> ExitCode {
    let checked = async {
        check_files(plan)?;
        if let Some(running) = restart::running_ports() {
            bound::check_ports_beside(plan, &running)?;
        }
        open_ports::check_before_restart(plan).await
    };
    if let Err(exit::Failed { exit, text }) = checked.await {
        return fail(exit, &text);
    }
    println!("{}", env!("CARGO_PKG_VERSION"));
    ExitCode::SUCCESS
}

fn check_files(plan: &Plan) -> Result<(), exit::Failed> {
    directory::check_owner(&plan.data_directory, &plan.name).map_err(exit::Failed::cannot_start)?;
    plan.files.master_keys(&plan.data_directory)?;
    apply::read(plan.declaration_file.as_deref())?;
    plan.sagas.load_tls(&plan.settings.current()).map_err(exit::Failed::cannot_start)?;
    port_tls::PortTls::load(plan).map(drop)
}

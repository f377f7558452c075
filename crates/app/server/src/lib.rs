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

use exit::Failed;
use restart::Restart;
use services::{SERVICES, ServiceEntry};
use std::process::ExitCode;
use synod_cli::exit::{Exit, fail};
use synod_cli::logging;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

/// Whether nodes of this build run SQL and MapReduce.
pub const HAS_COMPUTE: bool = cfg!(feature = "compute");

/// Runs one node until it is asked to stop or fails. `warnings` are logged at the start.
pub fn run(flags: StartFlags, warnings: &[String]) -> ExitCode {
    run_with(flags, warnings, SERVICES)
}

/// Like [`run`], for a node with these services.
pub fn run_with(flags: StartFlags, warnings: &[String], services: &[ServiceEntry]) -> ExitCode {
    logging::set_up(flags.log_level);
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    match run_in_own_process(flags, services) {
        Ok(()) => Exit::Requested.into(),
        Err(Failed { exit, text }) => fail(exit, &text),
    }
}

fn run_in_own_process(flags: StartFlags, services: &[ServiceEntry]) -> Result<(), Failed> {
    let is_check = flags.check_only;
    let plan = checked_plan(flags, services)?;
    if !plan.memory.is_ample() {
        synod_allocator::return_freed_memory();
    }
    let runtime = start_runtime()?;
    if is_check {
        return runtime.block_on(check(&plan));
    }
    let restart = Restart::of_this_process();
    runtime.block_on(serve::serve(Plan { restart: Some(restart.clone()), ..plan }))?;
    restart.carry_out().map_err(Failed::cannot_start)
}

/// Runs a node inside another program, such as the simulator, until `stop` ends. It sets up no log, prints nothing, and cannot restart.
///
/// # Errors
/// Returns the exit code and the message with which `synod start` would end.
pub fn run_embedded(
    flags: StartFlags,
    services: &[ServiceEntry],
    stop: oneshot::Receiver<()>,
) -> Result<(), Failed> {
    let plan = checked_plan(flags, services)?;
    start_runtime()?.block_on(async {
        let (files, requests) = serve::take_from_process(&plan)?;
        serve::serve_until(plan, files, requests.or(stop)).await
    })
}

fn checked_plan(mut flags: StartFlags, services: &[ServiceEntry]) -> Result<Plan, Failed> {
    flags.stored =
        settings::SettingsFile::read_both(&flags.data_directory()).map_err(Failed::cannot_start)?;
    let plan = Plan::of_flags(flags).map_err(|text| Failed { exit: Exit::Usage, text })?;
    if let Some(limit_bytes) = plan.memory.exceeded_limit() {
        tracing::warn!(
            limit_bytes,
            "--memory-bytes is above the memory of this machine or container, so the kernel may kill the node under load"
        );
    }
    directory::check(&plan)?;
    Ok(Plan { services: services.to_vec(), ..plan })
}

fn start_runtime() -> Result<Runtime, Failed> {
    let failed =
        |error| Failed { exit: Exit::Other, text: format!("cannot start threads: {error}") };
    threads::for_clients().build().map_err(failed)
}

/// Checks the files and the ports as a start does, and prints the release if they are in order.
async fn check(plan: &Plan) -> Result<(), Failed> {
    check_files(plan)?;
    if let Some(running) = restart::running_ports() {
        bound::check_ports_beside(plan, &running)?;
    }
    open_ports::check_before_restart(plan).await?;
    println!("{}", env!("CARGO_PKG_VERSION"));
    Ok(())
}

fn check_files(plan: &Plan) -> Result<(), Failed> {
    directory::check_owner(&plan.data_directory, &plan.name).map_err(Failed::cannot_start)?;
    plan.files.master_keys(&plan.data_directory)?;
    apply::read(plan.declaration_file.as_deref())?;
    plan.sagas.load_tls(&plan.settings.current()).map_err(Failed::cannot_start)?;
    port_tls::PortTls::load(plan).map(drop)
}

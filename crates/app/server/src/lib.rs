//! `synod start`: runs one node and serves its clients.
//!
//! # Invariants
//! Without TLS, a node listens on loopback only, unless the operator sets `--insecure`. All ports
//! are bound before the data directory is touched. A line on stdout tells when the node listens,
//! and another when it serves.

mod advertised;
mod audit;
mod bound;
mod clients;
mod directory;
mod duration;
mod files;
mod flags;
mod key_spaces;
mod listen;
mod logging;
mod logins;
mod members;
mod node_config;
mod node_facts;
mod notify;
mod open_files;
mod plan;
mod port_tls;
mod protocols;
mod retention;
pub(crate) mod root_password;
pub(crate) mod root_reset;
mod sagas;
mod serve;
mod signals;
mod timing;
mod tls;
mod tokens;
mod tuning;
mod url;
mod zookeeper;

pub(crate) use directory::{has_cluster, has_etcd_member, node_in};
pub(crate) use duration::parse_duration;
pub(crate) use flags::{HELP, StartFlags};
pub(crate) use logging::{LogLevel, print_error, print_line, set_up as set_up_log};
pub(crate) use open_files::raise_open_files;
pub(crate) use plan::{Plan, check_name};
pub(crate) use signals::StopRequests;
pub(crate) use url::{HostPort, Scheme};

use crate::exit::Exit;
use std::num::NonZero;
use std::process::ExitCode;
use tokio::runtime::Builder;

/// Runs one node until it is asked to stop or fails. `warnings` are logged at the start.
pub(crate) fn run(flags: StartFlags, warnings: &[String]) -> ExitCode {
    logging::set_up(flags.log_level);
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let plan = match Plan::of_flags(flags) {
        Ok(plan) => plan,
        Err(text) => return fail(Exit::Usage, &text),
    };
    if let Err(serve::Failed { exit, text }) = directory::check(&plan) {
        return fail(exit, &text);
    }
    let threads = Builder::new_multi_thread().worker_threads(client_threads()).enable_all().build();
    let runtime = match threads {
        Ok(runtime) => runtime,
        Err(error) => return fail(Exit::Other, &format!("cannot start threads: {error}")),
    };
    match runtime.block_on(serve::serve(plan)) {
        Ok(()) => Exit::Requested.into(),
        Err(serve::Failed { exit, text }) => fail(exit, &text),
    }
}

/// Number of threads that serve clients. One processor is left to the node's core thread.
fn client_threads() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
    (processors - 1).max(1)
}

/// Prints an error to stderr, whatever the log level, and returns the exit code.
pub(crate) fn fail(exit: Exit, text: &str) -> ExitCode {
    print_error(text);
    exit.into()
}

//! The commands that read or write stored data: `synod backup`, `import` and `recover`, and the subcommands of `synod cluster`
//! and `synod auth` that work on a data directory.
//!
//! They need the formats and the storage of a node, which the client commands do not depend on.
//!
//! # Tests
//! `backup.rs`, `commands.rs` and `zookeeper/imports.rs` in `tests/slow/` of the crate `synod`.

#![deny(clippy::print_stderr)]

#[macro_use]
extern crate synod_cli;

mod backup;
mod import;
mod joining;
mod owner;
pub mod recover;
mod root_reset;

use clap::Subcommand;
use synod_catalog::Service;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::{CommandFuture, Global};
use synod_client_commands::{Bootstrap, DataDirectoryCommands, ResetRootPassword, Token};

/// The data commands that have the flags and exit codes of client commands.
#[derive(Subcommand, Clone, Debug)]
pub enum Command {
    /// Back up the data of the cluster, and create a new cluster from a backup
    #[command(subcommand)]
    Backup(backup::Backup),
    /// Copy the data of another system into an empty cluster
    #[command(subcommand)]
    Import(import::Import),
}

impl Command {
    /// Runs the command for a release with these services.
    pub fn run<'a>(
        self,
        global: &'a Global,
        services: &'a [&'static Service],
    ) -> CommandFuture<'a> {
        Box::pin(async move {
            global.refuse_csv()?;
            match self {
                // Most of it works without a cluster, and with whatever endpoints are configured.
                Self::Backup(command) => command.run(global, services).await,
                Self::Import(command) => command.run(&Cluster::new(global)?, global).await,
            }
        })
    }
}

/// Runs subcommands on the data directories of this machine.
#[derive(Clone, Copy, Debug)]
pub struct LocalDirectories;

impl DataDirectoryCommands for LocalDirectories {
    fn bootstrap(&self, flags: &Bootstrap) -> Result<Report, Problem> {
        joining::bootstrap(flags)
    }

    fn create_token(&self, flags: &Token) -> Result<Report, Problem> {
        joining::create_token(flags)
    }

    fn reset_root_password<'a>(&self, flags: &'a ResetRootPassword) -> CommandFuture<'a> {
        Box::pin(root_reset::run(flags))
    }
}

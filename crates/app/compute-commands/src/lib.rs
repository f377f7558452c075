//! `synod sql`, `mapreduce` and `job`: the clients of the compute engine.
//!
//! Without the feature `compute`, the commands have their flags and help, and fail with advice. With it, they need DataFusion and
//! `synod-compute`, which the other client commands are spared.
//!
//! # Tests
//! `tests/compute/` of the crate `synod` runs them against nodes.

#![deny(clippy::print_stderr)]

#[cfg(feature = "compute")]
#[macro_use]
extern crate synod_cli;

mod job;
mod mapreduce;
mod sql;

pub use mapreduce::rename_output_flag;

use clap::Subcommand;
use synod_cli::connection::Cluster;
use synod_cli::{CommandFuture, Global};

/// The commands of the compute engine.
#[derive(Subcommand, Clone, Debug)]
pub enum Command {
    /// Query files, keys, topics and items with SQL (needs the package synod-compute)
    #[command(after_help = sql::HELP)]
    Sql(sql::Sql),
    /// Run map and reduce commands over files on all nodes (needs the package synod-compute)
    #[command(name = mapreduce::NAME, override_usage = mapreduce::USAGE, after_help = mapreduce::HELP)]
    MapReduce(Box<mapreduce::MapReduce>),
    /// List, show, cancel and wait for jobs and queries (needs the package synod-compute)
    #[command(subcommand, after_help = job::HELP)]
    Job(job::Job),
}

impl Command {
    /// Runs the command.
    pub fn run(self, global: &Global) -> CommandFuture<'_> {
        Box::pin(async move {
            if !matches!(self, Self::Sql(_)) {
                global.refuse_csv()?;
            }
            let cluster = Cluster::new(global)?;
            match self {
                Self::Sql(command) => command.run(&cluster, global).await,
                Self::MapReduce(command) => command.run(&cluster, global).await,
                Self::Job(command) => command.run(&cluster, global).await,
            }
        })
    }
}

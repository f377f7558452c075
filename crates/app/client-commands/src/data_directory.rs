//! The subcommands of `synod cluster` and `synod auth` that work on the data directory of a running node.
//!
//! Their flags are here, beside those of their siblings. Their code needs the crates of a node, so `synod-data-commands` has it.

use clap::Args;
use std::path::PathBuf;
use std::time::Duration;
use synod_cli::CommandFuture;
use synod_cli::duration::parse_duration;
use synod_cli::output::Report;
use synod_cli::problem::Problem;

/// Runs the subcommands that work on a data directory.
pub trait DataDirectoryCommands {
    /// Runs `synod cluster bootstrap`.
    fn bootstrap(&self, flags: &Bootstrap) -> Result<Report, Problem>;

    /// Runs `synod cluster token`.
    fn create_token(&self, flags: &Token) -> Result<Report, Problem>;

    /// Runs `synod auth reset-root-password`.
    fn reset_root_password<'a>(&self, flags: &'a ResetRootPassword) -> CommandFuture<'a>;
}

/// `synod cluster bootstrap`.
#[derive(Args, Clone, Debug)]
pub struct Bootstrap {
    /// Names of the absent nodes
    #[arg(long, required = true, value_delimiter = ',', value_name = "NAMES")]
    pub without: Vec<String>,

    /// Data directory of a node that waits
    #[arg(long, value_name = "DIRECTORY")]
    pub data_dir: PathBuf,
}

/// `synod cluster token`.
#[derive(Args, Clone, Debug)]
pub struct Token {
    /// Data directory of the member
    #[arg(long, value_name = "DIRECTORY")]
    pub data_dir: PathBuf,

    /// How long the token is valid
    #[arg(long, default_value = "1h", value_parser = parse_duration, value_name = "DURATION")]
    pub expires: Duration,

    /// Nodes with this token join as learners, which do not vote
    #[arg(long)]
    pub learner: bool,
}

/// `synod auth reset-root-password`.
#[derive(Args, Clone, Debug)]
pub struct ResetRootPassword {
    /// Data directory of a running node
    #[arg(long, value_name = "DIRECTORY")]
    pub data_dir: PathBuf,

    /// Reset `root` of this key space instead of the cluster's; the member must store it
    #[arg(long, value_name = "NAME")]
    pub keyspace: Option<String>,

    /// File with the new password; without it, the password is asked for
    #[arg(long, value_name = "FILE")]
    pub new_password_file: Option<PathBuf>,
}

//! `synod files`: stores and reads the objects of S3's clients through the client port, and shows their health.

mod abandon_restore;
mod bucket;
mod disk;
mod download;
mod get;
mod health;
pub mod job_files;
mod limits;
mod location;
mod ls;
mod mv;
mod progress;
mod put;
mod remote;
mod rm;
mod source;
mod target;
mod undelete;
mod upload;
mod uploads;

pub use disk::Disks;
pub use health::warnings;

use clap::Subcommand;
use crc_fast::{CrcAlgorithm, Digest};
use remote::Remote;
use std::io;
use synod_cli::CommandFuture;
use synod_cli::connection::Cluster;
use synod_cli::output::{Format, Report};
use synod_cli::problem::Problem;
use tokio::signal::unix::{SignalKind, signal};

/// The subcommands of `synod files`.
#[derive(Subcommand, Clone, Debug)]
pub enum Files {
    /// List the buckets, or the objects that begin with a prefix
    #[command(after_help = ls::HELP)]
    Ls(ls::Ls),
    /// Upload a file, a directory or the standard input
    #[command(after_help = put::HELP)]
    Put(put::Put),
    /// Download an object or a directory
    #[command(after_help = get::HELP)]
    Get(get::Get),
    /// Delete an object, a directory or a bucket
    #[command(after_help = rm::HELP)]
    Rm(rm::Rm),
    /// Rename an object or a directory, without copying its bytes
    #[command(after_help = mv::HELP)]
    Mv(mv::Mv),
    /// Bring back deleted objects of a bucket with versions
    #[command(after_help = undelete::HELP)]
    Undelete(undelete::Undelete),
    /// Show the sizes of buckets and what is public, or set a quota, public access or versioning
    #[command(after_help = bucket::HELP)]
    Bucket(bucket::Bucket),
    /// List unfinished multipart uploads, or abort old ones
    #[command(after_help = uploads::HELP)]
    Uploads(uploads::Uploads),
    /// Show the space and the missing or damaged copies of each member
    #[command(after_help = health::STATUS_HELP)]
    Status,
    /// Compare all objects with the chunks on all members, and repair what can be repaired
    #[command(after_help = health::CHECK_HELP)]
    Check {
        /// Also read every byte and verify its checksum
        #[arg(long)]
        verify: bool,
    },
    /// List the objects of which no member has an intact copy
    #[command(after_help = health::LOST_HELP)]
    Lost,
    /// Stop waiting for the files of a backup
    #[command(after_help = abandon_restore::HELP)]
    AbandonRestore,
}

impl Files {
    /// Runs the subcommand.
    pub fn run(self, cluster: &Cluster, format: Format) -> CommandFuture<'_> {
        Box::pin(self.dispatch(cluster, format))
    }

    async fn dispatch(self, cluster: &Cluster, format: Format) -> Result<Report, Problem> {
        let remote = Remote(cluster);
        match self {
            Self::Ls(command) => command.run(remote, format).await,
            Self::Put(command) => command.run(remote).await,
            Self::Get(command) => command.run(remote).await,
            Self::Rm(command) => command.run(remote).await,
            Self::Mv(command) => command.run(remote).await,
            Self::Undelete(command) => command.run(remote).await,
            Self::Bucket(command) => command.run(remote).await,
            Self::Uploads(command) => command.run(remote, format).await,
            Self::Status => health::status(remote, format).await,
            Self::Check { verify } => health::check(remote, verify, format).await,
            Self::Lost => health::lost(remote).await,
            Self::AbandonRestore => abandon_restore::run(cluster).await,
        }
    }
}

/// Drops a transfer at SIGINT or SIGTERM, so that the command can remove what it leaves behind.
async fn until_signal(work: impl Future<Output = Result<(), Problem>>) -> Result<(), Problem> {
    let listen = |kind| signal(kind).map_err(local("cannot handle signals"));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    tokio::select! {
        result = work => return result,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Err(Problem::Incomplete("a signal has ended the command".into()))
}

/// Runs local I/O on another thread. A pipe may block for any time, and the connections must stay served.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// Converts an error of this machine.
fn local(subject: &str) -> impl Fn(io::Error) -> Problem {
    move |error| Problem::Usage(error.to_string()).about(subject)
}

/// Starts the checksum that every object has.
fn new_crc64() -> Digest {
    Digest::new(CrcAlgorithm::Crc64Nvme)
}

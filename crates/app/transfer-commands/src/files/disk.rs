//! `synod disk`: shows, adds and removes the disks that members keep files on.

use super::remote::{Client, Remote};
use clap::Subcommand;
use indicatif::HumanBytes;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use synod_api::synod::files::v1::disk::State;
use synod_api::synod::files::v1::{self as pb, Disk, MemberDisks};
use synod_cli::CommandFuture;
use synod_cli::connection::Cluster;
use synod_cli::output::{Format, Report, table};
use synod_cli::problem::Problem;
use synod_cli::text::readable;
use synod_client::Kind;
use tokio::time::{Instant, sleep};

const LIST_HELP: &str = "\
A disk is `in use`, `full`, `read-only` (it keeps its chunks, and gets no more), `removing`,
`opening`, `stalled` (an operation takes seconds), `failed`, or `refused` (it is in --files-disks,
but the member has not taken it).

Exit code 1: a member does not respond, or a disk is stalled, failed or refused.";

const ADD_HELP: &str = "\
PATH is an empty directory on the member's machine, usually a mount point, which the node's user may
write. The member remembers the disk, and needs no restart. From its first disk on, it puts no new
chunks into its data directory.

At the path of a failed disk, the new one replaces it. For a disk that is being removed, this ends
the removal. A disk of a former member is taken with its chunks.";

const REMOVE_HELP: &str = "\
The member copies the chunks to its other disks, while clients go on. It refuses if they do not fit.
Once the command has ended, the disk is empty, and can be unmounted. If you interrupt the command,
the removal goes on; `synod disk add` ends it.

A failed disk is forgotten at once, if the member has fetched its chunks from the others.";

const COLUMNS: [&str; 7] = ["member", "path", "state", "chunks", "stored", "free", "size"];

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A failed disk that is added again is tried at once. It counts as failed until that has succeeded.
const RETURN_TIMEOUT: Duration = Duration::from_secs(5);

/// A removal that has an obstacle for this long ends the command. Repair may have cleared it by then.
const OBSTACLE_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a removal says how much is left.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The subcommands of `synod disk`.
#[derive(Subcommand, Clone, Debug)]
pub enum Disks {
    /// Show the disks of all members
    #[command(after_help = LIST_HELP)]
    List,
    /// Give a member another disk, or replace a failed one
    #[command(after_help = ADD_HELP)]
    Add {
        /// Name or id of the member
        member: String,
        /// Absolute path on that member's machine
        path: String,
        /// Take it although it has chunks of another cluster. Those that no file of this cluster
        /// uses are deleted
        #[arg(long)]
        adopt: bool,
        /// Take it although it shares a file system with the data directory, the operating system
        /// or another disk
        #[arg(long)]
        shared: bool,
        /// Replace a failed disk although that may have the last copies of chunks
        #[arg(long)]
        force: bool,
    },
    /// Move the chunks of a disk to the member's other disks, and forget it
    #[command(after_help = REMOVE_HELP)]
    Remove {
        /// Name or id of the member
        member: String,
        /// Path as `synod disk list` shows it
        path: String,
        /// Forget a disk that has failed, or cannot be emptied, although it may have last copies
        #[arg(long)]
        force: bool,
        /// End once the removal has begun
        #[arg(long)]
        no_wait: bool,
    },
}

impl Disks {
    /// Runs the subcommand.
    pub fn run(self, cluster: &Cluster, format: Format) -> CommandFuture<'_> {
        Box::pin(self.dispatch(Remote(cluster), format))
    }

    async fn dispatch(self, remote: Remote<'_>, format: Format) -> Result<Report, Problem> {
        match self {
            Self::List => Ok(report(&list(remote).await?, format)),
            Self::Add { member, path, adopt, shared, force } => {
                let request =
                    pb::AddDiskRequest { member, path: path.clone(), adopt, shared, force };
                let add =
                    |mut client: Client, request| async move { client.add_disk(request).await };
                let member =
                    remote.call(Kind::Once, request, add).await?.member.unwrap_or_default();
                let added = Instant::now();
                let is_opening = |disk: &Disk| {
                    let may_return =
                        disk.state() == State::Failed && added.elapsed() < RETURN_TIMEOUT;
                    is_at(disk, &path) && (disk.state() == State::Opening || may_return)
                };
                let member = wait_while(remote, member, is_opening).await?;
                let negative =
                    member.disks.iter().any(|disk| is_at(disk, &path) && is_faulty(disk));
                Ok(Report { negative, ..report(&[member], format) })
            }
            Self::Remove { member, path, force, no_wait } => {
                let request = pb::RemoveDiskRequest { member, path: path.clone(), force };
                let remove =
                    |mut client: Client, request| async move { client.remove_disk(request).await };
                let member =
                    remote.call(Kind::Once, request, remove).await?.member.unwrap_or_default();
                let member =
                    if no_wait { member } else { until_removed(remote, member, &path).await? };
                Ok(Report { negative: false, ..report(&[member], format) })
            }
        }
    }
}

async fn list(remote: Remote<'_>) -> Result<Vec<MemberDisks>, Problem> {
    let call = async |mut client: Client| client.list_disks(pb::ListDisksRequest {}).await;
    Ok(remote.long_call(call).await?.members)
}

async fn until_removed(
    remote: Remote<'_>,
    member: MemberDisks,
    path: &str,
) -> Result<MemberDisks, Problem> {
    let mut unobstructed = Instant::now();
    let is_moving = |disk: &Disk| {
        if !is_at(disk, path) {
            return false;
        }
        if disk.cause.is_empty() {
            unobstructed = Instant::now();
        }
        matches!(disk.state(), State::Removing | State::Stalled | State::Opening)
            && unobstructed.elapsed() < OBSTACLE_TIMEOUT
    };
    let member = wait_while(remote, member, is_moving).await?;
    match member.disks.iter().find(|disk| is_at(disk, path)) {
        None => Ok(member),
        Some(disk) => Err(Problem::Incomplete(format!(
            "the removal has not ended: {}",
            sentence(&member, disk)
        ))),
    }
}

/// Returns the disks of a member once none of them `is_busy`. A member that restarts is waited for.
async fn wait_while(
    remote: Remote<'_>,
    mut member: MemberDisks,
    mut is_busy: impl FnMut(&Disk) -> bool,
) -> Result<MemberDisks, Problem> {
    let mut reported = Instant::now();
    loop {
        let progress = match member.disks.iter().find(|disk| is_busy(disk)) {
            Some(disk) => {
                format!("{}, and has {}", sentence(&member, disk), HumanBytes(disk.bytes))
            }
            None if member.is_silent => silence(&member),
            None => return Ok(member),
        };
        if reported.elapsed() >= PROGRESS_INTERVAL {
            eprintln!("waiting: {progress}");
            reported = Instant::now();
        }
        sleep(POLL_INTERVAL).await;
        let found = list(remote).await?.into_iter().find(|listed| listed.member == member.member);
        member =
            found.ok_or_else(|| Problem::Incomplete("the member has left the cluster".into()))?;
    }
}

fn report(members: &[MemberDisks], format: Format) -> Report {
    let mut rows = Vec::new();
    let mut notes = String::new();
    for member in members {
        rows.extend(member.disks.iter().map(|disk| row(member, disk)));
        for disk in member.disks.iter().filter(|disk| !disk.cause.is_empty()) {
            notes += &format!("{}\n", sentence(member, disk));
        }
        if member.is_silent {
            notes += &format!("{}\n", silence(member));
        }
    }
    if format == Format::Table && !notes.is_empty() {
        eprintln!("{}", notes.trim_end());
    }
    Report {
        plain: (table(&COLUMNS, &rows) + &notes).into_bytes(),
        columns: COLUMNS.to_vec(),
        rows,
        json: json!({ "members": members.iter().map(object).collect::<Vec<_>>() }),
        negative: members
            .iter()
            .any(|member| member.is_silent || member.disks.iter().any(is_faulty)),
        exit_code: None,
    }
}

fn is_at(disk: &Disk, path: &str) -> bool {
    Path::new(&disk.path) == Path::new(path)
}

fn is_faulty(disk: &Disk) -> bool {
    matches!(disk.state(), State::Stalled | State::Failed | State::Refused)
}

fn state(disk: &Disk) -> String {
    match disk.state() {
        State::InUse => "in use".into(),
        State::ReadOnly => "read-only".into(),
        other => other.as_str_name().to_lowercase(),
    }
}

fn silence(member: &MemberDisks) -> String {
    format!("{} does not respond", readable(member.name.as_bytes()))
}

fn sentence(member: &MemberDisks, disk: &Disk) -> String {
    let cause = if disk.cause.is_empty() { String::new() } else { format!(" ({})", disk.cause) };
    readable(format!("{} of {}: {}{cause}", disk.path, member.name, state(disk)).as_bytes())
}

fn row(member: &MemberDisks, disk: &Disk) -> Vec<String> {
    let mut row =
        vec![readable(member.name.as_bytes()), readable(disk.path.as_bytes()), state(disk)];
    if disk.total_bytes > 0 {
        row.push(disk.chunks.to_string());
        row.extend(
            [disk.bytes, disk.free_bytes, disk.total_bytes]
                .map(|bytes| HumanBytes(bytes).to_string()),
        );
    }
    row.resize(COLUMNS.len(), String::new());
    row
}

fn object(member: &MemberDisks) -> Value {
    let describe = |disk: &Disk| {
        json!({
            "path": disk.path, "state": state(disk), "cause": disk.cause, "chunks": disk.chunks, "bytes": disk.bytes,
            "free_bytes": disk.free_bytes, "total_bytes": disk.total_bytes, "reserve_bytes": disk.reserve_bytes,
        })
    };
    json!({
        "member": format!("{:x}", member.member), "name": member.name, "responds": !member.is_silent,
        "disks": member.disks.iter().map(describe).collect::<Vec<_>>(),
    })
}
